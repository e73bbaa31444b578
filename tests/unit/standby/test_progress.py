"""Tests what a standby concludes from Cinder, its restores and the bank."""

from dataclasses import replace

from cinderbank.restore.standby_state import NEEDS_TRANSPORT, StandbyStage
from cinderbank.runs.intents import RESTORE_TAG, STANDBY_OWNER_TAG
from cinderbank.standby.progress import advance_recovery_points, with_facts, with_targets
from cinderbank.standby.state import copy_with, state_of, with_failure
from tests.fakes.backups import NOW
from tests.tables import for_each_row
from tests.unit.standby.situations import (
    ATTACHED,
    BEHIND,
    CHANGED,
    CURRENT,
    EMPTY,
    HANDED_OVER,
    IDLE,
    MISSING,
    PRESERVED,
    PROBLEM,
    RELEASED,
    RESTORED,
    RESTORING,
    SNAPSHOT,
    UPDATED,
    UPDATING,
    as_is,
    content,
    failover,
    peer,
    scan,
    seen,
    snapshot,
    target,
    update,
    volume,
)


def written(restore, **changes):
    return replace(
        restore, stage=StandbyStage.WRITTEN, has_started=True, transport="Ceph", updated_at="then", **changes
    )


def returned(**changes):
    return update(stage=StandbyStage.RETURNED, **changes)


TAKEN = volume(tags={STANDBY_OWNER_TAG: None, RESTORE_TAG: "failover"})
UNSUITABLE = update(outcome="Failed", problem=replace(PROBLEM, reason=NEEDS_TRANSPORT))
FACTS = {
    "an update is writing": (UPDATING, seen(ATTACHED, SNAPSHOT, update(has_started=True)), "UPDATING", True),
    "it has written": (UPDATING, seen(IDLE, SNAPSHOT, written(update())), "UPDATED", True),
    "it was interrupted": (UPDATING, seen(IDLE, SNAPSHOT, returned(has_started=True)), "INTERRUPTED", True),
    "it never began": (UPDATING, seen(IDLE, SNAPSHOT, returned()), "CONSISTENT", True),
    "it has vanished": (UPDATING, seen(IDLE, SNAPSHOT), "INTERRUPTED", True),
    "a foreign write may be in the snapshot": (
        UPDATING,
        seen(IDLE, SNAPSHOT, written(update(), foreign_bytes=1, has_base=True)),
        "UPDATED",
        False,
    ),
    "a failover has written": (RESTORING, seen(IDLE, SNAPSHOT, written(failover())), "RESTORED", True),
    "the result of another lease": (RESTORING, seen(IDLE, SNAPSHOT, written(failover(), lease=7)), "RESTORING", True),
    "a leased volume is in the nodes' project": (RESTORING, seen(failover()), "RESTORING", True),
    "the volume is taken": (RELEASED, seen(TAKEN, SNAPSHOT), "HANDED_OVER", False),
    "the taken volume exists": (HANDED_OVER, seen(TAKEN), "HANDED_OVER", False),
    "the taken volume is deleted": (HANDED_OVER, seen(), "MISSING", False),
    "the volume is deleted": (BEHIND, seen(), "MISSING", False),
    "the snapshot is deleted": (PRESERVED, seen(IDLE), "CONSISTENT", False),
    "the snapshot is broken": (PRESERVED, seen(IDLE, snapshot("error")), "CONSISTENT", False),
    "an unsuitable empty volume": (copy_with(EMPTY, update="update"), seen(IDLE, UNSUITABLE), "MISSING", False),
    "an unsuitable volume with data": (copy_with(BEHIND, update="update"), seen(IDLE, UNSUITABLE), "CONSISTENT", False),
}


@for_each_row(FACTS)
def test_the_next_state(entry, observed, state, has_snapshot):
    after = with_facts(entry, observed)
    assert (state_of(after).name, after.snapshot_id is not None) == (state, has_snapshot)


RECOVERY_POINTS = {
    "the whole run is updated": (peer(UPDATED), [IDLE], True),
    "another volume is behind": (peer(BEHIND), [IDLE], False),
    "it belongs to another run": (peer(BEHIND, target=target(3)), [IDLE], True),
    "it cannot be created": (with_failure(copy_with(MISSING, source="shop/log"), "Failed", "", NOW), [IDLE], True),
    "this volume has changed": (peer(UPDATED), [CHANGED], False),
    "AsIs wants the previous run": (peer(UPDATED), [IDLE, as_is(source="shop/log")], False),
    "a handover may still be canceled": (peer(RESTORED), [IDLE], False),
}


@for_each_row(RECOVERY_POINTS)
def test_whether_an_updated_volume_gives_up_its_snapshot(other, facts, advances):
    after, _ = advance_recovery_points([UPDATED, other], seen(volume(volume_id="log"), *facts))
    assert (after.recovery_point, after.snapshot_id) == ((content(2), None) if advances else (content(1), "snapshot"))


TARGETS = {
    "a new source": ([], seen(), [2]),
    "a new backup": ([CURRENT], seen(), [2]),
    "not during an update": ([UPDATING], seen(scan=scan(3)), [2]),
    "not during AsIs": ([CURRENT], seen(as_is()), [1]),
    "never back in time": ([CURRENT], seen(scan=scan(0)), [1]),
    "a volume outlives its backups": ([CURRENT], seen(scan=scan(1, ())), [1]),
    "an entry without a volume does not": ([MISSING], seen(scan=scan(1, ())), []),
}


@for_each_row(TARGETS)
def test_the_targets(entries, observed, days):
    assert [each.target for each in with_targets(entries, observed, starts_round=True)] == [*map(target, days)]
