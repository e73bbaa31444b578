"""The shortcut of transport Auto: through Glance although a device is possible, because that is faster (runs/speed.py).

    chosen ─► Glance ─► (any trouble) ─► delete what it has made ─► Device ─► (cannot be attached) ─► Glance

It only saves seconds, so it must never cost a backup or a restore. It is taken only for a plain volume whose data is known,
and it is left at the first trouble, which does not count as a failure. A run takes it once, so it cannot go in circles.
While it is taken, `Memory.no_device` has the reason GLANCE_IS_FASTER.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from cinderbank.errors import CinderbankError
from cinderbank.facts import GIB, NoDevice
from cinderbank.ports.bank import BackupDescription
from cinderbank.runs import intents
from cinderbank.runs.failure import NO_TRANSFER_SLOT
from cinderbank.runs.record import LastError, M, Memory, Observed, Phase, Transport, TransportChoice
from cinderbank.runs.rules import L
from cinderbank.runs.speed import Costs, glance_saves_seconds
from cinderbank.runs.steps import Step, TickContext
from cinderbank.runs.transport import GLANCE_IS_FASTER, is_shortcut, with_choice

GLANCE_FAILED = "GlanceFailed"
LEAVING = "leave-glance"
"""An intent that is not an effect: when the shortcut was given up."""


@dataclass(frozen=True, slots=True)
class Weighed:
    """Which transport Auto prefers if it can have both."""

    is_glance: bool
    why: str


def weigh(costs: Costs, known: BackupDescription, size_bytes: int, runs_at_once: int) -> Weighed:
    """For a volume of `size_bytes` with the content of the backup `known`."""
    if known.encryption is not None or intents.ENCRYPTION_TAG in known.tags:
        return Weighed(False, "Cinder encrypts it")
    if known.content_format:
        return Weighed(False, f"its content looks like a {known.content_format} image, which Cinder may change")
    if known.data_bytes is None:
        return Weighed(False, "it is not known how much of it is used")
    seconds = glance_saves_seconds(costs, size_bytes, known.data_bytes, runs_at_once)
    together = f" and {runs_at_once} runs at once" if runs_at_once > 1 else ""
    used = f"with {known.data_bytes / GIB:.2f} of {size_bytes / GIB:.0f} GiB used{together}"
    if seconds <= 0:
        return Weighed(False, f"{used}, that is expected to be faster than Glance")
    return Weighed(True, f"{used}, Glance is expected to be {max(seconds, 1):.0f} s faster than a device")


def with_glance_checked(seen: L, context: TickContext, image_name: str) -> L:
    """Adds why Glance cannot be used, if it does not even list images. Nothing could be cleaned up there then."""
    try:
        context.glance.images_named(image_name)
    except CinderbankError as error:
        return replace(seen, no_glance=error.message)
    return seen


def faster_of(o: Observed, device: TransportChoice, glance: TransportChoice, weighed: Weighed) -> TransportChoice:
    """One of the two choices, with the reason in its message."""
    if weighed.is_glance and not o.no_glance:
        return replace(glance, message=weighed.why, no_device=NoDevice(GLANCE_IS_FASTER, weighed.why))
    why = f"Glance would be faster, but cannot be used: {o.no_glance}" if weighed.is_glance else weighed.why
    return replace(device, message=f"{device.message}: {why}")


def trouble_of(before: Memory, after: Memory) -> LastError | None:
    """The error of this tick, if it happened on the shortcut. Before an image is requested, Glance has no part in it."""
    error, outcome = after.last_error, after.outcome
    if not is_shortcut(after) or is_leaving(after) or intents.find(after, intents.IMAGE) is None:
        return None
    if before.outcome is not None or (outcome is not None and outcome.phase is not Phase.FAILED):
        return None
    return None if error is None or error == before.last_error or error.reason == NO_TRANSFER_SLOT else error


def leaving(memory: M, error: LastError) -> M:
    """Memory that gives the shortcut up, instead of failing or trying it again."""
    memory = intents.begun(memory, LEAVING, error.at, creates=False)
    if not (intents.made_something(memory, intents.IMAGE) or intents.find(memory, intents.LOST + intents.IMAGE)):
        memory = intents.drop(memory, intents.IMAGE)  # it was refused, so Glance need not answer any more
    return replace(memory, outcome=None, failures=0, next_try_at=None, last_error=replace(error, retryable=True))


def is_leaving(memory: Memory) -> bool:
    return is_shortcut(memory) and intents.find(memory, LEAVING) is not None


@dataclass(frozen=True, slots=True)
class ReturnToDevice(Step):
    """Continue with a device, and with all tries. `undone` are the steps whose resources were deleted."""

    undone: tuple[str, ...]

    def perform(self, o: Observed, context: TickContext, memory: M) -> M:
        cause = "" if memory.last_error is None else f": {memory.last_error.message}"
        message = f"continuing with a device, because the way through Glance has failed{cause}"
        context.records.event(GLANCE_FAILED, message, warning=True)
        for step in (*self.undone, LEAVING, intents.TRANSFER, intents.TRANSFER_ERRORS, intents.TRANSFER_OUTAGES):
            memory = intents.drop(memory, step)
        return with_choice(replace(memory, no_device=None), TransportChoice(Transport.DEVICE, GLANCE_FAILED, message))
