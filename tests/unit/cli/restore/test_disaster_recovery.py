"""`restore --all-pvcs` lets the sync begin only if no PVC is missed, and each has the data that was asked for."""

import json
import threading

import pytest

from cinderbank import lineage
from cinderbank.api.recovery_point import BANK_LABEL
from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.command import parse
from cinderbank.cli.restore.command import restore
from cinderbank.cli.restore.reserve import reserve
from cinderbank.client.cluster import Cluster
from cinderbank.kube.paths import kind_path, object_path, persistent_volume_path, pvc_path
from cinderbank.runs.intents import RESTORE_TAG, persistent_volume_name
from cinderbank.text.mappings import deep_merge
from tests.fakes.kube import FakeKube
from tests.ui import samples


class TwoNamespaces(FakeKube):
    def list_all(self, path, labels="", field_selector=""):
        group, _, plural = path.rpartition("/")
        paths = [path] if "/namespaces/" in path else [f"{group}/namespaces/{it}/{plural}" for it in ("spare", "team")]
        for each in paths:
            yield from super().list_all(each, labels, field_selector)


class Rebuilt:
    """The bank `main` of namespace team has the PVC `data`, for which a volume of one hour ago is reserved."""

    def __init__(self):
        self.kube = TwoNamespaces()
        self.bank("team", "main", "data")
        self.reserved("data")

    def put(self, namespace, raw, **changes):
        raw = deep_merge(deep_merge(raw, changes), {"metadata": {"namespace": namespace}})
        self.kube.put(object_path(raw["kind"], namespace, raw["metadata"]["name"]), raw)

    def bank(self, namespace, name, *pvcs, site="paris", hours=1):
        self.put(namespace, samples.bank(catalog={"lastSyncTime": samples.ago(0)}), metadata={"name": name})
        for pvc in pvcs:
            self.put(
                namespace,
                samples.point(pvc, hours, site=site),
                metadata={"name": f"{name}-{site}-{pvc}", "labels": {BANK_LABEL: name}},
                spec={"bankRef": {"name": name}},
                status={"tags": {lineage.PVC_NAMESPACE_TAG: "team", lineage.PVC_NAME_TAG: pvc}},
            )

    def reserved(self, pvc):
        status = {
            "phase": "Finalizing",
            "resolved": {"site": "paris", "snapshotTime": samples.ago(1)},
            "swap": {"stage": "Reserved", "time": samples.ago(0)},
            "claim": {"persistentVolume": f"volume-of-{pvc}"},
        }
        spec = {"target": {"persistentVolumeClaim": {"name": pvc, "mode": "Reserve"}}}
        self.put("team", {"kind": "VolumeRestore", "metadata": {"name": pvc}, "spec": spec, "status": status})
        uid = self.kube.get(object_path("VolumeRestore", "team", pvc))["metadata"]["uid"]
        metadata = {"name": persistent_volume_name(uid), "labels": {RESTORE_TAG: uid}}
        volume = {"metadata": metadata, "spec": {"claimRef": {"namespace": "team", "name": pvc}}}
        self.kube.put(persistent_volume_path(metadata["name"]), volume)

    def run(self, *words):
        arguments = parse("restore", restore, ["--all-pvcs", *words])
        return reserve(OperatorBackend(Cluster(self.kube, "team"), arguments), arguments)


@pytest.fixture
def site():
    return Rebuilt()


def plan(site, capsys, *words):
    code = site.run("--dry-run", "-o", "json", *words)
    found = json.loads(capsys.readouterr().out)
    assert code == bool(found["problems"])
    return found


def reasons(found):
    assert all(each["meaning"] and each["action"] for each in found["problems"])
    return {each["name"]: each["reason"] for each in found["problems"]}


def test_a_pvc_that_only_another_bank_of_the_namespace_has_is_not_missed(site, capsys):
    site.bank("team", "lost", "data", "wal")
    assert reasons(plan(site, capsys, "-A")) == {"team/wal": "ClaimInOtherBank"}
    assert reasons(plan(site, capsys, "--bank", "main")) == {}
    assert site.run("--yes") == 1 and "may begin" not in capsys.readouterr().err
    site.reserved("wal")
    assert site.run("--yes") == 0 and "may begin" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("copy_to", "hours", "is_missed"), [("offsite", 49, False), ("offsite", 25, True), ("other", 49, True)]
)
def test_a_pvc_that_was_given_up_and_only_has_copies_does_not_hold_up_the_sync(site, capsys, copy_to, hours, is_missed):
    site.bank("team", "offsite", "data")
    site.bank("team", "offsite", "old", hours=hours)
    site.kube.merge_patch(object_path("BackupBank", "team", "main"), {"spec": {"copyTo": {"name": copy_to}}})
    found = plan(site, capsys)
    assert reasons(found) == ({"team/old": "ClaimInOtherBank"} if is_missed else {})
    assert any(each.endswith("--bank offsite restores them: old") for each in found["warnings"]) != is_missed


def test_a_bank_that_has_lost_all_pvcs_has_not_given_one_up(site, capsys):
    site.bank("team", "offsite", "data")
    site.bank("team", "offsite", "weekly", hours=100)
    site.kube.merge_patch(object_path("BackupBank", "team", "main"), {"spec": {"copyTo": {"name": "offsite"}}})
    site.kube.merge_patch(object_path("RecoveryPoint", "team", "main-paris-data"), {"status": {"tags": None}})
    assert reasons(plan(site, capsys)) == {"team/weekly": "ClaimInOtherBank"}


def test_a_pvc_that_only_the_bank_of_another_namespace_has_is_named(site, capsys):
    site.bank("spare", "main", "data", "wal")
    assert plan(site, capsys, "-A")["warnings"][-1].endswith("another namespace lists them: wal")


def test_namespaces_are_planned_at_the_same_time(site, capsys):
    site.bank("spare", "main", "data")
    both = threading.Barrier(2, timeout=30)
    waiting = {kind_path("RecoveryPoint", each) for each in ("spare", "team")}
    list_all = site.kube.list_all

    def list_together(path, *selectors):
        if path in waiting:
            waiting.remove(path)
            both.wait()
        return list_all(path, *selectors)

    site.kube.list_all = list_together
    assert reasons(plan(site, capsys, "-A")) == {} and not waiting


def test_an_earlier_reservation_does_not_pass_for_an_earlier_time_or_another_site(site, capsys):
    assert reasons(plan(site, capsys, "--as-of", samples.ago(1), "--site", "paris")) == {}
    site.bank("team", "main", "data", site="lyon")
    for words in (("--as-of", samples.ago(5)), ("--site", "lyon")):
        assert reasons(found := plan(site, capsys, *words)) == {"team/data": "ClaimHasOtherBackup"}
        assert "`cinderbank cancel restore/data --namespace=team`" in found["problems"][0]["action"]
    site.kube.put(pvc_path("team", "data"), {"metadata": {"name": "data"}, "spec": {"volumeName": "volume-of-data"}})
    [problem] = plan(site, capsys, "--site", "lyon", "--tag", "why=a b")["problems"]
    assert "rollback --pvc data --site=lyon '--tag=why=a b'" in problem["action"]


def test_a_pvc_that_only_a_bank_of_the_past_has_is_not_missed_by_the_present(site, capsys):
    site.bank("team", "past", "data", "wal")
    site.kube.merge_patch(object_path("BackupBank", "team", "past"), {"spec": {"at": samples.ago(0.5)}})
    assert reasons(plan(site, capsys)) == {}
