"""What one reconciliation of a VolumeStandby has observed in Cinder, the bank and the VolumeRestores."""

import hashlib
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import cached_property

from cinderbank.api.volume_standby import StandbySelector, StandbyVolume, VolumeStandbySpec
from cinderbank.errors import CinderbankError
from cinderbank.facts import RunWarning, SnapshotFacts, VolumeFacts
from cinderbank.kube.objects import Key
from cinderbank.ports.bank import BackupDescription, UnreadableBackup
from cinderbank.restore.placement import VolumePlacement
from cinderbank.restore.standby_state import StandbyMode, StandbyStage
from cinderbank.restore.steps import CREATING_STATUSES
from cinderbank.runs.intents import STANDBY_OWNER_TAG, STANDBY_TAG, delta_snapshot_name
from cinderbank.standby.state import RETRY_BACKOFF, is_same
from cinderbank.text.time_format import format_time

TOKEN_TAG = f"{STANDBY_TAG}-token"
"""Binds a volume to its bank, standby and source. A copy of the volume, or of its metadata, has no valid one."""
NAME_PREFIX = "cinderbank-standby-"
CINDER_TIMEOUT = timedelta(minutes=10)
"""How long a handover waits for a snapshot, and when the status reports an unfinished request."""
_CLONE_TIMEOUT = timedelta(hours=6)
"""Some backends copy all data of a clone, and so does Ceph when it flattens one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchedRestore:
    """The progress of an update or a failover. `StandbyUseStatus` in api/volume_restore.py describes most fields."""

    key: Key
    mode: StandbyMode
    owner_uid: str
    """UID of the VolumeStandby, if the restore is an update."""
    source: str
    stage: StandbyStage
    lease: int
    has_started: bool
    has_base: bool
    outcome: str
    is_deleting: bool
    problem: RunWarning | None
    is_stalled: bool
    backup_id: str
    snapshot_at: datetime | None
    content_hash: str
    transport: str
    updated_at: str
    """Set only at the stage Written, and only if nobody else has attached the volume."""
    stamp: str
    foreign_bytes: int
    size_gib: int
    """The size that the volume must have."""
    allows_unverified: bool
    is_gone: bool = False

    @property
    def has_returned(self) -> bool:
        is_done = self.mode is StandbyMode.UPDATE and self.stage is StandbyStage.WRITTEN
        return is_done or self.is_gone or self.stage is StandbyStage.RETURNED

    @property
    def wants_lease(self) -> bool:
        is_over = self.has_returned or self.is_deleting or self.outcome or self.stage is StandbyStage.TAKEN
        return bool(self.source) and not is_over


@dataclass(frozen=True, slots=True)
class BankScan:
    bank_id: str
    newest: Mapping[str, BackupDescription]
    """The newest backup of each selected source."""
    targets: Mapping[str, BackupDescription]
    """The same, or for a consistency group its backup in the newest complete run."""
    unreadable: UnreadableBackup | None
    """Why the newest backup of a selected volume, or of an unknown one, cannot be read."""
    runs: Mapping[str, str]
    """The run of each target. It is the same only for volumes that must advance together."""
    held_back: Mapping[str, str]
    """Why a source does not get the newest run."""
    retired: frozenset[str] = frozenset()
    """The PVCs that later complete runs of their policy lack."""


def selects(selector: StandbySelector, namespace: str, source: str, volume_id: str, volume_name: str) -> bool:
    if not {volume_id, volume_name, *_pvc_spellings(namespace, source)}.isdisjoint(selector.exclude):
        return False
    if not (selector.volumes or selector.pvcs or selector.namespaces):
        return True
    is_in_namespaces = source.rpartition("/")[0] in selector.namespaces
    return is_in_namespaces or is_named(selector, namespace, source, volume_id, volume_name)


def is_named(selector: StandbySelector, namespace: str, source: str, volume_id: str, volume_name: str) -> bool:
    is_named_pvc = not _pvc_spellings(namespace, source).isdisjoint(selector.pvcs)
    return is_named_pvc or volume_id in selector.volumes or volume_name in selector.volumes


def _pvc_spellings(namespace: str, source: str) -> set[str]:
    return {source, source.removeprefix(f"{namespace}/")} if "/" in source else set()


def _digest(*parts: str) -> str:
    return hashlib.sha256("\n".join(parts).encode(errors="replace")).hexdigest()


def tag_of(key: Key) -> str:
    return f"{key.namespace}/{key.name}"[:255]


def group_by[T](items: Iterable[T], key: Callable[[T], str]) -> Mapping[str, list[T]]:
    groups = defaultdict(list)
    for each in items:
        groups[key(each)].append(each)
    return groups


@dataclass(frozen=True)
class StandbyObserved:
    key: Key
    spec: VolumeStandbySpec
    is_deleting: bool
    now: datetime
    restores: Sequence[WatchedRestore]
    """Read before the volumes, so that a volume is never older than the result of its restore."""
    volumes: Mapping[str, VolumeFacts]
    """The volumes that are tagged with this standby's name, whoever owns them, and those that the status names."""
    snapshots: Sequence[SnapshotFacts]
    scan: BankScan | None = None
    """None if the scan has failed or was not needed."""
    bank_error: CinderbankError | None = None
    is_scan_new: bool = False
    placements: Mapping[str, VolumePlacement | CinderbankError] = field(default_factory=dict)
    """For each source that needs a volume now: where, or why it cannot have one."""
    delta_sources: Mapping[str, VolumeFacts | str] = field(default_factory=dict)
    """With spec.delta, for the same sources: the volume to clone, or why there is none."""
    may_use_delta_snapshots: bool = False
    """True if Ceph and Cinder allow these clones to be made from temporary snapshots."""
    delta_snapshots: Sequence[SnapshotFacts] = ()
    """Those snapshots. They are not among `snapshots`."""
    delete_requests: Mapping[str, int] = field(default_factory=dict)
    """For each of them, how often this process has requested its deletion."""

    @cached_property
    def owned_volumes(self) -> Mapping[str, VolumeFacts]:
        tags = {STANDBY_TAG: tag_of(self.key), STANDBY_OWNER_TAG: self.key.uid}.items()
        return {each.id: each for each in self.volumes.values() if tags <= each.metadata.items()}

    @cached_property
    def updates(self) -> Mapping[str, WatchedRestore]:
        return {each.key.name: each for each in self.restores if each.owner_uid == self.key.uid and not each.is_gone}

    @cached_property
    def _snapshots_by_volume(self) -> Mapping[str, list[SnapshotFacts]]:
        return group_by(self.snapshots, lambda each: each.volume_id)

    @cached_property
    def _restores_by_source(self) -> Mapping[str, list[WatchedRestore]]:
        return group_by(self.restores, lambda each: each.source)

    @cached_property
    def _new_volumes(self) -> list[VolumeFacts]:
        return [each for each in self.owned_volumes.values() if TOKEN_TAG not in each.metadata]

    def volume(self, entry: StandbyVolume) -> VolumeFacts | None:
        return self.owned_volumes.get(entry.volume_id or "")

    def snapshots_of(self, volume_id: str | None) -> list[SnapshotFacts]:
        return self._snapshots_by_volume.get(volume_id or "", [])

    def new_volume(self, entry: StandbyVolume) -> VolumeFacts | None:
        """The volume that was requested for this entry, and is not recorded in it yet."""
        name = self.cloud_name(entry)
        return next((each for each in self._new_volumes if each.name == name), None)

    def requested_delta_snapshot(self, entry: StandbyVolume) -> SnapshotFacts | None:
        """The snapshot of an old volume that was requested for the entry's next volume."""
        return next((each for each in self.delta_snapshots if each.name == self.delta_snapshot_name(entry)), None)

    def parent_snapshot(self, entry: StandbyVolume) -> SnapshotFacts | None:
        """The snapshot of an old volume that the entry's volume was created from, if it still exists."""
        volume = self.volume(entry)
        return next((each for each in self.delta_snapshots if volume and each.id == volume.snapshot_id), None)

    def is_being_flattened(self, entry: StandbyVolume) -> bool:
        parent = self.parent_snapshot(entry)
        return parent is not None and parent.status == "deleting"

    def pending_request(self, entry: StandbyVolume) -> RunWarning | None:
        """Describe what Cinder is working on for this entry, with the reason to report if it times out."""
        for volume, statuses in ((self.new_volume(entry), CREATING_STATUSES), (self.volume(entry), {"extending"})):
            if volume and volume.status in statuses:
                return RunWarning("VolumeTimeout", f"volume {volume.id} is {volume.status}")
        snapshots = (
            *self.snapshots_of(entry.volume_id),
            self.requested_delta_snapshot(entry),
            self.parent_snapshot(entry),
        )
        busy = (each for each in snapshots if each and each.status in ("creating", "deleting"))
        return next((RunWarning("SnapshotTimeout", f"snapshot {each.id} is {each.status}") for each in busy), None)

    def overdue_request(self, entry: StandbyVolume) -> RunWarning | None:
        since = entry.busy_since
        if since is None:
            return None
        timeout = _CLONE_TIMEOUT if self._may_copy_old_volume(entry) else CINDER_TIMEOUT
        if self.now - since < timeout or (found := self.pending_request(entry)) is None:
            return None
        remedy = "if cinder-volume is not working on it, an administrator must reset its status to error"
        return RunWarning(found.reason, f"{found.message} (since {format_time(since)}); {remedy}")

    def _may_copy_old_volume(self, entry: StandbyVolume) -> bool:
        new = self.new_volume(entry)
        is_cloning = new is not None and new.is_clone and entry.volume_id is None
        return is_cloning or self.is_being_flattened(entry)

    def leased_to(self, entry: StandbyVolume) -> WatchedRestore | None:
        lease = entry.lease
        return next((each for each in self.restores if each.key.uid == lease.uid), None) if lease else None

    def failover(self, entry: StandbyVolume) -> WatchedRestore | None:
        """Return the first failover that requests or has the lease, and was not refused."""
        refused = entry.refusal and entry.refusal.uid
        wanting = (each for each in self._restores_by_source.get(entry.source, ()) if each.wants_lease)
        return next((each for each in wanting if each.mode is not StandbyMode.UPDATE and each.key.uid != refused), None)

    def is_deselected(self, entry: StandbyVolume) -> bool:
        """True if the selector no longer includes the source, or if the VolumeStandby is being deleted."""
        names = entry.source, entry.source_volume_id, entry.name
        return self.is_deleting or not selects(self.spec.selector, self.key.namespace, *names)

    def is_idle(self, entry: StandbyVolume) -> bool:
        volume = self.volume(entry)
        return volume is not None and volume.status == "available" and not volume.attachment_ids

    def is_verified(self, entry: StandbyVolume) -> bool:
        """True if Cinder's record proves that the volume has `entry.content`."""
        volume, content, lease = self.volume(entry), entry.content, entry.lease
        if volume is None or content is None or not self.is_idle(entry):
            return False
        is_changing = lease is not None and lease.stage == "Writing" and lease.backup_id != content.backup_id
        return not is_changing and bool(content.updated_at) and content.updated_at == volume.updated_at

    def is_at_recovery_point(self, entry: StandbyVolume) -> bool:
        return self.is_verified(entry) and is_same(entry.content, entry.recovery_point)

    def has_target(self, entry: StandbyVolume) -> bool:
        return self.is_verified(entry) and is_same(entry.content, entry.target)

    def has_verified_snapshot(self, entry: StandbyVolume) -> bool:
        return bool(entry.snapshot_id and entry.recovery_point and entry.recovery_point.updated_at)

    def can_fail_over(self, entry: StandbyVolume) -> bool:
        """True if the recovery point can be handed over without the bank."""
        is_extending = entry.extension is not None and is_same(entry.content, entry.recovery_point)
        return self.has_verified_snapshot(entry) or is_extending or self.is_at_recovery_point(entry)

    def has_next_target(self, entry: StandbyVolume) -> bool:
        """True if the bank has a backup that the volume will get in a later update."""
        backup = self.scan.targets.get(entry.source) if self.scan and not (entry.hold or entry.handover) else None
        return backup is not None and entry.target is not None and backup.backup_id != entry.target.backup_id

    def is_due(self, entry: StandbyVolume) -> bool:
        """True if the volume may be created or updated now."""
        if self.scan is None or entry.source not in self.scan.newest or entry.target is None or entry.handover:
            return False
        remaining_seconds = (entry.failure.retry_at - self.now).total_seconds() if entry.failure else 0
        return not 0 < remaining_seconds <= RETRY_BACKOFF.cap_seconds and not self.is_deselected(entry)

    def token(self, entry: StandbyVolume, volume_id: str) -> str | None:
        return _digest(self.scan.bank_id, tag_of(self.key), entry.source, volume_id)[:32] if self.scan else None

    def next_name(self, entry: StandbyVolume) -> str:
        """Name the entry's next volume, snapshot or update. A request that takes effect late has an outdated name."""
        return f"{self.key.name[:40].rstrip('-.')}-{_digest(self.key.uid, entry.source)[:10]}-{entry.sequence}"

    def delta_snapshot_name(self, entry: StandbyVolume) -> str:
        return delta_snapshot_name(f"{self.next_name(entry)}-{self.key.uid}")

    def cloud_name(self, entry: StandbyVolume) -> str:
        return NAME_PREFIX + self.next_name(entry)
