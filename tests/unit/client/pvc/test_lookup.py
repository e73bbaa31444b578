"""Which claims a command means, and which run it takes their backups from."""

from datetime import UTC, datetime, timedelta

import pytest

from cinderbank import lineage
from cinderbank.bank.catalog.selector import Point
from cinderbank.cli import main
from cinderbank.cli.retry import spec_alone
from cinderbank.client.pvc.disaster_recovery import find_bank_pvcs, pvcs_never_seen_bound, with_doubts
from cinderbank.client.pvc.lookup import pvcs_of_stateful_set, require_template_size
from cinderbank.client.restore import common_run
from cinderbank.client.restore.dry_run import PlannedRestore
from cinderbank.errors import InvalidSpec
from cinderbank.facts import PointKey
from cinderbank.policy.volume_selection import child_name
from cinderbank.ports.bank import UnreadableBackup

START = datetime(2027, 1, 1, tzinfo=UTC)
A, B = "0f6c2d7e-6d3e-4a52-9d6c-0a4e5b1f7c11", "1a2b3c4d-6d3e-4a52-9d6c-0a4e5b1f7c11"
HOUR = 3600


def planned(claim, second, run, site="a"):
    at = (START + timedelta(seconds=second)).isoformat()
    status = {
        "conditions": [{"type": "Ready", "status": "True"}],
        "resolved": {"site": site, "backupID": f"{claim}@{second}", "snapshotTime": at},
        "plan": {"run": run},
    }
    return PlannedRestore(claim, {"kind": "VolumeRestore", "metadata": {}, "spec": {}, "status": status})


class Bank:
    """Answers as dry runs do. Each claim has its backups as {second: run}."""

    def __init__(self, **claims):
        self.claims, self.rounds = claims, 0

    def plan(self, times):
        self.rounds += 1
        return [self._newest(claim, until) for claim, until in times.items()]

    def _newest(self, claim, until):
        seconds = [each for each in self.claims[claim] if not until or START + timedelta(seconds=each) <= until]
        if seconds:
            return planned(claim, max(seconds), self.claims[claim][max(seconds)])
        failed = {"conditions": [{"type": "Ready", "status": "False", "reason": "NoBackupFits"}]}
        return PlannedRestore(claim, {"kind": "VolumeRestore", "metadata": {}, "spec": {}, "status": failed})

    def choose(self):
        return common_run.of_one_run(self.plan(dict.fromkeys(self.claims)), self.plan)


@pytest.mark.parametrize(
    ("a", "b", "expected"),
    [
        ({0: "p/1", 100: "p/2"}, {1: "p/1", 101: "p/2"}, "a@100 b@101"),
        ({0: "p/1", 100: "p/2"}, {1: "p/1"}, "a@0 b@1"),
        ({0: "p/1", 100: "p/2"}, {1: "p/1", 160: "p/repeat"}, "a@0 b@1"),
        ({0: "p/1", 100: "p/2", 160: "p/repeat"}, {1: "p/1", 161: "p/repeat"}, "a@160 b@161"),
        ({0: "p/1", 100: "p/2", 300: "p/4"}, {1: "p/1", 200: "p/3", 400: "p/5"}, "a@0 b@1"),
        ({0: "p/1", 100: "p/2", 105: None}, {1: "p/1", 110: "p/2"}, "a@100 b@110"),
        ({0: "p/1", 100: "batch/x"}, {1: "p/1", 9000: "batch/x"}, "a@100 b@9000"),
        ({hour * HOUR: f"p/{hour}" for hour in range(500)}, {1: "p/0"}, "a@0 b@1"),
    ],
    ids=["newest", "failed", "repeated alone", "repeated whole", "in turns", "one between", "by hand", "long ago"],
)
def test_the_newest_run_with_every_claim_is_taken(a, b, expected):
    bank = Bank(a=a, b=b)
    found = bank.choose()
    assert " ".join(each.resolved.backup_id for each in found) == expected
    for each, backups in zip(found, (a, b), strict=True):
        newest = f"{each.label}@{max(backups)}"
        assert [newest in text for text in each.warnings] == [True] * (each.resolved.backup_id != newest)


def test_a_run_that_is_found_in_the_last_step_counts():
    steps = {second: f"q/{second}" for second in range(10, 9 + common_run.MOST_STEPS + 1)}
    assert [each.resolved.backup_id for each in Bank(a={0: "p/1", **steps}, b={1: "p/1"}).choose()] == ["a@0", "b@1"]


@pytest.mark.parametrize("runs", [(None, None), ("p/1", "q/1")])
def test_without_a_common_run_the_claims_and_the_way_out_are_named(runs):
    with pytest.raises(InvalidSpec, match=r"data of 2027.*wal of 2027.*--mixed-runs") as caught:
        Bank(data={0: runs[0]}, wal={1: runs[1]}).choose()
    assert caught.value.reason == "NoCommonRun" and "not complete" not in caught.value.message


def test_a_search_that_is_cut_short_says_so():
    bank = Bank(a={n * 10: f"p/{n}" for n in range(99)}, b={n * 10 + 5: f"q/{n}" for n in range(99)})
    with pytest.raises(InvalidSpec, match=r"not complete.*--as-of"):
        bank.choose()
    assert bank.rounds == common_run.MOST_STEPS + 1


def test_idle_claims_join_the_run_but_do_not_choose_it():
    bank = Bank(later={0: "p/1", 500: "p/2"}, earlier={-500: "p/0"}, same={2: "p/1"}, never={})
    found = common_run.in_same_run([planned("a", 1, "p/1")], bank.plan(dict.fromkeys(bank.claims)), bank.plan)
    assert [each.resolved.backup_id for each in found] == ["later@0", "same@2"]


def test_a_run_is_known_by_the_bank_alone():
    first, other = (child_name("db", each, START) for each in (A, B))
    later, long = child_name("db", A, START + timedelta(days=1)), "x" * 60
    in_set = lineage.run_id_from_tags({lineage.SET_TAG: first}, "named by the template")
    assert lineage.run_id_from_tags({}, first) == lineage.run_id_from_tags({}, other) == in_set == "db/20270101000000"
    assert lineage.run_id_from_tags({}, later) != in_set != lineage.run_id_from_tags({}, child_name("web", A, START))
    assert lineage.run_id_from_tags({}, child_name(long, A, START)) == lineage.run_id_from_tags(
        {}, child_name(long, B, START)
    )
    assert lineage.run_id_from_tags({}, "before-upgrade") is None
    assert lineage.run_id_from_tags({lineage.SET_TAG: "shop-1"}, "a") == "set/shop-1"


def test_a_retried_backup_does_not_complete_the_run_of_its_command():
    failed = {"kind": "VolumeBackup", "metadata": {}, "spec": {"tags": {lineage.BATCH_TAG: "x", "why": "upgrade"}}}
    assert spec_alone(failed) == {"tags": {"why": "upgrade"}}
    assert spec_alone({**failed, "spec": {"cancel": True}}) == {}


@pytest.mark.parametrize(
    ("spec", "names", "idle"),
    [
        ({"replicas": 2}, "0 1 2 10", "2 10"),
        ({"replicas": 0}, "0 2 10", ""),
        ({}, "0 2 10", "2 10"),
        ({"replicas": 2, "ordinals": {"start": 2}}, "0 2 3 10", "0 10"),
    ],
)
def test_the_claims_of_a_stateful_set(spec, names, idle):
    found = {"metadata": {"name": "db"}, "spec": {**spec, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}}
    others = ["data-db-extra-0", "data-db-1-0", "data-db-01", "data-db-", "wal-db-0", "data-db"]
    selected = pvcs_of_stateful_set(found, ["data-db-10", "data-db-0", "data-db-2", *others])
    assert selected.names == [f"data-db-{each}" for each in names.split()]
    assert selected.idle == {f"data-db-{each}" for each in idle.split()}


def test_a_template_that_asks_for_more_than_the_restored_volume_is_refused():
    template = {"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": "1500Mi"}}}}
    selected = pvcs_of_stateful_set({"metadata": {"name": "db"}, "spec": {"volumeClaimTemplates": [template]}}, [])
    require_template_size(selected, {"data-db-0": 2})
    with pytest.raises(InvalidSpec, match="Add --size-gib 2"):
        require_template_size(selected, {"data-db-0": 1})


def point(volume, claim="", **more):
    tags = dict(zip((lineage.PVC_NAMESPACE_TAG, lineage.PVC_NAME_TAG), claim.split("/"), strict=False))
    return Point(PointKey("a", f"of-{volume}", volume), START, tags=tags if claim else {}, **more)


def test_each_claim_of_a_bank_counts_once_under_its_new_namespace():
    locked = point("7", unreadable=UnreadableBackup("BankKeyMissing", "no key"))
    claims = ("shop/data", "shop/data", "new/data", "blog/files", "wiki/files", "")
    points = [*(point(str(number), each) for number, each in enumerate(claims)), locked, point("8", "a/Not A Name")]
    found = find_bank_pvcs(points, {"shop": "new", "blog": "web", "wiki": "web"})
    assert found.claims == {"new": {"data": ["shop"]}, "web": {"files": ["blog", "wiki"]}}
    assert {each.key.volume_id for each in found.without_claim} == {"5", "8"} and found.unreadable == [locked]


def test_a_retained_volume_alone_does_not_prove_its_claim():
    def retained(name):
        metadata = {lineage.CSI_PVC_NAMESPACE: "shop", lineage.CSI_PVC_NAME: name}
        return Point(PointKey("a", "1", name), START, tags={lineage.UNBOUND_TAG: "true"}, metadata=metadata)

    assert pvcs_never_seen_bound([retained("gone"), retained("data"), point("2", "shop/data"), point("3")]) == {
        ("shop", "gone")
    }


def test_old_claims_and_different_runs_of_one_policy_are_pointed_out():
    plans = [
        planned("gone", 0, "db/0"),
        planned("data", 99 * HOUR, "db/9"),
        planned("wal", 98 * HOUR, "db/8"),
        planned("files", 90 * HOUR, "web/1"),
    ]
    found = {each.label: [it.reason for it in each.noted] for each in with_doubts(plans, {})}
    differ = ["BackupsOfDifferentRuns"]
    assert found == {"gone": ["ClaimMayBeGone"], "data": differ, "wal": differ, "files": []}
    [alone] = with_doubts(plans[:1], {"a": START + timedelta(days=9)})
    assert "216 hours" in alone.warnings[0]


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--replace", "a rollback needs --pvc NAME"),
        ("db --replace", "PVCs, not for 'db'"),
        ("--statefulset db", "--statefulset needs --replace or --undo"),
        ("--statefulset db -l a=b --replace", "cannot be combined with --selector"),
        ("--all --claim a --replace", "cannot be combined with --all"),
        ("--claim a --undo --as-of today", "--undo cannot be combined with --as-of"),
        ("--undo", "either one restore/NAME"),
        ("--undo backup/a", "either one restore/NAME"),
        ("--undo restore/a --claim b", "either one restore/NAME"),
        ("--claims", "--claims needs --all"),
        ("--all -A", "--all-namespaces needs --all-pvcs"),
        ("--all --claims -A -n shop", "cannot be combined with --namespace"),
        ("db --map-namespace a=b", "--map-namespace needs --pvc"),
        ("db --map-type a=b --map-type a=c", "gives 'a' two new names"),
        ("--claim a --replace --set source.bank.backupID=x", "--set source.bank.backupID cannot"),
        ("--claim a --replace --bank bank.yaml", "a rollback needs a cluster"),
        ("--undo restore/a --bank bank.yaml", "--undo needs a cluster"),
        ("--all --claims --cloud paris", "--all-pvcs needs a cluster"),
    ],
)
def test_options_that_do_not_go_together_are_refused_before_any_request(words, message, capsys, tmp_path):
    assert main(["restore", *words.split(), "--kubeconfig", str(tmp_path / "none")]) == 64
    assert message in capsys.readouterr().err
