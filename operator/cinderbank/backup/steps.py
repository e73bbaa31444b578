"""The steps of a backup, each with its one effect, and the data that the rules decide on."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime
from enum import StrEnum
from functools import partial
from typing import Any, Literal

from cinderbank.backup.sets import SetFacts, SetRequest, SetState, member_tags
from cinderbank.backup.source import NOT_DESCRIBED, SourceDetails
from cinderbank.errors import CinderbankError, OverQuota
from cinderbank.facts import (
    BackupId,
    BackupLoss,
    BankFacts,
    Device,
    ImageFacts,
    ServerFacts,
    SnapshotFacts,
    SnapshotId,
    VolumeFacts,
    VolumeId,
)
from cinderbank.lineage import (
    CREATOR_TAGS,
    ROOT_IMAGE_TAG,
    RUN_TAG,
    SET_LEADER_TAG,
    SET_SIZE_TAG,
    TOGETHER_TAG,
    Kinship,
)
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.ceph import RbdVolume
from cinderbank.ports.cloud import Cinder
from cinderbank.ports.jobs import BackupTransfer, ExtendedDisk
from cinderbank.runs import intents
from cinderbank.runs.cleanup import should_give_up
from cinderbank.runs.pvc.interface import PersistentVolumeFacts, PvcFacts, PvcVolume, pvc_to_tags
from cinderbank.runs.state import Request, RunObserved, RunState, TransportChoice, required
from cinderbank.runs.steps import ChooseTransport, Effect, ReconcileContext, Step
from cinderbank.runs.transport.traits import traits_of
from cinderbank.runs.volume_properties import NOT_BACKED_UP, describe_omissions, trim_properties


class DeletionPolicy(StrEnum):
    RETAIN = "Retain"
    DELETE = "Delete"


class Incremental(StrEnum):
    """Whether a backup stores only what has changed, or everything."""

    AUTO = "Auto"
    FULL = "Full"


class EncryptedVolumes(StrEnum):
    """What to do with an encrypted volume."""

    REENCRYPT = "Reencrypt"
    """Read the plain text from a device, into a bank that encrypts."""
    REFUSE = "Refuse"
    ESCROW_KEY = "EscrowKey"
    """Store the volume's key in the bank, encrypted with the bank's own key."""


@dataclass(frozen=True, slots=True)
class AdoptionRequest:
    """Makes a new object adopt a backup. With neither an ID nor a refusal, the bank is still being searched."""

    backup_id: BackupId | None = None
    refusal: CinderbankError | None = None
    is_asked_for: bool = False
    """True if the spec names the ID."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupRequest(Request):
    """The validated VolumeBackup spec, with exactly one of `volume_id`, `volume_name`, `pvc_name`, `snapshot_id`."""

    volume_id: VolumeId | None
    volume_name: str | None
    backup_name: str
    description: str = ""
    deletion_policy: DeletionPolicy = DeletionPolicy.RETAIN
    hold: bool = False
    incremental: Incremental = Incremental.AUTO
    tags: Mapping[str, str] = field(default_factory=dict)
    server: str | None = None
    pvc_name: str | None = None
    encrypted_volumes: EncryptedVolumes = EncryptedVolumes.REENCRYPT
    snapshot_id: SnapshotId | None = None
    """Id of an existing snapshot that does not belong to cinderbank."""
    set: SetRequest | None = None
    earlier: AdoptionRequest | None = None
    maker_tags: Mapping[str, str] = field(default_factory=dict)
    """The tags that identify the object that created the backup; see `lineage.OBJECT_TAG`."""
    root_disk_of: str | None = None
    """The ID of a server. `volume_id` is then that of its root disk."""
    root_disk_volume_type: str | None = None
    owner: str = ""
    """The value of `intents.OWNER_TAG`. Empty in a cluster."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupState(RunState):
    manifest_digest: str | None = None
    base_id: BackupId | None = None
    locked_until: datetime | None = None
    """The end of the Object Lock retention, according to the commit record."""
    set: SetState | None = None
    loss: BackupLoss | None = None
    """Set by the adoption of a damaged backup, and kept current by `controllers.bank.lost_backups`."""
    source_tags: Mapping[str, str] | None = None
    """The tags that `backup.source` has found. It also supplies `server_description` and `pvc` (the PVC)."""
    server_description: str | None = None
    adopted: bool | None = None
    ignores_delete: bool | None = None
    missed_change: str | None = None
    source_parent: str | None = None
    source_parent_updated_at: str | None = None


@dataclass(frozen=True, slots=True)
class SourceParent:
    """The snapshot or volume whose deletion may flatten the source of a backup; see flattening.py."""

    kind: Literal["snapshot", "volume"]
    id: str
    status: str
    updated_at: str
    is_temporary: bool = False
    """True for the snapshot of a delta restore."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupObserved(RunObserved):
    request: BackupRequest
    state: BackupState
    source: VolumeFacts | None = None
    """The source volume. Observed only until the snapshot exists."""
    source_ids: tuple[VolumeId, ...] = ()
    """Ids of all volumes with the name `volume_name`."""
    pvc: PvcFacts | None = None
    """The PersistentVolumeClaim `pvc_name`. Observed only until a volume is pinned."""
    pvc_volume: PersistentVolumeFacts | None = None
    keeps_secrets: bool = False
    """True if the bank encrypts its data. Observed only for an encrypted volume."""
    given: SnapshotFacts | None = None
    """The snapshot `snapshot_id`. Observed only until a volume was created from it. It is never in `snapshots`."""
    snapshots: Sequence[SnapshotFacts] = ()
    source_parent: SourceParent | None = None
    """Observed only until the backup requests a temporary volume, and before the commit."""
    own_snapshot_ids: frozenset[SnapshotId] = frozenset()
    """The snapshots whose CREATOR_TAG names this object. Observed only just before a job reads from Ceph."""
    bank: BankFacts | None = field(default_factory=BankFacts)
    """None if the bank cannot be read and the clean-up in the cloud continues without it; see bank_error."""
    bank_error: CinderbankError | None = None
    previous: BackupDescription | None = None
    """The last backup of this volume. Observed only until a transport is chosen."""
    set: SetFacts | None = None
    """Observed only while the backup takes part in the snapshots of its set."""
    subject: SourceDetails = field(default_factory=SourceDetails)
    """The PVC or server of the source. Observed only just before the volume is pinned."""
    earlier: BackupDescription | None = None
    """The backup that `request.earlier` names. Observed only until it is adopted."""
    server: ServerFacts | None = None
    """The server `root_disk_of`. Observed only until its image is active."""
    shares_image_quota: bool = False
    """True if the image of a root disk has failed, and other runs of the project have images."""
    is_earlier_damaged: bool = False
    is_bank_read_only: bool = False


@dataclass(frozen=True, slots=True)
class PinSource(Step):
    """Record the ID, site and start time of the new backup, its source volume as it is now, and its PVC or server."""

    source: VolumeFacts
    pvc: PvcVolume | None = None
    choice: TransportChoice | None = None
    """Ceph is chosen this early, so that no quota is reserved for a temporary volume."""

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        if self.choice is not None:
            state = ChooseTransport(self.choice).perform(o, context, state)
        backup_id = state.backup_id or context.identities.mint_backup_id()
        if o.subject.gap:
            context.records.event(NOT_DESCRIBED, o.subject.gap, warning=True)
        image_tags = {ROOT_IMAGE_TAG: o.server.image_id} if o.server is not None and o.server.image_id else {}
        source, omitted = trim_properties(self.source)
        if omitted:
            context.records.event(NOT_BACKED_UP, describe_omissions(omitted), warning=True)
        return replace(
            state,
            backup_id=backup_id,
            site=context.site,
            started_at=o.now,
            source=source,
            pvc=self.pvc,
            source_tags={**o.subject.tags, **image_tags, **omitted} or None,
            # When an existing snapshot was taken, the server may have had other volumes.
            server_description=None if o.request.snapshot_id else o.subject.server,
        )


@dataclass(frozen=True, slots=True)
class OpenSession(Effect):
    intent = intents.SESSION
    durable = True
    ends_when_gone = True
    incremental: bool

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        site, backup_id = required(state.site), required(state.backup_id)
        volume_id = required(state.source).id
        find_kinship = partial(_find_kinship, o, context, state)
        context.bank.open_session(site, backup_id, volume_id, incremental=self.incremental, find_kinship=find_kinship)
        return intents.mark_done(state, self.intent)


def _find_kinship(o: BackupObserved, context: ReconcileContext, state: BackupState) -> Kinship:
    source = required(state.source)
    pvc_tags = {} if state.pvc is None else pvc_to_tags(state.pvc, o.identity.namespace)
    tags = {**(state.source_tags or {}), **pvc_tags, **o.request.maker_tags}
    kinship = Kinship.of(source.id, tags, source.metadata, source.image_metadata)
    if o.request.root_disk_of:
        return kinship
    return replace(kinship, cloned_from=_cloned_from(source.id, context.cinder))


def _cloned_from(volume_id: VolumeId, cinder: Cinder) -> str:
    """Return the volume that Cinder has cloned this one from, directly or through a snapshot; empty if it is unknown."""
    try:
        volume = cinder.find_volume(volume_id)
        if volume is None:
            return ""
        if volume.snapshot_id is None:
            return volume.source_volume_id or ""
        snapshot = cinder.find_parent_snapshot(volume)
    except CinderbankError:
        return ""  # no backup waits for a relative
    return "" if snapshot is None else snapshot.volume_id


@dataclass(frozen=True, slots=True)
class CreateSnapshot(Effect):
    intent = intents.SNAPSHOT
    durable = True
    volume_id: VolumeId
    labels: Mapping[str, Any] = field(default_factory=dict, hash=False)
    """Name, description and metadata. A backup passes them to `send` instead."""

    def send(self, cinder: Cinder, **labels: Any) -> SnapshotFacts:
        return cinder.create_snapshot(self.volume_id, **self.labels, **labels)

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        backup_id = required(state.backup_id)
        fields = _ownership_fields(o, backup_id)
        if traits_of(state.transport).opens_storage and not required(o.source).encrypted:  # it may have been retyped
            fields["metadata"][intents.CREATOR_TAG] = o.identity.uid
        with _add_quota_advice(o.request, state):
            created = self.send(context.cinder, name=intents.snapshot_name(backup_id), **fields)
        return intents.record_id(state, self.intent, created.id)


@dataclass(frozen=True, slots=True)
class CreateVolume(Effect):
    intent = intents.VOLUME
    durable = True
    snapshot: SnapshotFacts
    labels: Mapping[str, Any] = field(default_factory=dict, hash=False)
    """Name, description and metadata. A backup passes them to `send` instead."""

    def send(self, cinder: Cinder, **labels: Any) -> VolumeFacts:
        return cinder.create_volume_from_snapshot(self.snapshot, **self.labels, **labels)

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        backup_id = required(state.backup_id)
        with _add_quota_advice(o.request, state):
            created = self.send(context.cinder, name=intents.volume_name(backup_id), **_ownership_fields(o, backup_id))
        return intents.record_id(state, self.intent, created.id)


@dataclass(frozen=True, slots=True)
class StartTransfer(Effect):
    intent = intents.TRANSFER
    durable = True
    image: ImageFacts | Device | RbdVolume
    extended: ExtendedDisk | None = None

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        pvc_tags = {} if state.pvc is None else pvc_to_tags(state.pvc, o.identity.namespace)
        set_tags = (
            {} if o.request.set is None else member_tags(o.request.set, required(state.set), required(state.backup_id))
        )
        if o.request.root_disk_of and TOGETHER_TAG in set_tags:
            set_tags[TOGETHER_TAG] = "false"
        is_manual_set = SET_SIZE_TAG in o.request.maker_tags and RUN_TAG not in o.request.maker_tags
        if is_manual_set and state.set and state.set.together:
            set_tags[SET_LEADER_TAG] = state.set.leader
        user_tags = {name: value for name, value in o.request.tags.items() if name not in CREATOR_TAGS}
        context.transfers.start(
            BackupTransfer(
                site=required(state.site),
                backup_id=required(state.backup_id),
                attempt=state.transfer_attempt,
                image=self.image,
                size_bytes=required(state.size_bytes),
                source=required(state.source),
                backup_name=o.request.backup_name,
                description=o.request.description,
                snapshot_at=required(state.snapshot_taken_at),
                tags={**user_tags, **(state.source_tags or {}), **pvc_tags, **set_tags, **o.request.maker_tags},
                server=o.request.server or state.server_description,
                extended=self.extended,
                no_progress_seconds=o.request.timeouts.no_progress.total_seconds(),
            )
        )
        return state


@dataclass(frozen=True, slots=True)
class Commit(Effect):
    """Write the commit record. From then on the backup exists."""

    logged_as = "Seal"
    intent = intents.COMMIT
    durable = True
    ends_when_gone = True

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        site, backup_id = required(state.site), required(state.backup_id)
        digest = context.bank.commit(site, backup_id, required(state.source).id)
        return intents.mark_done(replace(state, manifest_digest=digest), self.intent)


@dataclass(frozen=True, slots=True)
class DiscardSession(Effect):
    """Delete what an unfinished session has stored in the bank."""

    intent = intents.DISCARD
    is_optional: bool = False
    """True if the session may be left to garbage collection when the bank refuses or keeps failing."""

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        try:
            finished = context.bank.discard(required(state.site), required(state.backup_id))
        except CinderbankError as error:
            if not (self.is_optional and should_give_up(error, state)):
                raise
            if intents.is_done(state, intents.SESSION):
                message = (
                    f"the unfinished session stays in the bank until garbage collection deletes it: {error.message}"
                )
                context.records.event(error.reason, message, warning=True)
            finished = True
        return intents.mark_done(state, self.intent) if finished else state


@dataclass(frozen=True, slots=True)
class DeleteFromBank(Effect):
    intent = intents.DELETE_BACKUP

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        finished = context.bank.delete(required(state.site), required(state.backup_id))
        return intents.mark_done(state, self.intent) if finished else state


def _ownership_fields(o: BackupObserved, backup_id: BackupId) -> dict[str, Any]:
    owner = f"{o.identity.namespace}/{o.identity.name}"
    metadata = {intents.BACKUP_TAG: backup_id, **intents.TEMPORARY}
    if o.request.owner:
        metadata[intents.OWNER_TAG] = o.request.owner
    return {"description": f"temporary, for VolumeBackup {owner}", "metadata": metadata}


@contextmanager
def _add_quota_advice(request: BackupRequest, state: BackupState) -> Iterator[None]:
    try:
        yield
    except OverQuota as error:
        needs_volume = not traits_of(state.transport).opens_storage
        needed = "1 more volume, 1 more snapshot and 2 times" if needs_volume else "1 more snapshot and"
        if request.root_disk_of:
            needed = "1 more volume and"
        error.message += (
            f". While it runs, a backup needs quota for {needed}"
            f" {required(state.source).size_gib} GiB in the project. Free some or ask for more"
        )
        raise
