"""Sets a missing bankRef and cloudCredentialsRef to the namespace's only bank, if that belongs to a ClusterBackupBank.

They are written into the spec once, as Kubernetes does with the default StorageClass of a PVC. So a second bank changes
no existing object.
"""

from collections.abc import Callable, Mapping
from datetime import timedelta
from functools import reduce

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.view import EPOCH, AnyKind, BackupBank
from cinderbank.errors import InvalidSpec, Unavailable, format_names
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import (
    BACKUP_BANK,
    BANK_CHECK,
    VOLUME_BACKUP,
    VOLUME_BACKUP_POLICY,
    VOLUME_RESTORE,
    VOLUME_STANDBY,
    Key,
    Raw,
)
from cinderbank.kube.paths import kind_path, object_path
from cinderbank.kube.work_queue import CONFLICT_SECONDS
from cinderbank.ports.clock import Clock
from cinderbank.text.mappings import value_at

FIRST_BANK_TIMEOUT = timedelta(minutes=5)

_PATHS = {
    VOLUME_BACKUP: ("spec.bankRef", "spec.cloudCredentialsRef"),
    VOLUME_STANDBY: ("spec.bankRef", "spec.cloudCredentialsRef"),
    VOLUME_RESTORE: ("spec.source.bank.bankRef", "spec.cloudCredentialsRef"),
    VOLUME_BACKUP_POLICY: ("spec.template.spec.bankRef", "spec.template.spec.cloudCredentialsRef"),
    BANK_CHECK: ("spec.bankRef",),
}


def missing_references(raw: Raw) -> list[str]:
    """Return the paths of the references that an object needs and lacks."""
    paths = _PATHS.get(raw["kind"], ())
    if raw["kind"] == VOLUME_RESTORE and not value_at(raw, "spec.source.bank"):
        paths = paths[1:]
    return [each for each in paths if not value_at(raw, each)]


def set_default_references(
    api: KubeApi, clock: Clock, has_cluster_bank: Callable[[], bool], key: Key, raw: Raw
) -> float | None:
    """Complete the spec, and return the seconds until it is reconciled. Raises InvalidSpec without a single choice,
    and Unavailable while a ClusterBackupBank may still provide one."""
    if "deletionTimestamp" in raw["metadata"]:
        return None
    missing = missing_references(raw)
    paths = _PATHS[key.kind]
    banks = {it.metadata.name: it.spec for it in map(BackupBank, api.list_all(kind_path(BACKUP_BANK, key.namespace)))}
    named = value_at(raw, f"{paths[0]}.name") or value_at(raw, f"{paths[-1]}.clusterBank")
    choices = _candidate_banks(banks, named)
    age = clock.now() - (AnyKind(raw).metadata.creation_timestamp or EPOCH)
    if not choices and has_cluster_bank() and age < FIRST_BANK_TIMEOUT:
        # GitOps applies a policy together with its namespace and its PVCs, moments before they get their bank.
        message = "waiting for the BackupBank that a ClusterBackupBank creates in a selected namespace with a PVC"
        raise Unavailable(message, reason="BankNotReady")
    if len(choices) != 1 or not banks[choices[0]].cluster_bank:
        raise InvalidSpec(
            f"set {' and '.join(missing)}: there is a default only if a ClusterBackupBank provides the namespace's only"
            f" BackupBank, and it has {format_names(sorted(banks)) or 'none'}"
        )
    patch: Raw = {"metadata": {"resourceVersion": raw["metadata"]["resourceVersion"]}}
    for path in missing:
        reference = reduce(lambda part, name: part.setdefault(name, {}), path.split("."), patch)
        reference["name" if path == paths[0] else "clusterBank"] = choices[0]
    api.merge_patch(object_path(key.kind, key.namespace, key.name), patch)
    return CONFLICT_SECONDS


def _candidate_banks(banks: Mapping[str, BackupBankSpec], named: str | None) -> list[str]:
    if named:
        return [name for name in banks if name == named]  # the other reference of the object has chosen
    # A bank that receives copies, or shows a past state, counts only if there is no other.
    copy_targets = {each.copy_to.name for each in banks.values() if each.copy_to}
    primary = [name for name, each in banks.items() if each.at is None and name not in copy_targets]
    return primary or [*banks]
