"""Lets a VolumeBackup adopt a backup that is already in the bank. This creates nothing, and takes one step."""

from contextlib import suppress
from dataclasses import dataclass, replace

from cinderbank import lineage
from cinderbank.backup.steps import BackupObserved, BackupState, DeletionPolicy
from cinderbank.errors import DataCorrupt, InvalidSpec, SourceGone, Unsupported
from cinderbank.facts import BackupLoss, BankFacts, Condition
from cinderbank.lineage import CONSISTENT_TAG, SET_TAG, TOGETHER_TAG
from cinderbank.ports.bank import BackupDescription, source_volume_facts
from cinderbank.runs.pvc.interface import PvcVolume, is_object_name, pvc_from_tags
from cinderbank.runs.retry import with_outcome
from cinderbank.runs.state import Phase, RunOutcome, required
from cinderbank.runs.steps import ReconcileContext, Step, Wait
from cinderbank.runs.volume_properties import LEFT_OUT_TAG
from cinderbank.text.time_format import format_time

ADOPTED = "Adopted"
SEARCHING = "SearchingBank"
SEARCH_POLL_SECONDS = 2.0
ADOPTED_TAGS = (
    lineage.UNBOUND_TAG, lineage.PVC_NAMESPACE_TAG, lineage.PVC_NAME_TAG, lineage.SERVER_ID_TAG,
    lineage.SERVER_NAME_TAG, lineage.SERVER_DEVICE_TAG, lineage.SERVER_BOOT_TAG, SET_TAG, TOGETHER_TAG, CONSISTENT_TAG,
    LEFT_OUT_TAG,
)  # fmt: skip


def with_backup_to_adopt(seen: BackupObserved, context: ReconcileContext) -> BackupObserved:
    backup_id = required(seen.request.earlier).backup_id
    if backup_id is None or (backup := context.bank.find(backup_id, context.site)) is None:
        return seen
    with suppress(DataCorrupt, Unsupported):  # a BankCheck shows a report that cannot be read
        seen = replace(seen, is_earlier_damaged=(context.site, backup_id) in context.bank.damaged_backups())
    return replace(seen, earlier=backup, bank=context.bank.observe(context.site, backup_id))


def adopt_existing(o: BackupObserved) -> Step | None:
    """Return the next step of an object that adopts a backup, else None. Raise if the adoption is impossible."""
    earlier = o.request.earlier
    if earlier is None or o.state.backup_id or o.is_ending:
        return None
    if earlier.refusal is not None:
        raise earlier.refusal
    if earlier.backup_id is None:
        return Wait(
            SEARCH_POLL_SECONDS, SEARCHING, "looking in the bank for a backup that an earlier object of this name made"
        )
    if o.earlier is None:
        raise SourceGone(
            f"the bank has no backup {earlier.backup_id} of this site; `cinderbank bank list` lists its backups. For a"
            " new backup, create a VolumeBackup with another name and without spec.backupID",
            reason="BackupNotFound",
        )
    if o.request.volume_id not in (None, o.earlier.volume_id):
        raise InvalidSpec(
            f"spec.source.volumeID is {o.request.volume_id}, but backup {earlier.backup_id} is of volume"
            f" {o.earlier.volume_id}; create the VolumeBackup again with that one"
        )
    return Adopt(o.earlier, o.request.deletion_policy is DeletionPolicy.DELETE and not earlier.is_asked_for)


@dataclass(frozen=True, slots=True)
class Adopt(Step):
    """Complete the object with the existing backup that `about` describes, as if the object had created it."""

    about: BackupDescription
    ignores_delete: bool

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        backup, facts = self.about, o.bank or BankFacts()
        message = f"no snapshot was taken: this object represents backup {backup.backup_id} of {format_time(backup.snapshot_at)}"
        if self.ignores_delete:
            message += ". Deleting the object keeps it, unless deletionPolicy is set to Retain and then to Delete again"
        ended_at = min(backup.snapshot_at, o.now)
        state = replace(
            state,
            backup_id=backup.backup_id,
            site=backup.site,
            started_at=ended_at,
            completed_at=ended_at,
            source=replace(source_volume_facts(backup), encryption=None),
            pvc=_recorded_pvc(backup, o.identity.namespace),
            snapshot_taken_at=backup.snapshot_at,
            size_bytes=backup.size_bytes,
            content_hash=backup.content_hash,
            content_format=backup.content_format,
            manifest_digest=facts.manifest_digest,
            base_id=facts.base_id,
            locked_until=facts.locked_until,
            source_tags={name: backup.tags[name][:255] for name in ADOPTED_TAGS if name in backup.tags} or None,
            server_description=None if o.request.server else backup.server,
            intents=(),
            adopted=True,
            loss=BackupLoss.from_damage(backup.backup_id) if o.is_earlier_damaged else None,
            ignores_delete=self.ignores_delete or None,
        )
        return with_outcome(state, RunOutcome(Phase.COMPLETED, ADOPTED, message, o.now, final=True))


def _recorded_pvc(backup: BackupDescription, namespace: str) -> PvcVolume | None:
    pvc = pvc_from_tags(backup.tags)
    if pvc is None or backup.tags.get(lineage.PVC_NAMESPACE_TAG) != namespace:
        return None
    names = (backup.volume_metadata.get(lineage.CSI_PERSISTENT_VOLUME, ""), backup.volume_name)
    return replace(pvc, persistent_volume=next(filter(is_object_name, names), "unknown"))


def recorded_conditions(state: BackupState) -> tuple[Condition, ...]:
    tags = state.source_tags or {}
    return tuple(
        Condition(type_, str(tags[tag] == "true"), ADOPTED, f"as recorded in the bank, in the tag {tag}")
        for type_, tag in (("Together", TOGETHER_TAG), ("Consistent", CONSISTENT_TAG))
        if tag in tags
    )
