"""`get volumes -A` and `get pvc` against an API server on loopback. tests/simulation/scenarios/test_pvc_overview.py has the operator."""

import json
import re
from contextlib import contextmanager
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.kube.paths import object_path
from tests.fakes.kube_server import WatchedKube, serving
from tests.ui.pvc_samples import bound, moved, operator, path_of, protected_namespace, pvc, team_policy
from tests.ui.samples import backup, bank, drill, failback, made, policy, team_bank, verdict, volume_id

pytestmark = pytest.mark.usefixtures("bank_file")


@contextmanager
def cluster_with(objects):
    kube = WatchedKube()
    kube.objects = {path_of(raw): raw for raw in objects}
    with serving(kube) as kubeconfig:
        Path("kubeconfig").write_text(json.dumps(kubeconfig))
        yield kube


@pytest.fixture
def run(capsys):
    def command(words, code=0):
        returned = cli.main([*words.split(), "--kubeconfig", "kubeconfig"])
        output = capsys.readouterr()
        assert returned == code, output
        return output

    return command


@pytest.fixture
def kube():
    newest = made("db-3", 2, pvc="db")
    reports = verdict("db", volumeID=volume_id("db-3")), verdict("logs", "TooOld"), verdict("cache", "Excluded")
    objects = [
        team_bank(*reports),
        team_policy({"db-3": 2, "logs": 50}),
        *failback("db"),
        newest,
        drill(newest),
        made("logs", 50, pvc="logs"),
        *bound("db", "db-3", labels={"app": "db"}),
        *bound("logs"),
        *bound("cache"),
        pvc("waiting", phase="Pending"),
        *moved("ops", bank(), policy({"files": 3}), backup("files", 3)),
        operator(1),
    ]
    with cluster_with(objects) as found:
        yield found


def rows_of(output):
    return {row["claim"] or row["name"]: row for row in json.loads(output.out)["volumes"]}


def test_the_table_has_one_row_for_each_pvc(kube, run):
    heading, *lines = run("get pvc -A").out.splitlines()
    assert heading.split()[:6] == ["NAMESPACE", "PVC", "PROTECTION", "LAST-BACKUP", "LAST-DRILL", "SIZE"]
    assert [line.split()[:3] for line in lines] == [
        ["shop", "cache", "Excluded"],
        ["shop", "db", "Protected"],
        ["shop", "logs", "TooOld"],
        ["shop", "waiting", "Unbound"],
    ]
    assert re.search(r"Z +Passed \S+ \S+ +2\S* GiB +nightly +2$", lines[1])
    assert volume_id("db-3") in run("get pvc -A -o wide").out


def test_the_json_has_everything(kube, run):
    rows = rows_of(run("get volumes -A -o json"))
    assert list(rows) == ["shop/cache", "shop/db", "shop/logs", "shop/waiting", "files"]
    row = rows["shop/db"]
    assert (row["namespace"], row["pvc"], row["volumeID"], row["sizeBytes"]) == (
        "shop",
        "db",
        volume_id("db-3"),
        2 << 30,
    )
    assert row["lastDrill"]["backupID"] == row["backupID"] and row["lastDrill"]["result"] == "Passed"
    assert {(each["name"], each["protection"]) for each in row["otherVolumes"]} == {
        ("db-1", "Replaced"),
        ("db-2", "Replaced"),
    }
    assert (rows["files"]["namespace"], rows["files"]["protection"], rows["files"]["bank"]) == (
        "ops",
        "Protected",
        "main",
    )
    manual = (Path(__file__).parents[3] / "docs/reference/volumes.md").read_text()
    assert all(f"`{name}`" in manual for name in (*row, *row["lastDrill"]))


@pytest.mark.parametrize(
    ("words", "names"),
    [
        ("volumes -A --problems", ["shop/logs"]),
        ("volumes -A db", ["shop/db"]),
        ("volumes -A -l app=db", ["shop/db"]),
        ("volumes -n shop", ["shop/cache", "shop/db", "shop/logs", "shop/waiting"]),
        ("pvc/db -n shop", ["shop/db"]),
        ("pvcs -A --exclude shop/* ", []),
        ("pvc -n ops", []),
    ],
)
def test_rows_are_selected(kube, run, words, names):
    assert list(rows_of(run(f"get {words} -o json"))) == names


def test_an_earlier_volume_is_found_by_its_id(kube, run):
    [row] = rows_of(run(f"get volumes -n shop {volume_id('db-1')} -o json")).values()
    assert (row["name"], row["status"], row["pvc"]) == ("db-1", "not bound", "")


def test_the_age_is_checked(kube, run):
    output = run("get volumes -A --max-age 26h -o json", 1)
    overdue = {name: row["overdue"] for name, row in rows_of(output).items()}
    assert overdue == {"shop/cache": None, "shop/db": False, "shop/logs": True, "shop/waiting": None, "files": False}
    assert [each["name"] for each in json.loads(output.out)["problems"]] == [f"volume/{volume_id('logs')}"]
    assert "3 checked, 0 overdue" in run("get volumes -A --max-age 3d").err
    assert "PVC shop/cache" in run("get pvc -A cache --max-age 3d", 1).err
    lost = pvc("lost", phase="Lost")
    kube.put(path_of(lost), lost)
    assert "PVC shop/lost" in run("get pvc -A --max-age 3d", 1).err
    run("get pvc -A --max-age 3d --exclude lost")


def test_a_stopped_operator_or_a_refused_key_fails_the_check(kube, run):
    kube.put(path_of(operator(0)), operator(0))
    output = run("get volumes -A")
    assert "Protected" not in output.out and output.err.count("No Pod of the operator is ready") == 1
    assert run("get volumes -A --max-age 3d", 1).err.count("Problem: No Pod") == 1
    for raw in (operator(1), backup("logs", 0.1, fault="BankCredentialsRefused", text="no such key", phase="Pending")):
        kube.put(path_of(raw), raw)
    assert "no such key" in run("get pvc -n shop --max-age 3d", 1).err
    assert "BankNotReady: shop/db" in run("get -n shop").out


def test_what_is_not_known_is_said(kube, run):
    kube.refused_plurals = dict.fromkeys(("persistentvolumes", "deployments", "clusterbackupbanks"), 403)
    assert rows_of(run("get pvc -A -o json"))["shop/db"]["protection"] == "Protected"
    del kube.objects[object_path("VolumeBackupPolicy", "ops", "nightly")]
    assert "unknown in namespace ops" in run("get volumes -A").err
    assert "incomplete" in run("get volumes -A --max-age 3d", 1).err
    run("get pvc -A --max-age 3d")
    kube.refused_plurals["volumerestores"] = 403
    assert re.search("Protected .*Z +unknown", run("get pvc -A").out)
    del kube.refused_plurals["volumerestores"]
    kube.refused_plurals["persistentvolumeclaims"] = 403
    output = run("get pvc -A -o json", 1)
    assert "shop/db" in rows_of(output) and [each["name"] for each in json.loads(output.out)["unknown"]] == ["pvcs"]


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("get disks", "cbank, volume, pvc"),
        ("get volumes -A --bank ./bank", "read only the cluster"),
        ("get pvc --os-cloud x", "read only the cluster"),
    ],
)
def test_bad_input_is_explained(kube, run, words, said):
    assert said in run(words, 64).err


def test_a_bank_selects_the_last_backup(kube, run):
    assert "no BackupBank 'absent'" in run("get pvc -A --bank absent", 66).err
    copies = bank()
    copies["metadata"]["name"] = "copies"
    kube.put(path_of(copies), copies)
    rows = rows_of(run("get pvc -A --bank copies -o json"))
    assert (rows["shop/db"]["protection"], rows["shop/db"]["newestAt"]) == ("Protected", None)
    run("get pvc -A db --bank copies --max-age 3d", 1)


def test_the_requests_grow_neither_with_the_pvcs_nor_with_the_namespaces(run):
    requests = []
    for namespace_count, pvc_count in ((1, 1), (50, 20)):  # the second is more than a page of each kind
        objects = [operator(1)]
        for number in range(namespace_count):
            objects += protected_namespace(f"team-{number}", pvc_count)
        with cluster_with(objects) as kube:
            rows = rows_of(run("get volumes -A --max-age 26h -o json"))
        assert [row["protection"] for row in rows.values()] == ["Protected"] * namespace_count * pvc_count
        requests.append(kube.requests)
    assert requests[0] == requests[1] and len(requests[0]) == len(set(requests[0]))
