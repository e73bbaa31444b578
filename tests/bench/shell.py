"""Runs and measures shell commands, and leaves nothing of them behind."""

import os
import signal
import subprocess
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.bench.bench import Bench, Done
from tests.bench.cost import Watch
from tests.bench.measurement import Measurement

LIMIT_SECONDS = 900
FOREIGN = ("AWS_", "RESTIC_", "RCLONE_", "BORG_")


def run(words: str, environment: Mapping[str, str], folder: Path) -> None:
    """A command that is not measured. Raises SubprocessError."""
    with command(words, environment, folder) as running:
        finish(running)


def measured(bench: Bench, about: Measurement, words: str, environment: Mapping[str, str], folder: Path) -> bool:
    """Measures the command with all that it starts."""
    sessions: set[int] = set()

    def act() -> Done:
        with command(words, environment, folder) as running:
            sessions.add(running.pid)
            return finish(running)

    return bench.measure(about, act, Watch(lambda look: look.session in sessions))


@contextmanager
def command(words: str, environment: Mapping[str, str], folder: Path) -> Iterator[subprocess.Popen[bytes]]:
    """A shell command in a session of its own, of which nothing is left afterwards."""
    # An S3 setting of the one who calls us would reach the tools: AWS_CA_BUNDLE breaks rclone.
    kept = {name: value for name, value in os.environ.items() if not name.startswith(FOREIGN)}
    with subprocess.Popen(
        ["bash", "-c", f"set -o pipefail; {words}"],
        env={**kept, **environment, "LC_ALL": "C", "HOME": str(folder)},
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        start_new_session=True,
    ) as running:
        try:
            yield running
        finally:
            with suppress(ProcessLookupError):
                os.killpg(running.pid, signal.SIGKILL)


def finish(running: subprocess.Popen[bytes]) -> Done:
    """Waits for its end; the CPU time of all that it started, exactly. An error says its last words.

    Its stderr is read at the end: these tools say less than a pipe holds.
    """
    # wait4 itself knows no limit.
    alarm = threading.Timer(LIMIT_SECONDS, os.killpg, (running.pid, signal.SIGKILL))
    alarm.daemon = True
    alarm.start()
    try:
        _, status, usage = os.wait4(running.pid, 0)
    finally:
        alarm.cancel()
    running.returncode = os.waitstatus_to_exitcode(status)
    if running.returncode:
        assert running.stderr is not None
        said = running.stderr.read().decode(errors="replace").strip()[-400:]
        raise subprocess.SubprocessError(f"exit {running.returncode}: {said}")
    return Done(cpu_seconds=usage.ru_utime + usage.ru_stime)
