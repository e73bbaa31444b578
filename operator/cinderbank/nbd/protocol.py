"""Speaks the NBD protocol with one client, for one read-only disk.

It offers the fixed newstyle handshake, structured replies, and the context base:allocation. The protocol is described in
doc/proto.md of github.com/NetworkBlockDevice/nbd. A request can allocate at most `MAX_READ_BYTES`.
"""

import struct
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext, suppress
from enum import IntEnum
from typing import Any, Protocol

from cinderbank.bank.store.interface import Buffer
from cinderbank.errors import CinderbankError
from cinderbank.nbd.cached_disk import NbdExtent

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
MAX_OPTION_BYTES = 64 << 10
MAX_READ_BYTES = 32 << 20
SMALL_REPLY_BYTES = 2 << 20
_LARGE_REPLY_LOCK = threading.Lock()
"""Only one client at a time gets a simple reply above `SMALL_REPLY_BYTES`, because it is built in memory."""


class NbdOption(IntEnum):
    EXPORT_NAME = 1
    ABORT = 2
    LIST = 3
    INFO = 6
    GO = 7
    STRUCTURED_REPLY = 8
    LIST_META_CONTEXT = 9
    SET_META_CONTEXT = 10


class OptionReply(IntEnum):
    ACK = 1
    SERVER = 2
    INFO = 3
    META_CONTEXT = 4
    UNSUPPORTED = 0x80000001
    INVALID = 0x80000003


class NbdCommand(IntEnum):
    READ = 0
    WRITE = 1
    DISCONNECT = 2
    FLUSH = 3
    TRIM = 4
    WRITE_ZEROES = 6
    BLOCK_STATUS = 7


class ReplyChunk(IntEnum):
    DATA = 1
    HOLE = 2
    BLOCK_STATUS = 5
    ERROR = 0x8001


class NbdDisk(Protocol):
    """See `CachedDisk`."""

    size_bytes: int

    def read(self, offset: int, length_bytes: int) -> Iterator[memoryview | int]: ...

    def extents(self, offset: int, length_bytes: int) -> list[NbdExtent]: ...


class _Disconnect(Exception):
    """The client has disconnected, or has sent something after which the next message cannot be found."""


class NbdSession:
    """The connection to one client. `receive` may return fewer bytes than requested only at the end of the stream.
    `on_error` gets the cause of each I/O error before the client does."""

    def __init__(
        self,
        disk: NbdDisk,
        receive: Callable[[int], bytes],
        send: Callable[[Buffer], object],
        on_error: Callable[[CinderbankError], None],
    ) -> None:
        self._disk, self._receive, self._send, self._on_error = disk, receive, send, on_error
        self._is_structured = self._reports_holes = False

    def run(self) -> None:
        """Serve until the client disconnects. Raises what `receive` and `send` raise."""
        with suppress(_Disconnect):
            self._send(GREETING)
            [flags] = self._receive_struct(">I")
            if flags & ~0b11:
                return
            while not self._handle_option(wants_zeros=not flags & 0b10):
                pass
            while True:
                self._handle_request()

    def _receive_exactly(self, count: int) -> bytes:
        if len(found := self._receive(count)) != count:
            raise _Disconnect
        return found

    def _receive_struct(self, form: str) -> tuple[Any, ...]:
        return struct.unpack(form, self._receive_exactly(struct.calcsize(form)))

    def _handle_option(self, *, wants_zeros: bool) -> bool:
        """Receive one handshake option and reply to it. Return True if the handshake is complete."""
        magic, option, length = self._receive_struct(">8sII")
        if magic != OPTION_MAGIC or length > MAX_OPTION_BYTES:
            raise _Disconnect
        body, export = self._receive_exactly(length), struct.pack(">QH", self._disk.size_bytes, READ_ONLY)

        def reply(kind: OptionReply, content: bytes = b"") -> None:
            self._send(struct.pack(">QIII", OPTION_REPLY_MAGIC, option, kind, len(content)) + content)

        try:
            match option:
                case NbdOption.EXPORT_NAME:
                    self._send(export + bytes(124 if wants_zeros else 0))
                    return True
                case NbdOption.ABORT:
                    reply(OptionReply.ACK)
                    raise _Disconnect
                case NbdOption.LIST | NbdOption.STRUCTURED_REPLY if body:
                    raise ValueError(option)
                case NbdOption.LIST:
                    reply(OptionReply.SERVER, bytes(4))
                case NbdOption.STRUCTURED_REPLY:
                    self._is_structured = True
                case NbdOption.INFO | NbdOption.GO:
                    _check_info_request(body)
                    reply(OptionReply.INFO, struct.pack(">H", INFO_EXPORT) + export)
                    reply(OptionReply.INFO, struct.pack(">HIII", INFO_BLOCK_SIZE, 1, 4096, MAX_READ_BYTES))
                case NbdOption.LIST_META_CONTEXT | NbdOption.SET_META_CONTEXT:
                    if self._negotiate_context(option, body):
                        reply(
                            OptionReply.META_CONTEXT,
                            struct.pack(">I", ALLOCATION_ID if self._reports_holes else 0) + ALLOCATION,
                        )
                case _:
                    reply(OptionReply.UNSUPPORTED)
                    return False
        except ValueError:
            reply(OptionReply.INVALID)
            return False
        reply(OptionReply.ACK)
        return bool(option == NbdOption.GO)

    def _negotiate_context(self, option: int, body: bytes) -> bool:
        """Return whether the option requests base:allocation; SET_META_CONTEXT also stores that. Raises ValueError."""
        if option == NbdOption.SET_META_CONTEXT:
            self._reports_holes = False
        _, rest = _split_string(body)
        if len(rest) < 4 or not self._is_structured:
            raise ValueError(option)
        count, rest, queries = int.from_bytes(rest[:4], "big"), rest[4:], set()
        for _ in range(count):
            query, rest = _split_string(rest)
            queries.add(query)
        if rest:
            raise ValueError(option)
        if option == NbdOption.LIST_META_CONTEXT:
            return not count or bool(queries & {b"base:", ALLOCATION})
        self._reports_holes = ALLOCATION in queries
        return self._reports_holes

    def _handle_request(self) -> None:
        magic, flags, command, cookie, offset, length = self._receive_struct(">IHHQQI")
        if magic != REQUEST_MAGIC or command == NbdCommand.DISCONNECT:
            raise _Disconnect
        is_inside = length > 0 and offset + length <= self._disk.size_bytes
        try:
            match command:
                case NbdCommand.READ if is_inside and length <= MAX_READ_BYTES:
                    (self._read_structured if self._is_structured else self._read_simple)(cookie, offset, length)
                case NbdCommand.BLOCK_STATUS if is_inside and self._reports_holes:
                    extents = self._disk.extents(offset, length)
                    self._send_extents(cookie, extents[:1] if flags & ONLY_ONE_EXTENT else extents)
                case NbdCommand.FLUSH:
                    self._send(struct.pack(">IIQ", SIMPLE_MAGIC, 0, cookie))
                case NbdCommand.WRITE if length > MAX_READ_BYTES:
                    raise _Disconnect
                case NbdCommand.WRITE | NbdCommand.TRIM | NbdCommand.WRITE_ZEROES:
                    for done in range(0, length if command == NbdCommand.WRITE else 0, MAX_OPTION_BYTES):
                        self._receive_exactly(min(length - done, MAX_OPTION_BYTES))
                    self._send_error(cookie, EPERM)
                case _:
                    self._send_error(cookie, EINVAL)
        except CinderbankError as error:
            self._on_error(error)
            self._send_error(cookie, EIO)

    def _read_structured(self, cookie: int, at: int, length: int) -> None:
        end = at + length
        for piece in self._disk.read(at, length):
            if isinstance(piece, int):
                self._send_chunk(cookie, ReplyChunk.HOLE, struct.pack(">QI", at, piece), is_last=at + piece == end)
                at += piece
            else:
                self._send_chunk(cookie, ReplyChunk.DATA, struct.pack(">Q", at), piece, is_last=at + len(piece) == end)
                at += len(piece)

    def _read_simple(self, cookie: int, offset: int, length: int) -> None:
        with _LARGE_REPLY_LOCK if length > SMALL_REPLY_BYTES else nullcontext():
            # A simple reply cannot fail once begun, so read everything first. Copying lets the chunks be freed.
            reply = bytearray(struct.pack(">IIQ", SIMPLE_MAGIC, 0, cookie))
            for piece in self._disk.read(offset, length):
                reply += bytes(piece) if isinstance(piece, int) else piece
            self._send(reply)

    def _send_extents(self, cookie: int, extents: Sequence[NbdExtent]) -> None:
        rows = b"".join(struct.pack(">II", each.length_bytes, HOLE_OF_ZEROS if each.is_hole else 0) for each in extents)
        self._send_chunk(cookie, ReplyChunk.BLOCK_STATUS, struct.pack(">I", ALLOCATION_ID) + rows)

    def _send_error(self, cookie: int, code: int) -> None:
        if self._is_structured:
            self._send_chunk(cookie, ReplyChunk.ERROR, struct.pack(">IH", code, 0))
        else:
            self._send(struct.pack(">IIQ", SIMPLE_MAGIC, code, cookie))

    def _send_chunk(
        self, cookie: int, kind: ReplyChunk, head: bytes, data: Buffer = b"", *, is_last: bool = True
    ) -> None:
        self._send(struct.pack(">IHHQI", STRUCTURED_MAGIC, is_last, kind, cookie, len(head) + len(data)) + head)
        if data:
            self._send(data)


def _split_string(body: bytes) -> tuple[bytes, bytes]:
    """Return the length-prefixed string at the start of `body`, and the rest. Raises ValueError."""
    end = 4 + int.from_bytes(body[:4], "big")
    if len(body) < end:
        raise ValueError(end)
    return body[4:end], body[end:]


def _check_info_request(body: bytes) -> None:
    """Raise ValueError for a malformed INFO or GO option. Its export name and information requests are ignored."""
    _, rest = _split_string(body)
    if len(rest) != 2 + 2 * int.from_bytes(rest[:2], "big"):
        raise ValueError(len(rest))
