"""What parts `cluster` and `recovery` share: a site with one version of cinderbank, and the measurement of a step."""

import base64
import json
import os
import re
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

from cinderbank.api.backup_bank import ACCESS_KEY_ID, SECRET_ACCESS_KEY
from cinderbank.cli.init.cluster_bank import DEFAULT_BANK
from cinderbank.controllers.context.clouds import CLOUDS_YAML
from cinderbank.kube.objects import CLUSTER_BACKUP_BANK
from cinderbank.kube.paths import kind_path, namespace_path, object_path
from cinderbank.runs.pvc.interface import CSI_DRIVER
from tests.bench import names
from tests.bench.backups import watch
from tests.bench.bench import Bench
from tests.bench.cluster_servers import (
    CLI_ACCOUNT,
    CountingCloud,
    IndexedStore,
    RequestCounts,
    kubernetes_requests,
    new_cluster,
)
from tests.bench.cost import Look, machine_cpu_seconds
from tests.bench.measurement import Measurement
from tests.bench.versions import Version
from tests.environment.paths import CLONE
from tests.fakes import s3_server
from tests.fixtures.namespace import GROUP, Object, secret
from tests.fixtures.operator_process import OperatorProcess
from tests.fixtures.site import OPERATOR_ACCOUNT, OPERATOR_NAMESPACE
from tests.unit.policy.children import volume_id

QUICK_SIZES = (2, 6)
QUICK_IDLE_SECONDS = 10.0
COMPARED_ROUNDS = 3
STALL_SECONDS = 900.0
"""A step fails after this time without progress. It is longer than the retry interval of a queued backup."""
PROGRESS_SECONDS = 30.0
NAME, PREFIX, SITE, STORAGE_CLASS = "cluster", "production", "site-a", "cinder"
PARENT_PATH = object_path(CLUSTER_BACKUP_BANK, "", NAME)
KEY = bytes(range(32))


class Pvc(NamedTuple):
    namespace: str
    name: str


@dataclass(frozen=True, slots=True)
class Case:
    """The size of a cluster, and the name under which its measurements are stored."""

    name: str
    namespaces: int
    pvcs_per_namespace: int = names.PVCS_PER_NAMESPACE

    @classmethod
    def of_namespaces(cls, count: int) -> Case:
        return cls(names.NAMESPACES.format(count), count)

    def pvcs(self) -> dict[str, Pvc]:
        """Return the PVCs by the IDs of their original volumes."""
        return {
            volume_id(number): Pvc(f"team-{number // self.pvcs_per_namespace:03}", f"data-{number:04}")
            for number in range(self.namespaces * self.pvcs_per_namespace)
        }


def namespace_counts(bench: Bench) -> tuple[int, ...]:
    """Return the sizes to measure, beginning with the smallest."""
    return bench.options.namespaces or (QUICK_SIZES if bench.options.quick else names.CLUSTER_SIZES)


def compared_rounds(bench: Bench) -> range:
    """Return the rounds in which two versions alternate."""
    return range(1 if bench.options.quick else COMPARED_ROUNDS)


def run_selected(bench: Bench, groups: dict[str, Callable[[], None]]) -> None:
    """Run the groups that `--only` selects, also after one has failed. The others keep their earlier results."""
    bench.keep(lambda _: True)
    errors = []
    for name, measure in groups.items():
        if not bench.options.wants(name):
            continue
        try:
            measure()
        except Exception as error:
            errors.append(error)
        bench.save()
    print(breakdown(bench.result().measurements), flush=True)
    if errors:
        raise ExceptionGroup(f"part {bench.part} is incomplete", errors)


def breakdown(rows: Sequence[Measurement]) -> str:
    """Return each step's counts with a column for each case and version, and the last divided by the first."""
    lines = []
    for action in dict.fromkeys(row.action for row in rows):
        measured = [row for row in rows if row.action == action and not row.error]
        lines += ["", action.ljust(64) + "".join(f"{row.case:>26}" for row in measured) + "  growth"]
        lines.append(" " * 64 + "".join(f"{row.tool:>26}" for row in measured))
        columns = [{"CPU seconds": row.mover_cpu_seconds, **row.stages, **row.counts} for row in measured]
        for name in sorted(set().union(*columns)):
            values = [counts.get(name, 0) for counts in columns]
            growth = f"{values[-1] / values[0]:8.1f}" if values[0] and len(values) > 1 else ""
            lines.append(f"  {name:<62}{''.join(f'{value:>26,}' for value in values)}{growth}")
    return "\n".join(lines)


@dataclass(frozen=True, slots=True)
class Reading:
    """The counters of a site at one moment."""

    at: datetime
    operator_cpu_seconds: float
    machine_cpu_seconds: float
    requests: Counter[str]


class MeasuredCluster:
    """A cluster without PVCs, its cloud, an empty bucket, and an operator that has yet to be started."""

    def __init__(
        self, bench: Bench, opened: ExitStack, version: Version, case: Case, volume_ids: Sequence[str] = ()
    ) -> None:
        self.bench = bench
        self.version = version
        self.case = case
        self.pvcs = case.pvcs()
        self.last_reading: Reading | None = None
        """That of the end of the last measurement."""
        self._counts = RequestCounts()
        self.folder = Path(opened.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        self.cloud = opened.enter_context(CountingCloud(volume_ids, self._counts))
        self.s3 = opened.enter_context(s3_server.serving(IndexedStore()))
        self.s3.requests = self._counts
        self.cluster = opened.enter_context(new_cluster(self.folder, version))
        self._create_secrets()
        self.create("/apis/storage.k8s.io/v1/storageclasses", STORAGE_CLASS, provisioner=CSI_DRIVER)
        self.operator = self._new_operator()
        opened.callback(self.operator.stop)
        kubeconfig = self.cluster.kubeconfig_for_service_account(OPERATOR_NAMESPACE, CLI_ACCOUNT)
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("OS_", "CINDERBANK_"))}
        self.cli_environment = {**inherited, "KUBECONFIG": str(kubeconfig)}

    def _new_operator(self) -> OperatorProcess:
        settings = {
            **self.version.environment,
            "CINDERBANK_JOB_RUNNER": "kubernetes",  # the default in a Pod
            "CINDERBANK_CSI_AUTH_URLS": f"{self.cloud.url}/identity/v3",
            "CINDERBANK_CLOUD_REQUESTS_PER_SECOND": "1000",
        }
        name = re.sub(r"\W+", "-", f"{self.bench.part} {self.case.name} {self.version.tool}")
        log = CLONE / ".bench" / f"{name}.log"
        log.unlink(missing_ok=True)
        kubeconfig = self.cluster.kubeconfig_for_service_account(OPERATOR_NAMESPACE, OPERATOR_ACCOUNT)
        return OperatorProcess(kubeconfig, log, settings)

    def start_operator(self) -> None:
        self.operator.start()
        pid = self.operator.process.pid
        self.bench.say(f"operator: pid {pid}, log {self.operator.log}; KUBECONFIG={self.cluster.kubeconfig}")
        self.bench.calibrate()

    @contextmanager
    def measure(
        self, action: str, since: Reading | None = None, round_number: int = 0
    ) -> Iterator[dict[str, datetime]]:
        """Record what the operator uses until the end of the block, which may add the times of stages to the yielded
        dict. An error is recorded too, and raised."""
        about = Measurement(action, self.version.tool, self.case.name, round_number)
        first = since or self._read()
        stages: dict[str, datetime] = {}
        self.cloud.peak_temporary_volumes = 0
        try:
            with watch(self.operator) as watched:
                yield stages
            self.operator.fetch("/readyz")  # an operator that has died would look cheap
        except Exception as error:
            self.bench.failed(about, error)
            raise
        last = self.last_reading = self._read()
        counts = last.requests - first.requests + kubernetes_requests(self.cluster.audit_lines(), first.at, last.at)
        totals = Counter({names.TEMPORARY_VOLUMES: self.cloud.peak_temporary_volumes})
        for name, count in counts.items():
            totals[name.partition(":")[0]] += count
        row = replace(
            about,
            seconds=round((last.at - first.at).total_seconds(), 2),
            mover_cpu_seconds=round(last.operator_cpu_seconds - first.operator_cpu_seconds, 2),
            machine_cpu_seconds=round(last.machine_cpu_seconds - first.machine_cpu_seconds, 2),
            peak_mib=round(watched.peak_mib, 1),
            stages={name: round((at - first.at).total_seconds(), 2) for name, at in stages.items()},
            counts=dict(sorted((counts + totals).items())),
        )
        self.bench.note(row)

    def _read(self) -> Reading:
        process = Look.parse(Path(f"/proc/{self.operator.process.pid}/stat").read_text())
        return Reading(datetime.now(UTC), process.cpu_seconds, machine_cpu_seconds(), self._counts.read())

    def create_cluster_bank(self, site_name: str) -> None:
        s3 = {"endpoint": self.s3.url, "bucket": s3_server.BUCKET, "prefix": PREFIX, "addressing": "Path"}
        later = datetime.now(UTC) + timedelta(hours=12)
        spec = {
            "bank": {
                **DEFAULT_BANK,
                "site": site_name,
                "s3": {**s3, "credentialsSecretRef": {"name": "s3"}},
                "encryption": {"keySecretRef": {"name": "key"}},
            },
            "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "here"},
            "namespaceSelector": {},
            "policy": {"schedule": f"0 {later.hour} * * *", "retention": {"keepLast": 7}},
        }
        body = {"apiVersion": GROUP, "kind": CLUSTER_BACKUP_BANK, "metadata": {"name": NAME}, "spec": spec}
        self.cluster.request("POST", kind_path(CLUSTER_BACKUP_BANK, None), body)

    def create(self, path: str, name: str, **fields: object) -> None:
        self.cluster.request("POST", path, {"metadata": {"name": name}, **fields})

    def _create_secrets(self) -> None:
        keys = s3_server.CREDENTIALS
        for body in (
            secret("openstack", {CLOUDS_YAML: json.dumps(self.cloud.clouds_yaml())}),
            secret("s3", {ACCESS_KEY_ID: keys.access_key, SECRET_ACCESS_KEY: keys.secret_key}),
            secret("key", {"key": base64.b64encode(KEY).decode()}),
        ):
            self.cluster.request("POST", f"{namespace_path(OPERATOR_NAMESPACE)}/secrets", body)

    def status(self) -> Object:
        return self.cluster.request("GET", PARENT_PATH).get("status", {})

    def items(self, path: str) -> list[Object]:
        return [{"status": {}, **each} for each in self.cluster.request("GET", path)["items"]]

    def wait(self, what: str, total: int, count: Callable[[], int]) -> None:
        progress = StepProgress(self.bench, what, total)
        while (found := count()) < total:
            progress.update(found)
            time.sleep(1.0)


class StepProgress:
    """Prints the progress of a step, and raises TimeoutError if it has stalled."""

    def __init__(self, bench: Bench, what: str, total: int) -> None:
        self._say = bench.say
        self._goal = f"{total} {what}"
        self._best = 0
        self._progressed_at = self._reported_at = time.monotonic()

    def update(self, done: int) -> None:
        now = time.monotonic()
        if done > self._best:
            self._best = done
            self._progressed_at = now
        if now - self._progressed_at > STALL_SECONDS:
            raise TimeoutError(f"only {done} of {self._goal}")
        if now - self._reported_at > PROGRESS_SECONDS:
            self._reported_at = now
            self._say(f"{done} of {self._goal}")
