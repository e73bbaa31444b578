"""Rollbacks beside the real StatefulSet, PersistentVolume and quota controllers, the real CSI provisioner, and a GitOps
loop.

The operator has only the RBAC and the admission policies of deploy/. Scheduler and kubelet are a stand-in that records
the volumes on which each Pod starts.
"""

import json
import threading
import time
from contextlib import closing, contextmanager, nullcontext, suppress

import pytest

from tests.e2e.conftest import make_scene
from tests.e2e.test_pvcs import driver, pvc_manifest  # noqa: F401  (a fixture)
from tests.fixtures.cloud import until
from tests.fixtures.namespace import Refused
from tests.fixtures.person import Person
from tests.fixtures.stand_in_node import StandInNode

pytestmark = [pytest.mark.nightly, pytest.mark.alone, pytest.mark.usefixtures("driver")]

SECONDS, ROLLBACKS = 600, 30
LABELS = {"app": "db"}
PVCS = ("data-db-0", "data-db-1", "files")


class Node(StandInNode):
    """Schedules and starts a Pod only while its PVCs are bound and not being deleted."""

    def start(self):
        self.starts = []
        super().start()
        self._threads.append(threading.Thread(target=self._beat))
        self._threads[-1].start()

    def _beat(self):
        """Kubernetes marks the Pods of a silent node as not ready."""
        while not self._closed.wait(5):
            ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": time.strftime("%FT%TZ", time.gmtime())}
            self.cluster.request("PATCH", f"/api/v1/nodes/{self.name}/status", {"status": {"conditions": [ready]}})

    def _pvcs(self, pod):
        path = f"/api/v1/namespaces/{self.namespace}/persistentvolumeclaims/"
        names = (each["persistentVolumeClaim"]["claimName"] for each in pod["spec"]["volumes"])
        found = [self.cluster.request("GET", path + name) for name in names]
        is_usable = all(it["status"]["phase"] == "Bound" and "deletionTimestamp" not in it["metadata"] for it in found)
        return found if is_usable else []

    def _sync(self, pod):
        if "nodeName" in pod["spec"] or self._pvcs(pod):
            super()._sync(pod)

    def _start(self, pod):
        pvcs = self._pvcs(pod)
        self.starts += [each["spec"]["volumeName"] for each in pvcs]
        return super()._start(pod) if pvcs else None

    def _report(self, pod, path, phase, state):
        super()._report(pod, path, phase, state)
        ready = {"type": "Ready", "status": str(phase == "Running")}
        self.cluster.request("PATCH", f"{path}/status", {"status": {"conditions": [ready]}})


class RacingApplication:
    """A StatefulSet with two replicas, and a Deployment whose PVC is in the manifests."""

    def __init__(self, team, node, person):
        self.team, self.node, self.person, self.gib = team, node, person, 1
        self.applying = threading.RLock()
        team.apply(*self.manifests())
        until(lambda: node.running() == 3, SECONDS, "the Pods")
        team.run("label", "pvc", "--all", "backup=nightly")
        team.run("annotate", "pvc", "--all", "owner=shop")
        person.runs("backup", *(f"--pvc={name}" for name in PVCS), "--wait")
        self.known = self.volumes()

    def manifests(self):
        def sized(name):
            found = pvc_manifest(name, "cinder")
            found["metadata"]["labels"] = LABELS
            found["spec"]["resources"]["requests"]["storage"] = f"{self.gib}Gi"
            return found

        def workload(kind, name, volumes, **spec):
            mounts = [{"name": "data", "mountPath": "/data"}]
            container = {"name": "app", "image": "none", "command": ["sleep"], "args": ["1d"], "volumeMounts": mounts}
            pod = {"containers": [container], "volumes": volumes, "tolerations": [{"operator": "Exists"}]}
            pod |= {"schedulerName": self.node.name, "automountServiceAccountToken": False}
            spec["selector"] = {"matchLabels": {"app": name}}
            spec["template"] = {"metadata": {"labels": {"app": name}}, "spec": pod}
            return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}

        db = {"replicas": 2, "serviceName": "db", "podManagementPolicy": "Parallel"}
        return [
            workload("StatefulSet", "db", [], volumeClaimTemplates=[sized("data")], **db),
            workload("Deployment", "web", [{"name": "data", "persistentVolumeClaim": {"claimName": "files"}}]),
            sized("files"),
        ]

    def request(self, gib):
        """Changes the size in the template and in the manifest, but in no existing PVC."""
        with self.applying:
            self.gib = gib
            self.team.run("delete", "statefulset", "db", "--cascade=orphan")
            self.team.apply(self.manifests()[0])

    @contextmanager
    def synced_every_second(self):
        def sync():
            while not ended.wait(1):
                with self.applying, suppress(Refused):
                    self.team.apply(*self.manifests())

        ended, thread = threading.Event(), threading.Thread(target=sync)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()

    def volumes(self):
        return {each["spec"]["volumeName"] for each in self.team.items("pvc")}

    def at_work(self):
        found = self.team.items("vrs")
        return [each for each in found if "swap" in each.get("status", {}) and "outcome" not in each["status"]]

    def rollback(self, *words, meanwhile=None, code=0):
        """`meanwhile` is called after the last check, while the Pods end. Returns the output of the command."""
        before, self.node.starts, self.node.answers = self.volumes(), [], meanwhile is None
        with self.person.running("rollback", *words, "--yes") as command:
            if meanwhile:
                until(
                    lambda: [it["status"]["swap"]["stage"] for it in self.at_work()] == ["Closed"] * 3,
                    SECONDS,
                    "Closed",
                )
                meanwhile()
                self.node.answers = True
            assert command.process.wait(SECONDS) == code
        until(lambda: self.node.running() == 3 and not self.at_work(), SECONDS, "the Pods")
        after = self.volumes()
        assert after == before if code else after.isdisjoint(before)
        assert all(name in self.known or name.startswith("restored-") for name in after), "an empty volume"
        assert sorted(self.node.starts) == (sorted(after) if meanwhile or not code else [])
        for each in self.team.items("pvc"):
            assert (each["metadata"]["labels"]["backup"], each["metadata"]["annotations"]["owner"]) == (
                "nightly",
                "shop",
            )
        return " ".join(command.log.read_text().split())

    def undo_of_last_rollback(self):
        done = [it for it in self.team.items("vrs") if it["status"]["phase"] == "Completed" and "swap" in it["status"]]
        return "--undo", f"restore/{max(done, key=lambda it: it['status']['swap']['time'])['metadata']['name']}"


REPLACE = ("--selector=app=db",)


@pytest.fixture(scope="module")
def app(stage, a, b, driver, tmp_path_factory):  # noqa: F811
    team, folder = make_scene(stage, a, b, "swap-races").at_a, tmp_path_factory.mktemp("swaps")
    with closing(Node(a.site.cluster, team.name, folder, f"node-{team.name}")) as node:
        node.start()
        found = RacingApplication(team, node, Person(a.site, team, folder / "person"))
        found.rollback(*REPLACE)
        yield found
        node.answers = True
        team.run("delete", "statefulset,deployment,pvc", "--all")
    for each in team.items("pv"):
        if (
            each["spec"]["claimRef"]["namespace"] == team.name
            and each["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
        ):
            team.patch("pv", each["metadata"]["name"], {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})


def test_a_quota_that_is_full_admits_the_rollback_and_one_that_is_exceeded_stops_its_plan(app):
    for limit, code in (("2Gi", 1), ("3Gi", 0)):
        hard = {"requests.storage": limit}
        app.team.apply({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": {"hard": hard}})
        app.team.wait("quota", "q", lambda it: it["status"].get("hard") == it["spec"]["hard"], seconds=SECONDS)
        assert ("limits requests.storage to 2Gi" in app.rollback(*app.undo_of_last_rollback(), code=code)) == bool(code)
    app.team.delete("quota", "q")


@pytest.mark.parametrize("undoes", [False, True], ids=["replace", "undo"])
def test_a_cancel_after_the_pvcs_are_deleted_puts_the_old_volumes_back(app, undoes):
    def cancel():
        app.person.runs("cancel", f"restore/{app.at_work()[0]['metadata']['name']}")

    with app.synced_every_second():
        assert "reverted" in app.rollback(
            *(app.undo_of_last_rollback() if undoes else REPLACE), meanwhile=cancel, code=1
        )


def test_the_guard_holds_while_the_operator_is_dead(app, a):
    def lose_the_pvcs():
        a.operator.kill()
        app.request(5)
        app.node.answers = True
        app.team.run("delete", "pods,events", "--all")
        for name in PVCS:
            app.team.patch("pvc", name, {"metadata": {"finalizers": None}})

        def is_refused():
            app.team.run("annotate", "statefulset", "db", "--overwrite", f"wake={time.monotonic()}")
            return "is replacing the volume" in json.dumps(app.team.events("db"))

        until(is_refused, SECONDS, "the refusal of the StatefulSet controller")
        assert app.team.items("pvc") == []
        a.operator.start()

    with app.synced_every_second():
        app.rollback(*app.undo_of_last_rollback(), meanwhile=lose_the_pvcs)
    app.request(1)


@pytest.mark.parametrize("is_synced", [False, True], ids=["StatefulSet", "GitOps"])
def test_no_pod_starts_on_an_empty_volume_in_thirty_rollbacks(app, is_synced):
    """In every third rollback the template stops fitting after the last check. The next rollback is then refused first."""
    with app.synced_every_second() if is_synced else nullcontext():
        for number in range(ROLLBACKS):
            words = REPLACE if number % 10 == 9 else app.undo_of_last_rollback()
            said = app.rollback(*words, meanwhile=None if number % 3 else lambda: app.request(5))
            assert "The Pods are ready again" in said
            if app.gib == 5:
                assert "does not match" in app.rollback(*app.undo_of_last_rollback(), code=1)
                app.request(1)
    ours = {
        it["metadata"]["name"] for it in app.team.items("pv") if it["spec"]["claimRef"]["namespace"] == app.team.name
    }
    assert {name for name in ours if not name.startswith("restored-")} == app.known
