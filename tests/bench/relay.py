"""A TCP relay on loopback that behaves like a long line: `python -m tests.bench.relay PORT FIELDS_OF_LINE...`.

Bytes arrive half a round trip late, and their acknowledgement takes the other half. Each direction of a connection has
at most one window of bytes that are not acknowledged. A new connection costs one round trip. There is no loss, no slow
start, and no limit for all connections together.
"""

import mmap
import select
import socket
import subprocess
import sys
import threading
import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import NamedTuple

from tests.environment.paths import CLONE

LOOPBACK = "127.0.0.1"


class Line(NamedTuple):
    round_trip_seconds: float
    window_bytes: int
    bytes_per_second: int = 0
    """If set, each connection is limited to this rate instead of being delayed."""


@contextmanager
def relay(port: int, line: Line) -> Iterator[int]:
    """The port of a relay to that port. It is a process of its own, so that it shares no GIL, and ends with its stdin."""
    words = [sys.executable, "-m", "tests.bench.relay", *map(str, (port, *line))]
    with subprocess.Popen(words, cwd=CLONE, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        yield int(process.stdout.readline())


def _carry(source: socket.socket, sink: socket.socket, line: Line) -> None:
    """One direction, until the source ends or one of the two fails."""
    window, half = line.window_bytes, line.round_trip_seconds / 2
    buffer = memoryview(mmap.mmap(-1, window, mmap.MAP_PRIVATE))  # a connection pays only for the pages that it uses
    travelling: deque[tuple[float, memoryview]] = deque()
    acknowledgements: deque[tuple[float, int]] = deque()
    at, free, is_open = 0, window, True
    readable = select.poll()
    readable.register(source, select.POLLIN)
    with suppress(OSError):
        while is_open or travelling:
            while travelling and travelling[0][0] <= time.monotonic():
                piece = travelling.popleft()[1]
                sink.sendall(piece)
                acknowledgements.append((time.monotonic() + half, len(piece)))
            while acknowledgements and acknowledgements[0][0] <= time.monotonic():
                free += acknowledgements.popleft()[1]
            due = [queue[0][0] for queue in (travelling, acknowledgements) if queue]
            seconds = max(0.0, min(due) - time.monotonic()) if due else None
            if not (is_open and free):
                time.sleep(seconds or 0.0)
            elif readable.poll(None if seconds is None else 1000 * seconds):
                count = source.recv_into(buffer[at : at + free])
                is_open = count > 0
                travelling.append((time.monotonic() + half, buffer[at : at + count]))
                at, free = (at + count) % window, free - count
    with suppress(OSError):
        sink.shutdown(socket.SHUT_WR)


def _throttle(source: socket.socket, sink: socket.socket, line: Line) -> None:
    """Like `_carry`, with a token bucket of one window, so that small requests pass at once."""
    buffer = memoryview(bytearray(line.window_bytes))
    burst_seconds = line.window_bytes / line.bytes_per_second
    due_at = 0.0
    with suppress(OSError):
        while count := source.recv_into(buffer):
            now = time.monotonic()
            due_at = max(due_at, now - burst_seconds) + count / line.bytes_per_second
            time.sleep(max(0.0, due_at - now))
            sink.sendall(buffer[:count])
    with suppress(OSError):
        sink.shutdown(socket.SHUT_WR)


def _connect(near: socket.socket, port: int, line: Line) -> None:
    time.sleep(line.round_trip_seconds)
    with suppress(OSError), near, socket.create_connection((LOOPBACK, port)) as far:
        for end in (near, far):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        carry = _throttle if line.bytes_per_second else _carry
        back = threading.Thread(target=carry, args=(far, near, line), daemon=True)
        back.start()
        carry(near, far, line)
        back.join()


def _serve(listener: socket.socket, port: int, line: Line) -> None:
    while True:
        threading.Thread(target=_connect, args=(listener.accept()[0], port, line), daemon=True).start()


if __name__ == "__main__":
    listening = socket.create_server((LOOPBACK, 0), backlog=512)
    asked = (listening, int(sys.argv[1]), Line(float(sys.argv[2]), *map(int, sys.argv[3:])))
    threading.Thread(target=_serve, args=asked, daemon=True).start()
    print(listening.getsockname()[1], flush=True)
    sys.stdin.read()
