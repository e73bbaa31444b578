"""Reconciles ClusterBackupBanks: maintains a BackupBank and a policy in each namespace, and reports on all PVCs.

Nothing here deletes a VolumeBackup or writes to a bank.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Mapping

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.bank_status import COPIED
from cinderbank.api.cluster_backup_bank import (
    MAX_LISTED_ENTRIES,
    ClusterBackupBankSpec,
    ClusterBackupBankStatus,
    NamespaceProblem,
    PvcCounts,
    PvcEntry,
)
from cinderbank.api.view import AnyKind, BackupBank, ClusterBackupBank, or_empty, raw_json
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.controllers.cluster_bank.children import delete_child, ensure_child, ensure_policy, is_child
from cinderbank.controllers.cluster_bank.namespaces import (
    NamespaceState,
    active_policies,
    objective_of,
    read_namespaces,
)
from cinderbank.controllers.cluster_bank.protection import summarize_protection, why_not_protected
from cinderbank.controllers.context.clients import Context, status_conditions
from cinderbank.controllers.context.clouds import csi_trust_problem
from cinderbank.errors import CinderbankError, Conflict, InvalidSpec, Unavailable, format_names, prefix_errors
from cinderbank.facts import Condition
from cinderbank.kube.client import find_object
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Key, Raw, key_of
from cinderbank.kube.status_writer import add_finalizer, remove_finalizer
from cinderbank.metrics import Gauges
from cinderbank.model import FINALIZER, truncate_text
from cinderbank.runs.conditions import error_conditions, ready_conditions
from cinderbank.runs.retry import as_cinderbank_error
from cinderbank.stores.namespace_banks import PREFIX_IS_BANK, list_namespace_banks

log = logging.getLogger(__name__)

WAKE_SECONDS = 2.0
MAX_BUSY_SHARE = 0.02
"""A reconciliation lists all PVCs. Changes of other objects may keep it listing for this share of the time."""
MAX_PROBLEMS = 10


class ClusterBankReconciler:
    def __init__(self, context: Context, wake: Callable[[Key, float], None]) -> None:
        self._context, self._wake = context, wake
        self._parents: dict[Key, ClusterBackupBank] = {}
        self._failing: set[Key] = set()
        self._versions: dict[Key, object] = {}
        """What matters of each BackupBank and policy. Most of their status changes trigger no reconciliation."""
        self._wake_seconds = WAKE_SECONDS

    def on_event(self, is_deleted: bool, raw: Raw) -> None:
        """Queue a ClusterBackupBank from its watch, unless only its status has changed."""
        key, after = key_of(raw), ClusterBackupBank(raw)
        before, self._parents[key] = self._parents.get(key), after
        if is_deleted or after.is_deleting or before is None or before.metadata.generation != after.metadata.generation:
            self._wake(key, 0.0)

    def wake_all(self, *event: object) -> None:
        for key in [*self._parents]:
            self._wake(key, self._wake_seconds)

    def see(self, key: Key, raw: Raw) -> None:
        if self._parents and key.kind in (BACKUP_BANK, VOLUME_BACKUP_POLICY):
            found, status = AnyKind(raw), raw.get("status") or {}
            version = found.metadata.generation, found.condition("Ready").reason, status.get("volumesCovered")
            if self._versions.get(key) != version:
                self._versions[key] = version
                self.wake_all()

    def forget(self, key: Key) -> None:
        self._parents.pop(key, None)
        self._failing.discard(key)
        if self._versions.pop(key, None):
            self.wake_all()

    def gauges(self) -> Gauges:
        parents = [*self._parents.items()]
        return {
            "cluster_bank_ready": {
                key.name: bool(it.holds("Ready")) and key not in self._failing for key, it in parents
            },
            "cluster_bank_pvcs": {
                (key.name, state): count
                for key, it in parents
                for state, count in raw_json(or_empty(it.status.pvcs, PvcCounts)).items()
            },
        }

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        """Reconcile once, and return the seconds until the next call. The status shows every error."""
        context, is_deleting = self._context, AnyKind(raw).is_deleting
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
            self._write(raw, ClusterBackupBankStatus(), [*error_conditions(error), _accepted(raw, error), unknown])
            return min(context.retry_seconds, 5 * self._wake_seconds) if is_deleting else context.retry_seconds
        self._failing.discard(key)
        return 0.0 if is_repeated_soon else context.retry_seconds

    def _serve(self, key: Key, raw: Raw, spec: ClusterBackupBankSpec) -> bool:
        """Update all namespaces and the status. Return True if the prefix has only just been accepted."""
        context, stored, store_error = self._context, list[str](), None
        if (policy := spec.policy_for(key.name)) is not None:
            with prefix_errors("spec.policy"):
                objective_of(policy, key.uid)
                policy.retention.to_domain()
        try:
            stored = list_namespace_banks(context.banks.open(self._secrets_namespace, spec.bank, None).store)
        except CinderbankError as error:
            store_error = error
        accepted, began_at = _accepted(raw, store_error), context.clock.now()
        namespaces = read_namespaces(context, spec)
        busy_seconds = (context.clock.now() - began_at).total_seconds()
        self._wake_seconds = max(WAKE_SECONDS, busy_seconds / MAX_BUSY_SHARE)
        # A new BackupBank is refused until the stored status has the condition Accepted.
        is_newly_accepted = accepted.status == "True" and not AnyKind(raw).holds("Accepted")
        may_create = accepted.status == "True" and not is_newly_accepted
        problems, banks = [], []
        for name, state in sorted(namespaces.items()):
            state.is_stored = name in stored
            try:
                if not state.is_selected:
                    self._release(name, key.name, state)
                elif may_create and _needs_children(key.name, spec, state):
                    self._update_children(name, key.name, spec, policy, state)
                    banks.append(bank := AnyKind(state.banks.get(key.name)))
                    _require_working(bank, AnyKind(None if is_read_only(spec.bank) else state.policies.get(key.name)))
            except CinderbankError as error:
                message = truncate_text(error.message, 500)
                problems.append(NamespaceProblem(namespace=name, reason=error.reason, message=message))
        unserved = [name for name in stored if not (name in namespaces and namespaces[name].is_selected)]
        status = ClusterBackupBankStatus(
            namespaces=sum(each.holds("Ready") is True for each in banks),
            problems=tuple(problems[:MAX_PROBLEMS]) or None,
            unserved_banks=tuple(unserved[:1000]) or None,
        )
        failure = store_error or self._cloud_error(spec) or _banks_error(banks, is_new=is_newly_accepted)
        message = f"namespaces served: {status.namespaces}; with an entry in status.problems: {len(problems)}"
        conditions = [*(error_conditions(failure) if failure else ready_conditions("Validated", message)), accepted]
        copies = {it.name for each in [*self._parents.values()] if (it := each.spec.bank.copy_to)}
        if not is_read_only(spec.bank) and (spec.policy or key.name not in copies):
            counts, listed, protected = summarize_protection(self._pvc_entries(raw, spec, namespaces))
            status = status.model_copy(
                update={"pvcs": counts, "not_protected": (*listed[:MAX_LISTED_ENTRIES],) or None}
            )
            conditions.append(protected)
        self._write(raw, status, conditions)
        return is_newly_accepted

    def _update_children(
        self,
        namespace: str,
        name: str,
        spec: ClusterBackupBankSpec,
        policy: VolumeBackupPolicySpec | None,
        state: NamespaceState,
    ) -> None:
        api, key = self._context.api, Key(BACKUP_BANK, namespace, name, "")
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
        context, bank = self._context, state.banks.get(name)
        delete_child(context.api, state.policies.get(name))
        if bank is None or not is_child(bank):
            return
        keys = context.inventory.keys()
        for key in (
            each for each in keys if each.namespace == namespace and each.kind in (VOLUME_BACKUP, VOLUME_RESTORE)
        ):
            run = {} if context.inventory.is_finished(key) else find_object(context.api, key) or {}
            status, credentials = run.get("status") or {}, run.get("spec", {}).get("cloudCredentialsRef", {})
            if credentials.get("clusterBank") and (status.get("intents") or status.get("swap")):
                message = f"waiting until {key.kind} {namespace}/{key.name} has cleaned up; spec.cancel ends it"
                raise Unavailable(message, reason="CleaningUp")
        delete_child(context.api, bank)

    def _finalize(self, key: Key, raw: Raw, spec: ClusterBackupBankSpec) -> None:
        waits = []
        for name, state in read_namespaces(self._context, spec).items():
            try:
                self._release(name, key.name, state)
            except CinderbankError as error:
                waits.append(error.message)
        if waits:
            raise Unavailable(format_names(waits, ". ", most=3), reason="CleaningUp")
        remove_finalizer(self._context.api, raw)

    def _cloud_error(self, spec: ClusterBackupBankSpec) -> CinderbankError | None:
        reference = spec.cloud_credentials_ref
        try:
            cloud = self._context.clouds.open(self._secrets_namespace, reference.secret_name, reference.cloud_name)
            cloud.cinder.volume_types()  # a cached connection proves nothing
        except CinderbankError as error:
            return error
        problem = csi_trust_problem(cloud, self._context.csi_auth_urls)
        return InvalidSpec(f"no PVC can be restored: {problem}", reason="ClaimsNotAllowed") if problem else None

    def _pvc_entries(
        self, raw: Raw, spec: ClusterBackupBankSpec, namespaces: Mapping[str, NamespaceState]
    ) -> list[PvcEntry]:
        metadata, now, entries = AnyKind(raw).metadata, self._context.clock.now(), []
        default = spec.policy_for(metadata.name)
        for name, state in namespaces.items():
            policies = [*active_policies(self._context, state, default)]
            for pvc in state.pvcs:
                reason = why_not_protected(pvc, policies, metadata.creation_timestamp or now, now)
                reason = "NamespaceNotSelected" if reason and not state.is_selected else reason
                entries.append(PvcEntry(namespace=name, name=pvc.name, reason=reason))
        return entries

    def _write(self, raw: Raw, status: ClusterBackupBankStatus, conditions: Collection[Condition]) -> None:
        changes = {
            "observed_generation": raw["metadata"].get("generation", 0),
            "conditions": status_conditions(raw, conditions, self._context.clock.now()),
            "secrets_namespace": self._secrets_namespace,
        }
        self._context.writer.write_if_worth_it(raw, status.model_copy(update=changes).dump())

    @property
    def _secrets_namespace(self) -> str:
        return self._context.cluster_access.secrets_namespace


def _accepted(raw: Raw, error: CinderbankError | None) -> Condition:
    """Return the condition Accepted. Once it is True it stays so, because the prefix cannot be changed."""
    if error is None or AnyKind(raw).holds("Accepted"):
        return Condition("Accepted", "True", "Validated", "each namespace gets its own bank under the prefix")
    return Condition("Accepted", "False" if error.reason == PREFIX_IS_BANK else "Unknown", error.reason, error.message)


def _needs_children(name: str, spec: ClusterBackupBankSpec, state: NamespaceState) -> bool:
    has_child = name in state.banks and is_child(state.banks[name])
    return has_child or state.is_stored or (state.needs_bank and not is_read_only(spec.bank))


def _require_working(*children: AnyKind) -> None:
    for child in children:
        if (ready := child.condition("Ready")).status == "False":
            raise Unavailable(f"{child.raw['kind']}: {ready.message}", reason=ready.reason)
        if (copies := BackupBank(child.raw).status.copies) and copies.reason:
            message = f"the ClusterBackupBank of spec.bank.copyTo gets no copies: {child.condition(COPIED).message}"
            raise Unavailable(message, reason=copies.reason)


def _banks_error(banks: Collection[AnyKind], *, is_new: bool) -> CinderbankError | None:
    """Return why none of the banks works. Only their validation tests writes, the key and Object Lock."""
    if any(each.holds("Ready") for each in banks) or not (banks or is_new):
        return None
    for bank in banks:
        if (ready := bank.condition("Ready")).status == "False":
            error_type = InvalidSpec if bank.holds("Stalled") else Unavailable
            return error_type(f"namespace {bank.metadata.namespace}: {ready.message}", reason=ready.reason)
    return Unavailable("the banks of the namespaces are being validated", reason="BankNotReady")
