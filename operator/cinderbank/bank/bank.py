"""Opens a bank, and implements `ports.Bank`: what the operator and the CLI do with it.

The file bank.json marks a location in a bucket as a bank and holds the bank's id. Encrypted objects are bound to this
id: under a new one they could not be decrypted. So a new bank.json is written only where a bank has no objects, and a
lost one is rebuilt with its old id.
"""

import logging
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import KW_ONLY, dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import islice
from uuid import uuid4

from cinderbank.bank import layout
from cinderbank.bank.catalog.absence import AbsenceProof
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.listing import begun_at
from cinderbank.bank.catalog.search import BackupSearch, VolumeHistory, read_point
from cinderbank.bank.catalog.search_cache import SearchCache
from cinderbank.bank.data import commit
from cinderbank.bank.data.commit import HeartbeatWriter
from cinderbank.bank.data.damage_scope import DamageWriter
from cinderbank.bank.data.incremental import choose_base, previous_backup
from cinderbank.bank.data.read_back_calendar import DEFAULT_READ_BACK_DAYS
from cinderbank.bank.data.reader import BackupReader, find_chunks
from cinderbank.bank.data.relatives import link_with_relative
from cinderbank.bank.data.reporting_reader import DamageRecorder, ReportingReader, read_metadata
from cinderbank.bank.format import manifest as manifests
from cinderbank.bank.format.chunk import is_envelope
from cinderbank.bank.format.crypto import KeyEncryptionKey, WrappedKey, key_missing_error, list_keys
from cinderbank.bank.format.manifest import MAX_MANIFEST_BYTES, Manifest
from cinderbank.bank.format.records import BankHeader, BaseRef, SessionIntent
from cinderbank.bank.history.losses import newest_missing_from
from cinderbank.bank.history.point_in_time import PointInTimeStore
from cinderbank.bank.maintenance import deletion
from cinderbank.bank.maintenance.references import DEAD_AFTER
from cinderbank.bank.metadata import damage_reports, state
from cinderbank.bank.metadata.keyring import BackupKeys, Keyring
from cinderbank.bank.metadata.state import observe, site_of
from cinderbank.bank.object_lock.locks import KeyLockingStore, LockSetting, require_locking
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.consistency import MAX_LISTING_LAG
from cinderbank.bank.store.interface import (
    MAX_CONTROL_BYTES,
    ObjectStore,
    TimedStore,
    delete_on_exit,
    is_empty,
    is_older,
)
from cinderbank.bank.store.versions import HISTORY_ADVICE, VersionedStore, as_versioned
from cinderbank.errors import CinderbankError, DataCorrupt, Forbidden, InvalidSpec, SourceGone, StoreFull, Unsupported
from cinderbank.facts import BackupId, BackupSelector, BankFacts, ChunkPresence, Selection, SelectionFailure, VolumeId
from cinderbank.lineage import Kinship
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.cloud import KeyManagerSecret

log = logging.getLogger(__name__)

MAX_READ_MANIFESTS = 1000
"""Limits the search for the bank's id. More manifests add nothing, and reading all of a large bank takes hours."""
BANK_PREFIXES = (layout.SITES, layout.KEYS, layout.second_copy(layout.KEYS))
"""The prefixes of the objects of a bank; a single object is enough to prove that there is, or was, a bank."""


def find_header(store: ObjectStore, *, mends: bool = False) -> BankHeader | None:
    """Return bank.json, from either copy, or None if there is no bank at this location.

    With `mends`, read both copies and repair a lost or damaged one; a failed repair is only logged. Raises InvalidSpec:
    BankHeaderLost when other objects of a bank exist, BankFormatUnknown when the file is foreign or of a newer format.
    Also raises what the store raises: an outage does not mean that the location is empty.
    """
    try:
        return _read_header(store, mends=mends)
    except InvalidSpec:
        if (originals := store.originals) is None:
            raise
    return _read_header(originals, mends=False)


def _read_header(store: ObjectStore, *, mends: bool) -> BankHeader | None:
    intact: list[BankHeader] = []

    def parse(body: bytes) -> None:
        try:
            intact.append(BankHeader.parse(body, layout.BANK))
        except Unsupported as error:
            raise _unknown_format_error(store, error) from error

    try:
        (redundancy.repair if mends else redundancy.read)(store, layout.BANK, MAX_CONTROL_BYTES, parse)
    except CinderbankError as error:
        if intact:
            # This happens on a full store, and with S3 credentials that are limited to our own site.
            log.warning("bank.json: the other copy cannot be read or restored: %s", error)
        elif not isinstance(error, DataCorrupt):
            raise
        elif not is_empty(store, *BANK_PREFIXES):
            raise _header_lost_error(store, f"damaged ({error.message})") from error
        else:
            raise _unknown_format_error(store, error) from error
    if not intact and not is_empty(store, *BANK_PREFIXES):
        raise _header_lost_error(store, "lost")
    return intact[0] if intact else None


LOCATION_ADVICE = "correct its location (endpoint, bucket and prefix, or directory)"


def no_bank_error(store: ObjectStore) -> InvalidSpec:
    advice = f"{LOCATION_ADVICE}. {HISTORY_ADVICE}"
    if isinstance(store, PointInTimeStore) and redundancy.exists(store.originals, layout.BANK):
        advice = (
            "the bank was created after that time, or emptied before it. `cinderbank bank history` suggests a time"
            " for `at`"
        )
    return InvalidSpec(f"{store.where()} holds no bank; {advice}", reason="BankNotFound")


def _unknown_format_error(store: ObjectStore, error: CinderbankError) -> InvalidSpec:
    return InvalidSpec(
        f"{store.where()} is not a bank that this cinderbank can use: {error.message}; "
        f"use an empty prefix or directory, or a newer cinderbank. {HISTORY_ADVICE}",
        reason="BankFormatUnknown",
    )


def _header_lost_error(store: ObjectStore, condition: str) -> InvalidSpec:
    return InvalidSpec(
        f"there is a bank at {store.where()}, but both copies of its bank.json are {condition}. No backup is lost:"
        " `cinderbank bank repair --run` rebuilds the file from the other objects. If the bank is being copied to"
        f" this location, wait until the copy is complete. {HISTORY_ADVICE}",
        reason="BankHeaderLost",
    )


def create_header(store: ObjectStore, now: datetime) -> BankHeader:
    """Create a bank where `find_header` found none. If another process was faster, return its bank.json."""
    store.put(layout.BANK, BankHeader.new(now).dump(), if_absent=True)
    # Another site may have been faster: the stored file counts, not the one that we sent.
    header = find_header(store, mends=True)
    if header is None:
        raise DataCorrupt(f"{store.where()}: bank.json was written, but does not exist")
    return header


def rebuild_header(store: ObjectStore, now: datetime, bank_id: str | None = None) -> BankHeader:
    """Rebuild bank.json from the other objects of the bank when both copies are lost or damaged. Idempotent.

    `bank_id` is the id as recorded outside of the bank (in the bank file, or in the status of a BackupBank). It decides
    when the objects name several ids, or none. Raises InvalidSpec: BankNotFound at an empty location, BankIdUnknown
    with advice, BankIdMismatch when no object belongs to that bank, and BankFormatUnknown for a newer one.
    """
    where = store.where()
    try:
        found = find_header(store, mends=True)
        if found is not None:
            return found
        raise no_bank_error(store)
    except InvalidSpec as error:
        if error.reason != "BankHeaderLost":
            raise
    ids = _count_bank_ids(store)
    listed_ids = ", ".join(f"{each} ({count})" for each, count in ids.most_common(5))
    if bank_id is None and len(ids) == 1:
        (bank_id,) = ids
    elif bank_id is None:
        problem = f"it holds objects of several banks: {listed_ids}" if ids else "no object contains its id"
        raise InvalidSpec(
            f"bank.json at {where} cannot be rebuilt automatically: {problem}. Set bankID in the bank configuration file"
            " to status.bankID of a BackupBank that used this bank, and repair again",
            reason="BankIdUnknown",
        )
    elif ids and bank_id not in ids:
        raise InvalidSpec(
            f"{where} holds objects of bank {listed_ids}, and none of {bank_id}; {LOCATION_ADVICE}, or the given bankID",
            reason="BankIdMismatch",
        )
    header = BankHeader(bank_id, now.astimezone(UTC).isoformat(timespec="seconds"))
    redundancy.put(store, layout.BANK, header.dump())
    return header


def _count_bank_ids(store: ObjectStore) -> Counter[str]:
    """Count the bank ids in the wrapped keys or, without any, in the first unencrypted manifests. Manifests are listed
    by volume id, which is random, so this sample has backups of all ages."""
    counts: Counter[str] = Counter()
    for name in redundancy.list_names(store, layout.KEYS):
        if layout.parse_wrapped_key(name) is not None:
            with suppress(DataCorrupt, Unsupported):
                key = redundancy.read(store, name, MAX_CONTROL_BYTES, partial(WrappedKey.parse, where=name))
                counts.update([] if key is None else [key.bank_id])
    if counts:
        return counts
    prefixes = [layout.backups_prefix(site) for site in state.list_sites(store)]
    rows = (row.key for row in redundancy.list_both(store, *prefixes))
    for copy_key in islice((key for key in rows if key.endswith("/manifest")), MAX_READ_MANIFESTS):
        with suppress(DataCorrupt, Unsupported):
            body = store.get(copy_key, MAX_MANIFEST_BYTES)
            if body is not None and not is_envelope(body):
                counts[manifests.parse(body, layout.first_copy(copy_key)).bank_id] += 1
    return counts


MAX_SCAN_SECONDS = 60.0
"""The time limit of one scan of a bank, because a scan occupies a worker thread that other objects wait for."""


@dataclass(eq=False, repr=False)
class StoredBank:
    """A bank in an object store. It is opened at the first use. Thread-safe if the store is.

    `site` is our own site: only objects of this site are written, also the pins of readers. With `read_only` every
    method that would write raises Forbidden (BankReadOnly), except `pin`, `heartbeat` and `unpin`, which do nothing.
    """

    store: ObjectStore
    site: str
    read_only: bool = False
    expected_bank_id: str | None = None
    now: Callable[[], datetime] = lambda: datetime.now(UTC)
    _: KW_ONLY
    keks: Sequence[KeyEncryptionKey] = ()
    accepts_plain: bool = False
    newest_data_key: str | None = None
    patches: bool | None = None
    """Whether new backups store patches. None selects the setting in bank.json."""
    families: bool | None = None
    """Whether a volume's first backup may build on a related volume. None selects the setting in bank.json."""
    lock: LockSetting | None = None
    at: datetime | None = None
    """If set, `store` is replaced by a read-only view of the bank at this time."""
    read_back_period: timedelta | None = timedelta(days=DEFAULT_READ_BACK_DAYS)
    """The time in which new backups read back all chunks that they reuse. With None they read none."""

    def __post_init__(self) -> None:
        if self.at is not None:
            self.store, self.read_only = PointInTimeStore(as_versioned(self.store), self.at, self.now()), True
            self.newest_data_key = None  # it may have been created after `at`
        self._can_lock = False
        self._heartbeats = HeartbeatWriter(self.store)
        self._header: BankHeader | None = None
        self._keys: Keyring | None = None
        self._search_cache = SearchCache(self.now)

    def open(self) -> BankHeader:
        """Read bank.json as `find_header` does, or create it at an empty location, and cache it. Also raises
        InvalidSpec (BankIdMismatch) if another bank was expected, or the location is empty now. Unless the bank is
        read-only, a lost or damaged copy is repaired. No bank is created if it is read-only, or an id is expected."""
        if self._header is not None:
            return self._header
        found = find_header(self.store, mends=not self.read_only)
        where, expected = self.store.where(), self.expected_bank_id
        if found is None and expected is None and self.read_only:
            raise InvalidSpec(
                f"{where} holds no bank, and none is created with ReadOnly; {LOCATION_ADVICE}. {HISTORY_ADVICE}",
                reason="BankFormatUnknown",
            )
        if found is None and expected is None:
            found = create_header(self.store, self.now())
        if found is None or expected not in (None, found.bank_id):
            actual = "no bank" if found is None else f"bank {found.bank_id}"
            advice = "restore the bank there" if found is None else "create a new BackupBank for this bank"
            raise InvalidSpec(
                f"{where} holds {actual}, but {expected} was there before; {LOCATION_ADVICE},"
                f" or {advice}. {HISTORY_ADVICE}",
                reason="BankIdMismatch",
            )
        self._header = found
        return found

    @property
    def keys(self) -> Keyring | None:
        """The keys that decrypt backups; None when no key was configured. Opens the bank."""
        bank_id = self.open().bank_id
        if self._keys is None and self.keks:
            self._keys = self.keyring_of(self.keks, bank_id)
        return self._keys

    def keyring_of(self, keks: Sequence[KeyEncryptionKey], bank_id: str) -> Keyring:
        may_lock = not self.read_only and (self.lock is not None or isinstance(self.store, VersionedStore))
        return Keyring(
            KeyLockingStore(as_versioned(self.store), self.lock, self.now) if may_lock else self.store,
            bank_id,
            keks,
            accepts_plain=self.accepts_plain,
            newest_data_key=self.newest_data_key,
            now_seconds=lambda: self.now().timestamp(),
        )

    @property
    def has_patches(self) -> bool:
        return self.open().has_patches if self.patches is None else self.patches

    @property
    def has_families(self) -> bool:
        return self.open().has_families if self.families is None else self.families

    def writing_keys(self) -> BackupKeys | None:
        """Return the keys that encrypt a new backup; None in a bank without encryption.

        May create a data key. Idempotent. Raises InvalidSpec: BankKeyMissing when the bank is encrypted and no key was
        configured (no plain backup is ever added to it), BankKeyWrong, BankKeyRetired.
        """
        keys = self.keys
        if keys is not None:
            return keys.writing()
        if self.newest_data_key is not None or list_keys(self.store).wrapped:
            raise key_missing_error(self.store, "this bank")
        return None

    def require_own(self, site: str) -> None:
        """Raise Forbidden unless `site` is ours. It comes from a resource's status, which others may edit."""
        if site != self.site:
            raise Forbidden(
                f"the bank at {self.store.where()}: site {self.site} never changes objects of site {site}; use a"
                f" BackupBank, or a bank configuration file, with site: {site}, or add ?site={site} to its s3:// or"
                " file:// URL",
                reason="BankReadOnly",
            )

    def _require_writable_site(self, site: str) -> None:
        self.require_own(site)
        self.require_writable()

    def require_writable(self) -> None:
        """Raise Forbidden (BankReadOnly) when the bank may not be written. Also raises what `open` raises."""
        self.open()
        if self.read_only:
            advice = "use its ReadWrite BackupBank, or remove readOnly from its bank configuration file or URL"
            if self.at is not None:
                advice = "a point-in-time view (`at`) cannot be changed"
            raise Forbidden(f"the bank at {self.store.where()} is ReadOnly here; {advice}", reason="BankReadOnly")

    def _prepare_for_backups(self) -> None:
        """Check write access, Object Lock and keys, so that a backup fails before its transfer. May add a data key."""
        self.require_writable()
        if self.lock is not None and not self._can_lock:
            require_locking(self.store, self.site, self.lock, self.now())
            self._can_lock = True
        self.writing_keys()

    def try_writing(self) -> None:
        """Raise the error that would keep a new session from opening. Writes and deletes one small object."""
        self._prepare_for_backups()
        key = layout.probe(self.site, str(uuid4()))
        with delete_on_exit(self.store, key):
            self.store.put(key, b"probe")

    def open_backup(self, site: str, backup_id: BackupId, store: ObjectStore | None = None) -> BackupReader:
        """Open a backup like `BackupReader.open`, and report it if its commit record or manifest is damaged. `store` is
        the bank's store with a time limit."""
        open_reader = partial(BackupReader.open, store or self.store, site, backup_id, self.keys)
        return read_metadata(open_reader, partial(self._recorder_by_id, site, backup_id))

    @contextmanager
    def reporting(self, backup: BackupReader) -> Iterator[BackupReader]:
        """Yield a reader of the same backup that reports the damage that it meets, unless the bank is read-only."""
        recorder = DamageRecorder(self.store, self.damage_writer, backup.manifest.key)
        try:
            yield ReportingReader(backup.store, backup.manifest, self.keys, recorder)
        finally:
            recorder.flush()

    @property
    def damage_writer(self) -> DamageWriter | None:
        """None if the bank is read-only."""
        return None if self.read_only else DamageWriter(self.store, self.site, self.keys, self.now)

    def _recorder_by_id(self, site: str, backup_id: BackupId) -> DamageRecorder | None:
        backup = state.find_backup(self.store, site, backup_id)
        return None if backup is None else DamageRecorder(self.store, self.damage_writer, backup)

    def _find_chunks_in(self, store: ObjectStore, backup: layout.SessionRef) -> ChunkPresence:
        with self.reporting(self.open_backup(*backup, store)) as reader:
            return find_chunks(reader)

    # The methods of ports.Bank, in its order; their docstrings are there.

    def observe(self, site: str, backup_id: BackupId) -> BankFacts:
        self.open()
        return observe(self.store, site, backup_id, self.keys)

    def is_session_over(self, backup_id: BackupId, seen_at: datetime | None) -> bool:
        """Return True if this site's backup is committed or ended, or has been silent for so long that garbage
        collection would end it. `seen_at` is its last sign of life outside the bank; None if that is unknown. Read-only."""
        self.open()
        store = self.store
        if state.read_commit(store, self.site, backup_id) or state.has_tombstone(store, self.site, backup_id):
            return True
        now = store.read_server_time() or self.now()
        # A stale listing shows the time of an earlier heartbeat.
        limit = DEAD_AFTER + (MAX_LISTING_LAG if store.has_stale_listings() else timedelta())
        signs = [begun_at(backup_id), seen_at]
        for key in (layout.intent(self.site, backup_id), layout.heartbeat(self.site, backup_id)):
            if store.head(key) is not None:
                signs.append(next((row.last_modified for row in store.list_keys(key) if row.key == key), None))
        return all(is_older(each, limit, now) for each in signs)

    def previous(self, site: str, volume_id: VolumeId) -> BackupDescription | None:
        self.open()
        return previous_backup(self.store, site, volume_id, self.keys)

    def keeps_secrets(self) -> bool:
        return self.keys is not None

    def escrowed_key(self, site: str, backup_id: BackupId) -> KeyManagerSecret:
        self.open()
        return BackupReader.open(self.store, site, backup_id, self.keys).escrowed_key()

    def open_session(
        self,
        site: str,
        backup_id: BackupId,
        volume_id: VolumeId,
        *,
        incremental: bool = True,
        is_copy: bool = False,
        find_kinship: Callable[[], Kinship] | None = None,
    ) -> None:
        self.require_own(site)
        self._prepare_for_backups()

        def choose() -> tuple[BaseRef, ...]:
            if not incremental:
                return ()
            own = choose_base(self.store, site, volume_id, backup_id, is_copy=is_copy)
            if own or find_kinship is None or not self.has_families:
                return own
            new = layout.CommitKey(site, backup_id, volume_id)
            return link_with_relative(self.store, new, find_kinship(), self.writing_keys())

        commit.open_session(self.store, site, backup_id, volume_id, choose)

    def commit(self, site: str, backup_id: BackupId, volume_id: VolumeId) -> str:
        self._require_writable_site(site)
        return commit.commit_backup(
            self.store, layout.CommitKey(site, backup_id, volume_id), self.keys, self.lock, self.now
        )

    def discard(self, site: str, backup_id: BackupId) -> bool:
        self._require_writable_site(site)
        return deletion.discard(self.store, site, backup_id, self.keys)

    def delete(self, site: str, backup_id: BackupId) -> bool:
        self._require_writable_site(site)
        return deletion.delete(self.store, site, backup_id, self.keys)

    def unfinished_deletions(self) -> list[layout.CommitKey]:
        """Return the backups of our site whose deletion was begun, and which `delete_all` can complete. Read-only."""
        self.open()
        return deletion.find_unfinished(self.store, self.site)

    def delete_all(
        self,
        backups: Sequence[layout.CommitKey],
        on_deleted: Callable[[BackupId], None],
        already_read: Sequence[Manifest] = (),
    ) -> None:
        """Delete these backups of our site together; see `deletion.delete_all`."""
        for key in backups:
            self._require_writable_site(key.site)
        deletion.delete_all(self.store, backups, self.keys, on_deleted, already_read)

    def find(
        self, backup_id: BackupId, site: str | None = None, volume_id: VolumeId | None = None
    ) -> BackupDescription | None:
        self.open()
        site = site or site_of(self.within(MAX_SCAN_SECONDS), backup_id)
        found = None if site is None else self._find_at_site(site, backup_id)
        return found if found is None or volume_id in (None, found.volume_id) else None

    def within(self, seconds: float) -> TimedStore:
        return TimedStore(self.store, self.now, seconds)

    def _find_at_site(self, site: str, backup_id: BackupId) -> BackupDescription | None:
        def read() -> BackupDescription | None:
            committed = state.read_live_commit(self.store, site, backup_id)
            if committed is None:
                return None
            return state.read_committed_manifest(self.store, committed, self.keys).description

        try:
            return read_metadata(read, partial(self._recorder_by_id, site, backup_id))
        except DataCorrupt:
            # The backup may have been deleted since it was found. A deletion writes the tombstone first.
            if state.has_tombstone(self.store, site, backup_id):
                return None
            raise

    def select(self, selector: BackupSelector) -> Selection:
        if not selector.with_history:
            return self._run_search(self._search(selector))
        found = self.history(selector)
        return found if isinstance(found, SelectionFailure) else found.to_selection()

    def history(self, selector: BackupSelector) -> VolumeHistory | SelectionFailure:
        """Like `select`, with the recent backups of the selected volume."""
        search = self._search(replace(selector, with_history=True))
        found = self._run_search(search)
        if isinstance(found, SelectionFailure):
            return found
        return search.read_history(found, self.within(MAX_SCAN_SECONDS))

    def _run_search(self, search: BackupSearch) -> Selection:
        return search.select()

    def _search(self, selector: BackupSelector) -> BackupSearch:
        self.open()
        store = self.within(MAX_SCAN_SECONDS)

        def check_chunks(key: layout.CommitKey) -> ChunkPresence:
            return self._find_chunks_in(store, key.session)

        return BackupSearch(store, self.site, selector, self.keys, check_chunks, self.now(), self._search_cache)

    def deleted_before_view(self, site: str | None) -> list[layout.CommitKey]:
        """Return each volume's newest backup that a point-in-time view lacks. The present bank has no such backups."""
        if not isinstance(self.store, PointInTimeStore):
            return []
        return newest_missing_from(self.store, site)

    def doubt_about(self, pvc: tuple[str, str], bank_id: str) -> str:
        if self.at is not None:
            return f"{self.store.where()} does not show newer backups"
        if (found := self.open().bank_id) != bank_id:
            return f"{self.store.where()} holds bank {found}, not {bank_id}"
        store, keys = self.within(MAX_SCAN_SECONDS), self.keys

        def read(key: layout.CommitKey) -> Backup:
            return self._search_cache.point(key) or read_point(store, keys, key)[0]

        self._search_cache.drop_old()
        doubt = AbsenceProof(store, pvc, read, self.now()).doubt()
        # A bucket that was emptied since the bank was opened lists nothing, too.
        if not doubt and ((header := find_header(self.store)) is None or header.bank_id != bank_id):
            return f"{self.store.where()} does not hold bank {bank_id} any more"
        return doubt

    def damaged_backups(self) -> frozenset[tuple[str, BackupId]]:
        """Return site and id of the backups that were reported as damaged, and no later check found intact.
        Raises the error of an unreadable report, because the result would be incomplete."""
        self.open()
        damaged: set[tuple[str, BackupId]] = set()
        for _, report in damage_reports.read_reports(self.within(MAX_SCAN_SECONDS), self.site):
            if isinstance(report, CinderbankError):
                raise report
            damaged.update(report.damage.backups)
        return frozenset(damaged)

    def find_chunks(self, site: str, backup_id: BackupId) -> ChunkPresence:
        self.open()
        return self._find_chunks_in(self.within(MAX_SCAN_SECONDS), layout.SessionRef(site, backup_id))

    def read_start(self, site: str, backup_id: BackupId, count_bytes: int) -> bytes:
        self.open()
        reader = self.open_backup(site, backup_id)
        first = next(reader.entries(), None)
        if first is None or first.is_hole:
            return bytes(count_bytes)
        return bytes(memoryview(reader.read_chunk(first))[:count_bytes])

    def report_difference(self, site: str, backup_id: BackupId, volume_id: VolumeId, drill: str) -> bool:
        self.open()
        if not self.read_only:
            backup = layout.CommitKey(site, backup_id, volume_id)
            damage_reports.report_drill(self.store, self.site, drill, backup, self.now())
        return not self.read_only

    def pin(self, site: str, backup_id: BackupId, reader: str) -> None:
        """Protect a backup from deletion while it is read. Raises SourceGone (BackupNotFound) if it was deleted. On a
        full or ReadOnly store no pin is written, and the backup can still be read."""
        self.pin_before_opening(site, backup_id, reader)
        # A deletion sees only pins that were written before its tombstone (rule W2 in docs/adr/bank-format.md).
        if not self.read_only and self._find_at_site(site, backup_id) is None:
            self.unpin(reader)
            raise SourceGone(f"backup {backup_id} of site {site} was deleted", reason="BackupNotFound")

    def pin_before_opening(self, site: str, backup_id: BackupId, reader: str) -> None:
        """Like `pin`, without its check. The backup is protected only if `open_backup` succeeds afterwards."""
        self.open()
        if self.read_only:
            return
        committed = state.find_commit_key(self.store, site, backup_id)
        with suppress(StoreFull):
            self.pin_remains(BaseRef(site, backup_id, None if committed is None else committed.volume_id), reader)

    def pin_remains(self, base: BaseRef, reader: str) -> None:
        """Pin what remains of a backup, without checking that it exists. While a pinned backup cannot be read, garbage
        collection keeps all chunks of its volume."""
        if not self.read_only:
            self.store.put(layout.intent(self.site, reader), SessionIntent(None, (base,)).dump())

    @contextmanager
    def pinned(self, pin: Callable[[str], None]) -> Iterator[str]:
        """Call `pin` with the id of a new reader, yield that id, and delete its pin at the end. Read-only S3
        credentials or a full store must not prevent reading a backup, so the id is then empty."""
        reader = str(uuid4())
        try:
            try:
                pin(reader)
            except (Forbidden, StoreFull) as error:
                log.warning(
                    "the backup is not protected from deletion, so do not run garbage collection while it is read: %s",
                    error.message,
                )
                reader = ""
            yield reader
        finally:
            try:
                if reader:
                    self.unpin(reader)
            except CinderbankError as error:
                log.warning("a reader's pin remains in the bank until maintenance deletes it: %s", error.message)

    def unpin(self, reader: str) -> None:
        if not self.read_only:
            state.delete_intent(self.store, self.site, reader)

    def heartbeat(self, session: str, site: str | None = None) -> None:
        if not self.read_only:
            self._heartbeats.heartbeat(site or self.site, session)
