"""Manages the encryption keys of a bank: data keys, and the key-encryption keys (KEKs) that unwrap them.

Adding or removing a KEK (docs/adr/bank-format.md) never rewrites chunks. So a removed KEK with an earlier copy of
`keys/` still decrypts older backups. Later ones get a new data key, and are safe even if objects are deleted and
replayed: a new KEK never encrypts with old data keys, and the BackupBank's status.encryption records the newest data
key and the removed KEKs. Operators without that record rely on the markers in the bucket, which can be deleted.
"""

import os
import threading
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field, replace
from datetime import UTC, datetime
from itertools import product
from pathlib import Path
from typing import Any

from cinderbank.bank import layout
from cinderbank.bank.format.crypto import (
    KEY_BYTES,
    MAX_KEY_FILE_BYTES,
    RETIRED_NAME,
    DataKey,
    KeyEncryptionKey,
    KeyListing,
    encode_kek,
    format_kek_ids,
    key_created_seconds,
    key_missing_error,
    list_keys,
    mark_spent,
    parse_kek,
    put_wrapped,
    undo_retired_wraps,
    unwrap,
)
from cinderbank.bank.format.records import to_json
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.consistency import require_current_listings
from cinderbank.bank.store.interface import DataWithheld, ObjectStore, delete_or_raise
from cinderbank.errors import BrokenInvariant, CinderbankError, Conflict, DataCorrupt, Forbidden, InvalidSpec, StoreFull

KEY_ROTATION_SECONDS = 90 * 24 * 3600
"""The age after which new backups use a new data key, so that one leaked key exposes less. Rotation needs all KEKs of
the current data key: otherwise a recovery key kept in a safe would silently fail to open new backups."""
PLANTED_KEY_HINT = (
    "If the bank never had a key, an attacker has added this one: `cinderbank restore` and `cinderbank bank copy`"
    " with a bank configuration file and --bucket-time read unencrypted backups without it"
)


@dataclass(eq=False, repr=False)
class Keyring:
    """The data keys of one bank that our KEKs (at least one) unwrap. Thread-safe. `accepts_plain` allows reading
    unencrypted backups, which anybody who can write to the bucket could substitute for encrypted ones.
    `newest_data_key` is the last that has encrypted, as recorded outside the bucket: no older one encrypts again."""

    store: ObjectStore
    bank_id: str
    keks: Sequence[KeyEncryptionKey]
    _: KW_ONLY
    accepts_plain: bool = False
    newest_data_key: str | None = None
    now_seconds: Callable[[], float] = time.time

    def __post_init__(self) -> None:
        self.keks = tuple({kek.id: kek for kek in self.keks}.values())
        self._lock = threading.Lock()
        self._data_keys: dict[str, DataKey] = {}
        self._unwrapped_by: dict[tuple[str, str], DataKey] = {}

    def holding(self, keks: Sequence[KeyEncryptionKey]) -> Keyring:
        """Return a keyring of the same bank with other KEKs."""
        return replace(self, keks=keks)

    def data_key(self, data_key_id: bytes) -> DataKey:
        """Return a data key. Raises InvalidSpec (BankKeyWrong) when none of our KEKs unwraps it, DataCorrupt."""
        name = data_key_id.hex()
        with self._lock:
            cached = self._data_keys.get(name)
        if cached is not None:
            return cached
        found = self._unwrap(name)
        if found is None:
            raise self._wrong_key_error(name)
        with self._lock:
            return self._data_keys.setdefault(name, found)

    def _unwrap(self, name: str) -> DataKey | None:
        """Unwrap the data key with the ID `name`; None if no KEK of ours wraps it. A point-in-time view also tries the
        first versions. If a wrapped key fails to open and no other one works, raises DataWithheld or InvalidSpec."""
        damage: CinderbankError | None = None
        sources: list[tuple[ObjectStore, str | None]] = [(self.store, self.bank_id)]
        if (originals := self.store.originals) is not None:
            sources.append((originals, None))  # bank.json of that time may be an attacker's
        for (store, bank_id), kek in product(sources, self.keks):
            try:
                found = unwrap(store, bank_id, name, kek)
            except (DataCorrupt, InvalidSpec) as error:
                damage = error  # another KEK may still unwrap it
                continue
            if found is not None:
                return found
        if isinstance(damage, DataCorrupt):
            raise self._withheld_error(name, damage.message) from damage
        if damage is not None:
            raise damage
        return None

    def opens_stored(self, data_key_id: str) -> bool:
        """Return True if a KEK of ours unwraps this data key as stored now, ignoring the cache. Raises DataCorrupt."""
        return self._unwrap(data_key_id) is not None

    @staticmethod
    def _withheld_error(name: str, reason: str) -> DataWithheld:
        return DataWithheld(
            f"{reason}. The data that it encrypts can be read again once keys/{name}/ is restored from a copy, or from"
            " older object versions: until then delete nothing"
        )

    def _wrong_key_error(self, name: str) -> InvalidSpec | DataCorrupt:
        kek_ids = list_keys(self.store).wrapped.get(name)
        if not kek_ids:
            return self._withheld_error(name, f"data key {name} is not in the bank at {self.store.where()}")
        return InvalidSpec(
            f"data key {name} of the bank at {self.store.where()} is opened by key(s) {format_kek_ids(kek_ids)}, the configured"
            f" one(s) are {format_kek_ids(kek.id for kek in self.keks)}: configure one of the former, or ask someone who has"
            " one to run `cinderbank bank key add`",
            reason="BankKeyWrong",
        )

    def reading(self, hash_key_id: str | None = None) -> BackupKeys:
        """Return the keys to read a backup whose manifest names `hash_key_id`. With None, they can only decrypt."""
        hash_key = None
        if hash_key_id is not None:
            hash_key = self.data_key(bytes.fromhex(hash_key_id)).hash_key()
        return BackupKeys(self, None, hash_key_id, hash_key)

    def writing(self) -> BackupKeys:
        """Return the keys for a new backup, creating a data key if none may encrypt or the current one is too old. Also
        wrap every readable data key by each KEK of ours, so that a KEK added to a Secret opens all backups. Idempotent.
        Raises InvalidSpec (BankKeyWrong, BankKeyRetired)."""
        listing = list_keys(self.store)
        opened = self.ensure_wrapped(listing)
        if listing.wrapped and not opened:
            if not self.trusted(listing):
                raise self.all_removed()
            newest = max(listing.wrapped)
            self.data_key(bytes.fromhex(newest))  # raises DataCorrupt when ours is damaged
            raise self._wrong_key_error(newest)
        current = self.current(listing)
        if current is None or self._is_rotation_due(current, listing):
            current = self.new_data_key(listing)
        with self._lock:
            self.newest_data_key = max(self.newest_data_key or "", current.id.hex())
        # Hashes are keyed by the oldest data key that we can unwrap, so that equal chunks are found across rotations.
        first = opened[0] if opened else current
        usable = frozenset(each.id.hex() for each in (*opened, current))
        return BackupKeys(self, current, first.id.hex(), first.hash_key(), usable)

    def current(self, listing: KeyListing) -> DataKey | None:
        """Return the data key for new backups; None if one must be created. It is the newest that was created for a KEK
        of ours, that no removed KEK could ever unwrap, and that is not older than `newest_data_key`. Reads only."""
        for name in sorted(listing.wrapped, reverse=True):
            if name < (self.newest_data_key or ""):
                return None
            if not listing.may_encrypt(name):
                continue
            for found in self._unwrap_with_each_kek(name, listing):
                if not found.reads_only:
                    return found
        return None

    def _is_rotation_due(self, current: DataKey, listing: KeyListing) -> bool:
        others = listing.wrapped[current.id.hex()] - {kek.id for kek in self.keks}
        return not others and self.now_seconds() - current.made_seconds > KEY_ROTATION_SECONDS

    def trusted(self, listing: KeyListing) -> list[KeyEncryptionKey]:
        """Return our KEKs that have not been removed from the bank."""
        return [kek for kek in self.keks if kek.id not in listing.retired]

    def _unwrap_with_each_kek(self, name: str, listing: KeyListing) -> Iterator[DataKey]:
        """Yield this data key as unwrapped by each KEK of ours that was not removed; damaged ones are skipped."""
        for kek in self.trusted(listing):
            if kek.id not in listing.wrapped[name]:
                continue
            with self._lock:
                found = self._unwrapped_by.get((name, kek.id))
            if found is None:
                with suppress(DataCorrupt, InvalidSpec):
                    found = unwrap(self.store, self.bank_id, name, kek)
            if found is not None:
                with self._lock:
                    self._unwrapped_by[name, kek.id] = found
                yield found

    def ensure_wrapped(self, listing: KeyListing) -> list[DataKey]:
        """Wrap every data key that we can unwrap by each KEK of ours, for reading. Returns these data keys, oldest
        first. Removed KEKs are ignored: somebody who has one could have added a data key of their own."""
        opened = []
        for name in listing.wrapped:
            found = next(self._unwrap_with_each_kek(name, listing), None)
            if found is None:
                continue
            opened.append(found)
            self.wrap_to_read(found, listing)
        return opened

    def wrap_to_read(self, data_key: DataKey, listing: KeyListing) -> None:
        """Wrap this data key, for reading, by each KEK of ours that was not removed. Idempotent."""
        name, trusted = data_key.id.hex(), self.trusted(listing)
        missing = [kek for kek in trusted if kek.id not in listing.wrapped[name]]
        self._wrap(data_key, missing, reads_only=True)
        single_copy = [kek for kek in trusted if (name, kek.id) in listing.once]
        with suppress(Forbidden, StoreFull):  # one copy is enough to continue
            self._wrap(data_key, single_copy, reads_only=True)

    def new_data_key(self, listing: KeyListing) -> DataKey:
        """Create a new data key, wrapped by all our KEKs that were not removed."""
        keks = self.trusted(listing)
        if not keks:
            raise self.all_removed()
        # The greatest ID is the current one, so the new ID must exceed all earlier ones, whatever the clock says. Data
        # keys that we cannot unwrap do not count: anybody with write access to the bucket may have added them.
        ours = (name for name in listing.wrapped if next(self._unwrap_with_each_kek(name, listing), None))
        newest = max([self.newest_data_key or "", *ours]) or "0" * 32
        after = int(newest[:12], 16) + 1
        data_key = DataKey.new(self.bank_id, max(int(self.now_seconds() * 1000), after))
        self._wrap(data_key, keks, reads_only=False)
        with self._lock:
            self._data_keys[data_key.id.hex()] = data_key
        return data_key

    def _wrap(self, data_key: DataKey, keks: Sequence[KeyEncryptionKey], *, reads_only: bool) -> None:
        written: list[str] = []
        for kek in keks:
            written += put_wrapped(self.store, data_key, kek, reads_only=reads_only)
        if undo_retired_wraps(self.store, written):
            raise self.all_removed()

    def all_removed(self) -> InvalidSpec:
        """Return the error for a keyring whose KEKs were all removed."""
        listing = list_keys(self.store)
        return InvalidSpec(
            f"key(s) {format_kek_ids(kek.id for kek in self.keks)} were removed from the bank at {self.store.where()}, and a"
            " removed key cannot be added again; configure one that opens the bank"
            f" ({format_kek_ids(listing.kek_ids - listing.retired)}), or create one with `cinderbank bank key generate FILE`"
            " and ask someone who has a working key to run `cinderbank bank key add FILE`",
            reason="BankKeyRetired",
        )


@dataclass(frozen=True, slots=True)
class BackupKeys:
    """The keys of one backup (`key_ring` is the bank's keyring); implements `chunk.EnvelopeKeys`."""

    key_ring: Keyring
    _current: DataKey | None
    hash_key_id: str | None
    """The id of the data key that the chunk hashes are keyed by. Only backups with the same id share chunks."""
    _hash_key: bytes | None = field(repr=False)
    usable_ids: frozenset[str] = frozenset()
    """The IDs of the data keys that could be unwrapped when a new backup began. It may reuse chunks under each."""

    @property
    def current(self) -> DataKey:
        if self._current is None:
            raise BrokenInvariant("keys that were opened for reading are used to encrypt")
        return self._current

    @property
    def hash_key(self) -> bytes:
        if self._hash_key is None:
            raise BrokenInvariant("keys that were opened for decryption are used to hash")
        return self._hash_key

    def data_key(self, data_key_id: bytes) -> DataKey:
        return self.key_ring.data_key(data_key_id)


def keys_of_backup(keys: Keyring | None, hash_key_id: str | None) -> BackupKeys | None:
    """Return the keys to read a backup with this hash key; None without a keyring, and for an unencrypted backup."""
    return None if keys is None or hash_key_id is None else keys.reading(hash_key_id)


@dataclass(frozen=True, slots=True)
class KeyStatus:
    """The encryption state of a bank, for the status of a BackupBank: IDs only. The bank works despite `problems`."""

    encrypted: bool
    kek_ids: tuple[str, ...]
    problems: tuple[str, ...] = ()
    data_key_id: str | None = None
    """The newest data key that has encrypted, to be recorded outside the bucket: no older one encrypts again."""
    removed_kek_ids: tuple[str, ...] = ()
    """Our KEKs that were removed from the bank."""
    lost_data_key_id: str | None = None
    """The recorded data key, when it is missing in the bucket."""


def check_keys(store: ObjectStore, keys: Keyring | None, remembered: str | None = None) -> KeyStatus:
    """Check that our keys open the bank. Reads only. `remembered` is the `data_key_id` that the last call returned.
    Raises InvalidSpec: BankKeyMissing, BankKeyWrong (for the newest data key), BankKeyRetired (all were removed). In a
    point-in-time view any data key is enough: an attacker may have added one, or marked our keys as removed."""
    try:
        return _check_current_keys(store, keys, remembered)
    except (InvalidSpec, DataCorrupt) as error:
        if (originals := store.originals) is not None:
            if keys is None:
                raise InvalidSpec(f"{error.message}. {PLANTED_KEY_HINT}", reason=error.reason) from error
            listing = list_keys(store)
            removed = tuple(sorted(listing.retired & {kek.id for kek in keys.keks}))
            for name in listing.wrapped or list_keys(originals).wrapped:
                with suppress(InvalidSpec, DataCorrupt):
                    keys.data_key(bytes.fromhex(name))
                    return KeyStatus(
                        True, tuple(sorted(listing.kek_ids - listing.retired)), (error.message,), None, removed
                    )
        raise


def _check_current_keys(store: ObjectStore, keys: Keyring | None, recorded_id: str | None) -> KeyStatus:
    """Do the work of `check_keys`, without its fallback for point-in-time views."""
    listing = list_keys(store)
    if keys is None:
        if listing.wrapped:
            raise key_missing_error(store, "this bank")
        return KeyStatus(False, ())
    ours = frozenset(kek.id for kek in keys.keks)
    removed = ours & listing.retired
    if removed == ours:
        raise keys.all_removed()
    problems = []
    if removed:
        problems.append(f"key(s) {format_kek_ids(removed)} were removed from the bank; remove them here, too")
    if returned := listing.returned():
        problems.append(
            f"removed key(s) {format_kek_ids(returned)} open data keys again: run `cinderbank bank key remove` for"
            " each; somebody with write access to the bucket has put them back"
        )
    current = keys.current(listing)
    data_key_ids = [name for name in listing.wrapped if not listing.is_of_nobody(name)]
    try:
        if data_key_ids:
            keys.data_key(bytes.fromhex(data_key_ids[-1]))
    except (InvalidSpec, DataCorrupt) as error:
        # Anybody with write access to the bucket can add a data key: that must not lock us out of the bank.
        if current is None:
            raise
        problems.append(error.message)
    newest = recorded_id or ""
    if current is not None:
        newest = max(newest, current.id.hex())
        outdated = listing.kek_ids - listing.retired - listing.wrapped[current.id.hex()]
        if outdated:
            problems.append(
                f"key(s) {format_kek_ids(outdated)} do not open the newest backups: run `cinderbank bank key add` with"
                " the file of each, or remove them"
            )
    return KeyStatus(
        True,
        tuple(sorted((listing.kek_ids if listing.wrapped else ours) - listing.retired)),
        tuple(problems),
        newest or None,
        tuple(sorted(removed)),
        recorded_id if recorded_id and recorded_id not in listing.wrapped else None,
    )


def data_key_rows(store: ObjectStore, keys: Keyring | None = None) -> list[dict[str, Any]]:
    """Return all data keys as `key list` shows them, oldest first: ids only. `opened` is true when the configured keys
    unwrap it, and None when no key is configured. Reads only; works without a key."""
    listing = list_keys(store)
    newest = max(filter(listing.may_encrypt, listing.wrapped), default="")
    found: list[dict[str, Any]] = []
    for name, kek_ids in listing.wrapped.items():
        opened = None if keys is None else False
        if keys is not None:
            with suppress(CinderbankError):
                keys.data_key(bytes.fromhex(name))
                opened = True
        made_at = datetime.fromtimestamp(key_created_seconds(name), UTC)
        row = {"id": name, "madeAt": made_at, "keys": sorted(kek_ids), "current": name == newest, "opened": opened}
        found.append(row)
    return found


def add_kek(keys: Keyring, kek: KeyEncryptionKey) -> int:
    """Wrap all data keys by one more KEK, or create the first, and return their number. Idempotent. Raises InvalidSpec:
    BankKeyWrong unless `keys` and `kek` together unwrap all, BankKeyRetired if `kek` was removed."""
    listing = list_keys(keys.store)
    if kek.id in listing.retired:
        raise InvalidSpec(
            f"key {kek.id} was removed from the bank at {keys.store.where()}, and a removed key cannot be added again;"
            " create a new one with `cinderbank bank key generate FILE`",
            reason="BankKeyRetired",
        )
    extended = keys.holding([*keys.keks, kek])
    if not listing.wrapped:
        extended.new_data_key(listing)
        return 1
    # All are unwrapped first: a key that opens only a part of the bank would look as if it opened everything.
    opened = [
        extended.data_key(bytes.fromhex(data_key_id))
        for data_key_id in listing.wrapped
        if not listing.is_of_nobody(data_key_id) or extended.opens_stored(data_key_id)
    ]
    for data_key in opened:
        extended.wrap_to_read(data_key, listing)
    return len(opened)


def require_removable(store: ObjectStore, kek_id: str) -> None:
    """Raise Unsupported (BankNotConsistent) if listings can be stale: only they show which data keys a KEK wraps."""
    require_current_listings(store, f"key {kek_id} was not removed: it may be the only key of an unlisted data key")


def check_removal(keys: Keyring, kek_ids: Collection[str]) -> None:
    """Raise InvalidSpec if the bank does not know one of these KEKs (BankKeyUnknown), or has a further KEK that `keys`
    lacks (BankKeyInUse). A removal creates a new data key, which only the KEKs at hand can wrap: a recovery key in a
    safe would open no later backup. See also `require_removable`. Reads only."""
    require_removable(keys.store, " and ".join(kek_ids))
    listing = list_keys(keys.store)
    for kek_id in kek_ids:
        _require_known_kek(keys.store, listing, kek_id)
    if listing.kek_ids.isdisjoint(kek_ids):  # they were removed before, so no data key is created
        return
    absent = listing.kek_ids - listing.retired - {kek.id for kek in keys.keks} - set(kek_ids)
    if absent:
        alternative = f", or remove them too: `cinderbank bank key remove {' '.join([*kek_ids, *sorted(absent)])}`"
        has_other_key = any(kek.id not in kek_ids for kek in keys.keks)
        raise InvalidSpec(
            f"key(s) {format_kek_ids(kek_ids)} were not removed from the bank at {keys.store.where()}: its key(s)"
            f" {format_kek_ids(absent)} are not configured, and would open no later backup. Add each to keyFiles or to"
            f" the bank's Secret while you run this command{alternative if has_other_key else ''}",
            reason="BankKeyInUse",
        )


def remove_kek(keys: Keyring, kek_id: str, also_removed: Collection[str] = ()) -> int:
    """Remove a KEK, and return the number of wrapped keys deleted. New backups get a new data key. Idempotent. Raises
    InvalidSpec (BankKeyInUse), before any deletion, unless another KEK in `keys` unwraps each of its data keys. Raises
    Conflict while another process still wraps by this KEK; call again. Also raises as `check_removal`.
    `also_removed` are the KEKs that the caller removes together with this one: they do not get the new data key."""
    leaving = dict.fromkeys([kek_id, *also_removed])
    check_removal(keys, leaving)
    others = keys.holding([kek for kek in keys.keks if kek.id not in leaving])
    before = list_keys(keys.store)
    was_removed = kek_id in before.retired
    data_key_ids = _data_keys_of_kek(before, kek_id, was_removed)
    for data_key_id in data_key_ids:
        _require_other_kek(others, kek_id, data_key_id)
    if data_key_ids and not others.trusted(before):
        raise others.all_removed()
    marker = to_json({"key_encryption_key": kek_id}, RETIRED_NAME)
    redundancy.put(keys.store, layout.retired_key(kek_id), marker)
    # List after writing the marker: a process that wraps by this KEK later sees the marker and deletes its wrapped key.
    listing = list_keys(keys.store)
    data_key_ids = _data_keys_of_kek(listing, kek_id, was_removed)
    for data_key_id in data_key_ids:
        mark_spent(keys.store, data_key_id)
    if data_key_ids:
        _ensure_current_data_key(others)
    for data_key_id in data_key_ids:
        _require_other_kek(others, kek_id, data_key_id)
        # Both copies in one request: a copy that is left could be used to restore the other one.
        copies = redundancy.both_keys(layout.wrapped_key(data_key_id, kek_id))
        delete_or_raise(keys.store, list(copies))
    if _data_keys_of_kek(list_keys(keys.store), kek_id, was_removed):
        raise Conflict(f"key {kek_id} wraps a data key again: another operator or command uses it; remove it once more")
    return len(data_key_ids)


def _ensure_current_data_key(keys: Keyring) -> None:
    """Ensure that new backups have a data key, and that all KEKs of `keys` unwrap it."""
    listing = list_keys(keys.store)
    current = keys.current(listing)
    if current is None:
        keys.new_data_key(listing)
    else:  # an operator that lacks the recovery key may have created it since the removal began
        keys.wrap_to_read(current, listing)


def _data_keys_of_kek(listing: KeyListing, kek_id: str, was_removed: bool) -> list[str]:
    """Return the data keys that this KEK unwraps. If it `was_removed` before, those that only removed KEKs unwrap are
    left out: somebody who has the KEK can add such keys at will, and must not block the removal of the others."""
    return [
        name
        for name, kek_ids in listing.wrapped.items()
        if kek_id in kek_ids and not (was_removed and listing.is_of_nobody(name))
    ]


def _require_other_kek(others: Keyring, kek_id: str, data_key_id: str) -> None:
    damage: DataCorrupt | None = None
    try:
        # Not from the cache: the stored object must unwrap.
        if others.opens_stored(data_key_id):
            return
    except DataCorrupt as error:
        damage = error
    raise InvalidSpec(
        f"key {kek_id} was not removed from the bank at {others.store.where()}: no other "
        f"configured key ({format_kek_ids(kek.id for kek in others.keks)}) opens data key {data_key_id}, and the data that it "
        "encrypts would be lost; give the file of another key, or add one first",
        reason="BankKeyInUse",
    ) from damage


def _require_known_kek(store: ObjectStore, listing: KeyListing, kek_id: str) -> None:
    if kek_id not in listing.kek_ids | listing.retired:
        raise InvalidSpec(
            f"no key {kek_id} is in the bank at {store.where()}; there are {format_kek_ids(listing.kek_ids)}",
            reason="BankKeyUnknown",
        )


def generate_kek(path: Path) -> KeyEncryptionKey:
    """Write a random key as base64 to a new file. Raises InvalidSpec (BankKeyFile), also if the file exists."""
    kek = KeyEncryptionKey(os.urandom(KEY_BYTES))
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        with os.fdopen(descriptor, "wb") as file:
            file.write(encode_kek(kek))
            file.flush()
            os.fsync(file.fileno())
    except OSError as error:
        raise _file_error(path, "written", error) from error
    return kek


def read_key_file(path: Path) -> KeyEncryptionKey:
    """Read a KEK from a file. Raises InvalidSpec: BankKeyFile if it is unreadable, BankKeyInvalid if it is no key."""
    try:
        with path.open("rb") as file:
            content = file.read(MAX_KEY_FILE_BYTES)
    except OSError as error:
        raise _file_error(path, "read", error) from error
    return parse_kek(content, f"key file {path}")


def _file_error(path: Path, verb: str, error: OSError) -> InvalidSpec:
    return InvalidSpec(
        f"key file {path} cannot be {verb}: {error.strerror or type(error).__name__}", reason="BankKeyFile"
    )
