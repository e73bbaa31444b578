"""Reconciles VolumeBackups and VolumeRestores: opens their cloud and bank, and runs one reconciliation."""

from __future__ import annotations

import logging
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import Any, ClassVar, cast

from cinderbank.api.compat import has_ranges_as_objects
from cinderbank.api.run_status import RunStatus
from cinderbank.api.view import VolumeBackup, VolumeRestore
from cinderbank.api.volume_backup import VolumeBackupSpec, VolumeBackupStatus
from cinderbank.api.volume_restore import LostRangesStatus, VolumeRestoreSpec, VolumeRestoreStatus
from cinderbank.backup.freeze_hooks import holds_freeze
from cinderbank.backup.quota import backup_quota_states
from cinderbank.backup.reconcile import BACKUP, has_left_queue, is_committed
from cinderbank.backup.set_rules import SetContext
from cinderbank.backup.sets import SetStage
from cinderbank.backup.steps import BackupMemory, BackupRequest, DeletionPolicy
from cinderbank.bank.layout import is_backup_id, is_site, is_uuid
from cinderbank.controllers.backup_origins import find_earlier_backup, origin_tags, read_namespace
from cinderbank.controllers.bank.recovery_points import delete_recovery_point
from cinderbank.controllers.context.bandwidth import bank_transfer_slots
from cinderbank.controllers.context.banks import OpenBank
from cinderbank.controllers.context.ceph import allowed_ceph_keys
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.clouds import CloudClients, csi_trust_problem
from cinderbank.controllers.context.cluster_access import (
    NamespaceCloud,
    for_next_reconciliation,
    is_same_cloud,
    require_same_owner,
    unrestricted,
)
from cinderbank.controllers.context.orphans import CLEANUP_TIMEOUT
from cinderbank.controllers.context.selection import why_deletion_is_dropped
from cinderbank.controllers.ownership import Ownership, requests_adoption
from cinderbank.controllers.runs.devices import KubeDevices
from cinderbank.controllers.runs.ledger import RunLedger
from cinderbank.controllers.runs.recent_reads import RecentReads
from cinderbank.controllers.runs.shared_readings import SharedReadings
from cinderbank.controllers.runs.standbys import KubeStandbys, StandbyBank
from cinderbank.controllers.runs.taken_bank import TAKEN_BANK_LIMIT_SECONDS, is_bank_taken
from cinderbank.controllers.runs.team_checks import with_team_checks
from cinderbank.controllers.runs.unavailable_bank import UnavailableBank, works_without_bank
from cinderbank.errors import (
    AuthRefused,
    BrokenInvariant,
    CinderbankError,
    Conflict,
    Forbidden,
    InvalidSpec,
    Permanent,
    SourceGone,
    Unavailable,
    Unsupported,
)
from cinderbank.facts import BackupId, NamedBackup, PointKey, VolumeId
from cinderbank.kube.client import find_object, is_torn_down
from cinderbank.kube.hooks import PodHooks
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, VOLUME_RESTORE, Key, Raw
from cinderbank.kube.paths import object_path
from cinderbank.kube.pvc.client import KubePvcs
from cinderbank.kube.set_index import SetView
from cinderbank.kube.status_writer import KubeRecords
from cinderbank.kube.work_queue import MAX_RETRY_SECONDS
from cinderbank.lineage import NOT_OWNER, home_bank_tags
from cinderbank.model import FINALIZER
from cinderbank.policy.adoption import NamespaceIdentity
from cinderbank.ports.bank import Bank
from cinderbank.restore.pvc_state import UndoSource
from cinderbank.restore.quota import restore_quota_states
from cinderbank.restore.reconcile import RESTORE
from cinderbank.restore.standby_state import UNAVAILABLE, StandbyMode
from cinderbank.restore.steps import OnDelete, RestoreContext, RestoreMemory, RestoreRequest, RollbackContext
from cinderbank.runs import intents
from cinderbank.runs.reconcile import ReconcileResult, RunKind, reconcile_blocked, reconcile_run
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.runs.rules import POLL_SECONDS
from cinderbank.runs.state import M, Memory, Phase, Record, RunIdentity
from cinderbank.runs.steps import Idle, OfflineContext, ReconcileContext, Records
from cinderbank.runs.transport.traits import traits_of
from cinderbank.runs.wait_limits import MAX_DELAY_SECONDS

log = logging.getLogger(__name__)

SILENT_STEPS = frozenset({"", "Wait", "Idle"})
CLEANUP_SLOT_TIME = timedelta(minutes=5)
"""A backup whose clean-up takes longer loses its slot, so that it does not delay the next backup."""
REFUSAL_DURATION = timedelta(minutes=2)


class RunReconciler(ABC):
    kind: ClassVar[RunKind[Any]]
    spec: ClassVar[type[VolumeBackupSpec] | type[VolumeRestoreSpec]]
    status: ClassVar[type[RunStatus]]

    def __init__(self, context: Context, recent: RecentReads | None = None) -> None:
        self._context = context
        self._recent = recent or RecentReads()
        self.ledger = RunLedger(context)
        # A key is never worked on by two threads at once, so what is kept by uid needs no lock.
        self._processed_bytes: dict[str, int] = {}
        self._had_bank: dict[str, bool] = {}
        """For each object whose cloud could be opened in the last reconciliation: whether its bank could too."""
        self._opened: dict[str, tuple[CloudClients, OpenBank | None]] = {}
        """Cloud and bank of each object that is worked on, by uid: its Secrets may be deleted with it."""
        self._opened_nodes: dict[str, CloudClients] = {}

    def forget(self, key: Key) -> None:
        self.ledger.forget(key)
        self._recent.forget(key)
        self._opened.pop(key.uid, None)
        self._opened_nodes.pop(key.uid, None)
        self._processed_bytes.pop(key.uid, None)
        self._had_bank.pop(key.uid, None)
        self._dequeue(key)

    def _dequeue(self, key: Key) -> None:
        self._context.turns.quota.forget(key, self._context.clock.now())
        self._context.turns.leave(key)

    def see(self, key: Key, raw: Raw) -> None:
        """Queue a new object on its watch event, so that the order does not depend on which is reconciled first."""
        with suppress(InvalidSpec):  # its reconciliation reports that
            spec, memory = self.spec.read(raw.get("spec"), "spec"), self.status.remembered(raw.get("status"))
            if not self._context.turns.quota.knows(key):  # otherwise the reservation is newer than the watch
                self._reserve_quota(
                    key, raw, self.request(key, spec, NamedBackup(BackupId(""), ""), lambda: False), memory
                )
            self._update_queue(key, raw, memory)

    def _reserve_quota(self, key: Key, raw: Raw, request: Any, memory: Any, project: str = "") -> None:
        """Record for the other runs of the project how much quota this run holds, and how much it still needs."""
        quota, now = self._context.turns.quota, self._context.clock.now()
        if intents.has_cleaned_up(memory):
            quota.forget(key, now)
            return
        needs_of = backup_quota_states if key.kind == VOLUME_BACKUP else restore_quota_states
        needs = needs_of(request, memory, now, project or memory.project or "")
        quota.see(key, needs, now, raw["metadata"].get("creationTimestamp", ""))

    def _update_queue(self, key: Key, raw: Raw, memory: Memory, raised: CinderbankError | None = None) -> None:
        """Add a run to the queue or remove it. A backup keeps its slot while it has cloud resources, a restore until it
        has read its data. Otherwise a run with an error lets the next pass; a status Conflict does not count."""
        outcome = memory.outcome
        has_begun = has_left_queue(memory) if isinstance(memory, BackupMemory) else intents.has_created(memory)
        recorded = memory.last_error if memory.failures else None
        error = recorded if raised is None or isinstance(raised, Conflict) else raised
        stays = error is None or error.reason == NO_TRANSFER_SLOT
        if not isinstance(memory, BackupMemory):
            last = intents.WRITTEN if memory.is_direct else intents.VOLUME
            reads_nothing = memory.source is None and memory.claim is not None
            if isinstance(memory, RestoreMemory) and memory.standby and memory.standby.is_active:
                reads_nothing = not has_begun and error is None  # it may wait for an update queued behind it
            stays = stays and outcome is None and not (reads_nothing or intents.made_something(memory, last))
        elif outcome is not None:
            stays = has_begun and not outcome.final and abs(self._context.clock.now() - outcome.at) < CLEANUP_SLOT_TIME
        elif is_in_set(raw) and (memory.set is None or memory.set.stage is not SetStage.DONE):
            stays = False  # it may wait for quota that runs queued behind it hold
        else:
            stays = stays or has_begun
        if stays:
            self._context.turns.enter(key, raw, has_turn=has_begun)
            if is_committed(memory) and traits_of(memory.transport).attaches_volume:
                self._context.turns.detaches(key)
        else:
            self._context.turns.leave(key)

    @abstractmethod
    def named(self, namespace: str, spec: Any, memory: Any) -> NamedBackup:
        """Return the bank, and for a restore also the backup. Raises CinderbankError if it cannot be found now."""

    @abstractmethod
    def request(self, key: Key, spec: Any, named: NamedBackup, torn_down: Callable[[], bool]) -> Any:
        """Return the request that the spec describes. `torn_down` returns whether the namespace or the CRD is being
        deleted, which is no request to delete backups or volumes. It is called only if they would be deleted."""

    def overridden(self, key: Key, raw: Raw, spec: Any, memory: Any) -> dict[str, Any]:
        """Return the fields of the request that replace those of the spec, even if the cloud or the bank cannot be
        opened. Raises CinderbankError."""
        return {}

    def recalled(self, key: Key, raw: Raw, spec: Any, memory: Any) -> dict[str, Any]:
        """Return the fields of the request that are not in the spec. The bank is open. Raises CinderbankError."""
        return {}

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        """Reconcile once, and return the seconds until the next call. Raises InvalidSpec for an unreadable status."""
        started_at = time.monotonic()
        identity = identity_of(raw)
        if identity.deleting and not identity.has_finalizer:
            self.forget(key)
            return None
        with suppress(Forbidden):  # without permission to read the namespace, clean up as usual
            if identity.deleting and self._is_torn_down(key, raw, CLEANUP_TIMEOUT):
                self._context.left.keep(raw)
                self.records(key, raw).remove_finalizer()
                return None
        try:
            memory: Any = self.status.remembered(raw.get("status"))
            spec = self.spec.read(raw.get("spec"), "spec")
        except InvalidSpec:
            self._dequeue(key)
            raise

        def request() -> Any:
            return self.request(key, spec, source, lambda: identity.deleting and self._is_torn_down(key, raw))

        records = self.records(key, raw)
        source = NamedBackup(memory.backup_id or BackupId(""), "")
        if not identity.deleting and self._is_idle(raw, Record(identity, request(), memory)):
            self.forget(key)
            return None
        extra: dict[str, Any] = {}
        try:
            extra = self.overridden(key, raw, spec, memory)
            source = self.named(key.namespace, spec, memory)
            run_context = self._open_context(key, raw, spec, source.bank_name, records, memory)
            extra = extra or self.recalled(key, raw, spec, memory)
        except CinderbankError as error:
            self._had_bank.pop(key.uid, None)
            offline = OfflineContext(records, self._context.clock)
            record = Record(identity, replace(request(), **extra), memory)
            has_begun = memory.outcome is None and intents.has_created(memory)
            credentials = spec.cloud_credentials_ref
            is_taken = has_begun and is_bank_taken(self._context, key.namespace, credentials, source.bank_name)
            limit_seconds = TAKEN_BANK_LIMIT_SECONDS if is_taken else MAX_DELAY_SECONDS
            result = reconcile_blocked(self.kind, record, offline, error, max_delay_seconds=limit_seconds)
            self._reserve_quota(key, raw, record.request, result.memory)
            self._update_queue(key, raw, result.memory, error)
            self._record_result(key, memory, result, started_at)
            seconds = blocked_delay_seconds(result, self._context.retry_seconds)
            return min(seconds, self._context.retry_seconds) if is_taken else seconds
        memory = replace(
            memory, project=memory.project or run_context.project, cloud=memory.cloud or run_context.whereabouts or None
        )
        has_bank = not isinstance(run_context.bank, UnavailableBank)
        kind, (cloud, _) = self.kind, self._opened.get(key.uid, (None, None))
        if isinstance(cloud, NamespaceCloud):
            kind = with_team_checks(kind, cloud)
            if isinstance(spec, VolumeRestoreSpec):
                spec = spec.model_copy(update={"mappings": cloud.with_default_mappings(spec.mappings)})
        record = Record(identity, replace(request(), **extra), self._reset_backoff(key, memory, has_bank))
        result = self._take_step(key, kind, record, run_context, source.bank_name)
        last = result.memory.last_error
        self._reserve_quota(key, raw, record.request, result.memory, run_context.project)
        self._update_queue(key, raw, result.memory, result.error)
        refused = last is not None and last != memory.last_error and last.reason == AuthRefused.default_reason
        if refused and result.step == "ForgetTransfer":
            # A job could not log in. Drop the token, so that the operator logs in again, within the limits of `LoginLimiter`.
            self._opened[key.uid][0].connection.session.invalidate()
        self._record_result(key, memory, result, started_at)
        if has_bank and _may_resume(identity, result):
            self._recent.keep(key)
        return (
            requeue_seconds(result)
            if has_bank or not source.bank_name
            else blocked_delay_seconds(result, self._context.retry_seconds)
        )

    def _take_step(
        self, key: Key, kind: RunKind[Any], record: Record, run_context: ReconcileContext, bank_name: str
    ) -> ReconcileResult:
        """Run `reconcile_run`, and do what follows from its step in a cluster."""
        context = self._context
        memory: Any = record.memory
        bank_version = context.inventory.bank_version(key.namespace, bank_name)
        result = reconcile_run(kind, record, run_context)
        if result.error is not None:
            return result
        if result.step == "DeleteFromBank" and memory.source:
            deleted = PointKey(memory.site, memory.backup_id, memory.source.id)
            delete_recovery_point(context.api, key.namespace, bank_name, deleted)
        elif result.step == "Seal":
            context.recent_commits.put((key.namespace, bank_name, (memory.site, memory.backup_id)), bank_version)
        elif result.step == "StartTransfer":
            # There is nothing to see yet. The runner wakes the object when the job begins to work, or ends.
            return replace(result, requeue_after_seconds=POLL_SECONDS)
        return result

    def _reset_backoff(self, key: Key, memory: M, has_bank: bool = True) -> M:
        """Return `memory` without its back-off if the cloud or the bank could not be opened before, or the bank cannot
        now. The back-off is for services that respond with errors. A missing Secret or BackupBank shows nothing about
        them, and neither does a restart of the operator, which often is the fix."""
        if self._had_bank.get(key.uid) == has_bank:
            return memory
        self._had_bank[key.uid] = has_bank
        return replace(memory, next_try_at=None)

    def _is_torn_down(self, key: Key, raw: Raw, min_age: timedelta = timedelta.min) -> bool:
        """Return True if the namespace or the CRD is being deleted, and the object's deletion is `min_age` or older."""
        deleting_for = self._context.clock.now() - datetime.fromisoformat(raw["metadata"]["deletionTimestamp"])
        return deleting_for >= min_age and is_torn_down(self._context.api, key.kind, key.namespace, deleting_for)

    def _is_idle(self, raw: Raw, record: Record) -> bool:
        """Return True if the object is final, cleaned up and unchanged. Thousands of such objects must cost nothing."""
        identity, memory = record.identity, record.memory
        if memory.outcome is None or not memory.outcome.final:
            return False
        observed = self.kind.observation(identity, record.request, memory, self._context.clock.now(), is_offline=True)
        is_observed = raw["status"].get("observedGeneration") == identity.generation
        return is_observed and isinstance(self.kind.next_step(observed), Idle)

    def records(self, key: Key, raw: Raw) -> Records:
        context = self._context
        records = KubeRecords(
            raw,
            api=context.api,
            writer=context.writer,
            events=context.events,
            status=self.status,
            now=context.clock.now,
        )
        self._recent.follow(key, records)
        return self.ledger.track(key, raw, records)

    def _open_context(
        self, key: Key, raw: Raw, spec: Any, bank_name: str, records: Records, memory: Memory
    ) -> ReconcileContext:
        """Open the cloud and the bank, or reuse those of the last reconciliation. Raises CinderbankError."""
        context, credentials = self._context, spec.cloud_credentials_ref
        is_ending = _is_ending(raw, spec, memory)
        cloud, bank = self._opened.get(key.uid, (None, None))
        if cloud and bank and self._recent.may_reuse_clients(key, bank_name):
            self._opened[key.uid] = for_next_reconciliation(cloud), bank
            bank_port: Bank = bank.bank
        else:
            bank_port = self._open_clients(key, raw, spec, bank_name, memory)
        cloud, bank = self._opened[key.uid]
        slots = bank_transfer_slots(bank.spec.limits, context.transfer_slots) if bank else context.transfer_slots
        refusal = csi_trust_problem(cloud, context.csi_auth_urls)
        build = self.context_type(key, spec)
        if is_in_set(raw):
            context.sets.see(key, raw)  # the watch may not have brought its last status yet
            sets = SetView(context.sets, key)
            hooks = PodHooks(context.api, key.namespace)
            is_quota_wanted = partial(context.turns.quota.is_wanted, key)
            build = partial(SetContext, sets=sets, hooks=hooks, is_quota_wanted=is_quota_wanted)
        nodes = credentials.nodes_cloud_name
        open_nodes = partial(self._open_nodes_cloud, key, credentials.secret_name, nodes, is_ending) if nodes else None
        return build(
            cinder=cloud.cinder,
            glance=cloud.glance,
            bank=bank_port,
            transfers=context.transfers.of(key, context.job_access(bank, cloud) if bank else None),
            records=records,
            clock=context.clock,
            identities=context.identities,
            site=bank.spec.site if bank else memory.site or "",
            claims=KubePvcs(
                context.api,
                key.namespace,
                refusal,
                context.cluster_access.handles,
                cross_az_attach=context.devices.cross_az_attach,
            ),
            nova=lambda: cloud.nova,
            key_manager=cloud.key_manager,
            project=cloud.project,
            whereabouts=cloud.whereabouts,
            is_bank_read_only=bank is not None and bank.bank.read_only,
            try_bank=lambda: bank.bank.try_writing() if bank else None,
            ceph=partial(allowed_ceph_keys, context.ceph_clusters, cloud.secret.namespace, cloud)
            if context.ceph_clusters
            else None,
            devices=KubeDevices(context, key, cloud, open_nodes),
            ask_quota=partial(context.turns.quota.ask, key),
            take_turn=lambda: context.turns.take(key, raw, slots),
            count_runs=lambda: min(context.turns.count(key, raw), slots),
            confirm_reads=partial(self._confirm_reads, key, raw, spec, bank_name, memory),
        )

    def _open_clients(self, key: Key, raw: Raw, spec: Any, bank_name: str, memory: Memory) -> Bank:
        """Open the cloud and the bank into `_opened`, and return the bank or its stand-in. A run that is ending, or has
        an application to thaw, falls back on the cloud that it had opened before, and works without a bank if it has
        to. For any other, raise CinderbankError."""
        context = self._context
        is_ending = _is_ending(raw, spec, memory)
        has_begun = bool(memory.intents or memory.outcome or getattr(memory, "swap", None))
        cloud, bank = self._opened.get(key.uid, (None, None))
        self._recent.record_opening(key, bank_name)
        try:
            cloud = context.open_cloud(ProjectKey.of(key.namespace, spec.cloud_credentials_ref), has_begun=has_begun)
        except CinderbankError:
            if not (is_ending or holds_freeze(memory)) or cloud is None:
                raise
        try:
            if not bank_name:
                raise BrokenInvariant("an undo has no bank")
            if getattr(spec, "standby", None) is StandbyMode.AS_IS:
                unread = Unsupported("spec.standby is AsIs, so the bank is not read", reason=UNAVAILABLE)
                bank, closed = None, cast(Bank, StandbyBank(unread, context, key.namespace, bank_name))
            else:
                opened = context.open_bank(key.namespace, bank_name)
                require_same_owner(opened, isinstance(cloud, NamespaceCloud))
                bank = opened
        except CinderbankError as error:
            is_deleted = "deletionTimestamp" in raw["metadata"]
            if not (is_ending and is_deleted and bank):  # a BackupBank is deleted with its namespace
                if bank_name and not works_without_bank(memory, is_ending=is_ending):
                    raise
                bank, closed = None, cast(Bank, UnavailableBank(error))
        self._opened[key.uid] = cloud, bank
        return bank.bank if bank else closed

    def _confirm_reads(self, key: Key, raw: Raw, spec: Any, bank_name: str, memory: Memory, is_locked: bool) -> bool:
        """Implement `ReconcileContext.confirm_reads`."""
        if not self._recent.is_resumed(key):
            return True
        old_cloud, old_bank = self._opened[key.uid]
        try:
            if not is_locked and not self._is_unchanged(key, raw):
                return False
            if key.kind == VOLUME_BACKUP and is_committed(memory):
                return True  # it deletes its temporary resources whatever has become of its BackupBank and its Secrets
            self._open_clients(key, raw, spec, bank_name, memory)
        except CinderbankError:
            return False  # the next reconciliation reports it
        cloud, bank = self._opened[key.uid]
        return bank is old_bank and is_same_cloud(cloud, old_cloud)

    def _is_unchanged(self, key: Key, raw: Raw) -> bool:
        found = find_object(self._context.api, key)
        return found is not None and found["metadata"]["resourceVersion"] == raw["metadata"]["resourceVersion"]

    def context_type(self, key: Key, spec: Any) -> Callable[..., ReconcileContext]:
        return ReconcileContext

    def _open_nodes_cloud(self, key: Key, secret_name: str, cloud_name: str, is_ending: bool) -> CloudClients:
        """Open the project of the cluster's nodes. A run that is ending falls back on its previous clients."""
        try:
            self._opened_nodes[key.uid] = self._context.clouds.open(key.namespace, secret_name, cloud_name)
        except CinderbankError:
            if not is_ending or key.uid not in self._opened_nodes:
                raise
        return self._opened_nodes[key.uid]

    def _record_result(self, key: Key, before: Memory, result: ReconcileResult, started_at: float) -> None:
        seconds = time.monotonic() - started_at
        error = result.error
        outcome = "ok" if error is None else "failed" if isinstance(error, Permanent) else "retryable"
        self._context.metrics.ticks.labels(key.kind, outcome).inc()
        self._context.metrics.tick_seconds.labels(key.kind).observe(seconds)
        if error is not None and not isinstance(error, Conflict):
            self._context.metrics.error(error.reason)
        self._count_bytes(key, result)
        after = result.memory
        if before.completed_at is None and after.completed_at is not None:
            self._processed_bytes.pop(key.uid, None)
            if after.outcome is not None:
                started = after.started_at or after.completed_at
                duration = (after.completed_at - started).total_seconds()
                self._context.metrics.durations[key.kind].labels(after.outcome.phase.value).observe(duration)
        self._log_result(before, result, seconds)

    def _count_bytes(self, key: Key, result: ReconcileResult) -> None:
        progress = result.report.progress
        if progress is None:
            return
        counted = self._processed_bytes.get(key.uid, 0)
        self._processed_bytes[key.uid] = progress.bytes_processed
        # a new attempt starts at 0 again, and its bytes count again
        delta = progress.bytes_processed - (counted if progress.bytes_processed >= counted else 0)
        if delta:
            self._context.metrics.bytes.labels("backup" if key.kind == VOLUME_BACKUP else "restore").inc(delta)

    def _log_result(self, before: Memory, result: ReconcileResult, seconds: float) -> None:
        fields = {
            "backupID": result.memory.backup_id or "",
            "step": result.step,
            "phase": result.report.phase.value,
            "seconds": f"{seconds:.3f}",
        }
        extra = {"fields": {name: value for name, value in fields.items() if value}}
        if isinstance(result.error, Conflict):  # somebody else changed the object, so it will be read again
            log.debug("%s: %s", result.step, result.error.message, extra=extra)
        elif result.error is not None:
            extra["fields"]["reason"] = result.error.reason
            # the same error of a thousand objects every minute would hide new ones
            is_repeated = before.last_error is not None and before.last_error.message == result.error.message
            level = logging.DEBUG if is_repeated or result.error.reason == NO_TRANSFER_SLOT else logging.WARNING
            bug = result.error if isinstance(result.error, BrokenInvariant) else None
            log.log(level, "%s: %s", result.step or "blocked", result.error.message, extra=extra, exc_info=bug)
        elif result.step in SILENT_STEPS:
            log.debug("%s", result.step or "nothing to do", extra=extra)
        else:
            log.info("%s", result.step, extra=extra)


class BackupReconciler(RunReconciler):
    kind = BACKUP
    spec = VolumeBackupSpec
    status = VolumeBackupStatus

    def __init__(self, context: Context, recent: RecentReads | None = None) -> None:
        super().__init__(context, recent)
        self._namespaces: dict[str, NamespaceIdentity | None] = {}
        self._counted_bytes: dict[str, tuple[int, int, int]] = {}
        """The attempt of each backup, and how many of its read and stored bytes the metrics include."""
        self._drop_reasons: dict[str, str] = {}
        """Why the deletion of each object was dropped, by uid. The namespace may be selected again a moment later."""

    def forget(self, key: Key) -> None:
        self._drop_reasons.pop(key.uid, None)
        self._namespaces.pop(key.uid, None)
        self._counted_bytes.pop(key.uid, None)
        super().forget(key)

    def _record_result(self, key: Key, before: Memory, result: ReconcileResult, started_at: float) -> None:
        super()._record_result(key, before, result, started_at)
        metrics, after, progress = self._context.metrics, cast(BackupMemory, result.memory), result.report.progress
        if after.missed_change != cast(BackupMemory, before).missed_change:
            metrics.missed_changes.inc()
        if progress is None or after.outcome is not None:
            return  # the commit record repeats the figures of the job, or has those of an adopted backup
        attempt, old_read, old_stored = self._counted_bytes.get(key.uid, (0, 0, 0))
        if attempt != before.transfer_attempt:
            old_read = old_stored = 0
        read = (progress.bytes_read or 0) if traits_of(before.transport).skips_unchanged else progress.bytes_processed
        read, stored = max(read, old_read), max(progress.bytes_stored, old_stored)
        metrics.read_bytes.inc(read - old_read)
        metrics.stored_bytes.inc(stored - old_stored)
        self._counted_bytes[key.uid] = before.transfer_attempt, read, stored

    def overridden(self, key: Key, raw: Raw, spec: VolumeBackupSpec, memory: BackupMemory) -> dict[str, Any]:
        """Keep the backup of an object that was deleted while its namespace was not selected."""
        requested_at = VolumeBackup(raw).metadata.deletion_timestamp
        erases = spec.deletion_policy is DeletionPolicy.DELETE and is_committed(memory)
        if requested_at is None or not erases or not self._uses_cluster_bank(key, spec):
            return {}
        reason = self._drop_reasons.get(key.uid)
        reason = reason or why_deletion_is_dropped(self._context, key.namespace, spec.bank_ref.name, requested_at)
        if not reason:
            return {}
        self._drop_reasons[key.uid] = reason
        if spec.hold:
            return {}  # the hold keeps the object too, and the refusal outlasts it
        if self._would_delete_backup(key, raw, spec, memory):
            self._report_refusal(raw, memory, reason)
        return {"deletion_policy": DeletionPolicy.RETAIN}

    def _uses_cluster_bank(self, key: Key, spec: VolumeBackupSpec) -> bool:
        """Return True if the spec names a ClusterBackupBank, or `_open_context` may fall back on the clients of one."""
        cloud, bank = self._opened.get(key.uid, (None, None))
        if isinstance(cloud, NamespaceCloud) or (bank is not None and bank.spec.cluster_bank):
            return True
        return spec.cloud_credentials_ref.cluster_bank is not None

    def recalled(self, key: Key, raw: Raw, spec: VolumeBackupSpec, memory: BackupMemory) -> dict[str, Any]:
        bank = self._opened[key.uid][1]
        if bank is not None and self._must_retain(key, raw, spec, memory):
            return {"deletion_policy": DeletionPolicy.RETAIN}
        is_ending = memory.outcome is not None or spec.cancel or "deletionTimestamp" in raw["metadata"]
        if bank is None or is_ending or spec.backup_id or holds_freeze(memory):
            return {}
        if key.uid not in self._namespaces:
            self._namespaces[key.uid] = read_namespace(self._context, key.namespace)
        namespace = self._namespaces[key.uid]
        if memory.backup_id is not None:
            tags = origin_tags(raw, namespace)
            if bank.spec.cluster_bank and bank.bank_id:
                tags |= home_bank_tags(bank.spec.cluster_bank, bank.bank_id)
            return {"maker_tags": tags}
        return {"earlier": find_earlier_backup(self._context, bank.bank, raw, spec.to_request(key.name), namespace)}

    def _must_retain(self, key: Key, raw: Raw, spec: VolumeBackupSpec, memory: BackupMemory) -> bool:
        """Return True, after `_report_refusal`, if the deleted object is not the owner of its backup."""
        if memory.backup_id is None or not self._would_delete_backup(key, raw, spec, memory):
            return False
        ownership = Ownership(self._context, key.namespace, spec.bank_ref.name)
        reason = ownership.refusal_for(VolumeBackup(raw), memory.backup_id)
        if reason:
            self._report_refusal(raw, memory, reason)
        return bool(reason)

    def _would_delete_backup(self, key: Key, raw: Raw, spec: VolumeBackupSpec, memory: BackupMemory) -> bool:
        is_requested = VolumeBackup(raw).is_deleting and spec.deletion_policy is DeletionPolicy.DELETE
        if not is_requested or not is_committed(memory):
            return False
        if spec.hold or memory.ignores_delete or intents.is_done(memory, intents.DELETE_BACKUP):
            return False
        return not self._is_torn_down(key, raw)  # then `request` keeps the backup

    def _report_refusal(self, raw: Raw, memory: BackupMemory, reason: str) -> None:
        """Say in an Event why a backup is not deleted. After `cinderbank delete`, first raise InvalidSpec for
        `REFUSAL_DURATION`, so that the command can report it."""
        backup = VolumeBackup(raw)
        context = self._context
        message = f"backup {memory.backup_id} stays in the bank: {reason}"
        if intents.find(memory, intents.DELETE_BACKUP):
            message = f"backup {memory.backup_id} stays in the bank, unless its deletion had already begun: {reason}"
        stalled = backup.condition("Stalled")
        was_shown = (
            stalled.reason == NOT_OWNER and abs(context.clock.now() - stalled.last_transition_time) >= REFUSAL_DURATION
        )
        if requests_adoption(backup) and not was_shown:
            raise InvalidSpec(message, reason=NOT_OWNER)
        log.warning("%s", message)
        context.events.say(raw, NOT_OWNER, message, warning=True)

    def named(self, namespace: str, spec: VolumeBackupSpec, memory: BackupMemory) -> NamedBackup:
        return NamedBackup(BackupId(""), spec.bank_ref.name)

    def request(
        self, key: Key, spec: VolumeBackupSpec, named: NamedBackup, torn_down: Callable[[], bool]
    ) -> BackupRequest:
        request = spec.to_request(key.name)
        if request.deletion_policy is DeletionPolicy.DELETE and torn_down():
            log.warning("the namespace or the CRD is being deleted: the backup stays in the bank")
            return replace(request, deletion_policy=DeletionPolicy.RETAIN)
        return request


class RestoreReconciler(RunReconciler):
    kind = RESTORE
    spec = VolumeRestoreSpec
    status = VolumeRestoreStatus

    def __init__(
        self,
        context: Context,
        recent: RecentReads | None = None,
        are_pvcs_watched: Callable[[str], bool] = lambda namespace: False,
    ) -> None:
        super().__init__(context, recent)
        self._are_pvcs_watched = are_pvcs_watched
        self._readings = SharedReadings(context.clock)
        self._seen_at: dict[str, dict[str, datetime]] = {}

    def see(self, key: Key, raw: Raw) -> None:
        self._readings.see(key.uid)
        super().see(key, raw)

    def forget(self, key: Key) -> None:
        self._readings.forget(key.uid)
        self._seen_at.pop(key.uid, None)
        super().forget(key)

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        if has_ranges_as_objects(raw):
            lost = LostRangesStatus.read(raw["status"]["lost"], "status.lost").dump()
            patch = {"metadata": {"resourceVersion": raw["metadata"]["resourceVersion"]}, "status": {"lost": lost}}
            raw = self._context.api.merge_patch(f"{object_path(key.kind, key.namespace, key.name)}/status", patch)
        self._context.claim_restores.see(key, raw)  # the watch may not have brought its last status yet
        return super().reconcile(key, raw)

    def _open_context(
        self, key: Key, raw: Raw, spec: Any, bank_name: str, records: Records, memory: Memory
    ) -> ReconcileContext:
        base = cast(RestoreContext, super()._open_context(key, raw, spec, bank_name, records, memory))
        seen_at = self._seen_at.setdefault(key.uid, {})
        cloud, _ = self._opened[key.uid]
        return replace(
            base,
            standbys=KubeStandbys(self._context, key, spec, bank_name, base.project, seen_at),
            # Every team of a ClusterBackupBank may see the types, zones and quota of its project.
            shared_readings=partial(self._readings.get, key.uid, unrestricted(cloud).origin),
            are_pvcs_watched=self._are_pvcs_watched(key.namespace),
        )

    def context_type(self, key: Key, spec: VolumeRestoreSpec) -> Callable[..., ReconcileContext]:
        pvc = spec.target.persistent_volume_claim
        if pvc is None:
            return RestoreContext
        peers = partial(self._context.claim_restores.peers, key.namespace, pvc.name, pvc.set.name if pvc.set else "")
        return partial(RollbackContext, peers=peers, find_undone=partial(self._find_undone, key.namespace))

    def _find_undone(self, namespace: str, name: str) -> UndoSource | None:
        restore = VolumeRestore(self._context.api.get(object_path(VOLUME_RESTORE, namespace, name)))
        if restore.status.outcome is None or restore.status.swap is None:
            return None
        return UndoSource(name, restore.metadata.uid, restore.status.swap.old_volume)

    def named(self, namespace: str, spec: VolumeRestoreSpec, memory: RestoreMemory) -> NamedBackup:
        resolved = memory.resolved
        if resolved is not None:  # stays valid, whatever happens to the object that named it
            return NamedBackup(resolved.backup_id, resolved.bank_name, resolved.site)
        source, api = spec.source, self._context.api
        if source.undo_ref is not None:
            return NamedBackup(BackupId(""), "")
        if source.bank is not None:
            return source.bank.to_domain()
        if source.recovery_point_ref is not None:
            name = source.recovery_point_ref.name
            raw = api.get(object_path(RECOVERY_POINT, namespace, name))
            if raw is None:
                raise SourceGone(
                    f"RecoveryPoint {namespace}/{name} does not exist: the catalog of its bank has not found that"
                    " backup yet or keeps only newer ones, or the backup was deleted. Name another one, or restore"
                    " with source.bank",
                    reason="RecoveryPointNotFound",
                )
            return source_from_recovery_point(raw, f"{namespace}/{name}")
        assert source.backup_ref is not None  # the CRD requires exactly one source
        name = source.backup_ref.name
        raw = api.get(object_path(VOLUME_BACKUP, namespace, name))
        if raw is None:
            raise SourceGone(
                f"VolumeBackup {namespace}/{name} does not exist; name another one, or restore with"
                " source.bank and the id of the backup",
                reason="BackupNotFound",
            )
        return source_from_backup(raw, f"{namespace}/{name}")

    def request(
        self, key: Key, spec: VolumeRestoreSpec, named: NamedBackup, torn_down: Callable[[], bool]
    ) -> RestoreRequest:
        request = spec.to_request(named.backup_id, named.bank_name)
        request = replace(request, site=named.site, volume_id=named.volume_id)
        if request.on_delete is OnDelete.DELETE and torn_down():
            log.warning("the namespace or the CRD is being deleted: the restored volume is kept")
            return replace(request, on_delete=OnDelete.DETACH)
        return request


def _is_ending(raw: Raw, spec: Any, memory: Memory) -> bool:
    if memory.outcome is not None:
        return not intents.has_cleaned_up(memory)
    return "deletionTimestamp" in raw["metadata"] or bool(spec.cancel)


def _may_resume(identity: RunIdentity, result: ReconcileResult) -> bool:
    """Return True if the next reconciliation may reuse the object and the clients of this one."""
    if identity.deleting:
        return False  # it decides on a backup or a restored volume, also outside of its steps
    if result.requeue_after_seconds is None:
        return False  # only a change causes the next one
    error = result.error or result.memory.current_error
    return error is None or error.reason == NO_TRANSFER_SLOT  # after a failure, somebody may have corrected a Secret


def is_in_set(raw: Raw) -> bool:
    spec = raw.get("spec") or {}
    return bool(spec.get("set") or spec.get("hooks"))


def identity_of(raw: Mapping[str, Any]) -> RunIdentity:
    metadata = raw["metadata"]
    return RunIdentity(
        namespace=metadata["namespace"],
        name=metadata["name"],
        uid=metadata["uid"],
        generation=metadata.get("generation", 0),
        deleting="deletionTimestamp" in metadata,
        has_finalizer=FINALIZER in (metadata.get("finalizers") or ()),
    )


def requeue_seconds(result: ReconcileResult) -> float | None:
    """Return the requested delay, or the longest delay after a bug in the operator, as a quick retry does not help."""
    if isinstance(result.error, BrokenInvariant):
        return MAX_RETRY_SECONDS
    return result.requeue_after_seconds


def blocked_delay_seconds(result: ReconcileResult, longest: float) -> float:
    """Return the delay for an object that cannot reach its cloud or bank: at most `longest`, as no event signals their
    recovery. An object with an invalid Secret or BackupBank waits longer, because a change of these wakes it."""
    seconds = requeue_seconds(result)
    if seconds is not None and isinstance(result.error, InvalidSpec) and result.report.phase is not Phase.DELETING:
        return seconds
    return longest if seconds is None else min(seconds, longest)


def source_from_backup(raw: Mapping[str, Any], where: str) -> NamedBackup:
    """Return the backup that an untrusted VolumeBackup names. Raises Unavailable (BackupNotCompleted), InvalidSpec."""
    status = raw.get("status") or {}
    backup_id, phase = status.get("backupID"), status.get("phase")
    if phase == Phase.CLEANING_UP:  # a clean-up that is stuck must not hold up a restore
        phase = (status.get("outcome") or {}).get("phase", phase)
    if phase in (Phase.FAILED, Phase.CANCELED):
        raise InvalidSpec(
            f"VolumeBackup {where} is {phase}, which never changes; restore another backup", reason="BackupNotCompleted"
        )
    if phase != Phase.COMPLETED or not isinstance(backup_id, str):
        raise Unavailable(
            f"VolumeBackup {where} is {phase or 'not started'}, not Completed", reason="BackupNotCompleted"
        )
    site = _parse_site(status.get("site"), f"VolumeBackup {where}: status.site")
    return NamedBackup(BackupId(backup_id), raw["spec"]["bankRef"]["name"], site)


def source_from_recovery_point(raw: Mapping[str, Any], where: str) -> NamedBackup:
    """Return the backup that a RecoveryPoint names. Others can write the object, so a bad value raises InvalidSpec."""
    spec = raw.get("spec") or {}
    backup_id, volume_id = spec.get("backupID"), spec.get("volumeID")
    reference = spec.get("bankRef")
    bank = reference.get("name") if isinstance(reference, Mapping) else None
    if not isinstance(backup_id, str) or not is_backup_id(backup_id):
        raise InvalidSpec(f"RecoveryPoint {where}: spec.backupID is not a backup id")
    if not isinstance(volume_id, str) or not is_uuid(volume_id):
        raise InvalidSpec(f"RecoveryPoint {where}: spec.volumeID is not a volume id")
    if not isinstance(bank, str):
        raise InvalidSpec(f"RecoveryPoint {where}: spec.bankRef.name is missing")
    site = _parse_site(spec.get("site"), f"RecoveryPoint {where}: spec.site")
    return NamedBackup(BackupId(backup_id), bank, site, VolumeId(volume_id))


def _parse_site(value: object, field: str) -> str:
    if not isinstance(value, str) or not is_site(value):
        raise InvalidSpec(f"{field} is not the name of a site")
    return value
