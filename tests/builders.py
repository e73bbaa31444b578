"""Builds observations and memories with default values, so that a test states only what matters to it."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from cinderbank.backup.steps import BackupObserved, BackupRequest, BackupState
from cinderbank.facts import (
    GIB,
    BackupId,
    BankFacts,
    ImageFacts,
    ImageId,
    SnapshotFacts,
    SnapshotId,
    VolumeFacts,
    VolumeId,
)
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.placement import PlacementReason, VolumePlacement
from cinderbank.restore.steps import RestoreObserved, RestoreRequest, RestoreState
from cinderbank.runs.state import Record, RunIdentity, StepIntent, Transport
from tests.fakes.backups import describe
from tests.fakes.clock import START

BACKUP_ID = BackupId("01JD0000000000000000000001")
LONG_AGO = START - timedelta(minutes=5)


def identity(**changes: Any) -> RunIdentity:
    return replace(RunIdentity("shop", "db-nightly", "uid-1", 1, False, True), **changes)


def backup_request(**changes: Any) -> BackupRequest:
    return replace(BackupRequest(volume_id=VolumeId("source"), volume_name=None, backup_name="nightly"), **changes)


def restore_request(**changes: Any) -> RestoreRequest:
    return replace(RestoreRequest(backup_id=BACKUP_ID, volume_name="", bank_name="main"), **changes)


def backup_record(**changes: Any) -> Record:
    record = Record(identity(has_finalizer=False), backup_request(), BackupState())
    return replace(record, **changes)


def restore_record(**changes: Any) -> Record:
    record = Record(identity(has_finalizer=False), restore_request(), RestoreState())
    return replace(record, **changes)


def volume(**changes: Any) -> VolumeFacts:
    return replace(
        VolumeFacts(id=VolumeId("source"), name="db", status="in-use", size_gib=1, volume_type="ssd"), **changes
    )


def temporary_volume(status: str = "available", **changes: Any) -> VolumeFacts:
    return replace(VolumeFacts(id=VolumeId("temp"), name="cinderbank", status=status, size_gib=1), **changes)


def snapshot(status: str = "available", **changes: Any) -> SnapshotFacts:
    facts = SnapshotFacts(SnapshotId("snap"), "s", status, VolumeId("source"), 1, LONG_AGO)
    return replace(facts, **changes)


def image(status: str = "active", **changes: Any) -> ImageFacts:
    size = GIB if status == "active" else None
    return replace(ImageFacts(id=ImageId("image"), name="i", status=status, size_bytes=size), **changes)


def intent(step: str, *, at: datetime = LONG_AGO, **changes: Any) -> StepIntent:
    return replace(StepIntent(step, at), **changes)


def seen(step: str, *, at: datetime = LONG_AGO, tries: int = 1) -> StepIntent:
    return StepIntent(step, at, tries, resource_id=step, seen=True)


def state(*intents: StepIntent, **changes: Any) -> BackupState:
    """Of a backup whose source is pinned, whose session is open and which travels as Raw."""
    known = BackupState(
        backup_id=BACKUP_ID,
        site="site-a",
        started_at=LONG_AGO,
        source=volume(),
        transport=Transport.RAW,
        intents=(seen("session"), *intents),
    )
    return replace(known, **changes)


def snapshotted(*intents: StepIntent, **changes: Any) -> BackupState:
    """Of a backup whose snapshot has been available."""
    known = state(seen("snapshot"), *intents, snapshot_taken_at=LONG_AGO, size_bytes=GIB)
    return replace(known, **changes)


def backup_observed(**changes: Any) -> BackupObserved:
    observed = BackupObserved(
        identity=identity(),
        request=backup_request(),
        state=state(),
        now=START,
        source=volume(),
        bank=BankFacts(intent=True),
    )
    return replace(observed, **changes)


def found_backup(**changes: Any) -> BackupDescription:
    """Of `volume()`."""
    found = replace(
        describe(b""),
        backup_id=BACKUP_ID,
        site="site-a",
        size_bytes=GIB,
        data_bytes=None,
        content_hash=b"data".hex(),
        snapshot_at=LONG_AGO,
        volume_id=VolumeId("source"),
    )
    return replace(found, **changes)


def restore_state(*intents: StepIntent, **changes: Any) -> RestoreState:
    """Of a restore that has found its backup, told the bank that it reads, and travels as Raw."""
    known = RestoreState(
        backup_id=BACKUP_ID,
        site="site-a",
        source=volume(),
        size_bytes=GIB,
        content_hash=b"data".hex(),
        transport=Transport.RAW,
        placement=VolumePlacement("ssd", PlacementReason.SAME_NAME, None, PlacementReason.DEFAULT),
        intents=(seen("pin"), *intents),
    )
    return replace(known, **changes)


def restore_observed(**changes: Any) -> RestoreObserved:
    observed = RestoreObserved(identity=identity(), request=restore_request(), state=restore_state(), now=START)
    return replace(observed, **changes)
