"""What the reconcilers of VolumeBackups and VolumeRestores share: builds the context, and runs one reconciliation."""

import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import cache, partial
from typing import Any, ClassVar

from cinderbank.api.run_status import RunStatus
from cinderbank.api.view import VolumeRestore
from cinderbank.api.volume_backup import VolumeBackupSpec
from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.backup.set_rules import SetContext
from cinderbank.backup.steps import Commit
from cinderbank.controllers.bank.recovery_points import delete_recovery_point
from cinderbank.controllers.context.bandwidth import bank_transfer_slots
from cinderbank.controllers.context.ceph import allowed_ceph_keys
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.clouds import csi_trust_problem
from cinderbank.controllers.context.cluster_access import NamespaceCloud
from cinderbank.controllers.context.orphans import CLEANUP_TIMEOUT
from cinderbank.controllers.runs.clients import RunClients
from cinderbank.controllers.runs.devices import KubeDevices
from cinderbank.controllers.runs.ledger import RunLedger
from cinderbank.controllers.runs.left_images import ImageLeavingRecords, is_image_in_use
from cinderbank.controllers.runs.queueing import dequeue, is_in_set, reserve_quota, update_queue
from cinderbank.controllers.runs.recent_reads import RecentReads
from cinderbank.controllers.runs.results import ResultReporter
from cinderbank.controllers.runs.taken_bank import TAKEN_BANK_LIMIT_SECONDS, is_bank_taken
from cinderbank.controllers.runs.team_checks import with_team_checks
from cinderbank.controllers.runs.unavailable_bank import UnavailableBank
from cinderbank.errors import AuthRefused, BrokenInvariant, CinderbankError, Forbidden, InvalidSpec
from cinderbank.facts import BackupId, NamedBackup, PointKey
from cinderbank.kube.client import is_torn_down
from cinderbank.kube.hooks import PodHooks
from cinderbank.kube.jobs import KubeJobs
from cinderbank.kube.objects import Key, Raw
from cinderbank.kube.pvc.client import KubePvcs
from cinderbank.kube.set_index import SetView
from cinderbank.kube.status_writer import KubeRecords
from cinderbank.kube.work_queue import MAX_RETRY_SECONDS
from cinderbank.model import FINALIZER
from cinderbank.runs import intents
from cinderbank.runs.reconcile import ReconcileResult, RunKind, reconcile_blocked, reconcile_run
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.runs.rules import POLL_SECONDS
from cinderbank.runs.state import Phase, Record, RunIdentity, RunState
from cinderbank.runs.steps import Idle, OfflineContext, ReconcileContext, Records
from cinderbank.runs.wait_limits import MAX_DELAY_SECONDS

_CREDENTIAL_REASONS = frozenset(
    {
        "AuthenticationFailed",
        "BankAccessDenied",
        "BankCredentialsRefused",
        "EncryptionKeyForbidden",
        "Forbidden",
        "TLSNotTrusted",
    }
)
"""Reasons of errors that a change of a Secret can cure."""


class RunReconciler(ABC):
    kind: ClassVar[RunKind[Any]]
    spec: ClassVar[type[VolumeBackupSpec] | type[VolumeRestoreSpec]]
    status: ClassVar[type[RunStatus]]

    def __init__(self, context: Context, recent: RecentReads | None = None) -> None:
        self._context = context
        self._recent = recent or RecentReads()
        self.ledger = RunLedger(context)
        self._clients = RunClients(context, self._recent)
        self._results = ResultReporter(context)
        # A key is never worked on by two threads at once, so what is kept by uid needs no lock.
        self._last_access: dict[str, object] = {}
        """`RunClients.access_version` of each object whose cloud could be opened in the last reconciliation."""

    def forget(self, key: Key) -> None:
        self.ledger.forget(key)
        self._recent.forget(key)
        self._clients.forget(key)
        self._results.forget(key)
        self._last_access.pop(key.uid, None)
        dequeue(self._context, key)

    def see(self, key: Key, raw: Raw) -> None:
        """Queue a new object on its watch event, so that the order does not depend on which is reconciled first."""
        with suppress(InvalidSpec):  # its reconciliation reports that
            spec, state = self.spec.read(raw.get("spec"), "spec"), self.status.remembered(raw.get("status"))
            if not self._context.run_queue.quota.knows(key):  # otherwise the reservation is newer than the watch
                reserve_quota(
                    self._context,
                    key,
                    raw,
                    self.request(key, spec, NamedBackup(BackupId(""), ""), lambda: False),
                    state,
                )
            update_queue(self._context, key, raw, state)

    @abstractmethod
    def named(self, namespace: str, spec: Any, state: Any) -> NamedBackup:
        """Return the bank, and for a restore also the backup. Raises CinderbankError if it cannot be found now."""

    @abstractmethod
    def request(self, key: Key, spec: Any, named: NamedBackup, torn_down: Callable[[], bool]) -> Any:
        """Return the request that the spec describes. `torn_down` returns whether the namespace or the CRD is being
        deleted, which is no request to delete backups or volumes. It is called only if they would be deleted."""

    def overridden(self, key: Key, raw: Raw, spec: Any, state: Any) -> dict[str, Any]:
        """Return the fields of the request that replace those of the spec, even if the cloud or the bank cannot be
        opened. Raises CinderbankError."""
        return {}

    def request_overrides(self, key: Key, raw: Raw, spec: Any, state: Any) -> dict[str, Any]:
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
            state: Any = self._recent.take_unwritten(key, raw) or self.status.remembered(raw.get("status"))
            spec = self.spec.read(raw.get("spec"), "spec")
        except InvalidSpec:
            dequeue(self._context, key)
            raise

        def request() -> Any:
            return self.request(key, spec, source, lambda: identity.deleting and self._is_torn_down(key, raw))

        records = self._records_of_step(key, raw, state)
        source = NamedBackup(state.backup_id or BackupId(""), "")
        if not identity.deleting and self._is_idle(raw, Record(identity, request(), state)):
            self.forget(key)
            return None
        extra: dict[str, Any] = {}
        try:
            extra = self.overridden(key, raw, spec, state)
            source = self.named(key.namespace, spec, state)
            run_context = self._open_context(key, raw, spec, source.bank_name, records, state)
            extra = extra or self.request_overrides(key, raw, spec, state)
        except CinderbankError as error:
            self._last_access.pop(key.uid, None)
            offline = OfflineContext(records, self._context.clock)
            record = Record(identity, replace(request(), **extra), state)
            has_begun = state.outcome is None and intents.has_created(state)
            credentials = spec.cloud_credentials_ref
            is_taken = has_begun and is_bank_taken(self._context, key.namespace, credentials, source.bank_name)
            limit_seconds = TAKEN_BANK_LIMIT_SECONDS if is_taken else MAX_DELAY_SECONDS
            result = reconcile_blocked(self.kind, record, offline, error, max_delay_seconds=limit_seconds)
            reserve_quota(self._context, key, raw, record.request, result.state)
            update_queue(self._context, key, raw, result.state, error)
            self._record_result(key, state, result, started_at)
            seconds = blocked_delay_seconds(result, self._context.retry_seconds)
            # A change of a ClusterBackupBank's Secret wakes no run.
            must_poll = is_taken or bool(credentials.cluster_bank)
            return min(seconds, self._context.retry_seconds) if must_poll else seconds
        state = replace(
            state, project=state.project or run_context.project, cloud=state.cloud or run_context.location or None
        )
        has_bank = not isinstance(run_context.bank, UnavailableBank)
        kind = self.kind
        cloud, _ = self._clients.find(key)
        if isinstance(cloud, NamespaceCloud):
            kind = with_team_checks(kind, cloud)
            if isinstance(spec, VolumeRestoreSpec):
                spec = spec.model_copy(update={"mappings": cloud.with_default_mappings(spec.mappings)})
        access = self._clients.access_version(key)
        record = Record(identity, replace(request(), **extra), self._reset_backoff(key, state, access))
        result = self._take_step(key, kind, record, run_context, source.bank_name)
        last = result.state.last_error
        reserve_quota(self._context, key, raw, record.request, result.state, run_context.project)
        update_queue(self._context, key, raw, result.state, result.error)
        refused = last is not None and last != state.last_error and last.reason == AuthRefused.default_reason
        if refused and result.step == "ForgetTransfer":
            # A job could not log in. Drop the token, so that the operator logs in again, within the limits of `LoginLimiter`.
            self._clients.get(key)[0].connection.session.invalidate()
        self._record_result(key, state, result, started_at)
        if has_bank and _may_resume(identity, result):
            self._recent.keep(key)
        if source.bank_name and not has_bank:
            return blocked_delay_seconds(result, self._context.retry_seconds)
        return _delay_with_credential_checks(result, self._context.retry_seconds)

    def _take_step(
        self, key: Key, kind: RunKind[Any], record: Record, run_context: ReconcileContext, bank_name: str
    ) -> ReconcileResult:
        """Run `reconcile_run`, and do what follows from its step in a cluster."""
        context = self._context
        state: Any = record.state
        bank_version = context.inventory.bank_version(key.namespace, bank_name)
        result = reconcile_run(kind, record, run_context)
        if result.error is not None:
            return result
        if result.step == "DeleteFromBank" and state.source:
            deleted = PointKey(state.site, state.backup_id, state.source.id)
            delete_recovery_point(context.api, key.namespace, bank_name, deleted)
        elif result.step == Commit.log_name():
            context.recent_commits.put((key.namespace, bank_name, (state.site, state.backup_id)), bank_version)
        elif result.step == "StartTransfer":
            # There is nothing to see yet. The runner wakes the object when the job begins to work, or ends.
            return replace(result, requeue_after_seconds=POLL_SECONDS)
        return result

    def _records_of_step(self, key: Key, raw: Raw, state: RunState) -> Records:
        records = self.records(key, raw)
        if not is_image_in_use(state):
            return records
        restore = VolumeRestore(raw)
        return ImageLeavingRecords(records, restore, partial(self._context.left.keep_image, restore))

    def _reset_backoff[M: RunState](self, key: Key, state: M, access: object = ()) -> M:
        """Return `state` without its back-off if the cloud or the bank could not be opened before, the bank cannot now,
        or their credentials are new. The back-off is for services that respond with errors. A missing Secret or BackupBank
        shows nothing about them, and neither does a restart of the operator, which often is the fix."""
        if self._last_access.get(key.uid) == access:
            return state
        self._last_access[key.uid] = access
        return replace(state, next_try_at=None)

    def _is_torn_down(self, key: Key, raw: Raw, min_age: timedelta = timedelta.min) -> bool:
        """Return True if the namespace or the CRD is being deleted, and the object's deletion is `min_age` or older."""
        deleting_for = self._context.clock.now() - datetime.fromisoformat(raw["metadata"]["deletionTimestamp"])
        return deleting_for >= min_age and is_torn_down(self._context.api, key.kind, key.namespace, deleting_for)

    def _is_idle(self, raw: Raw, record: Record) -> bool:
        """Return True if the object is final, cleaned up and unchanged. Thousands of such objects must cost nothing."""
        identity, state = record.identity, record.state
        if state.outcome is None or not state.outcome.final:
            return False
        observed = self.kind.observation(
            identity=identity, request=record.request, state=state, now=self._context.clock.now(), is_offline=True
        )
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
        self, key: Key, raw: Raw, spec: Any, bank_name: str, records: Records, state: RunState
    ) -> ReconcileContext:
        """Open the cloud and the bank, or reuse those of the last reconciliation. Raises CinderbankError."""
        context = self._context
        bank_port = self._clients.open(key, raw, spec, bank_name, state)
        cloud, bank = self._clients.get(key)
        slots = bank_transfer_slots(bank.spec.limits, context.transfer_slots) if bank else context.transfer_slots
        refusal = csi_trust_problem(cloud, context.csi_auth_urls)
        build = self.context_type(key, spec)
        if is_in_set(raw):
            context.sets.see(key, raw)  # the watch may not have brought its last status yet
            sets = SetView(context.sets, key)
            hooks = PodHooks(context.api, key.namespace)
            is_quota_wanted = partial(context.run_queue.quota.is_wanted, key)
            build = partial(SetContext, sets=sets, hooks=hooks, is_quota_wanted=is_quota_wanted)
        open_nodes = None
        if spec.cloud_credentials_ref.nodes_cloud_name:
            open_nodes = partial(self._clients.open_nodes_cloud, key, raw, spec, state)
        access = context.job_access(bank, cloud) if bank else None
        if access is not None and isinstance(context.transfers, KubeJobs):  # asking for a process costs no request
            build = partial(build, ask_job_slot=cache(partial(context.transfers.ask_slot, key, access)))
        return build(
            cinder=cloud.cinder,
            glance=cloud.glance,
            bank=bank_port,
            transfers=context.transfers.of(key, access),
            records=records,
            clock=context.clock,
            identities=context.identities,
            site=bank.spec.site if bank else state.site or "",
            pvcs=KubePvcs(
                context.api,
                key.namespace,
                refusal,
                context.cluster_access.handles,
                cross_az_attach=context.devices.cross_az_attach,
            ),
            nova=lambda: cloud.nova,
            key_manager=cloud.key_manager,
            project=cloud.project,
            location=cloud.location,
            is_bank_read_only=bank is not None and bank.bank.read_only,
            try_bank=lambda: bank.bank.try_writing() if bank else None,
            ceph=partial(allowed_ceph_keys, context.ceph_clusters, cloud.secret.namespace, cloud)
            if context.ceph_clusters
            else None,
            devices=KubeDevices(context, key, cloud, open_nodes),
            ask_quota=partial(context.run_queue.quota.ask, key),
            take_turn=lambda: context.run_queue.take(key, raw, slots),
            count_runs=lambda: min(context.run_queue.count(key, raw), slots),
            carry_over=self._recent.carrier(key),
            confirm_reads=partial(self._clients.confirm_reads, key, raw, spec, bank_name, state),
        )

    def context_type(self, key: Key, spec: Any) -> Callable[..., ReconcileContext]:
        return ReconcileContext

    def _record_result(self, key: Key, before: RunState, result: ReconcileResult, started_at: float) -> None:
        self._results.report(key, before, result, started_at)


def _delay_with_credential_checks(result: ReconcileResult, longest: float) -> float | None:
    """Return the requested delay, but at most `longest` while the run's credentials are refused. Each reconciliation
    reads the Secrets again. As long as they stay the same, the back-off still holds."""
    seconds, error = requeue_seconds(result), result.state.current_error
    if seconds is None or error is None or error.reason not in _CREDENTIAL_REASONS:
        return seconds
    return min(seconds, longest)


def _may_resume(identity: RunIdentity, result: ReconcileResult) -> bool:
    """Return True if the next reconciliation may reuse the object and the clients of this one."""
    if identity.deleting:
        return False  # it decides on a backup or a restored volume, also outside of its steps
    if result.requeue_after_seconds is None:
        return False  # only a change causes the next one
    error = result.error or result.state.current_error
    return error is None or error.reason == NO_TRANSFER_SLOT  # after a failure, somebody may have corrected a Secret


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
