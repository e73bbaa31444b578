"""The emergency stop: a namespace deletes from a ClusterBackupBank's bank only while it is selected.

A deletion that was requested outside the selection must not take place later either, although the operator may have been
down from before the namespace left until after it returned. So the BackupBank's status, which no team can write, records
since when the selection is known to be uninterrupted. See docs/adr/0056-deletions-by-teams.md.
"""

from datetime import datetime, timedelta

from cinderbank.api.selection_status import SelectionStatus
from cinderbank.api.view import BackupBank
from cinderbank.controllers.context.clients import Context
from cinderbank.kube.objects import BACKUP_BANK, Key, Raw
from cinderbank.kube.paths import object_path

RECENT_REQUEST_AGE = timedelta(minutes=1)
"""The present selection decides a request that is younger than this, if the operator was running when it was made."""


def is_uninterrupted(earlier: SelectionStatus, later: SelectionStatus) -> bool:
    """Return True if a namespace that was selected at both observations cannot have left in between. That would take
    a change of the namespace, or two of the ClusterBackupBank: one to leave, and one to return."""
    return (
        later.cluster_bank_uid == earlier.cluster_bank_uid
        and later.namespace_version == earlier.namespace_version
        and later.cluster_bank_generation - earlier.cluster_bank_generation in (0, 1)
    )


def read_selection(context: Context, bank: BackupBank) -> SelectionStatus | None:
    """Return the present selection of a BackupBank's namespace, or None if it is not selected. Raises API errors."""
    present = context.cluster_access.find_selection(bank.metadata.name, bank.metadata.namespace)
    stored = (bank.raw.get("status") or {}).get("selection")
    if present is None or stored is None:
        return present
    recorded = SelectionStatus.read(stored, "status.selection")
    if is_uninterrupted(recorded, present):
        return present.model_copy(update={"since_time": recorded.since_time})
    return present


def follow_selection(context: Context, key: Key, raw: Raw) -> Raw:
    """Update status.selection of a BackupBank, and return the object. End the garbage collection of a namespace that
    has left. Raises API errors."""
    bank = BackupBank(raw)
    if not (bank.spec.cluster_bank and bank.status.bank_id):
        return raw  # it has never had the credentials of a ClusterBackupBank
    status = {name: value for name, value in raw["status"].items() if name != "selection"}
    if selection := read_selection(context, bank):
        status["selection"] = selection.dump()
    else:
        # The job would delete the chunks of backups that the team deleted before it was stopped.
        context.collections.forget(key)
    if status == raw["status"]:
        return raw
    return context.writer.write_now(raw, status)


def why_deletion_is_dropped(context: Context, namespace: str, bank_name: str, requested_at: datetime) -> str:
    """Return why a namespace's request to delete a backup must never take effect, as a clause; empty if it may.
    `bank_name` is that of a ClusterBackupBank. Raises API errors."""
    raw = context.api.get(object_path(BACKUP_BANK, namespace, bank_name))
    bank = BackupBank(raw)
    is_served = raw is not None and bank.spec.cluster_bank == bank_name and not bank.is_deleting
    selection = read_selection(context, bank) if is_served else None
    if selection is None:
        return f"ClusterBackupBank {bank_name} does not serve namespace {namespace}"
    if selection.since_time < requested_at:
        return ""
    if _is_recent(context, bank, requested_at):
        return ""  # an unrelated edit of the namespace or the ClusterBackupBank has only just reset the record
    return (
        f"ClusterBackupBank {bank_name} is not known to have selected namespace {namespace} ever since the deletion"
        " was requested"
    )


def _is_recent(context: Context, bank: BackupBank, requested_at: datetime) -> bool:
    """Return True if this operator and this BackupBank existed at the time of the request, which was a moment ago."""
    began = (context.started_at, bank.metadata.creation_timestamp)
    if any(at is None or at >= requested_at for at in began):
        return False
    return context.clock.now() - requested_at < RECENT_REQUEST_AGE
