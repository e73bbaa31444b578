"""The description of a Nova server that is stored with the backup of each of its volumes.

It has neither user data nor metadata, because both often contain passwords. The operator never acts on it.
"""

import re
import unicodedata
from collections.abc import Collection
from typing import Annotated, Self

from pydantic import AfterValidator, Field, ValidationError

from cinderbank.facts import Attachment
from cinderbank.lineage import root_disk_id
from cinderbank.model import ApiModel, CloudID, TruncateTo

MAX_SERVER_VOLUMES = 128
MAX_SERVER_PORTS = 32
MAX_LIST_ITEMS = 16
MAX_SECURITY_ITEMS = 128
_NOT_RUNNING = frozenset({"SHUTOFF", "PAUSED", "SUSPENDED", "SHELVED", "SHELVED_OFFLOADED", "SOFT_DELETED", "RESCUE"})


def is_first_disk(device: str) -> bool:
    return re.fullmatch("/dev/(xv|[vsh])da", device) is not None


def _is_printable(character: str) -> bool:
    """Unlike `str.isprintable`, accept all spaces, such as the wide one of a Japanese keyboard. Nova does too."""
    return character.isprintable() or unicodedata.category(character) == "Zs"


def _make_printable(text: str) -> str:
    return "".join(each if _is_printable(each) else "\N{REPLACEMENT CHARACTER}" for each in text)


Name = Annotated[str, TruncateTo(255), AfterValidator(_make_printable)]
Address = Annotated[str, TruncateTo(45), AfterValidator(_make_printable)]
BoundedInt = Annotated[int, Field(ge=0, le=1 << 40)]


class Flavor(ApiModel):
    """The flavor of a server, with the figures that help to choose one at another site."""

    name: Name
    """Name of the flavor."""
    vcpus: BoundedInt = 0
    """Number of virtual CPUs."""
    ram_mib: BoundedInt = 0
    """Memory in MiB."""
    ephemeral_gib: BoundedInt | None = None
    """Size of the ephemeral disks, which no backup contains. Unset if there are none, and before version 0.7.0."""


class ServerGroup(ApiModel):
    """A server group in Nova."""

    name: Name
    """Name of the group."""
    policy: Name = ""
    """Its policy, such as anti-affinity."""


class ServerRun(ApiModel):
    """The command or policy run that selected a server. If a later run of the same selection has a set of each of its
    servers, and none of this one, the server was gone by then."""

    selection: CloudID
    """A digest of the project, and of what selects and excludes its servers."""
    id: CloudID
    """The same in all sets of the run, including those that a policy repeats."""
    server_count: BoundedInt
    """The number of servers that the run was to back up, including those that it had to skip."""


class AddressPair(ApiModel):
    """An address that a port may use besides its own, such as a virtual IP."""

    ip_address: Address
    """IP address or CIDR."""
    mac_address: Address | None = None
    """MAC address. Unset if it is the port's own."""


class PortSecurity(ApiModel):
    """How Neutron filters the traffic of a port."""

    enabled: bool
    """False if port security is disabled, so that the port passes all traffic."""
    groups: Annotated[tuple[Name, ...], Field(max_length=MAX_SECURITY_ITEMS)] = ()
    """Names of the security groups. A group whose name is missing or ambiguous is listed by its ID."""
    allowed_address_pairs: Annotated[tuple[AddressPair, ...], Field(max_length=MAX_SECURITY_ITEMS)] = ()
    """The allowed address pairs."""
    admin_down: bool | None = None
    """True if the port is disabled, so that it passes no traffic."""


class Port(ApiModel):
    """A network interface of a server."""

    id: CloudID | None = None
    """ID of the port in Neutron."""
    network: Name
    """Name of the network. If that is missing or ambiguous, its ID."""
    network_id: CloudID | None = None
    """ID of the network, whose name need not be unique. Unset before version 0.7.0, or if Neutron could not be read."""
    mac_address: Address = ""
    """MAC address."""
    addresses: Annotated[tuple[Address, ...], Field(max_length=MAX_LIST_ITEMS)] = ()
    """Fixed and floating IP addresses."""
    fixed_addresses: Annotated[tuple[Address, ...], Field(max_length=MAX_LIST_ITEMS)] | None = None
    """Those of the addresses that are fixed. Unset before version 0.7.0."""
    security: PortSecurity | None = None
    """Unset before version 0.6.0, if Neutron could not be read, or if a RecoveryPoint has no space for it."""


class AttachedVolume(ApiModel):
    """A volume of a server."""

    volume_id: CloudID
    """ID of the volume in Cinder."""
    device: Address = ""
    """Device name according to Nova, for example /dev/vdb."""
    boot: bool = False
    """True if the server boots from this volume."""
    excluded: bool = False
    """True if the volume is left out on purpose. The set is complete without it."""


class ServerDescription(ApiModel):
    """A Nova server as it was when its volumes were backed up."""

    id: CloudID
    """ID of the server in Nova."""
    name: Name
    """Name of the server."""
    set_id: CloudID
    """The same in all backups that were made together. A restore of the server never mixes sets."""
    volumes: Annotated[tuple[AttachedVolume, ...], Field(max_length=MAX_SERVER_VOLUMES)]
    """The attached volumes: the boot volume first, then by device."""
    flavor: Flavor | None = None
    """The flavor. Unset if Nova did not describe the server."""
    image: Name | None = None
    """Name, or else id, of the image that the server boots from, if its root disk is not backed up. A root disk that is
    backed up is listed as the boot volume instead."""
    availability_zone: Name | None = None
    """Availability zone in Nova."""
    key_name: Name | None = None
    """Name of the key pair."""
    security_groups: Annotated[tuple[Name, ...], Field(max_length=MAX_LIST_ITEMS)] = ()
    """Names of the security groups of all ports together."""
    ports: Annotated[tuple[Port, ...], Field(max_length=MAX_SERVER_PORTS)] = ()
    """The network interfaces."""
    config_drive: bool | None = None
    """True if the server has a config drive."""
    state: Name | None = None
    """The status in Nova, such as ACTIVE, SHUTOFF or SHELVED_OFFLOADED. During a resize or a migration, a guest that
    does not run has the status to which it returns. Unset before version 0.7.0."""
    server_groups: Annotated[tuple[ServerGroup, ...], Field(max_length=MAX_LIST_ITEMS)] | None = None
    """The server groups that have the server. Unset before version 0.7.0, or if Nova did not list them."""
    run: ServerRun | None = None
    """The run that selected the server. Unset before version 0.7.0, and if only a volume was selected."""

    @property
    def was_stopped(self) -> bool:
        """True if the server is known not to have run its own system."""
        return self.state in _NOT_RUNNING

    @property
    def size_bytes(self) -> int:
        return len(self.to_text().encode())

    @property
    def gap(self) -> str:
        """What the cloud did not tell about the server, or ""."""
        if self.flavor is None:
            return f"Nova did not describe server {self.name}, so its backup lacks its flavor, networks and devices"
        if not all(each.security for each in self.ports):
            return f"Neutron did not describe the ports of server {self.name}, so they may come back without security groups"
        return ""

    def within(self, max_bytes: int) -> Self | None:
        """Return the description, if necessary without the fields that a restore can do without. None if it is still
        too long."""
        without_addresses = self._without_port_fields("network_id", "fixed_addresses")
        shorter = without_addresses._without_port_fields("security")
        shortest = shorter.model_copy(update={"config_drive": None, "server_groups": None, "run": None})
        candidates = (self, without_addresses, shorter, shortest)
        return next((each for each in candidates if each.size_bytes <= max_bytes), None)

    def _without_port_fields(self, *fields: str) -> Self:
        ports = tuple(each.model_copy(update=dict.fromkeys(fields)) for each in self.ports)
        return self.model_copy(update={"ports": ports})

    @property
    def needed_volume_ids(self) -> tuple[str, ...]:
        """The volumes that a complete set of this server has."""
        return tuple(each.volume_id for each in self.volumes if not each.excluded)

    def excluding(self, volume_ids: Collection[str]) -> Self:
        volumes = (it.model_copy(update={"excluded": it.excluded or it.volume_id in volume_ids}) for it in self.volumes)
        return self.model_copy(update={"volumes": tuple(volumes)})

    def with_boot_volume(self, not_bootable: Collection[str] = ()) -> Self:
        """Return the description with the first disk as its boot volume and no image, if that disk may be a bootable
        volume. Nova shows the image that a server was created with even then, and so may descriptions in a bank."""
        first = (each for each in self.volumes if is_first_disk(each.device))
        root = next((each for each in first if each.volume_id not in not_bootable), None)
        if self.image is None or root is None:
            return self
        volumes = (root.model_copy(update={"boot": True}), *(each for each in self.volumes if each is not root))
        return self.model_copy(update={"image": None, "volumes": volumes})

    def with_root_disk(self) -> Self:
        """Return the description with the local root disk as its boot volume, which is how it is restored."""
        root = AttachedVolume(volume_id=root_disk_id(self.id), boot=True)
        others = [each for each in self.volumes if each.volume_id != root.volume_id]
        return self.model_copy(update={"image": None, "volumes": (root, *others)})

    def attachment_of(self, volume_id: str) -> Attachment | None:
        """Return how the volume is attached, or None. Include the server's description only for its sole volume,
        because one backup out of several would look like a broken set."""
        volume = next((each for each in self.volumes if each.volume_id == volume_id), None)
        if volume is None:
            return self.with_root_disk().attachment_of(volume_id) if volume_id == root_disk_id(self.id) else None
        is_complete = self.flavor is not None and len(self.volumes) == 1
        if not is_complete:
            return Attachment(self.name, volume.device, volume.boot)
        return Attachment(self.name, volume.device, volume.boot, self.to_text(), gap=self.gap)

    def to_text(self) -> str:
        return self.model_dump_json(by_alias=True, exclude_defaults=True)

    @classmethod
    def from_text(cls, text: str | None) -> Self | None:
        """Parse the stored JSON. Return None if it is missing or invalid, since the volume is still restorable."""
        try:
            return cls.model_validate_json(text) if text else None
        except ValidationError:
            return None
