"""Tests a policy that finds backups without an object in its bank. tests/simulation/scenarios/test_rebuilt_cluster.py has the whole operator."""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from cinderbank import lineage
from cinderbank.backup.steps import BackupRequest
from cinderbank.bank import layout, owners
from cinderbank.bank.bank import StoredBank
from cinderbank.controllers.backup_origins import find_earlier_backup
from cinderbank.controllers.policy.reconciler import PolicyReconciler
from cinderbank.errors import Unavailable
from cinderbank.facts import BackupId, PointKey
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import Key
from cinderbank.policy.adoption import NamespaceIdentity, find_predecessor
from cinderbank.policy.volume_selection import child_name, run_label
from cinderbank.ports.bank import BackupProvenance
from tests.fakes.clock import START
from tests.fakes.many_backups import commit_one, commit_record_body
from tests.unit.controllers.policy.test_reconciler import API, BACKUPS, HOUR, TEMPLATE, PolicyOperator
from tests.unit.policy.children import DAY, volume, volume_id
from tests.unit.policy.failing_runs import later


def rebuilt(**retention):
    house = PolicyOperator(retention={"keepLast": 3, **retention})
    house.clouds.found = [volume(1)]
    bank = StoredBank(house.store, "a", now=house.clock.now)
    bank.open()
    house.context.open_bank = lambda *_: SimpleNamespace(bank=bank, spec=SimpleNamespace(cluster_bank=None))
    return house


def key_at(at, number=1, site="a"):
    made = layout.ulid((int(at.timestamp() * 1000) << 80) + len(key_at.made))
    key_at.made.append(made)
    return PointKey(site, BackupId(made), volume_id(number))


key_at.made = []


def stored(house, days, number=1, *, policy="nightly", namespace="team", site="a", tags=None, name=None):
    """A backup of a run so many days after START. Without a namespace it is of an earlier release."""
    at = START + days * DAY
    key, name = key_at(at, number, site), name or child_name(policy, volume_id(number), at)
    maker = {lineage.OBJECT_TAG: f"{namespace}/{name}", lineage.RUN_TAG: run_label(at)} if namespace else {}
    commit_one(house.store, key, backup_name=name, tags=maker | (tags or {}))
    return key.backup_id


def finish(house):
    """Does what the reconciler of VolumeBackups does."""
    for raw in [each for each in house.children() if "status" not in each]:
        at, backup_id = house.clock.now(), raw["spec"].get("backupID")
        if backup_id is None:
            backup_id = stored(house, (at - START) / DAY, name=raw["metadata"]["name"])
        raw["status"] = {"phase": "Completed", "outcome": {"phase": "Completed", "final": True}}
        raw["status"] |= {"backupID": backup_id, "site": "a"}
        house.kube.put(f"{BACKUPS}/{raw['metadata']['name']}", raw)
    later(house, 5)


def run_daily(house, count):
    for _ in range(count):
        later(house, 24 * HOUR)
        finish(house)


def adopted(house):
    found = (each for each in house.children() if "deletionTimestamp" not in each["metadata"])
    return [each["spec"]["backupID"] for each in found if "backupID" in each["spec"]]


def applied(house):
    return house.condition("RetentionApplied")


@pytest.mark.parametrize("namespace", ["team", ""])
def test_earlier_backups_are_counted_and_stay(namespace):
    house = rebuilt()
    for days in (-3, -2, -1):
        stored(house, days, namespace=namespace)
    run_daily(house, 3)
    times = {"oldestTime": "2026-11-19T12:00:00Z", "newestTime": "2026-11-21T12:00:00Z"}
    assert house.status["earlierBackups"] == {"count": 3, "volumes": 1, "unproven": 0, **times}
    assert applied(house) == ("False", "EarlierBackups")
    assert not adopted(house)


def test_backups_of_others_are_not_its_own():
    house = rebuilt(adopt="Prune")
    pvc = {lineage.PVC_NAMESPACE_TAG: "other", lineage.PVC_NAME_TAG: "data"}
    stored(house, -1, namespace="other")
    stored(house, -2, policy="hourly")
    stored(house, -3, site="b")
    stored(house, -4, tags={lineage.RUN_TAG: ""})  # a user's object with such a name
    stored(house, -5, namespace="", tags=pvc | {f"{lineage.PVC_METADATA_TAG}0": "{}"})
    stored(house, -6, 7, namespace="", tags=pvc)
    house.settle()
    assert "earlierBackups" not in house.status and not house.children()
    assert applied(house) == ("True", "Applied")


def test_what_may_be_its_own_is_named_and_never_adopted():
    house = rebuilt(adopt="Prune")
    house.inventory.select(Key("VolumeBackupPolicy", "other", "nightly", "uid"), None, frozenset({volume_id(1)}))
    stored(house, -1, namespace="")  # the policy next door has this volume too
    stored(house, -2, 7, namespace="")  # of a volume that nobody knows
    commit_record_body(house.store, key_at(START - 3 * DAY), b"unreadable")
    house.settle()
    assert (house.status["earlierBackups"]["count"], house.status["earlierBackups"]["unproven"]) == (0, 3)
    assert applied(house) == ("False", "EarlierBackups") and not house.children()


def test_the_backups_of_the_volume_that_it_was_restored_from_are_its_own():
    house = rebuilt(adopt="Keep")
    house.clouds.found = [volume(2, metadata={lineage.ORIGIN: volume_id(1)})]
    old = stored(house, -1, namespace="")
    house.settle()
    assert adopted(house) == [old]


@pytest.mark.parametrize("sign", ["claim", "restored", "not listed yet"])
def test_a_clone_does_not_adopt_the_backups_of_the_policy_next_door(sign):
    house = rebuilt(adopt="Prune")
    marks, other = {lineage.ORIGIN: volume_id(1)}, Key("VolumeBackupPolicy", "other", "nightly", "uid")
    house.clouds.found = [volume(2, metadata=marks), replace(volume(3, metadata=marks), name="theirs")]
    pvc = {lineage.PVC_NAMESPACE_TAG: "other", lineage.PVC_NAME_TAG: "data"}
    stored(house, -1, namespace="", tags=pvc if sign == "claim" else None)
    if sign == "restored":
        house.inventory.select(other, ProjectKey("other", "cloud", "cloud"), frozenset({volume_id(3)}))
    elif sign == "not listed yet":
        house.inventory.keep_selection(other)
    house.settle()
    assert house.status["earlierBackups"]["unproven"] == 1 and not house.children()


def test_adopted_backups_are_kept_until_pruning_is_asked_for():
    house = rebuilt(adopt="Keep")
    house.change(template={"spec": TEMPLATE["spec"] | {"deletionPolicy": "Delete"}})
    ids = [stored(house, days) for days in (-3, -2, -1)]
    house.settle()
    assert not any("deletionPolicy" in each["spec"] or each["spec"]["hold"] for each in house.children())
    finish(house)
    run_daily(house, 3)
    assert (adopted(house), applied(house)) == (ids, ("False", "AdoptedKept"))
    house.kube.merge_patch(f"{BACKUPS}/{house.children()[1]['metadata']['name']}", {"spec": {"hold": True}})
    house.change(retention={"adopt": "Prune"})
    later(house, 5)
    assert adopted(house) == [ids[1]]


def test_what_the_rules_would_not_have_left_is_held_also_over_several_reconciliations():
    house = rebuilt(adopt="Prune", keepLast=25)
    ids = [stored(house, days) for days in range(-50, 0)]
    for _ in range(4):
        finish(house)
    assert adopted(house) == ids
    assert [each["spec"]["backupID"] for each in house.children() if each["spec"]["hold"]] == ids[:25]


def test_nothing_is_pruned_while_another_cluster_makes_backups_of_this_policy():
    house = rebuilt(adopt="Prune", keepLast=1)
    ids = [stored(house, -0.5)]
    house.settle()
    finish(house)
    for day in range(3):
        ids.append(stored(house, day + 0.5))
        run_daily(house, 1)
        finish(house)
    assert (adopted(house), applied(house)) == (ids, ("False", "AdoptedKept"))
    run_daily(house, 1)  # it has missed a run
    assert adopted(house) == []


def test_nothing_is_adopted_while_the_site_name_is_shared():
    house = rebuilt(adopt="Prune")
    status = {"conditions": [{"type": "SiteShared", "status": "True"}]}
    house.kube.put(f"{API}/backupbanks/main", {"metadata": {"name": "main"}, "status": status})
    stored(house, -1)
    house.settle()
    assert applied(house) == ("False", "SiteNameShared") and not house.children()


def test_a_backup_that_was_deleted_since_the_search_gets_no_object():
    house = rebuilt()
    gone = stored(house, -1)
    house.settle()
    house.store.put(layout.tombstone("a", gone), b"")
    house.change(retention={"adopt": "Keep"})
    later(house, 5)
    later(house, 5)
    assert not house.children() and applied(house) == ("True", "Applied")


def test_a_search_is_sliced_shared_and_not_repeated(monkeypatch):
    monkeypatch.setattr(owners, "MAX_SLICE_READS", 10)
    house = rebuilt()
    for days in range(-45, 0):
        stored(house, days, policy="nightly" if days % 2 else "second")
    house.put("second", retention={"keepLast": 3})

    def requests(seconds, *policies):
        house.clock.advance(seconds)
        house.store.requests.clear()
        for each in policies:
            house.reconcile(each)
        about = [key for _, key in house.store.requests if key.startswith("sites/")]
        return sum(key.endswith("/manifest") for key in about), len(about)

    assert requests(0, "nightly", "second", "nightly")[0] == 10
    assert applied(house) == ("Unknown", "SearchingBank")
    house.store.fail_next("LIST")
    assert requests(2, "nightly")[0] == 0 and applied(house) == ("False", "BankUnavailable")
    assert [requests(2, "second", "nightly")[0] for _ in range(4)] == [10, 10, 10, 5]
    counts = [house.policy(each)["status"]["earlierBackups"]["count"] for each in ("nightly", "second")]
    assert counts == [23, 22]
    assert requests(600, "nightly", "second") == (0, 0)
    assert requests(HOUR, "nightly", "second") == (0, 3)


def test_after_a_restart_backups_with_an_object_are_not_read():
    house = rebuilt(keepLast=9)
    run_daily(house, 3)
    house.context.owner_cache = type(house.context.owner_cache)()
    house.runs = PolicyReconciler(house.context, lambda: house.clock.now().timestamp())
    house.store.requests.clear()
    house.settle()
    assert len({key for _, key in house.store.requests if key.endswith("/manifest")}) == 1  # the proof of the RPO
    assert applied(house) == ("True", "Applied")


def test_one_slice_lists_a_limited_number_of_backups(monkeypatch):
    monkeypatch.setattr(owners, "MAX_SLICE_KEYS", 4)
    house, survey = rebuilt(), owners.OwnerScan(lambda name: "all")
    ids = [stored(house, days) for days in range(-10, 0)]
    for is_left in (True, True, False):
        survey.advance(house.context.open_bank().bank, ids[:9].__contains__, START)
        assert survey.is_reading is is_left
    assert [each.backup_id for each in survey.group("all")] == ids[9:]


def test_a_slow_listing_goes_on_where_it_ran_out_of_time():
    house, survey = rebuilt(), owners.OwnerScan(lambda name: "all")
    ids = [stored(house, days) for days in range(-10, 0)]

    def has_object_slowly(_):
        house.clock.advance(owners.SLICE_SECONDS / 4)
        return False

    for _ in range(10):
        if survey.as_of is None:
            survey.advance(house.context.open_bank().bank, has_object_slowly, START)
    assert [each.backup_id for each in survey.group("all")] == ids


def test_a_round_tries_only_some_unreadable_backups_again(monkeypatch):
    house, survey = rebuilt(), owners.OwnerScan(lambda name: name)
    for days in range(-10, 0):
        commit_record_body(house.store, key_at(START + days * DAY), b"unreadable")
    survey.advance(house.context.open_bank().bank, lambda _: False, START)
    monkeypatch.setattr(owners, "MAX_SLICE_READS", 3)
    house.store.requests.clear()
    for _ in range(2):
        survey.advance(house.context.open_bank().bank, lambda _: False, START)
    assert not survey.is_reading and len(survey.group("")) == 10
    read = {layout.first_copy(key) for verb, key in house.store.requests if verb == "GET" and "/seals/" in key}
    assert len(read) == 3


def test_a_late_run_takes_its_snapshot_even_while_the_store_is_down():
    house = rebuilt()
    later(house, 30 * HOUR)
    [raw] = house.children()

    def asked(created_at):
        raw["metadata"]["creationTimestamp"] = created_at.isoformat()
        return find_earlier_backup(house.context, house.context.open_bank().bank, raw, REQUEST, None)

    created_at = house.clock.now()
    house.store.fail_next("LIST")
    assert asked(created_at) is None
    later(house, 24 * HOUR)
    assert asked(created_at) is None  # it has waited until after the next run
    assert asked(house.clock.now()).refusal.reason == "RunIsOver"
    house.store.fail_next("LIST")
    with pytest.raises(Unavailable):
        asked(house.clock.now())


HOME = NamespaceIdentity("team", "new", START)
REQUEST = BackupRequest(volume_id=None, volume_name="db", backup_name="before-upgrade")
TAGGED = {"is_tagged": True, "namespace": "team", "namespace_uid": "old"}


@pytest.mark.parametrize(
    ("backups", "is_certain"),
    [
        ([(-1, TAGGED)], True),
        ([(-1, TAGGED | {"volume_name": "web"})], False),
        ([(-1, {"namespace": "team"})], True),
        ([(-1, {})], False),
        ([(-1, {"volume_name": "web"})], None),
        ([(-1, TAGGED | {"namespace": "other"})], None),
        ([(1, TAGGED)], None),  # of another cluster that lives
        ([(-1, TAGGED), (1, TAGGED | {"namespace_uid": "new"})], None),
        ([(-1, TAGGED | {"namespace_uid": "new"})], None),  # the clocks differ
        ([(-1, {}), (1, {})], None),
    ],
)
def test_which_backup_an_object_from_git_may_mean(backups, is_certain):
    def made(hours, fields):
        at = START + timedelta(hours=hours)
        return BackupProvenance(
            key_at(at).backup_id, volume_id(1), at, at, "before-upgrade", **{"volume_name": "db"} | fields
        )

    found = find_predecessor(HOME, "before-upgrade", REQUEST, [made(*each) for each in backups])
    assert (found and found.is_certain) == is_certain


def from_git(house, **metadata):
    """What a new VolumeBackup before-upgrade is told, in a namespace that was created at START."""
    metadata |= {"namespace": "team", "name": "before-upgrade", "uid": "object"}
    raw = {"metadata": metadata | {"creationTimestamp": house.clock.now().isoformat()}}
    request = BackupRequest(volume_id=volume_id(1), volume_name=None, backup_name="before-upgrade")
    return find_earlier_backup(
        house.context, house.context.open_bank().bank, raw, request, NamespaceIdentity("team", volume_id(9), START)
    )


@pytest.mark.parametrize(
    "applied",
    [
        {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": "{}"}},
        {"managedFields": [{"operation": "Apply"}]},
    ],
)
def test_a_generated_name_waits_for_no_search_unless_it_was_exported(applied):
    house = rebuilt()
    old = stored(house, -1, name="before-upgrade")
    house.store.requests.clear()
    assert from_git(house, generateName="before-") is None and not house.store.requests
    assert from_git(house, generateName="before-", **applied).backup_id == old


def test_long_after_a_rebuild_an_old_backup_does_not_pass_for_a_new_one():
    house = rebuilt()
    stored(house, -1, name="before-upgrade")
    house.clock.advance(25 * HOUR)
    assert from_git(house).refusal.reason == "EarlierBackupExists"


def test_a_late_run_takes_its_snapshot_although_its_policy_is_gone():
    house = rebuilt()
    later(house, 30 * HOUR)
    [raw] = house.children()
    raw["metadata"]["creationTimestamp"] = house.clock.now().isoformat()
    del house.kube.objects[f"{API}/volumebackuppolicies/nightly"]
    assert find_earlier_backup(house.context, house.context.open_bank().bank, raw, REQUEST, None) is None
