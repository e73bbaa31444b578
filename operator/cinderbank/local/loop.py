"""Reconciles backups and restores in one thread, until each has ended or cannot go on.

The operator waits for people for hours. A command must end, and cannot see a corrected file. So an error that needs
a person has one of two results:

| when | result |
|---|---|
| before the first transfer | the run is cleaned up and Failed |
| later, or during the clean-up | the run stops as it is, and a later command continues it |

Other errors have the same results after `MAX_TRIES`, except in the middle of a run: there runs/wait_limits.py limits
them. An outage of the bank is waited out at any stage, until the run is Stalled. A backup whose bank stays full is
cleaned up and Failed at any stage: its own chunks may be what fills the disk.

The runs of one command reserve quota among themselves. Another command may hold some for a while, so a backup for which
it is too small is tried `MAX_TRIES` times, too.

runs/wait_limits.py does not limit the waits before a run has created anything, or those of its clean-up. Here they have the same
results: the former once the run is Stalled, the latter after CLEAN_UP_SECONDS. So every command ends.
"""

import time
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any, cast

from cinderbank.backup.quota import backup_quota_states
from cinderbank.backup.reconcile import BACKUP
from cinderbank.backup.set_rules import SetContext
from cinderbank.backup.sets import Hooks, SetStage
from cinderbank.backup.steps import BackupRequest, BackupState
from cinderbank.bank.bank import StoredBank
from cinderbank.errors import BrokenInvariant, CinderbankError, StoreFull, requires_user
from cinderbank.jobs.job import TRANSFER, JobAccess
from cinderbank.jobs.processes import JobProcesses
from cinderbank.kube.objects import Key
from cinderbank.kube.set_index import SetIndex, SetView
from cinderbank.lineage import PROJECT_TAG, SCHEDULED_TAG, SET_SIZE_TAG
from cinderbank.local.leftovers import owner_tag
from cinderbank.local.records import NAMESPACE, NOT_WRITTEN, FileRecords
from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.glance import OpenStackGlance
from cinderbank.openstack.key_manager import OpenStackKeyManager
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.openstack.session import Connection, describe_connection
from cinderbank.restore.quota import restore_quota_states
from cinderbank.restore.reconcile import RESTORE
from cinderbank.runs import intents
from cinderbank.runs.cleanup import ORDERED_CLEANUP_SECONDS, SNAPSHOT_LAST_SECONDS
from cinderbank.runs.pvc.interface import Pvcs
from cinderbank.runs.quota_reservations import Reservations
from cinderbank.runs.quota_steps import QUOTA_TOO_SMALL
from cinderbank.runs.reconcile import ReconcileResult, RunKind, reconcile_run
from cinderbank.runs.retry import with_outcome
from cinderbank.runs.rules import is_cleanup_failing
from cinderbank.runs.state import Phase, RunOutcome, RunState
from cinderbank.runs.steps import ReconcileContext
from cinderbank.runs.wait_limits import current_delay, is_long_delayed
from cinderbank.system.process import SystemClock, UlidGenerator

MAX_TRIES = 5
BANK_FULL = StoreFull.default_reason
MAX_PAUSE_SECONDS = 0.1
"""The longest pause between two rounds, and so the delay with which the end of a job or a cancel is noticed."""
REREAD_SECONDS = 2.0
"""The interval at which running jobs get the S3 keys that their source has now."""
RENEWAL_SECONDS = 15.0
"""How long a job waits for new S3 keys: the reconciliation of another run may block the loop."""
CLEAN_UP_SLOT_SECONDS = 120.0
"""A clean-up that takes longer gives its slot to the next run, and continues beside it."""
CLEAN_UP_SECONDS = SNAPSHOT_LAST_SECONDS + ORDERED_CLEANUP_SECONDS
"""By then a clean-up has tried to delete each resource, even if another one hangs. The rest is left to a later command."""
SLOW_POLL_SECONDS = 2.0
"""The shortest wait of a run without a slot, because there may be many of them."""
FLATTENING_POLL_SECONDS = 10.0
WAITING_HEARTBEAT_SECONDS = 3600.0
"""Far less than the day of silence after which another command deletes the temporary resources of a backup."""


@dataclass(frozen=True, slots=True)
class Site:
    """One cloud and one bank, both open."""

    connection: Connection
    bank: StoredBank
    access: JobAccess
    temporary_folder: Path
    reread: Callable[[], JobAccess] | None = None
    """Returns `access` with the S3 keys that their source has now. Raises CinderbankError, OSError."""


class _RunScheduler:
    """Decides which runs are worked on. A backup does not begin before an earlier one of the same source has ended.

    When one member of a set gets a slot, the others take their snapshots without one. They also get the next slots,
    because another run could wait there forever for the quota that they hold."""

    def __init__(self, runs: Sequence[FileRecords], slots: int) -> None:
        self._slots = slots
        self._waiting = sorted(
            dict.fromkeys(runs), key=lambda run: (not intents.has_created(run.state), not run.state.started_at)
        )
        self._with_slot: list[FileRecords] = []
        self.without_slot: list[FileRecords] = []
        self.flattening: set[FileRecords] = set()
        """Ended restores whose snapshot Cinder is deleting. They are followed only while others may need its quota."""
        self._members: list[FileRecords] = []
        self._servers_by_set: dict[str, set[str]] = {}
        for run in runs:
            self._servers_by_set.setdefault(run.set_name, set()).add(run.server_id)

    def advance(self, now: datetime) -> list[FileRecords]:
        """Assign the free slots, and return the runs to reconcile. The list is empty when all are done."""
        for run in [*self._with_slot]:
            if run in self.flattening or _cleanup_seconds(run.state, now) > CLEAN_UP_SLOT_SECONDS:
                self._with_slot.remove(run)
                self.without_slot.append(run)
        while len(self._with_slot) < self._slots and (first := self._take_next()):
            self._with_slot.append(first)
        active = [*self._with_slot, *self.without_slot, *filter(_is_needed_by_set, self._members)]
        return [] if self.flattening.issuperset(active) else active

    def _take_next(self) -> FileRecords | None:
        if not self._members and (first := next(filter(self._may_begin, self._waiting), None)):
            self._members = [it for it in self._waiting if it.set_name == first.set_name] if first.set_name else [first]
            for run in self._members:
                self._waiting.remove(run)
        return self._members.pop(0) if self._members else None

    def leave(self, run: FileRecords) -> None:
        next(each for each in (self._with_slot, self.without_slot, self._members) if run in each).remove(run)
        if run.state.outcome is None:
            # The run keeps its temporary resources. Each later backup would add more, and stop for the same reason.
            self._waiting = [each for each in self._waiting if each.is_canceled or not self._repeats(each, run)]

    def _may_begin(self, run: FileRecords) -> bool:
        return not any(self._repeats(run, each) for each in self._with_slot)

    def _repeats(self, run: FileRecords, other: FileRecords) -> bool:
        if run.set_name:
            return other.server_id in self._servers_by_set[run.set_name]
        return run.is_backup and bool(run.raw["spec"] == other.raw["spec"])


def _cleanup_seconds(state: RunState, now: datetime) -> float:
    """Return how long the run has been cleaning up. It is absolute, so that a clock set back cannot prolong that."""
    return 0.0 if state.outcome is None else abs((now - state.outcome.at).total_seconds())


def _is_flattening(run: FileRecords) -> bool:
    return run.has_ended and intents.has_delta_snapshot(run.state) and not is_cleanup_failing(run.state)


def _is_needed_by_set(run: FileRecords) -> bool:
    state = cast(BackupState, run.state).set
    return state is None or state.stage is not SetStage.DONE


def _key_of(run: FileRecords) -> Key:
    return Key(run.raw["kind"], NAMESPACE, run.name, run.raw["metadata"]["uid"])


def _index_members(sets: SetIndex, *runs: FileRecords) -> None:
    for run in runs:
        if run.set_name:  # a record is never stale, so it needs no real version
            sets.see(_key_of(run), run.raw | {"metadata": run.raw["metadata"] | {"resourceVersion": "0"}})


def reconcile_runs(site: Site, runs: Sequence[FileRecords], at_once: int) -> Generator[None]:
    """Reconcile at most `at_once` runs at a time, and yield after each round, so that the caller can cancel runs.
    Closing the iterator ends the jobs. Raises Unavailable if a record cannot be written."""
    scheduler, clock = _RunScheduler(runs, at_once), SystemClock()
    due_at: dict[FileRecords, float] = {}
    canceled: dict[FileRecords, bool] = {}
    woken: set[FileRecords] = set()
    jobs = JobProcesses[FileRecords](TRANSFER, site.temporary_folder, at_once, lambda run: None, woken.add)
    quota = Reservations[FileRecords](woken.add)
    by_key = {_key_of(run): run for run in runs}
    sets = SetIndex(lambda key: woken.add(by_key[key]))
    _index_members(sets, *runs)
    with closing(jobs):
        location = describe_connection(site.connection)
        contexts = {
            run: replace(_build_context(site, jobs, run, sets), ask_quota=partial(quota.ask, run), location=location)
            for run in runs
        }
        for run in scheduler.advance(clock.now()):
            _reserve_quota(quota, run, contexts[run])
        access, read_at = site.access, time.monotonic()
        owner = owner_tag(site.bank)
        beats_at = 0.0
        while active := scheduler.advance(clock.now()):
            if time.monotonic() >= beats_at:
                _send_heartbeats(site.bank, runs)
                beats_at = time.monotonic() + WAITING_HEARTBEAT_SECONDS
            if site.reread is not None and time.monotonic() - read_at >= REREAD_SECONDS:
                with suppress(CinderbankError, OSError):  # the source of the keys may be half written
                    access = site.reread()
                read_at = time.monotonic()
                for run in active:
                    contexts[run] = replace(contexts[run], transfers=jobs.of(run, access))
            for run in active:
                is_first = canceled.get(run) != run.is_canceled  # also true right after a cancel
                if not is_first and run not in woken and time.monotonic() < due_at[run]:
                    continue
                canceled[run] = run.is_canceled
                woken.discard(run)
                seconds = _reconcile_run(run, contexts[run], owner, forgets_failures=is_first)
                _reserve_quota(quota, run, contexts[run])
                _index_members(sets, run)
                if seconds is None and _is_flattening(run):
                    scheduler.flattening.add(run)
                    due_at[run] = time.monotonic() + FLATTENING_POLL_SECONDS
                elif seconds is None:
                    quota.forget(run, contexts[run].clock.now())
                    jobs.forget(run)
                    scheduler.leave(run)
                else:
                    if run in scheduler.without_slot and current_delay(run.state):
                        seconds = max(seconds, SLOW_POLL_SECONDS)
                    due_at[run] = time.monotonic() + seconds
            yield
            next_at = min(0.0 if run in woken else due_at.get(run, 0.0) for run in active)
            if (idle_seconds := next_at - time.monotonic()) > 0:
                time.sleep(min(idle_seconds, MAX_PAUSE_SECONDS))


def _send_heartbeats(bank: StoredBank, runs: Sequence[FileRecords]) -> None:
    """Show that these backups still need their resources. One that waits for a slot or for quota sends no heartbeat
    itself, and the member of a set does not even have a session then."""
    for run in runs:
        state = run.state
        if run.is_backup and state.backup_id and state.outcome is None and intents.has_created(state):
            with suppress(CinderbankError):  # the backups themselves report a bank that fails
                bank.heartbeat(state.backup_id)


def _reserve_quota(quota: Reservations[FileRecords], run: FileRecords, context: ReconcileContext) -> None:
    record: Any = run.record()
    standings, now = backup_quota_states if run.is_backup else restore_quota_states, context.clock.now()
    quota.see(run, standings(record.request, record.state, now, context.project), now)


def _build_context(site: Site, jobs: JobProcesses[FileRecords], run: FileRecords, sets: SetIndex) -> ReconcileContext:
    clock, ceph = SystemClock(), run.ceph
    return SetContext(
        records=run,
        clock=clock,
        cinder=OpenStackCinder(site.connection),
        glance=OpenStackGlance(site.connection),
        key_manager=OpenStackKeyManager(site.connection),
        bank=site.bank,
        transfers=jobs.of(run, site.access),
        identities=UlidGenerator(clock),
        site=site.bank.site,
        is_bank_read_only=site.bank.read_only,
        project=site.connection.session.get_project_id() or "",
        # The user holds the key, so it needs no protection from the user's own clouds.yaml.
        ceph=(lambda writes: (ceph.access,)) if ceph else None,
        nova=lambda: OpenStackNova(site.connection),
        pvcs=cast(Pvcs, None),  # `parse_request` refuses PVCs and hooks
        hooks=cast(Hooks, None),
        sets=SetView(sets, _key_of(run)),
    )


def _reconcile_run(run: FileRecords, context: ReconcileContext, owner: str, *, forgets_failures: bool) -> float | None:
    """Reconcile a run once. Return the seconds until the next time, or None if this command is done with the run."""
    kind: RunKind[Any] = BACKUP if run.is_backup else RESTORE
    record = run.record()
    if isinstance(record.request, BackupRequest) and context.project:
        tags = {PROJECT_TAG: context.project}
        if record.request.set:
            tags[SET_SIZE_TAG] = str(record.request.set.size)
        if run.is_unscheduled:
            tags[SCHEDULED_TAG] = "false"
        request = replace(record.request, maker_tags=tags, owner=owner)
        record = replace(record, request=request)
    if forgets_failures:
        fresh = replace(record.state, failures=0, next_try_at=None, delay=None, cloud=context.location or None)
        record = replace(record, state=fresh)
    result = reconcile_run(kind, record, context)
    state, error = result.state, result.state.last_error
    if result.error is not None and result.error.reason == NOT_WRITTEN:
        raise result.error
    if isinstance(result.error, BrokenInvariant):
        return None
    if run.has_ended:
        # A request without a response may still take effect for an hour, and deleting the snapshot of a delta restore
        # may take as long. Later commands check both.
        return None if result.error or result.step == "Wait" else result.requeue_after_seconds
    is_under_way = state.outcome is None and not run.is_canceled and intents.has_created(state)
    now, cause = context.clock.now(), current_delay(state)
    may_wait = is_under_way if state.outcome is None else _cleanup_seconds(state, now) < CLEAN_UP_SECONDS
    if cause is not None and is_long_delayed(state) and not may_wait:
        return _fail_or_stop(run, result, RunOutcome(Phase.FAILED, cause.reason, cause.message, now))
    if error is None or not state.failures:
        return result.requeue_after_seconds
    # A long attempt resets the count of failures, so the time without progress counts too.
    has_waited = state.failures >= MAX_TRIES or is_long_delayed(state)
    if is_under_way and run.is_backup and error.reason == BANK_FULL and has_waited:
        run.remember(with_outcome(state, RunOutcome(Phase.FAILED, error.reason, error.message, now)), result.report)
        return 0.0
    is_transient = not requires_user(error.reason, retryable=error.retryable)
    is_transient |= run.is_backup and error.reason == QUOTA_TOO_SMALL
    # The bank has answered when the command opened it, so its endpoint is right.
    waits_for_bank = error.reason == "BankUnavailable" and not run.is_canceled and not is_long_delayed(state)
    if is_transient and (is_under_way or waits_for_bank or state.failures < MAX_TRIES):
        return result.requeue_after_seconds
    return _fail_or_stop(run, result, RunOutcome(Phase.FAILED, error.reason, error.message, error.at))


def _fail_or_stop(run: FileRecords, result: ReconcileResult, failure: RunOutcome) -> float | None:
    """Fail a run that has no outcome or transfer yet, and return 0 to clean it up. Return None to stop any other."""
    if result.state.outcome is not None or result.state.transfer_attempt:
        return None
    run.remember(with_outcome(result.state, failure), result.report)
    return 0.0
