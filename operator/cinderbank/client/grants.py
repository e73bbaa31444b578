"""Grants a namespace the backups of earlier namespaces of its name, as an administrator. Raises CinderbankError."""

import time
from collections.abc import Callable, Collection

from cinderbank.api.view import AnyKind, BackupBank
from cinderbank.api.visibility_status import VisibilityStatus
from cinderbank.client.catalog.sync import request_sync, sync_and_wait
from cinderbank.client.cluster import Cluster, title
from cinderbank.errors import Forbidden, InvalidSpec, Unavailable
from cinderbank.kube.namespace_grants import NamespaceGrants
from cinderbank.kube.objects import BACKUP_BANK, Raw
from cinderbank.kube.paths import namespace_path
from cinderbank.ports.visibility import NOT_GRANTED

TIMEOUT_SECONDS = 120.0


def read_visibility(bank: Raw | None) -> VisibilityStatus | None:
    """Return status.visibility of a BackupBank. None if its namespace sees all backups."""
    found = ((bank or {}).get("status") or {}).get("visibility")
    return None if found is None else VisibilityStatus.read(found, "status.visibility")


def needs_grant(bank: Raw | None) -> bool:
    visibility = read_visibility(bank)
    return visibility is not None and visibility.needs_grant


def successor_uids(bank: Raw | None) -> set[str]:
    """Return the new owners whose predecessors are hidden from the namespace of a BackupBank."""
    visibility = read_visibility(bank)
    return {each.namespace_uid for each in visibility.successions} if visibility else set()


def wait_until_validated(cluster: Cluster, bank: Raw) -> Raw:
    """Return a BackupBank once its status says what is hidden, or why it cannot."""

    def has_verdict(found: Raw) -> bool:
        return bool(BackupBank(found).status.bank_id) or AnyKind(found).condition("Ready").status == "False"

    return _wait_for(cluster, bank, has_verdict, "validated it")


def grant(cluster: Cluster, bank: Raw, kept: Collection[str], *, dry_run: bool = False) -> None:
    """Grant the earlier backups to the Namespace whose BackupBank has status.visibility, and wait until its catalog
    shows them. For `kept`, see `Grant`. A dry run only tests the permission, and raises Forbidden for a team."""
    visibility = read_visibility(bank)
    assert visibility is not None
    uid = visibility.namespace_uid
    try:
        _, home = cluster.cluster_bank(BackupBank(bank).metadata.name)
        if AnyKind(cluster.api.get(namespace_path(cluster.namespace))).metadata.uid != uid:
            raise InvalidSpec(f"namespace {cluster.namespace} was deleted meanwhile, so nothing is granted")
        NamespaceGrants(cluster.api, home.namespace).grant(cluster.namespace, uid, kept, dry_run=dry_run)
    except Forbidden as error:
        message = (
            f"only an administrator can grant namespace {cluster.namespace} the backups of an earlier namespace of its"
            f" name, because that creates a ConfigMap in the operator's namespace: {error.message}"
        )
        raise Forbidden(message, reason=NOT_GRANTED) from error
    if not dry_run:
        wait_until_granted(cluster, bank, kept)


def wait_until_granted(cluster: Cluster, bank: Raw, kept: Collection[str]) -> None:
    """Have the operator apply a new grant to all banks of the namespace, and wait for `bank`."""
    for each in cluster.all(BACKUP_BANK):
        if read_visibility(each):
            request_sync(cluster, each)

    def is_granted(found: Raw) -> bool:
        return not needs_grant(found) and successor_uids(found) <= set(kept)

    bank = _wait_for(cluster, bank, is_granted, "applied the grant, which is stored")
    sync_and_wait(cluster, bank)


def _wait_for(cluster: Cluster, bank: Raw, is_done: Callable[[Raw], bool], what: str) -> Raw:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not is_done(bank):
        if cluster.outages.is_past(deadline):
            message = f"{title(bank)}: the operator has not {what}; run this command again when the bank is Ready"
            raise Unavailable(message, reason="BankNotReady")
        cluster.pause()
        bank = cluster.again(bank)
    return bank
