"""Asks the operator to sync the catalog of a bank now, so that a plan does not rest on an old list of backups. The
request is an annotation that the BackupBank's status repeats, so it needs no bank access and no common clock."""

import secrets
import time
from typing import NamedTuple

from cinderbank.api.bank_status import SYNC_ANNOTATION, CatalogStatus
from cinderbank.api.view import BackupBank, or_empty
from cinderbank.bank.catalog.selector import NOT_ALL_SEARCHED
from cinderbank.client.cluster import Cluster, title
from cinderbank.errors import CinderbankError, StoreFull
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import Raw
from cinderbank.text.time_format import format_time

SYNC_TIMEOUT_SECONDS = 60.0


class CatalogSyncResult(NamedTuple):
    bank: Raw
    warnings: tuple[RunWarning, ...] = ()
    """Why the catalog is not current."""
    reason: str = ""
    """The reason of that in the BackupBank's status, if it has one."""


def can_request_sync(bank: Raw) -> bool:
    """Return False if the catalog is suspended or was never synced, or if the operator is of an earlier release."""
    return _catalog_status(bank).observed_request is not None and not BackupBank(bank).spec.catalog.suspend


def request_sync(cluster: Cluster, bank: Raw) -> Raw:
    """Annotate the BackupBank to request a catalog sync, without waiting for it. Raises what KubeApi raises."""
    metadata = {"uid": bank["metadata"]["uid"], "annotations": {SYNC_ANNOTATION: secrets.token_hex(8)}}
    return cluster.api.merge_patch(cluster.path(bank), {"metadata": metadata})


def sync_and_wait(cluster: Cluster, bank: Raw) -> CatalogSyncResult:
    """Wait for a catalog sync that begins after this call, if one can be requested. A failure is only a warning: it
    must not prevent a restore. A command that waits out outages first does that."""
    result = _sync_once(cluster, bank)
    since = time.monotonic()
    outages = cluster.outages
    while outages.is_outage(result.reason) and outages.pause(result.reason, result.warnings[0].message, since):
        result = _sync_once(cluster, result.bank)
    return result


def _sync_once(cluster: Cluster, bank: Raw) -> CatalogSyncResult:
    if not can_request_sync(bank):
        return CatalogSyncResult(bank)
    deadline, requests = time.monotonic() + SYNC_TIMEOUT_SECONDS, set[str]()
    try:
        bank = request_sync(cluster, bank)
        while not cluster.outages.is_past(deadline):
            found, catalog = BackupBank(bank), _catalog_status(bank)
            if request := found.metadata.annotations.get(SYNC_ANNOTATION):
                requests.add(request)  # a later request of another user is as good as ours
            if catalog.observed_request in requests and (catalog.reason or not catalog.pending):
                if catalog.reason:
                    return _outdated_result(bank, catalog.reason, catalog.reason)
                return CatalogSyncResult(bank)
            ready = found.condition("Ready")
            if ready.status == "False" and ready.reason != StoreFull.default_reason:
                return _outdated_result(bank, f"the bank is not Ready ({ready.reason})", ready.reason)
            cluster.pause()
            bank = cluster.again(bank)
    except CinderbankError as error:
        return _outdated_result(bank, error.message[:300])
    return _outdated_result(bank, f"the operator has not finished within {SYNC_TIMEOUT_SECONDS:.0f} seconds")


def _catalog_status(bank: Raw) -> CatalogStatus:
    return or_empty(BackupBank(bank).status.catalog, CatalogStatus)


def _outdated_result(bank: Raw, cause: str, reason: str = "") -> CatalogSyncResult:
    at = _catalog_status(bank).last_sync_time
    since = f" made after {format_time(at)}" if at else ""
    message = f"the catalog of {title(bank)} may lack backups{since}, because it could not be synced now: {cause}"
    return CatalogSyncResult(bank, (RunWarning(NOT_ALL_SEARCHED, message),), reason)
