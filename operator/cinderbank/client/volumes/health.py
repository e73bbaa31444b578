"""Finds what is known to keep backups from being made: an operator that is down, or refused credentials. Pure functions.

A status keeps its last, often healthy, values until the operator looks again. Other objects show the failure earlier.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime

from cinderbank.api.view import AnyKind, BackupBank, ClusterBackupBank, VolumeBackupPolicy, VolumeRestore, view_by_kind
from cinderbank.bank.catalog.backup import KEY_REASONS
from cinderbank.client.advice import FIRST_STATUS_TIMEOUT, ObjectProblem, bank_of, explain_reason, is_seen
from cinderbank.client.catalog.sync import SYNC_TIMEOUT_SECONDS
from cinderbank.client.cluster import CLUSTER_CREDENTIALS, credentials_of, title
from cinderbank.client.diagnostics.operator_status import serves, why_not_running
from cinderbank.client.staleness import why_bank_is_stale, why_cluster_bank_is_stale
from cinderbank.client.volumes.objects import CachedObject, unix_time
from cinderbank.client.volumes.open_requests import write_times
from cinderbank.errors import AuthRefused
from cinderbank.kube.objects import (
    BACKUP_BANK,
    CLUSTER_BACKUP_BANK,
    RECOVERY_POINT,
    VOLUME_BACKUP,
    VOLUME_BACKUP_POLICY,
    VOLUME_RESTORE,
    Name,
    Raw,
)
from cinderbank.text.time_format import format_time

_NOT_SEEN = "NotSeen"
_RETENTION = "RetentionApplied"
_S3_KEY_REFUSED = "BankCredentialsRefused"
_BANK_REFUSALS = frozenset({_S3_KEY_REFUSED, "BankAccessDenied", *KEY_REASONS})
_CLOUD_REFUSAL = AuthRefused.default_reason


class Health:
    """Each method returns a problem, or None if none is known. `operators` are the operator's Deployments."""

    def __init__(self, items: Iterable[CachedObject], now: float, operators: Sequence[Raw] = ()) -> None:
        items = list(items)
        self._now = datetime.fromtimestamp(now, UTC)
        self._operators = operators
        self._banks = {(it.namespace, it.name): BackupBank(it.raw) for it in items if it.kind == BACKUP_BANK}
        self._parents = {it.name: ClusterBackupBank(it.raw) for it in items if it.kind == CLUSTER_BACKUP_BANK}
        self._worked_at = _last_work(items)
        self._silences = dict(self._stale_statuses()) | dict(self._ignored_objects(items))
        self._refusals = dict(self._find_refusals(items))

    def operator_problem(self, namespace: str) -> ObjectProblem | None:
        """Return why the operator is known not to work for this namespace."""
        message = self._stopped_deployment(namespace) or self._silences.get(namespace)
        return explain_reason(_NOT_SEEN, message.rstrip(".")) if message else None

    def bank_problem(self, namespace: str, name: str) -> ObjectProblem | None:
        """Return why the BackupBank is not Ready, or which object has since found its key refused."""
        bank = self._banks.get((namespace, name))
        if bank is None:
            return None
        if bank.holds("Ready") is False:
            ready = bank.condition("Ready")
            return explain_reason(ready.reason, f"bank/{name} is not Ready: {ready.message}")
        return self._refusals.get(("bank", namespace, name)) or self._refusals.get(("store", bank.spec.cluster_bank))

    def cloud_problem(self, namespace: str, credentials: str) -> ObjectProblem | None:
        """Return which object has found these OpenStack credentials (see `credentials_of`) refused."""
        return self._refusals.get(_cloud_key(namespace, credentials))

    def cluster_bank_problem(self, name: str) -> ObjectProblem | None:
        """Return which object has found the S3 key or the OpenStack credentials of this ClusterBackupBank refused."""
        return self._refusals.get(("store", name)) or self.cloud_problem("", CLUSTER_CREDENTIALS + name)

    def policy_problem(self, policy: VolumeBackupPolicy) -> ObjectProblem | None:
        """Return why the policy cannot make backups, whatever its own status says."""
        namespace = policy.metadata.namespace
        return (
            self.operator_problem(namespace)
            or self.bank_problem(namespace, policy.spec.template.spec.bank_ref.name)
            or self.cloud_problem(namespace, credentials_of(dict(policy.raw)))
        )

    def _stale_statuses(self) -> Iterator[tuple[str, str]]:
        for (namespace, name), bank in self._banks.items():
            parent = self._parents.get(bank.spec.cluster_bank or "")
            if message := why_bank_is_stale(bank, self._now):
                yield namespace, f"bank/{name}: {message}"
            elif parent and (message := why_cluster_bank_is_stale(parent, self._now)):
                yield namespace, f"cbank/{parent.metadata.name}: {message}"

    def _stopped_deployment(self, namespace: str) -> str | None:
        """Return why no Pod serves the namespace, unless an operator outside of the cluster has worked since."""
        serving = [each for each in self._operators if serves(each, namespace)]
        changed_at = max((max(write_times(each)) for each in serving), default=0)
        if 0 < changed_at < self._worked_at.get(namespace, 0):
            return None
        return why_not_running(serving)

    def _ignored_objects(self, items: Sequence[CachedObject]) -> Iterator[tuple[str, str]]:
        """Yield the namespaces in which the operator has done nothing since it has left a request without a reaction."""
        served = {namespace for (namespace, _), bank in self._banks.items() if bank.status.last_validation_time}
        worked_anywhere_at = max(self._worked_at.values(), default=0)
        for item in items:
            if not _is_overdue(item, self._now):
                continue
            since = format_time(datetime.fromtimestamp(item.requested_at, UTC))
            message = f"no operator has reacted to {title(item.raw or {})} in namespace {item.namespace} since {since}"
            if item.requested_at >= worked_anywhere_at and item.namespace in served:
                yield from ((namespace, message) for namespace in served)
            elif item.requested_at >= self._worked_at.get(item.namespace, 0):
                yield item.namespace, message  # the operator may just not serve this namespace

    def _find_refusals(self, items: Sequence[CachedObject]) -> Iterator[tuple[tuple[object, ...], ObjectProblem]]:
        """Yield each refusal with what it concerns: one bank, all banks of a ClusterBackupBank, or cloud credentials."""
        backed_up_at: dict[Name, float] = defaultdict(float)
        for item in items:
            if item.kind == VOLUME_BACKUP and item.ready:
                bank = item.namespace, item.bank
                backed_up_at[bank] = max(backed_up_at[bank], item.ended_at)
        for item in items:
            if item.raw is None or item.kind == RECOVERY_POINT or not (problem := _refusal_of(item, item.raw)):
                continue
            if item.kind == CLUSTER_BACKUP_BANK:
                is_cloud = problem.reason == _CLOUD_REFUSAL
                yield _cloud_key("", CLUSTER_CREDENTIALS + item.name) if is_cloud else ("store", item.name), problem
                continue
            name = bank_of(view_by_kind(item.raw))
            found = self._banks.get((item.namespace, name)) or BackupBank(None)
            accepted_at = backed_up_at[item.namespace, name]
            if problem.reason == _S3_KEY_REFUSED:
                # A validation proves the key, but not the permissions that a backup needs.
                accepted_at = max(accepted_at, unix_time(found.status.last_validation_time))
            if 0 < _failed_at(item) < accepted_at:
                continue  # it has failed before the credentials were corrected
            if problem.reason == _CLOUD_REFUSAL:
                yield _cloud_key(item.namespace, credentials_of(item.raw)), problem
            elif problem.reason == _S3_KEY_REFUSED and found.spec.cluster_bank:
                yield ("store", found.spec.cluster_bank), problem  # its banks share one key
            else:
                yield ("bank", item.namespace, name), problem


def _cloud_key(namespace: str, credentials: str) -> tuple[str, str, str]:
    return "cloud", "" if credentials.startswith(CLUSTER_CREDENTIALS) else namespace, credentials


def _is_overdue(item: CachedObject, now: datetime) -> bool:
    # A bank answers only after it has asked its store.
    limit_seconds = SYNC_TIMEOUT_SECONDS if item.kind == BACKUP_BANK else FIRST_STATUS_TIMEOUT.total_seconds()
    return item.raw is not None and 0 < item.requested_at < now.timestamp() - limit_seconds


def _last_work(items: Iterable[CachedObject]) -> dict[str, float]:
    """Return when the operator has last provably worked, by namespace."""
    worked_at: dict[str, float] = defaultdict(float)
    for item in items:
        if item.raw is None or item.kind == CLUSTER_BACKUP_BANK or is_seen(view_by_kind(item.raw)):
            worked_at[item.namespace] = max(worked_at[item.namespace], item.answered_at, _last_work_on(item))
    return worked_at


def _last_work_on(item: CachedObject) -> float:
    """Return the last time at which the operator has provably worked on an object that it has seen."""
    if item.kind == BACKUP_BANK:
        return unix_time(BackupBank(item.raw).status.last_validation_time)
    if item.kind == CLUSTER_BACKUP_BANK:
        return unix_time(ClusterBackupBank(item.raw).status.last_check_time)
    return max(item.created_at, item.ended_at)


def _failed_at(item: CachedObject) -> float:
    """Return when the object has met its refusal; 0 if it keeps trying."""
    if item.kind == VOLUME_BACKUP_POLICY and item.ready:
        return unix_time(AnyKind(item.raw).condition(_RETENTION).last_transition_time)
    return item.ended_at


def _refusal_of(item: CachedObject, raw: Raw) -> ObjectProblem | None:
    reason = item.reason
    message = AnyKind(raw).condition("Ready").message
    if item.kind == BACKUP_BANK and item.ready and (catalog := BackupBank(raw).status.catalog):
        reason = catalog.reason or ""
        message = catalog.message or ""
    retention = AnyKind(raw).condition(_RETENTION)
    if item.ready and retention.reason == _S3_KEY_REFUSED:  # a key that only may not delete still makes backups
        reason = retention.reason
        message = retention.message
    if reason not in (*_BANK_REFUSALS, _CLOUD_REFUSAL):
        return None
    if item.kind == VOLUME_RESTORE and (reason in KEY_REASONS or VolumeRestore(raw).spec.dry_run):
        return None  # an old backup may need a key that new ones do not, and a dry run is never tried again
    return explain_reason(reason, f"{title(raw)} reports: {message}")
