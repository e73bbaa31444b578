"""Reconciles VolumeBackups: their origin, their metrics, and whether a deleted object may delete its backup."""

import logging
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from typing import Any, cast

from cinderbank.api.view import VolumeBackup
from cinderbank.api.volume_backup import VolumeBackupSpec, VolumeBackupStatus
from cinderbank.backup.freeze_hooks import holds_freeze
from cinderbank.backup.reconcile import BACKUP, is_committed
from cinderbank.backup.steps import BackupRequest, BackupState, DeletionPolicy
from cinderbank.controllers.backup_origins import find_earlier_backup, origin_tags, read_namespace
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.cluster_access import NamespaceCloud
from cinderbank.controllers.context.selection import why_deletion_is_dropped
from cinderbank.controllers.ownership import Ownership, requests_adoption
from cinderbank.controllers.runs.recent_reads import RecentReads
from cinderbank.controllers.runs.reconciler import RunReconciler
from cinderbank.controllers.runs.unsupported_copies import has_outdated_copy_status, update_copy_status
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupId, NamedBackup
from cinderbank.kube.objects import Key, Raw
from cinderbank.lineage import NOT_OWNER, home_bank_tags
from cinderbank.policy.adoption import NamespaceIdentity
from cinderbank.runs import intents
from cinderbank.runs.reconcile import ReconcileResult
from cinderbank.runs.state import RunState
from cinderbank.runs.transport.traits import traits_of

log = logging.getLogger(__name__)

REFUSAL_DURATION = timedelta(minutes=2)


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

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        if has_outdated_copy_status(raw):
            raw = update_copy_status(self._context, key, raw)
        return super().reconcile(key, raw)

    def _record_result(self, key: Key, before: RunState, result: ReconcileResult, started_at: float) -> None:
        super()._record_result(key, before, result, started_at)
        metrics = self._context.metrics
        after = cast(BackupState, result.state)
        progress = result.report.progress
        if after.missed_change != cast(BackupState, before).missed_change:
            metrics.missed_changes.inc()
        if progress is None or after.outcome is not None:
            return  # the commit record repeats the figures of the job, or has those of an adopted backup
        attempt, old_read, old_stored = self._counted_bytes.get(key.uid, (0, 0, 0))
        if attempt != before.transfer_attempt:
            old_read = old_stored = 0
        read = (progress.bytes_read or 0) if traits_of(before.transport).skips_unchanged else progress.bytes_processed
        read = max(read, old_read)
        stored = max(progress.bytes_stored, old_stored)
        metrics.read_bytes.inc(read - old_read)
        metrics.stored_bytes.inc(stored - old_stored)
        self._counted_bytes[key.uid] = before.transfer_attempt, read, stored

    def overridden(self, key: Key, raw: Raw, spec: VolumeBackupSpec, state: BackupState) -> dict[str, Any]:
        """Keep the backup of an object that was deleted while its namespace was not selected."""
        requested_at = VolumeBackup(raw).metadata.deletion_timestamp
        erases = spec.deletion_policy is DeletionPolicy.DELETE and is_committed(state)
        if requested_at is None or not erases or not self._uses_cluster_bank(key, spec):
            return {}
        reason = self._drop_reasons.get(key.uid)
        reason = reason or why_deletion_is_dropped(self._context, key.namespace, spec.bank_ref.name, requested_at)
        if not reason:
            return {}
        self._drop_reasons[key.uid] = reason
        if spec.hold:
            return {}  # the hold keeps the object too, and the refusal outlasts it
        if self._would_delete_backup(key, raw, spec, state):
            self._report_refusal(raw, state, reason)
        return {"deletion_policy": DeletionPolicy.RETAIN}

    def _uses_cluster_bank(self, key: Key, spec: VolumeBackupSpec) -> bool:
        """Return True if the spec names a ClusterBackupBank, or `_open_context` may fall back on the clients of one."""
        cloud, bank = self._clients.find(key)
        if isinstance(cloud, NamespaceCloud) or (bank is not None and bank.spec.cluster_bank):
            return True
        return spec.cloud_credentials_ref.cluster_bank is not None

    def request_overrides(self, key: Key, raw: Raw, spec: VolumeBackupSpec, state: BackupState) -> dict[str, Any]:
        _, bank = self._clients.get(key)
        if bank is not None and self._must_retain(key, raw, spec, state):
            return {"deletion_policy": DeletionPolicy.RETAIN}
        is_ending = state.outcome is not None or spec.cancel or "deletionTimestamp" in raw["metadata"]
        if bank is None or is_ending or spec.backup_id or holds_freeze(state):
            return {}
        if key.uid not in self._namespaces:
            self._namespaces[key.uid] = read_namespace(self._context, key.namespace)
        namespace = self._namespaces[key.uid]
        if state.backup_id is not None:
            tags = origin_tags(raw, namespace)
            if bank.spec.cluster_bank and bank.bank_id:
                tags |= home_bank_tags(bank.spec.cluster_bank, bank.bank_id)
            return {"maker_tags": tags}
        return {"earlier": find_earlier_backup(self._context, bank.bank, raw, spec.to_request(key.name), namespace)}

    def _must_retain(self, key: Key, raw: Raw, spec: VolumeBackupSpec, state: BackupState) -> bool:
        """Return True, after `_report_refusal`, if the deleted object is not the owner of its backup."""
        if state.backup_id is None or not self._would_delete_backup(key, raw, spec, state):
            return False
        ownership = Ownership(self._context, key.namespace, spec.bank_ref.name)
        reason = ownership.refusal_for(VolumeBackup(raw), state.backup_id)
        if reason:
            self._report_refusal(raw, state, reason)
        return bool(reason)

    def _would_delete_backup(self, key: Key, raw: Raw, spec: VolumeBackupSpec, state: BackupState) -> bool:
        is_requested = VolumeBackup(raw).is_deleting and spec.deletion_policy is DeletionPolicy.DELETE
        if not is_requested or not is_committed(state):
            return False
        if spec.hold or state.ignores_delete or intents.is_done(state, intents.DELETE_BACKUP):
            return False
        return not self._is_torn_down(key, raw)  # then `request` keeps the backup

    def _report_refusal(self, raw: Raw, state: BackupState, reason: str) -> None:
        """Say in an Event why a backup is not deleted. After `cinderbank delete`, first raise InvalidSpec for
        `REFUSAL_DURATION`, so that the command can report it."""
        backup = VolumeBackup(raw)
        context = self._context
        message = f"backup {state.backup_id} stays in the bank: {reason}"
        if intents.find(state, intents.DELETE_BACKUP):
            message = f"backup {state.backup_id} stays in the bank, unless its deletion had already begun: {reason}"
        stalled = backup.condition("Stalled")
        was_shown = (
            stalled.reason == NOT_OWNER and abs(context.clock.now() - stalled.last_transition_time) >= REFUSAL_DURATION
        )
        if requests_adoption(backup) and not was_shown:
            raise InvalidSpec(message, reason=NOT_OWNER)
        log.warning("%s", message)
        context.events.say(raw, NOT_OWNER, message, warning=True)

    def named(self, namespace: str, spec: VolumeBackupSpec, state: BackupState) -> NamedBackup:
        return NamedBackup(BackupId(""), spec.bank_ref.name)

    def request(
        self, key: Key, spec: VolumeBackupSpec, named: NamedBackup, torn_down: Callable[[], bool]
    ) -> BackupRequest:
        request = spec.to_request(key.name)
        if request.deletion_policy is DeletionPolicy.DELETE and torn_down():
            log.warning("the namespace or the CRD is being deleted: the backup stays in the bank")
            return replace(request, deletion_policy=DeletionPolicy.RETAIN)
        return request
