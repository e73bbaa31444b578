"""The deprecated spec.copies of a VolumeBackup: copies it into other banks, with the job and the ids of `bank_copies`.

The copies begin when the backup has ended, so its one transfer is free for them, one after the other. A copy is
Completed when its bank has it. They are deleted before the backup, if deleting the object deletes that.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from cinderbank.api.backup_bank import BackupBankSpec, PlainCopy
from cinderbank.api.bank_status import COPIED, BackupBankStatus
from cinderbank.api.compat import CopyPhase, CopyStatus, CopyTarget, owes_copies
from cinderbank.api.run_status import final_progress, transfer_progress_status
from cinderbank.api.view import VolumeBackup
from cinderbank.api.volume_backup import VolumeBackupSpec, VolumeBackupStatus
from cinderbank.backup.steps import DeletionPolicy
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.layout import CommitKey
from cinderbank.controllers.bank.copies import COPY_BACKOFF, MAX_STALL_DELAY, STALL_BACKOFF, plan_copy
from cinderbank.controllers.bank.reconciler import NEXT_STEP_SECONDS, NOT_STARTED, POLL_SECONDS, format_start_obstacle
from cinderbank.controllers.context.clients import Context, status_conditions
from cinderbank.controllers.ownership import Ownership
from cinderbank.controllers.policy.backup_presence import holds_backup, require_live
from cinderbank.errors import CinderbankError, InvalidSpec, Retryable, SourceGone
from cinderbank.facts import BackupId, Condition, JobAbsent, JobFailed, JobRunning, TransferSucceeded, VolumeId
from cinderbank.kube.client import find_object, is_torn_down
from cinderbank.kube.objects import BACKUP_BANK, Key, Raw
from cinderbank.kube.paths import object_path
from cinderbank.kube.work_queue import Work
from cinderbank.lineage import NOT_OWNER
from cinderbank.model import seconds_until
from cinderbank.runs.retry import NO_TRANSFER_SLOT, with_jitter
from cinderbank.runs.rules import is_silent
from cinderbank.runs.state import required
from cinderbank.transfer.copy import require_copyable

DELETE_TRIES = 12
"""After this many failures in a row, about an hour, a copy is left in its bank."""
PROGRESS_STEP_PERCENT = 10


@dataclass(frozen=True, slots=True)
class _Backup:
    """A Completed VolumeBackup at the start of a reconciliation."""

    key: Key
    raw: Raw
    spec: VolumeBackupSpec
    status: VolumeBackupStatus
    now: datetime

    @property
    def seal(self) -> CommitKey:
        status = self.status
        return CommitKey(
            required(status.site), BackupId(required(status.backup_id)), VolumeId(required(status.source).id)
        )

    def moved(self, copy: CopyStatus, phase: CopyPhase, reason: str, message: str, **changes: Any) -> CopyStatus:
        since = copy.last_transition_time if phase == copy.phase else self.now
        told = {"phase": phase, "reason": reason, "message": message, "last_transition_time": since}
        return CopyStatus.model_validate({**dict(copy), "next_try_time": None, **told, **changes})

    def failed(self, copy: CopyStatus, error: CinderbankError | JobFailed, *, deleting: bool = False) -> CopyStatus:
        passes = error.retryable if isinstance(error, JobFailed) else isinstance(error, Retryable)
        phase: CopyPhase = "Deleting" if deleting else "Retrying" if passes else "Stalled"
        # A BackupBank or a Secret that is missing or wrong costs little to look at again.
        curve = COPY_BACKOFF if passes or deleting or isinstance(error, InvalidSpec) else STALL_BACKOFF
        failures = copy.failures + 1
        until = self.now + timedelta(seconds=round(with_jitter(curve.seconds(failures), f"{self.key.uid}:{failures}")))
        return self.moved(copy, phase, error.reason, error.message, failures=failures, next_try_time=until)

    def pause_seconds(self, copy: CopyStatus) -> float:
        return seconds_until(copy.next_try_time or self.now, self.now, MAX_STALL_DELAY)


class BackupCopies:
    """Reconciles the copies of a VolumeBackup. `reconcile_backup` reconciles the VolumeBackup itself."""

    def __init__(self, context: Context, reconcile_backup: Work) -> None:
        self._context = context
        self._reconcile_backup = reconcile_backup

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        """Reconcile once, and return the seconds until the next time. Raises what `reconcile_backup` raises."""
        has_copies = bool((raw.get("status") or {}).get("copies"))
        if "deletionTimestamp" in raw["metadata"]:
            return (self._delete_copies(self._read(key, raw)) if has_copies else None) or self._reconcile_backup(
                key, raw
            )
        seconds = self._reconcile_backup(key, raw)
        if not (has_copies or (raw.get("spec") or {}).get("copies")):
            return seconds
        found = find_object(self._context.api, key)  # the reconciliation may have changed the object
        if found is None or not owes_copies(found):
            return seconds
        return min((each for each in (seconds, self._copy(self._read(key, found))) if each is not None), default=None)

    def _read(self, key: Key, raw: Raw) -> _Backup:
        spec, status = VolumeBackupSpec.read(raw.get("spec"), "spec"), VolumeBackupStatus.read(raw["status"], "status")
        return _Backup(key, raw, spec, status, self._context.clock.now().replace(microsecond=0))

    def _copy(self, backup: _Backup) -> float | None:
        new = {"backup_id": backup.seal.backup_id, "phase": "Pending", "reason": "Pending", "message": "not begun yet"}
        before = {each.bank: each for each in backup.status.copies or ()}
        targets = {each.bank_ref.name: each for each in backup.spec.copies or ()}
        copies = {name: before.get(name) or CopyStatus.model_validate({"bank": name, **new}) for name in targets}
        running = next((each for each in copies.values() if each.phase == "Copying"), None)
        if running is None:
            self._context.transfers.forget(backup.key)  # one whose start was not recorded, or that nobody wants
        else:
            copies[running.bank] = running = self._follow(backup, running)
        is_free = running is None or running.phase != "Copying"
        for name, copy in copies.items():
            if is_free and copy.phase != "Completed" and not backup.pause_seconds(copy):
                copies[name] = self._start(backup, copy, targets[name])
                is_free = copies[name].phase != "Copying"
            elif copy.phase == "Copying" and copy is not running:  # the job must belong to exactly one
                copies[name] = backup.moved(copy, "Pending", "Pending", "another copy comes first")
        self._write(backup, list(copies.values()))
        waits = (backup.pause_seconds(each) or POLL_SECONDS for each in copies.values() if each.phase != "Completed")
        return min(waits, default=None)

    def _follow(self, backup: _Backup, copy: CopyStatus) -> CopyStatus:
        """Return the copy with the current state of its job. Only its bank shows whether it is complete."""
        transfers = self._context.transfers.of(backup.key, None)
        job = transfers.observe()
        if isinstance(job, JobRunning):
            patience = backup.spec.timeouts.to_domain().no_progress
            if job.moved_at is None or backup.now - job.moved_at < patience:
                seen, last = job.progress and transfer_progress_status(job.progress), copy.progress
                is_news = seen and (last is None or abs(seen.percent - last.percent) >= PROGRESS_STEP_PERCENT)
                if last is not None and job.moved_at is not None and is_silent(job.moved_at, backup.now):
                    is_news, last = False, final_progress(last, completed=False)
                told = (
                    (NOT_STARTED, format_start_obstacle(job)) if job.obstacle else ("Copying", "the copy is being made")
                )
                return backup.moved(copy, "Copying", *told, progress=seen if is_news else last)
            job = JobFailed("NoProgress", f"no data was transferred for {patience}", retryable=True)
        if not isinstance(job, JobAbsent):
            transfers.forget()
        if isinstance(job, JobFailed):
            return backup.failed(copy, job)
        progress = transfer_progress_status(job.progress) if isinstance(job, TransferSucceeded) else None
        return backup.moved(copy, "Pending", "Pending", "its job has ended", progress=progress)

    def _start(self, backup: _Backup, copy: CopyStatus, target: CopyTarget) -> CopyStatus:
        context, key, seal = self._context, backup.key, backup.seal
        try:
            first, other = (context.open_bank(key.namespace, each) for each in (backup.spec.bank_ref.name, copy.bank))
            access = context.job_access(first, target=other)
            require_copyable(seal.site, require_live(first.bank), other.bank)
            transfer = plan_copy(first.bank, other.bank, seal, allow_plain=target.plain_copy is PlainCopy.ALLOWED)
            if transfer is None:
                raise SourceGone(f"backup {seal.backup_id} is not in its bank any more", reason="BackupGone")
            copy = copy.model_copy(update={"backup_id": transfer.copy_id})
            if _is_whole(other.bank, seal.site, transfer.copy_id):
                progress = copy.progress and final_progress(copy.progress, completed=True)
                until = other.bank.observe(seal.site, transfer.copy_id).locked_until
                done = {"failures": 0, "completion_time": backup.now, "progress": progress, "locked_until": until}
                return backup.moved(copy, "Completed", "Copied", "the copy is committed to its bank", **done)
            if self._copied_by_bank(backup) == copy.bank:
                return backup.moved(copy, "Pending", "Pending", "spec.copyTo of its BackupBank makes the copy")
            context.transfers.of(key, access).start(transfer)
        except CinderbankError as error:
            if error.reason == NO_TRANSFER_SLOT:
                return backup.moved(copy, "Pending", error.reason, error.message)
            return backup.failed(copy, error)
        return backup.moved(copy, "Copying", "Copying", "the copy is being made", attempts=copy.attempts + 1)

    def _copied_by_bank(self, backup: _Backup) -> str:
        """Returns the bank that spec.copyTo of the backup's BackupBank copies into without an error; empty if none."""
        raw = self._context.api.get(object_path(BACKUP_BANK, backup.key.namespace, backup.spec.bank_ref.name))
        if raw is None or (copy_to := BackupBankSpec.read(raw.get("spec"), "spec").copy_to) is None:
            return ""
        copies = BackupBankStatus.read(raw.get("status"), "status").copies
        return "" if copies is not None and copies.reason else copy_to.name

    def _delete_copies(self, backup: _Backup) -> float | None:
        """Delete the copies. Return the seconds until the next step, or None once the backup may be deleted."""
        context, key, before = self._context, backup.key, backup.status.copies or ()
        context.transfers.forget(key)
        if backup.spec.deletion_policy is not DeletionPolicy.DELETE or backup.spec.hold:
            return None
        todo = [each for each in before if each.phase not in ("Deleted", "Left")]
        deleting_for = context.clock.now() - datetime.fromisoformat(backup.raw["metadata"]["deletionTimestamp"])
        if not todo or is_torn_down(context.api, key.kind, key.namespace, deleting_for):
            return None
        after = [self._delete(backup, each) if each in todo else each for each in before]
        self._write(backup, after)
        pauses = (backup.pause_seconds(each) for each in after if each.phase == "Deleting")
        return max(NEXT_STEP_SECONDS, min(pauses, default=0.0))

    def _delete(self, backup: _Backup, copy: CopyStatus) -> CopyStatus:
        if copy.phase != "Deleting":
            copy = copy.model_copy(update={"failures": 0})
        elif backup.pause_seconds(copy):
            return copy
        try:
            if self._copied_by_bank(backup) == copy.bank:  # it would make the copy again
                return backup.moved(copy, "Left", "Pending", "spec.copyTo of its BackupBank deletes it after 7 days")
            if copy.attempts or copy.completion_time:
                opened = self._context.open_bank(backup.key.namespace, copy.bank)
                if opened.spec.cluster_bank:
                    why = f"no team can delete the copies in ClusterBackupBank {copy.bank}"
                    return backup.moved(copy, "Left", NOT_OWNER, f"copy {copy.backup_id} stays: {why}")
                ownership = Ownership(self._context, backup.key.namespace, copy.bank)
                if why := ownership.refusal_for(VolumeBackup(backup.raw), BackupId(copy.backup_id)):
                    return backup.moved(copy, "Left", NOT_OWNER, f"copy {copy.backup_id} stays: {why}")
                if not opened.bank.delete(backup.seal.site, BackupId(copy.backup_id)):
                    return backup.moved(copy, "Deleting", "Deleting", "the copy is being deleted", failures=0)
        except CinderbankError as error:
            if error.reason not in ("BankNotFound", "BankReadOnly") and copy.failures + 1 < DELETE_TRIES:
                return backup.failed(copy, error, deleting=True)
            return backup.moved(copy, "Left", error.reason, f"copy {copy.backup_id} stays: {error.message}")
        return backup.moved(copy, "Deleted", "Deleted", "its bank does not have the copy any more")

    def _write(self, backup: _Backup, copies: list[CopyStatus]) -> None:
        context, raw = self._context, backup.raw
        status = {name: value for name, value in raw["status"].items() if name != "copies"}
        status["conditions"] = [each for each in status.get("conditions", ()) if each["type"] != COPIED]
        if copies:
            status["copies"] = [each.dump() for each in copies]
            status["conditions"] += [each.dump() for each in status_conditions(raw, [_copied(copies)], backup.now)]
        context.writer.write_if_worth_it(raw, status)
        before = {each.bank: (each.phase, each.reason) for each in backup.status.copies or ()}
        for each in copies:
            is_error = each.reason not in ("Pending", "Copying", "Copied", "Deleting", "Deleted", NO_TRANSFER_SLOT)
            if before.get(each.bank) != (each.phase, each.reason) and (is_error or each.phase == "Completed"):
                context.events.say(raw, each.reason, f"copy in bank {each.bank}: {each.message}", warning=is_error)
                if is_error:
                    context.metrics.error(each.reason)


def _is_whole(bank: StoredBank, site: str, copy_id: BackupId) -> bool:
    if not holds_backup(bank, site, copy_id):
        return False
    chunks = bank.find_chunks(site, copy_id)
    return not (chunks.problem or chunks.missing)


def _copied(copies: list[CopyStatus]) -> Condition:
    missing = sorted((each for each in copies if each.phase != "Completed"), key=lambda each: each.phase != "Stalled")
    if not missing:
        return Condition(COPIED, "True", "Copied", f"there is a copy in {', '.join(each.bank for each in copies)}")
    return Condition(COPIED, "False", missing[0].reason, "; ".join(f"{it.bank}: {it.message}" for it in missing))
