"""Shows on committed VolumeBackups when their bank has lost them, and when it has them again.

| the bank | status.loss.reason |
|---|---|
| its place is empty, or holds another bank | BankGone |
| has no seal of the backup, or has its tombstone | BackupGone |
| has a report that it is damaged; or has it again, but not all of its data | BackupDamaged |
| cannot be read, or is opened with spec.at | stays as it is |

The inventory is compared with a listing of the bank, so a VolumeBackup that agrees with it costs no request. Both may
be out of date: they only choose the backups about which the bank is asked.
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
    """A VolumeBackup as the inventory knows it."""

    key: Key
    session: SessionRef
    reason: str
    """That of its status.loss; empty without one."""


@dataclass(slots=True)
class _Round:
    """One comparison of a bank with its VolumeBackups. It works in slices, as the catalogue does."""

    basis: tuple[int, str, str]
    """The generation of the BackupBank, why its bank is gone, and the request for a sync. A change begins a new round."""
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
        """Runs a slice if one is due, and returns the seconds until the next one. `why_gone` is the message of a
        validation that has found no bank, or another one. Raises no CinderbankError."""
        now, basis = self._context.clock.now(), (generation, why_gone, request)
        known = self._rounds.get(key.uid)
        if known is None or known.basis != basis:
            known = self._rounds[key.uid] = _Round(basis, now)
        try:
            if not known.doubted and not seconds_left(known.next_at, now, interval):
                # Before the bank is listed: a backup that is committed in between would look gone.
                backups = self._backups(key)
                if not backups:
                    return float("inf")
                known.next_at = now + interval
                if why_gone:
                    known.doubted.extend(each for each in backups if each.reason != BANK_GONE)
                else:
                    _compare(self._open(key), backups, known)
            if known.doubted:
                self._slice(None if why_gone else self._open(key), known)
        except CinderbankError as error:
            log.warning("the VolumeBackups were not compared with their bank: %s", error.message)
            self._context.metrics.error(error.reason)
            known.doubted.clear()
            known.next_at = now + min(interval, RETRY)
        return max(NEXT_SLICE_SECONDS, 0.0 if known.doubted else seconds_left(known.next_at, now, interval))

    def _open(self, key: Key) -> StoredBank:
        bank = self._context.open_bank(key.namespace, key.name).bank
        bank.open()
        return bank

    def _backups(self, bank: Key) -> list[_Backup]:
        """Returns the committed VolumeBackups of a bank, newest first: those are the ones that people rely on."""
        found = (
            _Backup(key, SessionRef(site, backup_id), reason)
            for key, (site, backup_id, reason) in self._context.inventory.committed_to(bank).items()
            if layout.is_site(site) and layout.is_backup_id(backup_id)
        )
        return sorted(found, key=lambda each: each.session.backup_id, reverse=True)

    def _slice(self, bank: StoredBank | None, known: _Round) -> None:
        clock = self._context.clock
        ends_at = clock.now() + timedelta(seconds=SLICE_SECONDS)
        for _ in range(min(SLICE, len(known.doubted))):
            backup = known.doubted.popleft()
            try:
                loss = _bank_gone(known.basis[1]) if bank is None else _ask(bank, backup, known.damaged)
            except CinderbankError as error:
                if state.is_of_store(error):
                    raise
                log.info("it is not known whether backup %s is intact: %s", backup.session.backup_id, error.message)
            else:
                try:
                    self._show(backup.key, loss)
                except Conflict:
                    known.doubted.append(backup)
            if clock.now() >= ends_at:
                return

    def _show(self, key: Key, loss: Loss | None) -> None:
        """Writes status.loss and the conditions that follow from it. observedGeneration stays, so that a change of the
        spec still gets its tick. Raises Conflict if the object has changed meanwhile."""
        context = self._context
        raw = find_object(context.api, key)
        if raw is None or "deletionTimestamp" in raw["metadata"]:
            return
        with suppress(InvalidSpec, SourceGone):  # a status that cannot be read; an object that was just deleted
            memory = VolumeBackupStatus.remembered(raw.get("status"))
            assert isinstance(memory, BackupMemory)
            if memory.loss == loss or memory.outcome is None:
                return
            found = readiness(Situation(replace(memory, loss=loss), False, "", ""))
            conditions: dict[str, Mapping[str, object]] = {c["type"]: c for c in raw["status"].get("conditions", ())}
            conditions |= {each.type: each.dump() for each in merged(raw, found, context.clock.now())}
            status = {name: value for name, value in raw["status"].items() if name != "loss"}
            status |= {"conditions": list(conditions.values())} | ({"loss": asdict(loss)} if loss else {})
            context.writer.write_if_worth_it(raw, status)
            context.events.say(raw, found[0].reason, found[0].message, warning=loss is not None)
            if loss is not None:
                context.metrics.error(loss.reason)


def _compare(bank: StoredBank, backups: list[_Backup], known: _Round) -> None:
    """Finds the backups whose status differs from the listing of the bank. Sends three LISTs for 1000 backups."""
    store, wanted = bank.within(LOOK_SECONDS), {each.session for each in backups}
    listed = {
        key.session
        for site in sorted({each.site for each in wanted})
        for key in listing.sealed_keys(store, listing.Filter(site))
        if key.session in wanted
    }
    damaged, knows_damage = set[SessionRef](), True
    for _, report in damage_reports.read_reports(store, bank.site):
        if isinstance(report, CinderbankError):
            knows_damage = False
        else:
            damaged |= wanted & report.damage.backups.keys()
    if not knows_damage:  # the report that cannot be read may be the one that named them
        damaged |= {each.session for each in backups if each.reason == DAMAGED}
    known.damaged = damaged
    for each in backups:
        if each.reason != (GONE if each.session not in listed else DAMAGED if each.session in damaged else ""):
            known.doubted.append(each)


def _ask(bank: StoredBank, backup: _Backup, damaged: Set[SessionRef]) -> Loss | None:
    """Returns what the bank says about one backup now. Raises what prevents an answer."""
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
    # Objects are brought back in any order: the seal alone does not make it Ready again.
    try:
        chunks = bank.find_chunks(site, backup_id)
    except DataCorrupt as error:
        return _damaged(backup, error.message)
    if chunks.problem or chunks.missing:
        return _damaged(backup, chunks.problem or f"{chunks.missing} of its chunks are missing")
    return None


def _damaged(backup: _Backup, why: str) -> Loss:
    return Loss.of_damage(backup.session.backup_id, clipped(why, MAX_QUOTED_CHARACTERS))


def _bank_gone(why: str) -> Loss:
    return Loss(BANK_GONE, f"the bank of this backup is gone: {clipped(why, MAX_QUOTED_CHARACTERS)}")
