"""Which PVCs a command means, and which run it takes their backups from."""

from datetime import UTC, datetime, timedelta

import pytest

from cinderbank import lineage
from cinderbank.bank.catalog.backup import Backup
from cinderbank.cli import main
from cinderbank.client.dry_runs import read_check
from cinderbank.client.pvc.disaster_recovery import find_bank_pvcs, pvcs_never_seen_bound, with_source_warnings
from cinderbank.client.pvc.lookup import pvcs_of_stateful_set, require_template_size
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.retry import retry_spec
from cinderbank.errors import InvalidSpec
from cinderbank.facts import PointKey
from cinderbank.policy.volume_selection import child_name
from cinderbank.ports.bank import UnreadableBackup

START = datetime(2027, 1, 1, tzinfo=UTC)
A, B = "0f6c2d7e-6d3e-4a52-9d6c-0a4e5b1f7c11", "1a2b3c4d-6d3e-4a52-9d6c-0a4e5b1f7c11"
HOUR = 3600


def planned(pvc, second, run, site="a"):
    at = (START + timedelta(seconds=second)).isoformat()
    status = {
        "conditions": [{"type": "Ready", "status": "True"}],
        "resolved": {"site": site, "backupID": f"{pvc}@{second}", "snapshotTime": at},
        "plan": {"run": run},
    }
    return PlannedRestore(pvc, {}).with_check(
        read_check({"kind": "VolumeRestore", "metadata": {}, "spec": {}, "status": status})
    )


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
    assert retry_spec(failed) == {"tags": {"why": "upgrade"}}
    assert retry_spec({**failed, "spec": {"cancel": True}}) == {}


@pytest.mark.parametrize(
    ("spec", "names", "idle"),
    [
        ({"replicas": 2}, "0 1 2 10", "2 10"),
        ({"replicas": 0}, "0 2 10", ""),
        ({}, "0 2 10", "2 10"),
        ({"replicas": 2, "ordinals": {"start": 2}}, "0 2 3 10", "0 10"),
    ],
)
def test_the_pvcs_of_a_stateful_set(spec, names, idle):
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


def point(volume, pvc="", **more):
    tags = dict(zip((lineage.PVC_NAMESPACE_TAG, lineage.PVC_NAME_TAG), pvc.split("/"), strict=False))
    return Backup(key=PointKey("a", f"of-{volume}", volume), at=START, tags=tags if pvc else {}, **more)


def test_each_pvc_of_a_bank_counts_once_under_its_new_namespace():
    locked = point("7", unreadable=UnreadableBackup("BankKeyMissing", "no key"))
    pvcs = ("shop/data", "shop/data", "new/data", "blog/files", "wiki/files", "")
    points = [*(point(str(number), each) for number, each in enumerate(pvcs)), locked, point("8", "a/Not A Name")]
    found = find_bank_pvcs(points, {"shop": "new", "blog": "web", "wiki": "web"})
    assert found.pvcs == {"new": {"data": ["shop"]}, "web": {"files": ["blog", "wiki"]}}
    assert {each.key.volume_id for each in found.without_pvc} == {"5", "8"} and found.unreadable == [locked]


def test_a_retained_volume_alone_does_not_prove_its_pvc():
    def retained(name):
        metadata = {lineage.CSI_PVC_NAMESPACE: "shop", lineage.CSI_PVC_NAME: name}
        return Backup(key=PointKey("a", "1", name), at=START, tags={lineage.UNBOUND_TAG: "true"}, metadata=metadata)

    assert pvcs_never_seen_bound([retained("gone"), retained("data"), point("2", "shop/data"), point("3")]) == {
        ("shop", "gone")
    }


def test_old_pvcs_are_pointed_out():
    plans = [
        planned("gone", 0, "db/0"),
        planned("data", 99 * HOUR, "db/9"),
        planned("wal", 98 * HOUR, "db/8"),
        planned("files", 90 * HOUR, "web/1"),
    ]
    found = {each.label: [it.reason for it in each.noted] for each in with_source_warnings(plans, {})}
    assert found == {"gone": ["ClaimMayBeGone"], "data": [], "wal": [], "files": []}
    [alone] = with_source_warnings(plans[:1], {"a": START + timedelta(days=9)})
    assert "216 hours" in alone.warnings[0]


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("", "name what to restore"),
        ("db --all-volumes", "not both"),
        ("db --all-pvcs", "PVCs, not for 'db'"),
        ("--all-pvcs --name a", "--all-pvcs cannot be combined with --name"),
        ("--reserve", "--reserve needs --pvc"),
        ("--all-volumes --pvc a --reserve", "--reserve cannot be combined with --all-volumes"),
        ("--all-volumes -A", "--all-namespaces needs --all-pvcs"),
        ("--all-volumes --skip-retired", "--skip-retired needs --all-pvcs"),
        ("--all-pvcs -A -n shop", "cannot be combined with --namespace"),
        ("--all-pvcs --cluster-bank a", "--cluster-bank needs --all-pvcs, --all-namespaces"),
        ("--all-pvcs -A --cluster-bank a --bank b", "--cluster-bank cannot be combined with --bank"),
        ("db --flavor a", "--flavor needs --server"),
        ("--server a --mixed-runs", "--mixed-runs cannot be combined with --server"),
        ("db --map-namespace a=b", "--map-namespace needs --pvc"),
        ("db --map-type a=b --map-type a=c", "gives 'a' two new names"),
        ("--pvc a --reserve --set source.bank.backupID=x", "--set source.bank.backupID cannot"),
        ("--all-pvcs --os-cloud paris", "--all-pvcs needs a cluster"),
    ],
)
def test_options_that_do_not_go_together_are_refused_before_any_request(words, message, capsys, tmp_path):
    assert main(["restore", *words.split(), "--kubeconfig", str(tmp_path / "none")]) == 64
    assert message in capsys.readouterr().err
