"""Proves that the locked versions of bank.json and keys/ open a backup, before its lock is declared.

A lock keeps whatever it is set on. The good version may be gone by then, or have a lock in the other mode. And a listing
cannot tell an attack from a removed key or a rebuilt bank.json. So the versions are read.
"""

from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.format.chunk import HEADER_BYTES, Header
from cinderbank.bank.format.crypto import unwrap_body
from cinderbank.bank.format.records import BankHeader
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import MAX_CONTROL_BYTES
from cinderbank.bank.store.versions import (
    LockRetention,
    Version,
    VersionedStore,
    has_locked_duplicate,
    oldest_version,
    versions_of_key,
)

NewestAndFirst = tuple[Version, Version | None]
"""The newest entry of an object and its first version: a point-in-time view reads one of these."""


def data_key_of(store: VersionedStore, key: str) -> str | None:
    """Return the id of the data key that encrypts the first version of an object; None if that cannot be read."""
    if version := oldest_version(versions_of_key(store, key)):
        with suppress(*redundancy.DAMAGE_ERRORS):
            if peeked := store.peek_version(version, HEADER_BYTES):
                return Header.parse(peeked.first_bytes, key).data_key_id.hex()
    return None


@dataclass(frozen=True, slots=True)
class RequiredKeys:
    """What one backup needs of bank.json and keys/."""

    retention: LockRetention
    keys: Keyring | None = None
    """None for a plain backup, which opens with the bank.json of any bank."""
    data_key_ids: Collection[str] = ()

    def first_unmet(self, store: VersionedStore, objects: Iterable[NewestAndFirst]) -> str | None:
        """Return bank.json or the folder of a data key if no usable version of it has the lock, else None. The newest
        versions of `objects` must already be locked. Sends one GET for each required object, more if it was damaged."""
        is_met = partial(self._has_usable_locked_version, store, {ends[0].key: ends for ends in objects})
        if not is_met(layout.BANK, self._is_our_header):
            return layout.BANK
        for name in sorted(self.data_key_ids):
            if not any(
                is_met(layout.wrapped_key(name, kek.id), partial(unwrap_body, bank_id=None, data_key_id=name, kek=kek))
                for kek in (self.keys.keks if self.keys else ())
            ):
                return f"{layout.KEYS}{name}/"
        return None

    def _is_our_header(self, body: bytes) -> bool:
        header = BankHeader.parse(body, layout.BANK)
        return self.keys is None or header.bank_id == self.keys.bank_id

    def _has_usable_locked_version(
        self, store: VersionedStore, objects: dict[str, NewestAndFirst], key: str, opens: Callable[[bytes], object]
    ) -> bool:
        """Return True if either copy of `key` has a locked version, its newest or its first, that `opens` accepts."""

        def is_good(version: Version) -> bool:
            with suppress(*redundancy.DAMAGE_ERRORS):
                return not version.is_marker and bool(opens(store.get_version(version, MAX_CONTROL_BYTES) or b""))
            return False

        return any(
            is_good(newest) or (first and is_good(first) and has_locked_duplicate(store, first, self.retention))
            for newest, first in filter(None, map(objects.get, redundancy.both_keys(key)))
        )
