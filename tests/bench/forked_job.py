"""Runs `cinderbank job` in a process that is forked after the imports, which take most of a small job's time."""

from __future__ import annotations

import multiprocessing
import os
from collections.abc import Sequence
from http.client import HTTPConnection
from pathlib import Path

from cinderbank.cli import main

JOB_USER_AGENT = "bench-job"
"""Every request of a job has this User-Agent, so that the servers can count the operator's requests separately."""
_PRELOADED = ("cli.job", "cli.bank.as_job", "openstack.glance", "openstack.key_manager", "stores.s3.store")


class ForkedJob:
    """Has the methods of `subprocess.Popen` that a StandInNode uses."""

    def __init__(self, arguments: Sequence[str], log: Path) -> None:
        context = multiprocessing.get_context("forkserver")
        context.set_forkserver_preload([__name__, *(f"cinderbank.{name}" for name in _PRELOADED)])
        log.touch()
        self._exit_code: int | None = None
        self._process = context.Process(target=_run, args=(arguments, log), daemon=True)
        self._process.start()

    def poll(self) -> int | None:
        if self._exit_code is None and self._process.exitcode is not None:
            self._exit_code = self._process.exitcode
            self._process.close()  # a thousand jobs would use up the file descriptors
        return self._exit_code

    def terminate(self) -> None:
        if self.poll() is None:
            self._process.terminate()

    def kill(self) -> None:
        if self.poll() is None:
            self._process.kill()

    def wait(self) -> None:
        if self.poll() is None:
            self._process.join()


def _run(arguments: Sequence[str], log: Path) -> None:
    with open(log, "ab") as file:
        os.dup2(file.fileno(), 1)
        os.dup2(file.fileno(), 2)
    put_header = HTTPConnection.putheader

    def put_job_header(connection: HTTPConnection, name: str, *values: str) -> None:
        put_header(connection, name, *((JOB_USER_AGENT,) if name.lower() == "user-agent" else values))

    HTTPConnection.putheader = put_job_header
    raise SystemExit(main(arguments))
