"""Keeps status.counts of a BackupBank current between its validations, without a request for an idle bank.

The backups are counted again when the VolumeBackups of the bank have changed (`BackupCounter`), and when a catalog sync
finds other backups than were counted. The sync notices what copies, other sites and the CLI have done.
"""

import logging
import math
from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.bank_status import BackupBankStatus, CountsStatus
from cinderbank.controllers.bank.size import without_outgrown_size
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import CinderbankError
from cinderbank.facts import BackupCount
from cinderbank.kube.objects import VOLUME_BACKUP, Key, Raw
from cinderbank.model import seconds_until
from cinderbank.text.size_format import format_binary_size

log = logging.getLogger(__name__)

MIN_COUNT_INTERVAL = timedelta(minutes=1)
"""During a run, backups end all the time. A count lists all commit records, so one count covers many of them."""


@dataclass(frozen=True, slots=True)
class _VolumeBackups:
    """The VolumeBackups of a bank. A deletion makes one unfinished again, and removes it when the bank has done it."""

    committed: frozenset[Key] = frozenset()
    unfinished: frozenset[Key] = frozenset()


class BackupCounter:
    """Counts the backups of a bank when its VolumeBackups have changed, and once after a start of the operator."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._counted: dict[Key, _VolumeBackups] = {}
        self._tried_at: dict[Key, datetime] = {}

    def forget(self, key: Key) -> None:
        self._counted.pop(key, None)
        self._tried_at.pop(key, None)

    def due_seconds(self, key: Key) -> float:
        """Return the seconds until the next count; infinity if no VolumeBackup has changed since the last."""
        if self._volume_backups(key) == self._counted.get(key, _VolumeBackups()):
            return math.inf
        tried_at = self._tried_at.get(key)
        if tried_at is None:
            return 0.0
        return seconds_until(tried_at + MIN_COUNT_INTERVAL, self._context.clock.now(), MIN_COUNT_INTERVAL)

    def count(self, key: Key, raw: Raw, spec: BackupBankSpec, status: BackupBankStatus) -> None:
        """Count, and write the status (which may raise). If the bank does not answer, the count stays due."""
        # Read before the bank is listed, so that a backup which ends in between causes another count.
        backups = self._volume_backups(key)
        try:
            after = self.recount(key, spec, status)
        except CinderbankError as error:
            log.warning("the backups of the bank were not counted: %s", error.message)
            self._context.metrics.error(error.reason)
            return
        finally:
            self._tried_at[key] = self._context.clock.now()
        self._context.writer.write_if_worth_it(raw, after.dump())
        self._counted[key] = backups

    def recount(self, key: Key, spec: BackupBankSpec, status: BackupBankStatus) -> BackupBankStatus:
        """Return the status with the backups that the bank has now. Raises CinderbankError if it cannot be listed."""
        opened = self._context.open_bank(key.namespace, key.name)
        namespace = self._context.secrets_namespace(key.namespace, key.name, spec, status.bank_id)
        found = self._context.banks.count_backups(namespace, spec, opened.bank)
        return with_counts(status, found.all_sites, found.our_site)

    def _volume_backups(self, bank: Key) -> _VolumeBackups:
        inventory = self._context.inventory
        unfinished = frozenset(key for key in inventory.waiting_for(bank) if key.kind == VOLUME_BACKUP)
        return _VolumeBackups(frozenset(inventory.committed_to(bank)), unfinished)


def with_counts(status: BackupBankStatus, all_sites: BackupCount, our_site: BackupCount) -> BackupBankStatus:
    changes = {
        "counts": _counts_status(all_sites, status.counts),
        "site_counts": _counts_status(our_site, status.site_counts),
    }
    return without_outgrown_size(status.model_copy(update=changes))


def _counts_status(found: BackupCount, before: CountsStatus | None) -> CountsStatus:
    """Build the counts for the status. Keep the previous stored size until this operator process has measured it."""
    stored = found.stored_bytes
    if stored is None and before is not None:
        stored = before.stored_bytes
    return CountsStatus(
        backups=found.backups,
        stored_bytes=stored,
        stored=None if stored is None else format_binary_size(stored),
        newest_backup_id=found.newest,
        newest_snapshot_time=found.newest_snapshot_at,
    )
