"""Records VolumeStandbys in every situation. The reconciler's status functions get the facts of each."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta

from cinderbank.api.volume_standby import (
    Handover,
    StandbyBackup,
    StandbyContent,
    StandbyLease,
    StandbyVolume,
    VolumeStandbySpec,
    VolumeStandbyStatus,
)
from cinderbank.controllers.context.clients import status_conditions
from cinderbank.errors import CinderbankError, InvalidSpec, Unavailable
from cinderbank.facts import VolumeFacts
from cinderbank.kube.objects import VOLUME_STANDBY, key_of
from cinderbank.restore.standby_state import NEEDS_TRANSPORT, StandbyMode
from cinderbank.runs.intents import STANDBY_OWNER_TAG, STANDBY_TAG
from cinderbank.standby import status
from cinderbank.standby.observed import StandbyObserved, tag_of
from cinderbank.standby.state import copy_with, with_failure
from tests.fakes.backups import BACKUP, NOW, OTHER_BACKUP, SITE, VOLUME
from tests.gitops.kstatus import CURRENT, FAILED, IN_PROGRESS, TERMINATING
from tests.gitops.recorded import Recorded, an_object, unseen

SPEC = {
    "bankRef": {"name": "main"},
    "site": SITE,
    "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "openstack"},
    "maxLag": "2h",
}
KEY = key_of(an_object(VOLUME_STANDBY, {}))
TARGET = StandbyBackup(backup_id=BACKUP, snapshotTime=NOW)
WRITTEN = {"contentHash": "hash", "sizeGiB": 1, "transport": "Ceph", "updatedAt": "then", "restore": "db"}
CONTENT = StandbyContent.read(TARGET.dump() | WRITTEN, "content")
NEW = StandbyVolume(source="shop/data", target=TARGET)
FILLED = copy_with(NEW, volume_id=VOLUME, content=CONTENT, recovery_point=CONTENT)


def seen_with(**changes: str) -> StandbyObserved:
    """`changes` apply to the standby volume."""
    tags = {STANDBY_TAG: tag_of(KEY), STANDBY_OWNER_TAG: KEY.uid}
    volume = VolumeFacts(id=VOLUME, name="standby", status="available", size_gib=1, metadata=tags, updated_at="then")
    spec = VolumeStandbySpec.read(SPEC, "spec")
    return StandbyObserved(KEY, spec, False, NOW, (), {VOLUME: replace(volume, **changes)}, ())


def record(
    reason: str, expected: str, seen: StandbyObserved, *entries: StandbyVolume, error: CinderbankError | None = None
) -> Recorded:
    """`reason` is that of the condition Synced, and names the situation."""
    raw = an_object(VOLUME_STANDBY, {}, spec=SPEC, deleting=seen.is_deleting)
    entries = tuple(status.with_summary(each, seen) for each in entries)
    conditions = status.conditions(entries, replace(seen, bank_error=error), ())
    assert [each.reason for each in conditions if each.type == "Synced"] == [reason]
    found = VolumeStandbyStatus(
        observed_generation=1, conditions=status_conditions(raw, conditions, NOW), volumes=entries
    )
    return Recorded(reason, {**raw, "status": found.dump()}, expected)


def record_standbys() -> Iterator[Recorded]:
    seen = seen_with()
    updating = copy_with(FILLED, target=copy_with(TARGET, backup_id=OTHER_BACKUP), content=None, snapshot_id=VOLUME)
    lease = StandbyLease(restore="failover", uid="uid-3", mode=StandbyMode.AUTO, backup_id=BACKUP)
    yield unseen(VOLUME_STANDBY)
    yield record("NoBackupFits", FAILED, seen)
    yield record(NEEDS_TRANSPORT, FAILED, seen, with_failure(NEW, NEEDS_TRANSPORT, "only Glance", NOW))
    yield record("Filling", IN_PROGRESS, seen, NEW)
    yield record("Synced", CURRENT, seen, FILLED)
    yield record("Updating", CURRENT, seen, updating)
    yield record("StandbyInUse", FAILED, seen_with(status="in-use"), FILLED)
    yield record("StandbyModified", IN_PROGRESS, seen_with(updated_at="later"), FILLED)
    yield record("StandbyLagging", FAILED, replace(seen, now=NOW + timedelta(hours=3)), FILLED)
    yield record("BankUnavailable", IN_PROGRESS, seen, FILLED, error=Unavailable("away", reason="BankUnavailable"))
    yield record("BankNotFound", FAILED, seen, FILLED, error=InvalidSpec("no bank", reason="BankNotFound"))
    yield record("HandingOver", IN_PROGRESS, seen, copy_with(FILLED, lease=lease))
    yield record("UsedUp", FAILED, seen, copy_with(NEW, handover=Handover(restore="failover", volume_id=VOLUME)))
    yield record("Deleting", TERMINATING, replace(seen, is_deleting=True), FILLED)
