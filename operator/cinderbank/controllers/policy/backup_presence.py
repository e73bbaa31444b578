"""Asks the banks whether they hold, and can open, the backups that policies count on; remembers the answers."""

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
"""With many volumes an answer is used for longer, so that an idle operator asks for one backup in this time."""
UNUSED_SECONDS = 3600.0


@dataclass(slots=True)
class _Proof:
    holds: bool
    version: str
    read_at: float
    wanted_at: float


class BackupPresence:
    """Thread-safe. An answer is void when the address or the keys of its BackupBank change."""

    def __init__(self, context: Context, clock: Callable[[], float]) -> None:
        self._context = context
        self._clock = clock
        self._proofs: OrderedDict[tuple[object, ...], _Proof] = OrderedDict()
        """The one that was not wanted for the longest time comes first."""
        self._lock = threading.Lock()

    def last(self, namespace: str, child: Child) -> tuple[bool | None, bool]:
        """Returns the last answer, if there is one, and whether it is recent."""
        key, version = (namespace, child.bank, child.stored), self._version(namespace, child)
        with self._lock:
            proof = self._proofs.get(key)
            if proof is None or proof.version != version:
                return None, False
            proof.wanted_at = self._clock()
            self._proofs.move_to_end(key)
            most_seconds = max(LEAST_AGE_SECONDS, SECONDS_PER_PROOF * len(self._proofs))
            return proof.holds, proof.wanted_at - proof.read_at <= most_seconds

    def ask(self, namespace: str, child: Child, bank: StoredBank) -> bool:
        """Raises CinderbankError if the store gives no answer."""
        key, version = (namespace, child.bank, child.stored), self._version(namespace, child)
        try:
            holds = child.stored is not None and holds_backup(bank, *child.stored)
        except (InvalidSpec, Unsupported, DataCorrupt):
            holds = False
        with self._lock:
            now = self._clock()
            self._proofs[key] = _Proof(holds, version, now, now)
            self._proofs.move_to_end(key)
            while next(iter(self._proofs.values())).wanted_at < now - UNUSED_SECONDS:
                self._proofs.popitem(last=False)
        return holds

    def _version(self, namespace: str, child: Child) -> str:
        return self._context.inventory.bank_version(namespace, child.bank)


def present(bank: StoredBank) -> StoredBank:
    """Returns the bank. Raises Forbidden (BankReadOnly) if it has `at`: what the past lacks is not lost, and what it has
    may be gone, so nothing may be concluded from it."""
    if bank.at is not None:
        raise Forbidden(
            f"the bank at {bank.store.where()} has spec.at, so it can only be used for restores; name a BackupBank"
            " without spec.at",
            reason="BankReadOnly",
        )
    return bank


def holds_backup(bank: StoredBank, site: str, backup_id: BackupId) -> bool:
    """True if the bank has this backup: sealed, with the manifest that the seal names, ours, and not deleted. Raises
    CinderbankError if its manifest cannot be read here."""
    facts = bank.observe(site, backup_id)
    if facts.unreadable is not None and not facts.has_tombstone:
        raise facts.unreadable
    # If the bank accepts plain backups, those from before it got its key count as well.
    is_older = bank.accepts_plain and facts.not_ours_reason == NOT_ENCRYPTED
    is_ours = not facts.not_ours or is_older
    return facts.sealed and facts.manifest and not facts.has_tombstone and is_ours
