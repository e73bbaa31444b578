"""Runs a Job of part `wide` on the test environment's node, where the kubelet states its budget and the kernel enforces
its limit.

The Job copies a backup between two banks. That needs no volume, and holds the buffers of a restore and of a backup.
"""

import json
import uuid
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import yaml

from cinderbank.facts import GIB, JobRunning, TransferSucceeded
from cinderbank.jobs.job import TRANSFER, JobAccess
from cinderbank.kube.jobs import JOB_FOLDER, TEMPLATE, KubeJobs
from cinderbank.kube.objects import VOLUME_BACKUP, Key
from cinderbank.kube.pvc.client import quantity_bytes
from cinderbank.ports.jobs import CopyTransfer
from tests.bench import names
from tests.bench.bench import Bench
from tests.bench.cost import Look, Watch
from tests.bench.disk_tools import Own
from tests.bench.ground import SITE, stage_with
from tests.bench.measurement import Measurement
from tests.bench.shell import LIMIT_SECONDS
from tests.environment.paths import CLONE
from tests.fixtures import devices
from tests.fixtures.cloud import until
from tests.fixtures.site import OPERATOR_NAMESPACE, RealSite


def job_memory_bytes(case: str) -> dict[str, int]:
    """Return `requests` and `limits` of the chart, multiplied for this case."""
    resources = yaml.safe_load((CLONE / "deploy/chart/values.yaml").read_text())["jobs"]["resources"]
    return {kind: names.MEMORY_FACTORS[case] * quantity_bytes(values["memory"]) for kind, values in resources.items()}


def copy_in_pods(bench: Bench, tool: Own) -> None:
    with stage_with(["kubernetes"]) as stage, devices.plain_node(stage):
        site = stage.site(SITE)
        devices.install_job_image(site)
        with (
            site.operator_api() as api,
            closing(KubeJobs(TRANSFER, api, OPERATOR_NAMESPACE, 1, lambda _: None)) as runner,
        ):
            try:
                for case in names.MEMORY_FACTORS:
                    _set_memory(site, case)
                    _copy(bench, runner, tool, case)
            finally:
                _set_memory(site, names.CHART_MEMORY)


def _set_memory(site: RealSite, case: str) -> None:
    resources = {kind: {"memory": f"{size >> 20}Mi"} for kind, size in job_memory_bytes(case).items()}
    change = {"template": {"spec": {"containers": [{"name": "job", "resources": resources}]}}}
    site.namespace(OPERATOR_NAMESPACE).run("patch", "podtemplate", TEMPLATE, "--patch", json.dumps(change))


def _copy(bench: Bench, runner: KubeJobs, tool: Own, case: str) -> None:
    backup = tool.open_last().manifest.description
    key = Key(VOLUME_BACKUP, "bench", "wide", str(uuid.uuid4()))
    target = replace(tool.access, location=replace(tool.access.location, prefix=key.uid))
    jobs = runner.of(key, JobAccess(tool.access, target=target))

    def copy() -> None:
        jobs.start(CopyTransfer(backup.site, backup.backup_id, backup.backup_id, backup.size_bytes))
        until(lambda: not isinstance(jobs.observe(), JobRunning), LIMIT_SECONDS, "the end of the copy")
        if not isinstance(result := jobs.observe(), TransferSucceeded):
            raise RuntimeError(f"the Job ended with {result}")

    about = Measurement(names.COPY_IN_POD, names.OWN, case, size_gib=backup.size_bytes / GIB)
    bench.measure(about, copy, Watch(_is_job_in_pod))
    bench.tidy(lambda: runner.forget(key))


def _is_job_in_pod(process: Look) -> bool:
    return f"{JOB_FOLDER}/job.json".encode() in Path(f"/proc/{process.pid}/cmdline").read_bytes()
