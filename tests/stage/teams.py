"""The applications of three teams at a site with a ClusterBackupBank. Each PVC has a StatefulSet of the same name."""

import json
import secrets
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

import yaml

from cinderbank.api.bank_status import SYNC_ANNOTATION
from cinderbank.kube.hooks import ANNOTATION as HOOK_ANNOTATION
from tests.stage.cluster_bank import DEPLOYMENT, User
from tests.stage.docs import blocks
from tests.stage.namespace import Namespace, NotInTime, Object, condition
from tests.stage.site import Site

LIMIT_SECONDS = 300
REPORT_SECONDS = 200
"""Less than the interval of status.lastCheckTime, because each change of the status extends a wait."""
NEVER = "0 0 29 2 *"
PROTECTED = "Protected"
TEAM_BY_PVC = {
    "hooked": "shop",
    "unlabelled": "shop",
    "block": "blog",
    "created": "blog",
    "pages": "wiki",
    "deleted": "wiki",
}


def claim_of(pvc: str) -> Object:
    spec = {
        "storageClassName": "cinder",
        "accessModes": ["ReadWriteOnce"],
        "volumeMode": "Block" if pvc == "block" else "Filesystem",
        "resources": {"requests": {"storage": "1Gi"}},
    }
    metadata = {"name": pvc, "labels": {} if pvc == "unlabelled" else _labels_of(pvc)}
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}


def _labels_of(pvc: str) -> dict[str, str]:
    """The team's policy in the manual selects app=db."""
    return {"app": "db" if pvc == "hooked" else pvc}


def _data_path(pvc: str) -> str:
    return "/dev/data" if pvc == "block" else "/data/table"


def _stateful_set(pvc: str, image: str) -> Object:
    container: Object = {"name": "app", "image": image, "command": ["sleep", "infinity"]}
    if pvc == "block":
        container["volumeDevices"] = [{"name": "data", "devicePath": _data_path(pvc)}]
    else:
        container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    pod = {
        "containers": [container],
        "securityContext": {"runAsUser": 0},
        "automountServiceAccountToken": False,
        "terminationGracePeriodSeconds": 1,
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": pvc}}],
    }
    metadata = {"labels": _labels_of(pvc), "annotations": {HOOK_ANNOTATION: "app"}}
    spec = {"selector": {"matchLabels": _labels_of(pvc)}, "template": {"metadata": metadata, "spec": pod}}
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": pvc}, "spec": spec}


@dataclass
class Teams:
    """A PVC's name is unique among all teams."""

    site: Site
    admin: User
    homes: Mapping[str, Namespace]
    """The namespace of each team."""
    image: str

    def home_of(self, pvc: str) -> Namespace:
        return self.homes[TEAM_BY_PVC[pvc]]

    def items(self, kinds: str, *options: str) -> list[Object]:
        own = {each.name for each in self.homes.values()}
        found = self.admin.home.items(kinds, "--all-namespaces", *options)
        return [each for each in found if each["metadata"]["namespace"] in own]

    def uids(self, kinds: str) -> set[str]:
        return {each["metadata"]["uid"] for each in self.items(kinds)}

    def stop_operator(self) -> None:
        self.admin.home.run("scale", DEPLOYMENT, "--replicas=0")
        self.admin.home.run("wait", "pod", "-lapp.kubernetes.io/component=operator", "--for=delete", "--timeout=200s")

    def start_operator(self) -> None:
        self.admin.home.run("scale", DEPLOYMENT, "--replicas=1")

    # The applications.

    def deploy(self, *pvcs: str) -> None:
        for pvc in pvcs:
            home = self.home_of(pvc)
            home.apply(home.body, claim_of(pvc), _stateful_set(pvc, self.image))
        if "hooked" in pvcs:
            policy = yaml.safe_load(blocks("docs/teams.md", "yaml")[1])
            policy["spec"]["schedule"] = NEVER
            self.home_of("hooked").apply(policy)

    def remove(self, pvc: str) -> None:
        self.home_of(pvc).run("delete", "statefulset,pvc", pvc)

    def write(self, *pvcs: str) -> dict[str, str]:
        """Let the Pods write random data, and return its digests."""
        for pvc in pvcs:
            self._in_pod(pvc, f"dd if=/dev/urandom of={_data_path(pvc)} bs=1M count=3 conv=fsync status=none")
        return self.read(*pvcs)

    def read(self, *pvcs: str) -> dict[str, str]:
        return {pvc: self._in_pod(pvc, f"head -c 3M {_data_path(pvc)} | sha256sum") for pvc in pvcs}

    def _in_pod(self, pvc: str, script: str) -> str:
        home = self.home_of(pvc)
        home.wait("pod", f"{pvc}-0", lambda it: condition(it, "Ready").get("status") == "True", seconds=LIMIT_SECONDS)
        return home.run("exec", f"{pvc}-0", "--", "sh", "-ec", script)

    def volumes(self, *pvcs: str) -> dict[str, str]:
        """The IDs of the present Cinder volumes."""
        handles = {it["metadata"]["name"]: it["spec"].get("csi", {}) for it in self.admin.home.items("pv")}
        specs = {each["metadata"]["name"]: each["spec"] for each in self.items("pvc")}
        return {pvc: handles[specs[pvc]["volumeName"]]["volumeHandle"] for pvc in pvcs}

    def volume_digests(self, *pvcs: str) -> dict[str, str]:
        """The digests of all bytes, read in the storage back end."""
        return {pvc: self.site.volume_sha256(volume_id) for pvc, volume_id in self.volumes(*pvcs).items()}

    # The runs.

    def schedule_run(self, at: datetime) -> None:
        self._patch_policies({"schedule": f"{at.minute} {at.hour} * * *"})

    def back_up(self, *pvcs: str) -> None:
        """Trigger all policies, which must back up exactly these PVCs."""
        earlier = self.uids("vbk")
        self._patch_policies({"trigger": secrets.token_hex(4)})
        self.expect_backups(earlier, pvcs)

    def _patch_policies(self, change: Object) -> None:
        self.home_of("hooked").patch("vbp", "db", {"spec": change})
        self.admin.home.patch("cbank", "cluster", {"spec": {"policy": change}})

    def expect_backups(self, earlier: Collection[str], pvcs: Collection[str], *, hooks: bool = True) -> dict[str, str]:
        """Wait for one new backup of the present volume of each PVC, and of no other. Return their backup IDs."""

        def new_backups() -> list[Object]:
            return [each for each in self.items("vbk") if each["metadata"]["uid"] not in earlier]

        self._expect(lambda _: len(new_backups()), len(pvcs))
        for about in (each["metadata"] for each in new_backups()):  # retention deletes earlier ones meanwhile
            self.site.namespace(about["namespace"]).wait_phase("vbk", about["name"], "Completed", seconds=LIMIT_SECONDS)
        done = new_backups()
        by_pvc = {each["status"]["persistentVolumeClaim"]["name"]: each for each in done}
        assert len(done) == len(pvcs), done
        assert {pvc: each["status"]["source"]["volumeID"] for pvc, each in by_pvc.items()} == self.volumes(*pvcs)
        if hooks and "hooked" in pvcs:
            assert condition(by_pvc["hooked"], "Consistent").get("status") == "True", by_pvc["hooked"]
        return {pvc: each["status"]["backupID"] for pvc, each in by_pvc.items()}

    # What the operator reports.

    def expect_verdicts(self, pvcs_by_reason: Mapping[str, Collection[str]], *, protected: str) -> None:
        """Wait for these verdicts on the present volumes of all PVCs, and for this status of the condition Protected."""
        expected = {}
        for reason, pvcs in pvcs_by_reason.items():
            expected |= {pvc: (reason, volume_id) for pvc, volume_id in self.volumes(*pvcs).items()}
        self._expect(lambda _: self._verdicts(), expected)
        self._expect(lambda it: it["status"]["pvcs"].get("protected", 0), len(pvcs_by_reason.get(PROTECTED, ())))
        self._expect(lambda it: condition(it, "Protected")["status"], protected)

    def _verdicts(self) -> dict[str, tuple[str, str]]:
        found = {}
        for bank in self.items("bank"):
            for each in bank.get("status", {}).get("protection", {}).get("pvcs", ()):
                found[each["name"]] = (each.get("reason", PROTECTED), each.get("volumeID"))
        return found

    def expect_diverged(self, *pvcs: str) -> None:
        """Sync the catalogs. These PVCs must then be the only problem of the ClusterBackupBank."""
        request = secrets.token_hex(4)

        def is_synced(bank: Object) -> bool:
            catalog = bank["status"]["catalog"]
            return catalog.get("observedRequest") == request and not catalog.get("pending")

        diverged = set()
        for home in self.homes.values():
            home.run("annotate", "bank/cluster", "--overwrite", f"{SYNC_ANNOTATION}={request}")
        for home in self.homes.values():
            status = home.wait("bank", "cluster", is_synced, seconds=LIMIT_SECONDS)["status"]
            diverged |= {each["name"] for each in status.get("divergence", {}).get("pvcs", ())}
        assert diverged == set(pvcs), diverged
        self._expect(
            lambda it: {(each["namespace"], each["reason"]) for each in it["status"].get("problems", ())},
            {(self.home_of(pvc).name, "VolumesDiverged") for pvc in pvcs},
        )

    def expect_no_problem(self) -> None:
        self.expect_diverged()
        found = json.loads(self.admin.runs("cinderbank get --all-namespaces --problems -o json 2>/dev/null"))
        own = {each.name for each in self.homes.values()}
        assert not [each for each in found["items"] if each["metadata"]["namespace"] in own]
        assert not found.get("clusterBanks")

    def _expect(self, read: Callable[[Object], object], expected: object) -> None:
        """Wait until `read`, which gets the ClusterBackupBank, returns this."""
        system = self.admin.home
        with suppress(NotInTime):
            system.wait("cbank", "cluster", lambda it: read(it) == expected, seconds=REPORT_SECONDS)
        found = read(system.get("cbank", "cluster"))
        assert found == expected, f"site {self.site.letter} has {found}, and not {expected}"
