"""Writes heartbeats in the background. Without them garbage collection ends a session or a pin after a day."""

import logging
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from cinderbank.bank.data.commit import HEARTBEAT_SECONDS
from cinderbank.errors import CinderbankError

log = logging.getLogger(__name__)


@contextmanager
def send_heartbeats(write: Callable[[], None], every_seconds: float = HEARTBEAT_SECONDS) -> Iterator[None]:
    """Call `write` regularly while the block runs, also after a call has failed."""
    stopped = threading.Event()

    def write_regularly() -> None:
        while not stopped.wait(every_seconds):
            try:
                write()
            except CinderbankError as error:
                log.warning("a heartbeat could not be written: %s", error.message)

    thread = threading.Thread(target=write_regularly, name="heartbeats", daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()
