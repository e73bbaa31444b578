"""Copies every backup of a bank's site into another bank, as `BackupBank.spec.copyTo` says."""

import logging
from collections.abc import Callable, Container, Iterable, Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import cache, partial
from typing import Any

from cinderbank.api.backup_bank import BackupBankSpec, CopyTo, PlainCopy
from cinderbank.api.bank_status import COPIED, BackupBankStatus, CopiesStatus
from cinderbank.api.view import AnyKind
from cinderbank.bank import layout
from cinderbank.bank.bank import MAX_SCAN_SECONDS, StoredBank
from cinderbank.bank.catalog.listing import BackupFilter, begun_at, list_backup_keys
from cinderbank.bank.format.records import COMMIT_OK, COMMIT_VOID, TombstoneCause
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import damage_reports, state
from cinderbank.bank.metadata.copy_ids import MAX_COPY_IDS, copy_ids
from cinderbank.bank.store.interface import ObjectStore, is_older
from cinderbank.controllers.bank.reconciler import (
    NEXT_STEP_SECONDS,
    NOT_STARTED,
    POLL_SECONDS,
    format_start_obstacle,
    is_served,
)
from cinderbank.controllers.context.banks import OpenBank
from cinderbank.controllers.context.clients import Context, status_conditions
from cinderbank.errors import CinderbankError, Conflict, DataCorrupt, InvalidSpec, Retryable, SourceGone
from cinderbank.facts import BackupId, Condition, JobAbsent, JobFailed, JobRunning, TransferSucceeded
from cinderbank.kube.client import find_object
from cinderbank.kube.objects import BACKUP_BANK, Key, Raw
from cinderbank.kube.paths import object_path
from cinderbank.model import seconds_until, truncate_text
from cinderbank.ports.jobs import CopyTransfer, Transfers
from cinderbank.runs.retry import NO_TRANSFER_SLOT, BackoffCurve, with_jitter
from cinderbank.runs.state import RunTimeouts
from cinderbank.transfer.copy import require_copyable

log = logging.getLogger(__name__)


# A copy is deleted only if its backup has a tombstone older than KEPT_AFTER_DELETION and all backups of its volume have
# a copy. The copy of a backup that is merely missing from the source bank stays. With a ClusterBackupBank, the namespace
# must also have been selected for that long: deselecting it is the emergency stop, and its end must not delete anything.

KEPT_AFTER_DELETION = timedelta(days=7)
"""Time to notice a mistake or an attack. Must be shorter than the lifetime of a tombstone (30 days)."""


@dataclass(frozen=True, slots=True)
class ExpiredCopy:
    """A copy whose backup was deleted in the source bank more than `KEPT_AFTER_DELETION` ago."""

    backup_id: BackupId
    copy_id: BackupId


def compare_banks(
    source: StoredBank,
    target: StoredBank,
    encrypted: set[BackupId],
    *,
    allow_plain: bool,
    expected: Iterable[BackupId] = (),
) -> tuple[list[CommitKey], list[ExpiredCopy]]:
    """Return the backups of the source's site that lack an intact copy, newest first, and the expired copies.

    Anybody who can write to an encrypted target could add a plain backup, so one counts only if the bank accepts them
    and `allow_plain` is true. `encrypted` caches the ids of encrypted copies, to read each commit record once.
    `expected` are the backups that have a VolumeBackup, which a stale listing of the source may omit.
    """
    site = source.site
    source_store, target_store = source.within(MAX_SCAN_SECONDS), target.within(MAX_SCAN_SECONDS)
    keys = target.keys
    counts_plain = keys is None or (allow_plain and keys.accepts_plain)
    copies = {
        key.backup_id: key.volume_id
        for key in _list_backups(target_store, site, (COMMIT_OK,))
        if counts_plain or _is_encrypted(target_store, key, encrypted)
    }
    intact = copies.keys() - _damaged_backup_ids(target_store, site)
    listed = _list_backups(source_store, site, (COMMIT_OK, state.COMMIT_DAMAGED))
    missing = [key for key in listed if intact.isdisjoint(copy_ids(key.backup_id))]
    may_be_stale = source_store.has_stale_listings()
    if may_be_stale:
        without_copy = {each for each in expected if intact.isdisjoint(copy_ids(each))}
        unlisted = without_copy - {key.backup_id for key in missing}
        found = (state.find_backup(source_store, site, each) for each in sorted(unlisted))
        missing = sorted([*missing, *filter(None, found)])
    incomplete = {key.volume_id for key in missing}
    now = source.now()
    expired = [
        ExpiredCopy(backup_id, copy_id)
        for backup_id, deleted_at in state.list_tombstones(source_store, site)
        if is_older(deleted_at, KEPT_AFTER_DELETION, now)
        for copy_id in copy_ids(backup_id)
        if copy_id in copies and copies[copy_id] not in incomplete
    ]
    if may_be_stale:
        staying = intact - {each.copy_id for each in expired}
        emptied = {copies[each.copy_id] for each in expired} - {copies[each] for each in staying}
        # A newer backup may be unlisted. Its base, even a deleted one, is then still stored, so the last copies stay.
        in_use = {each for each in emptied if state.sessions_of_volume(source_store, site, each)}
        expired = [each for each in expired if copies[each.copy_id] not in in_use]
    return missing[::-1], expired


def _damaged_backup_ids(store: ObjectStore, site: str) -> set[BackupId]:
    """Return the backups of a site that are known to be damaged. A damaged copy is made again under its next id. An
    outdated one is not among them, because another copy would have the same data."""
    damaged: set[BackupId] = set()
    for _, report in damage_reports.read_reports(store, site):
        if not isinstance(report, CinderbankError) and report.level != damage_reports.OUTDATED:
            damaged.update(each.backup_id for each in report.damage.backups if each.site == site)
    return damaged


def _report_outdated_copies(source: StoredBank, target: StoredBank) -> None:
    """A backup is usually found to be outdated long after it was copied."""
    source_store = source.within(MAX_SCAN_SECONDS)
    target_store = target.within(MAX_SCAN_SECONDS)

    @cache
    def committed() -> set[BackupId]:
        return {key.backup_id for key in _list_backups(target_store, source.site, (COMMIT_OK,))}

    def copies_of(backup_id: BackupId) -> set[BackupId]:
        return committed().intersection(copy_ids(backup_id))

    damage_reports.report_outdated_copies(source_store, target_store, source.site, copies_of, target.now())


def _list_backups(store: ObjectStore, site: str, states: Container[str]) -> Iterator[CommitKey]:
    """Yield the backups whose commit record is in `states` or has a second copy (VOID has none), oldest first."""
    duplicates_folder = layout.second_copy(layout.folder(site, "seals"))
    duplicated = {layout.first_copy(row.key) for row in store.list_keys(duplicates_folder)}
    for key in list_backup_keys(store, BackupFilter(site)):
        name = layout.commit_record(*key)
        if name in duplicated or state.commit_state(store, key) in states:
            yield key


def _is_encrypted(store: ObjectStore, key: CommitKey, encrypted_ids: set[BackupId]) -> bool:
    if key.backup_id not in encrypted_ids:
        try:
            commit = state.read_commit(store, *key)
        except DataCorrupt:
            return False
        if commit is None or not commit.commit_record.encrypted:
            return False
        encrypted_ids.add(key.backup_id)
    return True


def plan_copy(source: StoredBank, target: StoredBank, key: CommitKey, *, allow_plain: bool) -> CopyTransfer | None:
    """Return the transfer that copies a backup under its first usable id; None if the backup has been deleted."""
    commit = state.read_live_commit(source.store, *key)
    if commit is None:
        return None
    damaged = _damaged_backup_ids(target.within(MAX_SCAN_SECONDS), key.site)
    for copy_id in copy_ids(key.backup_id):
        commit_state = state.commit_state(target.store, CommitKey(key.site, copy_id, key.volume_id))
        if (
            commit_state != COMMIT_VOID
            and copy_id not in damaged
            and not state.has_tombstone(target.store, key.site, copy_id)
        ):
            size_bytes = commit.commit_record.size_bytes
            return CopyTransfer(*key.session, copy_id, size_bytes, allow_plain)
    raise SourceGone(
        f"the bank at {target.store.where()} has lost {MAX_COPY_IDS} copies of backup {key.backup_id}: find out what"
        " deletes objects in that bucket, such as a lifecycle rule; `cinderbank bank copy --new-id` creates another copy",
        reason="SessionBroken",
    )


def delete_copy(source: StoredBank, target: StoredBank, copy: ExpiredCopy) -> bool:
    """Delete a copy if the tombstone shows that a user deleted its backup. Return False if another call is needed."""
    try:
        tombstone = state.read_tombstone(source.store, source.site, copy.backup_id)
        if (
            tombstone is None
            or tombstone.volume_id is None
            or tombstone.cause not in (TombstoneCause.DELETING, TombstoneCause.DELETED)
        ):
            return True
        # Version 0.1.0 also wrote a tombstone for a lost commit record. Maintenance may have added a cause since.
        if state.was_voided(source.store, CommitKey(source.site, copy.backup_id, tombstone.volume_id)):
            return True
    except DataCorrupt:
        return True
    return target.delete(source.site, copy.copy_id)


COMPARISON_INTERVAL = timedelta(minutes=5)
COPY_BACKOFF = BackoffCurve(10, 600)
"""Delay of all copies after a transient error, such as a bank that does not respond."""
STALL_BACKOFF = BackoffCurve(300, 6 * 3600)
"""Delay of a single copy after an error that a human must fix, such as a damaged backup. Other copies continue."""
MAX_STALL_DELAY = timedelta(hours=8)
"""The longest delay of `STALL_BACKOFF`, with jitter. A later time was written while the clock was wrong."""

OPENING, STARTING, COPYING = "opening", "starting", "copying"
"""Keys of failures that do not concern a single backup."""


@dataclass(frozen=True, slots=True)
class _BankPair:
    source: StoredBank
    target: StoredBank
    transfers: Transfers
    provided_times: Callable[[], Iterable[datetime | None]]
    """Returns when ClusterBackupBanks created the BackupBanks, as they do when they select a namespace again."""
    is_selected: Callable[[], bool]
    """Returns False if a ClusterBackupBank that provides one of the banks no longer selects the namespace."""
    expected: Callable[[], Iterable[BackupId]]
    """Returns the backups of the source that have a VolumeBackup."""


@dataclass(frozen=True, slots=True)
class _CopyFailure:
    """The last of `tries` consecutive failures, and the time until which to wait."""

    tries: int
    until: datetime
    reason: str
    message: str


@dataclass(slots=True)
class _CopyProgress:
    copy_to: CopyTo
    deselected_at: datetime | None = None
    """When the namespace was last seen deselected. Its BackupBanks stay while a run needs them."""
    compared_at: datetime | None = None
    missing: list[CommitKey] = field(default_factory=list)
    expired: list[ExpiredCopy] = field(default_factory=list)
    current: CommitKey | None = None
    copied_at: datetime | None = None
    encrypted_ids: set[BackupId] = field(default_factory=set)
    failures: dict[str, _CopyFailure] = field(default_factory=dict)
    """Failures by backup id, OPENING, STARTING or COPYING."""

    @property
    def allow_plain(self) -> bool:
        return self.copy_to.plain_copy is PlainCopy.ALLOWED

    def may_delete(self, pair: _BankPair, now: datetime) -> bool:
        """Return True if the namespace is selected, and has been for `KEPT_AFTER_DELETION`. Record if it is not."""
        if not pair.is_selected():
            self.deselected_at = now.replace(microsecond=0)
        interruptions = [each for each in (*pair.provided_times(), self.deselected_at) if each is not None]
        return all(is_older(each, KEPT_AFTER_DELETION, now) for each in interruptions)

    def compare(self, pair: _BankPair, now: datetime) -> None:
        may_delete = self.may_delete(pair, now)
        _report_outdated_copies(pair.source, pair.target)
        self.missing, self.expired = compare_banks(
            pair.source, pair.target, self.encrypted_ids, allow_plain=self.allow_plain, expected=pair.expected()
        )
        if not may_delete:
            self.expired = []
        self.compared_at = now
        still_open: set[str] = {key.backup_id for key in self.missing}
        still_open |= {copy.backup_id for copy in self.expired}
        if still_open:
            still_open.add(COPYING)
        self.failures = {key: each for key, each in self.failures.items() if key in still_open}

    def record_failure(self, key: str, error: CinderbankError | JobFailed, now: datetime) -> float:
        """Record a failure, and return the seconds until the next try."""
        retryable = error.retryable if isinstance(error, JobFailed) else isinstance(error, Retryable)
        before = self.failures.pop(key, None)
        tries = 1 if before is None else before.tries + 1
        seconds = with_jitter((COPY_BACKOFF if retryable else STALL_BACKOFF).seconds(tries), f"{key}:{tries}")
        self.failures[key] = _CopyFailure(tries, now + timedelta(seconds=seconds), error.reason, error.message)
        return seconds

    def seconds_to_comparison(self, now: datetime) -> float:
        return (
            0.0
            if self.compared_at is None
            else seconds_until(self.compared_at + COMPARISON_INTERVAL, now, COMPARISON_INTERVAL)
        )

    def pause_seconds(self, key: str, now: datetime) -> float:
        failure = self.failures.get(key)
        return 0.0 if failure is None else seconds_until(failure.until, now, MAX_STALL_DELAY)


class CopyReconciler:
    """Reconciles spec.copyTo after `reconcile_bank` has reconciled the BackupBank itself. Makes one copy at a time,
    newest backup first. Missing copies are found by comparison, so a restart loses only the back-off delays."""

    def __init__(self, context: Context, reconcile_bank: Callable[[Key, Raw], float | None]) -> None:
        self._context = context
        self._reconcile_bank = reconcile_bank
        self._progress: dict[str, _CopyProgress] = {}

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        """Reconcile once, and return the seconds until the next call. Raises what `reconcile_bank` raises."""
        seconds = self._reconcile_bank(key, raw)
        if not ((raw.get("spec") or {}).get("copyTo") or (raw.get("status") or {}).get("copies")):
            return seconds
        # Read again: reconcile_bank may have written the status.
        found = find_object(self._context.api, key)
        if found is None or "deletionTimestamp" in found["metadata"]:
            return seconds
        copy_seconds = self._reconcile_copies(key, found)
        return min((each for each in (seconds, copy_seconds) if each is not None), default=None)

    def forget(self, key: Key) -> None:
        """Drop the state and the job of a BackupBank that is gone or whose spec.copyTo has changed."""
        if self._progress.pop(key.uid, None) is not None:
            self._context.transfers.forget(key)

    def _reconcile_copies(self, key: Key, raw: Raw) -> float | None:
        copy_to = BackupBankSpec.read(raw.get("spec"), "spec").copy_to
        status = BackupBankStatus.read(raw.get("status"), "status")
        progress = self._progress.get(key.uid)
        if progress is not None and progress.copy_to != copy_to:
            self.forget(key)
            progress = None
        if copy_to is None:
            self._context.transfers.forget(key)  # the previous operator process may have started a copy
            self._write(raw, status, None)
            return None
        if not is_served(status):
            return None  # the Ready condition of the bank reports why
        deselected_at = None if status.copies is None else status.copies.last_deselected_time
        progress = progress or self._progress.setdefault(key.uid, _CopyProgress(copy_to, deselected_at))
        try:
            pair = self._open_banks(key, copy_to.name)
        except CinderbankError as error:
            progress.record_failure(OPENING, error, self._context.clock.now())
            seconds = POLL_SECONDS
        else:
            progress.failures.pop(OPENING, None)
            seconds = self._advance(progress, pair)
        self._write_progress(raw, status, progress)
        return seconds

    def _open_banks(self, key: Key, target: str) -> _BankPair:
        """Open both banks. Raises CinderbankError if one is unusable, or if spec.copyTo forms a cycle: a deleted backup
        would then be created again from its copy."""
        name, visited = target, {key.name}
        while name and name not in visited:
            visited.add(name)
            raw = self._context.api.get(object_path(BACKUP_BANK, key.namespace, name)) or {}
            name = ((raw.get("spec") or {}).get("copyTo") or {}).get("name", "")
        if name == key.name:
            raise InvalidSpec(
                f"spec.copyTo of {' and '.join(sorted(visited))} leads back to {name}: remove one of them",
                reason="CopyInCircle",
            )
        first, other = (self._context.open_bank(key.namespace, each) for each in (key.name, target))
        if first.spec.copy_to is None or first.spec.copy_to.name != target:
            # Only the spec that was opened is checked against its ClusterBackupBank. A team may have written the other.
            raise Conflict("spec.copyTo has changed")
        transfers = self._context.transfers.of(key, self._context.job_access(first, target=other))
        return _BankPair(
            source=first.bank,
            target=other.bank,
            transfers=transfers,
            provided_times=partial(self._provided_times, key.namespace, first, other),
            is_selected=partial(self._is_selected, key.namespace, first, other),
            expected=partial(self._expected_backups, key, first.bank.site),
        )

    def _expected_backups(self, bank: Key, own_site: str) -> Iterator[BackupId]:
        for site, backup_id, _ in self._context.inventory.committed_to(bank).values():
            if site == own_site and layout.is_backup_id(backup_id):
                yield backup_id

    def _provided_times(self, namespace: str, *banks: OpenBank) -> Iterator[datetime | None]:
        for bank in banks:
            if name := bank.spec.cluster_bank:  # its BackupBank has the same name
                raw = self._context.api.get(object_path(BACKUP_BANK, namespace, name))
                yield self._context.clock.now() if raw is None else AnyKind(raw).metadata.creation_timestamp

    def _is_selected(self, namespace: str, *banks: OpenBank) -> bool:
        parents = [each.spec.cluster_bank for each in banks if each.spec.cluster_bank]
        return all(self._context.cluster_access.find_selection(each, namespace) for each in parents)

    def _advance(self, progress: _CopyProgress, pair: _BankPair) -> float:
        """Handle the end of a copy, start the next one, and return the seconds until the next call."""
        now = self._context.clock.now()
        if self._poll_job(progress, pair, now):
            return POLL_SECONDS
        if pause := progress.pause_seconds(COPYING, now):
            return pause
        try:
            if not progress.seconds_to_comparison(now):
                require_copyable(pair.source.site, pair.source, pair.target)
                progress.compare(pair, now)
            return self._copy_or_delete_next(progress, pair, now)
        except CinderbankError as error:
            return progress.record_failure(COPYING, error, now)

    def _poll_job(self, progress: _CopyProgress, pair: _BankPair, now: datetime) -> bool:
        """Return True while the copy job runs and progresses. Otherwise release the job and record its result."""
        job, current = pair.transfers.observe(), progress.current
        progress.failures.pop(STARTING, None)
        if isinstance(job, JobRunning):
            if obstacle := format_start_obstacle(job):
                progress.failures[STARTING] = _CopyFailure(1, now, NOT_STARTED, obstacle)
            timeout = RunTimeouts().no_progress
            if job.moved_at is None or now - job.moved_at < timeout:
                return True
            job = JobFailed("NoProgress", f"no data was transferred for {timeout}", retryable=True)
        if isinstance(job, JobAbsent):
            return False
        pair.transfers.forget()
        if current is None:  # started by the previous operator process
            return False
        progress.current = None
        if isinstance(job, TransferSucceeded):
            log.info("backup %s was copied to bank %s", current.backup_id, progress.copy_to.name)
            progress.copied_at = now.replace(microsecond=0)
            progress.missing.remove(current)
            progress.failures.pop(current.backup_id, None)
            progress.failures.pop(COPYING, None)
        else:
            log.warning("backup %s was not copied: %s", current.backup_id, job.message)
            progress.record_failure(COPYING if job.retryable else current.backup_id, job, now)
            progress.compared_at = None  # the backup may have been deleted in the meantime
        return False

    def _copy_or_delete_next(self, progress: _CopyProgress, pair: _BankPair, now: datetime) -> float:
        """Start the next copy, or else delete an expired one. Return the seconds until the next call."""
        for key in [k for k in progress.missing if not progress.pause_seconds(k.backup_id, now)]:
            try:
                transfer = plan_copy(pair.source, pair.target, key, allow_plain=progress.allow_plain)
                if transfer is None:
                    progress.missing.remove(key)
                    continue
                pair.transfers.start(transfer)
            except CinderbankError as error:
                if error.reason == NO_TRANSFER_SLOT:
                    return POLL_SECONDS  # a free slot wakes the BackupBank
                if isinstance(error, Retryable):
                    raise
                progress.record_failure(key.backup_id, error, now)
                return NEXT_STEP_SECONDS
            progress.current = key
            return POLL_SECONDS
        if progress.expired and not progress.may_delete(pair, now):
            progress.expired = []  # the emergency stop: these copies may be all that an attack has left
        for copy in progress.expired:
            if not progress.pause_seconds(copy.backup_id, now):
                self._delete(progress, pair, copy, now)
                return NEXT_STEP_SECONDS
        return max(NEXT_STEP_SECONDS, progress.seconds_to_comparison(now))

    def _delete(self, progress: _CopyProgress, pair: _BankPair, copy: ExpiredCopy, now: datetime) -> None:
        """Delete a copy. Errors are only recorded, so that a bank that cannot delete still gets new copies."""
        try:
            if delete_copy(pair.source, pair.target, copy):
                log.info("copy %s of a deleted backup was deleted", copy.copy_id)
                progress.expired.remove(copy)
                progress.failures.pop(copy.backup_id, None)
        except CinderbankError as error:
            progress.record_failure(copy.backup_id, error, now)

    def _write_progress(self, raw: Raw, status: BackupBankStatus, progress: _CopyProgress) -> None:
        bank = progress.copy_to.name
        before = status.copies
        if before is None or before.bank != bank:
            before = CopiesStatus(bank=bank)
        failure = next(reversed(progress.failures.values()), None)
        changes: dict[str, Any] = {
            "last_success_time": progress.copied_at or before.last_success_time,
            "last_deselected_time": progress.deselected_at,
            "reason": None if failure is None else truncate_text(failure.reason, 64),
            "message": None if failure is None else truncate_text(failure.message, 1024),
        }
        if progress.compared_at is not None:
            oldest = progress.missing[-1].backup_id if progress.missing else None
            changes |= {
                "missing": len(progress.missing),
                "oldest_missing_id": oldest,
                "oldest_missing_time": oldest and begun_at(oldest).replace(microsecond=0),
            }
        after = before.model_copy(update=changes)
        self._write(raw, status, after)
        if failure is not None and failure.reason != before.reason:
            self._context.metrics.error(failure.reason)
            message = f"copies to bank {bank}: {failure.message}"
            self._context.events.say(raw, failure.reason, message, warning=True)

    def _write(self, raw: Raw, status: BackupBankStatus, copies: CopiesStatus | None) -> None:
        found = () if copies is None else (copied_condition(copies),)
        conditions = (
            *(each for each in status.conditions or () if each.type != COPIED),
            *status_conditions(raw, found, self._context.clock.now()),
        )
        update = {"copies": copies, "conditions": conditions}
        self._context.writer.write_if_worth_it(raw, status.model_copy(update=update).dump())


def copied_condition(copies: CopiesStatus) -> Condition:
    if copies.missing == 0 and copies.reason is None:
        return Condition(COPIED, "True", "Copied", f"bank {copies.bank} has a copy of every backup")
    missing = "an unknown number of" if copies.missing is None else str(copies.missing)
    message = f"{missing} backups have no copy in bank {copies.bank} yet"
    if copies.message is not None:
        message += f". Last error: {copies.message}"
    return Condition(COPIED, "False", copies.reason or "Copying", message)
