"""Runs `cinderbank job` in a process that is forked after the imports, which take most of a small job's time."""

import importlib
import json
import multiprocessing
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path

from cinderbank.cli import main
from tests.environment.paths import CLONE

JOB_USER_AGENT = "bench-job"
"""Every request of a job has this User-Agent, so that the servers can count the operator's requests separately."""
_PRELOADED = ("cli.job", "cli.bank.as_job", "openstack.glance", "openstack.key_manager", "stores.s3.store")


class ForkServer:
    """A process that has imported the version of cinderbank which `environment` selects. For one thread at a time."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._process = subprocess.Popen(
            [sys.executable, "-m", __name__],
            cwd=CLONE,
            env={**os.environ, **environment},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,  # after Ctrl-C, it must still end its jobs
        )

    def start(self, arguments: Sequence[str], log: Path) -> ForkedJob:
        log.touch()
        return ForkedJob(self, log, self.call("start", log, *arguments))

    def call(self, method: str, log: Path, *arguments: str) -> int | None:
        """Call a method of `multiprocessing.Process` on the job with this log. Return its exit code, if it has ended."""
        print(json.dumps([method, str(log), *arguments]), file=self._process.stdin, flush=True)
        return json.loads(self._process.stdout.readline())

    def close(self) -> None:
        self._process.communicate()


@dataclass
class ForkedJob:
    """Has the methods of `subprocess.Popen` that a StandInNode uses."""

    server: ForkServer
    log: Path
    exit_code: int | None = None

    def poll(self) -> int | None:
        return self._call("is_alive")

    def terminate(self) -> None:
        self._call("terminate")

    def kill(self) -> None:
        self._call("kill")

    def wait(self) -> None:
        self._call("join")

    def _call(self, method: str) -> int | None:
        if self.exit_code is None:
            self.exit_code = self.server.call(method, self.log)
        return self.exit_code


def _serve() -> None:
    for name in _PRELOADED:
        importlib.import_module(f"cinderbank.{name}")
    context = multiprocessing.get_context("fork")
    jobs = {}
    for method, log, *arguments in map(json.loads, sys.stdin):
        if method == "start":
            jobs[log] = context.Process(target=_run, args=(arguments, Path(log)), daemon=True)
        getattr(jobs[log], method)()
        exit_code = jobs[log].exitcode
        if exit_code is not None:
            jobs.pop(log).close()  # a thousand jobs would use up the file descriptors
        print(json.dumps(exit_code), flush=True)


def _run(arguments: Sequence[str], log: Path) -> None:
    with open(log, "ab") as file:
        os.dup2(file.fileno(), 1)
        os.dup2(file.fileno(), 2)
    put_header = HTTPConnection.putheader

    def put_job_header(connection: HTTPConnection, name: str, *values: str) -> None:
        put_header(connection, name, *((JOB_USER_AGENT,) if name.lower() == "user-agent" else values))

    HTTPConnection.putheader = put_job_header
    raise SystemExit(main(arguments))


if __name__ == "__main__":
    _serve()
