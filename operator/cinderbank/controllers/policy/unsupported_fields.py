"""What a policy reports if it has template.spec.copies or spec.verify. It makes its backups in either case."""

from cinderbank.api.unsupported_fields import COPIES_NOT_SUPPORTED, VERIFY_NOT_SUPPORTED
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.errors import InvalidSpec

_NO_COPIES = (
    "spec.template.spec.copies is not supported, so this policy makes backups, but no copies, and deletes nothing;"
    " existing copies stay. Set spec.copyTo of the BackupBank, and remove spec.template.spec.copies (docs/copies.md)"
)
_NO_CHECKS = (
    "spec.verify is not supported, so this policy starts no BankChecks. Set spec.maintenance.check of each BackupBank,"
    " and remove spec.verify (docs/verification.md)"
)


def deletion_refusal(spec: VolumeBackupPolicySpec) -> InvalidSpec | None:
    """Return why the policy must delete nothing: its rules rely on a copy of each new backup, and none is made."""
    if spec.template.spec.copies:
        return InvalidSpec(_NO_COPIES, reason=COPIES_NOT_SUPPORTED)
    return None


def unsupported_fields_error(spec: VolumeBackupPolicySpec) -> InvalidSpec | None:
    """Return why the policy is not Ready, with the successor of each such field."""
    if spec.template.spec.copies and spec.verify:
        return InvalidSpec(f"{_NO_COPIES}. {_NO_CHECKS}", reason=COPIES_NOT_SUPPORTED)
    if spec.verify:
        return InvalidSpec(_NO_CHECKS, reason=VERIFY_NOT_SUPPORTED)
    return deletion_refusal(spec)
