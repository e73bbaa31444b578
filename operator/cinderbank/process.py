"""What every process of cinderbank needs: logs without secrets, the clock, private temporary files, a cache."""

from __future__ import annotations

import fcntl
import json
import logging
import os
import re
import secrets
import shutil
import sys
import tempfile
import threading
from collections import OrderedDict
from collections.abc import Callable, Hashable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import UTC, datetime
from pathlib import Path
from typing import Generic, TypeVar

from cinderbank.bank.layout import ulid
from cinderbank.facts import BackupId

log = logging.getLogger(__name__)


# Log lines on stderr, as JSON or text, with the object that they concern and without secrets.
#
# Our code logs no secrets. The redaction is a second line of defense, for messages of SDKs and clouds.

REDACTED = "***"

_context: ContextVar[Mapping[str, str]] = ContextVar("cinderbank_log_context", default={})  # noqa: B039

MIN_LEVELS = {
    "urllib3": logging.WARNING,
    "openstack": logging.WARNING,
    "keystoneauth": logging.WARNING,
    "kubernetes": logging.WARNING,
    "asyncio": logging.WARNING,
    "kopf": logging.WARNING,
    # it warns that it does not install signal handlers, which is what we want
    "kopf._core.reactor.running": logging.ERROR,
    # it logs every 404 of a lookup
    "keystoneauth.session": logging.ERROR,
}

_SENSITIVE_NAMES = (
    r"password|passwd|passphrase|passcode|secret|secret[-_]?access[-_]?key|secret[-_]?key|"
    r"access[-_]?key[-_]?id|access[-_]?key|private[-_]?key|api[-_]?key|client[-_]?secret|"
    r"application[-_]credential[-_]secret|(?:auth[-_]?|subject[-_]?)?token|authorization"
)
_PATTERNS = (
    # key: value, key=value, "key": "value", 'aws_secret_access_key': ... The pattern must not start with a repetition:
    # a long text would be searched again from each word, while all other threads wait.
    re.compile(
        rf"""(?ix)((?:{_SENSITIVE_NAMES})["']?\s*[:=]\s*)"""
        r"""(?:"[^"]*"|'[^']*'|(?:bearer|basic|aws4-hmac-sha256)\s+[^\s,;]+|[^\s,;&}\]]+)"""
    ),
    re.compile(r"(?i)(\b(?:bearer|basic)\s+)[A-Za-z0-9+/=._~-]{8,}"),
    # presigned URLs
    re.compile(r"(?i)((?:[?&]Signature|X-Amz-(?:Signature|Credential|Security-Token))=)[^&\s\"']+"),
    # user:password@host and token@host
    re.compile(r"(://)[^/\s@]+(?=@)"),
    # Keystone's Fernet tokens
    re.compile(r"()\bgAAAA[A-Za-z0-9_-]{40,}={0,2}"),
)
_PEM = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\Z)", re.S)


def redact(text: str) -> str:
    """Returns `text` with everything that looks like a secret replaced by ***."""
    text = _PEM.sub(REDACTED, text)
    for pattern in _PATTERNS:
        text = pattern.sub(rf"\g<1>{REDACTED}", text)
    return text


@contextmanager
def logging_about(**fields: str) -> Iterator[None]:
    """Adds these fields to every line that is logged inside, by any library."""
    token = _context.set({**_context.get(), **fields})
    try:
        yield
    finally:
        _context.reset(token)


class _Formatter(logging.Formatter):
    def _fields(self, record: logging.LogRecord) -> dict[str, str]:
        found = {key: str(value) for key, value in _context.get().items() if value}
        extra = getattr(record, "fields", None)
        if isinstance(extra, Mapping):
            found.update({str(key): str(value) for key, value in extra.items()})
        return found

    def _message(self, record: logging.LogRecord) -> str:
        message = record.getMessage()
        if record.exc_info:
            message = f"{message}\n{self.formatException(record.exc_info)}"
        return redact(message)

    def _time(self, record: logging.LogRecord) -> str:
        at = datetime.fromtimestamp(record.created, UTC)
        return at.isoformat(timespec="milliseconds").replace("+00:00", "Z")


class JsonFormatter(_Formatter):
    """One JSON object per line: time, level, logger, message, then the fields."""

    def format(self, record: logging.LogRecord) -> str:
        fields = {key: redact(value) for key, value in self._fields(record).items()}
        line = {
            "time": self._time(record),
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": self._message(record),
        }
        return json.dumps({**fields, **line})


class TextFormatter(_Formatter):
    """Lines for people. Continuation lines, such as those of a traceback, are indented: text from a bank or a cloud
    must not look like a log line of ours, nor control the terminal."""

    def format(self, record: logging.LogRecord) -> str:
        about = " ".join(f"{key}={redact(value)}" for key, value in self._fields(record).items())
        message = "\n    ".join(map(_printable, self._message(record).split("\n")))
        line = f"{self._time(record)} {record.levelname:7} {message}"
        return f"{line}  [{_printable(about)}]" if about else line


def _printable(text: str) -> str:
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)


def configure_logs(*, as_json: bool, level: str) -> None:
    """Configures the root logger, and a higher level for verbose libraries."""
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(JsonFormatter() if as_json else TextFormatter())
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level.upper())
    for name, least in MIN_LEVELS.items():
        logging.getLogger(name).setLevel(max(least, root.level))


# The clock and the random numbers of the machine, as ports.


class SystemClock:
    def now(self) -> datetime:
        return datetime.now(UTC)


class UlidMint:
    """Creates backup ids: ULIDs of 48 bits of milliseconds and 80 random bits. Two from the same millisecond have no
    order."""

    def __init__(self, clock: SystemClock) -> None:
        self._clock = clock

    def mint_backup_id(self) -> BackupId:
        milliseconds = int(self._clock.now().timestamp() * 1000)
        number = (milliseconds << 80) | secrets.randbits(80)
        return BackupId(ulid(number))


# Secrets as temporary files that only this user can read, for libraries that only read files.


def write_secret_files(folder: Path, files: Mapping[str, bytes]) -> None:
    """Creates `folder` (0700) with these files (0600). The names must come from our code, never from a Secret."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    for name, content in files.items():
        descriptor = os.open(folder / name, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)


@contextmanager
def secret_files(files: Mapping[str, bytes]) -> Iterator[Path]:
    """Yields a folder with these files, which is deleted at the end."""
    folder = Path(tempfile.mkdtemp(prefix="cinderbank-"))
    try:
        write_secret_files(folder, files)
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)


FOLDER_PREFIX = "cinderbank-operator-"


@contextmanager
def private_folder() -> Iterator[Path]:
    """Yields the folder (0700) of this process for all temporary files, which is deleted at the end.

    If an operator was killed, the next one deletes its folder, which may contain secrets of transfers. A file lock,
    which only a living process can hold, shows whether a folder is still in use.
    """
    folder, lock = _own_folder()
    try:
        for other in folder.parent.glob(f"{FOLDER_PREFIX}*"):
            if other != folder:
                _remove_if_left_behind(other)
        yield folder
    finally:
        os.close(lock)
        shutil.rmtree(folder, ignore_errors=True)


def _own_folder() -> tuple[Path, int]:
    """Returns a new folder and the lock that we hold on it."""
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


def _remove_if_left_behind(folder: Path) -> None:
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


# A bounded cache of connections and clients, which are costly to open.

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")


class Cache(Generic[K, V]):
    """Keeps the `size` values that were used last; thread-safe.

    Two threads that request the same key at once get the same value. `close` is called for values that are dropped. A
    caller may still use such a value, so closing MUST leave it usable (a session drops its idle sockets).
    """

    def __init__(self, size: int, close: Callable[[V], None] = lambda value: None) -> None:
        self._size = size
        self._close = close
        self._values: OrderedDict[K, V] = OrderedDict()
        self._opening: dict[K, threading.Lock] = {}
        self._lock = threading.Lock()

    def get(self, key: K, open_: Callable[[], V]) -> V:
        """Returns the value of `key`, opened with `open_` if it is not cached. Errors are not cached."""
        with self._lock:
            if key in self._values:
                self._values.move_to_end(key)
                return self._values[key]
            opening = self._opening.setdefault(key, threading.Lock())
        with opening:
            with self._lock:
                if key in self._values:
                    return self._values[key]
            try:
                value = open_()
            finally:
                with self._lock:
                    self._opening.pop(key, None)
            self._keep(key, value)
            return value

    def values(self) -> list[V]:
        """Returns all values, the one that was used last at the end."""
        with self._lock:
            return [*self._values.values()]

    def shrink(self, weight: Callable[[V], int], most: int) -> None:
        """Drops the heaviest values until the total weight is at most `most`."""
        with self._lock:
            weights = sorted((weight(value), number, key) for number, (key, value) in enumerate(self._values.items()))
            total = sum(each for each, _, _ in weights)
            dropped = []
            while total > most:
                heaviest, _, key = weights.pop()
                total -= heaviest
                dropped.append(self._values.pop(key))
        self._close_all(dropped)

    def clear(self) -> None:
        with self._lock:
            dropped = list(self._values.values())
            self._values.clear()
        self._close_all(dropped)

    def _keep(self, key: K, value: V) -> None:
        dropped = []
        with self._lock:
            self._values[key] = value
            while len(self._values) > self._size:
                dropped.append(self._values.popitem(last=False)[1])
        self._close_all(dropped)

    def _close_all(self, dropped: list[V]) -> None:
        for value in dropped:
            try:
                self._close(value)
            except Exception:
                log.exception("a client that was dropped from a cache could not be closed")
