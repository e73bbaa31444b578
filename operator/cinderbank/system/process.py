"""The system resources of a process: the clock, random IDs, and private temporary files."""

import ctypes
import fcntl
import os
import secrets
import shutil
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

from cinderbank.bank.layout import ulid
from cinderbank.facts import BackupId


class SystemClock:
    def now(self) -> datetime:
        return datetime.now(UTC)


class UlidGenerator:
    """Creates backup IDs: ULIDs of a 48-bit millisecond time and 80 random bits, unordered within a millisecond."""

    def __init__(self, clock: SystemClock) -> None:
        self._clock = clock

    def mint_backup_id(self) -> BackupId:
        milliseconds = int(self._clock.now().timestamp() * 1000)
        number = (milliseconds << 80) | secrets.randbits(80)
        return BackupId(ulid(number))


def state_folder() -> Path:
    """Return the folder for this user's persistent CLI state. It may not exist yet."""
    return Path(os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")) / "cinderbank"


def keep_freed_memory() -> None:
    """Make the malloc of glibc reuse the buffers of chunks, as `jobs.processes.MALLOC_ENV` does for a job. Otherwise the
    kernel zeroes each of them again. Other C libraries stay as they are."""
    trim_threshold, mmap_threshold, arena_max = -1, -3, -8
    if mallopt := getattr(ctypes.CDLL(None), "mallopt", None):
        for parameter, value in ((arena_max, 1), (mmap_threshold, 32 << 20), (trim_threshold, 64 << 20)):
            mallopt(parameter, value)


# Secrets as temporary files that only this user can read, for libraries that only read files.


def write_secret_files(folder: Path, files: Mapping[str, bytes]) -> None:
    """Create `folder` (0700) with these files (0600). The names must come from our code, never from a Secret."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    for name, content in files.items():
        descriptor = os.open(folder / name, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)


@contextmanager
def secret_files(files: Mapping[str, bytes]) -> Iterator[Path]:
    folder = Path(tempfile.mkdtemp(prefix="cinderbank-"))
    try:
        write_secret_files(folder, files)
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)


FOLDER_PREFIX = "cinderbank-operator-"


@contextmanager
def private_folder() -> Iterator[Path]:
    """Yield this process's temporary folder (0700), and delete it at the end. Also delete the folders of killed
    operators, which may contain secrets of transfers. A file lock shows whether a folder's process is still alive."""
    folder, lock = _create_locked_folder()
    try:
        for other in folder.parent.glob(f"{FOLDER_PREFIX}*"):
            if other != folder:
                _remove_if_orphaned(other)
        yield folder
    finally:
        os.close(lock)
        shutil.rmtree(folder, ignore_errors=True)


def _create_locked_folder() -> tuple[Path, int]:
    """Create a temporary folder, and return it with the file descriptor that holds its lock."""
    while True:
        folder = Path(tempfile.mkdtemp(prefix=FOLDER_PREFIX))
        try:
            lock = os.open(folder / "lock", os.O_CREAT | os.O_RDWR | os.O_CLOEXEC, 0o600)
        except FileNotFoundError:
            continue
        fcntl.flock(lock, fcntl.LOCK_EX)
        # Before we had the lock, another operator that is starting may have deleted the folder.
        if (folder / "lock").exists():
            return folder, lock
        os.close(lock)


def _remove_if_orphaned(folder: Path) -> None:
    try:
        lock = os.open(folder / "lock", os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW)
    except OSError:
        return  # the lock does not exist yet, belongs to another user, or is gone
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        return  # its process is running
    else:
        shutil.rmtree(folder, ignore_errors=True)
    finally:
        os.close(lock)
