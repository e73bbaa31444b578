"""PersistentVolumeClaims: which Cinder volume a claim is bound to, and what a restore creates for one.

A claim and its PersistentVolume name each other: the claim by spec.volumeName, the volume by spec.claimRef with the
claim's uid. Anyone who may create claims can write any volumeName into one, but only Kubernetes and administrators
write a claimRef. So nothing of a volume is used or shown unless both agree.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from typing import Literal, Protocol, get_args

from cinderbank.errors import CinderbankError, Conflict, SourceGone, Unavailable, Unsupported
from cinderbank.facts import VolumeId
from cinderbank.runs.pvc.creator import Creator
from cinderbank.runs.pvc.metadata import ClaimMetadata, metadata_of, metadata_tags, portable
from cinderbank.runs.pvc.storage_class import ClassFacts, DriverOptions

CSI_DRIVER = "cinder.csi.openstack.org"

FileSystem = Literal["ext2", "ext3", "ext4", "xfs", "btrfs"]
"""The file systems that a PersistentVolume may name: those on a block device that the driver can create and mount. The
driver mounts as root whatever type it is given, and proc, sysfs or tmpfs would show the node instead of the volume."""

AccessMode = Literal["ReadWriteOnce", "ReadOnlyMany", "ReadWriteMany", "ReadWriteOncePod"]
FILE_SYSTEMS, ACCESS_MODES = get_args(FileSystem), get_args(AccessMode)

UNKNOWN_FILE_SYSTEM = "unknown"
"""Recorded if the PersistentVolume could not be read. An empty file system is the driver's default."""

SWAP_FINALIZER = "cinderbank.io/swap"
"""On a claim whose volume is replaced, until no Pod uses any old claim of its set."""
SWAP_GUARD = "cinderbank-swap-guard"
"""The ValidatingAdmissionPolicy that lets only the operator create a PVC while its volume is replaced."""
REPLACE_FORBIDDEN = "ReplaceForbidden"

MOST_FIELDS_CHARACTERS = 8192
"""Of `ClaimFacts.fields`."""

_UUID = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_OBJECT_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")


class VolumeMode(StrEnum):
    FILESYSTEM = "Filesystem"
    BLOCK = "Block"


class ReclaimPolicy(StrEnum):
    """What happens to the Cinder volume when its claim is deleted."""

    DELETE = "Delete"
    RETAIN = "Retain"
    INHERIT = "Inherit"
    """Only in a request: as the replaced volume or the StorageClass has it."""


@dataclass(frozen=True, slots=True)
class ClaimFacts:
    """A PersistentVolumeClaim. The phase is that of Kubernetes: Pending, Bound or Lost."""

    namespace: str
    name: str
    uid: str
    phase: str = "Pending"
    volume_name: str = ""
    """spec.volumeName: the PersistentVolume that the claim is bound to, or requests."""
    storage_class: str = ""
    access_modes: tuple[str, ...] = ()
    volume_mode: VolumeMode = VolumeMode.FILESYSTEM
    requested_bytes: int = 0
    restore_uid: str = ""
    """Uid of the VolumeRestore that created the claim, from its label. Empty if none did."""
    wants_other_data: bool = False
    """True if the claim has a selector or a data source."""
    deleting: bool = False
    labels: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)
    version: str = ""
    finalizers: tuple[str, ...] = ()
    selected_node: str = ""
    """The node that the scheduler has chosen for its first Pod."""
    is_ephemeral: bool = False
    """True if a Pod owns it."""
    fields: str = ""
    """What else a claim that takes its place needs, as JSON: owners, size, selector and data source."""
    names_volume: bool = False
    """True if its creator has set spec.volumeName, and not Kubernetes."""
    is_managed_by_restore: bool = False
    """True if the restore that created it is the field manager of more than its own label. A server-side apply that
    changes such a field is refused, and Helm does not force it."""
    creator_tags: Mapping[str, str] = field(default_factory=dict)
    """What a backup records of its creator."""

    @property
    def is_held(self) -> bool:
        return SWAP_FINALIZER in self.finalizers


@dataclass(frozen=True, slots=True)
class PodFacts:
    """A Pod on a node. Even one that has ended keeps its claims from being deleted."""

    name: str
    uid: str
    deleting: bool = False
    has_controller: bool = True
    stateful_set: str = ""
    """The name of the StatefulSet that owns it, if one does."""
    has_ended: bool = False
    grace_seconds: int = 0
    """How long it may take to end, once it is being deleted."""
    ends_at: datetime | None = None
    """The end of that time."""
    finalizers: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class SwapChecks:
    """What would happen if a PVC were deleted and created again now."""

    refusal: str = ""
    """Why admission or a quota would refuse a part of that."""
    templates: Mapping[str, ClaimFacts] = field(default_factory=dict)
    """The PVC of this name as each StatefulSet would create it."""
    is_guarded: bool = False
    """True if SWAP_GUARD refuses the PVC from other creators."""


@dataclass(frozen=True, slots=True)
class PersistentVolumeFacts:
    """A PersistentVolume. Driver and handle are empty if it is not a CSI volume."""

    name: str
    uid: str
    phase: str = "Pending"
    driver: str = ""
    volume_handle: str = ""
    claim_namespace: str = ""
    claim_name: str = ""
    claim_uid: str = ""
    fs_type: str = ""
    restore_uid: str = ""
    deleting: bool = False
    storage_class: str = ""
    access_modes: tuple[str, ...] = ()
    volume_mode: VolumeMode = VolumeMode.FILESYSTEM
    version: str = ""
    size_gib: int = 0
    zone: str = ""
    options: DriverOptions = field(default_factory=DriverOptions)
    reclaim_policy: ReclaimPolicy = ReclaimPolicy.RETAIN
    kept_by: str = ""
    """Uid of the VolumeRestore that has set the policy Retain, to give its claim another volume."""
    earlier_policy: ReclaimPolicy | None = None
    """The policy that it had before that."""

    @property
    def is_reopened(self) -> bool:
        """True if a swap has kept it, and the next claim with its namespace and name gets it."""
        return bool(self.kept_by) and not self.claim_uid and not self.deleting

    @property
    def own_policy(self) -> ReclaimPolicy:
        return self.earlier_policy or self.reclaim_policy

    def names_claim(self, namespace: str, name: str) -> bool:
        return (self.claim_namespace, self.claim_name) == (namespace, name)


@dataclass(frozen=True, slots=True)
class ClaimedVolume:
    """A claim and its PersistentVolume: the source of a backup, or what a restore is to create."""

    name: str
    persistent_volume: str
    storage_class: str = ""
    access_modes: tuple[str, ...] = ()
    volume_mode: VolumeMode = VolumeMode.FILESYSTEM
    fs_type: str = ""
    metadata: ClaimMetadata | None = None
    creator: Creator | None = None
    """Only in a restore: what created the backed-up claim."""


@dataclass(frozen=True, slots=True)
class NewPersistentVolume:
    """A PersistentVolume for one Cinder volume, reserved for one claim in this namespace."""

    claim: ClaimedVolume
    """Its `persistent_volume` is the name of the new object."""
    volume_id: VolumeId
    size_gib: int
    reclaim_policy: ReclaimPolicy
    restore_uid: str
    zone: str = ""
    """The only zone whose nodes may use the volume. Empty for all nodes."""
    options: DriverOptions = field(default_factory=DriverOptions)
    grows: bool = False
    """True if the driver must grow the file system when it mounts it."""
    backup: str = field(default="", kw_only=True)
    """The value of `lineage.RESTORED_BACKUP`. It outlasts the VolumeRestore."""


@dataclass(frozen=True, slots=True)
class NewClaim:
    """A claim that requests one PersistentVolume by name."""

    claim: ClaimedVolume
    size_gib: int
    restore_uid: str
    fields: str = ""
    """`ClaimFacts.fields` of the claim whose place it takes."""


def volume_mode_of(text: object) -> VolumeMode:
    """Block, or else Kubernetes' default, Filesystem."""
    return VolumeMode.BLOCK if text == VolumeMode.BLOCK else VolumeMode.FILESYSTEM


def known_file_system(text: str) -> str:
    """The file system if it may be mounted. Otherwise empty, which means the driver's default."""
    return text if text in FILE_SYSTEMS else ""


def is_bound(claim: ClaimFacts, volume: PersistentVolumeFacts) -> bool:
    """True if claim and volume name each other, the claim by its uid."""
    return (
        claim.volume_name == volume.name
        and bool(claim.uid)
        and (volume.claim_uid, volume.claim_namespace, volume.claim_name) == (claim.uid, claim.namespace, claim.name)
    )


def has_volume(claim: ClaimFacts, volume: PersistentVolumeFacts, volume_id: str) -> bool:
    """True if the claim is bound to this Cinder volume."""
    return is_bound(claim, volume) and (volume.driver, volume.volume_handle) == (CSI_DRIVER, volume_id)


def is_object_name(text: str) -> bool:
    return _OBJECT_NAME.fullmatch(text) is not None


def source_problem(name: str, claim: ClaimFacts | None, volume: PersistentVolumeFacts | None) -> CinderbankError | None:
    """Why there is no Cinder volume behind the claim. Retryable if there may be one later, None if there is one."""
    what = f'PersistentVolumeClaim "{name}" of spec.source'
    if claim is None:
        return Unavailable(
            f"{what} does not exist in this namespace; check the name. The operator keeps looking for it",
            reason="ClaimNotFound",
        )
    if claim.deleting:
        return Conflict(
            f"{what} is being deleted; to back up its volume anyway, set spec.source.volumeID in a new VolumeBackup",
            reason="ClaimDeleting",
        )
    if claim.phase in ("Bound", "Lost") and volume is None:
        return SourceGone(
            f'{what} was bound to PersistentVolume "{claim.volume_name}", which does not exist any '
            "more; if its Cinder volume still exists, set spec.source.volumeID in a new VolumeBackup",
            reason="PersistentVolumeGone",
        )
    if volume is None or claim.phase != "Bound" or not is_bound(claim, volume):
        return Unavailable(
            f"{what} is {claim.phase} and not bound to a volume yet; the operator waits for it (with"
            " WaitForFirstConsumer a PVC is bound when the first Pod uses it)",
            reason="ClaimNotBound",
        )
    if volume.driver != CSI_DRIVER or _UUID.fullmatch(volume.volume_handle) is None:
        return Unsupported(
            f'{what} has a volume of the driver "{volume.driver or "(no CSI driver)"}"; only volumes of '
            f"{CSI_DRIVER} can be backed up",
            reason="ClaimNotCinder",
        )
    return None


def claimed(claim: ClaimFacts, volume: PersistentVolumeFacts) -> ClaimedVolume:
    """What a backup stores about its claim."""
    return ClaimedVolume(
        name=claim.name,
        persistent_volume=volume.name,
        storage_class=claim.storage_class if is_object_name(claim.storage_class) else "",  # an annotation may name it
        access_modes=tuple(mode for mode in dict.fromkeys(claim.access_modes) if mode in ACCESS_MODES),
        volume_mode=claim.volume_mode,
        fs_type=known_file_system(volume.fs_type),
        metadata=portable(claim.labels, claim.annotations),
    )


TAG = "cinderbank.io/pvc-"
"""Prefix of the backup's tags that describe the claim. Bank format 1 has no other place for them."""


def to_tags(source: ClaimedVolume, namespace: str) -> dict[str, str]:
    """The tags that describe the claim, to be stored in the bank. Empty values are left out."""
    tags = {
        "namespace": namespace,
        "name": source.name,
        "storage-class": source.storage_class,
        "access-modes": ",".join(source.access_modes),
        "volume-mode": str(source.volume_mode),
        "fs-type": source.fs_type,
    }
    return {TAG + key: value for key, value in tags.items() if value} | metadata_tags(source.metadata)


def from_tags(tags: Mapping[str, str]) -> ClaimedVolume | None:
    """The claim that a backup's tags describe. None if the backup was not made from a claim.

    The tags come from a bank, so they are not trusted: a value that is not valid for its field is ignored.
    """
    name = tags.get(TAG + "name", "")
    if not is_object_name(name):
        return None
    modes = tags.get(TAG + "access-modes", "")[:200].split(",")
    storage_class = tags.get(TAG + "storage-class", "")
    return ClaimedVolume(
        name=name,
        persistent_volume="",
        storage_class=storage_class if is_object_name(storage_class) else "",
        access_modes=tuple(mode for mode in ACCESS_MODES if mode in modes),
        volume_mode=volume_mode_of(tags.get(TAG + "volume-mode")),
        fs_type=known_file_system(tags.get(TAG + "fs-type", "")),
        metadata=metadata_of(tags),
    )


class Claims(Protocol):
    """The PersistentVolumeClaims of ONE namespace, and the PersistentVolumes of its cluster.

    Every method MAY raise Unavailable, AuthRefused and Forbidden (reason PersistentVolumesForbidden if the right to
    PersistentVolumes is missing; the message names the manifest to apply). Reads are idempotent and never cached.

    The caller chooses unique names, so a create can be repeated: it raises Conflict if the name exists. Deletes pass the
    uid, so that a newer object of the same name SHOULD stay (Conflict). 404 counts as success, and the object is gone
    once a later read does not find it.
    """

    def check_allowed(self) -> None:
        """Raise Forbidden (reason ClaimsNotAllowed) if no PersistentVolume may be created from volumes of this object's
        cloud. MUST be called before anything is created for a claim."""

    def find_claim(self, name: str) -> ClaimFacts | None: ...

    def find_persistent_volume(self, name: str) -> PersistentVolumeFacts | None: ...

    def find_claim_of(self, volume_id: VolumeId) -> tuple[ClaimFacts, PersistentVolumeFacts] | None:
        """The claim of this namespace that is bound to the Cinder volume. A repeated search MUST NOT cost a request for
        each claim."""

    def has_nodes_in(self, zone: str) -> bool:
        """True if the CSI driver reports a node in this Cinder zone."""

    def zones_matter(self) -> bool:
        """True if the CSI driver reports the zones of its nodes, and a volume must be in the zone of its node."""

    def is_node_in(self, node: str, zone: str) -> bool: ...

    def find_class(self, name: str) -> ClassFacts | None:
        """None also for a StorageClass of another driver."""

    def create_persistent_volume(self, wanted: NewPersistentVolume) -> str:
        """Create a PersistentVolume that is reserved for the claim. Returns the uid. Also raises InvalidSpec."""

    def create_claim(self, wanted: NewClaim) -> str:
        """Returns the uid. Also raises InvalidSpec, and SourceGone if the namespace does not exist."""

    def delete_persistent_volume(self, name: str, uid: str) -> None: ...

    def delete_claim(self, name: str, uid: str, version: str = "") -> None: ...

    # To replace the volume of a claim. A missing right is Forbidden with the reason ReplaceForbidden. A change raises
    # Conflict if the object is not the given version any more.

    def check_replacing(self, claim: ClaimFacts | None, volume: PersistentVolumeFacts | None) -> None:
        """Raise Forbidden unless these may be changed. Changes nothing."""

    def check_swap(self, wanted: NewClaim, old: ClaimFacts | None, pods: Sequence[PodFacts]) -> SwapChecks:
        """Changes nothing."""

    def pods_using(self, claim: str) -> Sequence[PodFacts]: ...

    def delete_pod(self, pod: PodFacts) -> None: ...

    def wake_stateful_set(self, name: str, message: str) -> None:
        """Make its controller try to create Pods now. It does not watch claims, and after each Pod that it could not
        create on a deleted claim it waits twice as long, up to 17 minutes."""

    def hold_claim(self, claim: ClaimFacts, *, is_held: bool) -> None:
        """Add or remove SWAP_FINALIZER."""

    def disown_claim(self, claim: ClaimFacts) -> None:
        """Make `is_managed_by_restore` false. No value changes."""

    def keep_volume(self, volume: PersistentVolumeFacts, restore_uid: str) -> None:
        """Set the reclaim policy Retain, `kept_by` and `earlier_policy`."""

    def unkeep_volume(self, volume: PersistentVolumeFacts) -> None:
        """Take `keep_volume` back. The volume MUST be bound."""

    def reopen_volume(self, volume: PersistentVolumeFacts) -> None:
        """Reserve a released volume for the next claim with the namespace and name of its last one."""

    def close_volume(self, volume: PersistentVolumeFacts, restore_uid: str) -> None:
        """Take `reopen_volume` back: the volume is retained, and names this uid, which no claim has."""
