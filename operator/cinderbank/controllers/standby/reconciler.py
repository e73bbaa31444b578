"""Reconciles VolumeStandbys: observes, decides, stores the status with its optimistic lock, and only then sends requests."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from cinderbank.api.view import VolumeStandby
from cinderbank.api.volume_standby import StandbyVolume, VolumeStandbySpec, VolumeStandbyStatus
from cinderbank.controllers.context.clients import Context, merged
from cinderbank.controllers.context.clouds import Cloud
from cinderbank.controllers.context.orphans import PATIENCE
from cinderbank.controllers.runs.standbys import is_same_project
from cinderbank.controllers.standby import cleanup, progress, rules, status
from cinderbank.controllers.standby.actions import Action, CloneSnapshot, Create, CreateSnapshot, ExtendVolume, perform
from cinderbank.controllers.standby.batching import round_seconds, write_delay_seconds
from cinderbank.controllers.standby.borrowers import Borrowers
from cinderbank.controllers.standby.placement import with_placements
from cinderbank.controllers.standby.state import Seen, changed, failed, is_same, tag_of
from cinderbank.controllers.standby.survey import Survey, Surveyor, require_few
from cinderbank.errors import (
    CinderbankError,
    Forbidden,
    InvalidSpec,
    OutcomeUnknown,
    OverQuota,
    Permanent,
    Retryable,
    Unsupported,
    needs_human,
)
from cinderbank.facts import Condition, VolumeId
from cinderbank.kube.client import is_torn_down
from cinderbank.kube.objects import Key, Raw
from cinderbank.kube.status_writer import add_finalizer, remove_finalizer
from cinderbank.model import FINALIZER, parse_duration
from cinderbank.restore.standby_state import MODIFIED, StandbyMode
from cinderbank.runs.conditions import blocked
from cinderbank.runs.intents import SETTLE_SECONDS, STANDBY_TAG
from cinderbank.runs.reconcile import AFTER_EFFECT_SECONDS
from cinderbank.runs.retry import poll_seconds

log = logging.getLogger(__name__)

_LEAST_INTERVAL_SECONDS = 5.0
_IDLE_SECONDS = 60.0
"""Cinder is read at least this often, to notice a foreign attachment."""
_MOST_ACTIONS = 16
"""In one tick, so that a handover does not wait for hundreds of requests."""


@dataclass(slots=True)
class _Cache:
    """What this process remembers of one VolumeStandby. Losing it only repeats requests."""

    version: object
    changed_at: datetime
    surveyor: Surveyor = field(default_factory=Surveyor)
    survey: Survey | None = None
    bank_error: CinderbankError | None = None
    surveyed_at: datetime | None = None
    surveyed_for: set[Key] = field(default_factory=set)
    """The restores that were waiting for a free volume during the last survey."""
    sent_at: dict[str, datetime] = field(default_factory=dict)
    """The actions that were sent, and have not taken effect yet."""
    unanswered_at: datetime | None = None
    round_at: datetime | None = None
    """When a volume last got another target."""
    unwritten_since: datetime | None = None
    """Since when progress has been waiting for a status write."""


class StandbyReconciler:
    def __init__(self, context: Context, borrowers: Borrowers) -> None:
        self._context, self._borrowers = context, borrowers
        self._caches: dict[Key, _Cache] = {}

    def forget(self, key: Key) -> None:
        self._caches.pop(key, None)

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        """Runs one tick; returns the seconds until the next one. Raises InvalidSpec if spec or status cannot be read."""
        context, standby = self._context, VolumeStandby(raw)
        has_finalizer = FINALIZER in raw["metadata"].get("finalizers", ())
        if standby.is_deleting and not has_finalizer:
            return None
        spec, before = (
            VolumeStandbySpec.read(raw.get("spec"), "spec"),
            VolumeStandbyStatus.read(raw.get("status"), "status"),
        )
        if standby.is_deleting:
            waited = context.clock.now() - datetime.fromisoformat(raw["metadata"]["deletionTimestamp"])
            # Deleting a namespace or the CRD is no request to delete volumes, and must not wait for long.
            if is_torn_down(context.api, key.kind, key.namespace, waited):
                spec = changed(spec, deletion_policy="Retain")
                if waited >= PATIENCE:
                    return self._release(raw)
        try:
            cloud = context.clouds.open(
                key.namespace, spec.cloud_credentials_ref.secret_name, spec.cloud_credentials_ref.cloud_name
            )
            seen = self._observe(key, spec, before, cloud, is_deleting=standby.is_deleting)
        except CinderbankError as error:
            is_lasting = needs_human(error.reason, retryable=isinstance(error, Retryable))
            if standby.is_deleting and (not before.volumes or (is_lasting and spec.deletion_policy == "Retain")):
                return self._release(raw)
            context.metrics.error(error.reason)
            accepted = Condition("Accepted", "False" if is_lasting else "Unknown", error.reason, error.message)
            self._write(raw, before, (*blocked(error), accepted))
            return context.retry_seconds
        return self._tick(raw if has_finalizer else add_finalizer(context.api, raw), before, seen, cloud)

    def _release(self, raw: Raw) -> float | None:
        remove_finalizer(self._context.api, raw)
        return None

    def _observe(
        self, key: Key, spec: VolumeStandbySpec, before: VolumeStandbyStatus, cloud: Cloud, *, is_deleting: bool
    ) -> Seen:
        entries, cinder = before.volumes, cloud.cinder
        if any(each.volume_id for each in entries) and not is_same_project(before.project, cloud.project):
            raise InvalidSpec(
                f"spec.cloudCredentialsRef opens project {cloud.project}, but the volumes are in {before.project};"
                " restore the credentials, or create another VolumeStandby"
            )
        borrowers = self._borrowers.of(key, {each.lease.uid for each in entries if each.lease})
        volumes = {str(each.id): each for each in cinder.volumes_tagged(STANDBY_TAG, tag_of(key))}
        unlisted = {each.handover.volume_id if each.handover else each.volume_id or "" for each in entries} - {
            "",
            *volumes,
        }
        if len(unlisted) > 3:
            volumes |= {each.id: each for each in cinder.volumes() if each.id in unlisted}
        volumes |= {
            it: found for it in sorted(unlisted - volumes.keys()) if (found := cinder.find_volume(VolumeId(it)))
        }
        snapshots = cinder.snapshots_tagged(STANDBY_TAG, tag_of(key))
        return Seen(key, spec, is_deleting, self._context.clock.now(), borrowers, volumes, snapshots)

    def _tick(self, raw: Raw, before: VolumeStandbyStatus, seen: Seen, cloud: Cloud) -> float | None:
        cache = self._cache(seen)
        entries = [progress.with_facts(each, seen) for each in before.volumes]
        if before.observed_generation != raw["metadata"].get("generation"):
            entries = [changed(each, failure=None) for each in entries]
        seen = self._with_survey(entries, seen, cache)
        entries = progress.with_recovery_points(entries, seen)
        entries = _with_targets(entries, seen, cache)
        entries = [*cleanup.without_leavers(entries, seen)]
        seen = with_placements(entries, seen, self._context, cloud)
        decisions = rules.decide(entries, seen)
        decided = [status.with_state(each, seen) for each, _ in decisions]
        if delay_seconds := _seconds_until_write(raw, before, decided, seen, cache):
            entries = [*before.volumes]
        else:
            entries, raw = decided, self._publish(raw, decided, seen, cache, cloud)
        actions = [(at, action) for at, (_, action) in enumerate(decisions) if action and decided[at] == entries[at]]
        actions.sort(key=lambda each: seen.taker(entries[each[0]]) is None)
        actions += [(-1, each) for each in cleanup.chores(entries, seen)]
        has_acted, after = self._perform(actions, entries, seen, cache, cloud)
        if after != entries:
            raw = self._publish(raw, after, seen, cache, cloud)
        is_unsettled = cache.unanswered_at is not None and _age_seconds(cache.unanswered_at, seen) < SETTLE_SECONDS
        is_busy = bool(actions) or any(cleanup.garbage(after, seen)) or is_unsettled
        if seen.is_deleting and not (after or is_busy):
            return self._release(raw)
        if has_acted or tuple(after) != before.volumes:
            cache.changed_at = seen.now
            return AFTER_EFFECT_SECONDS
        return min(_next_seconds(after, seen, cache, is_busy=is_busy), delay_seconds or _IDLE_SECONDS)

    def _cache(self, seen: Seen) -> _Cache:
        """Another selector, address or key may show other backups."""
        version = seen.spec, self._context.inventory.bank_version(seen.key.namespace, seen.spec.bank_ref.name)
        cache = self._caches.setdefault(seen.key, _Cache(version, seen.now))
        if cache.version != version:
            cache.version, cache.surveyor, cache.survey, cache.surveyed_at = version, Surveyor(), None, None
            cache.surveyed_for.clear()
        return cache

    def _with_survey(self, entries: Sequence[StandbyVolume], seen: Seen, cache: _Cache) -> Seen:
        """A bank that does not answer must not delay a handover, unless that depends on it. A restore from the bank gets its
        lease only after a new survey, which shows whether the volume has become the only copy."""
        if seen.is_deleting and not any(each.lease for each in entries):
            return seen
        takers = {each.mode for each in map(seen.taker, entries) if each}
        is_asked = any(
            progress.is_written_for_handover(it) and not is_same(it.content, it.recovery_point) for it in entries
        )
        seconds = _LEAST_INTERVAL_SECONDS if is_asked else _interval_seconds(seen, cache)
        is_due = cache.surveyed_at is None or _age_seconds(cache.surveyed_at, seen) >= seconds
        waiting = {
            it.key for each in entries if not each.lease and (it := seen.taker(each)) and it.mode is StandbyMode.AUTO
        }
        if waiting <= cache.surveyed_for and (
            not is_due
            or StandbyMode.AS_IS in takers
            or (takers and not is_asked and _age_seconds(cache.changed_at, seen) < seconds)
        ):
            return replace(seen, survey=cache.survey)
        try:
            bank = self._context.open_bank(seen.key.namespace, seen.spec.bank_ref.name).bank
            cache.survey, cache.bank_error = cache.surveyor.survey(bank, seen.spec, seen.key.namespace, seen.now), None
            require_few(len({*cache.survey.newest, *(each.source for each in entries)}))
        except CinderbankError as error:
            self._context.metrics.error(error.reason)
            cache.survey, cache.bank_error = None, error
        cache.surveyed_at, cache.surveyed_for = self._context.clock.now(), waiting
        return replace(seen, survey=cache.survey, is_survey_new=cache.survey is not None)

    def _perform(
        self,
        actions: Sequence[tuple[int, Action]],
        entries: Sequence[StandbyVolume],
        seen: Seen,
        cache: _Cache,
        cloud: Cloud,
    ) -> tuple[bool, list[StandbyVolume]]:
        """Each action comes with the position of its entry, or -1. Returns whether one was sent for the first time, and the
        entries with the errors."""
        after, is_new = list(entries), False
        cache.sent_at = {name: at for name, at in cache.sent_at.items() if _age_seconds(at, seen) < 10 * SETTLE_SECONDS}
        recent = {name for name, at in cache.sent_at.items() if _age_seconds(at, seen) < SETTLE_SECONDS}
        for at, action in [each for each in actions if repr(each[1]) not in recent][:_MOST_ACTIONS]:
            is_new |= repr(action) not in cache.sent_at
            cache.sent_at[repr(action)] = self._context.clock.now()
            try:
                perform(action, seen, cloud.cinder, self._context.api)
                log.debug("%s", type(action).__name__)
            except CinderbankError as error:
                self._context.metrics.error(error.reason)
                log.warning("%s: %s", type(action).__name__, error.message)
                cache.unanswered_at = (
                    self._context.clock.now() if isinstance(error, OutcomeUnknown) else cache.unanswered_at
                )
                if at >= 0:
                    after[at] = _after_error(after[at], action, error, seen)
        return is_new, after

    def _publish(self, raw: Raw, entries: Sequence[StandbyVolume], seen: Seen, cache: _Cache, cloud: Cloud) -> Raw:
        """Stores the status, and wakes the restores whose entry has changed. Raises Conflict."""
        before = {each.source: each for each in VolumeStandbyStatus.read(raw.get("status"), "status").volumes}
        entries = [status.with_state(each, seen) for each in entries]
        volumes, snapshots = cleanup.garbage(entries, seen)
        left = [*(f"volume {each.id}" for each in volumes), *(f"snapshot {each.id}" for each in snapshots)]
        found = VolumeStandbyStatus(
            project=cloud.project,
            volume_count=len(entries),
            ready_count=sum(map(seen.can_fail_over, entries)),
            oldestSnapshotTime=status.oldest_snapshot_at(entries),
            volumes=tuple(entries),
        )
        raw = self._write(raw, found, status.conditions(entries, seen, cache.bank_error, left))
        cache.unwritten_since = None
        same = {each.source for each in entries if each == before.get(each.source)}
        for each in seen.borrowers:
            if each.wants_lease and each.source not in same:
                self._borrowers.wake(each.key)
        for old in before.values():
            if (
                old.lease
                and old.lease.stage == "Writing"
                and old.source not in same
                and (it := seen.holder(old))
                and it.foreign_bytes
            ):
                message = (
                    f"{it.foreign_bytes} bytes of volume {old.volume_id} differed from the backup, and were repaired"
                )
                self._context.events.say(raw, MODIFIED, message, warning=True)
        return raw

    def _write(self, raw: Raw, found: VolumeStandbyStatus, conditions: Sequence[Condition]) -> Raw:
        context, (is_ready, _, is_stalled, *_) = self._context, conditions
        if VolumeStandby(raw).condition("Ready").reason != is_ready.reason:
            is_warning = is_stalled.status == "True" or is_ready.reason == MODIFIED
            context.events.say(raw, is_ready.reason, is_ready.message, warning=is_warning)
        generation = raw["metadata"].get("generation", 0)
        found = changed(found, observed_generation=generation, conditions=merged(raw, conditions, context.clock.now()))
        return context.writer.write_if_worth_it(raw, found.dump()) or raw


def _with_targets(entries: list[StandbyVolume], seen: Seen, cache: _Cache) -> list[StandbyVolume]:
    if seen.survey is None:
        return entries
    is_due = cache.round_at is None or _age_seconds(cache.round_at, seen) >= round_seconds(entries)
    after = progress.with_targets(entries, seen, seen.survey, starts_round=is_due or any(map(seen.taker, entries)))
    if sum(map(seen.has_next_target, after)) < sum(map(seen.has_next_target, entries)):
        cache.round_at = seen.now
    return after


def _seconds_until_write(
    raw: Raw, before: VolumeStandbyStatus, entries: Sequence[StandbyVolume], seen: Seen, cache: _Cache
) -> float:
    """Returns 0 if the status has to be written now, as when Ready changes or the standby stops being Synced."""
    seconds = write_delay_seconds(before.volumes, entries, seen)
    if not seconds or before.observed_generation != raw["metadata"].get("generation"):
        return 0.0
    is_ready, *_ = status.conditions(entries, seen, cache.bank_error, ())
    if is_ready.reason != VolumeStandby(raw).condition("Ready").reason or VolumeStandby(raw).holds("Synced"):
        return 0.0
    cache.unwritten_since = cache.unwritten_since or seen.now
    seconds -= _age_seconds(cache.unwritten_since, seen)
    return seconds if seconds > 0.1 else 0.0


def _after_error(entry: StandbyVolume, action: Action, error: CinderbankError, seen: Seen) -> StandbyVolume:
    # A clone waits for quota, which the deletion of other replaced volumes may free.
    is_refused = isinstance(error, Permanent) or (
        isinstance(error, OverQuota) and not isinstance(action, CloneSnapshot)
    )
    if isinstance(action, Create | ExtendVolume) and is_refused:
        is_unsupported = isinstance(action, CreateSnapshot) and isinstance(error, Unsupported | InvalidSpec | Forbidden)
        return rules.after_failure(entry, seen, "SnapshotFailed" if is_unsupported else error.reason, error.message)
    return failed(entry, error.reason, error.message, seen.now, SETTLE_SECONDS)


def _age_seconds(at: datetime, seen: Seen) -> float:
    return abs((seen.now - at).total_seconds())


def _interval_seconds(seen: Seen, cache: _Cache) -> float:
    seconds = max(parse_duration(seen.spec.interval, "spec.interval").total_seconds(), _LEAST_INTERVAL_SECONDS)
    return min(seconds, rules.RECHECK_SECONDS) if cache.bank_error else seconds


def _next_seconds(entries: Sequence[StandbyVolume], seen: Seen, cache: _Cache, *, is_busy: bool) -> float:
    """Cinder is polled while it works. A restore wakes the standby."""
    waits = [_IDLE_SECONDS, _interval_seconds(seen, cache) - _age_seconds(cache.surveyed_at or seen.now, seen)]
    waits += [(each.failure.retry_at - seen.now).total_seconds() for each in entries if each.failure]
    statuses = {*(each.status for each in seen.owned.values()), *(each.status for each in seen.snapshots)}
    if is_busy or statuses & {"creating", "extending"} or any(map(progress.is_written_for_handover, entries)):
        waits.append(poll_seconds(2 * _age_seconds(cache.changed_at, seen)))
    return max(min(each for each in waits if each > 0), 0.25)
