"""The steps of a restore, each with its one effect, and the data that the rules decide on."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import partial
from typing import Any, cast

from cinderbank import lineage
from cinderbank.errors import CinderbankError, DataCorrupt, Unsupported
from cinderbank.facts import (
    ENCRYPTION_TAG,
    BackupId,
    BackupSelector,
    Device,
    ImageFacts,
    ImageId,
    LostRanges,
    ResolvedBackup,
    RunWarning,
    SelectedBackup,
    Selection,
    SnapshotFacts,
    TransferSucceeded,
    VolumeEncryption,
    VolumeFacts,
    VolumeId,
    size_gib,
)
from cinderbank.ports.bank import BackupDescription, source_volume_facts
from cinderbank.ports.ceph import RbdVolume
from cinderbank.ports.cloud import Cinder
from cinderbank.ports.jobs import RestoreTransfer
from cinderbank.restore.placement import DryRunPlan, PlacementOptions, PlacementRequest, PreflightFacts, VolumePlacement
from cinderbank.restore.pvc_state import PeerRestore, PvcMode, RollbackSet, RollbackState, UndoSource
from cinderbank.restore.standby_state import StandbyMode, StandbyOffer, Standbys, StandbyStage, StandbyUseState
from cinderbank.runs import intents
from cinderbank.runs.cleanup import should_give_up
from cinderbank.runs.image_format import with_choice
from cinderbank.runs.pvc.interface import (
    PersistentVolumeFacts,
    PodFacts,
    PvcFacts,
    PvcVolume,
    ReclaimPolicy,
    RollbackChecks,
    VolumeMode,
)
from cinderbank.runs.pvc.storage_class import StorageClassFacts
from cinderbank.runs.state import Phase, Request, RunObserved, RunState, TransportChoice, required
from cinderbank.runs.steps import Effect, ReconcileContext, Step, handle_refused_format


class OnDelete(StrEnum):
    """What happens to the restored volume when the VolumeRestore is deleted."""

    DETACH = "Detach"
    DELETE = "Delete"


@dataclass(frozen=True, slots=True)
class PvcRequest:
    """`spec.target.persistentVolumeClaim`. Unset values default to those of the backed-up PVC."""

    name: str
    storage_class: str | None = None
    access_modes: tuple[str, ...] = ()
    volume_mode: VolumeMode | None = None
    fs_type: str | None = None
    reclaim_policy: ReclaimPolicy = ReclaimPolicy.RETAIN
    mode: PvcMode = PvcMode.CREATE
    old_volume: str = ""
    set: RollbackSet | None = None
    storage_classes: Mapping[str, str] = field(default_factory=dict)
    """`spec.mappings.storageClass`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreRequest(Request):
    """The validated `spec` of a VolumeRestore. `backup_id` comes from backupRef or recoveryPointRef; it is empty until
    `selector` has found the backup."""

    backup_id: BackupId
    volume_name: str
    """Name of the new volume. Empty for the name of the backed-up volume."""
    description: str | None = None
    wanted: PlacementRequest = field(default_factory=PlacementRequest)
    size_gib: int | None = None
    metadata: Mapping[str, str] = field(default_factory=dict)
    bootable: bool | None = None
    bank_name: str = ""
    site: str | None = None
    """The site that wrote the backup, and the volume, if the source names them."""
    volume_id: VolumeId | None = None
    selector: BackupSelector | None = None
    dry_run: bool = False
    drill: bool = False
    """True for a drill: the new volume is a scratch volume that is compared with the backup and always deleted."""
    salvage: bool = False
    """True to replace missing data by zeros, listed in `RestoreState.lost`."""
    pvc: PvcRequest | None = None
    on_delete: OnDelete = OnDelete.DETACH
    warnings: tuple[RunWarning, ...] = ()
    """The warnings of the plan that chose `backup_id`."""
    undoes: UndoSource | None = None
    empty_in_bank: str | None = None
    """The id of the bank that may prove that the PVC has no backup. It then gets an empty volume."""
    standby: StandbyMode = StandbyMode.AUTO
    delta: bool = False
    delta_from: str | None = None
    """Name or ID of the volume to clone, instead of the default one."""
    extend_to_gib: int | None = None
    """The size that the volume must have once it is reserved."""

    @property
    def needs_standby(self) -> bool:
        """True if the restore never creates a volume."""
        return self.standby in (StandbyMode.AS_IS, StandbyMode.UPDATE)

    @property
    def mode(self) -> PvcMode:
        return PvcMode.CREATE if self.pvc is None else self.pvc.mode


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreState(RunState):
    image_proven: ImageId | None = None
    """The image that a transfer verified to contain the backup's data."""
    created_volume_id: VolumeId | None = None
    lost: LostRanges | None = None
    """Data that was missing in the bank and is replaced by zeros."""
    resolved: ResolvedBackup | None = None
    """The backup to restore. It is determined before anything else is done."""
    placement: VolumePlacement | None = None
    """Type and zone of the new volume, chosen when the backup is pinned."""
    plan: DryRunPlan | None = None
    different: LostRanges | None = None
    """For a drill: the chunks of the scratch volume that differ from the backup."""
    required_encryption: str | None = None
    """How the new volume must be encrypted, if the backup has the plain text of an encrypted volume."""
    rollback: RollbackState | None = None
    target_gib: int | None = None
    """Size of the new volume, if its PVC needs more than was requested."""
    is_empty: bool | None = None
    standby: StandbyUseState | None = None
    delta_from: VolumeId | None = None
    """The volume that the new one is cloned from. None for a full restore, also after a fallback."""
    delta_uses_snapshot: bool | None = None
    """True if the clone is made from a temporary snapshot of that volume."""

    @property
    def has_standby_volume(self) -> bool:
        return self.standby is not None and self.standby.stage is not StandbyStage.RETURNED

    @property
    def restored_volume_id(self) -> str | None:
        is_completed = self.outcome is not None and self.outcome.phase is Phase.COMPLETED
        return self.created_volume_id if is_completed else None


def target_gib(request: RestoreRequest, state: RestoreState) -> int:
    """Return the size of the new volume. The backup must have been pinned."""
    return state.target_gib or request.size_gib or size_gib(state.size_bytes or 0)


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreContext(ReconcileContext):
    standbys: Standbys | None = None
    shared_readings: Callable[[str, Callable[[], Any]], Any] = lambda name, read: read()
    are_pvcs_watched: bool = False


def read_shared[T](context: ReconcileContext, name: str, read: Callable[[], T]) -> T:
    """Call `read`, unless another restore of the project has read `name` since this one was created."""
    return cast(T, context.shared_readings(name, read)) if isinstance(context, RestoreContext) else read()


@dataclass(frozen=True, slots=True, kw_only=True)
class RollbackContext(RestoreContext):
    """The reconciliation context of any restore into a PVC."""

    peers: Callable[[], Sequence[PeerRestore]]
    """The restores with the same PVC or set, this one included."""
    find_undone: Callable[[str], UndoSource | None]
    """Reads the VolumeRestore of this name. None unless it has ended."""


@dataclass(frozen=True, slots=True)
class ClusterFacts:
    storage_class: StorageClassFacts | None = None
    is_class_hidden: bool = False
    """True if the operator may not read the StorageClass."""
    node_zones: frozenset[str] | None = None
    """Those of Cinder's zones that have nodes. None if that is not known, or does not matter."""
    selected_zone: str = ""
    """The zone of the node that the first Pod of the PVC waits on."""
    pvc_refusal: str = ""
    """For a dry run: why Kubernetes would refuse the PVC, which does not exist yet."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreObserved(RunObserved):
    request: RestoreRequest
    state: RestoreState
    selected: Selection | None = None
    """Result of spec.source.bank.selector. Observed only until it is persisted."""
    found: BackupDescription | None = None
    """The description of the backup. Observed only until a transport is chosen."""
    file_system: str | None = None
    """The file system with which the backup begins; empty for none. None if that was not read, or cannot be."""
    offered: PlacementOptions | None = None
    """Volume types and zones of this cloud. Observed once, just before the backup is pinned."""
    survey: PreflightFacts | None = None
    """Observed together with `offered`."""
    drill_images: Sequence[ImageFacts] = ()
    """For a drill: the images through which its scratch volume is read back."""
    snapshots: Sequence[SnapshotFacts] = ()
    """Only for a restore that version 0.1.0 has begun to flatten."""
    secrets: Sequence[str] = ()
    """The IDs of our secrets in the key manager. Like the next two fields, observed only for encrypted volumes."""
    encryptions: Mapping[VolumeId, VolumeEncryption | None] = field(default_factory=dict)
    secrets_error: CinderbankError | None = None
    """Why secrets and encryptions could not be read. The clean-up continues without them as far as possible."""
    pvc: PvcFacts | None = None
    """The requested PVC. Like the PersistentVolume for it, observed only if a PVC was requested."""
    persistent_volume: PersistentVolumeFacts | None = None
    has_nodes_in_zone: bool = False
    """True if the CSI driver has a node in the volume's zone. Observed just before the PersistentVolume is created."""
    around: ClusterFacts = ClusterFacts()
    old_volume: PersistentVolumeFacts | None = None
    """With the mode Replace: the volume that spec names as the old one, if it is of this PVC."""
    pods: Sequence[PodFacts] = ()
    """With the mode Replace: the PVC's Pods. Observed for the plan, and once the set is ready to commit."""
    peers: Sequence[PeerRestore] = ()
    undone: UndoSource | None = None
    kept_volume: VolumeFacts | None = None
    """For an undo: the Cinder volume of `persistent_volume`. It is not among `volumes`, which a clean-up deletes."""
    doubt: str | None = None
    """Why the bank may have a backup of the PVC; empty if it has none. None if that was not checked."""
    checks: RollbackChecks | None = None
    """With the mode Replace. Observed for the plan, and before the PVC is deleted."""
    cloud_failure: str = ""
    """Why a committed rollback has not been able to read its new volume for minutes."""
    offers: Sequence[StandbyOffer] = ()
    """For the plan: the standby volumes of the source. Later only the chosen one."""
    leased_volume: VolumeFacts | None = None
    """The standby volume that this restore may write. It is not among `volumes`."""
    delta_candidates: Sequence[VolumeFacts] = ()
    """For the plan of a delta restore: the volumes that it could clone."""
    deletes_parent_snapshots: bool = False
    """For the same plan: whether Cinder can delete an RBD snapshot that has a clone."""
    delta_snapshots: Sequence[SnapshotFacts] = ()
    """The temporary snapshot of a delta restore, and its duplicates from unanswered requests."""
    are_pvcs_watched: bool = False
    """True if a change of its PVC wakes the restore. Observed once the volume is reserved."""

    @property
    def uses_standby(self) -> bool:
        return self.state.standby is not None and self.state.standby.is_active and not self.request.dry_run

    @property
    def new_volume_name(self) -> str:
        """The name of the PersistentVolume that the PVC gets. Empty if an undo has not found it."""
        if self.request.undoes is None:
            return intents.persistent_volume_name(self.identity.uid)
        planned = self.state.pvc
        return planned.persistent_volume if planned else self.undone.old_volume if self.undone else ""

    @property
    def tag(self) -> tuple[str, str]:
        """The metadata by which the new volume is found."""
        return lineage.CREATED_EMPTY if self.state.is_empty else intents.RESTORE_TAG, self.identity.uid

    @property
    def backup_id(self) -> BackupId:
        """The ID of the backup to restore. Once it is persisted, it does not change."""
        return self.state.backup_id or self.request.backup_id

    @property
    def warnings(self) -> tuple[RunWarning, ...]:
        """The warnings about the choice of the backup."""
        return self.state.resolved.warnings if self.state.resolved else self.request.warnings


CREATING_STATUSES = frozenset({"creating", "downloading"})
"""Any other status means that the volume exists. A user may attach it as soon as it is available."""

NEWEST_THAT_FITS = "NewestThatFits"


def target_id(target: ImageId | Device | RbdVolume) -> str:
    return target.volume_id if isinstance(target, Device | RbdVolume) else target


def is_metadata_error(error: CinderbankError) -> bool:
    """Return True if Cinder refused a request for its metadata. `image_properties` then sets each entry alone."""
    return error.status_code in (400, 413) and "metadata" in error.message.lower()


def require_backup_content(o: RestoreObserved, ended: TransferSucceeded) -> None:
    """Raise DataCorrupt unless the transfer has moved the content of the pinned backup."""
    if ended.content_hash != o.state.content_hash:
        raise DataCorrupt(
            "the data read from the bank does not match the backup's manifest ("
            f"{ended.content_hash} instead of {o.state.content_hash}), so no volume is restored. Check the bank",
            reason="ContentHashMismatch",
        )
    if ended.lost is not None and not o.request.salvage:
        raise DataCorrupt("the transfer replaced missing data by zeros, although spec.salvage is not set")


@dataclass(frozen=True, slots=True)
class Resolve(Step):
    chosen: SelectedBackup

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        chosen, bank_name = self.chosen, o.request.bank_name
        context.records.event(NEWEST_THAT_FITS, chosen.message)
        resolved = ResolvedBackup(
            backup_id=chosen.backup_id,
            bank_name=bank_name,
            site=chosen.site,
            snapshot_at=chosen.snapshot_at,
            reason=NEWEST_THAT_FITS,
            message=chosen.message,
            warnings=chosen.warnings,
            history=chosen.history,
        )
        return replace(state, backup_id=chosen.backup_id, resolved=resolved)


@dataclass(frozen=True, slots=True, kw_only=True)
class PinBackup(Step):
    """Record the backup, transport, placement, PVC and dry-run plan, so that later changes do not affect them."""

    found: BackupDescription
    choice: TransportChoice
    placement: VolumePlacement
    pvc: PvcVolume | None = None
    plan: DryRunPlan | None = None
    target_gib: int | None = None
    standby: StandbyUseState | None = None
    delta_from: VolumeId | None = None
    delta_uses_snapshot: bool = False

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        found, bank_name = self.found, o.request.bank_name
        context.records.event(self.choice.reason, self.choice.message)
        message = "spec.source names this backup"
        resolved = state.resolved or ResolvedBackup(
            backup_id=found.backup_id,
            bank_name=bank_name,
            site=found.site,
            snapshot_at=found.snapshot_at,
            reason="Named",
            message=message,
            warnings=o.request.warnings,
        )
        for warning in (*resolved.warnings, *self.placement.warnings):
            context.records.event(warning.reason, warning.message, warning=True)
        return replace(
            with_choice(state, self.choice),
            backup_id=found.backup_id,
            site=found.site,
            source=source_volume_facts(found),
            size_bytes=found.size_bytes,
            content_hash=found.content_hash,
            content_format=found.content_format,
            snapshot_taken_at=found.snapshot_at,
            started_at=o.now,
            resolved=resolved,
            placement=self.placement,
            pvc=self.pvc,
            plan=self.plan,
            target_gib=self.target_gib,
            standby=self.standby,
            delta_from=self.delta_from,
            delta_uses_snapshot=self.delta_uses_snapshot or None,
            required_encryption=found.tags.get(ENCRYPTION_TAG),
        )


@dataclass(frozen=True, slots=True)
class PinReader(Effect):
    """Protect the backup's data in the bank while it is read."""

    intent = intents.PIN
    durable = True
    ends_when_gone = True

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        context.bank.pin(required(state.site), required(state.backup_id), o.identity.uid)
        return intents.mark_done(state, self.intent)


@dataclass(frozen=True, slots=True)
class UnpinReader(Effect):
    intent = intents.UNPIN
    is_optional: bool = False
    """True if the pin may be left to garbage collection when the bank keeps failing."""

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        try:
            context.bank.unpin(o.identity.uid)
        except CinderbankError as error:
            if not (self.is_optional and should_give_up(error, state)):
                raise
        return intents.mark_done(state, self.intent)


@dataclass(frozen=True, slots=True)
class CreateImage(Effect):
    intent = intents.IMAGE
    durable = True
    disk_format: str
    encryption_key_id: str | None = None

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        try:
            image = context.glance.create_image(
                name=intents.restore_image_name(o.identity.uid),
                disk_format=self.disk_format,
                encryption_key_id=self.encryption_key_id,
            )
        except Unsupported as error:
            return handle_refused_format(error, o.request.transport, state.transport).perform(o, context, state)
        return intents.record_id(state, self.intent, image.id)


@dataclass(frozen=True, slots=True)
class StartTransfer(Effect):
    intent = intents.TRANSFER
    durable = True
    target: ImageId | Device | RbdVolume
    salvage: bool

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        state = intents.record_id(state, self.intent, target_id(self.target))
        context.transfers.start(
            RestoreTransfer(
                site=required(state.site),
                backup_id=required(state.backup_id),
                attempt=state.transfer_attempt,
                target=self.target,
                size_bytes=required(state.size_bytes),
                salvage=self.salvage,
                no_progress_seconds=o.request.timeouts.no_progress.total_seconds(),
            )
        )
        return state


@dataclass(frozen=True, slots=True)
class ProveImage(Step):
    """Record that this image contains the backup's data, except for the ranges in `lost`."""

    image_id: ImageId
    lost: LostRanges | None = None

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        return replace(state, image_proven=self.image_id, lost=self.lost)


@dataclass(frozen=True, slots=True)
class CreateVolume(Effect):
    intent = intents.VOLUME
    durable = True
    image_id: ImageId | None
    """None for an empty volume."""
    name: str
    description: str
    size_gib: int
    volume_type: str | None
    availability_zone: str | None
    metadata: Mapping[str, str] = field(hash=False)

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        return intents.record_id(state, self.intent, self.send(context.cinder).id)

    def send(self, cinder: Cinder) -> VolumeFacts:
        create = partial(
            cinder.create_volume,
            self.image_id,
            name=self.name,
            description=self.description,
            size_gib=self.size_gib,
            volume_type=self.volume_type,
            availability_zone=self.availability_zone,
        )
        try:
            volume = create(metadata=self.metadata)
        except CinderbankError as error:
            if self.image_id is None or not is_metadata_error(error):  # an empty volume has no backed-up metadata
                raise
            volume = create(metadata=intents.only_tags(self.metadata))
        return volume
