"""Starts the operator as a process, with exactly the rights of deploy/."""

import os
import random
import signal
import socket
import subprocess
import sys
import urllib.request
from collections.abc import Mapping
from pathlib import Path

from tests.rig.processes import Process
from tests.stage.cloud import until

ROOT = Path(__file__).resolve().parents[2]


class OperatorProcess:
    """`python -m cinderbank operator` for one cluster; start, stop, kill -9, start again."""

    def __init__(self, kubeconfig: Path, log: Path, settings: Mapping[str, str] = {}) -> None:
        self.kubeconfig = kubeconfig
        self.log = log
        self.settings = dict(settings)
        self.command = [sys.executable, "-m", "cinderbank", "operator"]
        self.port = free_port()
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Start it and wait until it is ready."""
        kept = {k: v for k, v in os.environ.items() if not k.startswith(("OS_", "CINDERBANK_"))}
        env = {
            **kept,
            "PYTHONPATH": str(ROOT / "operator"),
            "KUBECONFIG": str(self.kubeconfig),
            "CINDERBANK_LISTEN_ADDRESS": "127.0.0.1",
            "CINDERBANK_LISTEN_PORT": str(self.port),
            "CINDERBANK_ALLOW_LOOPBACK": "true",
            "CINDERBANK_CLOUD_REQUESTS_PER_SECOND": "100",  # the rig's clouds have no limits
            **self.settings,
        }
        self.log.parent.mkdir(parents=True, exist_ok=True)
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                self.command, env=env, stdout=log, stderr=log, stdin=subprocess.DEVNULL, start_new_session=True
            )
        until(self._is_ready, 240, f"operator (its log: {self.log})")

    def _is_ready(self) -> bool:
        assert self.process is not None
        if self.process.poll() is not None:
            tail = self.log.read_text(errors="replace")[-2000:]
            raise RuntimeError(f"the operator ended with {self.process.returncode}\n{tail}")
        try:
            return self.fetch("/readyz") is not None
        except OSError:
            return False

    def fetch(self, path: str) -> str:
        """The body of a page of its HTTP server; OSError when it does not answer with 200."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port}{path}", timeout=60) as answer:
            return str(answer.read().decode())

    def kill(self) -> None:
        """SIGKILL the operator alone: its children must notice by themselves."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def transfers(self) -> list[int]:
        """The pids of its transfers: the job file of each is in a folder of that name."""
        found = []
        for process in Process.all():
            try:
                stat = Path(f"/proc/{process.pid}/stat").read_text()
                words = Path(f"/proc/{process.pid}/cmdline").read_bytes()
            except OSError:
                continue  # the process has just ended
            parent = int(stat.rsplit(")", 1)[1].split()[1])
            if self.process is not None and parent == self.process.pid and b"/transfer-" in words:
                found.append(process.pid)
        return found

    def kill_and_wait_for_its_children(self) -> None:
        """Send SIGKILL, and wait until the child processes have ended too."""
        left = [process for pid in self.transfers() if (process := Process.read(pid)) is not None]
        self.kill()
        until(lambda: not any(each.again() for each in left), 240, "its transfers' end")

    def stop(self) -> int:
        """Send SIGTERM, and return the exit code."""
        if self.process is None or self.process.poll() is not None:
            return 0
        self.process.send_signal(signal.SIGTERM)
        try:
            return self.process.wait(240)
        except subprocess.TimeoutExpired:
            self.kill()
            raise


def free_port() -> int:
    """Return a port outside of the ephemeral range, so that it is still free at the next start. Rigs use the ports from
    15000 on."""
    for port in random.sample(range(10_000, 15_000), 100):
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            return port
    raise RuntimeError("of 100 ports from 10000 to 14999 none is free")
