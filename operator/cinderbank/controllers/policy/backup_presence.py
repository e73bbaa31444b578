"""Checks that the banks hold, and can open, the backups that policies rely on, and caches the results."""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass

from cinderbank.bank.bank import StoredBank
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import DataCorrupt, Forbidden, InvalidSpec, Unsupported
from cinderbank.facts import NOT_ENCRYPTED, BackupId
from cinderbank.policy.volume_selection import Child

LEAST_AGE_SECONDS = 300.0
SECONDS_PER_PROOF = 2.0
"""With many volumes a result is cached for longer, so that an idle operator looks up one backup in this time."""
UNUSED_SECONDS = 3600.0


@dataclass(slots=True)
class _Proof:
    holds: bool
    version: str
    read_at: float
    wanted_at: float


class BackupPresence:
    """A thread-safe cache of lookups. A result is invalid once the address or the keys of its BackupBank change."""

    def __init__(self, context: Context, clock: Callable[[], float]) -> None:
        self._context = context
        self._clock = clock
        self._proofs: OrderedDict[tuple[object, ...], _Proof] = OrderedDict()
        """Least recently used first."""
        self._lock = threading.Lock()

    def last(self, namespace: str, child: Child) -> tuple[bool | None, bool]:
        """Return whether the bank had the backup at the last lookup (None without one), and whether that is recent."""
        key, version = (namespace, child.bank, child.stored), self._version(namespace, child)
        with self._lock:
            entry = self._proofs.get(key)
            if entry is None or entry.version != version:
                return None, False
            entry.wanted_at = self._clock()
            self._proofs.move_to_end(key)
            ttl_seconds = max(LEAST_AGE_SECONDS, SECONDS_PER_PROOF * len(self._proofs))
            return entry.holds, entry.wanted_at - entry.read_at <= ttl_seconds

    def ask(self, namespace: str, child: Child, bank: StoredBank) -> bool:
        """Return and cache whether the bank has the backup. Raises CinderbankError if the store does not respond."""
        key, version = (namespace, child.bank, child.stored), self._version(namespace, child)
        try:
            is_present = child.stored is not None and holds_backup(bank, *child.stored)
        except (InvalidSpec, Unsupported, DataCorrupt):
            is_present = False
        with self._lock:
            now = self._clock()
            self._proofs[key] = _Proof(is_present, version, now, now)
            self._proofs.move_to_end(key)
            while next(iter(self._proofs.values())).wanted_at < now - UNUSED_SECONDS:
                self._proofs.popitem(last=False)
        return is_present

    def _version(self, namespace: str, child: Child) -> str:
        return self._context.inventory.bank_version(namespace, child.bank)


def present(bank: StoredBank) -> StoredBank:
    """Return the bank, or raise Forbidden (BankReadOnly) if it is a point-in-time view. Such a view proves nothing: a
    backup that it lacks may exist, and one that it has may be gone."""
    if bank.at is not None:
        raise Forbidden(
            f"the bank at {bank.store.where()} has spec.at, so it can only be used for restores; name a BackupBank"
            " without spec.at",
            reason="BankReadOnly",
        )
    return bank


def holds_backup(bank: StoredBank, site: str, backup_id: BackupId) -> bool:
    """Return True if the bank has this backup: committed, with the manifest that its commit record names, ours, and not
    deleted. Raises CinderbankError if its manifest cannot be read here."""
    facts = bank.observe(site, backup_id)
    if facts.unreadable is not None and not facts.has_tombstone:
        raise facts.unreadable
    # If the bank accepts plain backups, those from before it got its key count as well.
    predates_key = bank.accepts_plain and facts.not_ours_reason == NOT_ENCRYPTED
    is_ours = not facts.not_ours or predates_key
    return facts.sealed and facts.manifest and not facts.has_tombstone and is_ours
