"""Runs a Ceph cluster of a newer release on loopback, with three OSDs. It needs root, but no test environment."""

import json
import subprocess
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.environment import ceph_trees, loopback, ports
from tests.environment.commands import DIES_WITH_US, run
from tests.environment.openstack.template import render
from tests.environment.service import ServiceFailed

OSDS = (0, 1, 2)
RADOSGW = "client.rgw.a"
TIMEOUT_SECONDS = 600


class CephCluster:
    def __init__(self, release: str, folder: Path) -> None:
        self.release, self.folder, self.conf = release, folder, folder / "ceph.conf"
        self._tree = ceph_trees.ensure(release)
        self._port = ports.choose(folder).first
        self.monitor = f"[v2:127.0.0.1:{self._port}]"
        self._daemons: dict[str, subprocess.Popen[bytes]] = {}
        self._parent = ThreadPoolExecutor(1)
        """A daemon dies with the thread that has started it, and a caller's thread may end early."""

    def command(self, *words: object) -> list[str]:
        """Runs a program of the tree with this cluster's configuration. Without one, Ceph looks for monitors in DNS."""
        return ["env", f"CEPH_CONF={self.conf}", str(self._tree.bin / "inside"), *map(str, words)]

    def run(self, *words: object) -> str:
        return run(*self.command(*words))

    def ceph(self, *words: object) -> str:
        return self.run("ceph", "--connect-timeout", 120, *words)

    def query(self, *words: object) -> Any:
        answer = self.folder / f"{uuid.uuid4()}.json"  # the output would include warnings
        self.ceph(*words, "--format=json", "-o", answer)
        return json.loads(answer.read_text())

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not condition():
            ended = [name for name, process in self._daemons.items() if process.poll() is not None]
            if ended or time.monotonic() > deadline:
                logs = (f"{name} has ended: {self._output(name).read_text(errors='replace')[-3000:]}" for name in ended)
                raise ServiceFailed("\n".join([f"Ceph {self.release}: gave up waiting for {what}", *logs]))
            time.sleep(0.3)

    def start(self) -> None:
        self._make_monitor()
        self._spawn("ceph-mon", "mon.a")
        self.wait("the monitor", lambda: self._port in ports.listeners())
        (self.folder / "mgr").mkdir()
        self._spawn("ceph-mgr", "mgr.a")
        with ThreadPoolExecutor() as pool:
            list(pool.map(self._make_osd, OSDS))
        self.start_osds()
        self.ceph("osd", "set-require-min-compat-client", "reef")  # for the read balancer
        if self.has_key_types:
            self.ceph("mon", "set", "auth_allowed_ciphers", "aes,aes256k")
            self.ceph("config", "set", "mon", "mon_auth_allow_insecure_key", "true")
        self._require_release(mon=1, mgr=1, osd=len(OSDS))

    @property
    def has_key_types(self) -> bool:
        return self.release != "18.2"

    def start_osds(self) -> None:
        """Starts those that do not run."""
        epoch, stopped = (
            self.query("osd", "dump")["epoch"],
            [each for each in OSDS if f"osd.{each}" not in self._daemons],
        )
        for number in stopped:
            self._spawn("ceph-osd", f"osd.{number}")

        def have_booted() -> bool:
            osds = self.query("osd", "dump")["osds"]
            return all(osds[each]["up"] and osds[each]["up_from"] > epoch for each in stopped)

        self.wait("the OSDs", have_booted)

    def kill_osds(self, numbers: Sequence[int]) -> None:
        for number in numbers:
            self._kill(f"osd.{number}")

    def start_radosgw(self) -> str:
        """Returns its endpoint."""
        endpoint = f"http://127.0.0.1:{self._port + 1}"
        self._spawn("radosgw", RADOSGW)
        self.wait("radosgw", lambda: loopback.answers(endpoint))
        self._require_release(rgw=1)
        return endpoint

    def stop(self) -> None:
        for name in list(self._daemons):
            self._kill(name)
        self._parent.shutdown()

    def _require_release(self, **counts: int) -> None:
        """Asks the running daemons, because Debian unstable will move on to another release."""

        def have_reported() -> bool:
            versions = self.query("versions")
            return all(sum(versions.get(kind, {}).values()) == count for kind, count in counts.items())

        self.wait(f"the versions of {counts}", have_reported)
        for version in self.query("versions")["overall"]:
            if not version.startswith(f"ceph version {self.release}."):
                raise ServiceFailed(f"expected Ceph {self.release}, but Debian has {version}; update ceph_trees.SUITES")
            print(f"{', '.join(counts)}: {version}", flush=True)

    def _make_monitor(self) -> None:
        fsid, keyring, monmap = uuid.uuid4(), self.folder / "keyring", self.folder / "monmap"
        render(
            "ceph-cluster.conf", self.conf, FOLDER=self.folder, FSID=fsid, MONITOR=self.monitor,
            RADOSGW_PORT=self._port + 1, BIND_FIRST_PORT=self._port + 2, BIND_LAST_PORT=self._port + ports.BLOCK_PORTS - 1,
        )  # fmt: skip
        everything = [word for kind in ("mon", "osd", "mgr") for word in ("--cap", kind, "allow *")]
        self.run("ceph-authtool", "--create-keyring", keyring)
        for name in ("mon.", "client.admin", "mgr.a", RADOSGW, *(f"osd.{each}" for each in OSDS)):
            self.run("ceph-authtool", keyring, "--gen-key", "--name", name, *everything)
        self.run("monmaptool", "--create", "--addv", "a", self.monitor, "--fsid", fsid, monmap)
        self.run("ceph-mon", "--mkfs", "--id", "a", "--monmap", monmap)

    def _make_osd(self, number: int) -> None:
        (self.folder / f"osd.{number}").mkdir()
        self.ceph("osd", "create", osd_uuid := uuid.uuid4(), number)
        self.run("ceph-osd", "--id", number, "--mkfs", "--osd-uuid", osd_uuid)

    def _output(self, name: str) -> Path:
        return self.folder / f"{name}.out"

    def _spawn(self, program: str, name: str) -> None:
        with self._output(name).open("ab") as output:
            command = [*DIES_WITH_US, *self.command(program, "-f", "--name", name)]
            self._daemons[name] = self._parent.submit(
                subprocess.Popen,
                command,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            ).result()

    def _kill(self, name: str) -> None:
        process = self._daemons.pop(name)
        process.kill()
        process.wait()


@contextmanager
def running(release: str) -> Iterator[CephCluster]:
    with tempfile.TemporaryDirectory(prefix="ceph-") as folder:
        cluster = CephCluster(release, Path(folder))
        try:
            cluster.start()
            yield cluster
        finally:
            cluster.stop()
