"""Tests when a standby scans the bank and writes its status. spec.interval is one minute."""

from dataclasses import replace
from datetime import timedelta

from cinderbank.api.view import VolumeStandby
from cinderbank.api.volume_standby import MAX_STANDBY_VOLUMES
from cinderbank.errors import Unavailable
from cinderbank.standby.state import copy_with, with_failure
from cinderbank.standby.timing import StandbyTimers
from tests.fakes.backups import NOW
from tests.tables import for_each_row
from tests.unit.standby.situations import (
    AHEAD,
    BEHIND,
    CURRENT,
    IDLE,
    MINUTE,
    PRESERVED,
    PROBLEM,
    RELEASED,
    RESTORED,
    RESTORING,
    UPDATED,
    UPDATING,
    as_is,
    backup_id,
    content,
    failover,
    scan,
    seen,
    snapshot,
    update,
    volume,
)


def timers(scanned_seconds_ago, changed_seconds_ago=0, scanned_for=()):
    return StandbyTimers(
        changed_at=NOW - timedelta(seconds=changed_seconds_ago),
        scanned_at=NOW - timedelta(seconds=scanned_seconds_ago),
        scanned_for={each.key for each in scanned_for},
    )


SCANS = {
    "after a start": (StandbyTimers(NOW), BEHIND, seen(), True),
    "within the interval": (timers(59), BEHIND, seen(), False),
    "after the interval": (timers(60), BEHIND, seen(), True),
    "the clock was set back": (timers(-3600), BEHIND, seen(), True),
    "sooner after an error": (timers(30), BEHIND, seen(bank_error=Unavailable("down")), True),
    "before a failover may write": (timers(0), BEHIND, seen(failover()), True),
    "not while it advances": (timers(60, scanned_for=[failover()]), BEHIND, seen(failover()), False),
    "again when it takes long": (timers(60, 60), RESTORING, seen(failover()), True),
    "never for AsIs": (timers(600, 600), BEHIND, seen(as_is()), False),
    "before a volume leaves its run": (timers(5), RESTORED, seen(failover()), True),
    "but not continuously": (timers(4), RESTORED, seen(failover()), False),
    "not if it stays with its run": (timers(5), copy_with(RESTORED, content=content(1)), seen(failover(1)), False),
    "not after an update": (timers(5), UPDATED, seen(), False),
}


@for_each_row(SCANS)
def test_whether_a_scan_is_due(last, entry, observed, is_due):
    assert last.is_scan_due([entry], observed) == is_due


def stored(reason="StandbyReady", synced="False"):
    found = [{"type": "Ready", "status": "True", "reason": reason}, {"type": "Synced", "status": synced}]
    return VolumeStandby({"status": {"conditions": found}})


BUSY = seen(IDLE, update(), scan=None)
# With an eighth of the most volumes, the limits are an eighth of 30 s and of 15 min.
COUNT = MAX_STANDBY_VOLUMES // 8
WRITES = {
    "no change": ([], stored(), BUSY, 0),
    "the next step of an update": ([PRESERVED], stored(), BUSY, 30 / 8),
    "results while others are to come": ([UPDATED] * 3, stored(), BUSY, 900 / 8),
    "a result while the others fail": ([UPDATED], stored(), seen(IDLE, update(problem=PROBLEM), scan=None), 30 / 8),
    "a full batch": ([UPDATED] * 4, stored(), BUSY, 0),
    "a new target": ([CURRENT], stored(), BUSY, 0),
    "a hold": ([copy_with(UPDATED, hold=AHEAD)], stored(), BUSY, 0),
    "a failover": ([UPDATED], stored(), seen(IDLE, failover(source="shop/0"), scan=None), 0),
    "deletion": ([UPDATED], stored("Deleting"), replace(BUSY, is_deleting=True), 0),
    "Synced ends": ([UPDATED], stored(synced="True"), BUSY, 0),
    "Ready changes": ([UPDATED], stored("Filling"), BUSY, 0),
}


def large_standby(first):
    entries = first + [UPDATING] * (COUNT - len(first))
    return [copy_with(each, source=f"shop/{number}", state="Updating") for number, each in enumerate(entries)]


@for_each_row(WRITES)
def test_how_long_a_status_write_may_wait(changed, standby, observed, seconds):
    last = StandbyTimers(NOW)
    old = large_standby([])
    new = large_standby(changed)
    assert last.delay_write(standby, old, new, observed) == seconds
    assert last.delay_write(standby, old, new, replace(observed, now=NOW + timedelta(seconds=seconds))) == 0


ROUNDS = {
    "a small standby has no rounds": (15, 0, [], 3),
    "a large one waits": (COUNT, 1, [], 2),
    "until the next round": (COUNT, 2, [], 3),
    "or a failover": (COUNT, 1, [failover(source="shop/0")], 3),
}


@for_each_row(ROUNDS)
def test_when_the_next_backup_becomes_the_target(count, minutes, restores, day):
    last = StandbyTimers(NOW)
    entries = large_standby([CURRENT] * COUNT)[:count]
    sources = [each.source for each in entries]
    entries = last.assign_targets(entries, seen(scan=scan(2, sources)))
    entries = last.assign_targets(entries, seen(scan=scan(2, sources), now=NOW + minutes * MINUTE))  # begins no round
    entries = last.assign_targets(entries, seen(*restores, scan=scan(3, sources), now=NOW + minutes * MINUTE))
    assert {each.target.backup_id for each in entries} == {backup_id(day)}


POLLS = {
    "idle": (BEHIND, seen(IDLE), False, False),
    "a step is open": (BEHIND, seen(IDLE), True, True),
    "a snapshot": (BEHIND, seen(IDLE, snapshot("creating")), False, True),
    "an extension": (BEHIND, seen(volume("extending")), False, True),
    "a handover": (RELEASED, seen(IDLE), False, True),
    "a retry": (with_failure(BEHIND, "Failed", "", NOW), seen(IDLE), False, True),
    "an overdue retry": (with_failure(BEHIND, "Failed", "", NOW - MINUTE), seen(IDLE), False, False),
}


@for_each_row(POLLS)
def test_whether_it_wakes_before_the_next_scan(entry, observed, is_busy, wakes):
    assert (timers(10).idle_seconds([entry], observed, is_busy=is_busy) < 50) == wakes
