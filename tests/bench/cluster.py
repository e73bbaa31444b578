"""Part `cluster`: measures how the cost of one ClusterBackupBank grows with the number of namespaces.

Each size gets its own control plane, so the part needs no running test environment. prose.py has the method.
To profile one size, run `python -m tests.bench cluster --quick --namespaces 200`, and attach a sampling profiler to the
pid that it prints: `py-spy record --gil --nonblocking --format raw --output FILE --pid PID`.
"""

from __future__ import annotations

import base64
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cinderbank.api.backup_bank import ACCESS_KEY_ID, SECRET_ACCESS_KEY
from cinderbank.cli.init_cluster import DEFAULT_BANK
from cinderbank.controllers.context.clouds import CLOUDS_YAML
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, VOLUME_BACKUP, VOLUME_BACKUP_POLICY
from cinderbank.kube.paths import kind_path, namespace_path, object_path, persistent_volume_path, pvc_path
from cinderbank.runs.pvc.interface import CSI_DRIVER
from tests.bench import names
from tests.bench.backups import watch
from tests.bench.bench import Bench, OtherBytes
from tests.bench.cluster_servers import CountingCloud, IndexedStore, RequestCounts, kubernetes_requests, new_cluster
from tests.bench.cost import machine_cpu_seconds
from tests.bench.measurement import Measurement
from tests.fakes import s3_server
from tests.independent_reader.read_bank import Bank
from tests.rig.paths import CLONE
from tests.stage.namespace import GROUP, Object, condition, secret
from tests.stage.operator_process import OperatorProcess
from tests.stage.site import OPERATOR_ACCOUNT, OPERATOR_NAMESPACE
from tests.unit.policy.children import volume_id

QUICK_SIZES = (2, 6)
PVCS_PER_NAMESPACE = 5
IDLE_SECONDS, QUICK_IDLE_SECONDS = 620.0, 10.0
"""Catalog syncs, idle policies and the list of all objects have intervals of ten minutes."""
STALL_SECONDS = 900.0
"""A step fails after this time without progress. It is longer than the retry interval of a queued backup."""
PROGRESS_SECONDS = 30.0
NAME, PREFIX, SITE, STORAGE_CLASS = "cluster", "production", "site-a", "cinder"
PARENT_PATH = object_path(CLUSTER_BACKUP_BANK, "", NAME)
KEY = bytes(range(32))


def run(bench: Bench, _stage: object) -> None:
    """Measure each size once. All sizes are idle at the same time, because that takes ten minutes."""
    options, rows, installations = bench.options, list[Measurement](), list[Installation]()
    with ExitStack() as opened:
        opened.callback(lambda: print(breakdown(rows), flush=True))
        for size in options.namespaces or (QUICK_SIZES if options.quick else names.CLUSTER_SIZES):
            installations.append(each := Installation(bench, opened, size, rows))
            bench.calibrate()
            with each.measure(names.SETUP):
                each.set_up()
            with each.measure(names.ONE_RUN):
                each.back_up()
            bench.confirm(each.verify_backups)
            bench.save()
        with ExitStack() as idle:
            for each in reversed(installations):
                idle.enter_context(each.measure(names.AT_REST))
            time.sleep(QUICK_IDLE_SECONDS if options.quick else IDLE_SECONDS)
        for each in installations:
            each.delete_pvcs()
            with each.measure(names.PLAN):
                each.plan_restore()


def breakdown(rows: Sequence[Measurement]) -> str:
    """Return each step's counts with a column for each size, and their growth from the first size to the last."""
    lines = []
    for action in dict.fromkeys(row.action for row in rows):
        sizes = {it.case: {"CPU seconds": it.mover_cpu_seconds, **it.counts} for it in rows if it.action == action}
        lines += ["", f"{action:<64}{''.join(f'{case:>16}' for case in sizes)}{'growth':>8}"]
        for name in sorted({name for counts in sizes.values() for name in counts}):
            values = [counts.get(name, 0) for counts in sizes.values()]
            growth = f"{values[-1] / values[0]:8.1f}" if values[0] and len(values) > 1 else ""
            lines.append(f"  {name:<62}{''.join(f'{value:>16,}' for value in values)}{growth}")
    return "\n".join(lines)


def _has_collected_garbage(bank: Object) -> bool:
    maintenance = bank["status"].get("maintenance", {})
    if "lastRunTime" in maintenance and not maintenance.get("complete"):
        raise RuntimeError(f"the garbage collection has failed: {maintenance.get('refusedMessage')}")
    return "lastRunTime" in maintenance


class Installation:
    """A cluster with bound PVCs, its cloud, an empty bucket, and an operator that has started."""

    def __init__(self, bench: Bench, opened: ExitStack, size: int, rows: list[Measurement]) -> None:
        self._bench, self._size, self._rows, self._counts = bench, size, rows, RequestCounts()
        self._pvcs = {
            volume_id(number): (f"team-{number // PVCS_PER_NAMESPACE:03}", f"data-{number:04}")
            for number in range(size * PVCS_PER_NAMESPACE)
        }
        self._folder = Path(opened.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        self._cloud = opened.enter_context(CountingCloud(self._pvcs, self._counts))
        self._s3 = opened.enter_context(s3_server.serving(IndexedStore()))
        self._s3.requests = self._counts
        self._cluster = opened.enter_context(new_cluster(self._folder))
        self._create_secrets()
        self._create_pvcs()
        settings = {
            "CINDERBANK_JOB_RUNNER": "kubernetes",  # the default in a Pod
            "CINDERBANK_CSI_AUTH_URLS": f"{self._cloud.url}/identity/v3",
            "CINDERBANK_CLOUD_REQUESTS_PER_SECOND": "1000",
        }
        log = CLONE / ".bench" / f"cluster-{size}.log"
        log.unlink(missing_ok=True)
        kubeconfig = self._cluster.kubeconfig_for_service_account(OPERATOR_NAMESPACE, OPERATOR_ACCOUNT)
        self._operator = OperatorProcess(kubeconfig, log, settings)
        opened.callback(self._operator.stop)
        self._operator.start()
        bench.say(f"operator: pid {self._operator.process.pid}, log {log}; KUBECONFIG={self._cluster.kubeconfig}")

    @contextmanager
    def measure(self, action: str) -> Iterator[None]:
        """Record what the operator uses during the block. An error is recorded too, and ends the part."""
        about = Measurement(action, names.OWN, names.NAMESPACES.format(self._size))
        before, began_at, machine_seconds = self._counts.read(), datetime.now(UTC), machine_cpu_seconds()
        self._cloud.peak_temporary_volumes = 0
        try:
            with watch(self._operator) as watched:
                yield
            self._operator.fetch("/readyz")  # an operator that has died would look cheap
        except Exception as error:
            self._bench.failed(about, error)
            raise
        ended_at, machine_seconds = datetime.now(UTC), machine_cpu_seconds() - machine_seconds
        counts = self._counts.read() - before + kubernetes_requests(self._cluster.audit_lines(), began_at, ended_at)
        totals = Counter({names.TEMPORARY_VOLUMES: self._cloud.peak_temporary_volumes})
        for name, count in counts.items():
            totals[name.partition(":")[0]] += count
        row = replace(
            about,
            seconds=round((ended_at - began_at).total_seconds(), 2),
            mover_cpu_seconds=round(watched.cpu_seconds, 2),
            machine_cpu_seconds=round(machine_seconds, 2),
            peak_mib=round(watched.peak_mib, 1),
            counts=dict(sorted((counts + totals).items())),
        )
        self._rows.append(row)
        self._bench.note(row)

    def set_up(self) -> None:
        """Create the ClusterBackupBank, and wait for all policies and the first garbage collection of all banks."""
        s3 = {"endpoint": self._s3.url, "bucket": s3_server.BUCKET, "prefix": PREFIX, "addressing": "Path"}
        later = datetime.now(UTC) + timedelta(hours=12)
        spec = {
            "bank": {
                **DEFAULT_BANK,
                "site": SITE,
                "s3": {**s3, "credentialsSecretRef": {"name": "s3"}},
                "encryption": {"keySecretRef": {"name": "key"}},
            },
            "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "here"},
            "namespaceSelector": {},
            "policy": {"schedule": f"0 {later.hour} * * *", "retention": {"keepLast": 7}},
        }
        body = {"apiVersion": GROUP, "kind": CLUSTER_BACKUP_BANK, "metadata": {"name": NAME}, "spec": spec}
        self._cluster.request("POST", kind_path(CLUSTER_BACKUP_BANK, None), body)
        self._wait_for_each(BACKUP_BANK, _has_collected_garbage)
        self._wait_for_each(VOLUME_BACKUP_POLICY, lambda it: condition(it, "Ready").get("status") == "True")
        self._wait("namespaces are served", self._size, lambda: self._status().get("namespaces", 0))

    def back_up(self) -> None:
        """Trigger one run, and wait until the ClusterBackupBank reports every PVC as protected."""
        total = len(self._pvcs)
        self._cluster.request("PATCH", PARENT_PATH, {"spec": {"policy": {"trigger": "bench"}}})
        self._wait("PVCs are protected", total, self._count_protected)
        self._wait_for_each(VOLUME_BACKUP, lambda it: it["status"].get("phase") == "Completed", total)

    def verify_backups(self) -> None:
        """Raise unless each PVC has exactly one backup, whose first chunk the independent reader can decrypt."""
        for key, body in self._s3.store.objects.copy().items():
            (self._folder / key).parent.mkdir(parents=True, exist_ok=True)
            (self._folder / key).write_bytes(body)
        backups = [(it["metadata"]["namespace"], it["status"]) for it in self._list(kind_path(VOLUME_BACKUP, None))]
        found = sorted((status["source"]["volumeID"], namespace) for namespace, status in backups)
        if found != sorted((volume, namespace) for volume, (namespace, _) in self._pvcs.items()):
            raise RuntimeError(f"the {len(found)} backups do not match the {len(self._pvcs)} PVCs")
        for namespace, status in backups:
            bank = Bank(self._folder / PREFIX / namespace, [KEY])
            chunk = next(bank.read(SITE, status["backupID"]))
            if chunk != b"boot".ljust(len(chunk), b"\0"):
                raise OtherBytes(names.OWN)
            if not bank.data_keys:
                raise RuntimeError(f"a backup of {namespace} is not encrypted")
        if self._cloud.temporary_resources:
            raise RuntimeError(f"{self._cloud.temporary_resources} temporary resources remain in the cloud")

    def delete_pvcs(self) -> None:
        for namespace, name in self._pvcs.values():
            self._cluster.request("DELETE", pvc_path(namespace, name))
        total = len(self._pvcs)
        self._wait("PVCs are deleted", total, lambda: total - len(self._list("/api/v1/persistentvolumeclaims")))

    def plan_restore(self) -> None:
        """Run the CLI as the administrator. Raises unless its plan names every PVC."""
        command = [sys.executable, "-m", "cinderbank", "restore", "--all-pvcs", "--all-namespaces", "--dry-run"]
        environment = {**os.environ, "KUBECONFIG": str(self._cluster.kubeconfig)}
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=STALL_SECONDS)
        self._operator.log.with_suffix(".plan").write_text(done.stdout + done.stderr)
        planned = set(re.findall(r"data-\d{4}", done.stdout))
        if done.returncode or len(planned) != len(self._pvcs):
            raise RuntimeError(f"exit code {done.returncode}, {len(planned)} PVCs in the plan: {done.stderr[-400:]}")

    def _create_secrets(self) -> None:
        keys = s3_server.CREDENTIALS
        for body in (
            secret("openstack", {CLOUDS_YAML: json.dumps(self._cloud.clouds_yaml())}),
            secret("s3", {ACCESS_KEY_ID: keys.access_key, SECRET_ACCESS_KEY: keys.secret_key}),
            secret("key", {"key": base64.b64encode(KEY).decode()}),
        ):
            self._cluster.request("POST", f"{namespace_path(OPERATOR_NAMESPACE)}/secrets", body)

    def _create_pvcs(self) -> None:
        def create(path: str, name: str, **fields: object) -> None:
            self._cluster.request("POST", path, {"metadata": {"name": name}, **fields})

        def count_bound() -> int:
            return sum(it["status"]["phase"] == "Bound" for it in self._list("/api/v1/persistentvolumeclaims"))

        create("/apis/storage.k8s.io/v1/storageclasses", STORAGE_CLASS, provisioner=CSI_DRIVER)
        for namespace in sorted({namespace for namespace, _ in self._pvcs.values()}):
            create("/api/v1/namespaces", namespace)
        common, size = {"storageClassName": STORAGE_CLASS, "accessModes": ["ReadWriteOnce"]}, {"storage": "1Gi"}
        for volume in self._pvcs:
            csi = {"driver": CSI_DRIVER, "volumeHandle": volume, "fsType": "ext4"}
            create(persistent_volume_path(), f"pv-{volume}", spec={**common, "capacity": size, "csi": csi})
        for volume, (namespace, name) in self._pvcs.items():
            spec = {**common, "volumeName": f"pv-{volume}", "resources": {"requests": size}}
            create(pvc_path(namespace), name, spec=spec)
        self._wait("PVCs are bound", len(self._pvcs), count_bound)

    def _count_protected(self) -> int:
        status = self._status()
        if any(each["reason"] == "BackupsFailed" for each in status.get("notProtected", ())):
            raise RuntimeError(condition({"status": status}, "Protected")["message"])
        return status.get("pvcs", {}).get("protected", 0)

    def _status(self) -> Object:
        return self._cluster.request("GET", PARENT_PATH).get("status", {})

    def _list(self, path: str) -> list[Object]:
        return [{"status": {}, **each} for each in self._cluster.request("GET", path)["items"]]

    def _wait_for_each(self, kind: str, is_done: Callable[[Object], object], total: int = 0) -> None:
        path = kind_path(kind, None)
        self._wait(f"{kind} objects are done", total or self._size, lambda: len([*filter(is_done, self._list(path))]))

    def _wait(self, what: str, total: int, count: Callable[[], int]) -> None:
        best, progressed_at, reported_at = 0, time.monotonic(), time.monotonic()
        while (found := count()) < total:
            now = time.monotonic()
            if found > best:
                best, progressed_at = found, now
            if now - progressed_at > STALL_SECONDS:
                raise TimeoutError(f"only {found} of {total} {what}")
            if now - reported_at > PROGRESS_SECONDS:
                reported_at = now
                self._bench.say(f"{found} of {total} {what}")
            time.sleep(1.0)
