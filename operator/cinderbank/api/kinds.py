"""Lists our kinds of custom resources."""

from cinderbank.api.backup_bank import BACKUP_BANK
from cinderbank.api.bank_check import BANK_CHECK
from cinderbank.api.cluster_backup_bank import CLUSTER_BACKUP_BANK
from cinderbank.api.recovery_point import RECOVERY_POINT
from cinderbank.api.volume_backup import VOLUME_BACKUP
from cinderbank.api.volume_backup_policy import VOLUME_BACKUP_POLICY
from cinderbank.api.volume_restore import VOLUME_RESTORE
from cinderbank.api.volume_standby import VOLUME_STANDBY
from cinderbank.model import Resource

RESOURCES: tuple[Resource, ...] = (
    BACKUP_BANK,
    VOLUME_BACKUP,
    VOLUME_RESTORE,
    BANK_CHECK,
    VOLUME_BACKUP_POLICY,
    RECOVERY_POINT,
    VOLUME_STANDBY,
)
"""The namespaced kinds, in the order of the reference and of listings: the objects that a policy creates precede the policy."""
ALL_RESOURCES = (*RESOURCES, CLUSTER_BACKUP_BANK)
PLURALS = {resource.kind: resource.plural for resource in RESOURCES}
