"""The request, persisted state and observations of a restore that uses the volume of a VolumeStandby."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import Protocol

from cinderbank import lineage
from cinderbank.facts import BackupId, RunWarning, StandbyUpdateResult
from cinderbank.ports.bank import BackupDescription
from cinderbank.runs.intents import STANDBY_TAG
from cinderbank.runs.state import Transport

LEASE_TAG = f"{STANDBY_TAG}-lease"
"""Volume metadata: the uid of the only VolumeRestore that may write the volume."""
UNDESCRIBED_TAG = f"{STANDBY_TAG}-undescribed"
"""On a recovery point of which only the basic properties are known without the bank."""
NEEDS_TRANSPORT = "StandbyNeedsTransport"
UNAVAILABLE = "StandbyUnavailable"
MODIFIED = "StandbyModified"
AHEAD_OF_BANK = "StandbyAheadOfBank"
SOURCE_REPLACED = "StandbySourceReplaced"
MAX_GAP_SECONDS = 20.0
"""A longer gap between two reads of a volume may hide a foreign attachment. The usual gap is one to five seconds."""


class StandbyMode(StrEnum):
    AUTO = "Auto"
    NEVER = "Never"
    AS_IS = "AsIs"
    UPDATE = "Update"


class StandbyStage(StrEnum):
    WAITING = "Waiting"
    LEASED = "Leased"
    WRITTEN = "Written"
    TAKEN = "Taken"
    RETURNED = "Returned"


@dataclass(frozen=True, slots=True)
class StandbyUseState:
    """The restore's side of the lease. `StandbyUseStatus` in api/volume_restore.py describes the fields."""

    name: str
    source: str
    stage: StandbyStage = StandbyStage.WAITING
    tags: Mapping[str, str] | None = None
    backup_name: str = ""
    lease: int = 0
    updated_at: str = ""
    attachment_id: str = ""
    has_started: bool = False
    has_base: bool = False
    is_untouched: bool = False
    result: StandbyUpdateResult | None = None

    @property
    def is_active(self) -> bool:
        return self.stage not in (StandbyStage.TAKEN, StandbyStage.RETURNED)


@dataclass(frozen=True, slots=True)
class WrittenBackup:
    """What a standby volume contained after the last write. api/volume_standby.py describes the fields."""

    backup_id: BackupId
    content_hash: str
    size_gib: int
    transport: Transport
    updated_at: str
    stamp: str


@dataclass(frozen=True, slots=True, kw_only=True)
class StandbyOffer:
    """The standby's side of the lease: one of its volumes, as one restore sees it."""

    name: str
    uid: str
    source: str
    volume_id: str
    size_gib: int
    volume_types: tuple[str | None, ...]
    availability_zones: tuple[str | None, ...]
    """These two have the actual value, and the requested one. None is the cloud's default."""
    base: WrittenBackup | None
    lease: int
    """The number of the lease that this restore holds, or 0."""
    is_released: bool
    """True once the restore may keep the volume."""
    refusal: str
    message: str
    warnings: tuple[RunWarning, ...] = ()
    skips_verification: bool = False
    busy_until: datetime | None = None
    """Set while a released volume still has a snapshot: the end of the wait for its deletion."""
    fetch_bytes: int | None = None
    """Only in a dry run: what the restore would fetch from the bank, if that is known."""


class Standbys(Protocol):
    """The VolumeStandbys in the namespace and project of one restore."""

    def offers(self, found: BackupDescription) -> Sequence[StandbyOffer]:
        """The standby volumes for the volume or PVC of this backup."""

    def offer(self, use: StandbyUseState) -> StandbyOffer | None:
        """Read the chosen standby's offer again. Return None if it no longer has that source."""

    def seconds_since_seen(self, expected: str, found: str) -> float:
        """Record that the volume's `updated_at` is now `found`. Return the seconds since this process last saw the value
        `expected`, or infinity if it never did."""


def source_name(found: BackupDescription) -> str:
    """NAMESPACE/NAME of the PVC, which may get another volume over time; without a PVC, the volume's id."""
    return "/".join(lineage.source_pvc(found.tags, found.volume_metadata) or [found.volume_id])[:320]
