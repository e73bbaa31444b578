"""Reconciles ClusterBackupBanks: maintains a BackupBank and a policy in each namespace, and reports on all PVCs.

Nothing here deletes a VolumeBackup or writes to a bank.
"""

import logging
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import timedelta

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.bank_status import summarize_divergence
from cinderbank.api.cluster_backup_bank import (
    ClusterBackupBankSpec,
    ClusterBackupBankStatus,
    NamespaceProblem,
    PvcCounts,
)
from cinderbank.api.view import AnyKind, BackupBank, ClusterBackupBank
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.bank.catalog.selector import DIVERGED
from cinderbank.controllers.cluster_bank.children import delete_child, ensure_child, ensure_policy, is_child
from cinderbank.controllers.cluster_bank.first_owners import record_unserved_owners
from cinderbank.controllers.cluster_bank.namespaces import NamespaceState, read_namespaces
from cinderbank.controllers.cluster_bank.overview import NamespaceVerdicts, Requirements, judge_namespace, with_overview
from cinderbank.controllers.cluster_bank.rules import (
    accepted_condition,
    banks_error,
    needs_children,
    require_working,
    with_selector_error,
)
from cinderbank.controllers.cluster_bank.selector_check import selector_error
from cinderbank.controllers.context.clients import Context, status_conditions
from cinderbank.controllers.context.clouds import csi_trust_problem
from cinderbank.errors import CinderbankError, Conflict, InvalidSpec, Unavailable, format_names, prefix_errors
from cinderbank.facts import Condition, VolumeId
from cinderbank.kube.client import find_object
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Key, Raw, key_of
from cinderbank.kube.status_writer import add_finalizer, remove_finalizer
from cinderbank.metrics import Gauges
from cinderbank.model import FINALIZER, truncate_text
from cinderbank.policy.floor import TEAM_POLICIES_ON_TIME
from cinderbank.runs.conditions import error_conditions, ready_conditions
from cinderbank.runs.retry import as_cinderbank_error
from cinderbank.stores.namespace_banks import list_namespace_banks
from cinderbank.system.cache import TtlCache

log = logging.getLogger(__name__)

WAKE_SECONDS = 2.0
MAX_BUSY_SHARE = 0.02
"""A reconciliation lists all PVCs. Changes of other objects may keep it listing for this share of the time."""
MAX_PROBLEMS = 10
MAX_UNSERVED_BANKS = 1000
CHECK_TIME_INTERVAL = timedelta(minutes=5)
"""How often status.lastCheckTime is renewed. It is the only sign that a status is not that of a stopped operator."""
ATTACHMENTS_MAX_AGE_SECONDS = 30.0
"""Changes of other objects may cause a reconciliation every few seconds, and each would list all volumes."""
BOUND_STATES = ("protected", "pending", "unprotected", "skipped")


class ClusterBankReconciler:
    def __init__(self, context: Context, wake: Callable[[Key, float], None]) -> None:
        self._context = context
        self._wake = wake
        self._parents: dict[Key, ClusterBackupBank] = {}
        self._failing: set[Key] = set()
        self._selected: dict[Key, set[str]] = {}
        """The namespaces that each ClusterBackupBank selected at its last reconciliation."""
        self._absent: dict[Key, set[str]] = {}
        """The namespaces that had a bank in the bucket then, but did not exist."""
        self._looked_at: dict[Key, set[str]] = {}
        """The banks in the bucket for which `_record_owners` has nothing more to do."""
        self._versions: dict[Key, object] = {}
        """What matters of each BackupBank and policy. Most of their status changes trigger no reconciliation."""
        self._wake_seconds = WAKE_SECONDS
        self._attached: TtlCache[str, frozenset[VolumeId]] = TtlCache(
            ATTACHMENTS_MAX_AGE_SECONDS, ATTACHMENTS_MAX_AGE_SECONDS, time.monotonic
        )

    def on_event(self, is_deleted: bool, raw: Raw) -> None:
        """Queue a ClusterBackupBank from its watch, unless only its status has changed."""
        key = key_of(raw)
        after = ClusterBackupBank(raw)
        before = self._parents.get(key)
        self._parents[key] = after
        if is_deleted or after.is_deleting or before is None or before.metadata.generation != after.metadata.generation:
            self._wake(key, 0.0)

    def exists_any(self) -> bool:
        """Return True if the cluster has a ClusterBackupBank."""
        return bool(self._parents)

    def parents(self) -> dict[str, ClusterBackupBank]:
        return {key.name: parent for key, parent in [*self._parents.items()]}

    def team_namespaces(self) -> set[str]:
        return set[str]().union(*self._selected.copy().values())

    def wake_all(self, *event: object) -> None:
        for key in [*self._parents]:
            self._wake(key, self._wake_seconds)

    def on_namespace(self, is_deleted: bool, raw: Raw) -> None:
        """Queue all ClusterBackupBanks. A new namespace whose bank is in the bucket does not wait for `MAX_BUSY_SHARE`:
        a recovery has created it, and makes the lists slow with its own load."""
        for key in [*self._parents]:
            is_recovered = raw["metadata"]["name"] in self._absent.get(key, ())
            self._wake(key, WAKE_SECONDS if is_recovered else self._wake_seconds)

    def see(self, key: Key, raw: Raw) -> None:
        if key.kind == VOLUME_BACKUP and "loss" in (raw.get("status") or {}):
            self.wake_all()
        if self._parents and key.kind in (BACKUP_BANK, VOLUME_BACKUP_POLICY):
            found = AnyKind(raw)
            status = raw.get("status") or {}
            version = found.metadata.generation, found.condition("Ready").reason, status.get("volumesCovered")
            if self._versions.get(key) != version:
                self._versions[key] = version
                self.wake_all()

    def forget(self, key: Key) -> None:
        self._parents.pop(key, None)
        self._selected.pop(key, None)
        self._absent.pop(key, None)
        self._looked_at.pop(key, None)
        self._failing.discard(key)
        if self._versions.pop(key, None):
            self.wake_all()

    def gauges(self) -> Gauges:
        is_ready: dict[str, bool] = {}
        counts: dict[str, PvcCounts] = {}
        for key, parent in [*self._parents.items()]:
            is_ready[key.name] = bool(parent.holds("Ready")) and key not in self._failing
            if parent.status.pvcs is not None:
                counts[key.name] = parent.status.pvcs
        bound_pvcs: dict[tuple[str, str], int] = {}
        for name, each in counts.items():
            bound_pvcs |= {(name, state): getattr(each, state) for state in BOUND_STATES}
        return {
            "cluster_bank_ready": is_ready,
            "cluster_bank_pvcs": bound_pvcs,
            "cluster_bank_lost_pvcs": {name: each.lost for name, each in counts.items()},
            "cluster_bank_suspended_pvcs": {name: each.suspended for name, each in counts.items()},
            "cluster_bank_unbound_pvcs": {name: each.unbound for name, each in counts.items()},
            "cluster_bank_own_bank_only_pvcs": dict.fromkeys(counts, 0),
        }

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        """Reconcile once, and return the seconds until the next call. The status shows every error."""
        context = self._context
        is_deleting = AnyKind(raw).is_deleting
        if FINALIZER not in raw["metadata"].get("finalizers", ()):
            if is_deleting:
                return None
            raw = add_finalizer(context.api, raw)
        self._failing.add(key)
        try:
            spec = ClusterBackupBankSpec.read(raw.get("spec"), "spec")
            if is_deleting:
                self._finalize(key, raw, spec)
                return None
            is_repeated_soon = self._serve(key, raw, spec)
        except Conflict:
            raise
        except Exception as raised:
            error = as_cinderbank_error(raised)
            log.warning("%s: %s", error.reason, error.message, exc_info=error is not raised)
            unknown = Condition("Protected", "Unknown", "NotConfirmed", "the Ready condition explains why")
            self._write(
                raw, ClusterBackupBankStatus(), [*error_conditions(error), accepted_condition(raw, error), unknown]
            )
            return min(context.retry_seconds, 5 * self._wake_seconds) if is_deleting else context.retry_seconds
        self._failing.discard(key)
        return 0.0 if is_repeated_soon else context.retry_seconds

    def _serve(self, key: Key, raw: Raw, spec: ClusterBackupBankSpec) -> bool:
        """Update all namespaces and the status. Return True if the prefix has only just been accepted."""
        policy = _valid_default_policy(key, spec)
        stored, store_error = self._list_stored_banks(spec)
        accepted = accepted_condition(raw, store_error)
        namespaces = self._read_namespaces(spec, stored)
        self._absent[key] = set(stored) - namespaces.keys()
        self._record_owners(key, spec, stored, namespaces)

        # A new BackupBank is refused until the stored status has the condition Accepted. So the first reconciliation
        # only stores that condition, and the next one creates the children.
        was_accepted = bool(AnyKind(raw).holds("Accepted"))
        is_newly_accepted = accepted.status == "True" and not was_accepted
        banks, problems = self._update_namespaces(key.name, spec, policy, namespaces, may_create=was_accepted)
        selected = {name for name, state in namespaces.items() if state.is_selected}
        self._selected[key] = selected
        status = _status_of_banks(banks, problems, unserved=[name for name in stored if name not in selected])

        # Ready names the most basic failure. None of them stops the report on the PVCs, which matters most then.
        cloud_error = self._check_cloud(spec)
        attached: Collection[VolumeId] = ()
        if any(each.is_suspended for each in namespaces.values()):
            attached, listing_error = self._find_attached(spec)
            cloud_error = cloud_error or listing_error
        invalid_selector = selector_error(spec)
        failure = store_error or cloud_error or invalid_selector or banks_error(banks, is_new=is_newly_accepted)
        ready = error_conditions(failure) if failure else ready_conditions("Validated", _headline(status, problems))
        conditions = [*ready, accepted]

        verdicts: dict[str, NamespaceVerdicts] = {}
        if self._makes_backups(key.name, spec):
            verdicts = self._judge_namespaces(raw, policy, namespaces, attached)
            status, protected = with_overview(status, verdicts)
            conditions.append(with_selector_error(protected, invalid_selector))
        self._report_to_namespaces(key.name, namespaces, verdicts)
        self._write(raw, status, conditions)
        return is_newly_accepted

    def _judge_namespaces(
        self,
        raw: Raw,
        policy: VolumeBackupPolicySpec | None,
        namespaces: Mapping[str, NamespaceState],
        attached: Collection[VolumeId],
    ) -> dict[str, NamespaceVerdicts]:
        metadata = AnyKind(raw).metadata
        since = metadata.creation_timestamp or self._context.clock.now()
        required = Requirements(metadata.name, policy, since)
        return {name: judge_namespace(self._context, required, state, attached) for name, state in namespaces.items()}

    def _list_stored_banks(self, spec: ClusterBackupBankSpec) -> tuple[list[str], CinderbankError | None]:
        """Return the names of the banks under the prefix, or none and the error."""
        try:
            store = self._context.banks.open(self._secrets_namespace, spec.bank, None).store
            return list_namespace_banks(store), None
        except CinderbankError as error:
            return [], error

    def _read_namespaces(self, spec: ClusterBackupBankSpec, stored: Collection[str]) -> dict[str, NamespaceState]:
        began_at = self._context.clock.now()
        namespaces = read_namespaces(self._context, spec)
        busy_seconds = (self._context.clock.now() - began_at).total_seconds()
        self._wake_seconds = max(WAKE_SECONDS, busy_seconds / MAX_BUSY_SHARE)
        for name in namespaces.keys() & stored:
            namespaces[name].is_stored = True
        return namespaces

    def _record_owners(
        self, key: Key, spec: ClusterBackupBankSpec, stored: Collection[str], namespaces: Mapping[str, NamespaceState]
    ) -> None:
        """Look once at each bank whose namespace is not served. A failure is only logged, and tried again."""
        looked_at = self._looked_at.setdefault(key, set())
        served = {name for name, state in namespaces.items() if state.is_selected}
        if not (new := set(stored) - served - looked_at):
            return
        try:
            store = self._context.banks.open(self._secrets_namespace, spec.bank, None).store
            record_unserved_owners(self._context.cluster_access.grants, store, spec.bank.site, new, namespaces)
        except CinderbankError as error:
            log.warning("the owners of the banks without a namespace were not recorded: %s", error.message)
        else:
            looked_at |= new

    def _update_namespaces(
        self,
        name: str,
        spec: ClusterBackupBankSpec,
        policy: VolumeBackupPolicySpec | None,
        namespaces: Mapping[str, NamespaceState],
        *,
        may_create: bool,
    ) -> tuple[list[AnyKind], list[NamespaceProblem]]:
        """Maintain the children of every namespace. Return the BackupBanks, and the problems with the worst first."""
        banks: list[AnyKind] = []
        problems: list[NamespaceProblem] = []
        for namespace, state in sorted(namespaces.items()):
            try:
                if not state.is_selected:
                    self._release(namespace, name, state)
                elif may_create and needs_children(name, spec, state):
                    self._update_children(namespace, name, spec, policy, state)
                    bank = AnyKind(state.banks.get(name))
                    banks.append(bank)
                    # The policy of a read-only bank only populates PVCs, and is never Ready.
                    require_working(bank, AnyKind(None if is_read_only(spec.bank) else state.policies.get(name)))
            except CinderbankError as error:
                problems.append(_problem(namespace, error.reason, error.message))
        for bank in banks:
            if divergence := BackupBank(bank.raw).status.divergence:
                problems.append(
                    _problem(bank.metadata.namespace, DIVERGED, summarize_divergence(divergence, maximum=1))
                )
        # These come last, because the default policy makes up for them, and the list may be cut.
        for namespace, state in sorted(namespaces.items()):
            on_time = AnyKind(state.policies.get(name)).condition(TEAM_POLICIES_ON_TIME)
            if state.is_selected and on_time.status == "False":
                problems.append(_problem(namespace, on_time.reason, on_time.message))
        return banks, problems

    def _makes_backups(self, name: str, spec: ClusterBackupBankSpec) -> bool:
        """Return False for a ClusterBackupBank that is read-only, or that only receives copies."""
        copy_targets = [each.spec.bank.copy_to for each in [*self._parents.values()]]
        receives_copies = any(each is not None and each.name == name for each in copy_targets)
        return not is_read_only(spec.bank) and (spec.policy is not None or not receives_copies)

    def _report_to_namespaces(
        self, name: str, namespaces: Mapping[str, NamespaceState], verdicts: Mapping[str, NamespaceVerdicts]
    ) -> None:
        """Have each BackupBank show the verdicts on its namespace, because a team cannot read this status."""
        for namespace, state in namespaces.items():
            bank = state.banks.get(name)
            if bank is None or not is_child(bank):
                continue
            report = verdicts[namespace].to_status() if namespace in verdicts else None
            key = key_of(bank)
            self._context.protection_reports.put(key, report)
            if (bank.get("status") or {}).get("protection") != (report and report.dump()):
                self._wake(key, 0.0)

    def _update_children(
        self,
        namespace: str,
        name: str,
        spec: ClusterBackupBankSpec,
        policy: VolumeBackupPolicySpec | None,
        state: NamespaceState,
    ) -> None:
        api = self._context.api
        key = Key(BACKUP_BANK, namespace, name, "")
        try:
            state.banks[name] = ensure_child(api, key, spec.bank_for(name, namespace), state.banks.get(name), {})
            if policy is None:
                delete_child(api, state.policies.get(name))
            else:
                state.policies[name] = ensure_policy(
                    api, namespace, name, policy, state.policies.get(name), is_stored=state.is_stored
                )
        except Conflict:
            self.wake_all()

    def _release(self, namespace: str, name: str, state: NamespaceState) -> None:
        """Delete the policy of a namespace that leaves, and then its BackupBank. Raises while runs need the bank."""
        context = self._context
        bank = state.banks.get(name)
        delete_child(context.api, state.policies.get(name))
        if bank is None or not is_child(bank):
            return
        if "selection" in (bank.get("status") or {}):
            self._wake(key_of(bank), 0.0)  # its own reconciliation ends its garbage collection
        keys = context.inventory.keys()
        for key in keys:
            if key.namespace == namespace and self._needs_bank_to_clean_up(key):
                message = f"waiting until {key.kind} {namespace}/{key.name} has cleaned up; spec.cancel ends it"
                raise Unavailable(message, reason="CleaningUp")
        # Only the object goes. Its backups stay under the prefix, where the namespace finds them if it returns.
        delete_child(context.api, bank)

    def _needs_bank_to_clean_up(self, key: Key) -> bool:
        """Return True for an unfinished run that has begun a step or a rollback with the cluster's credentials."""
        if key.kind not in (VOLUME_BACKUP, VOLUME_RESTORE) or self._context.inventory.is_finished(key):
            return False
        run = find_object(self._context.api, key) or {}
        credentials = run.get("spec", {}).get("cloudCredentialsRef", {})
        status = run.get("status") or {}
        has_begun = status.get("intents") or status.get("swap")
        return bool(credentials.get("clusterBank") and has_begun)

    def _finalize(self, key: Key, raw: Raw, spec: ClusterBackupBankSpec) -> None:
        waits = []
        for name, state in read_namespaces(self._context, spec).items():
            try:
                self._release(name, key.name, state)
            except CinderbankError as error:
                waits.append(error.message)
        if waits:
            raise Unavailable(format_names(waits, ". ", maximum=3), reason="CleaningUp")
        remove_finalizer(self._context.api, raw)

    def _check_cloud(self, spec: ClusterBackupBankSpec) -> CinderbankError | None:
        """Return why the cluster's cloud cannot be used."""
        context = self._context
        reference = spec.cloud_credentials_ref
        try:
            cloud = context.clouds.open(self._secrets_namespace, reference.secret_name, reference.cloud_name)
            cloud.cinder.volume_types()  # a cached connection proves nothing
        except CinderbankError as error:
            return error
        if problem := csi_trust_problem(cloud, context.csi_auth_urls):
            return InvalidSpec(f"no PVC can be restored: {problem}", reason="ClaimsNotAllowed")
        return None

    def _find_attached(self, spec: ClusterBackupBankSpec) -> tuple[Collection[VolumeId], CinderbankError | None]:
        """Return the attached volumes of the cluster's project, or none and the error."""
        reference = spec.cloud_credentials_ref

        def read(last: object) -> frozenset[VolumeId]:
            return frozenset(each.id for each in cloud.cinder.volumes() if each.is_attached)

        try:
            cloud = self._context.clouds.open(self._secrets_namespace, reference.secret_name, reference.cloud_name)
            return self._attached.get(cloud.origin, read), None
        except CinderbankError as error:
            return (), error

    def _write(self, raw: Raw, status: ClusterBackupBankStatus, conditions: Collection[Condition]) -> None:
        now = self._context.clock.now().replace(microsecond=0)
        checked_at = ClusterBackupBank(raw).status.last_check_time
        is_recent = checked_at is not None and checked_at <= now < checked_at + CHECK_TIME_INTERVAL
        changes = {
            "observed_generation": raw["metadata"].get("generation", 0),
            "conditions": status_conditions(raw, conditions, self._context.clock.now()),
            "secrets_namespace": self._secrets_namespace,
            "max_concurrent_transfers": self._context.transfer_slots,
            "cloud_requests_per_second": int(self._context.cloud_requests_per_second),
            "last_check_time": checked_at if is_recent else now,
        }
        self._context.writer.write_if_worth_it(raw, status.model_copy(update=changes).dump())

    @property
    def _secrets_namespace(self) -> str:
        return self._context.cluster_access.secrets_namespace


def _valid_default_policy(key: Key, spec: ClusterBackupBankSpec) -> VolumeBackupPolicySpec | None:
    """Return the spec of the default policy, if there is one. Raises InvalidSpec."""
    policy = spec.policy_for(key.name)
    if policy is not None:
        with prefix_errors("spec.policy"):
            policy.to_objective(key.uid)
            policy.retention.to_domain()
    return policy


def _problem(namespace: str, reason: str, message: str) -> NamespaceProblem:
    return NamespaceProblem(namespace=namespace, reason=reason, message=truncate_text(message, 500))


def _status_of_banks(
    banks: Collection[AnyKind], problems: Sequence[NamespaceProblem], unserved: Sequence[str]
) -> ClusterBackupBankStatus:
    return ClusterBackupBankStatus(
        namespaces=len([each for each in banks if each.holds("Ready")]),
        problems=tuple(problems[:MAX_PROBLEMS]) or None,
        unserved_banks=tuple(unserved[:MAX_UNSERVED_BANKS]) or None,
    )


def _headline(status: ClusterBackupBankStatus, problems: Sequence[NamespaceProblem]) -> str:
    headline = f"the object store and the cloud work; namespaces with a bank: {status.namespaces}"
    if not problems:
        return headline
    return f"{headline}; with a problem: {format_names(sorted({each.namespace for each in problems}), maximum=5)}"
