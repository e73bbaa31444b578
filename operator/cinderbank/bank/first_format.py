"""Deals with what version 0.1.0 left in a bank, or still writes at a site that is not upgraded.

    objects without a second copy   no loss; maintenance writes the copy            `SingleCopies`, maintenance.second_copies
    tombstones without a cause      deletions without a deletion record             `second_copies`, maintenance.first_format
    proofs                          a difference becomes the report of a drill      `take_over_proofs`

Its JSON objects have no `sum`, which distinguishes them from those of all later releases.
"""

import logging
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from functools import cached_property
from itertools import compress
from uuid import NAMESPACE_URL, uuid5

from cinderbank.bank import layout
from cinderbank.bank.format.records import COMMIT_OK, CommitRecord, has_sum
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.metadata import damage_reports, state
from cinderbank.bank.metadata.inventory import BankInventory
from cinderbank.bank.store.interface import MAX_CONTROL_BYTES, ObjectStore, is_empty, map_parallel
from cinderbank.errors import DataCorrupt, Forbidden, StoreFull, Unsupported

log = logging.getLogger(__name__)


class SingleCopies:
    """Distinguishes a second copy that was never written from one that is lost. Writes nothing. Results are cached, so
    that they stay the same while maintenance writes the copies."""

    def __init__(self, store: ObjectStore) -> None:
        self._store = store
        self._backups: dict[CommitKey, bool] = {}

    def of_backup(self, key: CommitKey) -> bool:
        """Return True when version 0.1.0 committed this backup, and none of its objects has a second copy."""
        if key not in self._backups:
            prefixes = layout.commit_record_prefix(*key.session), layout.backup_prefix(*key)
            self._backups[key] = self._has_old_commit(key) and is_empty(self._store, *map(layout.second_copy, prefixes))
        return self._backups[key]

    def of_object(self, first_copy: bytes) -> bool:
        """Return True if version 0.1.0 wrote this bank.json, key or damage report, and no second copy is expected yet.
        The bank's backups show whether maintenance has run since."""
        return not has_sum(first_copy) and not self._is_bank_upgraded

    def _has_old_commit(self, key: CommitKey) -> bool:
        name = layout.commit_record(*key)
        with suppress(DataCorrupt, Unsupported):
            body = self._store.get(name, MAX_CONTROL_BYTES)
            return body is not None and not has_sum(body) and CommitRecord.parse(body, name).state == COMMIT_OK
        return False

    @cached_property
    def _is_bank_upgraded(self) -> bool:
        """True if backups have second copies, and no backup of version 0.1.0 still lacks them."""
        has_copies = False
        for site in state.list_sites(self._store):
            prefix = layout.folder(site, "seals")
            copied = {layout.first_copy(row.key) for row in self._store.list_keys(layout.second_copy(prefix))}
            has_copies = has_copies or bool(copied)
            for row in self._store.list_keys(prefix):
                key = None if row.key in copied else layout.parse_commit_key(row.key)
                if key is not None and self.of_backup(key) and not state.has_tombstone(self._store, *key.session):
                    return False
        return has_copies


def has_legacy_tombstone(store: ObjectStore, known: BankInventory, session: SessionRef) -> bool:
    """Return True when version 0.1.0 wrote the tombstone of this session. Sends a GET only if one was listed."""
    with suppress(DataCorrupt):
        tombstone = state.read_tombstone(store, *session) if session in known.tombstones else None
        return tombstone is not None and tombstone.cause is None
    return False


def second_copies(store: ObjectStore, known: BankInventory) -> Iterator[str]:
    """Yield the second copies of backups that version 0.1.0 has deleted; they need no deletion record. That version
    ignores them and deletes the tombstone after 30 days, which would bring the backup back."""
    keys = sorted(
        key
        for key in (known.commit_records.keys() | known.parts.keys()) - known.voided
        if key.session in known.tombstones
    )
    for key in compress(keys, map_parallel(lambda key: has_legacy_tombstone(store, known, key.session), keys)):
        yield from (row.key for row in store.list_keys(layout.second_copy(layout.commit_record(*key))))
        if key.backup_id not in known.pinned(known.family_of(key)):
            prefix = layout.second_copy(layout.backup_prefix(*key))
            yield from (row.key for row in store.list_keys(prefix) if layout.is_session_object(prefix, row.key))


def take_over_proofs(store: ObjectStore, known: BankInventory, now: datetime) -> Iterator[str]:
    """Write a damage report for each proof that a drill got other bytes than its backup has. Yields the proofs that may
    then be deleted: these, and those of deleted backups. Sends one LIST for each site. Idempotent."""
    committed = {key.session: key for key in known.commit_records}
    for site in state.list_sites(store):
        for row in store.list_keys(layout.folder(site, "proofs")):
            if (proof := layout.parse_proof(row.key)) is None:
                continue
            backup = SessionRef(*proof[:2])
            if backup in known.tombstones:
                yield row.key
            elif proof[2] == "different" and backup in committed:
                try:
                    damage_reports.report_drill(store, site, str(uuid5(NAMESPACE_URL, row.key)), committed[backup], now)
                except (Forbidden, StoreFull) as error:
                    log.warning("%s cannot be converted to a damage report: %s", row.key, error.message)
                    continue
                yield row.key
