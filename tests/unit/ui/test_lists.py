"""Tests what the page says about volumes and problems."""

import pytest

from cinderbank import lineage
from cinderbank.client.volumes.objects import to_cached_object
from cinderbank.kube.summaries import summarize
from cinderbank.ui.lists import Lists, build_lists
from tests.fixtures.namespace import Object
from tests.ui.samples import (
    MAIN,
    NOW,
    ago,
    backup,
    bank,
    condition,
    failback,
    listed,
    point,
    policy,
    running,
    sample,
    shop,
    volume_id,
)


def lists(*objects: Object) -> Lists:
    return build_lists(map(to_cached_object, objects), NOW.timestamp())


def synced(hours: float, backups: int) -> Object:
    return bank(catalog={"observedGeneration": 1, "lastSyncTime": ago(hours), "backups": backups})


def in_the_past(found: Object) -> tuple[Object, Object]:
    """A bank with spec.at, and this RecoveryPoint as one of it."""
    past = bank()
    past["metadata"]["name"], past["spec"]["at"], found["spec"]["bankRef"] = "past", ago(1), {"name": "past"}
    return past, found


DB_AND_OTHER = [volume_id("db"), volume_id("other")]
DB, GOOD = policy({"db": 2}), backup("db", 2)
STATES = {
    "recent": ("Protected", DB, GOOD, backup("db", 9, fault="VolumeBusy"), running("db", 5)),
    "old": ("Too old", DB, backup("db", 27)),
    "failed since": ("Last backup failed", DB, GOOD, backup("db", 1, fault="VolumeBusy")),
    "never": ("No backup", policy({"db": None}), running("db", 5)),
    "not selected": ("No backup", policy({}, unprotected={"count": 1, "volumes": listed({"db": None})})),
    "damaged": ("No backup", DB, GOOD, point("db", 2, fault="DamageFound")),
    "newest damaged": ("Last backup failed", DB, GOOD, point("db", 2, fault="DamageFound"), backup("db", 9)),
    "gone from the bank": ("No backup", DB, GOOD, synced(1, 0)),
    "newer than the catalogue": ("Protected", DB, GOOD, synced(3, 0)),
    "left out of the catalogue": ("Protected", DB, GOOD, synced(1, 1)),
    "by hand": ("No policy", backup("db", 2, policy="")),
    "no longer selected": ("No policy", policy({"other": 2}), GOOD),
    "beyond the listed": ("Protected", policy({"other": 3}, volumesSelected=2, selectedVolumeIDs=DB_AND_OTHER), GOOD),
    "named by no status": ("No policy", policy({"other": 3}, volumesSelected=2), GOOD),
    "late, says the operator": ("Too old", policy({"db": 2}, lateVolumeIDs=[volume_id("db")]), GOOD),
    "validation overdue": ("Not confirmed", bank(lastValidationTime=ago(1)), DB, GOOD),
    "suspended": ("Policy not running", policy({"db": 2}, suspend=True), GOOD),
    "blocked": ("Policy not running", policy({"db": 2}, fault="SecretNotFound"), GOOD),
    "no operator": ("Policy not running", policy({"db": 2}, nextRunTime=ago(1)), GOOD),
    "only in the bank": ("No policy", bank(), point("db", 2)),
    "only in the past": ("No backup", DB, *in_the_past(point("db", 2))),
    "newer in the past": ("Too old", DB, backup("db", 27), *in_the_past(point("db", 2))),
    "also in the past": ("Protected", DB, GOOD, *in_the_past(point("db", 2))),
    "of another site": ("Other site", bank(), point("db", 2, site="oslo")),
    "claimed by another site": ("Too old", bank(), DB, backup("db", 27), point("db", 1, site="oslo")),
}


@pytest.mark.parametrize("case", STATES)
def test_the_state_of_a_volume(case: str) -> None:
    state, *objects = STATES[case]
    assert [row["state"] for row in lists(*objects).rows["volumes"] if row["volume"] == "db"] == [state]


def check(hours: float, level: str, *, intact: bool) -> Object:
    found = sample("BankCheck", f"check-{hours}", hours, {"bankRef": MAIN, "level": level}, {"phase": "Completed"})
    found["status"]["conditions"] += [] if intact else [condition("Intact", "DamageFound", "lost", holds=False)]
    return found


@pytest.mark.parametrize(
    ("objects", "reasons"),
    [
        ([GOOD, backup("db", 1, fault="VolumeBusy")], ["VolumeBusy"]),
        ([GOOD, backup("db", 3, fault="VolumeBusy")], []),
        ([GOOD, backup("other", 3, fault="VolumeBusy")], ["VolumeBusy"]),
        ([GOOD, backup("db", 3, fault="QuotaExceeded", phase="Pending")], ["QuotaExceeded"]),
        ([check(2, "Full", intact=False), check(1, "Full", intact=True)], []),
        ([check(2, "Full", intact=False), check(1, "Manifest", intact=True)], ["DamageFound"]),
        ([{**GOOD, "status": {}}], ["NotSeen"]),
        ([sample("VolumeRestore", "plan", 1, {"dryRun": True}, {"phase": "Failed"}, "VolumeTypeNotFound")], []),
    ],
)
def test_what_is_a_problem(objects: list[Object], reasons: list[str]) -> None:
    assert [row["reason"] for row in lists(*objects).rows["problems"]] == reasons


@pytest.mark.parametrize(
    ("found", "state", "in_hours"),
    [
        (DB, "Ready", 20),
        (policy({}, suspend=True), "Suspended", None),
        (policy({}, fault="SecretNotFound"), "SecretNotFound", 20),
        (policy({}, nextRunTime=ago(1)), "Late", -1),
        (policy({}, observedGeneration=2), "Pending", None),
        (
            policy({}, conditions=[*DB["status"]["conditions"], condition("RPOMet", "TooOld", "", holds=False)]),
            "TooOld",
            20,
        ),
    ],
)
def test_the_state_and_the_next_run_of_a_policy(found: Object, state: str, in_hours: int | None) -> None:
    [row] = lists(found).rows["policies"]
    assert (row["state"], row["severity"] == "good") == (state, state == "Ready")
    assert row["nextRun"] == (0 if in_hours is None else NOW.timestamp() + in_hours * 3600)


def test_the_view_of_one_volume_has_one_row_and_the_backups_of_all_namespaces() -> None:
    other = backup("db", 5)
    other["metadata"]["namespace"] = "other"
    found, key = lists(GOOD, other, backup("logs", 2)), ("shop", volume_id("db"))
    for name, namespaces in (("volumes", ["shop"]), ("backups", ["shop", "other"])):
        rows = found.page(name, "", 0, 9, key)["rows"]
        assert [(row["namespace"], row["volume"]) for row in rows] == [(each, "db") for each in namespaces]


def test_one_reason_is_one_problem() -> None:
    found = lists(*(backup(f"db-{number}", 1, fault="QuotaExceeded") for number in range(30)))
    [problem] = found.page("problems", "", 0, 50)["rows"]
    assert (problem["count"], len(problem["objects"])) == (30, 3)
    assert "raise the quota" in problem["action"]


def test_search_and_pages() -> None:
    found = lists(*shop(), point("uploads", 24.1))
    page = found.page("backups", "PARIS upload", 999, 5)
    assert (page["total"], page["start"], len(page["rows"])) == (7, 5, 2)
    assert found.page("backups", "nothing", 5, 5) == {"total": 0, "start": 0, "rows": []}


def test_it_says_what_it_cannot_list() -> None:
    found = lists(policy({}, unprotected={"count": 70, "volumes": listed({"db": None})}), bank(catalog={"leftOut": 9}))
    assert found.counts["atRisk"] == 70
    assert "70 volumes without a policy" in found.overview.gaps[0].message
    assert "the 9 oldest backups" in found.notes[0]


def test_a_volume_is_found_by_its_pvc():
    made, mirrored = backup("pvc-1", 2), point("pvc-2", 2)
    made["status"]["source"]["metadata"] = {lineage.CSI_PVC_NAMESPACE: "shop", lineage.CSI_PVC_NAME: "data-0"}
    mirrored["status"]["claim"] = "shop/data-1"
    for name in ("volumes", "backups"):
        rows = lists(made, mirrored, GOOD).page(name, "shop/data", 0, 9)["rows"]
        assert {row["claim"] for row in rows} == {"shop/data-0", "shop/data-1"}


def test_what_is_newer_than_the_offered_backup_is_named():
    lost, locked = backup("db", 1, fault="BackupGone", phase="Completed"), point("db", 9, fault="BankKeyMissing")
    lost["status"]["conditions"].append(condition("Banked", "BackupGone", "it was deleted", holds=False))
    del locked["status"]["snapshotTime"]  # its id is the greater one
    [row] = lists(GOOD, lost, locked, point("db", 1.5, fault="DamageFound")).rows["volumes"]
    assert row["newest"]["backupID"] == GOOD["status"]["backupID"]
    for warning, why in zip(row["warnings"], ("it was deleted", "damaged", "BankKeyMissing"), strict=True):
        assert why in warning


@pytest.mark.parametrize(("name", "is_named"), [("db", True), ("db-restored", False)])
def test_a_volume_points_to_a_restored_one_only_if_that_has_its_name(name, is_named):
    restored = point("restored-1", 0)
    restored["status"]["volumeName"] = name
    restored["status"]["lineage"] = lineage.restored_volume_metadata(volume_id("db"), {}, NOW)
    said = {row["volumeID"]: " ".join(row["warnings"]) for row in lists(GOOD, restored).rows["volumes"]}
    assert (restored["spec"]["backupID"] in said[volume_id("db")]) == is_named
    assert not said[volume_id("restored-1")]


def folding(found: Lists) -> list[tuple[str, bool]]:
    return [(row["volume"], row["superseded"]) for row in found.rows["volumes"]]


def test_after_a_failback_the_volumes_in_use_come_first_and_only_they_are_counted():
    nightly = policy({"db-3": 2}, unprotected={"count": 1, "volumes": listed({"db-1": None})})
    found = lists(bank(), nightly, *failback("db"), point("remote", 1, site="oslo"))
    assert folding(found) == [("db-3", False), ("remote", False), ("db-2", True), ("db-1", True)]
    assert [row["state"] for row in found.rows["volumes"]] == ["Protected", "Other site", "Other site", "No policy"]
    assert [found.counts[each] for each in ("protected", "atRisk", "otherSites")] == [1, 0, 1]


@pytest.mark.parametrize(
    ("options", "is_folded"), [({}, False), ({"fault": "SecretNotFound"}, False), ({"suspend": True}, True)]
)
def test_a_volume_that_a_policy_selects_is_folded_only_if_the_policy_is_suspended(options, is_folded):
    found = lists(bank(), policy({"db-1": 72}, **options), *failback("db")[:2])
    assert dict(folding(found)) == {"db-1": is_folded, "db-2": False}
    assert found.counts["atRisk"] == (0 if is_folded else 1)


@pytest.mark.parametrize("bank_name", ["main", "other"])
def test_volumes_that_have_diverged_are_not_folded(bank_name):
    later = point("db-1", 1)
    later["spec"]["bankRef"] = {"name": bank_name}
    assert dict(folding(lists(bank(), *failback("db")[:2], later))) == {"db-1": False, "db-2": False}


def spoiled(value):
    """Yields a copy for each field and entry, with a value of another type in its place."""
    yield 7 if isinstance(value, str) else "junk"
    if isinstance(value, dict):
        yield from (value | {name: junk} for name, each in value.items() for junk in spoiled(each))
    elif isinstance(value, list):
        yield from ([junk, *value[1:]] for each in value[:1] for junk in spoiled(each))


SPOILED = {
    "bank": ("banks", bank(counts={"backups": 2}, catalog={"leftOut": 9}, copies={"missing": 1})),
    "good backup": ("activity", GOOD),
    "running backup": ("activity", running("db", 5)),
    "check": ("activity", check(2, "Full", intact=False)),
    "restore": ("activity", sample("VolumeRestore", "r", 1, {"drill": True}, {"phase": "Failed"}, "SecretNotFound")),
    "policy": ("problems", policy({"db": 2}, fault="SecretNotFound")),
    "point": ("problems", point("db", 2, fault="DamageFound")),
}


@pytest.mark.parametrize("case", SPOILED)
def test_an_object_with_junk_in_any_field_is_listed(case):
    name, good = SPOILED[case]
    for part in ("spec", "status"):
        for junk in spoiled(good[part]):
            raw = good | {part: junk}
            rows = lists(raw, policy({"db": 2}), backup("db", 3)).rows
            # A problem is shown as long as its condition can be read.
            if name != "problems" or raw["status"] == good["status"]:
                assert good["metadata"]["name"] in [row["name"] for row in rows[name]], raw
            assert summarize(raw).generation == 1


@pytest.mark.parametrize("make", [backup, point])
@pytest.mark.parametrize(("hours", "is_locked"), [(-1, True), (1, False), (None, False)])
def test_a_lock_protects_only_until_it_ends(make, hours: int | None, is_locked: bool) -> None:
    found = make("db", 2)
    found["status"] |= {} if hours is None else {"lockedUntil": ago(hours)}
    [row] = lists(found).rows["backups"]
    assert (row["locked"], row["lockedUntil"]) == (is_locked, hours and NOW.timestamp() - hours * 3600)


def test_a_bank_shows_its_lock_and_one_of_the_past_loses_no_backup() -> None:
    main = synced(1, 0)
    main["spec"]["lock"] = {"mode": "Governance", "days": 1}
    [row] = lists(main).rows["banks"]
    assert (row["lock"], row["at"], row["readOnly"]) == ("Governance, 1 day", None, False)
    main["spec"]["at"] = ago(5)
    rows = lists(main, GOOD).rows
    assert [(it["lock"], it["at"], it["readOnly"]) for it in rows["banks"]] == [("", NOW.timestamp() - 5 * 3600, True)]
    assert [(it["fault"], it["past"]) for it in rows["backups"]] == [("", True)]


def test_a_completed_backup_keeps_what_the_ceph_transport_has_reported() -> None:
    progress = running("db", 100)["status"]["progress"] | {"bytesRead": 0}
    direct = backup("db", 2, progress=progress, missedChange="chunk 7 has changed")
    other = backup("db", 9, noCeph={"reason": "CephUnavailable", "message": "no answer"})
    rows = lists(direct, point("db", 2), other).rows
    assert [(row["readBytes"], row["missedChange"]) for row in rows["backups"]] == [
        (0, "chunk 7 has changed"),
        (None, ""),
    ]
    assert [(row["noCeph"], row["missedChange"]) for row in rows["activity"]] == [
        ("", "chunk 7 has changed"),
        ("no answer", ""),
    ]
