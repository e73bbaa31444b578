"""Tests the next step of a standby volume. A row has an entry, an observation, and all that the rules then do."""

from dataclasses import replace

from cinderbank.api.volume_standby import VolumeExtension
from cinderbank.backup.steps import CreateSnapshot
from cinderbank.backup.steps import CreateVolume as CreateClone
from cinderbank.errors import Conflict, Forbidden, InvalidSpec, OverQuota, Unavailable
from cinderbank.model import kubernetes_time
from cinderbank.restore.delta import CloneVolume
from cinderbank.restore.placement import PlacementReason, VolumePlacement
from cinderbank.restore.standby_state import LEASE_TAG, StandbyMode
from cinderbank.restore.steps import CreateVolume
from cinderbank.runs.intents import STANDBY_OWNER_TAG, STANDBY_RETAINED_TAG, STANDBY_TAG
from cinderbank.standby.cleanup import HEARTBEAT_TAG
from cinderbank.standby.observed import TOKEN_TAG
from cinderbank.standby.provisioning import DATA_ORIGIN_TAG, DATA_TIME_TAG, adoptable_volume
from cinderbank.standby.requests import with_error
from cinderbank.standby.rules import decide
from cinderbank.standby.state import copy_with, with_failure
from cinderbank.standby.steps import CreateUpdate, ExtendVolume, TagVolume
from tests.fakes.backups import NOW, VOLUME
from tests.gitops.recorded_standbys import KEY
from tests.tables import for_each_row
from tests.unit.standby.situations import (
    AHEAD,
    ATTACHED,
    AWAITED,
    BEHIND,
    CHANGED,
    CURRENT,
    EMPTY,
    HANDED_OVER,
    IDLE,
    INTERRUPTED,
    MINUTE,
    MISSING,
    NEXT_UPDATE,
    PRESERVED,
    PROBLEM,
    RELEASED,
    RESTORED,
    RESTORING,
    SNAPSHOT,
    SOURCE,
    UNKNOWN,
    UNTESTED,
    UPDATED,
    UPDATING,
    as_is,
    backup_id,
    content,
    failover,
    finished_update,
    lease,
    new_volume,
    peer,
    seen,
    snapshot,
    target,
    time_of,
    update,
    volume,
)

WAITS = {}
NEXT = {"sequence": 1}
CANCELS = {"update": None}
REFUSES = {"refusal": "failover"}
LEASES = NEXT | {"lease": lease()}
LEASES_TO_UPDATE = NEXT | {"lease": lease("update")}
SNAPSHOTS = {"step": "snapshot"}
CLONES_SNAPSHOT = {"step": "clone snapshot"}
EXTENDS = {"step": ExtendVolume(VOLUME, 2)}
DISCARDS = NEXT | {"volume_id": None, "size_gib": 0, "is_blank": False, "obsolete_volume_ids": (VOLUME,)}
ADOPTS = {"step": TagVolume(VOLUME, {STANDBY_OWNER_TAG: KEY.uid, LEASE_TAG: "", HEARTBEAT_TAG: kubernetes_time(NOW)})}
RECORDS_ADOPTED = {"volume_id": VOLUME, "size_gib": 1, "has_snapshots": True}

TAGGED = volume(tags={LEASE_TAG: "failover"})
TAGGED_CHANGED = replace(TAGGED, updated_at="later")
TAGGED_FOR_UPDATE = volume(tags={LEASE_TAG: "update"})
WORKING = update(has_started=True)
LARGER = failover(size_gib=2)
NEW_SNAPSHOT = snapshot(name=AWAITED)


def fails(reason):
    return {"failure": reason, "failures": 1}


def creates_update(day):
    return NEXT | {"update": NEXT_UPDATE, "step": CreateUpdate(NEXT_UPDATE, backup_id(day), "", "")}


def leases_backup_1(mode=StandbyMode.AS_IS, **changes):
    return NEXT | {"lease": lease(mode=mode, backup_id=backup_id(1), **changes)}


def with_update(entry):
    return copy_with(entry, update="update")


def placed(*facts, volume_type=None, zone=None, **changes):
    placement = VolumePlacement(volume_type, PlacementReason.DEFAULT, zone, PlacementReason.DEFAULT)
    return seen(*facts, placements={SOURCE: placement}, **changes)


def foreign(silent_minutes, owner="other", **changes):
    return volume(
        tags={STANDBY_OWNER_TAG: owner, HEARTBEAT_TAG: kubernetes_time(NOW - silent_minutes * MINUTE)}, **changes
    )


def retained(status="available", **changes):
    return volume(
        status,
        {STANDBY_OWNER_TAG: "", STANDBY_RETAINED_TAG: IDLE.updated_at, HEARTBEAT_TAG: kubernetes_time(NOW)},
        **changes,
    )


def describe_step(step):
    match step:
        case CreateSnapshot():
            assert (step.volume_id, step.labels["name"]) == (VOLUME, AWAITED)
            return "snapshot"
        case CreateClone():
            return f"clone {step.snapshot.id}"
        case CloneVolume():
            return "clone volume"
        case CreateVolume():
            assert (step.name, step.metadata) == (AWAITED, new_volume().metadata)
            return f"create {step.size_gib} GiB"
    return step


def outcome(before, after, step=None):
    """Return the step and the changed fields, without messages."""
    found = {name: value for name, value in after if value != getattr(before, name)}
    if found.get("failure"):
        found["failure"] = after.failure.reason
    if found.get("refusal"):
        found["refusal"] = after.refusal.uid
    if found.get("no_delta"):
        found["no_delta"] = True
    if step:
        found["step"] = describe_step(step)
    return found


PROVISIONING = {
    "no volume without a placement": (MISSING, seen(), WAITS),
    "a failed placement": (MISSING, seen(placements={SOURCE: InvalidSpec("", reason="NoType")}), {"failure": "NoType"}),
    "an empty volume": (MISSING, placed(volume_type="ssd"), {"requested_type": "ssd", "step": "create 1 GiB"}),
    "a clone for spec.delta": (MISSING, placed(delta_sources={SOURCE: IDLE}), {"step": "clone volume"}),
    "nothing to clone": (MISSING, placed(delta_sources={SOURCE: "none"}), {"no_delta": True, "step": "create 1 GiB"}),
    "no second clone": (
        copy_with(MISSING, no_delta="failed"),
        placed(delta_sources={SOURCE: IDLE}),
        {"step": "create 1 GiB"},
    ),
    "Cinder is creating it": (MISSING, placed(new_volume("creating")), WAITS),
    "Cinder is cloning it": (MISSING, placed(new_volume("creating", source_volume_id="old")), WAITS),
    "it is created": (MISSING, seen(new_volume()), NEXT | {"volume_id": "new", "size_gib": 1, "is_blank": True}),
    "it has failed": (MISSING, seen(new_volume("error")), NEXT | fails("VolumeFailed")),
    "the clone has failed": (MISSING, seen(new_volume("error", source_volume_id="old")), NEXT | {"no_delta": True}),
    "a retained volume is adopted at once": (MISSING, placed(retained()), ADOPTS),
    "its owner is silent": (MISSING, placed(foreign(10)), ADOPTS),
    "its owner has no heartbeat": (MISSING, placed(volume(tags={STANDBY_OWNER_TAG: "other"})), ADOPTS),
    "its owner is alive": (MISSING, placed(foreign(9)), {"failure": "StandbyOwnedElsewhere"}),
    "the heartbeat is on another volume": (
        MISSING,
        placed(foreign(10), foreign(1, volume_id="log")),
        {"failure": "StandbyOwnedElsewhere"},
    ),
    "the heartbeat of a third standby": (MISSING, placed(foreign(10), foreign(1, "third", volume_id="log")), ADOPTS),
    "an adopted snapshot stays": (MISSING, placed(IDLE, SNAPSHOT), RECORDS_ADOPTED | {"snapshot_id": "snapshot"}),
    "a broken snapshot is not adopted": (MISSING, placed(IDLE, snapshot("error")), RECORDS_ADOPTED),
    "an adopted volume has its own type and zone": (
        MISSING,
        placed(IDLE, volume_type="ssd", zone="a"),
        RECORDS_ADOPTED | {"requested_type": "", "requested_zone": ""},
    ),
    "the token comes first": (
        UNTESTED,
        seen(volume(tags={TOKEN_TAG: None})),
        {"step": TagVolume(VOLUME, {TOKEN_TAG: IDLE.metadata[TOKEN_TAG]})},
    ),
    "snapshots are tested": (UNTESTED, seen(IDLE), SNAPSHOTS),
    "they are tested for a failover too": (UNTESTED, seen(TAGGED, failover()), SNAPSHOTS),
    "the test snapshot is not kept": (UNTESTED, seen(IDLE, NEW_SNAPSHOT), NEXT | {"has_snapshots": True}),
    "a backend without snapshots": (
        UNTESTED,
        seen(IDLE, snapshot("error", AWAITED)),
        DISCARDS | {"failure": "StandbyNeedsSnapshots"},
    ),
}
UPDATES = {
    "a current volume rests": (CURRENT, seen(IDLE, finished_update(1)), WAITS),
    "no target": (copy_with(EMPTY, target=None, update="update"), seen(IDLE), CANCELS),
    "a new backup": (BEHIND, seen(IDLE, finished_update(1)), creates_update(2)),
    "a changed volume is repaired": (CURRENT, seen(CHANGED, finished_update(1)), creates_update(1)),
    "a deleted update is replaced": (CURRENT, seen(IDLE), creates_update(1)),
    "a lost request keeps its name": (
        with_update(BEHIND),
        seen(IDLE),
        {"step": CreateUpdate("update", backup_id(2), "", "")},
    ),
    "no update without the bank": (BEHIND, seen(IDLE, scan=None), WAITS),
    "no update during a back-off": (with_failure(BEHIND, "Failed", "", NOW), seen(IDLE), WAITS),
    "no update of a held volume": (copy_with(with_update(BEHIND), hold=AHEAD), seen(IDLE, update()), CANCELS),
    "no update of an attached volume": (with_update(BEHIND), seen(ATTACHED, update()), CANCELS),
    "an update waits for an extension": (with_update(BEHIND), seen(volume("extending"), update()), WAITS),
    "an update has yet to ask": (with_update(BEHIND), seen(IDLE, update(source="")), WAITS),
    "an empty volume needs no snapshot": (with_update(EMPTY), seen(TAGGED_FOR_UPDATE, update()), LEASES_TO_UPDATE),
    "an update preserves the recovery point": (with_update(BEHIND), seen(TAGGED_FOR_UPDATE, update()), SNAPSHOTS),
    "the snapshot stays until the run advances": (UPDATED, seen(IDLE, SNAPSHOT, finished_update(2)), WAITS),
    "a needless snapshot goes": (
        copy_with(CURRENT, snapshot_id="snapshot"),
        seen(IDLE, SNAPSHOT, finished_update(1)),
        {"snapshot_id": None},
    ),
    "a failing update goes on": (UPDATING, seen(IDLE, update(problem=PROBLEM)), WAITS),
    "a working update goes before a failover": (UPDATING, seen(IDLE, WORKING, failover()), WAITS),
    "a queued update does not": (UPDATING, seen(IDLE, update(), failover()), CANCELS),
    "a failing update does not": (UPDATING, seen(IDLE, replace(WORKING, problem=PROBLEM), failover()), CANCELS),
    "AsIs stops an update": (UPDATING, seen(IDLE, WORKING, as_is()), CANCELS),
    "a hold stops an update": (copy_with(UPDATING, hold=AHEAD), seen(IDLE, WORKING), CANCELS),
    "deletion stops an update": (UPDATING, seen(IDLE, WORKING, is_deleting=True), CANCELS),
}
OVERDUE = copy_with(BEHIND, busy_since=NOW - 10 * MINUTE)
LEASE_TAGS = {LEASE_TAG: "failover", DATA_TIME_TAG: kubernetes_time(time_of(2)), DATA_ORIGIN_TAG: "source"}
FAILOVERS = {
    "the recovery point is preserved": (BEHIND, seen(TAGGED, failover()), SNAPSHOTS),
    "unknown data is preserved": (UNKNOWN, seen(TAGGED, failover()), SNAPSHOTS),
    "an older snapshot does not count": (BEHIND, seen(TAGGED, SNAPSHOT, failover()), SNAPSHOTS),
    "the snapshot is not ready": (BEHIND, seen(TAGGED, snapshot("creating", AWAITED), failover()), WAITS),
    "the snapshot is ready": (BEHIND, seen(TAGGED, NEW_SNAPSHOT, failover()), NEXT | {"snapshot_id": "snapshot"}),
    "the snapshot of a changed volume is unverified": (
        BEHIND,
        seen(CHANGED, NEW_SNAPSHOT, failover()),
        NEXT | {"snapshot_id": "snapshot", "recovery_point": content(1, updated_at="")},
    ),
    "a failed snapshot never discards data": (
        BEHIND,
        seen(TAGGED, snapshot("error", AWAITED), failover()),
        NEXT | REFUSES | fails("SnapshotFailed"),
    ),
    "the tag precedes the lease": (
        PRESERVED,
        seen(IDLE, SNAPSHOT, failover()),
        {"step": TagVolume(VOLUME, LEASE_TAGS)},
    ),
    "the lease": (PRESERVED, seen(TAGGED, SNAPSHOT, failover()), LEASES),
    "a waiting update gives way": (with_update(PRESERVED), seen(TAGGED, update(), failover()), LEASES | CANCELS),
    "half-written data is not preserved": (copy_with(BEHIND, content=None), seen(TAGGED, failover()), LEASES),
    "a repair takes no snapshot, and is verified": (
        BEHIND,
        seen(TAGGED_CHANGED, failover(1, allows_unverified=True)),
        leases_backup_1(StandbyMode.AUTO),
    ),
    "the test snapshot goes first": (EMPTY, seen(TAGGED, SNAPSHOT, failover()), WAITS),
    "the last snapshot goes first": (BEHIND, seen(TAGGED, snapshot("deleting"), failover()), WAITS),
    "no write during a late snapshot": (BEHIND, seen(TAGGED_CHANGED, snapshot("creating"), failover(1)), WAITS),
    "Cinder is stuck": (OVERDUE, seen(TAGGED, snapshot("deleting"), failover()), REFUSES),
    "stuck before an extension": (OVERDUE, seen(TAGGED, snapshot("deleting"), failover(1, size_gib=2)), REFUSES),
    "stuck, but nothing is to be written": (
        OVERDUE,
        seen(TAGGED, snapshot("deleting"), failover(1)),
        leases_backup_1(StandbyMode.AUTO),
    ),
    "an attached volume": (PRESERVED, seen(ATTACHED, failover()), REFUSES),
    "the only copy": (copy_with(PRESERVED, hold=AHEAD), seen(TAGGED, failover()), REFUSES),
    "newer data that the bank may lack": (BEHIND, seen(TAGGED, failover(0), scan=None), REFUSES),
    "newer data that the bank has": (BEHIND, seen(TAGGED, failover(0)), SNAPSHOTS),
    "older data needs no scan": (PRESERVED, seen(TAGGED, failover(), scan=None), LEASES),
}
EXTENSION = VolumeExtension(size_gib=2, lastSeenTime=NOW)
REPLACES = NEXT | {"volume_id": "new", "obsolete_volume_ids": (VOLUME,)}
EXTENSIONS = {
    "a verified volume is watched": (BEHIND, seen(IDLE, LARGER), EXTENDS | {"extension": EXTENSION}),
    "a repeated request": (copy_with(BEHIND, extension=EXTENSION), seen(IDLE, LARGER, now=NOW + MINUTE), EXTENDS),
    "an extension verifies nothing": (BEHIND, seen(CHANGED, LARGER), EXTENDS),
    "a redundant snapshot is given up": (PRESERVED, seen(IDLE, SNAPSHOT, LARGER), {"snapshot_id": None}),
    "the only recovery point is not": (INTERRUPTED, seen(IDLE, SNAPSHOT, LARGER), {"step": "create 2 GiB"}),
    "the larger volume has no content": (
        UPDATED,
        seen(IDLE, SNAPSHOT, new_volume(), LARGER),
        REPLACES | {"content": None},
    ),
    "a spare snapshot goes first": (BEHIND, seen(IDLE, SNAPSHOT, LARGER), WAITS),
    "an awaited snapshot becomes spare": (BEHIND, seen(IDLE, NEW_SNAPSHOT, LARGER), NEXT),
    "an undeletable snapshot": (
        BEHIND,
        seen(IDLE, snapshot("error_deleting"), LARGER),
        NEXT | REFUSES | fails("SnapshotFailed"),
    ),
}
ANYWAY = as_is(allows_unverified=True)
UNVERIFIED = copy_with(INTERRUPTED, recovery_point=content(1, updated_at=""))
CLONE = new_volume(snapshot_id="snapshot", updated_at="cloned")
WITHOUT_THE_BANK = {
    "the volume has the recovery point": (BEHIND, seen(TAGGED, as_is(), scan=None), leases_backup_1()),
    "a hold allows it": (copy_with(BEHIND, hold=AHEAD), seen(TAGGED, as_is()), leases_backup_1()),
    "the recovery point has moved": (BEHIND, seen(TAGGED, as_is(0)), REFUSES),
    "no recovery point": (UNKNOWN, seen(TAGGED, as_is()), REFUSES),
    "a changed volume": (BEHIND, seen(TAGGED_CHANGED, as_is()), REFUSES),
    "the user accepts it": (BEHIND, seen(TAGGED_CHANGED, ANYWAY), leases_backup_1(skips_verification=True)),
    "never an attached one": (BEHIND, seen(ATTACHED, ANYWAY), REFUSES),
    "never a half-written one": (copy_with(BEHIND, content=None), seen(TAGGED, ANYWAY), REFUSES),
    "a snapshot is better than a changed volume": (PRESERVED, seen(CHANGED, SNAPSHOT, ANYWAY), CLONES_SNAPSHOT),
    "the volume is ahead of its run": (UPDATED, seen(TAGGED, SNAPSHOT, as_is()), CLONES_SNAPSHOT),
    "another snapshot": (copy_with(UPDATED, snapshot_id="gone"), seen(TAGGED, SNAPSHOT, as_is()), REFUSES),
    "an unverified snapshot": (UNVERIFIED, seen(IDLE, SNAPSHOT, as_is()), REFUSES),
    "the user accepts that": (UNVERIFIED, seen(IDLE, SNAPSHOT, ANYWAY), CLONES_SNAPSHOT),
    "the clone is not ready": (INTERRUPTED, seen(IDLE, SNAPSHOT, new_volume("creating"), as_is()), WAITS),
    "the clone has the recovery point": (
        INTERRUPTED,
        seen(IDLE, SNAPSHOT, CLONE, as_is()),
        REPLACES | {"content": content(1, updated_at="cloned"), "cloned_for": "failover"},
    ),
    "cloning verifies nothing": (
        UNVERIFIED,
        seen(IDLE, SNAPSHOT, CLONE, ANYWAY),
        REPLACES | {"content": content(1, updated_at=""), "cloned_for": "failover"},
    ),
    "an empty volume has the clone's name": (INTERRUPTED, seen(IDLE, SNAPSHOT, new_volume(), as_is()), REPLACES),
    "Cinder has saved the clone again": (
        copy_with(PRESERVED, cloned_for="failover"),
        seen(TAGGED_CHANGED, as_is()),
        leases_backup_1(skips_verification=True) | {"cloned_for": None},
    ),
    "the clone of an earlier restore": (copy_with(BEHIND, cloned_for="earlier"), seen(CHANGED, as_is()), REFUSES),
}
TRUSTED = copy_with(BEHIND, lease=lease(stage="Written", skips_verification=True))
HANDOVERS = {
    "the failover is writing": (RESTORING, seen(ATTACHED, failover()), WAITS),
    "it has written": (RESTORED, seen(IDLE, failover()), {"lease": RELEASED.lease}),
    "deletion does not stop it": (RESTORED, seen(IDLE, failover(), is_deleting=True), {"lease": RELEASED.lease}),
    "it gets time for the snapshot": (
        RESTORED,
        seen(IDLE, SNAPSHOT, failover()),
        {"lease": lease(stage="Released", release_by=NOW + 10 * MINUTE)},
    ),
    "a stuck snapshot has had its time": (
        copy_with(RESTORED, busy_since=OVERDUE.busy_since),
        seen(IDLE, SNAPSHOT, failover()),
        {"lease": lease(stage="Released", release_by=NOW)},
    ),
    "it is released once": (RELEASED, seen(IDLE, SNAPSHOT, failover()), WAITS),
    "changed after the write": (RESTORED, seen(CHANGED, failover()), {"lease": None, "failures": 1}),
    "changed again": (copy_with(RELEASED, failures=1), seen(CHANGED, failover()), {"lease": None, "failures": 2}),
    "changed three times": (
        copy_with(RESTORED, failures=2),
        seen(CHANGED, failover()),
        REFUSES | {"lease": None, "failures": 3},
    ),
    "changed, but trusted": (TRUSTED, seen(CHANGED, as_is()), {"lease": copy_with(TRUSTED.lease, stage="Released")}),
    "trusted, but attached": (TRUSTED, seen(ATTACHED, as_is()), {"lease": None, "failures": 1}),
    "handed over": (HANDED_OVER, placed(), WAITS),
}


@for_each_row(dict(**PROVISIONING, **UPDATES, **FAILOVERS, **EXTENSIONS, **WITHOUT_THE_BANK, **HANDOVERS))
def test_the_next_step(entry, observed, expected):
    [decision] = decide([entry], observed)
    assert outcome(entry, *decision) == expected


LOG = volume(volume_id="log")
RUNS = {
    "AsIs stops the whole run": (UPDATING, seen(IDLE, LOG, WORKING, as_is(source="shop/log")), CANCELS),
    "no handover while the rest may stay behind": (RESTORED, seen(IDLE, LOG, failover()), WAITS),
    "the bank can bring the rest along": (
        RESTORED,
        seen(IDLE, LOG, failover(), is_scan_new=True),
        {"lease": RELEASED.lease},
    ),
    "the rest has a failover": (
        RESTORED,
        seen(IDLE, LOG, failover(), failover(name="log", source="shop/log"), is_scan_new=True),
        WAITS,
    ),
}


@for_each_row(RUNS)
def test_beside_a_volume_of_the_run_that_is_behind(entry, observed, expected):
    decision, _ = decide([entry, peer(BEHIND)], observed)
    assert outcome(entry, *decision) == expected


ADOPTION = {
    "retained": (MISSING, retained(), True),
    "used since": (MISSING, retained(updated_at="later"), False),
    "in use": (MISSING, retained("in-use"), False),
    "renamed": (MISSING, retained(name="mine"), False),
    "untagged": (MISSING, volume(tags={STANDBY_TAG: None}), False),
    "a copy with the same metadata": (MISSING, replace(IDLE, id="copy"), False),
    "discarded": (copy_with(MISSING, obsolete_volume_ids=(VOLUME,)), IDLE, False),
    "as new as the bank": (MISSING, volume(tags=LEASE_TAGS), True),
    "newer than the bank": (copy_with(MISSING, target=target(1)), volume(tags=LEASE_TAGS), False),
    "another lineage": (MISSING, volume(tags={DATA_ORIGIN_TAG: "other"}), False),
}


@for_each_row(ADOPTION)
def test_which_volume_is_adopted(entry, candidate, is_adopted):
    assert adoptable_volume(entry, seen(candidate)) == (candidate if is_adopted else None)


DELTA = CloneVolume("old", None)
NO_QUOTA = OverQuota("full", reason="Quota")
DENIED = Forbidden("no", reason="Denied")
ERRORS = {
    "a forbidden clone": (MISSING, DELTA, DENIED, NEXT | {"no_delta": True}),
    "a busy source": (MISSING, DELTA, Conflict("busy"), fails("Conflict")),
    "a source that stays busy": (copy_with(MISSING, failures=2), DELTA, Conflict("busy"), NEXT | {"no_delta": True}),
    "an outage keeps the name": (MISSING, DELTA, Unavailable("down"), {"failure": "Unavailable"}),
    "no quota": (UNTESTED, CreateSnapshot(VOLUME), NO_QUOTA, NEXT | REFUSES | fails("Quota")),
    "AsIs waits for quota": (INTERRUPTED, CreateClone(SNAPSHOT), NO_QUOTA, {"failure": "Quota"}),
    "no snapshots": (
        UNTESTED,
        CreateSnapshot(VOLUME),
        DENIED,
        DISCARDS | REFUSES | {"failure": "StandbyNeedsSnapshots"},
    ),
    "no snapshots any more": (BEHIND, CreateSnapshot(VOLUME), DENIED, NEXT | REFUSES | fails("SnapshotFailed")),
    "no extension": (with_update(EMPTY), ExtendVolume(VOLUME, 2), DENIED, NEXT | CANCELS | REFUSES | fails("Denied")),
    "a tag is tried again": (BEHIND, TagVolume(VOLUME, {}), DENIED, {"failure": "Denied"}),
}


@for_each_row(ERRORS)
def test_the_error_of_a_step_while_a_failover_waits(entry, step, error, expected):
    assert outcome(entry, with_error(entry, step, error, seen(IDLE, failover()))) == expected
