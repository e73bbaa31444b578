"""The Python names with which version 0.3.0 chose between Glance and a device. Nothing in this package calls them.

They exist for scripts that import them (import_paths.py). Those that say what transport Auto prefers give today's answer.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from cinderbank.errors import CinderbankError
from cinderbank.facts import GIB, NoDevice
from cinderbank.ports.bank import BackupDescription
from cinderbank.runs import intents
from cinderbank.runs.compat import LEAVING, is_leaving
from cinderbank.runs.image_format import GLANCE_IS_FASTER, is_glance_shortcut
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.runs.rules import L
from cinderbank.runs.state import M, Memory, Phase, RecordedError, RunObserved, TransportChoice
from cinderbank.runs.steps import ReconcileContext

NO_VOLUME = frozenset({"ConversionFailed", "TargetTooSmall", "VolumeFailed"})


@dataclass(frozen=True, slots=True)
class Costs:
    device_seconds: float
    glance_seconds_per_gib: float
    glance_seconds_per_data_gib: float


BACKUP_COSTS, RESTORE_COSTS = Costs(10.3, 0.7, 11.6), Costs(17.2, 2.5, 18.7)


def glance_saves_seconds(costs: Costs, size_bytes: int, data_bytes: int, runs_at_once: int = 1) -> float:
    """The estimate of ADR 35. Negative if a device is faster."""
    copying = (costs.glance_seconds_per_gib * size_bytes + costs.glance_seconds_per_data_gib * data_bytes) / GIB
    return costs.device_seconds / max(runs_at_once, 1) - copying


@dataclass(frozen=True, slots=True)
class Weighed:
    """Which transport Auto prefers if it can have both."""

    is_glance: bool
    why: str


_DEVICE = Weighed(False, "transport Auto attaches a volume whenever it can")


def weigh(costs: Costs, known: BackupDescription, size_bytes: int, runs_at_once: int) -> Weighed:
    return _DEVICE


def weighed(o: RunObserved, found: BackupDescription | None = None, gib: int | None = None) -> Weighed:
    return _DEVICE


def faster_of(o: RunObserved, device: TransportChoice, glance: TransportChoice, weighed: Weighed) -> TransportChoice:
    """The choice that `weighed` prefers, with the reason in its message."""
    if weighed.is_glance and not o.no_glance:
        return replace(glance, message=weighed.why, no_device=NoDevice(GLANCE_IS_FASTER, weighed.why))
    why = f"Glance would be faster, but cannot be used: {o.no_glance}" if weighed.is_glance else weighed.why
    return replace(device, message=f"{device.message}: {why}")


def with_glance_checked(seen: L, context: ReconcileContext, image_name: str) -> L:
    """Adds why Glance cannot be used, if it does not even list images."""
    try:
        context.glance.images_named(image_name)
    except CinderbankError as error:
        return replace(seen, no_glance=error.message)
    return seen


def trouble_of(before: Memory, after: Memory) -> RecordedError | None:
    """The new error in `after`, if it happened on the shortcut after an image was requested."""
    error, outcome = after.last_error, after.outcome
    if not is_glance_shortcut(after) or is_leaving(after) or intents.find(after, intents.IMAGE) is None:
        return None
    if before.outcome is not None or (outcome is not None and outcome.phase is not Phase.FAILED):
        return None
    return None if error is None or error == before.last_error or error.reason == NO_TRANSFER_SLOT else error


def leaving(memory: M, error: RecordedError) -> M:
    """Memory that gives the shortcut up, instead of failing or trying it again."""
    memory = intents.mark_begun(memory, LEAVING, error.at, creates=False)
    if not (intents.made_something(memory, intents.IMAGE) or intents.find(memory, intents.LOST + intents.IMAGE)):
        memory = intents.drop(memory, intents.IMAGE)
    return replace(memory, outcome=None, failures=0, next_try_at=None, last_error=replace(error, retryable=True))
