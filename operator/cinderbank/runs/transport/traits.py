"""The properties of each transport that code outside the transport/ packages may depend on."""

from typing import NamedTuple


class TransportTraits(NamedTuple):
    opens_storage: bool = False
    """The job opens volumes and snapshots in the storage backend, so it needs neither a temporary volume nor Glance."""
    skips_unchanged: bool = False
    """A backup job does not read all data, and reports how much it has read."""
    attaches_volume: bool = False
    """The volume is attached to the job's node, and may have to move to the project of the nodes."""
    sees_plaintext: bool = False
    """The job reads and writes the plaintext of a volume that Cinder encrypts."""
    writes_in_place: bool = False
    """The job can write to a volume that already exists."""


_TRAITS: dict[str | None, TransportTraits] = {
    "Ceph": TransportTraits(opens_storage=True, skips_unchanged=True, writes_in_place=True),
    "Device": TransportTraits(attaches_volume=True, sees_plaintext=True, writes_in_place=True),
}


def traits_of(transport: str | None) -> TransportTraits:
    """Return the traits for a `transport` of a spec or status. All are false for Glance, and before a choice."""
    return _TRAITS.get(transport, TransportTraits())
