"""Speaks the NBD protocol with one client, for one read-only disk.

It offers the fixed newstyle handshake, structured replies, and the context base:allocation. The protocol is described in
doc/proto.md of github.com/NetworkBlockDevice/nbd. A request can allocate at most `MAX_READ_BYTES`.
"""

from __future__ import annotations

import struct
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext, suppress
from enum import IntEnum
from typing import Any, Protocol

from cinderbank.bank.store.interface import Buffer
from cinderbank.errors import CinderbankError
from cinderbank.nbd.cached_disk import Extent

GREETING = b"NBDMAGICIHAVEOPT" + struct.pack(">H", 0b11)
"""With the flags FIXED_NEWSTYLE and NO_ZEROES."""
OPTION_MAGIC, OPTION_REPLY_MAGIC = b"IHAVEOPT", 0x3E889045565A9
REQUEST_MAGIC, SIMPLE_MAGIC, STRUCTURED_MAGIC = 0x25609513, 0x67446698, 0x668E33EF
READ_ONLY = 0b11
"""The transmission flags HAS_FLAGS and READ_ONLY."""
ALLOCATION, ALLOCATION_ID = b"base:allocation", 1
HOLE_OF_ZEROS = 0b11
ONLY_ONE_EXTENT = 1 << 3
INFO_EXPORT, INFO_BLOCK_SIZE = 0, 3
EPERM, EIO, EINVAL = 1, 5, 22
"""The error numbers of the protocol, which do not depend on the platform."""
MOST_OPTION_BYTES = 64 << 10
MOST_READ_BYTES = 32 << 20
SMALL_BYTES = 2 << 20
_LARGE_REPLY = threading.Lock()
"""Only one client at a time gets a simple reply above `SMALL_REPLY_BYTES`, because it is built in memory."""


class Option(IntEnum):
    EXPORT_NAME = 1
    ABORT = 2
    LIST = 3
    INFO = 6
    GO = 7
    STRUCTURED_REPLY = 8
    LIST_META_CONTEXT = 9
    SET_META_CONTEXT = 10


class Reply(IntEnum):
    ACK = 1
    SERVER = 2
    INFO = 3
    META_CONTEXT = 4
    UNSUPPORTED = 0x80000001
    INVALID = 0x80000003


class Command(IntEnum):
    READ = 0
    WRITE = 1
    DISCONNECT = 2
    FLUSH = 3
    TRIM = 4
    WRITE_ZEROES = 6
    BLOCK_STATUS = 7


class Chunk(IntEnum):
    DATA = 1
    HOLE = 2
    BLOCK_STATUS = 5
    ERROR = 0x8001


class Disk(Protocol):
    """See `CachedDisk`."""

    size_bytes: int

    def read(self, offset: int, length_bytes: int) -> Iterator[memoryview | int]: ...

    def extents(self, offset: int, length_bytes: int) -> list[Extent]: ...


class _Ended(Exception):
    """The client has disconnected, or has sent something after which the next message cannot be found."""


class Session:
    """The connection to one client. `receive` may return fewer bytes than requested only at the end of the stream.
    `on_error` gets the cause of each I/O error before the client does."""

    def __init__(
        self,
        disk: Disk,
        receive: Callable[[int], bytes],
        send: Callable[[Buffer], object],
        on_error: Callable[[CinderbankError], None],
    ) -> None:
        self._disk, self._receive, self._send, self._on_error = disk, receive, send, on_error
        self._is_structured = self._tells_holes = False

    def run(self) -> None:
        """Serve until the client disconnects. Raises what `receive` and `send` raise."""
        with suppress(_Ended):
            self._send(GREETING)
            [flags] = self._take(">I")
            if flags & ~0b11:
                return
            while not self._option(wants_zeros=not flags & 0b10):
                pass
            while True:
                self._request()

    def _bytes(self, count: int) -> bytes:
        if len(found := self._receive(count)) != count:
            raise _Ended
        return found

    def _take(self, form: str) -> tuple[Any, ...]:
        return struct.unpack(form, self._bytes(struct.calcsize(form)))

    def _option(self, *, wants_zeros: bool) -> bool:
        """Receive one handshake option and reply to it. Return True if the handshake is complete."""
        magic, option, length = self._take(">8sII")
        if magic != OPTION_MAGIC or length > MOST_OPTION_BYTES:
            raise _Ended
        body, export = self._bytes(length), struct.pack(">QH", self._disk.size_bytes, READ_ONLY)

        def reply(kind: Reply, content: bytes = b"") -> None:
            self._send(struct.pack(">QIII", OPTION_REPLY_MAGIC, option, kind, len(content)) + content)

        try:
            match option:
                case Option.EXPORT_NAME:
                    self._send(export + bytes(124 * wants_zeros))
                    return True
                case Option.ABORT:
                    reply(Reply.ACK)
                    raise _Ended
                case Option.LIST | Option.STRUCTURED_REPLY if body:
                    raise ValueError(option)
                case Option.LIST:
                    reply(Reply.SERVER, bytes(4))
                case Option.STRUCTURED_REPLY:
                    self._is_structured = True
                case Option.INFO | Option.GO:
                    _check_request_of_infos(body)
                    reply(Reply.INFO, struct.pack(">H", INFO_EXPORT) + export)
                    reply(Reply.INFO, struct.pack(">HIII", INFO_BLOCK_SIZE, 1, 4096, MOST_READ_BYTES))
                case Option.LIST_META_CONTEXT | Option.SET_META_CONTEXT:
                    if self._has_context(option, body):
                        reply(Reply.META_CONTEXT, struct.pack(">I", ALLOCATION_ID * self._tells_holes) + ALLOCATION)
                case _:
                    reply(Reply.UNSUPPORTED)
                    return False
        except ValueError:
            reply(Reply.INVALID)
            return False
        reply(Reply.ACK)
        return bool(option == Option.GO)

    def _has_context(self, option: int, body: bytes) -> bool:
        """Return whether the option requests base:allocation; SET_META_CONTEXT also stores that. Raises ValueError."""
        if option == Option.SET_META_CONTEXT:
            self._tells_holes = False
        _, rest = _counted(body)
        if len(rest) < 4 or not self._is_structured:
            raise ValueError(option)
        count, rest, queries = int.from_bytes(rest[:4], "big"), rest[4:], set()
        for _ in range(count):
            query, rest = _counted(rest)
            queries.add(query)
        if rest:
            raise ValueError(option)
        if option == Option.LIST_META_CONTEXT:
            return not count or bool(queries & {b"base:", ALLOCATION})
        self._tells_holes = ALLOCATION in queries
        return self._tells_holes

    def _request(self) -> None:
        magic, flags, command, cookie, offset, length = self._take(">IHHQQI")
        if magic != REQUEST_MAGIC or command == Command.DISCONNECT:
            raise _Ended
        is_inside = length > 0 and offset + length <= self._disk.size_bytes
        try:
            match command:
                case Command.READ if is_inside and length <= MOST_READ_BYTES:
                    (self._read_in_chunks if self._is_structured else self._read_at_once)(cookie, offset, length)
                case Command.BLOCK_STATUS if is_inside and self._tells_holes:
                    extents = self._disk.extents(offset, length)
                    self._tell_extents(cookie, extents[:1] if flags & ONLY_ONE_EXTENT else extents)
                case Command.FLUSH:
                    self._send(struct.pack(">IIQ", SIMPLE_MAGIC, 0, cookie))
                case Command.WRITE if length > MOST_READ_BYTES:
                    raise _Ended
                case Command.WRITE | Command.TRIM | Command.WRITE_ZEROES:
                    for done in range(0, length if command == Command.WRITE else 0, MOST_OPTION_BYTES):
                        self._bytes(min(length - done, MOST_OPTION_BYTES))
                    self._fail(cookie, EPERM)
                case _:
                    self._fail(cookie, EINVAL)
        except CinderbankError as error:
            self._on_error(error)
            self._fail(cookie, EIO)

    def _read_in_chunks(self, cookie: int, offset: int, length: int) -> None:
        end = offset + length
        for piece in self._disk.read(offset, length):
            if isinstance(piece, int):
                self._chunk(cookie, Chunk.HOLE, struct.pack(">QI", offset, piece), is_last=offset + piece == end)
                offset += piece
            else:
                self._chunk(cookie, Chunk.DATA, struct.pack(">Q", offset), piece, is_last=offset + len(piece) == end)
                offset += len(piece)

    def _read_at_once(self, cookie: int, offset: int, length: int) -> None:
        with _LARGE_REPLY if length > SMALL_BYTES else nullcontext():
            # A simple reply cannot fail once begun, so read everything first. Copying lets the chunks be freed.
            reply = bytearray(struct.pack(">IIQ", SIMPLE_MAGIC, 0, cookie))
            for piece in self._disk.read(offset, length):
                reply += bytes(piece) if isinstance(piece, int) else piece
            self._send(reply)

    def _tell_extents(self, cookie: int, extents: Sequence[Extent]) -> None:
        rows = b"".join(struct.pack(">II", each.length_bytes, HOLE_OF_ZEROS * each.is_hole) for each in extents)
        self._chunk(cookie, Chunk.BLOCK_STATUS, struct.pack(">I", ALLOCATION_ID) + rows)

    def _fail(self, cookie: int, code: int) -> None:
        if self._is_structured:
            self._chunk(cookie, Chunk.ERROR, struct.pack(">IH", code, 0))
        else:
            self._send(struct.pack(">IIQ", SIMPLE_MAGIC, code, cookie))

    def _chunk(self, cookie: int, kind: Chunk, head: bytes, data: Buffer = b"", *, is_last: bool = True) -> None:
        self._send(struct.pack(">IHHQI", STRUCTURED_MAGIC, is_last, kind, cookie, len(head) + len(data)) + head)
        if data:
            self._send(data)


def _counted(body: bytes) -> tuple[bytes, bytes]:
    """Return the length-prefixed string at the start of `body`, and the rest. Raises ValueError."""
    end = 4 + int.from_bytes(body[:4], "big")
    if len(body) < end:
        raise ValueError(end)
    return body[4:end], body[end:]


def _check_request_of_infos(body: bytes) -> None:
    """Raise ValueError for a malformed INFO or GO option. Its export name and information requests are ignored."""
    _, rest = _counted(body)
    if len(rest) != 2 + 2 * int.from_bytes(rest[:2], "big"):
        raise ValueError(len(rest))
