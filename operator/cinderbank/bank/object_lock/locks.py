"""Locks every object that a backup needs, so that nobody can delete it for a number of days.

New objects are written with their lock; existing ones are locked by version ID, unless the base's lock is long enough.
The order is chunks, index, "shared" objects (bank.json, keys/), manifest: a later attempt takes the lock of an index
part or a manifest as proof of those before it. A lock is declared only once it is set, so a writer may die at any time.

All locks of a volume's backups within one generation end at the same time, so a reused object needs one request per
generation, not per backup. Volumes begin their generations at different times. See docs/adr/0038-locks.md.
"""

import hashlib
import logging
import uuid
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import batched, chain, takewhile

from cinderbank.bank import layout
from cinderbank.bank.format.crypto import WrappedKey, undo_retired_wraps
from cinderbank.bank.format.index import Entry
from cinderbank.bank.format.index_parts import read_part_body
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.format.records import DeclaredLock
from cinderbank.bank.layout import AttemptRef, SessionRef
from cinderbank.bank.metadata.keyring import BackupKeys, Keyring, keys_of_backup
from cinderbank.bank.object_lock.key_versions import NewestAndFirst, RequiredKeys, data_key_of
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import Body, ListingRow, ObjectStore, delete_on_exit, join_body, run_parallel
from cinderbank.bank.store.versions import (
    HISTORY_ADVICE,
    MAX_S3_CLOCK_SKEW,
    NULL_VERSION_IDS,
    ForwardingStore,
    LockMode,
    LockRetention,
    Version,
    VersionedStore,
    as_versioned,
    folder_of,
    has_same_bytes,
    locked_versions,
    oldest_version,
    versions_by_key,
    versions_of_key,
    versions_of_keys,
)
from cinderbank.errors import CinderbankError, DataCorrupt, Forbidden, Unsupported
from cinderbank.facts import VolumeId
from cinderbank.text.time_format import format_time

log = logging.getLogger(__name__)

DAY = timedelta(days=1)
MAX_LOCK_DAYS = 3650
GENERATION_DAYS = 10
TRANSFER_MARGIN = DAY
"""The time allowed from the start of a transfer to its commit. A later commit may have to extend all locks."""
PARALLEL_LOCK_REQUESTS = 16
BATCH_ENTRIES = 32_768


@dataclass(frozen=True, slots=True)
class LockSetting:
    """The Object Lock setting of a bank: each backup is locked for at least `days` after its commit."""

    mode: LockMode
    days: int

    @property
    def generation_days(self) -> int:
        return min(self.days, GENERATION_DAYS)

    @property
    def max_days(self) -> int:
        """The longest duration of any lock that we set."""
        return self.days + self.generation_days + TRANSFER_MARGIN.days

    def minimum(self, now: datetime) -> LockRetention:
        """Return the minimum retention of a backup that is committed now."""
        return LockRetention(self.mode, now + self.days * DAY)

    def of_backup(self, volume_id: VolumeId, now: datetime) -> LockRetention:
        """Return the retention of a backup that starts now: `days` plus the margin, rounded up to a generation end."""
        length = int((self.generation_days * DAY).total_seconds())
        needed = int((now + self.days * DAY + TRANSFER_MARGIN).timestamp())
        return LockRetention(
            self.mode, datetime.fromtimestamp(needed + (uuid.UUID(volume_id).int - needed) % length, UTC)
        )

    def of_shared(self, now: datetime) -> LockRetention:
        """Return the retention of bank.json and keys/: at least that of any backup so far, so no lock is shortened."""
        return LockRetention(self.mode, now.astimezone(UTC).replace(microsecond=0) + self.max_days * DAY)


class LockingStore(ForwardingStore):
    def __init__(self, store: VersionedStore, retention: LockRetention) -> None:
        super().__init__(store)
        self._retention = retention

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        return self.inner.put_locked(key, body, self._retention, if_absent)


class KeyLockingStore(ForwardingStore):
    """Locks the objects that are written below keys/. An added KEK must open every backup as long as that is locked,
    since the other KEKs may be removed afterwards. The versions of bank.json show how long that is in each mode, even
    if the setting was changed, or this writer has none."""

    def __init__(self, store: VersionedStore, lock: LockSetting | None, now: Callable[[], datetime]) -> None:
        super().__init__(store)
        self._lock, self._now = lock, now

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        name = layout.first_copy(key)
        is_added = layout.parse_wrapped_key(name) is not None and WrappedKey.parse(join_body(body), name).reads_only
        if self._lock is None and not self.inner.has_named_version:
            # Every object read so far may predate the bucket's versioning, which then shows only in a PUT response.
            is_stored = self.inner.put(key, body, if_absent)
            if not (is_stored and is_added and self.inner.has_named_version):
                return is_stored
            if_absent = False
        own = [self._lock.of_shared(self._now())] if self._lock else []
        earlier = self._existing_locks() if is_added else []
        longest = {each.mode: each for each in sorted([*own, *earlier], key=lambda each: each.until)}
        wanted = longest.pop(self._lock.mode) if self._lock else None
        for other in longest.values():  # a version has one mode
            if other.until > self._now() + MAX_S3_CLOCK_SKEW and not (wanted and wanted.covers(other)):
                try:
                    if not self.inner.put_locked(key, body, other, if_absent):
                        return False
                    if_absent = False
                except Forbidden:
                    if self._lock:
                        raise
                    log.warning(
                        "these S3 credentials are not permitted to lock %s; run `cinderbank bank lock --run` with"
                        " other credentials",
                        key,
                    )
        # Without the setting, the last version gets the default retention of the bucket, which may be longer.
        return self.inner.put_locked(key, body, wanted, if_absent) if wanted else self.inner.put(key, body, if_absent)

    def _existing_locks(self) -> list[LockRetention]:
        try:
            return [lock for _, lock in locked_versions(self.inner, layout.BANK)]
        except CinderbankError as error:
            if self._lock or not _is_refusal(error):
                raise
            return []  # a bank without the setting needs neither these requests nor the permissions for them


class UnchangedChunksStore(ForwardingStore):
    """Hides chunks that were overwritten with different bytes from listings, so that no backup reuses them. The new
    lock would protect what an attacker has written, while that of the good version would expire."""

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        if delimiter or layout.parse_chunk_session(prefix) is None:
            yield from self.inner.list_keys(prefix, delimiter, start_after)
            return
        for _, versions in versions_by_key(self.inner, prefix, start_after):
            current = next(versions)
            if not current.is_marker and all(each.is_marker or each.looks_like(current) for each in versions):
                yield current.row


def with_lock(store: ObjectStore, pvc: DeclaredLock | None, now: datetime) -> ObjectStore:
    """Return a store that writes with the declared lock `pvc`; `store` itself if that is None or about to expire."""
    if pvc is None or pvc.retention.until <= now + timedelta(hours=1):  # S3 refuses a lock that has ended
        return store
    return LockingStore(as_versioned(store), pvc.retention)


def named_objects(
    entries: Iterable[Entry], sessions: Sequence[SessionRef], skips: Callable[[AttemptRef], bool] = lambda ref: False
) -> dict[str, bool]:
    """Map the sorted keys of the objects that the entries name to whether a restore needs them (not block hashes)."""
    found: dict[tuple[int, int, int], bool] = {}
    for entry in entries:
        if not entry.is_hole:
            found[entry.session, entry.attempt, entry.index] = True
            found |= {each[:3]: True for each in entry.packs}
            if entry.hashes:
                found.setdefault(entry.hashes[:3], False)
    refs = {(session, attempt): AttemptRef(*sessions[session], attempt) for session, attempt, _ in found}
    wanted = {place: ref for place, ref in refs.items() if not skips(ref)}
    keys = ((layout.chunk(*wanted[it[:2]], it[2]), is_needed) for it, is_needed in found.items() if it[:2] in wanted)
    return dict(sorted(keys))


def object_batches(entries: Iterable[Entry], sessions: Sequence[SessionRef]) -> Iterator[dict[str, bool]]:
    for batch in batched(entries, BATCH_ENTRIES, strict=False):
        yield named_objects(batch, sessions)


def index_parts(manifest: Manifest, but_attempt: int = 0) -> list[str]:
    """Return the keys of a backup's index parts (first copies), except those that `but_attempt` stored."""
    parts = enumerate(manifest.parts)
    return [layout.index_part(*manifest.key, it.attempt, n) for n, it in parts if it.attempt != but_attempt]


def _list_shared(store: VersionedStore) -> Iterator[NewestAndFirst]:
    """Yield the newest entry and the first version of bank.json and of all that is below keys/. Sends four LISTs."""
    for prefix in redundancy.both_keys(layout.BANK, layout.KEYS):
        for key, versions in versions_by_key(store, prefix):
            if layout.is_shared(layout.first_copy(key)):
                newest = next(versions)
                yield newest, oldest_version(chain([newest], versions))


def shared_versions(store: VersionedStore) -> list[Version]:
    """Return the current versions of bank.json and of all that is below keys/."""
    return [newest for newest, _ in _list_shared(store) if not newest.is_marker]


def _lock_shared(
    store: VersionedStore, needs: RequiredKeys, wanted: LockRetention, began: datetime, base: DeclaredLock | None = None
) -> str:
    """Lock bank.json and keys/, except what the lock `base` covers. Return `DeclaredLock.shared`. Raises DataCorrupt.
    The writer has had these objects in memory since it `began`, and cannot verify the keys of others. So if one was
    deleted since then, or was ever overwritten, its first version is locked too."""
    found = [
        (new, first)
        for new, first in _list_shared(store)
        if not new.is_marker or new.last_modified >= began - MAX_S3_CLOCK_SKEW
    ]
    digest = _digest(newest for newest, _ in found if not newest.is_marker)
    if base is not None and base.shared == digest:
        return digest
    locked = _versions_locked_by(base, (newest for newest, _ in found)) if base else set()
    due = [ends for ends in found if ends[0] not in locked]
    extend_versions(store, (newest for newest, _ in due if not newest.is_marker), wanted)
    for newest, first in due:
        if first is not None and not _lock_first_version(store, first, newest, wanted):
            _extend_in_governance(store, first, wanted.until)
    if unlocked := needs.first_unmet(store, found):
        raise DataCorrupt(
            f"{unlocked} was overwritten or deleted before it could be locked. If a key was removed from the bank"
            f" meanwhile, make a new backup. {HISTORY_ADVICE}"
        )
    return digest


def _versions_locked_by(declared: DeclaredLock, shared: Iterable[Version]) -> set[Version]:
    """Return the versions that the declared lock covers, if objects were only added since; otherwise none. Age alone
    proves nothing: an old version comes back when its delete marker is removed."""
    old = [each for each in shared if not each.is_marker and each.last_modified <= declared.since + MAX_S3_CLOCK_SKEW]
    return set(old) if _digest(old) == declared.shared else set()


def _extend_in_governance(store: VersionedStore, first: Version, until: datetime) -> None:
    """Extend the Governance lock of a wrapped key that was deleted or replaced before it got the new mode, or warn. An
    offline KEK may need it. But its KEK may have been removed, so it is neither rewritten nor given Compliance mode."""
    if layout.parse_wrapped_key(layout.first_copy(first.key)) is None:
        return
    wanted, held = LockRetention(LockMode.GOVERNANCE, until), store.retention(first.key, first.id)
    if not (held and (held.covers(wanted) or (held.mode is wanted.mode and store.retain(first, wanted)))):
        log.warning("%s was deleted or replaced, and the lock of its first version cannot be extended", first.key)


def _lock_first_version(store: VersionedStore, first: Version, newest: Version, wanted: LockRetention) -> bool:
    """Lock an object's original bytes, unless `newest` has them. Return False if no version with these bytes can get
    the lock. After a change of the mode, only a version that was written again can."""
    if first.looks_like(newest) or store.retain(first, wanted) or has_same_bytes(store, first, newest):
        return True
    return _lock_same_bytes(store, first, wanted)


def _lock_same_bytes(store: VersionedStore, refused: Version, wanted: LockRetention) -> bool:
    """Ensure that some version with the same bytes as `refused` has the lock. Return False if none can get it."""
    twins = ((each, lock) for each, lock in locked_versions(store, refused.key) if has_same_bytes(store, each, refused))
    return any(lock.covers(wanted) or (each.id != refused.id and store.retain(each, wanted)) for each, lock in twins)


def _deleted_error(key: str) -> DataCorrupt:
    return DataCorrupt(f"{key} was deleted before it could be locked; make a new backup")


def _digest(versions: Iterable[Version]) -> str:
    return hashlib.sha256("\n".join(f"{each.key} {each.id}" for each in versions).encode()).hexdigest()


def extend_lock(store: VersionedStore, version: Version, wanted: LockRetention) -> None:
    """Make sure that the bytes of this version are locked. Sends one request, unless the store refuses it. Raises
    DataCorrupt when the object is gone, Unsupported (BankCannotLock) when we may not extend its lock."""
    if store.retain(version, wanted):
        return
    if (found := store.retention(version.key, version.id)) is not None and found.covers(wanted):
        return
    if _lock_same_bytes(store, version, wanted):
        return
    if found is not None and found.mode is wanted.mode:
        # Writing it again would store the whole volume once more in each generation, where nobody can delete it.
        reason = (
            f"the lock of {version.key} may not be extended to {format_time(wanted.until)}, for example because the S3"
            " policy allows fewer days"
        )
        raise _locking_error(store, reason)
    # A lock cannot change its mode, but a new version with the same bytes can have any.
    body = store.get_version(version, version.size_bytes)
    if body is None:
        raise _deleted_error(version.key)
    store.put_locked(version.key, body, wanted)
    if layout.parse_wrapped_key(layout.first_copy(version.key)):
        since = takewhile(lambda each: each.id != version.id, versions_of_key(store, version.key))
        if any(each.is_marker for each in since):  # we have undone a deletion, perhaps that of `remove_kek`
            undo_retired_wraps(store, [version.key])


def extend_versions(store: VersionedStore, versions: Iterable[Version], wanted: LockRetention) -> int:
    """Call `extend_lock` for these versions in parallel, and return their number."""
    with closing(
        run_parallel((partial(extend_lock, store, each, wanted) for each in versions), PARALLEL_LOCK_REQUESTS)
    ) as extended:
        return sum(each.result() is None for each in extended)


def extend_objects(store: VersionedStore, keys: dict[str, bool], wanted: LockRetention) -> int:
    """Lock these objects and return their number. Raises DataCorrupt if one whose value in `keys` is True is lost."""

    def current() -> Iterator[Version]:
        for key, versions in versions_of_keys(store, keys):
            newest = next(versions, None)
            if newest is None or newest.is_marker:
                if keys[key]:
                    raise _deleted_error(key)
                continue
            yield newest
            # It may have been overwritten since it was reused: then the first version is the one that is needed.
            if (
                (first := oldest_version(versions))
                and not _lock_first_version(store, first, newest, wanted)
                and keys[key]
            ):
                raise DataCorrupt(f"{key} was overwritten before it could be locked; make a new backup")

    return extend_versions(store, current(), wanted)


def optional_copies(*keys: str) -> dict[str, bool]:
    """Return both copies of each key for `extend_objects`, marked as optional because either one is enough."""
    return dict.fromkeys(sorted(redundancy.both_keys(*keys)), False)


def _lock_index(
    store: VersionedStore, manifest: Manifest, wanted: LockRetention, keys: BackupKeys | None, but_attempt: int = 0
) -> None:
    """Lock both copies of each index part, then read it to verify what was locked (if encrypted, only with `keys`).
    Raises DataCorrupt. The objects that the parts name must already be locked (see `has_locked_part`)."""
    geometry = manifest.geometry
    for number, (part, ref) in enumerate(zip(index_parts(manifest), manifest.parts, strict=True)):
        if ref.attempt == but_attempt:
            continue
        try:
            extend_objects(store, optional_copies(part) | {part: True}, wanted)
        except DataCorrupt:
            extend_objects(store, {layout.second_copy(part): True}, wanted)
        if keys is not None or manifest.hash_key is None:
            read_part_body(store, part, geometry.part_length(number), ref, keys, geometry.entry_bytes)


def lock_entire_backup(
    store: VersionedStore,
    manifest: Manifest,
    entries: Iterable[Entry],
    wanted: LockRetention,
    keys: Keyring | None = None,
) -> str:
    """Lock every existing object that a backup needs, relying on no earlier lock. With `keys`, verify that the locked
    data keys can be unwrapped. Idempotent. Return `DeclaredLock.shared`."""
    key = manifest.key
    samples: dict[str, str] = {}  # an attempt has one folder, and encrypts with one data key
    for objects in object_batches(entries, manifest.sessions):
        extend_objects(store, objects, wanted)
        samples |= {folder_of(each): each for each, is_needed in objects.items() if is_needed}
    _lock_index(store, manifest, wanted, keys_of_backup(keys, manifest.hash_key))
    needs = RequiredKeys(wanted)
    if keys is not None and manifest.hash_key is not None:
        used = (data_key_of(store, each) for each in (layout.manifest(*key), *index_parts(manifest), *samples.values()))
        needs = RequiredKeys(wanted, keys, {manifest.hash_key, *filter(None, used)})
    shared = _lock_shared(store, needs, wanted, manifest.description.snapshot_at)
    extend_objects(store, optional_copies(layout.manifest(*key), layout.commit_record(*key)), wanted)
    return shared


def reliable_lock(
    store: VersionedStore, manifest: Manifest, wanted: LockRetention, *, locks_new_keys: bool = False
) -> DeclaredLock | None:
    """Return the lock that the manifest declares, if it covers `wanted` and was set in this bucket; else None. Keys
    that were added since are locked too only with `locks_new_keys`."""
    declared = manifest.lock
    if declared is None or not declared.retention.covers(wanted):
        return None
    shared = shared_versions(store)
    if declared.shared == _digest(shared) and any(each.id not in NULL_VERSION_IDS for each in shared):
        return declared
    # Either the keys have changed, or the bank was copied into this bucket, with its declarations but without its
    # locks. A default retention of the bucket would have another date.
    if store.retention(layout.manifest(*manifest.key)) != declared.retention:
        return None
    if locks_new_keys:
        _lock_shared(store, RequiredKeys(declared.retention), declared.retention, declared.since, declared)
    return declared


class AttemptLocks:
    """Locks the objects that one attempt at a backup writes and reuses. Thread-safe."""

    def __init__(
        self,
        store: ObjectStore,
        lock: LockSetting,
        ref: AttemptRef,
        volume_id: VolumeId,
        now: Callable[[], datetime],
        keys: BackupKeys | None = None,
    ) -> None:
        self._store, self._lock, self._ref, self._now = as_versioned(store), lock, ref, now
        self._keys, self._began = keys, now()
        self._retention = lock.of_backup(volume_id, self._began)
        self._required_keys = (
            RequiredKeys(self._retention, keys.key_ring, keys.usable_ids) if keys else RequiredKeys(self._retention)
        )
        self._base_lock: DeclaredLock | None = None
        self.writing = LockingStore(self._store, self._retention)
        """The store through which to write chunks, index and manifest."""
        self.reuse_store = UnchangedChunksStore(self._store)
        """The store in which to look up reusable objects."""

    def rely_on(self, base: Manifest) -> None:
        """Rely on the base's locks for reused objects, if these locks are long enough."""
        self._base_lock = reliable_lock(self._store, base, self._retention)

    def _is_locked(self, ref: AttemptRef) -> bool:
        return ref == self._ref or (self._base_lock is not None and ref.session != self._ref.session)

    def has_locked_part(self, key: str) -> bool:
        """Return True if an earlier attempt gave this index part our lock, which proves that its objects have it."""
        return self._store.retention(key) == self._retention

    def lock_part(self, entries: Iterable[Entry], sessions: Sequence[SessionRef]) -> None:
        """Lock the objects that a part of the index names."""
        if self._ref.attempt > 1 or (len(sessions) > 1 and self._base_lock is None):
            extend_objects(self._store, named_objects(entries, sessions, self._is_locked), self._retention)

    def pvc(self, manifest: Manifest) -> DeclaredLock:
        """Lock the index, bank.json and keys/, and return the declaration for the manifest. Call this only after
        `lock_part` has run for all parts. The manifest must then be written through `writing`."""
        _lock_index(self._store, manifest, self._retention, self._keys, self._ref.attempt)
        wanted = self._lock.of_shared(self._now())
        wanted = wanted if wanted.covers(self._retention) else self._retention
        digest = _lock_shared(self._store, self._required_keys, wanted, self._began, self._base_lock)
        return DeclaredLock(self._retention, self._now(), digest, self._lock.days)


def require_enabled(store: ObjectStore) -> None:
    """Raise Unsupported (BankCannotLock) unless the bucket has Object Lock; Forbidden if we may not query that."""
    if not (isinstance(store, VersionedStore) and store.bucket_lock().is_enabled):
        raise _locking_error(store, "S3 Object Lock is not enabled for the bucket, or the store does not support it")


def require_locking(store: ObjectStore, site: str, lock: LockSetting, now: datetime, *, tries: bool = False) -> None:
    """Raise Unsupported (BankCannotLock) unless the bucket can lock objects. With `tries`, or if we may not read its
    configuration, test each request that locking needs: some stores accept a lock and then ignore it."""
    try:
        require_enabled(store)
    except Forbidden:
        tries = True
    if tries:
        _try_lock(as_versioned(store), site, lock, now)


def _try_lock(store: VersionedStore, site: str, lock: LockSetting, now: datetime) -> None:
    """Set and extend a lock on a probe object, or raise Unsupported. Leaves a tiny version, locked for two hours."""
    key, hour = layout.probe(site, str(uuid.uuid4())), timedelta(hours=1)
    short, longer = (LockRetention(lock.mode, now.astimezone(UTC).replace(microsecond=0) + n * hour) for n in (1, 2))
    try:
        with delete_on_exit(store, key):
            store.put_locked(key, key.encode(), short)
            version, found = next(store.list_versions(key), None), store.retention(key)
            if version is None or found is None or not found.covers(short):
                raise Unsupported("an object that was written with a lock has none")
            if not store.retain(version, longer) or store.retention(key, version.id) != longer:
                raise Unsupported("the lock of an object could not be extended, which needs s3:PutObjectRetention")
    except CinderbankError as error:
        if _is_refusal(error):
            raise _locking_error(store, error.message) from error
        raise


def _is_refusal(error: CinderbankError) -> bool:
    return isinstance(error, Forbidden | Unsupported) or error.reason == "BankRefused"


def _locking_error(store: ObjectStore, reason: str) -> Unsupported:
    return Unsupported(
        f"the bank at {store.where()} cannot lock objects: {reason}. Use a bucket that was created with S3 Object Lock,"
        " and credentials with the permissions that `cinderbank bank policy` prints; or remove `lock`",
        reason="BankCannotLock",
    )
