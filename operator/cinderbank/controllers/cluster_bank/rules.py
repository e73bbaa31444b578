"""Decides which namespaces get a bank, and whether a ClusterBackupBank is Accepted and Ready. Pure functions."""

from collections.abc import Collection

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.bank_status import COPIED
from cinderbank.api.cluster_backup_bank import ClusterBackupBankSpec
from cinderbank.api.view import AnyKind, BackupBank
from cinderbank.controllers.cluster_bank.children import is_child
from cinderbank.controllers.cluster_bank.namespaces import NamespaceState
from cinderbank.errors import CinderbankError, InvalidSpec, Unavailable
from cinderbank.facts import Condition
from cinderbank.kube.objects import Raw
from cinderbank.stores.namespace_banks import PREFIX_IS_BANK


def accepted_condition(raw: Raw, error: CinderbankError | None) -> Condition:
    """Return the condition Accepted. Once it is True it stays so, because the prefix cannot be changed."""
    if error is None or AnyKind(raw).holds("Accepted"):
        return Condition("Accepted", "True", "Validated", "each namespace gets its own bank under the prefix")
    return Condition("Accepted", "False" if error.reason == PREFIX_IS_BANK else "Unknown", error.reason, error.message)


def needs_children(name: str, spec: ClusterBackupBankSpec, state: NamespaceState) -> bool:
    """Return True if a selected namespace is to have the BackupBank and the default policy."""
    if name in state.banks and is_child(state.banks[name]):
        return True  # they stay after its last PVC is deleted
    if state.is_stored:
        return True  # it may want to restore, for example in a rebuilt cluster
    return state.needs_bank and not is_read_only(spec.bank)


def require_working(*children: AnyKind) -> None:
    """Raise Unavailable with the first problem that a BackupBank or policy reports."""
    for child in children:
        if (ready := child.condition("Ready")).status == "False":
            raise Unavailable(f"{child.raw['kind']}: {ready.message}", reason=ready.reason)
        if (copies := BackupBank(child.raw).status.copies) and copies.reason:
            message = f"the ClusterBackupBank of spec.bank.copyTo gets no copies: {child.condition(COPIED).message}"
            raise Unavailable(message, reason=copies.reason)


def banks_error(banks: Collection[AnyKind], *, is_new: bool) -> CinderbankError | None:
    """Return why none of the banks works. Only their validation tests writes, the key and Object Lock."""
    if any(each.holds("Ready") for each in banks):
        return None
    if not banks and not is_new:
        return None  # no namespace needs a bank yet
    for bank in banks:
        if (ready := bank.condition("Ready")).status == "False":
            error_type = InvalidSpec if bank.holds("Stalled") else Unavailable
            return error_type(f"namespace {bank.metadata.namespace}: {ready.message}", reason=ready.reason)
    return Unavailable("the banks of the namespaces are being validated", reason="BankNotReady")


def with_selector_error(protected: Condition, error: CinderbankError | None) -> Condition:
    """Withdraw Protected=True if a selector is invalid, because the PVCs that it was meant for count as skipped."""
    if error is not None and protected.status == "True":
        return Condition("Protected", "Unknown", error.reason, error.message)
    return protected
