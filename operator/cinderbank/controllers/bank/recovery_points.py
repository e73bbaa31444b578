"""Keeps the RecoveryPoints of a BackupBank in sync with the backups in its bank."""

import logging
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from itertools import chain, islice
from typing import Any

from cinderbank.api.backup_bank import MAX_CATALOG_ENTRIES, BackupBankSpec
from cinderbank.api.bank_status import MAX_INCOMPLETE_SITES, BackupBankStatus, CatalogStatus, CountsStatus
from cinderbank.api.recovery_point import (
    BANK_LABEL,
    DAMAGE_FOUND,
    REVISION,
    CatalogSyncPlan,
    ExistingPoint,
    PointState,
    plan_catalog_sync,
    point_labels,
    point_name,
    point_status,
    sanitize_tags,
)
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.stored_catalog import StoredCatalog
from cinderbank.controllers.bank.divergence import DivergenceFinder
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import CinderbankError, Conflict, InvalidSpec, SourceGone, Unavailable
from cinderbank.facts import BackupId, PointKey, VolumeId
from cinderbank.kube import velero
from cinderbank.kube.client import KubeApi, create_object, find_object
from cinderbank.kube.objects import RECOVERY_POINT, Key, Raw
from cinderbank.kube.paths import kind_path, object_path
from cinderbank.kube.status_writer import apply_status
from cinderbank.kube.summaries import sync_request_of
from cinderbank.model import API_VERSION, parse_duration, seconds_until, truncate_text
from cinderbank.ports.bank import CatalogFilter, NewestBackups, ReadableBackup, UnreadableBackup
from cinderbank.ports.clock import Clock
from cinderbank.text.time_format import parse_time_or_none

log = logging.getLogger(__name__)


# A sync lists the bank (one LIST per 1000 commit records) and reads only backups without a RecoveryPoint. It works in
# slices, so that a large bank never blocks a worker for long. It stores no state, so a restart costs nothing.

SYNC_RETRY_DELAY = timedelta(minutes=1)
"""Delay after a failed sync, unless the interval is shorter."""
MAX_SLICE_BACKUPS = 200
"""A slice of this size takes about ten seconds."""
MAX_SLICE_SECONDS = 20.0
"""Excludes the listing of the bank, which has its own time limit (`bank.bank`)."""
MAX_UNREADABLE_RETRIES = 50
"""Unreadable backups that are retried per sync. If one of them can be read, the sync continues with more."""
NEXT_SLICE_SECONDS = 1.0
BUSY_SECONDS = 0.7
"""Delay while another bank is being synced. Shorter than the pause between two slices, so that no bank starves."""
MAX_SKIPPED = 20_000
"""Number of skipped backups that are remembered; any more are read again in each sync."""

Recount = Callable[[Key, BackupBankSpec, BackupBankStatus], BackupBankStatus]
"""Returns the status with the backups that the bank has now. Raises CinderbankError."""


class CatalogSync:
    """Syncs the RecoveryPoints of BackupBanks that are Ready. Only one slice of a namespace runs at a time: this
    limits its memory to one manifest and one page of objects, and a slow store delays no other namespace."""

    def __init__(self, context: Context, recount: Recount | None = None) -> None:
        """With `recount`, a sync also updates status.counts if it finds other backups than were counted."""
        self._context = context
        self._recount = recount
        self._syncing: dict[str, object] = {}
        self._skipped: dict[str, _SkippedBackups] = {}
        self._divergence = DivergenceFinder(context)

    def due_seconds(
        self, spec: BackupBankSpec, status: BackupBankStatus, generation: int, request: str = ""
    ) -> float | None:
        """Return the seconds until the next slice; None if the sync is suspended. A new sync `request` is due now."""
        if spec.catalog.suspend:
            return None
        before = status.catalog
        if before is None or before.last_try_time is None:
            return 0.0
        if before.observed_generation != generation or request not in ("", before.observed_request):
            return 0.0
        interval = parse_duration(spec.catalog.interval, "spec.catalog.interval")
        if before.reason is not None:
            interval = min(interval, SYNC_RETRY_DELAY)
        elif before.pending:
            return 0.0
        return seconds_until(before.last_try_time + interval, self._context.clock.now(), interval)

    def sync(self, key: Key, raw: Raw, spec: BackupBankSpec, status: BackupBankStatus) -> float | None:
        """Run one slice, write the status (which may raise), and return the seconds until the next slice."""
        token = object()
        if self._syncing.setdefault(key.namespace, token) is not token:  # atomic
            return BUSY_SECONDS
        try:
            after = self._run_slice(key, raw, spec, status)
        finally:
            del self._syncing[key.namespace]
        self._context.writer.write_if_worth_it(raw, after.dump())
        self._report_failure(raw, status.catalog, after.catalog)
        due = self.due_seconds(spec, after, raw["metadata"].get("generation", 0))
        return None if due is None else max(due, NEXT_SLICE_SECONDS)

    def forget(self, key: Key) -> None:
        self._skipped.pop(key.uid, None)
        self._divergence.forget(key)

    def _run_slice(self, key: Key, raw: Raw, spec: BackupBankSpec, status: BackupBankStatus) -> BackupBankStatus:
        before = status.catalog or CatalogStatus()
        now, generation = self._context.clock.now(), raw["metadata"].get("generation", 0)
        changes: dict[str, Any] = {"observed_generation": generation, "last_try_time": now.replace(microsecond=0)}
        changes["observed_request"] = sync_request_of(raw)
        try:
            skipped = self._skipped_backups(key, generation)
            choice = spec.catalog.to_choice(now)
            tags = sanitize_tags(spec.catalog.tags)
            stored = self._context.open_bank(key.namespace, key.name).bank
            bank = StoredCatalog(stored)
            points = KubeRecoveryPoints(self._context.api, key.namespace, key.name, key.uid, self._context.clock.now)
            # With tags, all backups of each volume that lacks them would be read.
            volumes = MAX_CATALOG_ENTRIES if spec.catalog.shows_every_volume and choice.limit and not tags else 0
            one_slice = _SyncSlice(bank, points, key.name, choice, tags, skipped, self._context.clock, volumes)
            found = one_slice.run()
            are_counts_current = _confirms_counts(spec, found.backups, one_slice.newest_id, status.counts)
            if self._recount and not found.pending and not are_counts_current:
                # Users read the time of the sync as the age of the counts, so it is not complete without them.
                status = self._recount(key, spec, status)
            if not found.pending and spec.at is not None:
                changes["incomplete_sites"] = _incomplete_sites(stored, before, generation)
            # An incomplete catalog may lack the volume of a failback, and a point-in-time view shows only the past.
            if not found.pending and spec.at is None:
                divergence = None
                if (found.volumes or 0) > 1:
                    divergence = self._divergence.find(key, stored, (found.backups, one_slice.digest()))
                status = status.model_copy(update={"divergence": divergence})
        except CinderbankError as error:
            failure: CinderbankError = error
        except Exception as unexpected:
            # an unexpected error must not stop the validation of the bank
            log.exception("the sync of RecoveryPoints failed")
            failure = Unavailable(
                f"the sync failed ({type(unexpected).__name__}); see the operator's log", reason="CatalogFailed"
            )
        else:
            for reason in one_slice.newly_unreadable:
                self._context.metrics.error(reason)
            changes["last_sync_time"] = before.last_sync_time if found.pending else changes["last_try_time"]
            return status.model_copy(update={"catalog": found.model_copy(update=changes)})
        changes |= {"reason": failure.reason[:64], "message": truncate_text(failure.message, 1024)}
        return status.model_copy(update={"catalog": before.model_copy(update=changes)})

    def _skipped_backups(self, key: Key, generation: int) -> _SkippedBackups:
        """Return the skipped backups. They are reset when the generation changes, as the selector may have changed."""
        skipped = self._skipped.get(key.uid)
        if skipped is None or skipped.generation != generation:
            skipped = self._skipped[key.uid] = _SkippedBackups(generation)
        return skipped

    def _report_failure(self, raw: Raw, before: CatalogStatus | None, after: CatalogStatus | None) -> None:
        if after is None or after.reason is None:
            return
        self._context.metrics.error(after.reason)
        if before is None or before.reason != after.reason:
            log.warning("the sync of RecoveryPoints failed: %s", after.message)
            self._context.events.say(raw, after.reason, after.message or "", warning=True)


def _incomplete_sites(view: StoredBank, before: CatalogStatus, generation: int) -> list[str]:
    """Return the sites of which a point-in-time view lacks the newest backup of a volume."""
    is_known = before.observed_generation == generation and before.reason is None
    if is_known and before.incomplete_sites is not None:
        return before.incomplete_sites  # the past does not change, and the search reads a backup of each volume
    return sorted({key.site for key in view.deleted_before_view(None)})[:MAX_INCOMPLETE_SITES]


def _confirms_counts(
    spec: BackupBankSpec, backups: int, newest_id: BackupId | None, counts: CountsStatus | None
) -> bool:
    """Return True if a sync has listed the whole bank, and has found the backups that were counted."""
    if spec.catalog.selector is not None or counts is None:
        return False
    return backups == counts.backups and newest_id == counts.newest_backup_id


@dataclass(slots=True)
class _SkippedBackups:
    """Backups that get no RecoveryPoint: their tags do not match, their commit record is VOID, or their name is taken.
    Tags and commit records never change, and without this cache each sync would read them again."""

    generation: int
    keys: set[PointKey] = field(default_factory=set)

    def add(self, key: PointKey) -> None:
        if len(self.keys) < MAX_SKIPPED:
            self.keys.add(key)


@dataclass(eq=False, repr=False)
class _SyncSlice:
    _bank: StoredCatalog
    _points: KubeRecoveryPoints
    _bank_name: str
    _choice: CatalogFilter
    _tags: Mapping[str, str]
    _skipped: _SkippedBackups
    _clock: Clock
    _max_volumes: int
    """Up to this many volumes get a RecoveryPoint regardless of the limit in `_choice`."""

    def __post_init__(self) -> None:
        self._damaged: frozenset[PointKey] = frozenset()
        self._readable: dict[PointKey, bool] = {}
        """Has an entry for each backup with a RecoveryPoint: True unless the backup is known to be unreadable."""
        self._ends_at = self._clock.now()
        self._created = self._names_taken = self._readable_again = 0
        self.newly_unreadable: list[str] = []
        """The error reason of each RecoveryPoint that this slice has created for an unreadable backup."""
        self.newest_id: BackupId | None = None

    def run(self) -> CatalogStatus:
        newest = self._bank.newest(self._choice, self._skipped.keys, self._clock.now())
        self._skipped.keys &= newest.passed
        self.newest_id = max((keys[0].backup_id for keys in newest.of_volumes), default=None)
        present = list(self._points.present(self._tags))
        self._readable = {it.key: it.state is not PointState.UNREADABLE for it in present if it.key and not it.deleting}
        wanted = self._wanted_backups(newest)
        self._damaged = self._bank.damaged(frozenset(wanted))
        diff = plan_catalog_sync(self._bank_name, wanted, present, self._damaged)
        skipped_before = len(self._skipped.keys)
        pending = self._apply_plan(diff)
        if not pending:
            self._retry_unreadable(diff)
        skipped = len(self._skipped.keys) - skipped_before
        older = newest.backups - len(wanted)
        # An older backup replaces each skipped one, and each unreadable one that was to represent its volume.
        vacancies = min(skipped + len(set(self._wanted_backups(newest)).difference(wanted)), older)
        left_out = older - vacancies
        if len(self._skipped.keys) >= MAX_SKIPPED and not self._created:
            # Otherwise the same backups would be read forever.
            left_out, pending, vacancies = older + pending, 0, 0
        still_unreadable = len(diff.unreadable) - self._readable_again
        to_retry = still_unreadable if self._readable_again else 0
        point_count = diff.kept + len(diff.outdated) + len(diff.unreadable) + self._created
        volumes = [keys for keys in newest.of_volumes if not self._skipped.keys.issuperset(keys)]
        shown = {(key.site, key.volume_id) for key in wanted if key in self._readable}
        return CatalogStatus(
            backups=newest.backups - skipped,
            volumes=len(volumes),
            volumes_left_out=sum((keys[0].site, keys[0].volume_id) not in shown for keys in volumes),
            recovery_points=point_count,
            left_out=left_out,
            pending=pending + vacancies + to_retry,
            unreadable=still_unreadable + len(self.newly_unreadable),
            names_taken=diff.taken + self._names_taken,
        )

    def digest(self) -> int:
        """Return a number that changes with the backups that have a RecoveryPoint. Call it after `run`."""
        return hash(frozenset(self._readable.items()))

    def _wanted_backups(self, newest: NewestBackups) -> list[PointKey]:
        """Return the backups to show: each volume's back to its newest readable one, and the newest of the bank."""
        found = []
        for keys in newest.of_volumes[: self._max_volumes]:
            for key in keys:
                found.append(key)
                if self._readable.get(key, True):
                    break
        return list(dict.fromkeys([*found, *newest.keys]))

    def _apply_plan(self, diff: CatalogSyncPlan) -> int:
        """Make changes until the slice is over, at least one. Return the number of remaining changes."""
        changes: Iterator[Callable[[], object]] = chain(
            (partial(self._points.delete, each) for each in diff.delete),
            (partial(self._create, name, key) for name, key in diff.create),
            (partial(self._read_again, point, key) for point, key in diff.outdated),
        )
        self._ends_at, done = self._clock.now() + timedelta(seconds=MAX_SLICE_SECONDS), 0
        for change in islice(changes, MAX_SLICE_BACKUPS):
            change()
            done += 1
            if self._is_over():
                break
        return len(diff.delete) + len(diff.create) + len(diff.outdated) - done

    def _create(self, name: str, key: PointKey) -> None:
        found = self._bank.look(key)
        if found is None or not self._matches_tags(found):
            self._skipped.add(key)
        elif not self._points.create(name, key, found, key in self._damaged):
            self._names_taken += 1
            self._skipped.add(key)  # otherwise the same names would be tried first forever
        else:
            self._created += 1
            self._readable[key] = isinstance(found, ReadableBackup)
            if isinstance(found, UnreadableBackup):
                self.newly_unreadable.append(found.reason)

    def _read_again(self, point: ExistingPoint, key: PointKey) -> bool:
        """Read a backup again, and update or delete its RecoveryPoint. Return False if the backup is unreadable."""
        found = self._bank.look(key)
        if found is None or not self._matches_tags(found):
            self._points.delete(point)
        else:
            self._points.update(point, found, key in self._damaged)
            self._readable[key] = isinstance(found, ReadableBackup)
        return not isinstance(found, UnreadableBackup)

    def _retry_unreadable(self, diff: CatalogSyncPlan) -> None:
        for point, key in diff.unreadable[:MAX_UNREADABLE_RETRIES]:
            if self._is_over():
                break
            self._readable_again += self._read_again(point, key)

    def _is_over(self) -> bool:
        return self._clock.now() >= self._ends_at

    def _matches_tags(self, found: ReadableBackup | UnreadableBackup) -> bool:
        """Return True if the backup is unreadable, or if the tags that its RecoveryPoint shows match the selector."""
        if isinstance(found, UnreadableBackup) or not self._tags:
            return True
        shown = sanitize_tags(found.about.tags)
        return all(shown.get(name) == value for name, value in self._tags.items())


@dataclass(frozen=True, eq=False, repr=False)
class KubeRecoveryPoints:
    """The RecoveryPoints of one BackupBank, which Kubernetes deletes with it. Creating one takes two requests. An
    object with our label that this BackupBank does not own is counted in the status and never changed."""

    _api: KubeApi
    _namespace: str
    _bank: str
    _bank_uid: str
    _now: Callable[[], datetime]

    def present(self, tags: Mapping[str, str]) -> Iterator[ExistingPoint]:
        """Yield all RecoveryPoints with the label of this bank. `chosen` is true for those that may match `tags`."""
        path = kind_path(RECOVERY_POINT, self._namespace)
        try:
            for raw in self._api.list_all(path, f"{BANK_LABEL}={self._bank}"):
                yield parse_recovery_point(raw, self._bank_uid, tags)
        except SourceGone as error:  # the list took too long, or the CRD is not installed yet
            raise Unavailable(error.message, reason="KubernetesUnavailable") from error

    def create(self, name: str, key: PointKey, found: ReadableBackup | UnreadableBackup, degraded: bool) -> bool:
        """Create a RecoveryPoint and write its status. Return False if an object with that name exists already."""
        spec = {"bankRef": {"name": self._bank}, "backupID": key.backup_id, "site": key.site, "volumeID": key.volume_id}
        labels = velero.with_exclusion(point_labels(self._bank, key, found))
        owners = [owner_reference(self._bank, self._bank_uid)]
        try:
            created = create_object(
                self._api, RECOVERY_POINT, self._namespace, name, spec, labels=labels, ownerReferences=owners
            )
        except Conflict:
            return False
        self._write_status(created, found, degraded)
        return True

    def update(self, point: ExistingPoint, found: ReadableBackup | UnreadableBackup, degraded: bool) -> None:
        raw = find_object(self._api, Key(RECOVERY_POINT, self._namespace, point.name, point.uid))
        if raw is not None:
            self._write_status(raw, found, degraded)

    def delete(self, point: ExistingPoint) -> None:
        with suppress(Conflict):
            self._api.delete(object_path(RECOVERY_POINT, self._namespace, point.name), point.uid)

    def _write_status(self, raw: Mapping[str, Any], found: ReadableBackup | UnreadableBackup, degraded: bool) -> None:
        """Write the status. An object that was deleted or changed in the meantime is left to the next sync."""
        metadata = raw["metadata"]
        previous = (raw.get("status") or {}).get("conditions")
        now = self._now().replace(microsecond=0)
        generation = metadata.get("generation", 1)
        status = point_status(found, degraded, previous, generation, now)
        try:
            apply_status(self._api, raw, status)
        except SourceGone, Conflict:
            return
        except InvalidSpec as error:
            if isinstance(found, UnreadableBackup):
                raise
            # One backup with unexpected content must never stop the RecoveryPoints of the others.
            message = f"the API server rejects the content of its manifest: {error.message}"
            self._write_status(raw, UnreadableBackup("DataCorrupt", message), degraded)


def delete_recovery_point(api: KubeApi, namespace: str, bank: str, key: PointKey) -> None:
    """Delete the RecoveryPoint of a backup that was just deleted. Errors are ignored, as the next sync does it too."""
    path = object_path(RECOVERY_POINT, namespace, point_name(bank, key))
    with suppress(CinderbankError):
        if (raw := api.get(path)) and _point_key(raw.get("spec") or {}) == key:
            api.delete(path, raw["metadata"]["uid"])


def owner_reference(bank: str, uid: str) -> dict[str, Any]:
    """Return the reference with which Kubernetes deletes an object together with its BackupBank."""
    return {"apiVersion": API_VERSION, "kind": "BackupBank", "name": bank, "uid": uid, "controller": True}


def parse_recovery_point(raw: Mapping[str, Any], bank_uid: str, tags: Mapping[str, str]) -> ExistingPoint:
    """Parse a RecoveryPoint. Anybody with write permission may have set its fields, so odd values are no error."""
    metadata, status = raw["metadata"], raw.get("status") or {}
    state = _point_state(status)
    shown = status.get("tags") or {}
    return ExistingPoint(
        name=metadata["name"],
        uid=metadata["uid"],
        ours=any(
            owner.get("kind") == "BackupBank" and owner.get("uid") == bank_uid
            for owner in metadata.get("ownerReferences") or ()
        ),
        key=_point_key(raw.get("spec") or {}),
        state=state,
        read_at=parse_time_or_none(status.get("lastReadTime")),
        deleting="deletionTimestamp" in metadata,
        chosen=state in (PointState.UNREADABLE, PointState.UNSEEN)
        or all(shown.get(name) == value for name, value in tags.items()),
    )


def _point_key(spec: Mapping[str, Any]) -> PointKey | None:
    site, backup_id, volume_id = (spec.get(name) for name in ("site", "backupID", "volumeID"))
    if not (isinstance(site, str) and isinstance(backup_id, str) and isinstance(volume_id, str)):
        return None
    return PointKey(site, BackupId(backup_id), VolumeId(volume_id))


def _point_state(status: Mapping[str, Any]) -> PointState:
    ready = [each for each in status.get("conditions") or () if each.get("type") == "Ready"]
    if not ready or "lastReadTime" not in status:
        return PointState.UNSEEN
    if "snapshotTime" in status and ("lineage" not in status or status.get("revision") != REVISION):
        return PointState.UNSEEN  # another version wrote it, and may have left out fields such as lockedUntil
    if ready[0].get("status") == "True":
        return PointState.READABLE
    degraded = ready[0].get("reason") == DAMAGE_FOUND
    return PointState.DEGRADED if degraded else PointState.UNREADABLE
