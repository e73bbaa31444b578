"""Tests that the status of a standby is never better than the facts."""

from cinderbank.api.volume_standby import VolumeExtension
from cinderbank.errors import Unavailable
from cinderbank.ports.bank import UnreadableBackup
from cinderbank.restore.standby_state import AHEAD_OF_BANK
from cinderbank.standby.state import copy_with, with_failure
from cinderbank.standby.status import conditions, oldest_snapshot_at, with_summary
from tests.fakes.backups import NOW
from tests.tables import for_each_row
from tests.unit.standby.situations import (
    AHEAD,
    ATTACHED,
    BEHIND,
    CHANGED,
    CURRENT,
    EMPTY,
    HANDED_OVER,
    IDLE,
    MINUTE,
    MISSING,
    PRESERVED,
    PROBLEM,
    RELEASED,
    SOURCE,
    UPDATED,
    UPDATING,
    content,
    failover,
    peer,
    scan,
    seen,
    snapshot,
    spec,
    time_of,
    update,
    volume,
)


def quiet(*facts, **changes):
    """The bank has nothing newer than backup 1."""
    return seen(*facts, scan=scan(1), **changes)


def true_conditions(found):
    return " ".join(each.type for each in found if each.status == "True" and each.type not in ("Accepted", "CleanedUp"))


LOST_BANK = Unavailable("no response", reason="BankUnavailable")
EXTENDED = copy_with(BEHIND, extension=VolumeExtension(size_gib=2, lastSeenTime=NOW))
UNREADABLE = UnreadableBackup("KeyMissing", "no key")
ROWS = {
    "current": (CURRENT, quiet(IDLE), "Current", "StandbyReady", "Ready Synced"),
    "a backup waits for the next round": (CURRENT, seen(IDLE), "Updating", "StandbyReady", "Ready"),
    "behind": (BEHIND, seen(IDLE), "Updating", "StandbyReady", "Ready"),
    "attached by its update": (UPDATING, seen(ATTACHED, update()), "Updating", "StandbyReady", "Ready"),
    "being extended": (EXTENDED, seen(volume("extending")), "Updating", "StandbyReady", "Ready"),
    "its snapshot is lost": (copy_with(UPDATED, snapshot_id=None), seen(IDLE), "Updating", "Updating", "Reconciling"),
    "half-written without a snapshot": (
        copy_with(BEHIND, content=None),
        seen(IDLE),
        "Modified",
        "StandbyModified",
        "Reconciling",
    ),
    "empty": (EMPTY, seen(IDLE), "Filling", "Filling", "Reconciling"),
    "no complete run": (copy_with(MISSING, target=None), seen(), "Filling", "NoCommonRun", "Reconciling"),
    "changed": (PRESERVED, seen(CHANGED), "Modified", "StandbyModified", "Reconciling"),
    "attached": (CURRENT, quiet(ATTACHED), "InUse", "StandbyInUse", "Stalled"),
    "broken": (CURRENT, quiet(volume("error")), "Failed", "VolumeFailed", "Stalled"),
    "no backups": (CURRENT, seen(IDLE, scan=scan(1, ())), "Failed", "BackupNotFound", "Stalled"),
    "held": (copy_with(CURRENT, hold=AHEAD), quiet(IDLE), "Failed", AHEAD_OF_BANK, "Stalled"),
    "compared again": (
        with_failure(BEHIND, "StandbyModified", "", NOW),
        seen(IDLE),
        "Modified",
        "StandbyModified",
        "Reconciling",
    ),
    "other data than its recovery point": (
        copy_with(CURRENT, content=content(2)),
        quiet(IDLE),
        "Updating",
        "Updating",
        "Reconciling",
    ),
    "held during an update": (
        copy_with(UPDATING, hold=AHEAD),
        seen(IDLE, update()),
        "Failed",
        AHEAD_OF_BANK,
        "Stalled",
    ),
    "without a scan": (CURRENT, seen(IDLE, scan=None), "Current", "StandbyReady", "Ready Synced"),
    "a lasting failure": (with_failure(BEHIND, "Forbidden", "", NOW), seen(IDLE), "Failed", "Forbidden", "Stalled"),
    "a passing failure": (with_failure(BEHIND, "Conflict", "", NOW), seen(IDLE), "Failed", "Conflict", "Reconciling"),
    "Cinder is stuck": (
        copy_with(BEHIND, busy_since=NOW - 10 * MINUTE),
        seen(IDLE, snapshot("creating")),
        "Failed",
        "SnapshotTimeout",
        "Stalled",
    ),
    "a failing update": (UPDATING, seen(IDLE, update(problem=PROBLEM)), "Failed", PROBLEM.reason, "Reconciling"),
    "a stalled update": (
        UPDATING,
        seen(IDLE, update(problem=PROBLEM, is_stalled=True)),
        "Failed",
        PROBLEM.reason,
        "Stalled",
    ),
    "requested": (CURRENT, quiet(IDLE, failover()), "HandingOver", "HandingOver", "Reconciling"),
    "released": (RELEASED, seen(IDLE), "HandingOver", "HandingOver", "Reconciling"),
    "used up, so the bank does not matter": (HANDED_OVER, seen(bank_error=LOST_BANK), "UsedUp", "UsedUp", "Stalled"),
    "no bank": (CURRENT, seen(IDLE, scan=None, bank_error=LOST_BANK), "Current", "BankUnavailable", "Reconciling"),
    "unreadable": (CURRENT, seen(IDLE, scan=scan(1, unreadable=UNREADABLE)), "Current", "KeyMissing", "Stalled"),
    "deleted": (CURRENT, quiet(IDLE, is_deleting=True), "Current", "Deleting", "Reconciling"),
    "at the limit of the lag": (
        CURRENT,
        quiet(IDLE, spec=spec(maxLag="48h")),
        "Current",
        "StandbyReady",
        "Ready Synced",
    ),
    "lagging": (CURRENT, quiet(IDLE, spec=spec(maxLag="47h")), "Current", "StandbyLagging", "Stalled"),
    "a name matches nothing": (
        CURRENT,
        quiet(IDLE, spec=spec(selector={"pvcs": [SOURCE, "typo"]})),
        "Current",
        "NoBackupFits",
        "Stalled",
    ),
    "that name is excluded": (
        CURRENT,
        quiet(IDLE, spec=spec(selector={"pvcs": [SOURCE, "old"], "exclude": ["old"]})),
        "Current",
        "StandbyReady",
        "Ready Synced",
    ),
}


@for_each_row(ROWS)
def test_the_status_of_one_volume(entry, observed, state, reason, true):
    entry = with_summary(entry, observed)
    found = conditions([entry], observed, ())
    assert (entry.state, found[0].reason, true_conditions(found)) == (state, reason, true)


def test_a_standby_without_volumes_is_not_ready():
    assert true_conditions(conditions([], seen(), ())) == "Stalled"


def test_garbage_delays_synced_but_not_ready():
    found = conditions([with_summary(CURRENT, quiet(IDLE))], quiet(IDLE), ["snapshot 1"])
    assert {each.type for each in found if each.status == "True"} == {"Ready", "Accepted"}


def test_ready_names_the_volume_that_needs_a_person():
    observed = seen(IDLE, scan=None)
    entries = [with_failure(BEHIND, "Conflict", "", NOW), peer(BEHIND, hold=AHEAD)]
    ready = conditions([with_summary(each, observed) for each in entries], observed, ())[0]
    assert ready.message.startswith("shop/log") and "2 of 2" in ready.message


def test_only_the_recovery_points_that_it_still_has_count_for_the_lag():
    assert oldest_snapshot_at([EMPTY, copy_with(HANDED_OVER, recovery_point=content(0)), UPDATED]) == time_of(1)


def test_cleaned_up_is_true_without_garbage():
    assert [each.status for each in conditions([], seen(), ()) if each.type == "CleanedUp"] == ["True"]


ADVICE = {
    "verified": ([CURRENT], IDLE, ["can take"]),
    "changed": ([CURRENT], CHANGED, ["allowUnverified"]),
    "an unverified snapshot": (
        [copy_with(UPDATED, recovery_point=content(1, updated_at=""))],
        IDLE,
        ["allowUnverified"],
    ),
    "a lost snapshot": ([copy_with(UPDATED, snapshot_id=None)], IDLE, []),
    "a snapshot of unknown data": ([copy_with(UPDATED, recovery_point=None)], IDLE, []),
    "no volumes": ([], IDLE, []),
}


@for_each_row(ADVICE)
def test_the_advice_when_the_bank_is_lost(entries, facts, expected):
    ready = conditions(entries, seen(facts, scan=None, bank_error=LOST_BANK), ())[0]
    assert ready.reason == LOST_BANK.reason
    assert [each for each in ("can take", "allowUnverified") if each in ready.message] == expected
