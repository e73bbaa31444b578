"""Tests what a standby deletes, and what it gives up."""

from dataclasses import replace

from cinderbank.model import kubernetes_time
from cinderbank.runs.intents import STANDBY_OWNER_TAG, STANDBY_RETAINED_TAG
from cinderbank.runs.steps import DeleteSnapshot, DeleteVolume
from cinderbank.standby.cleanup import HEARTBEAT_TAG, cleanup_steps, drop_deselected
from cinderbank.standby.state import copy_with
from cinderbank.standby.steps import DeleteUpdate, TagVolume
from tests.fakes.backups import NOW, VOLUME
from tests.tables import for_each_row
from tests.unit.standby.situations import (
    ATTACHED,
    AWAITED,
    BEHIND,
    CHANGED,
    EMPTY,
    HANDED_OVER,
    IDLE,
    INTERRUPTED,
    MINUTE,
    MISSING,
    PRESERVED,
    RELEASED,
    RESTORING,
    SNAPSHOT,
    SOURCE,
    UNTESTED,
    UPDATED,
    UPDATING,
    failover,
    finished_update,
    new_volume,
    peer,
    seen,
    snapshot,
    spec,
    update,
    volume,
)


def with_heartbeat(minutes_ago):
    return volume(tags={HEARTBEAT_TAG: kubernetes_time(NOW - minutes_ago * MINUTE)})


def renews(volume_id):
    return [TagVolume(volume_id, {HEARTBEAT_TAG: kubernetes_time(NOW.replace(second=0))})]


ALIVE = with_heartbeat(1)
OLD = volume(volume_id="old")
OLD_SNAPSHOT = snapshot(volume_id="old")
NEW_SNAPSHOT = snapshot(name=AWAITED)
REPLACING = copy_with(BEHIND, obsolete_volume_ids=("old",))
GROWING = copy_with(INTERRUPTED, obsolete_volume_ids=("old",))
DELETES_SNAPSHOT = [DeleteSnapshot("snapshot")]
GIVES_UP = [TagVolume(VOLUME, {STANDBY_OWNER_TAG: "", STANDBY_RETAINED_TAG: IDLE.updated_at})]
STEPS = {
    "an obsolete volume": ([REPLACING], seen(ALIVE, OLD), [DeleteVolume("old")]),
    "its snapshot goes first": ([REPLACING], seen(ALIVE, OLD, OLD_SNAPSHOT), DELETES_SNAPSHOT),
    "its snapshot is the recovery point": ([GROWING], seen(ALIVE, OLD, OLD_SNAPSHOT), []),
    "it is attached": ([REPLACING], seen(ALIVE, replace(OLD, status="in-use")), []),
    "it has another owner": ([REPLACING], seen(ALIVE, volume(tags={STANDBY_OWNER_TAG: "other"}, volume_id="old")), []),
    "a volume that has lost its entry": ([], seen(IDLE, SNAPSHOT), []),
    "also without a snapshot": ([], seen(IDLE), []),
    "an awaited volume": ([MISSING], seen(new_volume()), []),
    "a late duplicate": ([copy_with(MISSING, sequence=1)], seen(new_volume()), [DeleteVolume("new")]),
    "a renamed duplicate": ([], seen(new_volume(name="mine")), []),
    "a recorded volume that has no token yet": ([copy_with(EMPTY, volume_id="new")], seen(new_volume()), renews("new")),
    "a deselected entry awaits nothing": ([MISSING], seen(new_volume(), is_deleting=True), [DeleteVolume("new")]),
    "a spare snapshot": ([BEHIND], seen(ALIVE, SNAPSHOT), DELETES_SNAPSHOT),
    "a failed snapshot": ([BEHIND], seen(ALIVE, snapshot("error")), DELETES_SNAPSHOT),
    "an unfinished snapshot": ([BEHIND], seen(ALIVE, snapshot("creating")), []),
    "the recovery point": ([INTERRUPTED], seen(ALIVE, SNAPSHOT), []),
    "no deletion during a write": ([copy_with(UPDATING, snapshot_id=None)], seen(ALIVE, SNAPSHOT), []),
    "a snapshot for the test": ([UNTESTED], seen(ALIVE, NEW_SNAPSHOT), []),
    "a snapshot for an update": ([copy_with(BEHIND, update="update")], seen(ALIVE, NEW_SNAPSHOT), []),
    "a snapshot for a failover": ([BEHIND], seen(ALIVE, NEW_SNAPSHOT, failover()), []),
    "a snapshot for a canceled restore": ([BEHIND], seen(ALIVE, NEW_SNAPSHOT), DELETES_SNAPSHOT),
    "after a handover, only the snapshot": ([HANDED_OVER], seen(IDLE, NEW_SNAPSHOT, failover()), DELETES_SNAPSHOT),
    "the current update": ([UPDATING], seen(ALIVE, update()), []),
    "a canceled update": ([BEHIND], seen(ALIVE, update()), [DeleteUpdate(update().key)]),
    "an update is deleted once": ([BEHIND], seen(ALIVE, update(is_deleting=True)), []),
    "the updates that describe the data": ([UPDATED], seen(ALIVE, finished_update(1), finished_update(2)), []),
    "those go after a handover": ([HANDED_OVER], seen(finished_update(2)), [DeleteUpdate(finished_update(2).key)]),
    "a deselected volume": ([BEHIND], seen(ALIVE, is_deleting=True), GIVES_UP),
    "with its recovery point": ([INTERRUPTED], seen(ALIVE, SNAPSHOT, is_deleting=True), GIVES_UP),
    "not with a spare snapshot": ([BEHIND], seen(ALIVE, SNAPSHOT, is_deleting=True), DELETES_SNAPSHOT),
    "not during a lease": ([UPDATING], seen(ALIVE, is_deleting=True), []),
    "an old heartbeat": ([BEHIND], seen(with_heartbeat(2)), renews(VOLUME)),
    "a heartbeat from a wrong clock": ([BEHIND], seen(with_heartbeat(-60)), renews(VOLUME)),
    "an available volume gets it": ([BEHIND, peer(BEHIND)], seen(ATTACHED, volume(volume_id="log")), renews("log")),
    "a released volume never does": ([RELEASED], seen(IDLE), []),
}


@for_each_row(STEPS)
def test_the_steps_of_the_cleanup(entries, observed, steps):
    assert [*cleanup_steps(entries, observed)] == steps


def excluded(policy, *facts):
    return seen(*facts, spec=spec(deletionPolicy=policy, selector={"exclude": [SOURCE]}))


DISCARDED = copy_with(MISSING, sequence=1, obsolete_volume_ids=(VOLUME,))
RELEASING = copy_with(HANDED_OVER, handover=copy_with(HANDED_OVER.handover, release_by=NOW))
DESELECTION = {
    "still selected": (PRESERVED, seen(IDLE, spec=spec(deletionPolicy="Delete")), [PRESERVED]),
    "Delete": (PRESERVED, excluded("Delete", IDLE), [DISCARDED]),
    "until the volume is gone": (DISCARDED, excluded("Delete", IDLE), [DISCARDED]),
    "nothing is left": (MISSING, excluded("Delete"), []),
    "leased": (RESTORING, excluded("Delete", IDLE), [RESTORING]),
    "a failover waits for the snapshot": (RELEASING, excluded("Delete", IDLE), [RELEASING]),
    "handed over": (HANDED_OVER, excluded("Delete", IDLE), []),
    "Retain drops a redundant snapshot": (PRESERVED, excluded("Retain", IDLE, SNAPSHOT), [BEHIND]),
    "Retain keeps the recovery point": (INTERRUPTED, excluded("Retain", IDLE, SNAPSHOT), [INTERRUPTED]),
    "also on a replaced volume": (GROWING, excluded("Retain", IDLE, OLD, OLD_SNAPSHOT), [INTERRUPTED]),
    "but no other replaced volume": (REPLACING, excluded("Retain", CHANGED, OLD, OLD_SNAPSHOT), [REPLACING]),
}


@for_each_row(DESELECTION)
def test_what_stays_of_a_deselected_entry(entry, observed, remaining):
    assert [*drop_deselected([entry], observed)] == remaining
