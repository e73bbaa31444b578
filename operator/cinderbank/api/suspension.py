"""The switch that suspends the policies of a namespace at one site, and what a policy reports about it."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.cluster_backup_bank import ClusterBackupBankSpec
from cinderbank.api.view import AnyKind, BackupBank, ClusterBackupBank, VolumeBackupPolicy
from cinderbank.errors import InvalidSpec
from cinderbank.model import GROUP

SUSPEND_ANNOTATION = f"{GROUP}/suspended-site"
"""On a Namespace. It names the site, because Git and Velero bring a Namespace's annotations to other sites too."""

SUSPENDED = "Suspended"
"""The condition of a policy that obeys the annotation. spec.suspend does not set it."""
NAMESPACE_SUSPENDED = "NamespaceSuspended"
SUSPENDED_IN_USE = "SuspendedInUse"


def annotated_site(namespace: Mapping[str, Any] | None) -> str | None:
    """Return the site that the annotation of this Namespace names, which may be another one than this."""
    return AnyKind(namespace).metadata.annotations.get(SUSPEND_ANNOTATION) or None


def sites_of(
    namespace: Mapping[str, Any] | None, parents: Iterable[Mapping[str, Any]], banks: Iterable[Mapping[str, Any]]
) -> set[str]:
    """Return the names that mean this site in a Namespace's annotation, given all ClusterBackupBanks and its own
    BackupBanks. A read-only bank does not count, because it may have the name of the site that it restores from."""
    metadata = AnyKind(namespace).metadata
    of_cluster = set()
    for parent in parents:
        if metadata.name == ClusterBackupBank(parent).status.secrets_namespace:
            continue  # the operator's namespace is never served
        with suppress(InvalidSpec):  # the ClusterBackupBank reports that, and serves no namespace
            spec = ClusterBackupBankSpec.read(parent.get("spec"), "spec")
            if spec.namespace_selector.matches(metadata.labels) and not is_read_only(spec.bank):
                of_cluster.add(spec.bank.site)
    if of_cluster:
        return of_cluster  # with a bank of its own, a team could otherwise activate the annotation of another site
    return {each.spec.site for each in map(BackupBank, banks) if not is_read_only(each.spec)}


def reports_suspension(policy: VolumeBackupPolicy) -> bool:
    """Return True if the operator has confirmed that the policy creates no backups while the annotation stays."""
    return policy.holds(SUSPENDED) is True
