"""Reconciles BackupBanks: validates them at an interval, maintains them, and syncs their catalog. There is no finalizer."""

import logging
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict
from datetime import UTC, datetime, timedelta
from functools import cache, partial
from typing import Any

from cinderbank.api.backup_bank import BackupBankSpec, ScheduledCheck, is_read_only
from cinderbank.api.bank_conditions import ROLLED_BACK, SITE_SHARED, BankValidation, BankVerdict, evaluate_bank
from cinderbank.api.bank_status import COPIED, BackupBankStatus, Capabilities, EncryptionStatus, MaintenanceStatus
from cinderbank.api.recovery_point import BANK_LABEL
from cinderbank.bank.format.records import FORMAT_MAJOR
from cinderbank.bank.verify.store_check import MAX_MARKER_INTERVAL, OtherWriters
from cinderbank.controllers.bank.counts import BackupCounter, with_counts
from cinderbank.controllers.bank.job_image import JobImage
from cinderbank.controllers.bank.lost_backups import LossDetector
from cinderbank.controllers.bank.recovery_points import CatalogSync, owner_reference
from cinderbank.controllers.bank.size import with_measured_size
from cinderbank.controllers.bank.visibility import VisibilityFinder
from cinderbank.controllers.context.bandwidth import require_enough_bandwidth
from cinderbank.controllers.context.clients import Context, read_cluster_uid, status_conditions
from cinderbank.controllers.context.selection import follow_selection
from cinderbank.errors import CinderbankError, Conflict, InvalidSpec, StoreFull, Unavailable
from cinderbank.facts import JobAbsent, JobFailed, JobRunning, StoreCapabilities
from cinderbank.kube.client import KubeApi, create_object
from cinderbank.kube.objects import BANK_CHECK, Key, Raw
from cinderbank.kube.paths import kind_path, object_path
from cinderbank.kube.summaries import sync_request_of
from cinderbank.model import ApiCondition, find_condition, parse_duration, seconds_until
from cinderbank.ports.jobs import GcEnded, GcJobs, GcRequest

log = logging.getLogger(__name__)

ROLLED_BACK_DAYS = 7
"""How long the condition RolledBack stays. A validation after the next backup finds no trace of the rollback."""
GC_RETRY_DELAY = timedelta(hours=1)
"""Delay after a garbage collection that failed or was incomplete, unless the interval is shorter."""
RECOVERY_GC_DELAY = timedelta(hours=1)
"""Delay of the first garbage collection while a namespace's bank has only backups of other sites. Otherwise the recovery
of a cluster would begin with a Job for each namespace, which competes with the restores and finds nothing to free."""
POLL_SECONDS = 60.0
"""The end of a job triggers a reconciliation at once; polling is the fallback."""
NEXT_STEP_SECONDS = 1.0
MAX_MESSAGE_CHARACTERS = 1024
NOT_STARTED = "PodNotStarted"
KEPT_CHECKS = 3
"""Number of scheduled BankChecks that are kept for users to read."""


class BankReconciler:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._cluster_uid = cache(partial(read_cluster_uid, context.api))
        self._counter = BackupCounter(context)
        self._catalog = CatalogSync(context, self._counter.recount)
        self._job_image = JobImage(context)
        self._losses = LossDetector(context)
        self._visibility = VisibilityFinder(context)
        self._synced: set[str] = set()
        """The uids of the banks for which `_maintain_or_sync` last chose the sync."""
        self._findings_at_sync: dict[str, int] = {}
        """`ResourceInventory.damage_findings` at the last sync of each bank, by uid."""

    def forget(self, key: Key) -> None:
        self._synced.discard(key.uid)
        self._findings_at_sync.pop(key.uid, None)
        self._context.protection_reports.forget(key)
        self._catalog.forget(key)
        self._counter.forget(key)
        self._losses.forget(key)
        self._visibility.forget(key)

    def _show_protection(self, key: Key, raw: Raw) -> Raw:
        """Write the latest report of the ClusterBackupBank into the status, and return the object."""
        if not self._context.protection_reports.knows(key):
            return raw
        report = self._context.protection_reports.get(key)
        status = BackupBankStatus.read(raw.get("status"), "status")
        if report == status.protection:
            return raw
        status = status.model_copy(update={"protection": report})
        return self._context.writer.write_if_worth_it(raw, status.dump()) or raw

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        """Validate the bank if that is due, or else keep it up to date. Return the seconds until the next call."""
        raw = follow_selection(self._context, key, raw)
        # Also while it is being deleted: a team's finalizer can delay that for ever, and the last verdict would stay.
        raw = self._show_protection(key, raw)
        if "deletionTimestamp" in raw["metadata"]:
            return None
        spec = BackupBankSpec.read(raw.get("spec"), "spec")
        interval = parse_duration(spec.validation.interval, "spec.validation.interval")
        if not is_read_only(spec):
            interval = min(interval, MAX_MARKER_INTERVAL)
        before = BackupBankStatus.read(raw.get("status"), "status")
        is_settled = before.observed_generation == raw["metadata"].get("generation") and is_served(before)
        last_at = before.last_validation_time if is_settled else None
        due_seconds = 0.0 if last_at is None else seconds_until(last_at + interval, self._context.clock.now(), interval)
        if due_seconds > 0:
            # Maintenance requires a recent successful validation, so that it never runs on the wrong bank.
            return min(due_seconds, self._keep_current(key, raw, spec, before), self._find_losses(key, raw, spec))
        found = self._validate(key, spec, before, _tested_capabilities(before) if is_settled else None)
        if spec.cluster_bank and isinstance(found, BankValidation):
            # No run opens the bank before the status has its ID, so the same write must say what is hidden.
            found, before = self._visibility.apply_to(key, spec, before, found)
        verdict = evaluate_bank(found, before.bank_id, _is_true(before, SITE_SHARED))
        self._context.writer.write_if_worth_it(raw, self._build_status(key, raw, before, verdict))
        self._report_ready(raw, before, verdict)
        self._report_warnings(raw, before, verdict)
        seconds = interval.total_seconds()
        if not verdict.is_served:
            if verdict.conditions[0].reason == "BankIdMismatch":
                seconds = min(seconds, self._find_losses(key, raw, spec, verdict.conditions[0].message))
            # An invalid bank needs no early retry: a change of the Secrets in its namespace wakes it.
            is_woken = isinstance(found, InvalidSpec) and not spec.cluster_bank
            return seconds if is_woken else min(seconds, self._context.retry_seconds)
        delays = (
            maintenance_due_seconds(spec, before, self._context.clock.now()),
            self._sync_due_seconds(key, raw, spec, before),
            self._counter.due_seconds(key),
        )
        return min([seconds, self._find_losses(key, raw, spec), *map(_requeue_delay, delays)])

    def _find_losses(self, key: Key, raw: Raw, spec: BackupBankSpec, why_gone: str = "") -> float:
        """Compare the bank with its VolumeBackups, even if spec.catalog excludes them or is suspended. Return the
        seconds to wait."""
        if spec.at is not None:
            return float("inf")  # a point-in-time view does not show what the bank has now
        try:
            interval = parse_duration(spec.catalog.interval, "spec.catalog.interval")
        except InvalidSpec:  # the catalog sync reports it, unless it is suspended
            interval = parse_duration(spec.validation.interval, "spec.validation.interval")
        return self._losses.follow(key, raw["metadata"].get("generation", 0), interval, why_gone, sync_request_of(raw))

    def _keep_current(self, key: Key, raw: Raw, spec: BackupBankSpec, before: BackupBankStatus) -> float:
        """Count the backups if that is due, or else maintain or sync. Return the seconds until the next call."""
        sync_due = self._catalog.due_seconds(spec, before, raw["metadata"].get("generation", 0), sync_request_of(raw))
        if self._visibility.follow(key, raw, spec, before, is_sync_due=sync_due == 0.0):
            return NEXT_STEP_SECONDS
        count_due = self._counter.due_seconds(key)
        if count_due > 0:
            return min(count_due, self._maintain_or_sync(key, raw, spec, before))
        self._counter.count(key, raw, spec, before)
        return NEXT_STEP_SECONDS  # the other steps must read the new status

    def _sync_due_seconds(self, key: Key, raw: Raw, spec: BackupBankSpec, before: BackupBankStatus) -> float | None:
        due = self._catalog.due_seconds(spec, before, raw["metadata"].get("generation", 0), sync_request_of(raw))
        has_new_damage = self._context.inventory.damage_findings(key) > self._findings_at_sync.get(key.uid, 0)
        return 0.0 if due is not None and has_new_damage else due

    def _maintain_or_sync(self, key: Key, raw: Raw, spec: BackupBankSpec, before: BackupBankStatus) -> float:
        """Run either maintenance or the catalog sync, as each writes the status that was read before. They alternate,
        because the sync may never run out of work. Return the seconds until the next call."""
        due = self._sync_due_seconds(key, raw, spec, before)
        maintenance_due = maintenance_due_seconds(spec, before, self._context.clock.now())
        if due == 0.0 and not (maintenance_due == 0.0 and key.uid in self._synced):
            self._synced.add(key.uid)
            self._findings_at_sync[key.uid] = self._context.inventory.damage_findings(key)
            seconds = self._catalog.sync(key, raw, spec, before)
            return min(float("inf") if seconds is None else seconds, _requeue_delay(maintenance_due))
        self._synced.discard(key.uid)
        return min(_requeue_delay(due), self._maintain(key, raw, spec, before))

    def _maintain(self, key: Key, raw: Raw, spec: BackupBankSpec, before: BackupBankStatus) -> float:
        if spec.cluster_bank and before.selection is None:
            return self._context.retry_seconds  # a namespace that has left the selector deletes nothing more
        try:
            seconds = maintain_bank(self._context, key, raw, spec, before)
        except CinderbankError as error:
            log.warning("maintenance is waiting: %s", error.message)
            return self._context.retry_seconds
        return float("inf") if seconds is None else seconds

    def _validate(
        self, key: Key, spec: BackupBankSpec, before: BackupBankStatus, tested: StoreCapabilities | None
    ) -> BankValidation | CinderbankError:
        try:
            require_enough_bandwidth(spec, self._context.transfer_slots)
            # The writer id distinguishes operators that use the same site name (`bank.verify.store_check`). BackupBanks
            # of one cluster may share a name, as namespaces can share a cloud; two clusters may not.
            writer = self._cluster_uid() or key.uid
            namespace = self._context.secrets_namespace(key.namespace, key.name, spec, before.bank_id)
            if spec.cluster_bank:
                self._visibility.record_owner(key)
            return self._context.banks.validate(namespace, spec, before.bank_id, writer, before.encryption, tested)
        except CinderbankError as error:
            return error
        except Exception as error:
            # an unexpected error must also be shown on the BackupBank
            log.exception("the validation of the bank failed")
            return Unavailable(
                f"the validation of the bank failed ({type(error).__name__}); see the operator's log",
                reason="BankUnavailable",
            )

    def _build_status(self, key: Key, raw: Raw, before: BackupBankStatus, verdict: BankVerdict) -> dict[str, Any]:
        now, found = self._context.clock.now().replace(microsecond=0), verdict.found
        kept = (each for each in before.conditions or () if _keeps_condition(each, verdict, now))
        changes: dict[str, Any] = {
            "observed_generation": raw["metadata"].get("generation", 0),
            "conditions": (*status_conditions(raw, verdict.conditions, now), *kept),
            "last_validation_time": now,
            "job_image": self._job_image.read(before.job_image),
        }
        if found is not None:
            changes |= {
                "bank_id": found.bank_id,
                "writer_id": self._cluster_uid() or key.uid,
                "concurrent_writers": _merge_writers(before.concurrent_writers or (), found.others) or None,
                "format_version": FORMAT_MAJOR,
                "patches": found.has_patches,
                "encryption": EncryptionStatus(
                    encrypted=found.keys.encrypted,
                    key_ids=list(found.keys.kek_ids[:64]),
                    newest_data_key_id=found.keys.data_key_id,
                    removed_key_ids=list(found.keys.removed_kek_ids[:64]),
                ),
            }
            if found.capabilities is not None:
                changes["capabilities"] = Capabilities(**asdict(found.capabilities))
        after = before.model_copy(update=changes)
        if found is not None:
            after = with_counts(after, found.counts, found.site_counts)
        return after.dump()

    def _report_ready(self, raw: Raw, before: BackupBankStatus, verdict: BankVerdict) -> None:
        ready = verdict.conditions[0]
        if not verdict.ready:
            self._context.metrics.error(ready.reason)
        last = find_condition(before.conditions, "Ready")
        if last is not None and (last.status, last.reason) == (ready.status, ready.reason):
            return
        level = logging.INFO if verdict.ready else logging.WARNING
        log.log(level, "%s: %s", ready.reason, ready.message)
        self._context.events.say(raw, ready.reason, ready.message, warning=not verdict.ready)

    def _report_warnings(self, raw: Raw, before: BackupBankStatus, verdict: BankVerdict) -> None:
        for each in verdict.conditions[1:]:
            if each.type in (SITE_SHARED, ROLLED_BACK) and not _is_true(before, each.type):
                self._context.metrics.error(each.reason)
                log.warning("%s: %s", each.reason, each.message)
                self._context.events.say(raw, each.reason, each.message, warning=True)


def is_served(before: BackupBankStatus) -> bool:
    """Return True if the last validation found the bank usable: Ready, or only full (see `BankVerdict.is_served`)."""
    ready = find_condition(before.conditions, "Ready")
    return ready is not None and (ready.status == "True" or ready.reason == StoreFull.default_reason)


def _tested_capabilities(before: BackupBankStatus) -> StoreCapabilities | None:
    if before.capabilities is None:
        return None
    return StoreCapabilities(**before.capabilities.model_dump())


def _requeue_delay(due: float | None) -> float:
    """Return a delay of at least one second, so that other objects are reconciled too; infinity if nothing is due."""
    return float("inf") if due is None else max(due, 1.0)


def _merge_writers(before: Sequence[str], others: OtherWriters) -> tuple[str, ...]:
    """Return the clusters that were seen to run at the same time as this one, and whose writer markers still exist."""
    writers = dict.fromkeys((*before, *others.beside_us))
    return tuple(each for each in writers if others.known is None or each in others.known)[:16]


def _keeps_condition(each: ApiCondition, verdict: BankVerdict, now: datetime) -> bool:
    """Return True for a condition that this validation does not decide. A failed one cannot see other writers."""
    if each.type == ROLLED_BACK:
        is_new = any(found.type == ROLLED_BACK for found in verdict.conditions)
        return not is_new and now - each.last_transition_time <= timedelta(days=ROLLED_BACK_DAYS)
    return each.type == COPIED or (each.type == SITE_SHARED and verdict.found is None)


def _is_true(status: BackupBankStatus, type_: str) -> bool:
    found = find_condition(status.conditions, type_)
    return found is not None and found.status == "True"


# Maintenance: garbage collection and scheduled BankChecks.


def maintenance_due_seconds(spec: BackupBankSpec, status: BackupBankStatus, now: datetime) -> float | None:
    """Return the seconds until the next garbage collection or check; None if maintenance is off."""
    if spec.maintenance.suspend or is_read_only(spec):
        return None
    return min(_seconds_to_gc(spec, status, now), _seconds_to_check(spec, status, now))


def _seconds_to_check(spec: BackupBankSpec, status: BackupBankStatus, now: datetime) -> float:
    """Return the seconds until the next check; 0.0 also if status.nextCheckTime is missing or beyond the interval."""
    next_at = status.next_check_time
    return 0.0 if next_at is None else seconds_until(next_at, now, _check_interval(spec))


def _check_interval(spec: BackupBankSpec) -> timedelta:
    return parse_duration(spec.maintenance.check.interval, "spec.maintenance.check.interval")


def _seconds_to_gc(spec: BackupBankSpec, status: BackupBankStatus, now: datetime) -> float:
    before = status.maintenance
    if before is None or before.last_run_time is None:
        return _seconds_to_first_gc(spec, status, now)
    interval = parse_duration(spec.maintenance.interval, "spec.maintenance.interval")
    if before.refused_reason is not None or not before.complete:
        interval = min(interval, GC_RETRY_DELAY)
    return seconds_until(before.last_run_time + interval, now, interval)


def _seconds_to_first_gc(spec: BackupBankSpec, status: BackupBankStatus, now: datetime) -> float:
    ready = find_condition(status.conditions, "Ready")
    if ready is None or not spec.cluster_bank or not _has_only_other_sites(status):
        return 0.0
    return seconds_until(ready.last_transition_time + RECOVERY_GC_DELAY, now, RECOVERY_GC_DELAY)


def _has_only_other_sites(status: BackupBankStatus) -> bool:
    if status.counts is None or status.site_counts is None:
        return False
    return status.counts.backups > 0 and status.site_counts.backups == 0


def maintain_bank(context: Context, key: Key, raw: Raw, spec: BackupBankSpec, status: BackupBankStatus) -> float | None:
    """Create a due check, start a due garbage collection, or record a finished one; return the seconds until the next
    call. The bank must have passed its validation. Raises CinderbankError if its Secrets cannot be used."""
    now = context.clock.now()
    if maintenance_due_seconds(spec, status, now) is None:
        return None
    check_due = _seconds_to_check(spec, status, now)
    if check_due == 0.0:
        if status.next_check_time is not None and status.next_check_time <= now:
            create_scheduled_check(context.api, key, spec.maintenance.check, status.next_check_time)
        next_at = now.replace(microsecond=0) + _check_interval(spec)
        after = status.model_copy(update={"next_check_time": next_at})
        context.writer.write_if_worth_it(raw, after.dump())
        return NEXT_STEP_SECONDS
    due = _seconds_to_gc(spec, status, now)
    if due > 0 and isinstance(context.collections.of(key, None).observe(), JobAbsent):
        return min(due, check_due)  # the usual case needs no credentials
    bank = context.open_bank(key.namespace, key.name)
    gc_jobs: GcJobs = context.collections.of(key, context.job_access(bank))
    job = gc_jobs.observe()
    if isinstance(job, JobRunning):
        _write_gc_obstacle(context, raw, status, job)
        return POLL_SECONDS
    if not isinstance(job, JobAbsent):
        _write_gc_result(context, raw, status, job)
        gc_jobs.forget()
        return POLL_SECONDS
    if due > 0:
        return min(due, check_due)
    try:
        gc_jobs.start(GcRequest(spec.maintenance.max_delete_percent))
    except CinderbankError as error:
        if error.reason not in ("NoCollectionSlot", "CollectionRunning"):
            _write_gc_refusal(context, raw, status, error.reason, error.message)
            raise
    return POLL_SECONDS


def format_start_obstacle(job: JobRunning[Any]) -> str:
    """Return why the Pod of a job does not start; empty if nothing is known to prevent it."""
    return job.obstacle and f"the Job has not started yet: {job.obstacle}"[:MAX_MESSAGE_CHARACTERS]


def _write_gc_obstacle(context: Context, raw: Raw, status: BackupBankStatus, job: JobRunning[Any]) -> None:
    before, obstacle = status.maintenance or MaintenanceStatus(), format_start_obstacle(job)
    if obstacle or (before.refused_reason == NOT_STARTED and not job.waiting):
        _write_gc_refusal(context, raw, status, NOT_STARTED if obstacle else "", obstacle)


def _write_gc_refusal(context: Context, raw: Raw, status: BackupBankStatus, reason: str, message: str) -> None:
    """Write why no garbage collection runs, and keep the result of the last one."""
    refusal = {"refused_reason": reason[:64] or None, "refused_message": message[:MAX_MESSAGE_CHARACTERS] or None}
    after = (status.maintenance or MaintenanceStatus()).model_copy(update=refusal)
    context.writer.write_if_worth_it(raw, status.model_copy(update={"maintenance": after}).dump())


def _write_gc_result(context: Context, raw: Raw, status: BackupBankStatus, job: GcEnded | JobFailed) -> None:
    before, now = status.maintenance, context.clock.now().replace(microsecond=0)
    if isinstance(job, JobFailed):
        result = MaintenanceStatus(
            last_run_time=now,
            refused_reason=job.reason[:64],
            refused_message=job.message[:MAX_MESSAGE_CHARACTERS],
            complete=False,
        )
        reason, message = job.reason, job.message
        is_new = before is None or before.refused_reason != reason or before.complete
    else:
        result = MaintenanceStatus(
            last_run_time=now,
            freed_objects=job.freed_objects,
            freed_bytes=job.freed_bytes,
            refused_deletes=job.refused_deletes,
            complete=job.complete,
            deferred_backups=job.deferred_backups or None,
            kept_volumes=job.kept_volumes,
            kept_message=(job.kept_message or "")[:MAX_MESSAGE_CHARACTERS] or None,
        )
        reason = "VolumesKept" if job.kept_volumes else ""
        message = f"nothing was freed for {job.kept_volumes} volumes. {job.kept_message}"
        is_new = before is None or before.kept_message != result.kept_message
    after = with_measured_size(status.model_copy(update={"maintenance": result}), job, now)
    context.writer.write_if_worth_it(raw, after.dump())
    if reason:
        context.metrics.error(reason)
        if is_new:
            context.events.say(raw, reason, message, warning=True)


def create_scheduled_check(api: KubeApi, key: Key, schedule: ScheduledCheck, at: datetime) -> None:
    """Create the BankCheck for this time and delete old ones, unless one is still running. Idempotent."""
    checks = [
        raw
        for raw in api.list_all(kind_path(BANK_CHECK, key.namespace), f"{BANK_LABEL}={key.name}")
        if any(owner["uid"] == key.uid for owner in raw["metadata"].get("ownerReferences", ()))
    ]
    checks.sort(key=lambda raw: str(raw["metadata"]["name"]))
    if any((raw.get("status") or {}).get("phase") not in ("Completed", "Failed") for raw in checks):
        return
    spec: dict[str, Any] = {"bankRef": {"name": key.name}, "level": schedule.level.value}
    if schedule.sample_percent is not None:
        # Consecutive seeds read consecutive parts of the bank.
        seed = max((raw["spec"].get("seed", 0) + 1 for raw in checks), default=0) % 2**32
        spec |= {"samplePercent": schedule.sample_percent, "seed": seed}
    name = f"{key.name[:48].rstrip('-.')}-{at.astimezone(UTC):%Y%m%d%H%M%S}"
    labels, owners = {BANK_LABEL: key.name}, [owner_reference(key.name, key.uid)]
    with suppress(Conflict):
        create_object(api, BANK_CHECK, key.namespace, name, spec, labels=labels, ownerReferences=owners)
    for raw in checks[: 1 - KEPT_CHECKS]:
        old = raw["metadata"]
        with suppress(Conflict):
            api.delete(object_path(BANK_CHECK, key.namespace, old["name"]), old["uid"])
