"""PersistentVolumeClaims: which Cinder volume a PVC is bound to, and what a restore creates for one.

A PVC and its PersistentVolume name each other: the PVC by spec.volumeName, the volume by spec.claimRef with the
PVC's uid. Anyone who may create PVCs can write any volumeName into one, but only Kubernetes and administrators
write a claimRef. So nothing of a volume is used or shown unless both agree.
"""

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from decimal import Decimal
from enum import StrEnum
from typing import Literal, Protocol, get_args

from cinderbank.errors import CinderbankError, Conflict, SourceGone, Unavailable, Unsupported
from cinderbank.facts import GIB, VolumeId
from cinderbank.runs.pvc.creator import Creator
from cinderbank.runs.pvc.metadata import PvcMetadata, metadata_from_tags, metadata_tags, portable_metadata
from cinderbank.runs.pvc.storage_class import DriverOptions, StorageClassFacts

CSI_DRIVER = "cinder.csi.openstack.org"
DEVICE_LABEL = "cinderbank.io/device"
"""Marks the temporary PVC and PersistentVolume through which a Job attaches a volume."""

FileSystem = Literal["ext2", "ext3", "ext4", "xfs", "btrfs"]
"""The file systems that a PersistentVolume may name: those on a block device that the driver can create and mount. The
driver mounts as root whatever type it is given, and proc, sysfs or tmpfs would show the node instead of the volume."""

AccessMode = Literal["ReadWriteOnce", "ReadOnlyMany", "ReadWriteMany", "ReadWriteOncePod"]
FILE_SYSTEMS, ACCESS_MODES = get_args(FileSystem), get_args(AccessMode)

UNKNOWN_FILE_SYSTEM = "unknown"
"""Recorded if the PersistentVolume could not be read. An empty file system is the driver's default."""

ROLLBACK_FINALIZER = "cinderbank.io/swap"
"""On a PVC whose volume is replaced, until no Pod uses any old PVC of its set."""
ROLLBACK_GUARD = "cinderbank-swap-guard"
"""The ValidatingAdmissionPolicy that lets only the operator create a PVC while its volume is replaced."""
REPLACE_FORBIDDEN = "ReplaceForbidden"

MAX_FIELDS_CHARACTERS = 8192
"""The size limit of `PvcFacts.fields`."""

MAX_VOLUME_GIB = 1 << 24

_UNIT_BYTES = {
    "": Decimal(1),
    "m": Decimal("0.001"),  # Kubernetes writes 1.1Gi with this unit
    **{unit: Decimal(1000**power) for power, unit in enumerate("kMGTP", 1)},
    **{f"{unit}i": Decimal(1024**power) for power, unit in enumerate("KMGTP", 1)},
}
_REQUEST = re.compile(r"([0-9]{1,20}(?:e[0-9]{1,2})?)(m|[kMGTP]|[KMGTP]i|)")
_UUID = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_OBJECT_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")


class VolumeMode(StrEnum):
    FILESYSTEM = "Filesystem"
    BLOCK = "Block"


class ReclaimPolicy(StrEnum):
    """What happens to the Cinder volume when its PVC is deleted."""

    DELETE = "Delete"
    RETAIN = "Retain"
    INHERIT = "Inherit"
    """Only in a request: use the policy of the replaced volume, the backed-up one or the StorageClass."""


@dataclass(frozen=True, slots=True)
class PvcFacts:
    """A PersistentVolumeClaim. The phase is that of Kubernetes: Pending, Bound or Lost."""

    namespace: str
    name: str
    uid: str
    phase: str = "Pending"
    volume_name: str = ""
    """spec.volumeName: the PersistentVolume that the PVC is bound to, or requests."""
    storage_class: str = ""
    access_modes: tuple[str, ...] = ()
    volume_mode: VolumeMode = VolumeMode.FILESYSTEM
    requested_bytes: int = 0
    request: str = ""
    """The same size as Kubernetes writes it, such as 1500Mi."""
    restore_uid: str = ""
    """Uid of the VolumeRestore that created the PVC, from its label. Empty if none did."""
    wants_other_data: bool = False
    """True if the PVC has a selector or a data source."""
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
    """The other fields that a replacement of this PVC needs, as JSON: owners, size, selector and data source."""
    names_volume: bool = False
    """True if its creator has set spec.volumeName, and not Kubernetes."""
    is_managed_by_restore: bool = False
    """True if the restore that created it is the field manager of more than its own label. A server-side apply that
    changes such a field is refused, and Helm does not force it."""
    creator_tags: Mapping[str, str] = field(default_factory=dict)
    """What a backup records of its creator."""

    @property
    def is_held(self) -> bool:
        return ROLLBACK_FINALIZER in self.finalizers


@dataclass(frozen=True, slots=True)
class PodFacts:
    """A Pod on a node. Even one that has ended keeps its PVCs from being deleted."""

    name: str
    uid: str
    deleting: bool = False
    has_controller: bool = True
    stateful_set: str = ""
    """The name of the StatefulSet that owns it, if one does."""
    has_ended: bool = False
    grace_seconds: int = 0
    ends_at: datetime | None = None
    """When the grace period of a deleted Pod ends."""
    finalizers: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RollbackChecks:
    """What would happen if a PVC were deleted and created again now."""

    refusal: str = ""
    """Why admission control or a quota would refuse one of the requests."""
    templates: Mapping[str, PvcFacts] = field(default_factory=dict)
    """The PVC of this name as each StatefulSet would create it."""
    is_guarded: bool = False
    """True if `ROLLBACK_GUARD` prevents others from creating the PVC."""


@dataclass(frozen=True, slots=True)
class PersistentVolumeFacts:
    """A PersistentVolume. Driver and handle are empty if it is not a CSI volume."""

    name: str
    uid: str
    phase: str = "Pending"
    driver: str = ""
    volume_handle: str = ""
    pvc_namespace: str = ""
    pvc_name: str = ""
    pvc_uid: str = ""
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
    """Uid of the VolumeRestore that has set the policy Retain, to give its PVC another volume."""
    earlier_policy: ReclaimPolicy | None = None
    """The reclaim policy from before the volume was retained."""

    @property
    def is_reopened(self) -> bool:
        """True if a rollback has retained the volume, and it will bind to the next PVC with the old name."""
        return bool(self.kept_by) and not self.pvc_uid and not self.deleting

    @property
    def own_policy(self) -> ReclaimPolicy:
        return self.earlier_policy or self.reclaim_policy

    def names_pvc(self, namespace: str, name: str) -> bool:
        return (self.pvc_namespace, self.pvc_name) == (namespace, name)


@dataclass(frozen=True, slots=True)
class PvcVolume:
    """A PVC and its PersistentVolume: the source of a backup, or what a restore is to create."""

    name: str
    persistent_volume: str
    storage_class: str = ""
    access_modes: tuple[str, ...] = ()
    volume_mode: VolumeMode = VolumeMode.FILESYSTEM
    fs_type: str = ""
    metadata: PvcMetadata | None = None
    creator: Creator | None = None
    """Only in a restore: what created the backed-up PVC."""
    request: str = ""
    """The storage that the PVC requests, such as 1500Mi. If empty, a restore requests the size of its volume."""
    reclaim_policy: ReclaimPolicy | None = None
    """None in a backup that does not know it, and in a restore whose backup does not decide it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NewPersistentVolume:
    """A PersistentVolume for one Cinder volume, reserved for one PVC in this namespace."""

    pvc: PvcVolume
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
    backup: str = ""
    """The value of `lineage.RESTORED_BACKUP`. It outlasts the VolumeRestore."""


@dataclass(frozen=True, slots=True)
class NewPvc:
    pvc: PvcVolume
    size_gib: int
    restore_uid: str
    fields: str = ""
    """`PvcFacts.fields` of the PVC that it replaces."""


def volume_mode_of(text: object) -> VolumeMode:
    return VolumeMode.BLOCK if text == VolumeMode.BLOCK else VolumeMode.FILESYSTEM


def allowed_file_system(text: str) -> str:
    """Return the file system if it may be mounted, or else an empty string, which means the driver's default."""
    return text if text in FILE_SYSTEMS else ""


def request_bytes(request: str) -> int:
    """Return the size of a request in the canonical form of Kubernetes. 0 for any other text, or an impossible size."""
    found = _REQUEST.fullmatch(request)
    if found is None:
        return 0
    size_bytes = math.ceil(Decimal(found[1]) * _UNIT_BYTES[found[2]])
    return size_bytes if size_bytes <= MAX_VOLUME_GIB * GIB else 0


def allowed_request(text: str) -> str:
    return text if request_bytes(text) else ""


def is_bound(pvc: PvcFacts, volume: PersistentVolumeFacts) -> bool:
    return (
        pvc.volume_name == volume.name
        and bool(pvc.uid)
        and (volume.pvc_uid, volume.pvc_namespace, volume.pvc_name) == (pvc.uid, pvc.namespace, pvc.name)
    )


def has_volume(pvc: PvcFacts, volume: PersistentVolumeFacts, volume_id: str) -> bool:
    return is_bound(pvc, volume) and (volume.driver, volume.volume_handle) == (CSI_DRIVER, volume_id)


def is_object_name(text: str) -> bool:
    return _OBJECT_NAME.fullmatch(text) is not None


def source_pvc_error(name: str, pvc: PvcFacts | None, volume: PersistentVolumeFacts | None) -> CinderbankError | None:
    """Return why the PVC has no Cinder volume to back up (Retryable if it may get one), or None if it has one."""
    subject = f'PersistentVolumeClaim "{name}" of spec.source'
    if pvc is None:
        return Unavailable(
            f"{subject} does not exist in this namespace; check the name. The operator keeps looking for it",
            reason="ClaimNotFound",
        )
    if pvc.deleting:
        return Conflict(
            f"{subject} is being deleted; to back up its volume anyway, set spec.source.volumeID in a new VolumeBackup",
            reason="ClaimDeleting",
        )
    if pvc.phase in ("Bound", "Lost") and volume is None:
        return SourceGone(
            f'{subject} was bound to PersistentVolume "{pvc.volume_name}", which does not exist any '
            "more; if its Cinder volume still exists, set spec.source.volumeID in a new VolumeBackup",
            reason="PersistentVolumeGone",
        )
    if volume is None or pvc.phase != "Bound" or not is_bound(pvc, volume):
        return Unavailable(
            f"{subject} is {pvc.phase} and not bound to a volume yet; the operator waits for it (with"
            " WaitForFirstConsumer a PVC is bound when the first Pod uses it)",
            reason="ClaimNotBound",
        )
    if volume.driver != CSI_DRIVER or _UUID.fullmatch(volume.volume_handle) is None:
        return Unsupported(
            f'{subject} has a volume of the driver "{volume.driver or "(no CSI driver)"}"; only volumes of '
            f"{CSI_DRIVER} can be backed up",
            reason="ClaimNotCinder",
        )
    return None


def to_pvc_volume(pvc: PvcFacts, volume: PersistentVolumeFacts) -> PvcVolume:
    """Return what a backup stores about its PVC, without invalid values."""
    return PvcVolume(
        name=pvc.name,
        persistent_volume=volume.name,
        storage_class=pvc.storage_class if is_object_name(pvc.storage_class) else "",  # an annotation may name it
        access_modes=tuple(mode for mode in dict.fromkeys(pvc.access_modes) if mode in ACCESS_MODES),
        volume_mode=pvc.volume_mode,
        fs_type=allowed_file_system(volume.fs_type),
        metadata=portable_metadata(pvc.labels, pvc.annotations),
        request=allowed_request(pvc.request),
        reclaim_policy=volume.own_policy,
    )


PVC_TAG_PREFIX = "cinderbank.io/pvc-"
"""Prefix of the backup's tags that describe the PVC. Bank format 1 has no other place for them."""


def pvc_to_tags(source: PvcVolume, namespace: str) -> dict[str, str]:
    tags = {
        "namespace": namespace,
        "name": source.name,
        "storage-class": source.storage_class,
        "access-modes": ",".join(source.access_modes),
        "volume-mode": str(source.volume_mode),
        "fs-type": source.fs_type,
        "request": source.request,
        "reclaim-policy": str(source.reclaim_policy or ""),
    }
    return {PVC_TAG_PREFIX + key: value for key, value in tags.items() if value} | metadata_tags(source.metadata)


def pvc_from_tags(tags: Mapping[str, str]) -> PvcVolume | None:
    """Return the PVC that a backup's tags describe, or None. Ignore invalid values, because a bank is untrusted."""
    name = tags.get(PVC_TAG_PREFIX + "name", "")
    if not is_object_name(name):
        return None
    modes = tags.get(PVC_TAG_PREFIX + "access-modes", "")[:200].split(",")
    storage_class = tags.get(PVC_TAG_PREFIX + "storage-class", "")
    policy = tags.get(PVC_TAG_PREFIX + "reclaim-policy", "")
    return PvcVolume(
        name=name,
        persistent_volume="",
        storage_class=storage_class if is_object_name(storage_class) else "",
        access_modes=tuple(mode for mode in ACCESS_MODES if mode in modes),
        volume_mode=volume_mode_of(tags.get(PVC_TAG_PREFIX + "volume-mode")),
        fs_type=allowed_file_system(tags.get(PVC_TAG_PREFIX + "fs-type", "")),
        metadata=metadata_from_tags(tags),
        request=allowed_request(tags.get(PVC_TAG_PREFIX + "request", "")),
        reclaim_policy=ReclaimPolicy(policy) if policy in (ReclaimPolicy.DELETE, ReclaimPolicy.RETAIN) else None,
    )


class Pvcs(Protocol):
    """The PersistentVolumeClaims of one namespace, and the PersistentVolumes of its cluster.

    Every method may raise Unavailable, AuthRefused and Forbidden (reason PersistentVolumesForbidden without access to
    PersistentVolumes; the message names the manifest to apply). Reads are idempotent and never cached.

    The caller chooses unique names, so a create can be repeated: it raises Conflict if the name exists. Deletes pass the
    uid, so that a newer object of the same name should stay (Conflict). 404 counts as success, and the object is gone
    once a later read does not find it.
    """

    def check_allowed(self) -> None:
        """Raise Forbidden (reason ClaimsNotAllowed) if no PersistentVolume may be created from volumes of this object's
        cloud. Must be called before anything is created for a PVC."""

    def find_pvc(self, name: str) -> PvcFacts | None: ...

    def find_persistent_volume(self, name: str) -> PersistentVolumeFacts | None: ...

    def find_pvc_of(self, volume_id: VolumeId) -> tuple[PvcFacts, PersistentVolumeFacts] | None:
        """Return the PVC bound to the Cinder volume, with its PV. Repeated calls must not cost a request per PVC."""

    def has_nodes_in(self, zone: str) -> bool:
        """Return True if the CSI driver reports a node in this Cinder zone."""

    def zones_matter(self) -> bool:
        """Return True if the CSI driver reports the zones of its nodes, and a volume must be in its node's zone."""

    def is_node_in(self, node: str, zone: str) -> bool: ...

    def find_class(self, name: str) -> StorageClassFacts | None:
        """Return the StorageClass, or None if it is missing or belongs to another driver."""

    def create_persistent_volume(self, wanted: NewPersistentVolume) -> str:
        """Create a PersistentVolume that is reserved for the PVC, and return its UID. May also raise InvalidSpec."""

    def create_pvc(self, wanted: NewPvc) -> str:
        """Create a PVC and return its UID. May also raise InvalidSpec, or SourceGone if the namespace is missing."""

    def pvc_refusal(self, wanted: NewPvc) -> str:
        """Return why a ResourceQuota or another admission rule would refuse the PVC; empty if none would."""

    def delete_persistent_volume(self, name: str, uid: str) -> None: ...

    def delete_pvc(self, name: str, uid: str, version: str = "") -> None: ...

    # The methods below serve a rollback. Without permission they raise Forbidden with the reason ReplaceForbidden. A
    # change raises Conflict if the object no longer has the given version.

    def check_replacing(self, pvc: PvcFacts | None, volume: PersistentVolumeFacts | None) -> None:
        """Raise Forbidden unless the operator may replace this PVC and modify this volume. Change nothing."""

    def check_rollback(self, wanted: NewPvc, old: PvcFacts | None, pods: Sequence[PodFacts]) -> RollbackChecks:
        """Return what would happen if `pods` were deleted and `old` were replaced by `wanted`. Change nothing."""

    def pods_using(self, pvc: str) -> Sequence[PodFacts]: ...

    def delete_pod(self, pod: PodFacts) -> None: ...

    def wake_stateful_set(self, name: str, message: str) -> None:
        """Make the StatefulSet controller try to create Pods now. It does not watch PVCs, and after each Pod that it
        could not create on a deleted PVC it waits twice as long, up to 17 minutes."""

    def hold_pvc(self, pvc: PvcFacts, *, is_held: bool) -> None:
        """Add `ROLLBACK_FINALIZER` to the PVC, or remove it."""

    def disown_pvc(self, pvc: PvcFacts) -> None:
        """Give up the restore's field ownership of the PVC (`is_managed_by_restore`), without changing any value."""

    def keep_volume(self, volume: PersistentVolumeFacts, restore_uid: str) -> None:
        """Set the reclaim policy to Retain, and record `kept_by` and `earlier_policy`."""

    def unkeep_volume(self, volume: PersistentVolumeFacts) -> None:
        """Undo `keep_volume`, which restores the earlier reclaim policy. The volume must be bound."""

    def reopen_volume(self, volume: PersistentVolumeFacts) -> None:
        """Reserve a released volume for the next PVC with the namespace and name of its last one."""

    def close_volume(self, volume: PersistentVolumeFacts, restore_uid: str) -> None:
        """Undo `reopen_volume`: retain the volume, and point its claimRef at `restore_uid`, so that no PVC binds."""
