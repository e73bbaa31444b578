"""PVCs get restored volumes in place of their own. Whatever is interrupted, both old and new data stay."""

import pickle
from dataclasses import replace
from itertools import count, product

import pytest

from cinderbank import lineage
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone, Unavailable
from cinderbank.facts import GIB, BackupSelector, RunWarning, SelectionFailure
from cinderbank.restore.pvc_state import PvcMode, RollbackStage, UndoSource
from cinderbank.restore.reconcile import RESTORE
from cinderbank.restore.steps import OnDelete, PvcRequest
from cinderbank.runs.pvc.interface import UNKNOWN_FILE_SYSTEM, PvcVolume, ReclaimPolicy, pvc_to_tags
from cinderbank.runs.pvc.storage_class import StorageClassFacts
from cinderbank.runs.reconcile import reconcile_blocked
from cinderbank.runs.steps import OfflineContext
from tests.crash.rollbacks import Rollbacks, condition, outcomes
from tests.fakes.bank import EXT4_START
from tests.sweeps import sample_and_all, sampled

PVCS = ("data-0", "wal-0", "data-1")
RESERVE = PvcRequest("data-0", mode=PvcMode.RESERVE)


def installed(lag=0, **options):
    site = Rollbacks(lag, **options)
    site.pvcs.install(db0=PVCS[:2], db1=PVCS[2:])
    site.first = [site.pvcs.volume_of(each) for each in PVCS]
    return site


def copy_of(site):
    return pickle.loads(pickle.dumps(site))


def volumes(site):
    return [site.pvcs.volume_of(each) for each in PVCS]


def assert_replaced(site, restores, restarts=1):
    assert outcomes(restores) == ["Replaced"] * 3
    assert volumes(site) == [each.record.state.created_volume_id for each in restores]
    assert_whole(site, restarts)
    for name in site.first:
        assert (site.pvcs.volumes[name].phase, site.pvcs.volumes[name].reclaim_policy) == ("Released", "Retain")


def assert_whole(site, restarts):
    app = site.pvcs
    assert sorted(name for name, _ in app.starts) == sorted(["db0", "db1"] * (restarts + 1))
    assert not app.mixed and app.provisioned == site.first and set(site.first) <= site.cloud.volumes.keys()
    assert_handed_back(app)


def assert_handed_back(app):
    for pvc in app.pvcs.values():
        has = app.volumes[pvc.volume_name]
        assert (pvc.deleting, pvc.finalizers, pvc.labels["app"]) == (False, (), "db")
        assert not pvc.is_managed_by_restore
        assert (has.reclaim_policy, has.kept_by) == (ReclaimPolicy.DELETE, "")


def assert_untouched(site):
    assert_whole(site, restarts=0)
    assert sorted(site.cloud.volumes) == sorted(site.pvcs.volumes) == sorted(site.first)


def assert_put_back(site, had=None):
    """All Pods run on the volumes that they `had`. Any other volume was bound once, and no new PVC can get it."""
    app, had = site.pvcs, had or site.first
    assert volumes(site) == had and app.provisioned == site.first and sorted(app.pods) == ["db0", "db1"]
    starts = [set(of) <= set(had) for _, of in app.starts]
    assert starts == sorted(starts), "a Pod has started on a new volume"
    assert_handed_back(app)
    assert {each.volume_handle for each in app.volumes.values()} == site.cloud.volumes.keys() == app.ever_bound
    others = [each for each in app.volumes.values() if each.volume_handle not in had]
    assert all((each.phase, each.reclaim_policy) == ("Released", "Retain") for each in others)


@pytest.mark.parametrize("lag", [0, 5])
@pytest.mark.parametrize(
    ("makes_pvcs", "has_guard"), [(True, True), (True, False), (False, True)], ids=["StatefulSet", "race", "Deployment"]
)
def test_one_restart_replaces_all_volumes_and_one_more_goes_back(lag, makes_pvcs, has_guard):
    site = installed(lag, makes_pvcs=makes_pvcs)
    site.has_guard = has_guard
    back = site.rollback("back", *PVCS)

    def nothing_goes_early():
        if any(each.deleting for each in site.pvcs.pvcs.values()):
            assert all(each.record.state.rollback for each in back)

    assert site.run(each=nothing_goes_early)
    assert_replaced(site, back)
    assert site.pvcs.pvcs["data-0"].fields == '{"resources": {}}'
    restored = volumes(site)

    undone = site.rollback("undo", *PVCS, undoes="back")
    assert site.run() and outcomes(undone) == ["Undone"] * 3 and volumes(site) == site.first
    assert_whole(site, restarts=2)
    assert condition(undone[0], "Accepted").status == "True"

    twice = site.rollback("twice", *PVCS, undoes="back")
    assert site.run() and set(outcomes(twice)) <= {"NothingToUndo", "SetFailed"} and volumes(site) == site.first

    again = site.rollback("redo", *PVCS, undoes="undo")
    assert site.run() and outcomes(again) == ["Undone"] * 3 and volumes(site) == restored
    second = site.rollback("second", *PVCS)
    assert site.run() and set(restored) <= site.cloud.volumes.keys()
    assert_replaced(site, second, restarts=4)


@pytest.mark.parametrize("undoes", [False, True], ids=["replace", "undo"])
@pytest.mark.parametrize("stride", sample_and_all(11, 1))
def test_a_kill_at_any_effect_of_the_rollback_changes_nothing_of_its_result(undoes, stride):
    """A kill before an effect leaves what one after the effect before it leaves."""
    before = installed(lag=1)
    before.rollback("back", *PVCS)
    before.run(until=lambda: not undoes and "keep_volume" in before.faults.effects)
    if undoes:
        before.rollback("undo", *PVCS, undoes="back")
    for number in count(stride // 2, stride):
        site = copy_of(before)
        restores = list(site.restores.values())[-3:]
        site.faults.crashes = {(site.faults.begun + number, "after")}
        assert site.run(), number
        if undoes:
            assert outcomes(restores) == ["Undone"] * 3 and volumes(site) == site.first
            assert_whole(site, restarts=2)
        else:
            assert_replaced(site, restores)
        assert len(site.cloud.volumes) == 6
        if not site.crashes:
            break
    assert number > 30


@pytest.mark.parametrize("how", ["cancel", "delete"])
@pytest.mark.parametrize("stride", sample_and_all(9, 1))
def test_a_member_that_is_ended_at_any_moment_leaves_all_pvcs_replaced_or_none(how, stride):
    seen = set()
    going = installed(lag=1)
    ended = going.rollback("back", *PVCS)[1]
    going.run(until=lambda: "KeepVolume" in going.steps)
    while not ended.record.state.outcome:
        site = copy_of(going)
        back = list(site.restores.values())
        going.run(until=lambda begun=going.faults.begun: going.faults.begun >= begun + stride)
        if how == "delete":
            back[1].delete()
        site.edit(back[1], cancel=how == "cancel")
        if not site.run(seconds=1200):  # the others have not seen it end, and wait for a member
            assert how == "delete" and condition(back[0], "Stalled").reason == "WaitingForSet"
            for each in back[::2]:
                site.edit(each, cancel=True)
            assert site.run()
        seen.add(is_replaced := volumes(site) != site.first)
        if is_replaced:
            assert_replaced(site, back)
        else:
            assert_put_back(site) if "CloseClaim" in site.steps else assert_untouched(site)
    assert seen == {True, False}


def test_one_damaged_backup_leaves_the_application_alone():
    site = installed()
    back = site.rollback("back", *PVCS)
    site.edit(back[2], backup_id="01JD0000000000000000000404")
    assert site.run() and outcomes(back) == ["SetFailed", "SetFailed", "BackupNotFound"]
    assert_untouched(site)


ROLLBACK_VERBS = ["hold_pvc", "delete_pvc", "delete_pod", "create_pvc"]
ROLLBACK_ERRORS = [InvalidSpec("a webhook says no"), Forbidden("no"), Unavailable("away")]


@pytest.mark.parametrize(("error", "verb"), sampled(product(ROLLBACK_ERRORS, ROLLBACK_VERBS), 2, unpack=True))
def test_a_rollback_outlasts_a_short_refusal_and_is_reverted_by_a_long_one(verb, error):
    short = installed(makes_pvcs=False)
    back = short.rollback("back", *PVCS)
    long = copy_of(short)
    short.faults.fail_next(verb, error, times=8)
    assert short.run()
    assert_replaced(short, back)
    long.faults.fail_next(verb, error, times=200)
    assert long.run(seconds=30 * 3600) and outcomes(long.restores.values()) == ["SwapReverted"] * 3
    assert any(error.message in each.record.state.outcome.message for each in long.restores.values())
    assert_put_back(long)


def test_a_stateful_set_that_cannot_be_woken_is_a_warning():
    site = installed()
    [back] = site.rollback("back", "data-1")
    site.faults.fail_next("wake_stateful_set", Forbidden("no"))
    assert site.run() and outcomes([back]) == ["Replaced"]
    assert [is_warning for reason, _, is_warning in back.events if reason == "ReplaceForbidden"] == [True]


def test_a_reserved_volume_that_is_deleted_during_the_rollback_is_reserved_again():
    site = installed()
    back = site.rollback("back", *PVCS)
    site.run(until=lambda: "StopPods" in site.steps)
    del site.pvcs.volumes["restored-uid-back-data-1"]
    site.faults.fail_next("create_persistent_volume", InvalidSpec("a webhook says no"))
    site.faults.fail_next("volumes_tagged", SourceGone("a proxy answers 404"))
    assert site.run()
    assert_replaced(site, back)


@pytest.mark.parametrize("is_taken_by_another", [False, True])
def test_a_late_cancel_gives_the_old_volume_back_but_deletes_no_pvc_of_another_creator(is_taken_by_another):
    site = installed(makes_pvcs=False)
    [back] = site.rollback("back", "data-1")
    site.run(until=lambda: "ReleaseClaim" in site.steps)
    site.faults.fail_next("create_pvc", Unavailable("away"))
    if is_taken_by_another:
        site.pvcs.add_bound_pvc("data-1", "other")
    site.edit(back, cancel=True)
    assert site.run() and outcomes([back]) == ["Canceled"]
    assert site.pvcs.volume_of("data-1") == ("other" if is_taken_by_another else site.first[2])
    assert (f"retained as PersistentVolume {site.first[2]}" in back.record.state.outcome.message) == is_taken_by_another


def test_an_undo_that_ends_half_way_leaves_its_volume_to_no_later_pvc():
    site = installed(makes_pvcs=False)
    site.rollback("back", "data-1")
    site.run()
    site.steps.clear()
    [undo] = site.rollback("undo", "data-1", undoes="back")
    site.run(until=lambda: "ReleaseClaim" in site.steps)
    site.pvcs.add_bound_pvc("data-1", "other")
    [kept] = [name for name, each in site.pvcs.volumes.items() if each.is_reopened]
    site.edit(undo, cancel=True)
    assert site.run() and outcomes([undo]) == ["Canceled"]
    volume = site.pvcs.volumes[kept]
    assert (volume.phase, volume.is_reopened) == ("Released", False) and site.first[2] in site.cloud.volumes


def test_an_undo_that_is_canceled_while_its_secret_is_missing_is_reverted_later():
    site = installed()
    site.rollback("back", *PVCS)
    site.run()
    site.steps.clear()
    undone = site.rollback("undo", *PVCS, undoes="back")
    site.run(until=lambda: "HoldClaim" in site.steps)
    for each in undone * 3:
        site.edit(each, cancel=True)
        reconcile_blocked(RESTORE, each.record, OfflineContext(each.open(), site.clock), InvalidSpec("no Secret"))
    assert site.run() and outcomes(undone) == ["Canceled"] * 3
    assert_whole(site, restarts=1)


@pytest.mark.parametrize("is_replaced", [False, True])
def test_on_delete_takes_neither_the_pvc_of_the_application_nor_a_kept_volume(is_replaced):
    site = installed(makes_pvcs=False)
    [back] = site.rollback("back", "data-1")
    site.edit(back, on_delete=OnDelete.DELETE)
    site.run()
    if is_replaced:
        site.rollback("next", "data-1")
        site.run()
    back.delete()
    site.edit(back)
    assert not site.run(seconds=60) and condition(back, "Stalled").reason == "Held"
    assert back.record.state.created_volume_id in site.cloud.volumes and not site.pvcs.pvcs["data-1"].deleting


def test_a_restore_that_is_applied_again_replaces_nothing():
    site = installed()
    [first] = site.rollback("back", "data-1")
    assert site.run()
    restored = volumes(site)
    again = site.add("again", replace(first.record.request.pvc, set=None))
    assert site.run() and outcomes([again]) == ["ClaimChanged"] and volumes(site) == restored


def test_a_second_restore_into_the_pvc_fails_and_its_plan_warns():
    site = installed()
    [first], [second] = site.rollback("one", "data-1"), site.rollback("two", "data-1")
    plan = site.add("plan", second.record.request.pvc, dry_run=True)
    assert site.run() and outcomes([first, second, plan]) == ["Replaced", "ClaimTaken", "DryRun"]
    assert "one-data-1 already restores" in plan.record.state.outcome.message


def test_the_plan_warns_of_a_manifest_that_names_the_old_volume():
    site = installed()
    site.pvcs.pvcs["data-1"] = replace(site.pvcs.pvcs["data-1"], names_volume=True)
    asked = PvcRequest("data-1", mode=PvcMode.REPLACE, old_volume=site.first[2])
    plan = site.add("plan", asked, dry_run=True, warnings=(RunWarning("NewerBackupPassedOver", "damaged"),) * 16)
    assert site.run()
    reasons = [each.reason for each in plan.record.state.plan.warnings]
    assert "ClaimNamesVolume" in reasons and len(reasons) == 16, "as many as a status has room for"


def test_without_the_permissions_nothing_is_created():
    site = installed()
    site.pvcs.may_replace = False
    [back] = site.rollback("back", "data-1")
    assert not site.run(seconds=600) and condition(back, "Stalled").reason == "ReplaceForbidden"
    assert_untouched(site)


@pytest.mark.parametrize("change", [{"pvc_namespace": "other"}, {"kept_by": "uid-of-an-earlier-namespace"}])
def test_an_undo_gets_no_volume_that_its_own_restore_has_not_kept(change):
    site = installed()
    site.rollback("back", "data-1")
    assert site.run()
    kept = site.pvcs.volumes[site.first[2]] = replace(site.pvcs.volumes[site.first[2]], **change)
    undone = site.rollback("undo", "data-1", undoes="back")
    assert site.run() and outcomes(undone) == ["NothingToUndo"] and site.pvcs.volumes[kept.name] == kept


def test_the_old_volume_cannot_be_that_of_another_pvc():
    site = installed()
    asked = PvcRequest("data-1", mode=PvcMode.REPLACE, old_volume=site.first[0])
    wrong = [site.add("wrong", asked), site.add("undo", replace(asked, name="new"), undoes=UndoSource("wrong"))]
    assert site.run() and outcomes(wrong) == ["ClaimChanged", "NothingToUndo"]
    assert_untouched(site)


def test_a_pvc_that_has_grown_gets_a_volume_of_its_size():
    site = installed(makes_pvcs=False)
    site.pvcs.pvcs["data-1"] = replace(site.pvcs.pvcs["data-1"], requested_bytes=3 * GIB)
    back = site.rollback("back", "data-1")
    assert site.run() and outcomes(back) == ["Replaced"]
    assert (site.pvcs.made[0].size_gib, site.pvcs.made[0].grows) == (3, True)


def test_a_pvc_that_grows_during_the_transfer_is_left_alone():
    site = installed()
    [back] = site.rollback("back", "data-1")
    site.run(until=lambda: "StartTransfer" in site.steps)
    site.pvcs.pvcs["data-1"] = replace(site.pvcs.pvcs["data-1"], requested_bytes=3 * GIB)
    assert site.run() and outcomes([back]) == ["ClaimIncompatible"]
    assert_untouched(site)


@pytest.mark.parametrize(("start", "fs_type"), [(b"unknown", "xfs"), (EXT4_START, "ext4")], ids=["unknown", "found"])
def test_a_backup_whose_file_system_is_unknown_is_mounted_like_the_volume_that_it_replaces(start, fs_type):
    site = installed()
    [backup] = site.bank.sessions.values()
    backup.start = start
    backup.tags = pvc_to_tags(PvcVolume("data-1", "", fs_type=UNKNOWN_FILE_SYSTEM), "shop")
    site.pvcs.volumes[site.first[2]] = replace(site.pvcs.volumes[site.first[2]], fs_type="xfs")
    site.rollback("back", "data-1")
    assert site.run() and site.pvcs.made[0].pvc.fs_type == fs_type


# Reserve.


def test_a_reserved_volume_waits_for_days_without_image_or_pin_and_the_first_sync_finds_it():
    site = Rollbacks()
    held = site.add("all", RESERVE)
    assert not site.run(seconds=3 * 86400)
    assert held.record.state.rollback.stage is RollbackStage.RESERVED and not site.pvcs.pvcs
    assert (condition(held, "Ready").reason, condition(held, "Stalled").status) == ("WaitingForClaim", "False")
    assert "UnpinReader" in site.steps and not site.cloud.images
    site.pvcs.install(db0=("data-0",))
    assert site.run() and outcomes([held]) == ["Restored"]
    assert site.pvcs.starts == [("db0", (held.record.state.created_volume_id,))]


def test_a_pvc_that_is_bound_to_a_deleted_volume_is_not_restored():
    site = Rollbacks()
    held = site.add("all", RESERVE)
    site.run(seconds=600)
    site.cloud.volumes.clear()
    site.pvcs.install(db0=("data-0",))
    assert site.run() and outcomes([held]) == ["VolumeFailed"]


def test_a_pvc_that_gets_an_empty_volume_all_the_same_is_reported():
    site = Rollbacks()
    held = site.add("all", RESERVE)
    site.run(seconds=600)
    site.pvcs.add_pvc("data-0", requested_bytes=2 * GIB)
    assert not site.run(seconds=2 * 86400)
    assert (condition(held, "Stalled").status, condition(held, "Stalled").reason) == ("True", "ClaimHasOtherVolume")
    site.edit(held, cancel=True)
    assert site.run() and list(site.cloud.volumes) == list(site.pvcs.volumes) == site.pvcs.provisioned


@pytest.mark.parametrize("stride", sample_and_all(5, 1))
def test_a_cancel_at_any_moment_deletes_no_volume_that_a_pvc_has(stride):
    for reconciliations in count(stride // 2, stride):
        site = Rollbacks()
        site.pvcs.bind_seconds = 0
        site.pvcs.add_pvc("data-0", wants_other_data=True)
        held = site.add("all", RESERVE, on_delete=OnDelete.DETACH)
        site.run(until=lambda site=site, last=reconciliations: len(site.steps) > last)
        if held.record.state.outcome:
            break
        site.edit(held, cancel=True)
        assert site.run()
        is_bound = site.pvcs.pvcs["data-0"].phase == "Bound"
        assert (outcomes([held]), len(site.cloud.volumes)) == (["Restored" if is_bound else "Canceled"], is_bound)


# An empty volume.


def without_backup(doubt, reason="NoBackupFits"):
    site = Rollbacks()
    site.bank.select = lambda selector: SelectionFailure(reason, "none matches")
    site.bank.doubt_about = lambda pvc, bank_id: doubt
    site.pvcs.classes = {"fast": StorageClassFacts("fast", volume_type="ssd", fs_type="xfs")}
    site.pvcs.add_pvc("data-0", wants_other_data=True, requested_bytes=5 * GIB, storage_class="fast")
    return site


def ask(site, **request):
    pvc = replace(RESERVE, reclaim_policy=ReclaimPolicy.INHERIT)
    return site.add("fill", pvc, selector=BackupSelector(tags={"a": "b"}), backup_id="", **request)


@pytest.mark.parametrize("when", ["before", "after"])
def test_a_pvc_without_a_backup_gets_one_empty_volume_as_its_class_would_make_it(when):
    for number in count():
        site = without_backup("")
        filled = ask(site, empty_in_bank="id")
        site.faults.crashes = {(number, when)}
        assert site.run(seconds=2 * 3600) and outcomes([filled]) == ["CreatedEmpty"]
        [made], [wanted] = site.cloud.volumes.values(), site.pvcs.made
        assert (made.size_gib, made.volume_type, wanted.pvc.fs_type) == (5, "ssd", "xfs")
        assert wanted.reclaim_policy is ReclaimPolicy.DELETE and not made.metadata.keys() & set(
            lineage.RESTORE_METADATA_KEYS
        )
        if not site.crashes:
            break


@pytest.mark.parametrize(
    ("doubt", "found", "bank_id", "reason"),
    [
        ("", "NoBackupFits", None, "NoBackupFits"),
        ("a backup cannot be read", "NoBackupFits", "id", "EmptyNotProven"),
        ("", "SelectorAmbiguous", "id", "SelectorAmbiguous"),
        ("", "SelectorTooWide", "id", "SelectorTooWide"),
    ],
)
def test_an_empty_volume_must_be_asked_for_and_proven(doubt, found, bank_id, reason):
    site = without_backup(doubt, found)
    filled = ask(site, empty_in_bank=bank_id)
    assert site.run() and outcomes([filled]) == [reason]
    assert not site.cloud.volumes and site.pvcs.pvcs["data-0"].phase == "Pending"
