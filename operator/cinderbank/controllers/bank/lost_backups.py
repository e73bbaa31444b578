"""Shows on committed VolumeBackups when their bank has lost them, and when it has them again.

docs/reference/verification.md#lost-backups lists the reasons. The inventory and a listing of the bank may be stale, so
they only choose the backups to look up. A VolumeBackup that agrees with the listing costs no request.
"""

import logging
from collections import deque
from collections.abc import Mapping, Set
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime, timedelta

from cinderbank.api.volume_backup import VolumeBackupStatus
from cinderbank.backup.reconcile import readiness_conditions
from cinderbank.backup.steps import BackupState
from cinderbank.bank import layout
from cinderbank.bank.bank import MAX_SCAN_SECONDS, StoredBank
from cinderbank.bank.catalog import listing
from cinderbank.bank.data.reader import BackupReader, find_chunks
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.metadata import damage_reports, state
from cinderbank.bank.store.interface import ARCHIVED_REASON, DataWithheld
from cinderbank.controllers.bank.recovery_points import (
    MAX_SLICE_BACKUPS,
    MAX_SLICE_SECONDS,
    NEXT_SLICE_SECONDS,
    SYNC_RETRY_DELAY,
)
from cinderbank.controllers.context.clients import Context, status_conditions
from cinderbank.errors import CinderbankError, Conflict, DataCorrupt, InvalidSpec, SourceGone
from cinderbank.facts import BANK_GONE, BackupLoss
from cinderbank.kube.client import find_object
from cinderbank.kube.objects import Key
from cinderbank.model import seconds_until, truncate_text
from cinderbank.runs.conditions import ConditionInputs

log = logging.getLogger(__name__)

GONE, DAMAGED = "BackupGone", "BackupDamaged"
MAX_QUOTED_CHARACTERS = 700


@dataclass(frozen=True, slots=True)
class _CommittedBackup:
    key: Key
    session: SessionRef
    loss_reason: str
    """Empty if the VolumeBackup has no status.loss."""


@dataclass(slots=True)
class _Comparison:
    """One comparison of a bank with its VolumeBackups. It runs in time-limited slices, like the catalog sync."""

    inputs: tuple[int, str, str, int]
    """The BackupBank's generation, why its bank is gone, the sync request, and the number of runs that have met damage
    in it. A change starts a new comparison."""
    next_at: datetime
    pending: deque[_CommittedBackup] = field(default_factory=deque)
    damaged: Set[SessionRef] = frozenset()


class LossDetector:
    """Compares each bank with its VolumeBackups at an interval, and after a start of the operator."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._comparisons: dict[str, _Comparison] = {}

    def forget(self, key: Key) -> None:
        self._comparisons.pop(key.uid, None)

    def follow(self, key: Key, generation: int, interval: timedelta, why_gone: str = "", request: str = "") -> float:
        """Run a slice of the comparison if one is due, and return the seconds until the next. `why_gone` is the message
        of a validation that found no bank, or another one. A new sync `request` restarts. Raises no CinderbankError."""
        now = self._context.clock.now()
        inputs = generation, why_gone, request, self._context.inventory.damage_findings(key)
        comparison = self._comparisons.get(key.uid)
        if comparison is None or comparison.inputs != inputs:
            comparison = self._comparisons[key.uid] = _Comparison(inputs, now)
        try:
            if not comparison.pending and not seconds_until(comparison.next_at, now, interval):
                # Read these before listing the bank, or a backup that is committed in between would seem gone.
                backups = self._committed_backups(key)
                if not backups:
                    return float("inf")
                comparison.next_at = now + interval
                if why_gone:
                    comparison.pending.extend(each for each in backups if each.loss_reason != BANK_GONE)
                else:
                    _find_mismatches(self._open_bank(key), backups, comparison)
            if comparison.pending:
                self._verify_slice(None if why_gone else self._open_bank(key), comparison)
        except CinderbankError as error:
            log.warning("the VolumeBackups were not compared with their bank: %s", error.message)
            self._context.metrics.error(error.reason)
            comparison.pending.clear()
            comparison.next_at = now + min(interval, SYNC_RETRY_DELAY)
        return max(NEXT_SLICE_SECONDS, 0.0 if comparison.pending else seconds_until(comparison.next_at, now, interval))

    def _open_bank(self, key: Key) -> StoredBank:
        bank = self._context.open_bank(key.namespace, key.name).bank
        bank.open()
        return bank

    def _committed_backups(self, bank: Key) -> list[_CommittedBackup]:
        """Return the committed VolumeBackups of a bank, newest first, because people rely on the newest."""
        found = (
            _CommittedBackup(key, SessionRef(site, backup_id), reason)
            for key, (site, backup_id, reason) in self._context.inventory.committed_to(bank).items()
            if layout.is_site(site) and layout.is_backup_id(backup_id)
        )
        return sorted(found, key=lambda each: each.session.backup_id, reverse=True)

    def _verify_slice(self, bank: StoredBank | None, scan: _Comparison) -> None:
        clock = self._context.clock
        ends_at = clock.now() + timedelta(seconds=MAX_SLICE_SECONDS)
        for _ in range(min(MAX_SLICE_BACKUPS, len(scan.pending))):
            backup = scan.pending.popleft()
            try:
                loss = _bank_gone_loss(scan.inputs[1]) if bank is None else _detect_loss(bank, backup, scan.damaged)
            except CinderbankError as error:
                if state.is_store_failure(error):
                    raise
                log.info("it is not known whether backup %s is intact: %s", backup.session.backup_id, error.message)
            else:
                try:
                    self._write_loss(backup.key, loss)
                except Conflict:
                    scan.pending.append(backup)
            if clock.now() >= ends_at:
                return

    def _write_loss(self, key: Key, loss: BackupLoss | None) -> None:
        """Write status.loss and the conditions that follow from it. Keep observedGeneration, so that a changed spec is
        still reconciled. Raises Conflict if the object has changed meanwhile."""
        context = self._context
        raw = find_object(context.api, key)
        if raw is None or "deletionTimestamp" in raw["metadata"]:
            return
        with suppress(InvalidSpec, SourceGone):  # a status that cannot be read; an object that was just deleted
            state = VolumeBackupStatus.remembered(raw.get("status"))
            assert isinstance(state, BackupState)
            if state.loss == loss or state.outcome is None:
                return
            readiness = readiness_conditions(ConditionInputs(replace(state, loss=loss), False, "", ""))
            conditions: dict[str, Mapping[str, object]] = {c["type"]: c for c in raw["status"].get("conditions", ())}
            conditions |= {each.type: each.dump() for each in status_conditions(raw, readiness, context.clock.now())}
            status = {name: value for name, value in raw["status"].items() if name != "loss"}
            status |= {"conditions": list(conditions.values())} | ({"loss": asdict(loss)} if loss else {})
            context.writer.write_if_worth_it(raw, status)
            context.events.say(raw, readiness[0].reason, readiness[0].message, warning=loss is not None)
            if loss is not None:
                context.metrics.error(loss.reason)


def _find_mismatches(bank: StoredBank, backups: list[_CommittedBackup], comparison: _Comparison) -> None:
    """Queue in `comparison` the backups whose status differs from the listing. Sends three LISTs per 1000 backups."""
    store, wanted = bank.within(MAX_SCAN_SECONDS), {each.session for each in backups}
    listed = {
        key.session
        for site in sorted({each.site for each in wanted})
        for key in listing.list_backup_keys(store, listing.BackupFilter(site))
        if key.session in wanted
    }
    damaged, has_all_reports = set[SessionRef](), True
    for _, report in damage_reports.read_reports(store, bank.site):
        if isinstance(report, CinderbankError):
            has_all_reports = False
        else:
            damaged |= wanted & report.damage.backups.keys()
    if not has_all_reports:  # the unreadable report may be the one that named these backups
        damaged |= {each.session for each in backups if each.loss_reason == DAMAGED}
    comparison.damaged = damaged
    for each in backups:
        if each.loss_reason != (GONE if each.session not in listed else DAMAGED if each.session in damaged else ""):
            comparison.pending.append(each)


def _detect_loss(bank: StoredBank, backup: _CommittedBackup, damaged: Set[SessionRef]) -> BackupLoss | None:
    """Look up a backup in the bank, and return its loss, or None if it is intact. Raises if the lookup fails."""
    site, backup_id = backup.session
    if state.find_backup(bank.store, site, backup_id) is None:
        how = "was deleted from" if state.has_tombstone(bank.store, site, backup_id) else "is missing from"
        return BackupLoss(
            GONE,
            f"backup {backup_id} of site {site} {how} the bank. Make a new backup and delete this VolumeBackup, or"
            " recover the backup from a copy or from old object versions in the bucket (docs/stolen-keys.md)",
        )
    if backup.session in damaged:
        return BackupLoss.from_damage(backup_id)
    if not backup.loss_reason:
        return None
    # Lost objects are recovered in any order, so the commit record alone does not make the backup Ready again.
    try:
        # Not `bank.find_chunks`: its report would outlast a recovery that is still in progress.
        chunks = find_chunks(BackupReader.open(bank.within(MAX_SCAN_SECONDS), site, backup_id, bank.keys))
    except DataWithheld:
        return None  # it is archived, or lacks its key, and a restore says so
    except DataCorrupt as error:
        return _damage_loss(backup, error.message)
    if chunks.missing:
        return _damage_loss(backup, f"{chunks.missing} of its chunks are missing")
    if chunks.problem and chunks.problem_reason != ARCHIVED_REASON:
        return _damage_loss(backup, chunks.problem)
    return None


def _damage_loss(backup: _CommittedBackup, message: str) -> BackupLoss:
    return BackupLoss.from_damage(backup.session.backup_id, truncate_text(message, MAX_QUOTED_CHARACTERS))


def _bank_gone_loss(message: str) -> BackupLoss:
    return BackupLoss(BANK_GONE, f"the bank of this backup is gone: {truncate_text(message, MAX_QUOTED_CHARACTERS)}")
