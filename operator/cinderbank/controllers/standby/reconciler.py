"""Reconciles VolumeStandbys: observes, decides, stores the status with its optimistic lock, and only then sends requests."""

import logging
import math
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime

from cinderbank.api.view import VolumeStandby
from cinderbank.api.volume_standby import StandbyVolume, VolumeStandbySpec, VolumeStandbyStatus
from cinderbank.controllers.context.clients import Context, status_conditions
from cinderbank.controllers.context.clouds import CloudClients
from cinderbank.controllers.context.cluster_access import NamespaceCloud, require_same_owner
from cinderbank.controllers.context.orphans import CLEANUP_TIMEOUT
from cinderbank.controllers.standby.bank_scan import BankScanner, check_volume_limit
from cinderbank.controllers.standby.placement import with_placements
from cinderbank.controllers.standby.restores import StandbyRestores
from cinderbank.errors import CinderbankError, Conflict, InvalidSpec, OutcomeUnknown, Retryable, requires_user
from cinderbank.facts import Condition, VolumeFacts, VolumeId
from cinderbank.kube.client import KubeApi, create_object, is_torn_down
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import VOLUME_RESTORE, VOLUME_STANDBY, Key, Raw
from cinderbank.kube.paths import object_path
from cinderbank.kube.status_writer import add_finalizer, remove_finalizer
from cinderbank.model import API_VERSION, FINALIZER
from cinderbank.ports.cloud import Cinder
from cinderbank.restore.standby_state import MODIFIED, StandbyMode
from cinderbank.runs.conditions import error_conditions
from cinderbank.runs.intents import STANDBY_TAG, is_delta_snapshot_name
from cinderbank.runs.reconcile import AFTER_EFFECT_SECONDS
from cinderbank.standby import cleanup, progress, rules, status
from cinderbank.standby.observed import BankScan, StandbyObserved, tag_of
from cinderbank.standby.offers import is_same_project
from cinderbank.standby.requests import EntryAndStep, with_error
from cinderbank.standby.state import BEING_WRITTEN, copy_with, named_volume_id, state_of
from cinderbank.standby.steps import CreateUpdate, DeleteUpdate, ExtendVolume, StandbyStep, TagVolume
from cinderbank.standby.timing import StandbyTimers, waiting_failovers

log = logging.getLogger(__name__)

_MAX_SINGLE_READS = 3
"""For more volumes than this, the whole project is listed."""
_MAX_STEPS = 16
"""Limit for one reconciliation, so that a handover does not wait for hundreds of requests."""


@dataclass(slots=True)
class _StandbyCache:
    """What this process remembers of one VolumeStandby. Losing it only repeats requests."""

    version: object
    timers: StandbyTimers
    scanner: BankScanner = field(default_factory=BankScanner)
    scan: BankScan | None = None
    bank_error: CinderbankError | None = None


class StandbyReconciler:
    def __init__(self, context: Context, restores: StandbyRestores) -> None:
        self._context = context
        self._restores = restores
        self._caches: dict[Key, _StandbyCache] = {}

    def forget(self, key: Key) -> None:
        self._caches.pop(key, None)

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        """Reconcile once, and return the seconds until the next time. Raises InvalidSpec for a bad spec or status."""
        context = self._context
        standby = VolumeStandby(raw)
        has_finalizer = FINALIZER in raw["metadata"].get("finalizers", ())
        if standby.is_deleting and not has_finalizer:
            return None
        spec = VolumeStandbySpec.read(raw.get("spec"), "spec")
        before = VolumeStandbyStatus.read(raw.get("status"), "status")
        credentials = spec.cloud_credentials_ref
        if standby.is_deleting:
            waited = context.clock.now() - datetime.fromisoformat(raw["metadata"]["deletionTimestamp"])
            # Deleting a namespace or the CRD is no request to delete volumes, and must not wait for long.
            if is_torn_down(context.api, key.kind, key.namespace, waited):
                spec = copy_with(spec, deletion_policy="Retain")
                if waited >= CLEANUP_TIMEOUT:
                    return self._give_up(raw)
        try:
            cloud = context.open_cloud(
                ProjectKey.of(key.namespace, credentials), has_begun=standby.is_deleting and bool(before.volumes)
            )
            if isinstance(cloud, NamespaceCloud) and not standby.is_deleting:
                cloud.require_offered_types([spec.volume_type, *spec.mappings.volume_type.values()])
                spec = copy_with(spec, mappings=cloud.with_default_mappings(spec.mappings))
            o = self._observe(key, spec, before, cloud, is_deleting=standby.is_deleting)
        except CinderbankError as error:
            is_lasting = requires_user(error.reason, retryable=isinstance(error, Retryable))
            # Volumes that are to stay anyway do not keep the object waiting for credentials that may never return.
            may_leave_volumes = is_lasting and spec.deletion_policy == "Retain"
            if standby.is_deleting and (not before.volumes or may_leave_volumes):
                return self._give_up(raw)
            context.metrics.error(error.reason)
            accepted = Condition("Accepted", "False" if is_lasting else "Unknown", error.reason, error.message)
            self._write(raw, before, (*error_conditions(error), accepted))
            return context.retry_seconds
        return self._advance(raw if has_finalizer else add_finalizer(context.api, raw), before, o, cloud)

    def _give_up(self, raw: Raw) -> float | None:
        """Release a deleted standby that cannot clean up. A temporary snapshot would keep its old volume for ever."""
        standby = VolumeStandby(raw)
        entries = standby.status.volumes
        may_be_creating = standby.spec.delta and any(not each.volume_id for each in entries)
        if may_be_creating or any(each.may_be_flattened for each in entries):
            self._context.left.keep_delta_snapshots(standby)
        return self._remove_finalizer(raw)

    def _remove_finalizer(self, raw: Raw) -> float | None:
        remove_finalizer(self._context.api, raw)
        return None

    def _observe(
        self, key: Key, spec: VolumeStandbySpec, before: VolumeStandbyStatus, cloud: CloudClients, *, is_deleting: bool
    ) -> StandbyObserved:
        entries = before.volumes
        cinder = cloud.cinder
        if any(each.volume_id for each in entries) and not is_same_project(before.project, cloud.project):
            raise InvalidSpec(
                f"spec.cloudCredentialsRef opens project {cloud.project}, but the volumes are in {before.project};"
                " restore the credentials, or create another VolumeStandby"
            )
        restores = self._restores.restores_of(key, {each.lease.uid for each in entries if each.lease})
        volumes = _read_volumes(cinder, key, entries)
        tagged = cinder.snapshots_tagged(STANDBY_TAG, tag_of(key))
        snapshots = [each for each in tagged if not is_delta_snapshot_name(each.name)]
        of_old_volumes = [each for each in tagged if is_delta_snapshot_name(each.name)]
        now = self._context.clock.now()
        return StandbyObserved(
            key, spec, is_deleting, now, restores, volumes, snapshots, delta_snapshots=of_old_volumes
        )

    def _advance(self, raw: Raw, before: VolumeStandbyStatus, o: StandbyObserved, cloud: CloudClients) -> float | None:
        """Apply the rules, store the entries, and send their steps. Return the seconds until the next reconciliation."""
        cache = self._cache_for(o)
        timers = cache.timers
        o = timers.with_delete_requests(o)
        entries = [progress.with_facts(each, o) for each in before.volumes]
        if is_spec_new := before.observed_generation != raw["metadata"].get("generation"):
            entries = [copy_with(each, failure=None) for each in entries]
        o = self._with_scan(entries, o, cache)
        entries = timers.assign_targets([*progress.advance_recovery_points(entries, o)], o)
        entries = [*cleanup.drop_deselected(entries, o)]
        o = with_placements(entries, o, self._context, cloud)
        decisions = [(status.with_summary(entry, o), step) for entry, step in rules.decide(entries, o)]
        entries = [entry for entry, _ in decisions]
        delay_seconds = 0.0 if is_spec_new else timers.delay_write(VolumeStandby(raw), before.volumes, entries, o)
        if delay_seconds:
            entries = [*before.volumes]
        else:
            raw = self._publish(raw, entries, o, cloud)
            timers.unwritten_since = None

        positions = _steps_of_stored(decisions, entries)
        steps = sorted(positions, key=lambda step: o.failover(entries[positions[step]]) is None)  # failovers first
        steps += cleanup.cleanup_steps(entries, o)
        due = timers.due_steps(steps, o)[:_MAX_STEPS]
        has_new_step = any(step not in timers.sent_at for step in due)
        after = [*entries]
        for step in due:
            timers.record_sent(step, self._context.clock.now())
            error = self._send(step, o, cloud)
            if error and step in positions:  # a step of the cleanup has no entry, and is simply repeated
                position = positions[step]
                after[position] = with_error(entries[position], step, error, o)
            if isinstance(error, OutcomeUnknown):
                timers.unanswered_at = self._context.clock.now()
        if after != entries:
            raw = self._publish(raw, after, o, cloud)
            timers.unwritten_since = None

        is_busy = bool(steps) or any(cleanup.find_garbage(after, o)) or timers.has_unanswered_step(o)
        if o.is_deleting and not (after or is_busy):
            return self._remove_finalizer(raw)
        if has_new_step or tuple(after) != before.volumes:
            timers.changed_at = o.now
            return AFTER_EFFECT_SECONDS
        return min(timers.idle_seconds(after, o, is_busy=is_busy), delay_seconds or math.inf)

    def _cache_for(self, o: StandbyObserved) -> _StandbyCache:
        """Return the standby's cache. A change of the spec or the BackupBank voids the scan: it may show other backups."""
        version = o.spec, self._context.inventory.bank_version(o.key.namespace, o.spec.bank_ref.name)
        cache = self._caches.setdefault(o.key, _StandbyCache(version, StandbyTimers(o.now)))
        if cache.version != version:
            cache.version = version
            cache.scanner = BankScanner()
            cache.scan = None
            cache.timers.scanned_at = None
            cache.timers.scanned_for = set()
        return cache

    def _with_scan(self, entries: Sequence[StandbyVolume], o: StandbyObserved, cache: _StandbyCache) -> StandbyObserved:
        o = replace(o, bank_error=cache.bank_error)
        if o.is_deleting and not any(each.lease for each in entries):
            return o
        if not cache.timers.is_scan_due(entries, o):
            return replace(o, scan=cache.scan)
        try:
            bank = self._context.open_bank(o.key.namespace, o.spec.bank_ref.name)
            require_same_owner(bank, bool(o.spec.cloud_credentials_ref.cluster_bank))
            provisioned = {each.source for each in entries if each.volume_id or each.handover}
            cache.scan = cache.scanner.scan(bank.bank, o.spec, o.key.namespace, o.now, provisioned)
            cache.bank_error = None
            check_volume_limit(len({*cache.scan.newest, *(each.source for each in entries)}))
        except CinderbankError as error:
            self._context.metrics.error(error.reason)
            cache.scan = None
            cache.bank_error = error
        cache.timers.scanned_at = self._context.clock.now()
        cache.timers.scanned_for = waiting_failovers(entries, o)
        return replace(o, scan=cache.scan, bank_error=cache.bank_error, is_scan_new=cache.scan is not None)

    def _send(self, step: StandbyStep, o: StandbyObserved, cloud: CloudClients) -> CinderbankError | None:
        context = self._context
        try:
            match step:
                case TagVolume():
                    cloud.cinder.add_metadata(step.volume_id, step.metadata)
                case ExtendVolume():
                    cloud.cinder.extend_volume(step.volume_id, step.size_gib)
                case CreateUpdate():
                    with suppress(Conflict):  # it exists, but the watch has not shown it yet
                        _create_update(step, o, context.api)
                case DeleteUpdate(key):
                    context.api.delete(object_path(key.kind, key.namespace, key.name), key.uid)
                case _:
                    step.send(cloud.cinder)
        except CinderbankError as error:
            context.metrics.error(error.reason)
            log.warning("%s: %s", type(step).__name__, error.message)
            return error
        log.debug("%s", type(step).__name__)
        return None

    def _publish(self, raw: Raw, entries: Sequence[StandbyVolume], o: StandbyObserved, cloud: CloudClients) -> Raw:
        """Store the status, and wake the restores whose entry has changed. Raises Conflict."""
        before = {each.source: each for each in VolumeStandbyStatus.read(raw.get("status"), "status").volumes}
        entries = [status.with_summary(each, o) for each in entries]
        volumes, snapshots = cleanup.find_garbage(entries, o)
        garbage = [*(f"volume {each.id}" for each in volumes), *(f"snapshot {each.id}" for each in snapshots)]
        found = VolumeStandbyStatus(
            project=cloud.project,
            volume_count=len(entries),
            ready_count=sum(map(o.can_fail_over, entries)),
            oldestSnapshotTime=status.oldest_snapshot_at(entries),
            volumes=tuple(entries),
        )
        raw = self._write(raw, found, status.conditions(entries, o, garbage))
        same = {each.source for each in entries if each == before.get(each.source)}
        for each in o.restores:
            if each.wants_lease and each.source not in same:
                self._restores.wake(each.key)
        for old in before.values():
            restore = o.leased_to(old) if state_of(old) in BEING_WRITTEN and old.source not in same else None
            if restore and (count := restore.foreign_bytes):
                message = f"{count} bytes of volume {old.volume_id} differed from the backup, and were repaired"
                self._context.events.say(raw, MODIFIED, message, warning=True)
        return raw

    def _write(self, raw: Raw, found: VolumeStandbyStatus, conditions: Sequence[Condition]) -> Raw:
        context = self._context
        ready, _, stalled, *_ = conditions
        if VolumeStandby(raw).condition("Ready").reason != ready.reason:
            is_warning = stalled.status == "True" or ready.reason == MODIFIED
            context.events.say(raw, ready.reason, ready.message, warning=is_warning)
        generation = raw["metadata"].get("generation", 0)
        now = context.clock.now()
        found = copy_with(found, observed_generation=generation, conditions=status_conditions(raw, conditions, now))
        return context.writer.write_if_worth_it(raw, found.dump()) or raw


def _read_volumes(cinder: Cinder, key: Key, entries: Sequence[StandbyVolume]) -> dict[str, VolumeFacts]:
    """Return the volumes with the standby's tag, and those that an entry names. A handover removes the tag."""
    volumes = {str(each.id): each for each in cinder.volumes_tagged(STANDBY_TAG, tag_of(key))}
    named_ids = {each for each in map(named_volume_id, entries) if each}
    untagged_ids = named_ids - volumes.keys()
    if len(untagged_ids) > _MAX_SINGLE_READS:
        volumes |= {each.id: each for each in cinder.volumes() if each.id in untagged_ids}
    # An entry forgets a volume that is missing here, so a listing alone does not prove that it is gone.
    for volume_id in sorted(named_ids - volumes.keys()):
        if found := cinder.find_volume(VolumeId(volume_id)):
            volumes[volume_id] = found
    return volumes


def _steps_of_stored(decisions: Sequence[EntryAndStep], stored: Sequence[StandbyVolume]) -> dict[StandbyStep, int]:
    """Return the steps that may be sent, because the entry that they follow from is stored, with that entry's position."""
    positions = {}
    for position, (entry, step) in enumerate(decisions):
        if step is not None and entry == stored[position]:
            positions[step] = position
    return positions


def _create_update(step: CreateUpdate, o: StandbyObserved, api: KubeApi) -> None:
    key = o.key
    own = o.spec
    target = {"volumeType": step.volume_type, "availabilityZone": step.availability_zone}
    spec = {
        "source": {"bank": {"bankRef": own.bank_ref.dump(), "backupID": step.backup_id, "site": own.site}},
        "cloudCredentialsRef": own.cloud_credentials_ref.dump(),
        "target": {name: value for name, value in target.items() if value},
        "standby": StandbyMode.UPDATE.value,
    }
    if step.transport:
        spec["transport"] = step.transport.value
    owner = {"apiVersion": API_VERSION, "kind": VOLUME_STANDBY, "name": key.name, "uid": key.uid, "controller": True}
    labels = {STANDBY_TAG: key.name[:63].rstrip("-.")}
    created = create_object(api, VOLUME_RESTORE, key.namespace, step.name, spec, labels=labels, ownerReferences=[owner])
    if "standby" not in created["spec"]:  # it would be an ordinary restore
        api.delete(object_path(VOLUME_RESTORE, key.namespace, step.name), created["metadata"]["uid"])
        raise InvalidSpec("the installed CRD of VolumeRestore lacks spec.standby; apply the CRDs of this release")
