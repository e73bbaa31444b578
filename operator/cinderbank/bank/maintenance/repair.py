"""Finds lost or damaged objects other than chunks, and repairs them from what remains.

It rewrites copies, links, commit records, tombstones and deletion records; for the last, the caller asserts that the bank is
complete. It deletes no backup or chunk. Idempotent, and safe during backups, restores, deletions and garbage
collection.
"""

from collections.abc import Iterator, Mapping, Set
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field, replace
from datetime import datetime
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.data.commit import commit_record_for, ensure_locked
from cinderbank.bank.data.damage_scope import DamageWriter, find_reported_object
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.chunk import may_be_chunk
from cinderbank.bank.format.index import Entry
from cinderbank.bank.format.manifest import MAX_MANIFEST_BYTES, Manifest
from cinderbank.bank.format.records import COMMIT_OK, COMMIT_VOID, DeletionRecord, Link, Tombstone, TombstoneCause
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.lazy_numpy import np
from cinderbank.bank.maintenance.defects import Defect, DefectKind
from cinderbank.bank.maintenance.first_format import deletions_to_record, describe_voided
from cinderbank.bank.maintenance.lost_links import SharedSessions
from cinderbank.bank.maintenance.references import (
    DEAD_AFTER,
    ENDED_SESSION_RETENTION,
    WINDOW_CHUNKS,
    ChunkReferences,
    LiveChunks,
    ReferenceScanner,
    mark_live_chunks,
)
from cinderbank.bank.maintenance.second_copies import CopyComparer, require_digest
from cinderbank.bank.metadata import inventory, state
from cinderbank.bank.metadata.chunk_presence import ChunkListing
from cinderbank.bank.metadata.damage_reports import Damage
from cinderbank.bank.metadata.deletion_records import draft_deletion_records, write_deletion_records
from cinderbank.bank.metadata.families import read_record, write_link
from cinderbank.bank.metadata.inventory import BankInventory, Volume
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.metadata.state import REPAIR
from cinderbank.bank.object_lock.locks import LockSetting, with_lock
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.consistency import describe_refusal
from cinderbank.bank.store.interface import ObjectStore, is_older, map_parallel
from cinderbank.errors import Conflict, DataCorrupt, InvalidSpec, Unsupported
from cinderbank.facts import BackupId


@dataclass(eq=False, repr=False)
class Repair:
    """Runs one repair. Without `mends` it only reports what it would repair. `_now` is the time by the store's clock.
    Memory: some hundred bytes for each backup, and the chunk bitmaps of one volume."""

    _store: ObjectStore
    _keys: Keyring | None
    _now: datetime
    _: KW_ONLY
    mends: bool
    lock: LockSetting | None = None
    """The Object Lock for the backups that the repair commits."""
    _known: BankInventory = field(default_factory=BankInventory, init=False)
    _tombstones: dict[SessionRef, Tombstone] = field(default_factory=dict, init=False)
    _new_links: list[Link] = field(default_factory=list, init=False)

    def run(self) -> Iterator[Defect]:
        """Yield each defect, after repairing it if possible and `mends` is set. Errors of the store propagate."""
        try:
            yield from self._run()
        except Unsupported as error:
            yield Defect(DefectKind.UNCHECKED, "", f"not everything could be checked: {error.message}", mendable=False)

    def _run(self) -> Iterator[Defect]:
        shared = SharedSessions(self._store, self._keys)
        comparer = CopyComparer(self._store, self._keys, mends=self.mends, reads_all=True, on_manifest=shared.note)
        yield from comparer.of_bank()
        for site in state.list_sites(self._store):
            yield from comparer.of_site(site)
        for key in sorted(comparer.committed.keys() - comparer.described):
            # Read again, as the backup may have been completed after its objects were listed.
            if not comparer.is_described(key) and not state.has_tombstone(self._store, *key.session):
                yield self._lost_manifest_defect(key)
        yield from self._check_sessions(comparer.committed.keys(), shared)

    def _check_sessions(self, committed: Set[CommitKey], shared: SharedSessions) -> Iterator[Defect]:
        """Find all defects other than lost copies. The backups in `committed` have valid commit records."""
        self._known = known = inventory.list_bank(self._store)
        volumes, unknown = inventory.group_by_family(self._store, known)
        yield from self._read_tombstones(volumes)
        # This comes first, because all other repairs work on whole families.
        yield from self._check_links(shared, volumes)
        if self._new_links:
            self._known = known = inventory.list_bank(self._store)
            volumes, unknown = inventory.group_by_family(self._store, known)
        scanner = ReferenceScanner(
            self._store, known, self._keys, lambda at: is_older(at, ENDED_SESSION_RETENTION, self._now)
        )
        alive = set(self._active_sessions())
        for volume, sessions in sorted(volumes.items()):
            inactive = [
                each
                for each in sorted(sessions)
                if (volume[0], each) not in alive and known.key(volume, each) not in committed
            ]
            yield from self._check_volume(volume, sessions, inactive, scanner)
        for key in sorted(known.voided):
            yield Defect(DefectKind.COMMIT_RECORD, layout.manifest(*key), describe_voided(key), key, mendable=False)
        yield from self._find_vanished_backups()
        yield from self._check_reader_intents(alive)
        for ref in sorted(unknown):
            if ref not in alive:
                yield self._unknown_session_defect(*ref)

    def _check_links(self, shared: SharedSessions, families: Mapping[Volume, set[BackupId]]) -> Iterator[Defect]:
        """Find the links that manifests need and that are lost; with `mends`, write them."""
        for link, backup in shared.find_lost_links(self._known, families, self._now):
            if self.mends:
                write_link(self._store, link)
                self._new_links.append(link)
            problem = (
                f"backup {backup.backup_id} of volume {link.volume_id} at site {link.site} reuses chunks of volume"
                f" {link.linked}, but the link between the two is missing. Delete nothing with version 0.6.0 or earlier"
                f" until {REPAIR} has written it again"
            )
            yield Defect(DefectKind.LINK, link.key, problem, backup)

    def _find_vanished_backups(self) -> Iterator[Defect]:
        """Find backups of which only an entry in a deletion record remains. Garbage collection waits for them."""
        known = self._known
        for (site, volume_id), records in sorted(known.deletion_records.items()):
            for session in sorted({each for record in records.values() for each in record.live}):
                key = known.key((site, volume_id), session)
                if key in known.commit_records or any(
                    key.session in each for each in (known.sessions, known.tombstones, known.intents)
                ):
                    continue
                if self._has_unlisted_marker(key):
                    continue
                # It may have ended between two listings.
                if not state.commit_state(self._store, key) and not state.has_tombstone(self._store, site, session):
                    problem = (
                        f"backup {session} of volume {volume_id} at site {site} was not deleted, but nothing is left"
                        " of it. If the bank is being copied, wait until the copy is complete. Otherwise restore its"
                        f" objects, or delete it with `cinderbank bank delete {session} --site {site} --yes`"
                    )
                    yield Defect(DefectKind.UNKNOWN, layout.commit_record(*key), problem, key, mendable=False)

    def _active_sessions(self) -> Iterator[tuple[str, str]]:
        """Yield sessions and readers with a recent heartbeat, or with one of unknown age."""
        closed = {key.session for key in self._known.closed}
        for site in state.list_sites(self._store):
            for kind in ("intents", "beats"):
                for session, row in state.list_intents(self._store, site, kind):
                    if (site, session) not in closed and not is_older(row.last_modified, DEAD_AFTER, self._now):
                        yield site, session

    def _read_tombstones(self, volumes: Mapping[Volume, set[BackupId]]) -> Iterator[Defect]:
        """Load the tombstones of sessions that still have objects. Report damaged ones; with `mends`, rewrite them."""
        volume_of = {(site, each): volume_id for (site, volume_id), sessions in volumes.items() for each in sessions}

        def read(ref: SessionRef) -> Tombstone | DataCorrupt | None:
            try:
                return state.read_tombstone(self._store, *ref)
            except DataCorrupt as error:
                return error

        refs = sorted(self._known.tombstones.keys() & self._known.sessions)
        for ref, found in zip(refs, map_parallel(read, refs), strict=True):
            if isinstance(found, DataCorrupt):
                volume_id = self._known.volume_ids.get(ref) or volume_of.get(ref)
                # Treat it as a deleted backup: if its deletion record is missing, that is written again later.
                tombstone = self._tombstones[ref] = Tombstone(volume_id, TombstoneCause.DELETED)
                if self.mends:
                    self._store.put(layout.tombstone(*ref), tombstone.dump())
                yield Defect(DefectKind.MARK, layout.tombstone(*ref), f"{found.message}; {REPAIR} writes it again")
            elif found is not None:
                self._tombstones[ref] = found

    def _check_volume(
        self, volume: Volume, sessions: set[BackupId], inactive: list[BackupId], scanner: ReferenceScanner
    ) -> Iterator[Defect]:
        """Check a volume's deletion records, and its `inactive` sessions: uncommitted, with no recent heartbeat."""
        site = volume[0]
        needs: ChunkReferences | None = None
        # This comes first, because uncommitted backups are checked against the deletion records.
        yield from self._check_deletion_records(volume, sessions - self._deleted_backups(volume), inactive)
        yield from self._renew_deletion_record(volume, sessions)
        deleted = self._deleted_backups(volume)
        for session in inactive:
            key = self._known.key(volume, session)
            if session in deleted or SessionRef(site, session) in self._known.tombstones:
                continue
            if self._has_unlisted_marker(key):
                continue
            commit_state = state.commit_state(self._store, key)
            if commit_state == COMMIT_OK:
                continue
            if not state.has_manifest(self._store, key):
                if commit_state != COMMIT_VOID:
                    yield self._unknown_session_defect(site, session, key)
                continue
            try:
                needs = needs or scanner.needs(volume, sessions)
            except (InvalidSpec, Unsupported) as error:
                problem = (
                    f"backup {session} of site {site} has no commit record, and cannot be checked: {error.message}"
                )
                name = layout.manifest(*key)
                yield Defect(DefectKind.UNCHECKED, name, problem, key, mendable=False)
                continue
            defect = self._check_uncommitted(key, needs)
            if defect is not None:
                yield defect

    def _has_unlisted_marker(self, key: CommitKey) -> bool:
        """Return True if the session has begun or was deleted so recently that the listings do not show it."""
        if not self._store.has_stale_listings():
            return False
        has_unlisted_intent = not self._known.is_open(key.session) and state.is_running(self._store, key)
        return has_unlisted_intent or state.has_tombstone(self._store, *key.session)

    def _deleted_backups(self, volume: Volume) -> set[BackupId]:
        return {each for record in self._known.deletion_records.get(volume, {}).values() for each in record.deleted}

    def _check_uncommitted(self, key: CommitKey, needs: ChunkReferences) -> Defect | None:
        """Return the defect of a session whose commit record was lost, voided in an incomplete copy, or never written;
        None if it was deleted meanwhile. With `mends`, commit it, but only if it can be restored now, and no garbage
        collection, even a running one, may delete the chunks that it reuses (docs/adr/0015)."""
        name = layout.manifest(*key)
        try:
            read = state.read_manifest(self._store, *key, self._keys)
            if read is None:
                return None
            manifest, digest = read
            if problem := self._stale_listing_problem(key, manifest):
                return Defect(DefectKind.COMMIT_RECORD, name, problem, key, mendable=False)
            encrypted = manifest.hash_key is not None
            cause = (
                state.foreign_manifest_reason(name, self._keys, encrypted=encrypted)
                or self._lost_chunks_reason(key, manifest)
                or self._unsafe_reuse_reason(key, manifest, needs)
            )
        except (InvalidSpec, Unsupported) as error:
            problem = f"{name} has no commit record, and cannot be checked: {error.message}"
            return Defect(DefectKind.UNCHECKED, name, problem, key, mendable=False)
        except DataCorrupt as error:
            cause = error.message
        where = f"{key.backup_id} of site {key.site}"
        if cause:
            problem = (
                f"{where} has a manifest but no commit record, and cannot be restored as a backup: {cause}. `cinderbank"
                f" bank export {key.backup_id} FILE --site {key.site} --salvage` writes what is left of it; make a new"
                f" backup, and delete this one with `cinderbank bank delete {key.backup_id} --site {key.site} --yes`"
            )
            return Defect(DefectKind.COMMIT_RECORD, name, problem, key, mendable=False)
        if self.mends and not self._commit(key, manifest, digest):
            return None
        problem = f"backup {where} is complete, but has no commit record; {REPAIR} writes it again"
        return Defect(DefectKind.COMMIT_RECORD, name, problem, key)

    def _stale_listing_problem(self, key: CommitKey, manifest: Manifest) -> str:
        """Return why only current listings could show whether the session may be committed (S6); else ""."""
        if not self._store.has_stale_listings():
            return ""
        if any(state.has_tombstone(self._store, *base) for base in manifest.sessions[1:]):
            risk = "a garbage collection may be deleting the chunks that it shares with a deleted backup"
        elif self._lost_chunks_reason(key, manifest):
            risk = "it is not known whether those of its chunks that are not listed are lost"
        else:
            return ""
        return f"backup {key.backup_id} of site {key.site} has no commit record; {describe_refusal(self._store, risk)}"

    def _lost_chunks_reason(self, key: CommitKey, manifest: Manifest) -> str:
        listing, missing = ChunkListing(self._store), 0
        listing.prefetch(manifest.sessions)
        for entry in self._data_entries(key, manifest):
            max_bytes = partial(manifest.geometry.max_plain_bytes, entry.index)
            sizes = (listing.size_of(each.ref, each.number) for each in manifest.objects(entry))
            if not all(may_be_chunk(size, max_bytes(is_pack=at > 0)) for at, size in enumerate(sizes)):
                missing += 1
        return f"{missing} of its chunks are lost" if missing else ""

    def _data_entries(self, key: CommitKey, manifest: Manifest) -> Iterator[Entry]:
        for entry in BackupReader(self._store, key.site, manifest, self._keys).entries():
            if not entry.is_hole:
                yield entry

    def _unsafe_reuse_reason(self, key: CommitKey, manifest: Manifest, needs: ChunkReferences) -> str:
        """Return why garbage collection may delete chunks that the backup reuses; empty if it may not."""
        volume = self._known.family_of(key)
        bases = {session.backup_id for session in manifest.sessions[1:]}
        records = self._known.deletion_records.get(volume, {}).values()
        deleted: set[BackupId] = set().union(*(record.over for record in records))
        for base in sorted(bases - deleted):
            base_key = self._known.key(volume, base)
            if self._known.is_deleted(base_key):
                return f"backup {base}, whose chunks it reuses, was just deleted; run the repair again"
        if not bases & deleted:
            return ""
        if needs.kept:
            return needs.kept
        for record in records:
            if not bases & record.over:
                continue
            members = [needs.live[each] for each in sorted(record.live) if each in needs.live]
            live: LiveChunks | None = None
            for ref, number, _ in (
                each for entry in self._data_entries(key, manifest) for each in manifest.objects(entry)
            ):
                if ref.backup_id not in record.over:
                    continue
                if live is None or number not in live.window:
                    first = number - number % WINDOW_CHUNKS
                    window = range(first, first + WINDOW_CHUNKS)
                    live = mark_live_chunks(self._store, self._keys, members, window)
                numbers = np.array([number], np.uint32)
                if not live.holds(ref.session, ref.attempt, numbers).all():
                    return (
                        f"it reuses chunks of backup {ref.backup_id}, whose deletion did not take this backup into"
                        " account"
                    )
        return ""

    def _commit(self, key: CommitKey, manifest: Manifest, digest: str) -> bool:
        """Write the commit record again. Returns False when the backup was deleted in the meantime."""
        name, commit_key = layout.manifest(*key), layout.commit_record(*key)
        parse = partial(require_digest, name, digest)
        body = redundancy.read(self._store, name, MAX_MANIFEST_BYTES, parse)
        if body is None:
            return False
        if find_reported_object(self._store, manifest, self._keys):
            # Its data is worth keeping, but it must never count as good.
            writer = DamageWriter(self._store, key.site, self._keys, lambda: self._now)
            writer.report(Damage(backups={key.session: key.volume_id}))
        # The lock that the manifest declares may no longer hold.
        lock = ensure_locked(self._store, replace(manifest, lock=None), self._keys, self.lock, lambda: self._now)
        store = with_lock(self._store, lock, self._now)
        redundancy.put(store, name, body)
        # The second copy first: it takes precedence over a VOID commit record.
        redundancy.put(store, commit_key, commit_record_for(manifest, digest, lock).dump())
        if state.has_tombstone(self._store, *key.session):
            redundancy.delete(self._store, [commit_key])
            return False
        state.end_intent(self._store, key)
        return True

    def _check_deletion_records(
        self, volume: Volume, uncovered: set[BackupId], inactive: list[BackupId]
    ) -> Iterator[Defect]:
        """Find deleted backups whose deletion record is lost; with `mends`, write it. One that was never written is
        left to garbage collection, unless `deletions_to_record` requires it now."""
        site = volume[0]
        tombstones = {each: self._tombstones.get(SessionRef(site, each)) for each in uncovered}
        lost = {each for each, it in tombstones.items() if it and it.cause is TombstoneCause.DELETED}
        if self._store.has_stale_listings() and any(self._has_own_record(volume, each) for each in sorted(lost)):
            return  # that record is only unlisted, and it has replaced the earlier ones
        lost |= deletions_to_record(self._store, self._known, volume, tombstones, inactive)
        if lost:
            yield self._write_deletion_record(volume, lost, "is missing")

    def _renew_deletion_record(self, volume: Volume, sessions: set[BackupId]) -> Iterator[Defect]:
        """Find deletion records that the deletions of a family did not keep current while one of its links was lost;
        with `mends`, replace them. Garbage collection does that by itself where listings can be stale."""
        if self._store.has_stale_listings():
            return
        # The records from the time without the link omit the backups beyond it.
        was_split = any(self._known.family(link.site, link.volume_id) == volume for link in self._new_links)
        covered: set[BackupId] = set()
        outdated: set[BackupId] = set()
        for name, record in self._known.deletion_records.get(volume, {}).items():
            is_outdated = was_split or self._lists_deleted_backup(volume, name, record)
            (outdated if is_outdated else covered).update(record.deleted)
        deleted = {each for each in (outdated - covered) & sessions if SessionRef(volume[0], each) in self._tombstones}
        if deleted:
            yield self._write_deletion_record(volume, deleted, "is out of date")

    def _lists_deleted_backup(self, volume: Volume, name: str, record: DeletionRecord) -> bool:
        """Return True if a member of `live` was deleted, and that deletion has ended without replacing this record."""
        for member in sorted(record.live):
            if SessionRef(volume[0], member) not in self._known.tombstones:
                continue
            with suppress(DataCorrupt):
                tombstone = state.read_tombstone(self._store, volume[0], member)
                if tombstone is not None and tombstone.cause is TombstoneCause.DELETED:
                    return read_record(self._store, name) == record
        return False

    def _write_deletion_record(self, volume: Volume, deleted: Set[BackupId], condition: str) -> Defect:
        """Return the defect that these backups lack a usable deletion record; with `mends`, write it first."""
        keys = [self._known.key(volume, each) for each in sorted(deleted)]
        site, session, volume_id = keys[0]
        name = layout.deletion_record(site, session, volume_id)
        # A tombstone that is marked already may name its own volume, where the key has only that of the family.
        is_marked = self._tombstones[keys[0].session].cause is TombstoneCause.DELETED
        try:
            if self.mends:
                drafts = write_deletion_records(self._store, keys, marked=[] if is_marked else keys[:1])
            else:
                drafts = draft_deletion_records(self._store, keys)
        except Conflict as error:
            return Defect(DefectKind.DELETION_RECORD, name, f"{error.message}; run {REPAIR} again", mendable=False)
        self._known.deletion_records.setdefault(volume, {}).update((each.name, each.record) for each in drafts)
        return Defect(
            DefectKind.DELETION_RECORD,
            name,
            f"backup {session} of volume {volume_id} at site {site} was deleted, and its deletion record, the list of"
            f" backups that may need its chunks, {condition}, so none of them is deleted; if the bank is complete (it"
            f" is not being copied), {REPAIR} writes it again",
        )

    def _has_own_record(self, volume: Volume, deleted: BackupId) -> bool:
        name = layout.deletion_record(*self._known.key(volume, deleted))
        return name not in self._known.deletion_records.get(volume, {}) and read_record(self._store, name) is not None

    def _check_reader_intents(self, alive: set[tuple[str, str]]) -> Iterator[Defect]:
        """Find unreadable intents of dead readers, which might pin any backup; with `mends`, delete them."""
        for (site, reader), intent in sorted(self._known.intents.items(), key=lambda row: row[0]):
            if intent is not None or layout.is_backup_id(reader) or (site, reader) in alive:
                continue
            name = layout.intent(site, reader)
            if self.mends:
                state.delete_intent(self._store, site, reader)
            yield Defect(
                DefectKind.MARK,
                name,
                f"{name} cannot be read, and its reader has sent no heartbeat for a day; {REPAIR} deletes it",
            )

    @staticmethod
    def _lost_manifest_defect(key: CommitKey) -> Defect:
        name, options = layout.manifest(*key), f"--site {key.site}"
        problem = (
            f"both copies of {name} are lost or damaged. `cinderbank bank export {key.backup_id} FILE {options}"
            f" --salvage` writes what is left of the backup; `cinderbank bank delete {key.backup_id} {options} --yes`"
            " deletes it"
        )
        return Defect(DefectKind.MANIFEST, name, problem, key, mendable=False)

    @staticmethod
    def _unknown_session_defect(site: str, backup_id: BackupId, key: CommitKey | None = None) -> Defect:
        options = f"--site {site}"
        return Defect(
            DefectKind.UNKNOWN,
            layout.session_chunks_prefix(site, backup_id),
            f"session {backup_id} of site {site} has stored objects, but neither a commit record nor a manifest. If"
            f" the bank is being copied, wait until the copy is complete. `cinderbank bank export {backup_id} FILE"
            f" {options} --salvage` writes what is left of it; `cinderbank bank delete {backup_id} {options} --yes`"
            " deletes it",
            key,
            mendable=False,
        )
