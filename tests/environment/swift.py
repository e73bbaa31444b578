"""Runs OpenStack Swift with its S3 API on loopback. It needs root, but no test environment.

The configuration is Debian's, with `s3api` added to the pipeline. No replicator or updater runs.
"""

import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from configparser import ConfigParser
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.environment import swift_tree
from tests.environment.commands import DIES_WITH_US, run
from tests.environment.ports import choose, listeners
from tests.environment.s3 import SWIFT, Store
from tests.environment.service import ServiceFailed
from tests.environment.sigv4 import Keys

KEYS = Keys("test:tester", "testing")
"""A tempauth user in Debian's configuration."""
STORAGE = ("account", "container", "object")
START_SECONDS = 300

SERVE = """
import runpy, sys
from swift.common.utils import set_swift_dir
set_swift_dir(sys.argv.pop(1))  # Swift's modules would read /etc/swift/swift.conf when they are imported
runpy.run_path(sys.argv.pop(1), run_name="__main__")
"""
MAKE_KEY_RINGS = """
import sys, swift
from swift.common.ring import RingBuilder
folder, replicas, *servers = sys.argv[1:]
for kind, port in (each.split("=") for each in servers):
    builder = RingBuilder(4, int(replicas), 1)
    for n in range(int(replicas)):
        builder.add_dev(dict(region=1, zone=n, ip="127.0.0.1", port=int(port), device=f"d{n}", weight=1))
    builder.rebalance()
    builder.get_ring().save(f"{folder}/{kind}.ring.gz")
print(swift.__version__)
"""


@dataclass(frozen=True)
class Swift:
    store: Store
    version: str
    folder: Path
    """Has the configuration, the logs and the disks."""
    tree: Path

    @contextmanager
    def without_first_disk(self) -> Iterator[None]:
        """The replica that the proxy prefers for reads misses all writes of this block."""
        disk, aside = self.folder / "disks/d0", self.folder / "unmounted"
        disk.rename(aside)
        try:
            yield
        finally:
            aside.rename(disk)

    def replicate_listings(self) -> None:
        """Runs Swift's container replicator once, after which every replica lists everything."""
        config = self.folder / "container-server.conf"
        program = f"{self.tree}/usr/bin/swift-container-replicator"
        env = os.environ | swift_tree.environment(self.tree)
        run("python3", "-c", SERVE, f"{self.tree}/etc/swift", program, config, "--once", "--verbose", env=env)


@contextmanager
def running(version: str, *, replicas: int = 1, region: str = "us-east-1") -> Iterator[Swift]:
    """Starts a cluster with one empty bucket, and removes it at the end."""
    tree = swift_tree.ensure(version)
    env = os.environ | swift_tree.environment(tree)
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="swift-")))
        # Not ephemeral ports, which another process could get while the servers start.
        ports = {name: port for port, name in enumerate(("memcached", "proxy", *STORAGE), choose(folder).first)}
        for number in range(replicas):
            (folder / f"disks/d{number}").mkdir(parents=True)
        found = run(
            "python3", "-c", MAKE_KEY_RINGS, folder, replicas, *(f"{it}={ports[it]}" for it in STORAGE), env=env
        )
        # Swift always logs to syslog too. This socket discards those messages.
        syslog = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        syslog.bind(("127.0.0.1", 0))
        commands = {"memcached": ["memcached", "-u", "root", "-l", "127.0.0.1", "-p", str(ports["memcached"])]}
        for kind in ("proxy", *STORAGE):
            path = _configure(tree, folder, kind, {**ports, "syslog": syslog.getsockname()[1]}, region)
            commands[kind] = [
                "python3",
                "-c",
                SERVE,
                f"{tree}/etc/swift",
                f"{tree}/usr/bin/swift-{kind}-server",
                str(path),
                "--verbose",
            ]
        processes = {}
        for name, words in commands.items():
            log = stack.enter_context((folder / f"{name}.log").open("wb"))
            argv = [*DIES_WITH_US, *words]
            processes[name] = stack.enter_context(
                subprocess.Popen(argv, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            )
            stack.callback(processes[name].kill)
        for name, process in processes.items():
            _wait(process, ports[name], folder / f"{name}.log")
        store = Store(SWIFT, f"http://127.0.0.1:{ports['proxy']}", KEYS, region=region)
        store.make_bucket(store.bucket)
        yield Swift(store, found.split()[-1], folder, tree)


def _configure(tree: Path, folder: Path, kind: str, ports: dict[str, int], region: str) -> Path:
    config = ConfigParser(interpolation=None)
    config.read_string((tree / f"etc/swift/{kind}-server.conf").read_text())
    common = {
        "bind_ip": "127.0.0.1", "bind_port": ports[kind], "workers": 0, "user": "root",
        "recon_cache_path": folder, "swift_dir": folder, "devices": folder / "disks", "mount_check": False, "fallocate_reserve": 0,
        "log_udp_host": "127.0.0.1", "log_udp_port": ports["syslog"], "log_level": "WARNING",
        # With the defaults, a busy machine postpones the update of a listing until an updater runs.
        "conn_timeout": 120, "node_timeout": 120, "container_update_timeout": 120, "post_quorum_timeout": 120,
    }  # fmt: skip
    config.read_dict({"DEFAULT": common})
    if kind == "proxy":
        pipeline = config["pipeline:main"]
        pipeline["pipeline"] = pipeline["pipeline"].replace(" tempauth ", " s3api tempauth ")
        config["app:proxy-server"].update(
            account_autocreate="true", sorting_method="affinity", read_affinity="r1z0=1", error_suppression_interval="0"
        )
        config["filter:cache"]["memcache_servers"] = f"127.0.0.1:{ports['memcached']}"
        config["filter:s3api"]["location"] = region
        config["filter:versioned_writes"]["allow_object_versioning"] = "true"
    with (path := folder / f"{kind}-server.conf").open("w") as file:
        config.write(file)
    return path


def _wait(process: subprocess.Popen[bytes], port: int, log: Path) -> None:
    deadline = time.monotonic() + START_SECONDS
    while port not in listeners():
        if process.poll() is not None or time.monotonic() > deadline:
            raise ServiceFailed(f"Swift's {log.stem} server did not start:\n{log.read_text()[-2000:]}")
        time.sleep(0.2)
