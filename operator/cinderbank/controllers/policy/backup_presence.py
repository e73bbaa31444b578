"""Checks that the banks hold, and can open, the backups that policies rely on, and caches the results."""

import math
import threading
from collections.abc import Callable
from dataclasses import dataclass, replace

from cachetools import TTLCache

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.store.interface import DataWithheld
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import DataCorrupt, Forbidden, InvalidSpec, Unsupported
from cinderbank.facts import NOT_ENCRYPTED, BackupId
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState

MIN_TTL_SECONDS = 300.0
TTL_SECONDS_PER_ENTRY = 2.0
"""With many volumes a result is cached for longer, so that an idle operator looks up one backup in this time."""
EVICT_AFTER_SECONDS = 3600.0
_KEY_REASONS = ("BankKey", "BankPlainBackup")


@dataclass(frozen=True, slots=True)
class Presence:
    """What a bank has shown of a Completed backup."""

    state: PolicyBackupState
    reason: str = ""
    """For the state UNREADABLE, the reason of the error."""

    def applied_to(self, child: PolicyBackup) -> PolicyBackup:
        return replace(child, state=self.state, reason=self.reason)


PRESENT = Presence(PolicyBackupState.GOOD)
LOST = Presence(PolicyBackupState.LOST)


@dataclass(slots=True)
class _PresenceEntry:
    presence: Presence
    version: str
    read_at: float


class BackupPresence:
    """A thread-safe cache of lookups. A result is invalid once the address or the keys of its BackupBank change."""

    def __init__(self, context: Context, clock: Callable[[], float]) -> None:
        self._context = context
        self._clock = clock
        self._entries: TTLCache[tuple[object, ...], _PresenceEntry] = TTLCache(math.inf, EVICT_AFTER_SECONDS, clock)
        self._lock = threading.Lock()

    def last(self, namespace: str, child: PolicyBackup) -> tuple[Presence | None, bool]:
        """Return the result of the last lookup (None without one), and whether that is recent."""
        key, version = (namespace, child.bank, child.stored), self._bank_version(namespace, child)
        with self._lock:
            entry = self._entries.get(key)
            if entry is None and self._context.recent_commits.find(key) == version:
                entry = _PresenceEntry(PRESENT, version, self._clock())  # the commit has verified what a lookup does
            if entry is None or entry.version != version:
                return None, False
            self._entries[key] = entry  # only an unused entry expires
            ttl_seconds = max(MIN_TTL_SECONDS, TTL_SECONDS_PER_ENTRY * len(self._entries))
            return entry.presence, self._clock() - entry.read_at <= ttl_seconds

    def ask(self, namespace: str, child: PolicyBackup, bank: StoredBank) -> Presence:
        """Look the backup up, and cache the result. Raises CinderbankError if the whole bank cannot be read."""
        key, version = (namespace, child.bank, child.stored), self._bank_version(namespace, child)
        presence = LOST if child.stored is None else _look_up(bank, *child.stored)
        with self._lock:
            self._entries[key] = _PresenceEntry(presence, version, self._clock())
        return presence

    def _bank_version(self, namespace: str, child: PolicyBackup) -> str:
        return self._context.inventory.bank_version(namespace, child.bank)


def _look_up(bank: StoredBank, site: str, backup_id: BackupId) -> Presence:
    try:
        # `holds_backup` also denies a backup that is archived or under another key. `find` raises why.
        return PRESENT if holds_backup(bank, site, backup_id) or bank.find(backup_id, site) else LOST
    except (DataWithheld, Unsupported) as error:
        return Presence(PolicyBackupState.UNREADABLE, error.reason)
    except DataCorrupt:
        return LOST
    except InvalidSpec as error:
        if not error.reason.startswith(_KEY_REASONS):
            raise  # such as refused credentials, which say nothing about this backup
        return Presence(PolicyBackupState.UNREADABLE, error.reason)


def require_live(bank: StoredBank) -> StoredBank:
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
    return facts.committed and facts.manifest and not facts.has_tombstone and is_ours
