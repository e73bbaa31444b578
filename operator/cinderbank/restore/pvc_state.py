"""The request, persisted state and peers of a restore that reserves its volume for a PVC, or rolls the PVC back."""

from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum

MAX_SET_MEMBERS = 256
MAX_CAUSE_CHARACTERS = 1500
ROLLBACK_BLOCKED = "SwapBlocked"

ORDER_LABEL = "cinderbank.io/order"
"""On the objects that a command creates: a digest of its request, by which the same command finds them again."""
MOVE_ORDER_PREFIX = "move-"
"""Begins the `ORDER_LABEL` of the restores of a move."""


class PvcMode(StrEnum):
    """How the PVC gets the new volume."""

    CREATE = "Create"
    RESERVE = "Reserve"
    REPLACE = "Replace"


class RollbackStage(StrEnum):
    """The stages in their order. With Reserve there is only the first."""

    RESERVED = "Reserved"
    COMMITTED = "Committed"
    CLOSED = "Closed"
    STOPPED = "Stopped"

    def has_reached(self, other: RollbackStage) -> bool:
        order = list(RollbackStage)
        return order.index(self) >= order.index(other)


class RollbackDecision(StrEnum):
    """Whether a committed rollback keeps its new volume. `restore.pvc.rollback_revert` has the transitions."""

    BOUND = "Bound"
    CONFIRMED = "Confirmed"
    WITHDRAWING = "Withdrawing"
    WITHDRAWN = "Withdrawn"
    REVERTING = "Reverting"


REVERT_DECISIONS = (RollbackDecision.WITHDRAWING, RollbackDecision.WITHDRAWN, RollbackDecision.REVERTING)


@dataclass(frozen=True, slots=True)
class RollbackSet:
    """Restores that replace the volumes of their PVCs together, in one restart of the application."""

    name: str
    size: int


@dataclass(frozen=True, slots=True)
class RollbackState:
    """The state of a rollback or reservation (`status.swap`). Fields of the old volume are empty if there was none."""

    stage: RollbackStage
    at: datetime
    """When this stage began."""
    old_volume: str = ""
    """The name of the retained PersistentVolume."""
    old_volume_id: str = ""
    pvc_uid: str = ""
    pvc_fields: str = ""
    """`PvcFacts.fields` of the old PVC."""
    stateful_set: str = ""
    """The StatefulSet whose Pod used the old PVC, until it was woken."""
    restarts_pods: bool = False
    decision: RollbackDecision | None = None
    cause: str = ""
    """Why a revert was begun."""
    changed_at: datetime | None = None
    """When the rollback last made progress."""
    capacity_gib: int | None = None
    """With Reserve: the largest PVC that the admission policy lets in. 0 while the volume is extended."""


@dataclass(frozen=True, slots=True)
class PeerRestore:
    """A VolumeRestore of this namespace with a PVC as its target. Never a dry run."""

    name: str
    uid: str
    created: str
    pvc: str
    mode: PvcMode = PvcMode.CREATE
    set: RollbackSet | None = None
    stage: RollbackStage | None = None
    outcome: str = ""
    """Completed, Failed or Canceled, once that is decided."""
    is_final: bool = False
    decision: RollbackDecision | None = None
    is_deleting: bool = False

    @property
    def has_given_up(self) -> bool:
        return self.decision in REVERT_DECISIONS or self.outcome in ("Failed", "Canceled")


@dataclass(frozen=True, slots=True)
class UndoSource:
    """The VolumeRestore that `spec.source.undoRef` names. All but its name is empty until it was read."""

    name: str
    uid: str = ""
    old_volume: str = ""
