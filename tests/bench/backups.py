"""Part `backups`: what many VolumeBackups cost one operator: memory, CPU, reconciliations, requests.

Some wait for a transfer slot, as many fail at their cloud again and again, and all others are Completed. The operator
is a process of its own. API server, cloud and S3 store are stand-ins in this process: it needs no test environment, and
nothing but the operator is measured. A second case has two teams, of which one has thousands of broken objects.
"""

import base64
import json
import tempfile
import time
import uuid
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path

from prometheus_client.parser import text_string_to_metric_families

from cinderbank.api.backup_bank import ACCESS_KEY_ID, SECRET_ACCESS_KEY
from cinderbank.controllers.context.clouds import CLOUDS_YAML
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP
from cinderbank.kube.paths import namespace_path, object_path, secret_path
from cinderbank.model import API_VERSION
from tests.bench.bench import Bench, Done
from tests.bench.cost import Watch
from tests.bench.measurement import Measurement
from tests.bench.names import (
    AFTER_START,
    ALL_BEGUN,
    ALL_REFUSED,
    ALONE,
    AT_REST,
    BESIDE_BROKEN,
    ONE_BACKUP,
    OWN,
    READY,
    STARTED_AGAIN,
)
from tests.fakes import kube_server, s3_server
from tests.fakes.kube import Object
from tests.fakes.small_cloud import SmallCloud
from tests.fixtures.operator_process import OperatorProcess
from tests.unit.openstack.cloud import Answer
from tests.unit.policy.children import volume_id

UNFINISHED = 100
"""So many wait, and so many fail."""
OWN_COUNTS = RECONCILIATIONS, WRITES = "ticks", "status writes"
"""The operator's own counters."""
NAMESPACE = "team"
NOISY = "noisy"
"""The namespace of the broken objects. Lists have it before NAMESPACE, which is the worse order."""
REPEATS = 3
LIMIT_SECONDS = 3600.0
LOOK_SECONDS = 1.0


def run(bench: Bench, _stage: object) -> None:
    """Once each, whatever `rounds` says: a rest takes ten minutes."""
    _two_teams(bench, 800 if bench.options.quick else 8000)
    rest_seconds = 60.0 if bench.options.quick else 620.0
    for many in (1000,) if bench.options.quick else (1000, 10_000):
        with ExitStack() as opened:
            world = BenchNamespace(opened, many)
            case = f"{many} VolumeBackups"
            bench.calibrate()
            for action, act in (
                (ONE_BACKUP, world.one_backup),
                (ALL_BEGUN, world.begin_all),
                (STARTED_AGAIN, world.start_again),
                (AT_REST, lambda: time.sleep(rest_seconds)),
            ):
                if not bench.measure(Measurement(action, OWN, case), world.counted(act), watch(world.operator)):
                    break


def _two_teams(bench: Bench, broken: int) -> None:
    with ExitStack() as opened:
        world = BenchNamespace(opened, broken)

        def measure(action: str, act: Callable[[], object], repeats: int = 1) -> None:
            for turn in range(repeats):
                bench.measure(Measurement(action, OWN, case, turn), world.counted(act), watch(world.operator))

        case = f"two teams, {broken} broken"
        world.one_backup()  # not measured: it imports the SDK and logs in
        measure(ALONE, world.one_backup, REPEATS)
        world.add_broken()
        measure(BESIDE_BROKEN, world.one_backup, REPEATS)
        measure(ALL_REFUSED, world.wait_for_the_broken)
        world.operator.stop()
        world.add_completed(broken)
        case = f"two teams, {2 * broken} VolumeBackups"
        bench.measure(Measurement(READY, OWN, case), world.operator.start, watch(world.operator))
        measure(AFTER_START, world.one_backup)


def watch(operator: OperatorProcess) -> Watch:
    """The operator alone, also when it is started again."""
    return Watch(lambda _: True, lambda: [] if operator.process is None else [str(operator.process.pid)])


class BenchNamespace:
    """A namespace with its Secrets and its BackupBank, and an operator."""

    def __init__(self, opened: ExitStack, many: int) -> None:
        self._many = many
        self._made = 0
        self._cloud = opened.enter_context(SmallCloud(map(volume_id, range(UNFINISHED + 1))))
        self._away = opened.enter_context(SmallCloud([]))
        self._away.login = Answer(503, {"error": {"message": "Keystone is away"}})
        self._store = opened.enter_context(s3_server.serving())
        self._kube = kube_server.WatchedKube()
        folder = Path(opened.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        kubeconfig = folder / "kubeconfig"
        kubeconfig.write_text(json.dumps(opened.enter_context(kube_server.serving(self._kube))))
        self._kube.put(namespace_path("kube-system"), {"metadata": {"uid": str(uuid.uuid4())}})
        clouds = {"clouds": {name: cloud.clouds_yaml()["clouds"]["here"] for name, cloud in self._clouds.items()}}
        self._secret("openstack", {CLOUDS_YAML: json.dumps(clouds)})
        keys = s3_server.CREDENTIALS
        self._secret("s3", {ACCESS_KEY_ID: keys.access_key, SECRET_ACCESS_KEY: keys.secret_key})
        s3 = {"endpoint": self._store.url, "bucket": s3_server.BUCKET, "credentialsSecretRef": {"name": "s3"}}
        self._put(BACKUP_BANK, "main", {"site": "site-a", "s3": {**s3, "addressing": "Path"}})
        settings = {"CINDERBANK_LOG_FORMAT": "text"}
        self.operator = OperatorProcess(kubeconfig, folder / "log", settings)
        opened.callback(self.operator.stop)
        self.operator.start()
        # The bank is validated, and its first maintenance has ended.
        self._until(lambda: "maintenance" in self._kube.objects[self._path(BACKUP_BANK, "main")]["status"])

    @property
    def _clouds(self) -> dict[str, SmallCloud]:
        return {"here": self._cloud, "away": self._away}

    def counted(self, act: Callable[[], object]) -> Callable[[], Done]:
        def step() -> Done:
            before, pid = self._counts(), self._pid
            act()
            after = self._counts()
            if pid != self._pid:  # its own counters began anew
                before = Counter({name: count for name, count in before.items() if name not in OWN_COUNTS})
            return Done(counts=dict(after - before))

        return step

    def one_backup(self) -> None:
        """The first backup of another volume."""
        name = f"backup-{self._made}"
        self._put(VOLUME_BACKUP, name, spec(self._made))
        self._made += 1
        path = self._path(VOLUME_BACKUP, name)
        self._until(lambda: self._kube.objects[path]["status"].get("phase") == "Completed", look_seconds=0.05)

    def add_completed(self, many: int) -> None:
        """Copies of the first backup."""
        first = self._kube.objects[self._path(VOLUME_BACKUP, "backup-0")]
        for number in range(many):
            metadata = {"namespace": NAMESPACE, "name": f"completed-{number}"}
            self._kube.put(self._path(VOLUME_BACKUP, metadata["name"]), {**first, "metadata": metadata})

    def add_broken(self) -> None:
        """Their namespace has no Secret. The watch gets all of them at once."""
        with self._kube.changed:
            for number in range(self._many):
                self._put(VOLUME_BACKUP, f"broken-{number}", spec(number), NOISY)

    def wait_for_the_broken(self) -> None:
        self._until(lambda: sum("lastError" in each["status"] for _, each in self._backups()) >= self._many)

    def begin_all(self) -> None:
        """Those that are not Completed go as far as they can."""
        self.operator.stop()
        self.add_completed(self._many - 2 * UNFINISHED - 1)
        self._cloud.answers_with_data = False
        for number in range(1, UNFINISHED + 1):
            self._put(VOLUME_BACKUP, f"waiting-{number}", spec(number))
            self._put(VOLUME_BACKUP, f"failing-{number}", spec(number, "away"))
        self.operator.start()
        self._until(self._all_have_begun)

    def start_again(self) -> None:
        """Until each that is not Completed was looked at."""
        self.operator.stop()
        self.operator.start()
        self._until(lambda: self._counts()[RECONCILIATIONS] >= 2 * UNFINISHED)

    def _all_have_begun(self) -> bool:
        phases = self._phases()
        failing = sum("lastError" in each["status"] for name, each in self._backups() if name.startswith("failing"))
        return phases["Queued"] + phases["Transferring"] == failing == UNFINISHED

    def _backups(self) -> list[tuple[str, Object]]:
        with self._kube.changed:
            every = [*self._kube.objects.values()]
        return [(each["metadata"]["name"], each) for each in every if each.get("kind") == VOLUME_BACKUP]

    def _phases(self) -> Counter[str]:
        return Counter(each["status"].get("phase", "") for _, each in self._backups())

    @property
    def _pid(self) -> int | None:
        return None if self.operator.process is None else self.operator.process.pid

    def _counts(self) -> Counter[str]:
        first = self._kube.objects.get(self._path(VOLUME_BACKUP, "backup-0"))
        found = Counter(
            {
                "cloud requests": len(self._cloud.requests),
                "S3 requests": len(self._store.requests),
                "bytes of the object": 0 if first is None else len(json.dumps(first)),
            }
        )
        for family in text_string_to_metric_families(self.operator.fetch("/metrics")):
            for sample in family.samples:
                if sample.name == "cinderbank_ticks_total" and sample.labels["kind"] == VOLUME_BACKUP:
                    found[RECONCILIATIONS] += int(sample.value)
                if sample.name == "cinderbank_status_writes_total" and sample.labels["outcome"] == "written":
                    found[WRITES] += int(sample.value)
        return found

    def _until(self, done: Callable[[], bool], look_seconds: float = LOOK_SECONDS) -> None:
        deadline = time.monotonic() + LIMIT_SECONDS
        while not done():
            if time.monotonic() > deadline:
                raise RuntimeError(f"not done after {LIMIT_SECONDS:.0f} s: {dict(self._phases())}")
            time.sleep(look_seconds)

    def _path(self, kind: str, name: str) -> str:
        return object_path(kind, NAMESPACE, name)

    def _secret(self, name: str, data: Mapping[str, str]) -> None:
        encoded = {key: base64.b64encode(text.encode()).decode() for key, text in data.items()}
        body = {"metadata": {"namespace": NAMESPACE, "name": name}, "data": encoded}
        self._kube.put(secret_path(NAMESPACE, name), body)

    def _put(self, kind: str, name: str, body: Object, namespace: str = NAMESPACE) -> None:
        metadata = {"namespace": namespace, "name": name}
        found = {"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": body, "status": {}}
        with self._kube.changed:
            self._kube.put(object_path(kind, namespace, name), found)


def spec(number: int, cloud: str = "here") -> Object:
    return {
        "source": {"volumeID": volume_id(number)},
        "cloudCredentialsRef": {"secretName": "openstack", "cloudName": cloud},
        "bankRef": {"name": "main"},
    }
