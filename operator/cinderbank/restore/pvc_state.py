"""The request, persisted state and peers of a restore that reserves its volume for a PVC, or rolls the PVC back."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum

MOST_MEMBERS = 256
MOST_CAUSE_CHARACTERS = 1500
SWAP_BLOCKED = "SwapBlocked"


class ClaimMode(StrEnum):
    """How the PVC gets the new volume."""

    CREATE = "Create"
    RESERVE = "Reserve"
    REPLACE = "Replace"


class SwapStage(StrEnum):
    """The stages in their order. With Reserve there is only the first."""

    RESERVED = "Reserved"
    COMMITTED = "Committed"
    CLOSED = "Closed"
    STOPPED = "Stopped"

    def has_reached(self, other: SwapStage) -> bool:
        order = list(SwapStage)
        return order.index(self) >= order.index(other)


class Decision(StrEnum):
    """Whether a committed rollback keeps its new volume. `restore.pvc.rollback_revert` has the transitions."""

    BOUND = "Bound"
    CONFIRMED = "Confirmed"
    WITHDRAWING = "Withdrawing"
    WITHDRAWN = "Withdrawn"
    REVERTING = "Reverting"


PUTTING_BACK = (Decision.WITHDRAWING, Decision.WITHDRAWN, Decision.REVERTING)


@dataclass(frozen=True, slots=True)
class SwapSet:
    """Restores that replace the volumes of their PVCs together, in one restart of the application."""

    name: str
    size: int


@dataclass(frozen=True, slots=True)
class Swap:
    """The state of a rollback or reservation (`status.swap`). Fields of the old volume are empty if there was none."""

    stage: SwapStage
    at: datetime
    """When this stage began."""
    old_volume: str = ""
    """The name of the retained PersistentVolume."""
    old_volume_id: str = ""
    claim_uid: str = ""
    claim_fields: str = ""
    """`ClaimFacts.fields` of the old PVC."""
    stateful_set: str = ""
    """The StatefulSet whose Pod used the old PVC, until it was woken."""
    restarts_pods: bool = False
    decision: Decision | None = None
    cause: str = ""
    """Why a revert was begun."""
    changed_at: datetime | None = None
    """When the rollback last made progress."""


@dataclass(frozen=True, slots=True)
class Peer:
    """A VolumeRestore of this namespace with a PVC as its target. Never a dry run."""

    name: str
    uid: str
    created: str
    """Its creationTimestamp."""
    claim: str
    mode: ClaimMode = ClaimMode.CREATE
    set: SwapSet | None = None
    stage: SwapStage | None = None
    outcome: str = ""
    """Completed, Failed or Canceled, once that is decided."""
    is_final: bool = False
    decision: Decision | None = None

    @property
    def gives_up(self) -> bool:
        return self.decision in PUTTING_BACK or self.outcome in ("Failed", "Canceled")


@dataclass(frozen=True, slots=True)
class Undone:
    """The VolumeRestore that `spec.source.undoRef` names. All but its name is empty until it was read."""

    name: str
    uid: str = ""
    old_volume: str = ""
