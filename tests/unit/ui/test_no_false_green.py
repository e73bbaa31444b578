"""Tests that nothing on the page is green that depends on a stopped operator or a refused key."""

import copy

import pytest

from cinderbank.api.bank_status import SYNC_ANNOTATION
from cinderbank.client.volumes.objects import to_cached_object
from cinderbank.client.volumes.pvcs import Surroundings
from cinderbank.ui.lists import build_lists
from tests.ui.samples import (
    NOW,
    ago,
    backup,
    bank,
    listed,
    made,
    policy,
    sample,
    standby,
    team_bank,
    verdict,
    volume_id,
)

MINUTE = 1 / 60
BADGES = ("volumes", "backups", "policies", "standbys", "banks", "clusterBanks")


def lists(*objects, operators=()):
    items = map(to_cached_object, copy.deepcopy(objects))
    return build_lists(items, NOW.timestamp(), Surroundings(operators=operators))


def green(found):
    return {name for name in BADGES if any(row["severity"] == "good" for row in found.rows[name])}


def reasons(found):
    return {row["reason"] for row in found.rows["problems"]}


def written(raw, *, spec=None, status=None):
    """With the times, in minutes before now, that the API server records for the last writes."""
    entries = [{"time": ago(spec * MINUTE)}] if spec is not None else []
    if status is not None:
        entries.append({"time": ago(status * MINUTE), "subresource": "status"})
    return raw | {"metadata": raw["metadata"] | {"managedFields": entries}}


def main(validated_minutes=4, **status):
    return bank(lastValidationTime=ago(validated_minutes * MINUTE), **status)


def nightly():
    return policy({"db": 2}, unprotected={"count": 0})


def run_now(minutes):
    raw = written(nightly(), spec=minutes, status=60)
    raw["metadata"]["generation"] = 2
    return raw


def asked_to_sync(minutes):
    raw = written(main(catalog={"observedRequest": "earlier"}), spec=minutes, status=4)
    raw["metadata"]["annotations"] = {SYNC_ANNOTATION: "now"}
    return raw


def deployment(ready, minutes):
    spec = {"template": {"spec": {"containers": [{}]}}}
    raw = {"metadata": {"namespace": "system", "name": "operator"}, "spec": spec, "status": {"readyReplicas": ready}}
    return written(raw, status=minutes)


def waiting(reason):
    return backup("other", 2 * MINUTE, fault=reason, phase="Pending", policy="")


def retention_refused(minutes, reason="BankCredentialsRefused"):
    raw = nightly()
    condition = {"type": "RetentionApplied", "status": "False", "reason": reason, "message": "refused"}
    raw["status"]["conditions"].append(condition | {"lastTransitionTime": ago(minutes * MINUTE)})
    return raw


REST = made("db", 2), standby("oslo", 3)
ALL = {"volumes", "backups", "policies", "standbys", "banks"}
CASES = {
    "all is well": (ALL, set(), main(), nightly()),
    "the validation is overdue": (set(), {"NotSeen"}, main(25), nightly()),
    "a backup has no status": (set(), {"NotSeen"}, main(), nightly(), backup("other", MINUTE) | {"status": {}}),
    "Run now has no reaction": (set(), {"NotSeen"}, main(), run_now(1)),
    "Run now was just chosen": (ALL - {"policies"}, set(), main(), run_now(0.1)),
    "the operator has worked since Run now": (ALL - {"policies"}, set(), main(0.5), run_now(1)),
    "a sync has no reaction": (set(), {"NotSeen"}, asked_to_sync(2), nightly()),
    "a sync takes a while": (ALL, set(), asked_to_sync(0.8), nightly()),
    "a backup meets a refused S3 key": (set(), {"BankCredentialsRefused"}, main(), nightly(), waiting("BankCredentialsRefused")),
    "retention meets a refused S3 key": (set(), {"BankCredentialsRefused"}, main(), retention_refused(1)),
    "the key was validated since": (ALL - {"policies"}, {"BankCredentialsRefused"}, main(), retention_refused(9)),
    "retention only may not delete": (ALL - {"policies"}, {"BankAccessDenied"}, main(), retention_refused(1, "BankAccessDenied")),
    "a backup meets refused cloud credentials": (
        {"backups", "banks"}, {"AuthenticationFailed"}, main(), nightly(), waiting("AuthenticationFailed"),
    ),
}  # fmt: skip


@pytest.mark.parametrize("case", CASES)
def test_what_stays_green(case):
    stays, problems, *objects = CASES[case]
    found = lists(*objects, *REST)
    assert (green(found), reasons(found)) == (stays, problems)
    assert found.counts["protected"] == ("volumes" in stays)


@pytest.mark.parametrize(
    ("operator", "stays"),
    [(deployment(1, 2), ALL), (deployment(0, 2), set()), (deployment(0, 9), ALL)],
    ids=["ready", "scaled to zero", "another one has validated the bank since"],
)
def test_a_deployment_without_a_ready_pod(operator, stays):
    found = lists(main(), nightly(), *REST, operators=[operator])
    assert (green(found), reasons(found)) == (stays, set() if stays else {"NotSeen"})


def test_a_second_run_now_does_not_make_the_wait_look_new():
    first = to_cached_object(run_now(5))
    assert to_cached_object(run_now(0), first).requested_at == first.requested_at == NOW.timestamp() - 300
    answered = written(run_now(0), spec=0, status=1)
    assert to_cached_object(answered, first).requested_at == NOW.timestamp()


def test_a_full_bank_can_still_be_restored_from():
    full = sample("BackupBank", "main", 999, bank()["spec"], {}, "BankFull")
    assert green(lists(full, nightly(), made("db", 2))) == {"backups"}


@pytest.mark.parametrize("evidence", [waiting("BankCredentialsRefused"), run_now(1)], ids=["key", "operator"])
def test_the_bank_of_the_cluster_depends_on_what_its_namespaces_find(evidence):
    parent = sample("ClusterBackupBank", "main", 999, {}, {"lastCheckTime": ago(3 * MINUTE)})
    parent["metadata"]["namespace"] = ""
    objects = parent, team_bank(verdict("db"), validated_hours=4 * MINUTE), made("db", 2, pvc="db")
    assert green(lists(*objects)) == {"volumes", "backups", "banks", "clusterBanks"}
    assert green(lists(*objects, evidence)) == set()


def test_a_namespace_without_a_policy_has_a_problem_unless_it_only_restores():
    assert reasons(lists(main())) == {"NoPolicy"}
    read_only = main()
    read_only["spec"]["accessMode"] = "ReadOnly"
    assert reasons(lists(read_only)) == reasons(lists(main(), standby("oslo", 3))) == set()


def test_a_new_policy_counts_the_backup_that_protects_its_volume():
    found = lists(main(), policy({"db": None, "logs": None}, volumesCovered=0), backup("db", 2, policy=""))
    assert [(row["covered"], row["selected"]) for row in found.rows["policies"]] == [(1, 2)]
    assert found.counts["protected"] == 1


def test_each_tile_lists_the_volumes_that_it_counts():
    both = policy({"db": 2}, unprotected={"count": 2, "volumes": listed({"logs": None, "tmp": None})})
    found = lists(main(), both, made("db", 2))
    for tile, names in {"protected": {"db"}, "atRisk": {"logs", "tmp"}, "otherSites": set()}.items():
        page = found.page("volumes", "", 0, 9, only=tile)
        assert ({row["volume"] for row in page["rows"]}, page["total"]) == (names, found.counts[tile])


def test_two_restored_volumes_of_one_name_show_the_dates_of_their_data():
    copies = [{"volumeID": volume_id(each), "name": "db-restored"} for each in ("first", "second")]
    restores = [
        sample("VolumeRestore", name, 1, {"target": {"name": "db-restored"}}, {"phase": "Completed"})
        for name in ("first", "second")
    ]
    for restore, hours in zip(restores, (26, 2), strict=True):
        restore["status"] |= {"volumeID": volume_id(restore["metadata"]["name"]), "snapshotTime": ago(hours)}
    found = lists(main(), policy({}, unprotected={"count": 2, "volumes": copies}), *restores)
    ages = {row["volumeID"]: (NOW.timestamp() - row["dataAt"]) / 3600 for row in found.rows["volumes"]}
    assert ages == {volume_id("first"): 26, volume_id("second"): 2}
