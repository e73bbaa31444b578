"""Limits how long a team can keep the project's quota in runs that it has blocked itself.

A team may edit, delete or replace the BackupBank of a ClusterBackupBank. A backup, restore or drill that has begun then
waits with its snapshot and its volume. The usual delay limits, which are meant for outages, would let other teams wait for hours.
"""

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.view import BackupBank
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import CinderbankError
from cinderbank.kube.objects import BACKUP_BANK
from cinderbank.kube.paths import object_path
from cinderbank.model import CloudCredentialsRef

TAKEN_BANK_LIMIT_SECONDS = 300
"""The operator repairs such a BackupBank within seconds, unless the team prevents that."""


def is_bank_taken(context: Context, namespace: str, credentials: CloudCredentialsRef, name: str) -> bool:
    """Return True if a run that has begun uses the cluster's cloud, and its BackupBank `name` is no longer the one that
    it began with. False during an outage of the store, and in doubt."""
    if not credentials.cluster_bank:
        return False  # the project and its quota are the team's own
    if not name:
        return False  # an undo has no bank
    try:
        raw = context.api.get(object_path(BACKUP_BANK, namespace, name))
        bank = BackupBank(raw)
        # A run begins only with a validated bank, so one without an ID has been created since.
        if raw is None or bank.is_deleting or not bank.status.bank_id or bank.spec.cluster_bank != name:
            return True
        return not context.cluster_access.is_genuine(namespace, name, BackupBankSpec.read(raw.get("spec"), "spec"))
    except CinderbankError:
        return False
