"""Part `cluster`: measures what the backups of one ClusterBackupBank cost, and how that grows with the cluster.

Each case gets its own control plane, so the part needs no running test environment. prose.py has the method.
To profile one size, run `python -m tests.bench cluster --quick --only namespaces --namespaces 200`, and attach a sampling
profiler to the pid that it prints: `py-spy record --gil --nonblocking --format raw --output FILE --pid PID`.
"""

import re
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP, VOLUME_BACKUP_POLICY
from cinderbank.kube.paths import kind_path, persistent_volume_path, pvc_path
from cinderbank.runs.pvc.interface import CSI_DRIVER
from tests.bench import names
from tests.bench.bench import Bench, OtherBytes
from tests.bench.cluster_site import (
    KEY,
    PARENT_PATH,
    PREFIX,
    QUICK_IDLE_SECONDS,
    SITE,
    STALL_SECONDS,
    STORAGE_CLASS,
    Case,
    MeasuredCluster,
    compared_rounds,
    namespace_counts,
    run_selected,
)
from tests.bench.versions import CURRENT, Version, baseline
from tests.fixtures.namespace import Object, condition
from tests.independent_reader.read_bank import Bank

QUICK_PVC_COUNTS = (3, 30)
"""On a shared machine, the CPU time for the same work varies by a quarter from one run to the next."""
IDLE_SECONDS = 620.0
"""Catalog syncs, idle policies and the list of all objects have intervals of ten minutes."""


def run(bench: Bench, _stage: object) -> None:
    """Measure all cases. No figure combines two groups, so each group can be run by itself."""
    groups = {"baseline": _compare_versions, "pvcs": _compare_pvc_counts, "namespaces": _compare_namespace_counts}
    run_selected(bench, {name: partial(measure, bench) for name, measure in groups.items()})


def _compare_versions(bench: Bench) -> None:
    count = namespace_counts(bench)[0]
    case = Case(names.COMPARED.format(count), count)
    versions = (baseline(), CURRENT)
    bench.drop(case.name)
    for number in compared_rounds(bench):
        for version in versions:
            with ExitStack() as opened:
                ClusterWithPvcs(bench, opened, version, case).measure_first_run(number)


def _compare_pvc_counts(bench: Bench) -> None:
    counts = QUICK_PVC_COUNTS if bench.options.quick else names.PVC_COUNTS
    cases = [Case(names.ONE_NAMESPACE.format(count), 1, count) for count in counts]
    for case in cases:
        bench.drop(case.name)
    for case in cases:
        with ExitStack() as opened:
            ClusterWithPvcs(bench, opened, CURRENT, case).measure_first_run()


def _compare_namespace_counts(bench: Bench) -> None:
    """All sizes are idle at the same time, because that takes ten minutes."""
    cases = [Case.of_namespaces(count) for count in namespace_counts(bench)]
    for case in cases:
        bench.drop(case.name)
    installations = []
    with ExitStack() as opened:
        for case in cases:
            installation = ClusterWithPvcs(bench, opened, CURRENT, case)
            installation.measure_first_run()
            installations.append(installation)
        with ExitStack() as idle:
            for each in reversed(installations):
                idle.enter_context(each.measure(names.AT_REST))
            time.sleep(QUICK_IDLE_SECONDS if bench.options.quick else IDLE_SECONDS)
        bench.save()
        for each in installations:
            each.delete_pvcs()
            with each.measure(names.PLAN):
                each.plan_restore()


def _has_collected_garbage(bank: Object) -> bool:
    maintenance = bank["status"].get("maintenance", {})
    if "lastRunTime" in maintenance and not maintenance.get("complete"):
        raise RuntimeError(f"the garbage collection has failed: {maintenance.get('refusedMessage')}")
    return "lastRunTime" in maintenance


class ClusterWithPvcs(MeasuredCluster):
    """A site with bound PVCs, whose operator has started."""

    def __init__(self, bench: Bench, opened: ExitStack, version: Version, case: Case) -> None:
        super().__init__(bench, opened, version, case, list(case.pvcs()))
        self._create_pvcs()
        self.start_operator()

    def measure_first_run(self, round_number: int = 0) -> None:
        with self.measure(names.SETUP, round_number=round_number):
            self.set_up()
        with self.measure(names.ONE_RUN, round_number=round_number):
            self.back_up()
        self.bench.confirm(self.verify_backups)
        self.bench.save()

    def set_up(self) -> None:
        """Create the ClusterBackupBank, and wait for all policies and the first garbage collection of all banks."""
        self.create_cluster_bank(SITE)
        self._wait_for_each(BACKUP_BANK, _has_collected_garbage)
        self._wait_for_each(VOLUME_BACKUP_POLICY, lambda it: condition(it, "Ready").get("status") == "True")
        self.wait("namespaces are served", self.case.namespaces, lambda: self.status().get("namespaces", 0))

    def back_up(self) -> None:
        """Trigger one run, and wait until the ClusterBackupBank reports every PVC as protected."""
        total = len(self.pvcs)
        self.cluster.request("PATCH", PARENT_PATH, {"spec": {"policy": {"trigger": "bench"}}})
        self.wait("PVCs are protected", total, self._count_protected)
        self._wait_for_each(VOLUME_BACKUP, lambda it: it["status"].get("phase") == "Completed", total)

    def verify_backups(self) -> None:
        """Raise unless each PVC has exactly one backup, whose first chunk the independent reader can decrypt."""
        for key, body in self.s3.store.objects.copy().items():
            (self.folder / key).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / key).write_bytes(body)
        backups = [(it["metadata"]["namespace"], it["status"]) for it in self.items(kind_path(VOLUME_BACKUP, None))]
        found = sorted((status["source"]["volumeID"], namespace) for namespace, status in backups)
        if found != sorted((volume, namespace) for volume, (namespace, _) in self.pvcs.items()):
            raise RuntimeError(f"the {len(found)} backups do not match the {len(self.pvcs)} PVCs")
        for namespace, status in backups:
            bank = Bank(self.folder / PREFIX / namespace, [KEY])
            chunk = next(bank.read(SITE, status["backupID"]))
            if chunk != b"boot".ljust(len(chunk), b"\0"):
                raise OtherBytes(self.version.tool)
            if not bank.data_keys:
                raise RuntimeError(f"a backup of {namespace} is not encrypted")
        if self.cloud.temporary_resources:
            raise RuntimeError(f"{self.cloud.temporary_resources} temporary resources remain in the cloud")

    def delete_pvcs(self) -> None:
        for namespace, name in self.pvcs.values():
            self.cluster.request("DELETE", pvc_path(namespace, name))
        total = len(self.pvcs)
        self.wait("PVCs are deleted", total, lambda: total - len(self.items("/api/v1/persistentvolumeclaims")))

    def plan_restore(self) -> None:
        """Run the CLI as the administrator. Raises unless its plan names every PVC."""
        command = self.version.command("restore", "--all-pvcs", "--all-namespaces", "--dry-run")
        done = subprocess.run(command, env=self.cli_environment, capture_output=True, text=True, timeout=STALL_SECONDS)
        self.operator.log.with_suffix(".plan").write_text(done.stdout + done.stderr)
        planned = set(re.findall(r"data-\d{4}", done.stdout))
        if done.returncode or len(planned) != len(self.pvcs):
            raise RuntimeError(f"exit code {done.returncode}, {len(planned)} PVCs in the plan: {done.stderr[-400:]}")

    def _create_pvcs(self) -> None:
        def count_bound() -> int:
            return sum(it["status"]["phase"] == "Bound" for it in self.items("/api/v1/persistentvolumeclaims"))

        for namespace in sorted({namespace for namespace, _ in self.pvcs.values()}):
            self.create("/api/v1/namespaces", namespace)
        common, size = {"storageClassName": STORAGE_CLASS, "accessModes": ["ReadWriteOnce"]}, {"storage": "1Gi"}
        for volume in self.pvcs:
            csi = {"driver": CSI_DRIVER, "volumeHandle": volume, "fsType": "ext4"}
            self.create(persistent_volume_path(), f"pv-{volume}", spec={**common, "capacity": size, "csi": csi})
        for volume, (namespace, name) in self.pvcs.items():
            spec = {**common, "volumeName": f"pv-{volume}", "resources": {"requests": size}}
            self.create(pvc_path(namespace), name, spec=spec)
        self.wait("PVCs are bound", len(self.pvcs), count_bound)

    def _count_protected(self) -> int:
        status = self.status()
        if any(each["reason"] == "BackupsFailed" for each in status.get("notProtected", ())):
            raise RuntimeError(condition({"status": status}, "Protected")["message"])
        return status.get("pvcs", {}).get("protected", 0)

    def _wait_for_each(self, kind: str, is_done: Callable[[Object], object], total: int = 0) -> None:
        path = kind_path(kind, None)
        self.wait(
            f"{kind} objects are done", total or self.case.namespaces, lambda: len([*filter(is_done, self.items(path))])
        )
