"""Tells whether an object waits for the operator, and since when. Pure functions."""

from typing import NamedTuple

from cinderbank.api.bank_status import CatalogStatus
from cinderbank.api.view import BackupBank, RecoveryPoint, ResourceView, TaskView, or_empty
from cinderbank.client.advice import is_seen
from cinderbank.client.catalog.sync import can_request_sync
from cinderbank.kube.objects import Raw
from cinderbank.kube.summaries import sync_request_of
from cinderbank.text.time_format import parse_time_or_none


class WriteTimes(NamedTuple):
    """When the API server last saw a change, as Unix times; 0 if unknown."""

    request: float
    """Of the spec or the metadata."""
    status: float


def write_times(raw: Raw) -> WriteTimes:
    request = status = 0.0
    for entry in raw["metadata"].get("managedFields") or ():
        if at := parse_time_or_none(entry.get("time")):
            if entry.get("subresource") == "status":
                status = max(status, at.timestamp())
            else:
                request = max(request, at.timestamp())
    return WriteTimes(request, status)


def awaits_operator(resource: ResourceView) -> bool:
    """Return True if an operator that runs would write the status of this object within seconds."""
    if isinstance(resource, RecoveryPoint) or resource.is_deleting:
        return False
    if isinstance(resource, TaskView):
        return not is_seen(resource)
    if resource.status.observed_generation != resource.metadata.generation:
        return True
    return isinstance(resource, BackupBank) and awaits_sync(resource)


def awaits_sync(bank: BackupBank) -> bool:
    """Return True if somebody has requested a sync of the catalog that has not ended yet."""
    request = sync_request_of(dict(bank.raw))
    if not (request and bank.holds("Ready") and can_request_sync(dict(bank.raw))):
        return False
    return request != or_empty(bank.status.catalog, CatalogStatus).observed_request
