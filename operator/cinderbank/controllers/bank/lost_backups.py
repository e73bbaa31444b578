"""Shows on committed VolumeBackups when their bank has lost them, and when it has them again.

| the bank | status.loss.reason |
|---|---|
| its location is empty, or holds another bank | BankGone |
| has no commit record of the backup, or has its tombstone | BackupGone |
| has a report that it is damaged; or has it again, but not all of its data | BackupDamaged |
| cannot be read, or is opened with spec.at | stays as it is |

The inventory is compared with a listing of the bank, so a VolumeBackup that agrees with it costs no request. Both may
be out of date: they only choose the backups that are looked up in the bank.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Mapping, Set
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime, timedelta

from cinderbank.api.volume_backup import VolumeBackupStatus
from cinderbank.backup.reconcile import readiness
from cinderbank.backup.steps import BackupMemory
from cinderbank.bank import layout
from cinderbank.bank.bank import LOOK_SECONDS, StoredBank
from cinderbank.bank.catalog import listing
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.metadata import damage_reports, state
from cinderbank.controllers.bank.recovery_points import NEXT_SLICE_SECONDS, RETRY, SLICE, SLICE_SECONDS
from cinderbank.controllers.context.clients import Context, merged
from cinderbank.errors import CinderbankError, Conflict, DataCorrupt, InvalidSpec, SourceGone
from cinderbank.facts import BANK_GONE, Loss
from cinderbank.kube.client import find_object
from cinderbank.kube.objects import Key
from cinderbank.model import clipped, seconds_left
from cinderbank.runs.conditions import Situation

log = logging.getLogger(__name__)

GONE, DAMAGED = "BackupGone", "BackupDamaged"
MAX_QUOTED_CHARACTERS = 700


@dataclass(frozen=True, slots=True)
class _Backup:
    key: Key
    session: SessionRef
    reason: str
    """Empty if the VolumeBackup has no status.loss."""


@dataclass(slots=True)
class _Round:
    """One comparison of a bank with its VolumeBackups. It runs in time-limited slices, like the catalog sync."""

    basis: tuple[int, str, str]
    """The BackupBank's generation, why its bank is gone, and the sync request. A change starts a new comparison."""
    next_at: datetime
    doubted: deque[_Backup] = field(default_factory=deque)
    damaged: Set[SessionRef] = frozenset()


class LostBackups:
    """Compares each bank with its VolumeBackups at an interval, and after a start of the operator."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._rounds: dict[str, _Round] = {}

    def forget(self, key: Key) -> None:
        self._rounds.pop(key.uid, None)

    def follow(self, key: Key, generation: int, interval: timedelta, why_gone: str = "", request: str = "") -> float:
        """Run a slice of the comparison if one is due, and return the seconds until the next. `why_gone` is the message
        of a validation that found no bank, or another one. A new sync `request` restarts. Raises no CinderbankError."""
        now, inputs = self._context.clock.now(), (generation, why_gone, request)
        comparison = self._rounds.get(key.uid)
        if comparison is None or comparison.basis != inputs:
            comparison = self._rounds[key.uid] = _Round(inputs, now)
        try:
            if not comparison.doubted and not seconds_left(comparison.next_at, now, interval):
                # Read these before listing the bank, or a backup that is committed in between would seem gone.
                backups = self._backups(key)
                if not backups:
                    return float("inf")
                comparison.next_at = now + interval
                if why_gone:
                    comparison.doubted.extend(each for each in backups if each.reason != BANK_GONE)
                else:
                    _compare(self._open(key), backups, comparison)
            if comparison.doubted:
                self._slice(None if why_gone else self._open(key), comparison)
        except CinderbankError as error:
            log.warning("the VolumeBackups were not compared with their bank: %s", error.message)
            self._context.metrics.error(error.reason)
            comparison.doubted.clear()
            comparison.next_at = now + min(interval, RETRY)
        return max(NEXT_SLICE_SECONDS, 0.0 if comparison.doubted else seconds_left(comparison.next_at, now, interval))

    def _open(self, key: Key) -> StoredBank:
        bank = self._context.open_bank(key.namespace, key.name).bank
        bank.open()
        return bank

    def _backups(self, bank: Key) -> list[_Backup]:
        """Return the committed VolumeBackups of a bank, newest first, because people rely on the newest."""
        found = (
            _Backup(key, SessionRef(site, backup_id), reason)
            for key, (site, backup_id, reason) in self._context.inventory.committed_to(bank).items()
            if layout.is_site(site) and layout.is_backup_id(backup_id)
        )
        return sorted(found, key=lambda each: each.session.backup_id, reverse=True)

    def _slice(self, bank: StoredBank | None, comparison: _Round) -> None:
        clock = self._context.clock
        ends_at = clock.now() + timedelta(seconds=SLICE_SECONDS)
        for _ in range(min(SLICE, len(comparison.doubted))):
            backup = comparison.doubted.popleft()
            try:
                loss = _bank_gone(comparison.basis[1]) if bank is None else _ask(bank, backup, comparison.damaged)
            except CinderbankError as error:
                if state.is_of_store(error):
                    raise
                log.info("it is not known whether backup %s is intact: %s", backup.session.backup_id, error.message)
            else:
                try:
                    self._show(backup.key, loss)
                except Conflict:
                    comparison.doubted.append(backup)
            if clock.now() >= ends_at:
                return

    def _show(self, key: Key, loss: Loss | None) -> None:
        """Write status.loss and the conditions that follow from it. Keep observedGeneration, so that a changed spec is
        still reconciled. Raises Conflict if the object has changed meanwhile."""
        context = self._context
        raw = find_object(context.api, key)
        if raw is None or "deletionTimestamp" in raw["metadata"]:
            return
        with suppress(InvalidSpec, SourceGone):  # a status that cannot be read; an object that was just deleted
            memory = VolumeBackupStatus.remembered(raw.get("status"))
            assert isinstance(memory, BackupMemory)
            if memory.loss == loss or memory.outcome is None:
                return
            new_conditions = readiness(Situation(replace(memory, loss=loss), False, "", ""))
            conditions: dict[str, Mapping[str, object]] = {c["type"]: c for c in raw["status"].get("conditions", ())}
            conditions |= {each.type: each.dump() for each in merged(raw, new_conditions, context.clock.now())}
            status = {name: value for name, value in raw["status"].items() if name != "loss"}
            status |= {"conditions": list(conditions.values())} | ({"loss": asdict(loss)} if loss else {})
            context.writer.write_if_worth_it(raw, status)
            context.events.say(raw, new_conditions[0].reason, new_conditions[0].message, warning=loss is not None)
            if loss is not None:
                context.metrics.error(loss.reason)


def _compare(bank: StoredBank, backups: list[_Backup], comparison: _Round) -> None:
    """Queue in `comparison` the backups whose status differs from the listing. Sends three LISTs per 1000 backups."""
    store, wanted = bank.within(LOOK_SECONDS), {each.session for each in backups}
    listed = {
        key.session
        for site in sorted({each.site for each in wanted})
        for key in listing.sealed_keys(store, listing.Filter(site))
        if key.session in wanted
    }
    damaged, has_all_reports = set[SessionRef](), True
    for _, report in damage_reports.read_reports(store, bank.site):
        if isinstance(report, CinderbankError):
            has_all_reports = False
        else:
            damaged |= wanted & report.damage.backups.keys()
    if not has_all_reports:  # the unreadable report may be the one that named these backups
        damaged |= {each.session for each in backups if each.reason == DAMAGED}
    comparison.damaged = damaged
    for each in backups:
        if each.reason != (GONE if each.session not in listed else DAMAGED if each.session in damaged else ""):
            comparison.doubted.append(each)


def _ask(bank: StoredBank, backup: _Backup, damaged: Set[SessionRef]) -> Loss | None:
    """Look up a backup in the bank, and return its loss, or None if it is intact. Raises if the lookup fails."""
    site, backup_id = backup.session
    if state.existing(bank.store, site, backup_id) is None:
        how = "was deleted from" if state.has_tomb(bank.store, site, backup_id) else "is missing from"
        return Loss(
            GONE,
            f"backup {backup_id} of site {site} {how} the bank. Make a new backup and delete this VolumeBackup, or"
            " recover the backup from a copy or from old object versions in the bucket (docs/stolen-keys.md)",
        )
    if backup.session in damaged:
        return Loss.of_damage(backup_id)
    if not backup.reason:
        return None
    # Lost objects are recovered in any order, so the commit record alone does not make the backup Ready again.
    try:
        chunks = bank.find_chunks(site, backup_id)
    except DataCorrupt as error:
        return _damaged(backup, error.message)
    if chunks.problem or chunks.missing:
        return _damaged(backup, chunks.problem or f"{chunks.missing} of its chunks are missing")
    return None


def _damaged(backup: _Backup, message: str) -> Loss:
    return Loss.of_damage(backup.session.backup_id, clipped(message, MAX_QUOTED_CHARACTERS))


def _bank_gone(message: str) -> Loss:
    return Loss(BANK_GONE, f"the bank of this backup is gone: {clipped(message, MAX_QUOTED_CHARACTERS)}")
