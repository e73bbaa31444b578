"""Names the newest damage reports in one object with a fixed key, for a store whose listings can be stale.

Otherwise known damage would be ignored for up to a week: new backups would reuse a damaged chunk, and retention would
delete the last good backup. The list is only a hint. If it is lost, or two writers replace it at the same moment, a
report counts once it is listed.
"""

import logging

from cinderbank.bank import layout
from cinderbank.bank.format.records import Fields, to_json
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import MAX_CONTROL_BYTES, ObjectStore
from cinderbank.errors import DataCorrupt, Forbidden, StoreFull, Unsupported

log = logging.getLogger(__name__)

_NAME = "cinderbank-recent-scrubs"
_MAX_REPORTS = 64


def read_recent(store: ObjectStore) -> list[str]:
    """Return the keys of the reports that a listing may omit. Some may have been deleted since."""
    if not store.has_stale_listings():
        return []
    name = layout.recent_scrubs()
    try:
        body = store.get(name, MAX_CONTROL_BYTES)
        keys = () if body is None else Fields.parse(body, name, _NAME).texts("reports", _MAX_REPORTS)
    except (DataCorrupt, Unsupported) as error:
        log.warning("the list of recent damage reports is ignored: %s", error.message)
        return []
    return [key for key in keys if layout.parse_scrub(key) is not None]


def add_recent(store: ObjectStore, key: str) -> None:
    """Add a report that was just written. Idempotent."""
    if not store.has_stale_listings():
        return
    others = [each for each in read_recent(store) if each != key and redundancy.exists(store, each)]
    try:
        store.put(layout.recent_scrubs(), to_json({"reports": [*others, key][-_MAX_REPORTS:]}, _NAME))
    except (Forbidden, StoreFull) as error:
        log.warning("damage report %s counts only once it is listed: %s", key, error.message)
