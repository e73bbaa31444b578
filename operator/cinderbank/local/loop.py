"""Runs the ticks of backups and restores in one thread, until each has ended or cannot go on.

The operator waits for people for hours. A command must end, and cannot see a corrected file. So an error that needs
a person has one of two results:

| when | result |
|---|---|
| before the first transfer | the run is cleaned up and Failed |
| later, or during the clean-up | the run stops as it is, and a later command continues it |

Other errors have the same results after PATIENT_TRIES, except in the middle of a run: there runs/delay.py limits them.
The runs of one command reserve quota among themselves. Another command may hold some for a while, so a backup for which
it is too small is tried PATIENT_TRIES times, too.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, cast

from cinderbank.backup.room import backup_standings
from cinderbank.backup.steps import BackupRequest
from cinderbank.backup.tick import BACKUP
from cinderbank.bank.bank import StoredBank
from cinderbank.errors import BrokenInvariant, CinderbankError, needs_human
from cinderbank.jobs.job import TRANSFER, JobAccess
from cinderbank.jobs.processes import JobProcesses
from cinderbank.lineage import PROJECT_TAG
from cinderbank.local.records import NOT_WRITTEN, FileRecords
from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.glance import OpenStackGlance
from cinderbank.openstack.key_manager import OpenStackKeyManager
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.openstack.session import Connection, whereabouts
from cinderbank.process import SystemClock, UlidMint
from cinderbank.restore.room import restore_standings
from cinderbank.restore.tick import RESTORE
from cinderbank.runs import intents
from cinderbank.runs.claim import Claims
from cinderbank.runs.failure import concluded
from cinderbank.runs.record import Outcome, Phase
from cinderbank.runs.reservations import Reservations
from cinderbank.runs.room import QUOTA_TOO_SMALL
from cinderbank.runs.steps import TickContext
from cinderbank.runs.tick import Kind, tick

PATIENT_TRIES = 5
PAUSE_SECONDS = 0.1
REREAD_SECONDS = 2.0
"""The interval at which running jobs get the S3 keys that their source has now."""
RENEWAL_SECONDS = 15.0
"""How long a job waits for them: a tick of another run may hold the loop."""


@dataclass(frozen=True, slots=True)
class Site:
    """One cloud and one bank, both open."""

    connection: Connection
    bank: StoredBank
    access: JobAccess
    temporary_folder: Path
    reread: Callable[[], JobAccess] | None = None
    """Returns `access` with the S3 keys that their source has now. Raises CinderbankError, OSError."""


def work(site: Site, runs: Sequence[FileRecords], at_once: int) -> Generator[None]:
    """Works on at most `at_once` runs at a time, and yields between ticks. The caller may then cancel runs.

    Closing the iterator ends the jobs. Raises Unavailable if a record cannot be written, BrokenInvariant.
    """
    left = sorted(dict.fromkeys(runs), key=lambda run: not intents.has_created(run.memory))
    due_at: dict[FileRecords, float] = {}
    canceled: dict[FileRecords, bool] = {}
    woken: set[FileRecords] = set()
    jobs = JobProcesses[FileRecords](TRANSFER, site.temporary_folder, at_once, lambda run: None, woken.add)
    quota = Reservations[FileRecords](woken.add)
    with closing(jobs):
        where = whereabouts(site.connection)
        contexts = {
            run: replace(_context(site, jobs, run), ask_quota=partial(quota.ask, run), whereabouts=where)
            for run in runs
        }
        for run in left[:at_once]:
            _reserve(quota, run, contexts[run])
        access, read_at = site.access, time.monotonic()
        while left:
            if site.reread is not None and time.monotonic() - read_at >= REREAD_SECONDS:
                with suppress(CinderbankError, OSError):  # it may be half written
                    access = site.reread()
                read_at = time.monotonic()
                for run in left[:at_once]:
                    contexts[run] = replace(contexts[run], transfers=jobs.of(run, access))
            for run in left[:at_once]:
                is_news = canceled.get(run) != run.is_canceled  # its first tick, or the first one after a cancel
                if not is_news and run not in woken and time.monotonic() < due_at[run]:
                    continue
                canceled[run] = run.is_canceled
                woken.discard(run)
                seconds = _tick(run, contexts[run], forgets_failures=is_news)
                _reserve(quota, run, contexts[run])
                if seconds is None:
                    quota.forget(run, contexts[run].clock.now())
                    jobs.forget(run)
                    left.remove(run)
                else:
                    due_at[run] = time.monotonic() + seconds
            yield
            time.sleep(PAUSE_SECONDS)


def _reserve(quota: Reservations[FileRecords], run: FileRecords, context: TickContext) -> None:
    record: Any = run.record()
    standings, now = backup_standings if run.is_backup else restore_standings, context.clock.now()
    quota.see(run, standings(record.request, record.memory, now, context.project), now)


def _context(site: Site, jobs: JobProcesses[FileRecords], run: FileRecords) -> TickContext:
    clock = SystemClock()
    return TickContext(
        records=run,
        clock=clock,
        cinder=OpenStackCinder(site.connection),
        glance=OpenStackGlance(site.connection),
        key_manager=OpenStackKeyManager(site.connection),
        bank=site.bank,
        transfers=jobs.of(run, site.access),
        identities=UlidMint(clock),
        site=site.bank.site,
        is_bank_read_only=site.bank.read_only,
        project=site.connection.session.get_project_id() or "",
        nova=lambda: OpenStackNova(site.connection),
        claims=cast(Claims, None),  # `request_of` refuses claims
    )


def _tick(run: FileRecords, context: TickContext, *, forgets_failures: bool) -> float | None:
    """Returns the seconds until the next tick; None if this command does no more for the run."""
    kind: Kind[Any] = BACKUP if run.is_backup else RESTORE
    record = run.record()
    if isinstance(record.request, BackupRequest) and context.project:
        record = replace(record, request=replace(record.request, maker_tags={PROJECT_TAG: context.project}))
    if forgets_failures:
        fresh = replace(record.memory, failures=0, next_try_at=None, delay=None, cloud=context.whereabouts or None)
        record = replace(record, memory=fresh)
    result = tick(kind, record, context)
    memory, error = result.memory, result.memory.last_error
    if result.error is not None and result.error.reason in (NOT_WRITTEN, BrokenInvariant.default_reason):
        raise result.error
    if run.has_ended:
        # The result of an unanswered request may appear for an hour. Later commands look for it.
        return None if result.error or result.step == "Wait" else result.requeue_after_seconds
    if error is None or not memory.failures:
        return result.requeue_after_seconds
    is_under_way = memory.outcome is None and not run.is_canceled and intents.has_created(memory)
    may_pass = not needs_human(error.reason, retryable=error.retryable)
    may_pass |= run.is_backup and error.reason == QUOTA_TOO_SMALL
    if may_pass and (is_under_way or memory.failures < PATIENT_TRIES):
        return result.requeue_after_seconds
    if memory.outcome is not None or memory.transfer_attempt:
        return None
    run.remember(concluded(memory, Outcome(Phase.FAILED, error.reason, error.message, error.at)), result.report)
    return 0.0
