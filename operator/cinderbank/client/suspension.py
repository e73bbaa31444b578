"""Suspends and resumes the scheduled backups of one namespace. Every function may raise what KubeApi raises.

The switch is an annotation of the Namespace. Only the status of the policies shows that the operator obeys it.
"""

from __future__ import annotations

import secrets
import time
from contextlib import suppress

from cinderbank.api.bank_status import SYNC_ANNOTATION
from cinderbank.api.suspension import SUSPEND_ANNOTATION, annotated_site, reports_suspension
from cinderbank.api.view import VolumeBackupPolicy
from cinderbank.client.cluster import Cluster, title
from cinderbank.errors import Forbidden, SourceGone, Unavailable, format_names
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, Raw
from cinderbank.kube.paths import namespace_path

FIELD_MANAGER = "cinderbank-suspend"
"""Flux removes the fields of every manager whose name begins with kubectl, and keeps those of others."""
CONFIRMATION_SECONDS = 60.0


def suspended_site(cluster: Cluster) -> str | None:
    """Return the site that the switch names. It has no effect unless that is the site of this cluster."""
    return annotated_site(cluster.api.get(namespace_path(cluster.namespace)))


def suspend_backups(cluster: Cluster, site: str, *, dry_run: bool = False) -> None:
    """Set the switch, after which no policy starts a run. Idempotent. `site` is spec.site of the writable bank, or of
    the ClusterBackupBank if there is one. A `dry_run` only checks the permission. Raises SourceGone, Forbidden."""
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
        if time.monotonic() >= deadline:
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
