"""Part `recovery`: measures the restore of all PVCs of a ClusterBackupBank into an empty cluster.

It has the servers of part `cluster`, and is profiled in the same way. `--only small` runs the smallest size beside
the last release, and `--only large` the largest. prose.py has the method.
"""

import os
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from datetime import UTC, datetime
from itertools import product

from cinderbank.kube.paths import persistent_volume_path
from tests.bench import names, recovery_bank
from tests.bench.bench import Bench
from tests.bench.cluster_site import (
    NAME,
    QUICK_IDLE_SECONDS,
    SITE,
    STALL_SECONDS,
    Case,
    MeasuredCluster,
    Pvc,
    StepProgress,
    compared_rounds,
    namespace_counts,
    run_selected,
)
from tests.bench.versions import CURRENT, Version, last_release
from tests.fixtures.cloud import until
from tests.fixtures.namespace import Object, condition

COMMAND = ("restore", "--all-pvcs", "--all-namespaces", "--cluster-bank", NAME, "--site", SITE, "--same-run", "--wait")
"""That of docs/disaster-recovery.md without --yes, so that the plan and the confirmation are measured too."""
QUESTION = b"[y/N]"
SUCCESS = "The sync may begin"
IDLE_SECONDS = 600.0
POLL_SECONDS = 0.1


def run(bench: Bench, _stage: object) -> None:
    """Nothing runs beside the idle minutes, whose CPU time is part of a figure."""
    counts = namespace_counts(bench)
    small = Case.of_namespaces(counts[0])
    large = Case.of_namespaces(counts[-1])
    groups = {
        names.SMALL: lambda: _measure(bench, small, [last_release(), CURRENT], compared_rounds(bench)),
        names.LARGE: lambda: _measure(bench, large, [CURRENT], range(1)),
    }
    if len(counts) == 1 and bench.options.wants(names.SMALL):
        del groups[names.LARGE]
    run_selected(bench, groups)


def _measure(bench: Bench, case: Case, versions: Sequence[Version], rounds: range) -> None:
    bench.drop(case.name)
    for number, version in product(rounds, versions):
        with ExitStack() as opened:
            site = MeasuredRecoveryCluster(bench, opened, version, case)
            site.prepare()
            with site.measure(names.RECOVERY, round_number=number) as stages:
                stages.update(site.recover())
            bench.confirm(site.verify)
            bench.save()
            if version is CURRENT and number == rounds[-1]:  # the figures need the idle minutes only once
                site.measure_idle(QUICK_IDLE_SECONDS if bench.options.quick else IDLE_SECONDS)


def verify_volumes(pvcs: Sequence[Pvc], pvs: Sequence[Object], images: Mapping[str, bytes]) -> None:
    """Raise ValueError unless exactly one PV is reserved for each PVC, and its volume has that PVC's data. `images` has
    the content of each existing volume, by its ID."""
    reserved = []
    for pv in pvs:
        reference = pv["spec"]["claimRef"]
        pvc = Pvc(reference["namespace"], reference["name"])
        image = images.get(pv["spec"]["csi"]["volumeHandle"])
        if image is None or not recovery_bank.has_content_of(pvc, image):
            raise ValueError(f"the volume for {pvc.namespace}/{pvc.name} does not have its data")
        reserved.append(pvc)
    if sorted(reserved) != sorted(pvcs):
        raise ValueError(f"the {len(reserved)} PVs do not match the {len(pvcs)} PVCs")


class MeasuredRecoveryCluster(MeasuredCluster):
    def prepare(self) -> None:
        """Fill the bucket as the lost site has left it, and follow steps 1 and 2 of the runbook."""
        recovery_bank.fill(self.s3.store, self.pvcs)
        self.start_operator()
        self.create_cluster_bank("site-b")
        until(self._is_accepted, STALL_SECONDS, "the ClusterBackupBank")

    def _is_accepted(self) -> bool:
        return condition({"status": self.status()}, "Accepted").get("status") == "True"

    def recover(self) -> dict[str, datetime]:
        """Run the command, and confirm its plan at once. Return the times of the stages."""
        log = self.operator.log.with_suffix(".cli")
        progress = StepProgress(self.bench, "volumes are restored", len(self.pvcs))
        confirmed_at = None
        with ExitStack() as opened:
            keyboard, terminal = os.openpty()
            opened.callback(os.close, keyboard)
            opened.callback(os.close, terminal)
            output = opened.enter_context(log.open("wb"))
            command = self.version.command(*COMMAND)
            cli = subprocess.Popen(command, env=self.cli_environment, stdin=terminal, stdout=output, stderr=output)
            opened.callback(cli.wait)
            opened.callback(cli.kill)
            while cli.poll() is None:
                if confirmed_at is None and QUESTION in log.read_bytes():
                    confirmed_at = datetime.now(UTC)
                    os.write(keyboard, b"y\n")
                progress.update(len(self.cloud.made_of))
                time.sleep(POLL_SECONDS)
        text = log.read_text()
        if cli.returncode or SUCCESS not in text:
            raise RuntimeError(f"exit code {cli.returncode}: {text[-400:]}")
        return {names.CONFIRMED: confirmed_at, names.FIRST_JOB: self.cloud.first_job_at}

    def verify(self) -> None:
        images = {volume: self.cloud.made_of[volume] for volume in self.cloud.things["volumes"]}
        verify_volumes(list(self.pvcs.values()), self.items(persistent_volume_path()), images)

    def measure_idle(self, seconds: float) -> None:
        """Measure from the very end of the recovery, while the restores wait for their PVCs."""
        recovered = self.last_reading
        with self.measure(names.AT_REST, since=recovered):
            elapsed = datetime.now(UTC) - recovered.at
            time.sleep(max(seconds - elapsed.total_seconds(), 0))
            if leaked := self.cloud.temporary_resources:
                raise RuntimeError(f"{leaked} temporary resources remain in the cloud")
