"""What a bank may conclude from a store whose listings can be stale, such as OpenStack Swift.

Each page of such a listing may show each key as it was at any time in the last `MAX_LISTING_LAG`. So it may omit a new
object, show a deleted one, or give an object the time of an earlier write. Reads of single objects must be current.
"""

from dataclasses import replace
from datetime import datetime, timedelta
from enum import StrEnum

from cinderbank.bank.store.interface import ListingRow, ObjectStore, is_older, peek
from cinderbank.errors import Unsupported

MAX_LISTING_LAG = timedelta(days=7)
"""Swift's default `reclaim_age`. A replica that was away for longer must not rejoin its cluster."""
MAX_PLANNING_TIME = timedelta(days=1)
"""How long a garbage collection may take from reading the store's clock to its first deletion."""
SETTLING_TIME = MAX_LISTING_LAG + MAX_PLANNING_TIME
"""An object of this age is *settled*: every listing shows it, also those of a garbage collection that still plans."""

CONFIRMATION_HINT = (
    "If the store's administrator confirms that all replicas are current, add --listings-are-current to the command,"
    " or set spec.s3.listingConsistency: Strong in the BackupBank until this is done (docs/stores.md)"
)


class ListingConsistency(StrEnum):
    EVENTUAL = "Eventual"
    STRONG = "Strong"


def require_current_listings(store: ObjectStore, risk: str) -> None:
    """Raise Unsupported (BankNotConsistent) if listings can be stale. `risk` says what is refused, and why."""
    if store.has_stale_listings():
        raise Unsupported(describe_refusal(store, risk), reason="BankNotConsistent")


def describe_refusal(store: ObjectStore, risk: str) -> str:
    return f"listings of the store at {store.where()} can be stale, so {risk}. {CONFIRMATION_HINT}"


def confirm_row(store: ObjectStore, row: ListingRow) -> ListingRow | None:
    """Read a listed object. Return its row with the time of its last write, or None if it has been deleted."""
    found = peek(store, row, 1)
    if found is None:
        return None
    # A listing has the more precise time, and some stores send none with an object.
    times = [each for each in (row.last_modified, found.last_modified) if each is not None]
    return replace(row, last_modified=max(times, default=None))


def is_settled_or_absent(store: ObjectStore, key: str, now: datetime) -> bool:
    """Return False if the object exists, and a listing may still omit it."""
    listed = next((row for row in store.list_keys(key) if row.key == key), None)
    if listed is None:
        return store.head(key) is None
    confirmed = confirm_row(store, listed)
    return confirmed is None or is_older(confirmed.last_modified, SETTLING_TIME, now)
