"""Single-use tickets for downloads, because a browser cannot send the token when it follows a link."""

import re
import secrets
import threading
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from urllib.parse import quote

from cinderbank.errors import CinderbankError, DataCorrupt, SourceGone
from cinderbank.kube.objects import Raw

TICKET_SECONDS = 30.0
MAX_KEPT_TICKETS = 100
MAX_NAME_BYTES = 200
"""File systems allow 255 bytes, and browsers append suffixes such as .crdownload."""
INTERRUPTED_MESSAGE = "The browser canceled it, or the connection was lost."


@dataclass(frozen=True, slots=True)
class Download:
    name: bytes
    size_bytes: int | None
    """None if it is known only at the end."""
    pieces: Callable[[], Generator[bytes]]

    def headers(self) -> dict[str, str]:
        """Return the headers that make a browser save the file without showing it, and detect truncation."""
        name = safe_file_name(self.name)
        plain = re.sub(r"[^A-Za-z0-9._-]", "_", name)
        size = {"Transfer-Encoding": "chunked"} if self.size_bytes is None else {"Content-Length": str(self.size_bytes)}
        return {
            "Content-Type": "application/octet-stream",
            "Content-Disposition": f"attachment; filename=\"{plain}\"; filename*=UTF-8''{quote(name, safe='')}",
            # Without a strong validator Chromium takes a body that is shorter than its Content-Length for complete.
            "ETag": f'"{secrets.token_hex(16)}"',
            "Accept-Ranges": "none",
            **size,
        }


def safe_file_name(raw: bytes) -> str:
    """Replace separators, invisible characters and invalid UTF-8 in a name. Shorten a long one in the middle."""
    if len(raw) > MAX_NAME_BYTES:
        raw = raw[: MAX_NAME_BYTES - 21] + b"_" + raw[-20:]
    text = raw.decode("utf-8", "surrogateescape")
    return "".join(each if each.isprintable() and each not in '/\\"%' else "_" for each in text)


@dataclass(slots=True)
class _TicketState:
    download: Download
    expires_at: float
    state: str = "waiting"
    sent_bytes: int = 0
    error: str = ""


class Downloads:
    """Issues download tickets and tracks the state of each download. Thread-safe."""

    def __init__(self, ticket_seconds: float = TICKET_SECONDS) -> None:
        self._ticket_seconds = ticket_seconds
        self._lock = threading.Lock()
        self._tickets: dict[str, _TicketState] = {}

    def issue(self, download: Download) -> str:
        ticket = secrets.token_urlsafe(32)
        with self._lock:
            for old in [key for key, each in self._tickets.items() if each.state != "running"][:-MAX_KEPT_TICKETS]:
                del self._tickets[old]
            self._tickets[ticket] = _TicketState(download, time.monotonic() + self._ticket_seconds)
        return ticket

    def outcome(self, ticket: str) -> Raw:
        """Return a download's progress, error and state (waiting, running, done or failed). Raises SourceGone."""
        with self._lock:
            entry = self._find(ticket)
            return {"state": entry.state, "sentBytes": entry.sent_bytes, "error": entry.error}

    @contextmanager
    def redeemed(self, ticket: str) -> Iterator[tuple[Download, Iterator[bytes]]]:
        """Redeem a ticket, and yield the download with its non-empty pieces; the last is withheld until all are
        verified. An exception in the block fails the download. Raises SourceGone for an unknown, used or expired
        ticket."""
        with self._lock:
            if (entry := self._find(ticket)).state != "waiting":
                raise SourceGone("this link was used or has expired; choose Download again")
            entry.state = "running"
        state, message = "failed", "An internal error occurred; see the terminal that runs `cinderbank ui`."
        try:
            with closing(_read_with_size_check(entry)) as pieces:
                yield entry.download, pieces
            state, message = "done", ""
        except CinderbankError as error:
            message = error.message
            raise
        except ConnectionError, TimeoutError:
            message = INTERRUPTED_MESSAGE
            raise
        finally:
            with self._lock:
                entry.state, entry.error = state, message

    def _find(self, ticket: str) -> _TicketState:
        if (entry := self._tickets.get(ticket)) is None:
            raise SourceGone("there is no such download")
        if entry.state == "waiting" and time.monotonic() >= entry.expires_at:
            entry.state, entry.error = "failed", "The browser did not start it, and may be blocking downloads."
        return entry


def _read_with_size_check(entry: _TicketState) -> Generator[bytes]:
    size_bytes, held = entry.download.size_bytes, b""
    with closing(entry.download.pieces()) as pieces:
        for piece in filter(None, pieces):
            if size_bytes is not None and entry.sent_bytes + len(held) + len(piece) > size_bytes:
                raise DataCorrupt(f"the file has more than its {size_bytes} bytes")
            if held:
                yield held
            entry.sent_bytes, held = entry.sent_bytes + len(held), piece
    if size_bytes not in (None, entry.sent_bytes + len(held)):
        raise DataCorrupt(f"the file has less than its {size_bytes} bytes")
    if held:
        yield held
    entry.sent_bytes += len(held)
