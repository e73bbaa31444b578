"""Makes a transfer that an outage of the bank has ended fail as an outage, which does not count towards retryLimit."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from cinderbank.errors import CinderbankError, Unavailable
from cinderbank.stores.patience import Patience
from cinderbank.transfer.image_reader import ImageEndedEarly
from cinderbank.transfer.progress import ProgressMeter

STALL_SHARE = 2 / 3
"""Of timeouts.noProgress. The rest is for the start of the Pod, which the operator counts too, and for the report."""
POLL_SECONDS = 0.5


@contextmanager
def outages_of_transfer(
    patience: Patience, meter: ProgressMeter, no_progress_seconds: float, give_up: Callable[[CinderbankError], None]
) -> Iterator[None]:
    """Run a transfer in the block. Call `give_up` in another thread if timeouts.noProgress comes near during an outage.
    A limit for each request cannot ensure that: several may wait one after the other, and a last try may hang."""
    stopped = threading.Event()

    def watch() -> None:
        while not stopped.wait(POLL_SECONDS):
            outage = patience.outage
            if outage is not None and meter.stalled_seconds() >= STALL_SHARE * no_progress_seconds:
                give_up(outage.error)
                return

    thread = threading.Thread(target=watch, name="stall", daemon=True)
    thread.start()
    try:
        with _excuse_broken_stream(patience):
            yield
    finally:
        stopped.set()
        thread.join()


@contextmanager
def _excuse_broken_stream(patience: Patience) -> Iterator[None]:
    """Raise Unavailable instead of the error of a broken stream to or from Glance, if the transfer has waited for the
    bank. The stream was idle meanwhile, and proxies close idle connections, often after a minute."""
    try:
        yield
    except CinderbankError as error:
        if not (_may_be_broken_stream(error) and patience.has_waited):
            raise
        raise Unavailable(
            f"the connection to Glance broke after the transfer had waited for the bank: {error.message}",
            reason="BankUnavailable",
        ) from error


def _may_be_broken_stream(error: CinderbankError) -> bool:
    """A reset, 408 and 5xx are outages anyway. But Glance and Apache answer an incomplete upload with 400."""
    is_of_bank = error.reason.startswith("Bank")
    return isinstance(error, ImageEndedEarly) or (error.status_code == 400 and not is_of_bank)
