"""Suspends and resumes the scheduled backups of one namespace. Every function may raise what KubeApi raises.

The switch is an annotation of the Namespace. Only the status of the policies shows that the operator obeys it.
"""

import secrets
import time
from contextlib import suppress

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.bank_status import SYNC_ANNOTATION
from cinderbank.api.suspension import SUSPEND_ANNOTATION, annotated_site, reports_suspension, sites_of
from cinderbank.api.view import BackupBank, VolumeBackupPolicy
from cinderbank.client.cluster import Cluster, title
from cinderbank.errors import CinderbankError, Forbidden, InvalidSpec, SourceGone, Unavailable, format_names
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, VOLUME_BACKUP_POLICY, Raw
from cinderbank.kube.paths import namespace_path

FIELD_MANAGER = "cinderbank-suspend"
"""Flux removes the fields of every manager whose name begins with kubectl, and keeps those of others."""
CONFIRMATION_SECONDS = 60.0


def suspended_site(cluster: Cluster) -> str | None:
    """Return the site that the switch names. It has no effect unless that is the site of this cluster."""
    return annotated_site(cluster.api.get(namespace_path(cluster.namespace)))


def is_suspended_here(cluster: Cluster) -> bool:
    """Return True if the switch is known to name this site. It is for hints, and never raises."""
    with suppress(CinderbankError):
        site = suspended_site(cluster)
        return site is not None and site_to_suspend(cluster, site) == site
    return False


def site_to_suspend(cluster: Cluster, wanted: str | None = None) -> str:
    """Return the site name for which the operator obeys the switch of this namespace. Raises InvalidSpec."""
    namespace = cluster.api.get(namespace_path(cluster.namespace))
    if namespace is None:
        raise SourceGone(f"namespace {cluster.namespace} does not exist")
    sites = sorted(sites_of(namespace, cluster.all_if_served(CLUSTER_BACKUP_BANK), cluster.all(BACKUP_BANK)))
    if not sites:
        message = f"namespace {cluster.namespace} has no writable BackupBank, so there is nothing to suspend"
        raise InvalidSpec(message, reason="BankNotFound")
    matching = [each for each in sites if wanted in (None, each)]
    if len(matching) != 1:
        choices = " or ".join(f"--site {each}" for each in sites)
        raise InvalidSpec(f"name the site as which namespace {cluster.namespace} makes its backups: {choices}")
    return matching[0]


def namespaces_with_backups(cluster: Cluster) -> list[Cluster]:
    """Return the namespaces that have a writable BackupBank. Raises InvalidSpec if there is none."""
    banks = map(BackupBank, cluster.all(BACKUP_BANK, everywhere=True))
    names = {each.metadata.namespace for each in banks if not is_read_only(each.spec)}
    if not names:
        raise InvalidSpec("no namespace has a writable BackupBank", reason="BankNotFound")
    return [Cluster(cluster.api, name) for name in sorted(names)]


def namespaces_with_switch(cluster: Cluster) -> list[Cluster]:
    namespaces = cluster.api.list_all("/api/v1/namespaces")
    return [Cluster(cluster.api, raw["metadata"]["name"]) for raw in namespaces if annotated_site(raw)]


def suspend_backups(cluster: Cluster, site: str, *, dry_run: bool = False) -> None:
    """Set the switch, after which no policy starts a run. Idempotent. `site_to_suspend` returns the `site`.
    A `dry_run` only checks the permission. Raises SourceGone, Forbidden."""
    _set_switch(cluster, site, dry_run=dry_run)


def resume_backups(cluster: Cluster, *, dry_run: bool = False) -> None:
    """Remove the switch, whichever site it names. A trigger that is set afterwards starts a run at once. Idempotent. A
    `dry_run` only checks the permission. Raises SourceGone, Forbidden."""
    _set_switch(cluster, None, dry_run=dry_run)


def wait_for_policies(cluster: Cluster, *, suspended: bool) -> None:
    """Wait until every policy reports that it is `suspended`, or no longer is. A suspended one creates no more
    VolumeBackups, but earlier ones may still run. Raises Unavailable (NotSeen) after `CONFIRMATION_SECONDS`."""
    deadline = time.monotonic() + CONFIRMATION_SECONDS
    while lagging := _lagging_policies(cluster, suspended=suspended):
        if cluster.outages.is_past(deadline):
            raise Unavailable(
                f"the annotation {SUSPEND_ANNOTATION} of namespace {cluster.namespace} is"
                f" {'set' if suspended else 'removed'}, but the operator has not confirmed that for"
                f" {format_names([title(raw) for raw in lagging])}. It must be running, be of version 0.6.0 or later,"
                " and have the permission to get the Namespace",
                reason="NotSeen",
            )
        cluster.pause()


def _set_switch(cluster: Cluster, site: str | None, *, dry_run: bool) -> None:
    query = "dryRun=All" if dry_run else f"fieldManager={FIELD_MANAGER}"
    patch = {"metadata": {"annotations": {SUSPEND_ANNOTATION: site}}}
    try:
        cluster.api.merge_patch(f"{namespace_path(cluster.namespace)}?{query}", patch)
    except Forbidden as error:
        raise Forbidden(
            f"to suspend or resume its backups, you must be allowed to patch the Namespace {cluster.namespace}; ask an"
            f" administrator. {error.message}",
            status_code=error.status_code,
        ) from error
    if not dry_run:
        for policy in _lagging_policies(cluster, suspended=site is not None):
            _request_reconciliation(cluster, policy)


def _lagging_policies(cluster: Cluster, *, suspended: bool) -> list[Raw]:
    policies = [raw for raw in cluster.all(VOLUME_BACKUP_POLICY) if not VolumeBackupPolicy(raw).is_deleting]
    return [raw for raw in policies if reports_suspension(VolumeBackupPolicy(raw)) != suspended]


def _request_reconciliation(cluster: Cluster, policy: Raw) -> None:
    """Most installations may not watch Namespaces. Without this request, only the policy's status is late."""
    patch = {"metadata": {"annotations": {SYNC_ANNOTATION: secrets.token_hex(8)}}}
    with suppress(Forbidden, SourceGone):
        cluster.api.merge_patch(cluster.path(policy), patch)
