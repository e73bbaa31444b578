"""Tests the long line of part `far`."""

import random
import socket
from concurrent.futures import ThreadPoolExecutor

from tests.bench.relay import LOOPBACK, Line, relay


def test_many_windows_and_their_end_arrive_unchanged_in_both_directions() -> None:
    sent = random.Random(1).randbytes(100_000)

    def answer(listener: socket.socket) -> None:
        with listener.accept()[0] as far, far.makefile("rb") as asked:
            far.sendall(asked.read()[::-1])

    with socket.create_server((LOOPBACK, 0)) as listener, ThreadPoolExecutor(1) as pool:
        listener.settimeout(60)
        pool.submit(answer, listener)
        with (
            relay(listener.getsockname()[1], Line(0.002, 7001)) as port,
            socket.create_connection((LOOPBACK, port), timeout=60) as near,
            near.makefile("rb") as answered,
        ):
            near.sendall(sent)
            near.shutdown(socket.SHUT_WR)
            assert answered.read() == sent[::-1]
