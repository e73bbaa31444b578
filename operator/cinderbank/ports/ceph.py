"""What a job needs to reach a Cinder volume in Ceph."""

from collections.abc import Callable
from dataclasses import dataclass, field

from cinderbank.facts import SnapshotId, VolumeId

CEPH_NOT_ALLOWED = "CephNotAllowed"
"""The administrator has not configured Ceph for this namespace, cloud or direction."""
CEPH_UNUSABLE = "CephUnusable"
"""The libraries, the key or the image do not allow the transfer."""
CEPH_UNAVAILABLE = "CephUnavailable"
"""Ceph has not responded in time, or has reported an I/O error."""
CHANGE_MISSED = "ChangeMissed"
"""The data of an object has changed although its stamp has not."""


@dataclass(frozen=True, slots=True)
class CephAccess:
    """One Ceph cluster, and one key for it."""

    name: str
    """The name of the cluster in messages."""
    conf: str = field(repr=False)
    """The text of ceph.conf."""
    client: str
    """For example client.cinderbank."""
    key: str = field(repr=False)
    pools: tuple[str, ...]
    """The pools in which Cinder keeps volumes."""
    is_search_only: bool = False
    """True if a job that writes may only check that this cluster has no image of the same name."""


CephKeys = Callable[[bool], tuple[CephAccess, ...]]
"""Returns the clusters that may have the volumes of one project, with keys that can write if the argument is true.
Raises CinderbankError if there is none, or if the responses of the project's Cinder must not be trusted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RbdVolume:
    """A volume or its snapshot. All IDs must come from Cinder in this reconciliation, never from a status."""

    volume_id: VolumeId
    size_bytes: int
    clusters: tuple[CephAccess, ...]
    snapshot_id: SnapshotId | None = None
    reads_everything: bool = False
    """True if a backup must not rely on stamps."""
    clone_of: VolumeId | None = None
    """Set if the volume is a clone of that volume. It may then be written although it has its parent's data."""
    clone_of_snapshot: SnapshotId | None = None
    """The same for a volume that was created from that snapshot."""
    LIBRARY_BYTES = 256 << 20
    """The job's additional memory, for the stacks of librbd's threads, which have the default size."""

    @property
    def is_clone(self) -> bool:
        return self.clone_of is not None or self.clone_of_snapshot is not None

    def secrets(self) -> list[str]:
        return [cluster.key for cluster in self.clusters]
