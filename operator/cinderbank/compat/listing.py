"""Released functions of `bank.catalog` that today's code does not call."""

from collections.abc import Iterator
from datetime import datetime

from cinderbank.bank.catalog.listing import BackupFilter, begun_at, list_dated_keys
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.facts import PointKey


def of_site(store: ObjectStore, site: str, wanted: BackupFilter) -> Iterator[CommitKey]:
    return (key for key, _ in list_dated_keys(store, site, wanted))


def rank(key: PointKey, limit: datetime) -> tuple[bool, str, str, str]:
    """Return a unique sort key: greater is newer, but an id with a time of `limit` or later sorts first."""
    return begun_at(key.backup_id) < limit, key.backup_id, key.site, key.volume_id
