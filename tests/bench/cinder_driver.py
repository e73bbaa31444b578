"""Runs cinder-backup's driver on a disk that is a file, without the services around it, and counts what it stores."""

import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.bench.cinder_backup_job import PeerFailed
from tests.environment.openstack import installation
from tests.environment.real_environment import RealEnvironment

PROGRAM = Path(__file__).parents[1] / "environment/openstack/backup_driver.py"
MALLOC = {"MALLOC_MMAP_MAX_": "0", "MALLOC_TRIM_THRESHOLD_": str(1 << 30)}
"""Or a third of the CPU goes into zeroing pages for its buffers of 50 MiB."""


def install(test_env: RealEnvironment) -> str:
    """Cinder's version."""
    installation.prepare(test_env)
    [found] = installation.folder(test_env).glob("lib/*/site-packages/cinder-*.dist-info")
    return found.stem.removeprefix("cinder-")


@contextmanager
def cinder_driver(test_env: RealEnvironment, disk: Path) -> Iterator[Callable[[], list[int]]]:
    """A function that makes the next backup, and returns the sizes of its objects. Raises PeerFailed."""
    with tempfile.TemporaryDirectory(dir=disk.parent) as folder, open(Path(folder, "log"), "w+") as log:
        words = [installation.program(test_env, "python"), "-I", "-Wignore", PROGRAM, disk, folder]
        with subprocess.Popen(words, env=MALLOC, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log) as driver:

            def back_up() -> list[int]:
                assert driver.stdin is not None and driver.stdout is not None
                driver.stdin.write(b"\n")
                driver.stdin.flush()
                if not (objects := driver.stdout.readline().decode().strip()):
                    log.seek(0)
                    raise PeerFailed(log.read()[-400:])
                return [path.stat().st_size for path in Path(objects).iterdir()]

            yield back_up
