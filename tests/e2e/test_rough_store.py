"""Commands and Jobs outlast a proxy before MinIO that fails for minutes. restic and rclone get the same treatment.

Each scenario has its own proxy, and all run at once, because they mostly wait.
"""

import hashlib
import json
import math
import random
import re
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

import pytest

from tests.bench import shell
from tests.bench.disk_tools import CINDERBANK, Rclone, Restic, require_same
from tests.bench.local_store import LocalStore, local_store
from tests.e2e.conftest import Running, SiteNamespaces
from tests.environment.paths import CLONE
from tests.environment.s3 import BUCKET
from tests.fixtures.bank_shell import BankShell
from tests.fixtures.cloud import MIB, Content
from tests.fixtures.gate import LIMIT_SECONDS, Fault, Gate
from tests.fixtures.namespace import Namespace, condition
from tests.fixtures.site import RealSite, RealSites, backup, restore

pytestmark = [pytest.mark.timeout(2400), pytest.mark.nightly]

DISK_BYTES = 64 * MIB
VOLUME = Content(size_gib=1, used_mib=48)
CALM_REQUESTS = 2
"""The trouble begins after this many requests for data."""


class Trouble(NamedTuple):
    name: str
    fault: Fault
    seconds: float
    share: float = 1.0


TROUBLES = (
    Trouble("3 min SlowDown", Fault.SLOW_DOWN, 180),
    Trouble("1 min resets", Fault.RESET, 60),
    Trouble("10 % 503", Fault.SLOW_DOWN, math.inf, 0.1),
)


class RoughGate(Gate):
    """Works well until the transfer that follows `arm` is under way."""

    def __init__(self, upstream: str, trouble: Trouble) -> None:
        super().__init__(upstream)
        self.trouble = trouble
        self.faults = 0
        self.began_at: float | None = None
        self._chance = random.Random(1)
        self._data_requests = 0
        self._choosing = threading.Lock()

    def arm(self, data_part: str = "/chunks/") -> None:
        self.fault_of = partial(self._choose, data_part)

    def _choose(self, data_part: str, keys: Sequence[str]) -> Fault | None:
        with self._choosing:
            if self.began_at is None:
                self._data_requests += any(data_part in key for key in keys)
                if self._data_requests <= CALM_REQUESTS:
                    return None
                self.began_at = time.monotonic()
            elif time.monotonic() > self.began_at + self.trouble.seconds or self._chance.random() > self.trouble.share:
                return None
            self.faults += 1
            return self.trouble.fault


Scenario = Callable[[RoughGate], str | None]
"""Raises unless the bytes are equal in the end. It may return a remark."""


class Commands:
    """The scenarios without a cloud. They share a disk, and a bank with its backup."""

    def __init__(self, store: LocalStore) -> None:
        self._store = store
        self._disk = store.folder / "disk"
        self._disk.write_bytes(random.Random(1).randbytes(DISK_BYTES))
        self._run(f"import {self._disk} --name db --bank {self._bank('source')}")

    def _bank(self, prefix: str, gate: Gate | None = None) -> Path:
        endpoint = gate.url if gate else self._store.endpoint
        file = self._store.folder / f"{prefix}-{urlsplit(endpoint).port}-{threading.get_ident()}.yaml"
        file.write_text(json.dumps({"endpoint": endpoint, "bucket": BUCKET, "prefix": prefix}))
        return file

    def _run(self, words: str) -> None:
        shell.run(
            f"{CINDERBANK} bank {words}", self._store.keys | {"PYTHONPATH": str(CLONE / "operator")}, self._store.folder
        )

    def _require_disk_in(self, bank: Path) -> None:
        self._run(f"export db - --bank {bank} | cmp - {self._disk}")

    def imports(self, gate: RoughGate) -> None:
        prefix = f"import-{urlsplit(gate.url).port}"
        gate.arm()
        self._run(f"import {self._disk} --name db --bank {self._bank(prefix, gate)}")
        self._require_disk_in(self._bank(prefix))

    def exports(self, gate: RoughGate) -> None:
        gate.arm()
        self._require_disk_in(self._bank("source", gate))

    def copies(self, gate: RoughGate) -> None:
        prefix = f"copy-{urlsplit(gate.url).port}"
        [backup_id] = set(re.findall(r"/seals/(\w{26})\.", " ".join(self._store.sizes("source/"))))
        gate.arm()
        self._run(f"copy {backup_id} --create --from {self._bank('source', gate)} --to {self._bank(prefix, gate)}")
        self._require_disk_in(self._bank(prefix))

    def checks(self, gate: RoughGate) -> None:
        gate.arm()
        self._run(f"check --level full --bank {self._bank('source', gate)}")
        assert len(gate.done("GET", "/chunks/")) >= DISK_BYTES // (4 * MIB)

    def peer(self, kind: type[Restic | Rclone], gate: RoughGate, *, writes: bool) -> None:
        store = replace(self._store, port=urlsplit(gate.url).port or 0)
        tool = Restic(store, self._disk) if kind is Restic else Rclone(store, self._disk, transfers=4)
        data_part = f"{tool.prefix}/data/" if kind is Restic else f"{tool.prefix}/"
        if writes:
            gate.arm(data_part)
        tool.run(tool.backup())
        if writes:
            gate.fault_of = lambda keys: None
        else:
            gate.arm(data_part)
        tool.run(tool.restore())
        require_same(tool, self._disk)


class GlanceTransfers:
    """Backups at site A and restores at site B, through Glance."""

    def __init__(self, scene: SiteNamespaces, a: RealSite, b: RealSite, folder: Path) -> None:
        self._scene, self._a, self._b, self._folder = scene, a, b, folder
        self.volume_id = a.make_volume("rough", VOLUME)
        self._sha256 = a.volume_sha256(self.volume_id)
        scene.at_a.apply(backup("calm", source={"volumeID": self.volume_id}))
        self._backup_id = scene.at_a.wait_phase("vbk", "calm", "Completed", seconds=LIMIT_SECONDS)["status"]["backupID"]

    def backs_up(self, gate: RoughGate) -> str | None:
        home, name = self._scene.at_a, f"rough-{urlsplit(gate.url).port}"
        prefix = f"{self._scene.prefix}-{name}"
        _add_bank(home, self._a.bank(name, prefix=prefix, endpoint=gate.url))
        gate.arm()
        home.apply(backup(name, source={"volumeID": self.volume_id}, bankRef={"name": name}))
        status = home.wait_phase("vbk", name, "Completed", seconds=2 * LIMIT_SECONDS)["status"]
        file = BankShell(self._folder / name, self._a.stage.environment, prefix, "site-a").file
        export = f"{CINDERBANK} bank export {status['backupID']} - --bank {file}"
        environment = {"PYTHONPATH": str(CLONE / "operator"), "HOME": str(self._folder)}
        with subprocess.Popen(["bash", "-c", export], env=environment, stdout=subprocess.PIPE) as process:
            assert hashlib.file_digest(process.stdout, "sha256").hexdigest() == self._sha256
        return _remark_on_attempts(home, name, status)

    def restores(self, gate: RoughGate) -> str | None:
        home, name = self._scene.at_b, f"rough-{urlsplit(gate.url).port}"
        bank = self._b.bank(name, prefix=self._scene.prefix, endpoint=gate.url)
        bank["spec"]["accessMode"] = "ReadOnly"
        _add_bank(home, bank)
        body = restore(name, backup_id=self._backup_id)
        body["spec"]["source"]["bank"]["bankRef"]["name"] = name
        gate.arm()
        home.apply(body)
        status = home.wait_phase("vrs", name, "Completed", seconds=2 * LIMIT_SECONDS)["status"]
        assert self._b.volume_sha256(status["volumeID"]) == self._sha256
        self._b.cloud.delete_volume(status["volumeID"])
        return _remark_on_attempts(home, name, status)


def _add_bank(home: Namespace, bank: dict) -> None:
    home.apply(bank)
    name = bank["metadata"]["name"]
    home.wait("bank", name, lambda found: condition(found, "Ready").get("status") == "True", seconds=LIMIT_SECONDS)


def _remark_on_attempts(home: Namespace, name: str, status: dict) -> str | None:
    """Only Glance may cause a second attempt, by closing the idle stream."""
    if status["transferAttempt"] == 1:
        return None
    messages = [each["message"] for each in home.events(name)]
    assert any("data of image" in each or "connection to Glance" in each for each in messages), messages
    return f"{status['transferAttempt']} attempts"


class Outcome(NamedTuple):
    cell: str
    error: Exception | None = None


def _play(scenario: Scenario, upstream: str, trouble: Trouble) -> Outcome:
    with closing(RoughGate(upstream, trouble)) as gate:
        try:
            remark = scenario(gate)
            assert gate.began_at is not None, "the trouble never began"
        except Exception as error:
            return Outcome("FAILED", error)
        facts = (f"{time.monotonic() - gate.began_at:.0f} s", f"{gate.faults} faults", remark)
        return Outcome(", ".join(filter(None, facts)))


def test_commands_and_jobs_outlast_a_rough_store(
    scene: SiteNamespaces, stage: RealSites, a: Running, b: Running, tmp_path: Path
) -> None:
    jobs = GlanceTransfers(scene, a.site, b.site, tmp_path)
    with local_store() as store:
        commands = Commands(store)
        own = {
            "backup Job": (jobs.backs_up, stage.environment["S3_ENDPOINT"]),
            "restore Job": (jobs.restores, stage.environment["S3_ENDPOINT"]),
            "bank import": (commands.imports, store.endpoint),
            "bank export": (commands.exports, store.endpoint),
            "bank copy": (commands.copies, store.endpoint),
            "bank check": (commands.checks, store.endpoint),
        }
        peers = {
            "restic backup": (partial(commands.peer, Restic, writes=True), store.endpoint),
            "restic restore": (partial(commands.peer, Restic, writes=False), store.endpoint),
            "rclone upload": (partial(commands.peer, Rclone, writes=True), store.endpoint),
            "rclone download": (partial(commands.peer, Rclone, writes=False), store.endpoint),
        }
        scenarios = own | peers
        futures = {}
        with ThreadPoolExecutor(len(scenarios) * len(TROUBLES)) as pool:
            for trouble in TROUBLES:
                for name, (scenario, upstream) in scenarios.items():
                    futures[name, trouble.name] = pool.submit(_play, scenario, upstream, trouble)
    outcomes = {key: future.result() for key, future in futures.items()}

    print("\nFrom the first fault until the bytes were compared:")
    print(f"{'':16}", *(f"{each.name:32}" for each in TROUBLES))
    for name in scenarios:
        print(f"{name:16}", *(f"{outcomes[name, each.name].cell:32}" for each in TROUBLES))
    errors = {key: outcome.error for key, outcome in outcomes.items() if outcome.error}
    for key, error in errors.items():
        print(*key, repr(error), sep=": ")
    assert [key for key in errors if key[0] in own] == []
    a.site.cloud.delete_volume(jobs.volume_id)
