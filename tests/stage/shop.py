"""An application on a real node, which Helm installs from shop-chart/: PostgreSQL, a Deployment with a claim, a policy."""

import json
import shlex
from contextlib import suppress
from datetime import datetime
from pathlib import Path

from tests.rig import apt
from tests.rig.helm import helm
from tests.rig.node import PAUSE_IMAGE
from tests.stage.cloud import until
from tests.stage.databases import OF_MACHINE, Database
from tests.stage.docs import shell
from tests.stage.namespace import Namespace, Object, Refused, condition
from tests.stage.site import Site

CHART = Path(__file__).with_name("shop-chart")
LIMIT_SECONDS = 900


class Shop:
    """Its namespace needs a bank, and its cluster the StorageClasses `cinder` and `cinder-late`."""

    def __init__(self, site: Site, home: Namespace, replicas: int = 1, bank_id: str = "") -> None:
        self.site, self.home = site, home
        self.values = {"replicas": replicas, "bankID": bank_id, "image": PAUSE_IMAGE, "machinePaths": OF_MACHINE}
        self.databases = [Database(home, "postgresql", f"db-{number}") for number in range(replicas)]
        self.claims = ["files", *(f"data-{each.pod}" for each in self.databases)]
        self._earlier: set[str] = set()
        """The VolumeBackups from before the last run."""

    def helm(self, verb: str, **changes: str) -> None:
        apt.ensure(self.site.stage.rig, ("postgresql",))
        values = shlex.quote(json.dumps(self.values | changes))
        command = f"helm {verb} shop . --namespace {self.home.name} --set-json {values}"
        shell(command, CHART, helm(), KUBECONFIG=str(self.home.kubeconfig))

    def wait_until_up(self) -> None:
        """Every Pod is ready, and none is ending."""

        def is_up(_: Object) -> bool:
            pods = self.home.items("pod")
            ready = [each for each in pods if condition(each, "Ready").get("status") == "True"]
            return len(pods) == len(ready) == len(self.claims) and "deletionTimestamp" not in json.dumps(pods)

        for kind, name, replicas in (("statefulset", "db", len(self.databases)), ("deployment", "web", 1)):
            self.home.wait(
                kind, name, lambda it, n=replicas: it["status"].get("readyReplicas") == n, seconds=LIMIT_SECONDS
            )
        self.home.wait("deployment", "web", is_up, seconds=LIMIT_SECONDS)

    def in_web(self, script: str) -> str:
        return self.home.run("exec", "deployment/web", "--", "sh", "-ec", script).strip()

    def volumes(self) -> dict[str, str]:
        """The id of the Cinder volume of each claim."""
        names = {each["metadata"]["name"]: each["spec"]["volumeName"] for each in self.home.items("pvc")}
        return {claim: self.home.get("pv", name)["spec"]["csi"]["volumeHandle"] for claim, name in names.items()}

    def expect_run(self) -> None:
        """The VolumeBackups that appear from now on count as the last run."""
        self._earlier = {each["metadata"]["name"] for each in self.home.items("vbk")}

    def start_run(self, trigger: str) -> None:
        self.expect_run()
        self.home.patch("vbp", "shop", {"spec": {"trigger": trigger}})

    def _run(self) -> list[str]:
        """The names of the VolumeBackups of the last run."""
        self.home.wait(
            "vbp", "shop", lambda it: it["status"].get("lastTrigger") == it["spec"]["trigger"], seconds=LIMIT_SECONDS
        )
        names = [name for each in self.home.items("vbk") if (name := each["metadata"]["name"]) not in self._earlier]
        assert len(names) == len(self.claims), names
        return names

    def snapshot_time(self, claim: str) -> datetime:
        """Wait for the claim's snapshot in the last run."""
        volume_id = self.volumes()[claim]
        [name] = [each for each in self._run() if self.home.get("vbk", each)["spec"]["source"]["volumeID"] == volume_id]
        found = self.home.wait("vbk", name, lambda it: it.get("status", {}).get("snapshotTime"), seconds=LIMIT_SECONDS)
        return datetime.fromisoformat(found["status"]["snapshotTime"])

    def wait_until_protected(self) -> None:
        """The last run has backed up the present volume of each claim, and the policy is green."""
        done = [self.home.wait_phase("vbk", name, "Completed", seconds=LIMIT_SECONDS)["status"] for name in self._run()]
        assert {each["persistentVolumeClaim"]["name"]: each["source"]["volumeID"] for each in done} == self.volumes()

        def is_green(found: Object) -> bool:
            status = found["status"]
            true = {each["type"] for each in status["conditions"] if each["status"] == "True"}
            has_seen = status.get("lastSuccessTime", "") >= max(each["snapshotTime"] for each in done)
            return has_seen and status["volumesCovered"] == len(self.claims) and {"Ready", "RPOMet"} <= true

        self.home.wait("vbp", "shop", is_green, seconds=LIMIT_SECONDS)


def wait_for_backups(home: Namespace) -> set[str]:
    """Wait until all VolumeBackups of the namespace are Completed, and return the IDs of their volumes."""
    names = [each["metadata"]["name"] for each in home.items("vbk")]
    done = [home.wait_phase("vbk", name, "Completed", seconds=LIMIT_SECONDS) for name in names]
    return {each["status"]["source"]["volumeID"] for each in done}


def delete_with_volumes(home: Namespace) -> None:
    """Delete the namespace, and let the driver delete its volumes, kept ones too."""

    def volumes() -> list[str]:
        found = home.items("pv")
        return [
            each["metadata"]["name"] for each in found if each["spec"].get("claimRef", {}).get("namespace") == home.name
        ]

    home.run("delete", "statefulset,deployment", "--all")
    home.run("delete", "pod", "--all", "--grace-period=1")
    home.run("delete", "namespace", home.name, "--ignore-not-found")
    for name in volumes():
        with suppress(Refused):  # it is gone by now
            home.patch("pv", name, {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})
    until(lambda: not volumes(), LIMIT_SECONDS, f"the end of the volumes of {home.name}")
