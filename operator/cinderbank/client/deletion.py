"""Deletes one of our objects, and with a backup its data in the bank. First describes what that will do."""

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from cinderbank.api.backup_bank import BackupBankSpec, is_read_only
from cinderbank.api.recovery_point import BACKUP_ID_LABEL, BANK_LABEL
from cinderbank.api.run_status import SourceVolume
from cinderbank.api.view import (
    BackupBank,
    RecoveryPoint,
    VolumeBackup,
    VolumeBackupPolicy,
    VolumeRestore,
    VolumeStandby,
    or_empty,
    view_by_kind,
)
from cinderbank.client.advice import find_problems, has_failed
from cinderbank.client.cluster import Cluster, new_object, title
from cinderbank.client.creation import create_once
from cinderbank.client.object_lock import is_locked, locked_data_note
from cinderbank.client.pvc.rollbacks import PvcRestore, digest
from cinderbank.controllers.cluster_bank.children import is_child
from cinderbank.errors import Conflict, Forbidden, InvalidSpec, SourceGone, Unavailable
from cinderbank.kube.client import spec_patch
from cinderbank.kube.objects import BACKUP_BANK, RECOVERY_POINT, VOLUME_BACKUP, VOLUME_BACKUP_POLICY, Raw
from cinderbank.lineage import NOT_OWNER, OBJECT_TAG
from cinderbank.restore.standby_state import StandbyMode
from cinderbank.restore.steps import OnDelete
from cinderbank.text.time_format import format_time

MAX_CONFLICT_RETRIES = 5
"""A running backup changes its status all the time."""
OPERATOR_TIMEOUT_SECONDS = 120.0
"""How long to wait for the operator to process a VolumeBackup, for example to find its backup in the bank."""


@dataclass(frozen=True, slots=True)
class DeletionPlan:
    raw: Raw
    """The object. A RecoveryPoint only if its backup has no VolumeBackup."""
    effect: str
    """A message for the user about what is deleted and what stays."""
    erases: bool = False
    """True if data is deleted too: a backup, a restored volume or standby volumes."""


def plan_deletion(cluster: Cluster, raw: Raw, *, keeps_data: bool = False) -> DeletionPlan:
    """Describe what deleting this object would do, and change nothing. Raises InvalidSpec if it is not allowed."""
    if raw["kind"] in (BACKUP_BANK, VOLUME_BACKUP_POLICY) and is_child(raw):
        return DeletionPlan(raw, "It belongs to the cluster, so the operator creates it again. Its backups stay.")
    match view_by_kind(raw):
        case RecoveryPoint() as point:
            return _plan_for_point(cluster, point, keeps_data=keeps_data)
        case VolumeBackup() as backup:
            return _plan_for_backup(cluster, backup, keeps_data=keeps_data)
        case VolumeRestore() as restore:
            return _plan_for_restore(restore, keeps_data=keeps_data)
        case VolumeBackupPolicy():
            return DeletionPlan(raw, "Its scheduled backups and retention stop. Its backups stay.")
        case VolumeStandby() as standby if standby.spec.deletion_policy == "Delete" and not keeps_data:
            return DeletionPlan(raw, "Its standby volumes are deleted, as spec.deletionPolicy specifies.", erases=True)
        case VolumeStandby():
            return DeletionPlan(raw, "Its updates stop. Its standby volumes stay.")
        case BackupBank():
            return DeletionPlan(raw, "Backups and restores with this bank stop. The bucket and the Secrets stay.")
    return DeletionPlan(
        raw, "The check stops, and its result is deleted. Damage that it found stays recorded in the bank."
    )


def _plan_for_backup(cluster: Cluster, backup: VolumeBackup, *, keeps_data: bool) -> DeletionPlan:
    raw, status = dict(backup.raw), backup.status
    if has_failed(raw):
        return DeletionPlan(raw, "It has no data in the bank.")
    if backup.spec.hold:
        raise InvalidSpec(
            f"{title(raw)} is held. To release it: kubectl -n {backup.metadata.namespace} patch vbk"
            f""" {backup.metadata.name} --type merge -p '{{"spec":{{"hold":false}}}}'"""
        )
    if not status.outcome:
        return DeletionPlan(raw, "It is canceled, and the data that it has stored is deleted.", erases=not keeps_data)
    if keeps_data:
        return DeletionPlan(raw, f"Backup {status.backup_id} stays in the bank.")
    bank = _read_bank_spec(cluster, backup.spec.bank_ref.name)
    if backup.spec.cloud_credentials_ref.cluster_bank:
        _require_served(cluster, backup.spec.bank_ref.name)
    if status.adopted:
        _refuse_cluster_copy(cluster, backup.spec.bank_ref.name, bank)
    _refuse_past_view(backup.spec.bank_ref.name, bank, ", or delete only the object with --keep-data")
    source, backup_id, now = or_empty(status.source, SourceVolume), status.backup_id or "", datetime.now(UTC)
    effect = _describe_erasure(backup_id, source.name or source.id, status.locked_until, now)
    effect += locked_data_note("The backup", status.locked_until, now)
    for copy in status.copies or ():
        if bank.copy_to is None or bank.copy_to.name != copy.bank:
            effect += f" Its copy in bank/{copy.bank} stays."
    return DeletionPlan(raw, effect + _copy_effect(cluster, bank, backup_id, now), erases=True)


def _plan_for_point(cluster: Cluster, point: RecoveryPoint, *, keeps_data: bool) -> DeletionPlan:
    raw, spec = dict(point.raw), point.spec
    for backup in map(VolumeBackup, cluster.all(VOLUME_BACKUP)):
        key = backup.spec.bank_ref.name, backup.status.site, backup.status.backup_id
        if key == (spec.bank_ref.name, spec.site, spec.backup_id):
            return _plan_for_backup(cluster, backup, keeps_data=keeps_data)
    if keeps_data:
        raise InvalidSpec(
            f"{title(raw)} only represents a backup in the bank, and is recreated while that backup exists"
        )
    bank = BackupBank(cluster.bank(spec.bank_ref.name))
    _refuse_past_view(bank.metadata.name, bank.spec)
    if bank.spec.site != spec.site or is_read_only(bank.spec):
        reason = "is read-only" if bank.spec.site == spec.site else f"belongs to site {bank.spec.site}"
        raise InvalidSpec(
            f"only site {spec.site} can delete backup {spec.backup_id}, and bank/{bank.metadata.name} {reason}. Delete it"
            f" there, or with `cinderbank bank delete {spec.backup_id} --bank FILE` and `site: {spec.site}` in that file",
            reason="BankReadOnly",
        )
    _refuse_cluster_copy(cluster, bank.metadata.name, bank.spec)
    creator = namespace_of(point)
    until, now = point.status.locked_until, datetime.now(UTC)
    effect = _describe_erasure(spec.backup_id, point.status.volume_name or spec.volume_id, until, now)
    if creator not in ("", cluster.namespace):
        effect += f" It was made in namespace {creator}, and stays while that namespace exists."
    effect += locked_data_note("The backup", until, now)
    return DeletionPlan(raw, effect + _copy_effect(cluster, bank.spec, spec.backup_id, now), True)


def _describe_erasure(backup_id: str, volume: str, locked_until: datetime | None, now: datetime) -> str:
    permanently = "" if is_locked(locked_until, now) else " permanently"
    return f"Backup {backup_id} of volume {volume!r} is deleted from the bank{permanently}."


def _read_bank_spec(cluster: Cluster, bank: str) -> BackupBankSpec:
    """Return the spec of a BackupBank, or an empty one if the object is missing or may not be read."""
    raw = None
    with suppress(Forbidden):
        raw = cluster.get(BACKUP_BANK, bank)
    return BackupBank(raw).spec


def _refuse_past_view(name: str, bank: BackupBankSpec, hint: str = "") -> None:
    if bank.at is not None:
        raise InvalidSpec(
            f"bank/{name} is read-only: it is a point-in-time view of the bucket at {format_time(bank.at)}. Delete the"
            f" backup through a BackupBank without spec.at{hint}",
            reason="BankReadOnly",
        )


def _require_served(cluster: Cluster, name: str) -> None:
    """Raise InvalidSpec if the ClusterBackupBank has withdrawn its BackupBank. The operator would drop the deletion."""
    with suppress(Forbidden):
        raw = cluster.get(BACKUP_BANK, name)
        if raw is None or BackupBank(raw).is_deleting:
            raise InvalidSpec(
                f"ClusterBackupBank {name} does not serve namespace {cluster.namespace}, so nothing is deleted from its"
                " bank. Ask an administrator, or delete only the object with --keep-data",
                reason=NOT_OWNER,
            )


def _refuse_cluster_copy(cluster: Cluster, name: str, bank: BackupBankSpec) -> None:
    """Raise InvalidSpec if the bank receives the copies of a ClusterBackupBank. The operator would refuse too."""
    if not bank.cluster_bank:
        return
    for source in map(BackupBank, cluster.all(BACKUP_BANK)):
        if source.spec.cluster_bank and source.spec.copy_to and source.spec.copy_to.name == name:
            raise InvalidSpec(
                f"bank/{name} holds the copies of bank/{source.metadata.name}, which no team can delete. A copy expires"
                f" 7 days after its original was deleted (--bank {source.metadata.name})",
                reason=NOT_OWNER,
            )


def namespace_of(point: RecoveryPoint) -> str:
    """Return the namespace that created the backup, or else that of its PVC, or "" if neither is recorded."""
    return (point.status.tags.get(OBJECT_TAG) or point.status.pvc or "").partition("/")[0]


def _copy_effect(cluster: Cluster, bank: BackupBankSpec, backup_id: str, now: datetime) -> str:
    """Describe what happens to the backup's copy in the bank of spec.copyTo. Only its RecoveryPoint shows its lock."""
    if bank.copy_to is None:
        return ""
    name, until = bank.copy_to.name, None
    if is_read_only(_read_bank_spec(cluster, name)):
        return f" A copy in bank/{name} stays, because that bank is read-only."
    with suppress(Forbidden):
        points = map(RecoveryPoint, cluster.all(RECOVERY_POINT, f"{BANK_LABEL}={name},{BACKUP_ID_LABEL}={backup_id}"))
        until = next((each.status.locked_until for each in points if each.spec.site == bank.site), None)
    return f" Its copy in bank/{name} is deleted after 7 days." + locked_data_note("That copy", until, now)


def _plan_for_restore(restore: VolumeRestore, *, keeps_data: bool) -> DeletionPlan:
    raw, status = dict(restore.raw), restore.status
    pvc_restore = PvcRestore(raw)
    if not status.outcome:
        return DeletionPlan(
            raw, "Its rollback is completed first." if pvc_restore.is_committed else "It is canceled and cleaned up."
        )
    if has_failed(raw) or restore.spec.drill or restore.spec.dry_run:
        return DeletionPlan(raw, "No volume changes.")
    if restore.spec.standby is StandbyMode.UPDATE:
        return DeletionPlan(
            raw, "Its standby repeats the update. Until then, a failover without the bank lacks the metadata."
        )
    if restore.spec.on_delete is OnDelete.DELETE and not keeps_data and not restore.spec.source.undo_ref:
        return DeletionPlan(
            raw, f"Volume {status.created_volume_id} is deleted, as spec.onDelete specifies.", erases=True
        )
    undo = " `rollback --undo` will no longer be possible." if pvc_restore.is_rollback else ""
    return DeletionPlan(raw, f"The restored volume stays.{undo}")


def begin_deletion(cluster: Cluster, deletion: DeletionPlan) -> Raw:
    """Request the deletion, and return the object that disappears when all is done. Raises SourceGone if it is gone
    already, and Unavailable if the operator does not respond."""
    found = view_by_kind(deletion.raw)
    raw = _adopt_backup(cluster, found) if isinstance(found, RecoveryPoint) else cluster.again(deletion.raw)
    match view_by_kind(raw):
        case VolumeBackup() as backup if deletion.erases:
            if backup.status.ignores_delete:  # cleared only when the operator has seen Retain
                raw = _patch_spec(cluster, raw, deletionPolicy="Retain")
                raw = _wait_until(cluster, raw, lambda it: not it.status.ignores_delete)
            raw = _patch_spec(cluster, raw, deletionPolicy="Delete")
        case VolumeBackup() if not has_failed(raw):
            raw = _patch_spec(cluster, raw, deletionPolicy="Retain")
        case VolumeStandby() if not deletion.erases:
            raw = _patch_spec(cluster, raw, deletionPolicy="Retain")
        case VolumeRestore() if not deletion.erases:
            raw = _patch_spec(cluster, raw, onDelete=OnDelete.DETACH.value)
    cluster.api.delete(cluster.path(raw), raw["metadata"]["uid"])
    return raw


class PendingDeletion:
    """Begins a deletion, and follows it to its end. Raises what `begin_deletion` raises."""

    def __init__(self, cluster: Cluster, deletion: DeletionPlan) -> None:
        self._cluster = cluster
        self.deletion = deletion
        self.raw = begin_deletion(cluster, deletion)

    def is_over(self, on_refused: Callable[[DeletionPlan, str], None]) -> bool:
        """Poll the object, and return True once the deletion has ended. If the operator refuses to delete a backup that
        has another owner, delete only the object, and pass the reason to `on_refused`."""
        try:
            self.raw = self._cluster.again(self.raw)
        except Unavailable:
            return False
        except SourceGone:
            self.finish()
            return True
        refusal = next((each for each in find_problems(self.raw) if each.reason == NOT_OWNER), None)
        if refusal is None or self.raw["kind"] != VOLUME_BACKUP:
            return False
        with suppress(SourceGone, Unavailable):  # the operator does the same after a while
            _patch_spec(self._cluster, self.raw, deletionPolicy="Retain")
        on_refused(self.deletion, refusal.message)
        return True

    def finish(self) -> None:
        """Remove a deleted backup from the catalog. A caller that does not wait for `is_over` calls this itself."""
        if self.deletion.erases and self.raw["kind"] == VOLUME_BACKUP:
            delete_recovery_points(self._cluster, VolumeBackup(self.raw))


def _patch_spec(cluster: Cluster, raw: Raw, **spec: str) -> Raw:
    for _ in range(MAX_CONFLICT_RETRIES):
        with suppress(Conflict):
            return cluster.api.merge_patch(cluster.path(raw), spec_patch(raw, **spec))
        raw = cluster.again(raw)
    return cluster.api.merge_patch(cluster.path(raw), spec_patch(raw, **spec))


def _adopt_backup(cluster: Cluster, point: RecoveryPoint) -> Raw:
    """Create a VolumeBackup that adopts the backup, since the operator deletes a backup only through one."""
    spec = point.spec
    backup_spec = {
        "source": {"volumeID": spec.volume_id},
        "backupID": spec.backup_id,
        "bankRef": {"name": spec.bank_ref.name},
        "cloudCredentialsRef": cluster.credentials(cluster.bank(spec.bank_ref.name)),
    }
    # With a random name, a retry after a lost response would create a second object.
    named = {"metadata": {"name": f"delete-{spec.backup_id.lower()}-{digest(backup_spec)}"}}
    created = create_once(cluster, new_object(VOLUME_BACKUP, "", backup_spec) | named)
    try:
        # The catalog may be behind. If the backup is gone already, there is only this object to delete.
        return _wait_until(cluster, created, lambda it: bool(it.status.adopted) or _has_found_nothing(it))
    except BaseException:
        cluster.api.delete(cluster.path(created), created["metadata"]["uid"])
        raise


def _has_found_nothing(backup: VolumeBackup) -> bool:
    return has_failed(dict(backup.raw)) and backup.condition("Ready").reason == "BackupNotFound"


def delete_recovery_points(cluster: Cluster, deleted: VolumeBackup) -> None:
    """Delete the RecoveryPoints of a backup that has been deleted, which would stay until the next sync."""
    if backup_id := deleted.status.backup_id or deleted.spec.backup_id:
        with suppress(Forbidden, Conflict, Unavailable):
            labels = f"{BANK_LABEL}={deleted.spec.bank_ref.name},{BACKUP_ID_LABEL}={backup_id}"
            for raw in cluster.all(RECOVERY_POINT, labels):
                cluster.api.delete(cluster.path(raw), raw["metadata"]["uid"])


def _wait_until(cluster: Cluster, raw: Raw, is_reached: Callable[[VolumeBackup], bool]) -> Raw:
    deadline = time.monotonic() + OPERATOR_TIMEOUT_SECONDS
    while not is_reached(VolumeBackup(raw := cluster.again(raw))):
        if problem := next((each for each in find_problems(raw) if not each.passes and has_failed(raw)), None):
            raise InvalidSpec(problem.message, reason=problem.reason)
        if time.monotonic() > deadline:
            reason = "".join(f" ({each.reason}: {each.message})" for each in find_problems(raw)[:1])
            raise Unavailable(f"the operator has not processed {title(raw)}{reason}; the backup was not deleted")
        cluster.pause()
    return raw
