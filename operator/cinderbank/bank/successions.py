"""The markers that tell other clusters that the namespace of a bank has got a new owner."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime

from cinderbank.bank import layout
from cinderbank.bank.bank import MAX_SCAN_SECONDS, StoredBank
from cinderbank.bank.catalog.listing import BackupFilter, list_backup_keys
from cinderbank.bank.format.records import to_json
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import ObjectStore, delete_or_raise
from cinderbank.ports.visibility import Succession, Tenure, Visibility

_MARKER = "cinderbank-successor"


def list_successions(bank: StoredBank) -> list[Succession]:
    """Return the successions of all sites. Sends LISTs only."""
    store = bank.within(MAX_SCAN_SECONDS)
    return [each for site in state.list_sites(store) for each in _list_of_site(store, site)]


def _list_of_site(store: ObjectStore, site: str) -> Iterator[Succession]:
    for row in store.list_keys(layout.successors_prefix(site)):
        if found := layout.parse_successor(row.key):
            yield Succession(site, *found)


def find_visibility(bank: StoredBank, tenure: Tenure, stored: list[Succession]) -> Visibility | None:
    """Return what a Namespace may see of a bank with the successions `stored`; None if it may see everything."""
    # Its own marker is a proof too, because the cluster loses its records with the operator's namespace.
    is_successor = tenure.has_predecessor or any(each.namespace_uid == tenure.namespace_uid for each in stored)
    needs_grant = is_successor and not tenure.grants
    store = bank.within(MAX_SCAN_SECONDS)
    last_of_site: dict[str, Succession] = {}
    later_owners = []
    for each in sorted(stored, key=lambda each: each.since):
        if tenure.is_lifted(each):
            continue
        if tenure.continues_predecessor_of(each):
            later_owners.append(each.namespace_uid)  # it has recovered a site that the change did not reach
        elif _has_backups(store, bank.site, tenure.created_at, until=each.since):
            # A namespace that made backups before the change continues the earlier owner, for example after a move.
            later_owners.append(each.namespace_uid)
        else:
            last_of_site[each.site] = each
    if needs_grant:
        last_of_site[bank.site] = _succession_of(bank, tenure)
    if not last_of_site and not later_owners:
        return None
    successions = tuple(
        replace(each, has_backups=_has_backups(store, site, each.since)) for site, each in sorted(last_of_site.items())
    )
    return Visibility(
        tenure.namespace, tenure.namespace_uid, tenure.created_at, successions, needs_grant, tuple(later_owners)
    )


def _has_backups(store: ObjectStore, site: str, since: datetime, until: datetime | None = None) -> bool:
    if until is not None and until <= since:
        return False
    return any(list_backup_keys(store, BackupFilter(site, since=since, until=until)))


def _succession_of(bank: StoredBank, tenure: Tenure) -> Succession:
    return Succession(bank.site, tenure.namespace_uid, tenure.created_at)


def update_markers(bank: StoredBank, tenure: Tenure, stored: list[Succession]) -> None:
    """Write the marker of a successor without a grant, and delete those of our site that a grant has lifted.
    Idempotent. Raises what the store raises."""
    own = _succession_of(bank, tenure)
    if tenure.has_predecessor and not tenure.grants and own not in stored:
        bank.store.put(_key_of(own), to_json({}, _MARKER))
    delete_or_raise(bank.store, [_key_of(each) for each in stored if each.site == bank.site and tenure.is_lifted(each)])


def _key_of(succession: Succession) -> str:
    return layout.successor(succession.site, succession.namespace_uid, succession.since)
