"""Compares the two copies of each metadata object, and restores a lost or damaged one from the other."""

import logging
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, nullcontext, suppress
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import cached_property, partial
from itertools import groupby

from cinderbank.bank import layout
from cinderbank.bank.catalog.listing import READERS, list_both_copies
from cinderbank.bank.first_format import SingleCopies
from cinderbank.bank.format.chunk import max_object_bytes
from cinderbank.bank.format.index import ENTRY_BYTES, MAX_PART_ENTRIES
from cinderbank.bank.format.index_parts import decode_part
from cinderbank.bank.format.manifest import MAX_MANIFEST_BYTES, Manifest, object_digest
from cinderbank.bank.format.records import (
    COMMIT_OK,
    MAX_DELETION_RECORD_BYTES,
    VOID_RECORD,
    CommitRecord,
    Fields,
    parse_record_or_link,
)
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.maintenance.defects import Defect, DefectKind
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.chunk_presence import INSTANT_CLASSES
from cinderbank.bank.metadata.damage_reports import MAX_REPORT_BYTES, DamageReport
from cinderbank.bank.metadata.keyring import Keyring, keys_of_backup
from cinderbank.bank.metadata.state import REPAIR, StoredCommit
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ARCHIVED_REASON, MAX_CONTROL_BYTES, DataWithheld, ObjectStore, run_parallel
from cinderbank.errors import DataCorrupt, Forbidden, InvalidSpec, StoreFull, Unsupported

log = logging.getLogger(__name__)


VOID_BYTES = len(VOID_RECORD.dump())
MAX_PART_BYTES = max_object_bytes(MAX_PART_ENTRIES * ENTRY_BYTES)
SMALL_OBJECT_BYTES = 256 << 10
MAX_LARGE_OBJECTS = 4
"""Limits the memory: of the objects whose copies are compared at once, only so many are not small."""
CopySizes = tuple[int | None, int | None]
"""Sizes of the first and the second copy; None for a missing one."""


@dataclass(eq=False, repr=False)
class CopyComparer:
    """Compares the two copies of every metadata object; with `mends` it restores one that is lost or damaged. It
    compares listed sizes, and with `reads_all` also the content. The backup may be deleted at the same time, so its
    tombstone is checked before and after, and a copy that was restored too late is deleted again."""

    _store: ObjectStore
    _keys: Keyring | None = None
    _: KW_ONLY
    mends: bool = False
    reads_all: bool = False
    committed: dict[CommitKey, StoredCommit] = field(default_factory=dict, init=False)
    """The valid commit records that were read."""
    described: set[CommitKey] = field(default_factory=set, init=False)
    """With `reads_all`: the backups that have an intact copy of their committed manifest."""
    on_manifest: Callable[[CommitKey, bytes], None] = lambda key, body: None
    """Called, from any thread, with each intact copy of a committed manifest that was read."""
    _read: tuple[CommitKey, Manifest] | None = field(default=None, init=False)
    """The manifest that was read last: the objects of one backup are listed together."""

    def __post_init__(self) -> None:
        self._single = SingleCopies(self._store)
        self._large_objects = threading.Semaphore(MAX_LARGE_OBJECTS)

    def compare_header(self) -> Iterator[Defect]:
        return self._compare_below(layout.BANK, self._compare_bank_object)

    def of_bank(self) -> Iterator[Defect]:
        """Compare bank.json and the objects below `keys/`. The wrapped keys of a removed KEK are never restored."""
        yield from self.compare_header()
        yield from self._compare_below(layout.KEYS, self._compare_bank_object)

    def of_site(self, site: str) -> Iterator[Defect]:
        yield from self._compare_below(layout.folder(site, "seals"), self._compare_commit)
        yield from self._compare_below(layout.backups_prefix(site), self._compare_backup_object)
        yield from self._compare_below(layout.deletion_records_prefix(site), self._compare_deletion_record)
        yield from self._compare_below(layout.scrubs_prefix(site), self._compare_report)

    def of_backup(self, key: CommitKey) -> Iterator[Defect]:
        yield from self._compare_below(layout.commit_record_prefix(*key.session), self._compare_commit)
        yield from self._compare_below(layout.backup_prefix(*key), self._compare_backup_object)

    def _compare_below(self, prefix: str, compare: Callable[[str, CopySizes], Iterator[Defect]]) -> Iterator[Defect]:
        if self.reads_all:
            calls = (partial(self._compare_in_thread, compare, *args) for args in self._list_candidates(prefix))
            with closing(run_parallel(calls, READERS)) as found:
                for defects in found:
                    yield from defects.result()
        else:
            for name, sizes in self._list_candidates(prefix):
                yield from compare(name, sizes)

    def _compare_in_thread(
        self, compare: Callable[[str, CopySizes], Iterator[Defect]], name: str, sizes: CopySizes
    ) -> list[Defect]:
        is_large = any(size > SMALL_OBJECT_BYTES for size in sizes if size)
        with self._large_objects if is_large else nullcontext():
            return list(compare(name, sizes))

    def _list_candidates(self, prefix: str) -> Iterator[tuple[str, CopySizes]]:
        """Yield the key and both sizes of each object whose copies must be compared. Holds a page of each listing."""
        for key, rows in groupby(list_both_copies(self._store, prefix, ""), key=lambda row: layout.first_copy(row.key)):
            copies = list(rows)
            found = {row.key == key: row.size_bytes for row in copies}
            sizes = found.get(True), found.get(False)
            one_may_be_archived = len({row.storage_class in INSTANT_CLASSES for row in copies}) > 1
            if self.reads_all or sizes[0] != sizes[1] or one_may_be_archived:
                yield key, sizes

    def _is_of_removed_kek(self, name: str) -> bool:
        pair = layout.parse_wrapped_key(name)
        return pair is not None and redundancy.exists(self._store, layout.retired_key(pair[1]))

    def _read_commit(self, key: CommitKey) -> StoredCommit | None:
        """Return a backup's commit record, cached; None if it is missing, VOID or unreadable."""
        if key not in self.committed:
            with suppress(DataCorrupt, Unsupported):
                if (found := state.read_ok_commit(self._store, *key)) is not None:
                    self.committed[key] = found
        return self.committed.get(key)

    def is_described(self, key: CommitKey) -> bool:
        """Return True when a copy of the manifest is the one that the commit record names."""
        name = layout.manifest(*key)
        parse = partial(require_digest, name, self.committed[key].commit_record.manifest_digest)
        try:
            return redundancy.read(self._store, name, MAX_MANIFEST_BYTES, parse) is not None
        except DataCorrupt as error:
            return isinstance(error, DataWithheld)  # a check reports it

    def _compare_bank_object(self, name: str, _: CopySizes) -> Iterator[Defect]:
        if self._is_of_removed_kek(name) or not (name == layout.BANK or name.startswith(layout.KEYS)):
            return
        defects = list(self._compare(name, MAX_CONTROL_BYTES, partial(Fields.parse, where=name)))
        if defects and self.mends and self._is_of_removed_kek(name):
            redundancy.delete(self._store, [name])
        else:
            yield from defects

    def _compare_deletion_record(self, name: str, _: CopySizes) -> Iterator[Defect]:
        if layout.parse_deletion_record(name) is not None:
            yield from self._compare(name, MAX_DELETION_RECORD_BYTES, partial(parse_record_or_link, where=name))

    def _compare_report(self, name: str, _: CopySizes) -> Iterator[Defect]:
        if layout.parse_scrub(name) is not None:
            # A report that a check is deleting may be restored: its damage is then shown until the next check.
            yield from self._compare(name, MAX_REPORT_BYTES, partial(DamageReport.parse, where=name))

    def _compare_backup_object(self, name: str, sizes: CopySizes) -> Iterator[Defect]:
        found = layout.parse_backup_object(name)
        commit = None if found is None else self._read_commit(found.backup)
        if found is None or commit is None:
            return  # the backup is being written, was never committed, or was deleted
        if found.part is not None:
            yield from self._compare_part(name, sizes, commit, *found.part)
            return

        def parse(body: bytes) -> None:
            require_digest(name, commit.commit_record.manifest_digest, body)
            self.described.add(commit.key)
            self.on_manifest(commit.key, body)

        yield from self._compare(name, MAX_MANIFEST_BYTES, parse, commit.key)

    def _compare_commit(self, name: str, sizes: CopySizes) -> Iterator[Defect]:
        key = layout.parse_commit_key(name)
        # A VOID commit record has no second copy; no other commit record is as short.
        if key is None or sizes == (VOID_BYTES, None):
            return
        if self.mends and sizes[1] is None and self._single.of_backup(key):
            # Complete one backup at a time: if it has only some second copies, a check reports the others as lost.
            yield from self._compare_below(layout.backup_prefix(*key), self._compare_backup_object)
        digests: set[str] = set()
        manifest_digests: set[str] = set()

        def parse(body: bytes) -> None:
            record = CommitRecord.parse(body, name)
            if record.state != COMMIT_OK:
                raise DataCorrupt(f"{name}: is VOID, but its other copy is not")
            if manifest_digests and record.manifest_digest not in manifest_digests:
                raise DataCorrupt(f"{name}: contains the commit record of another backup")
            digests.add(record.manifest_digest)
            self.committed[key] = StoredCommit(key, record)

        yield from self._compare(name, MAX_CONTROL_BYTES, parse, key)
        if len(digests) > 1:
            # A commit record does not name its backup; its manifest does.
            copies = self._read_copies(layout.manifest(*key), MAX_MANIFEST_BYTES)
            manifest_digests |= {object_digest(body) for body in copies if body is not None} or {""}
            yield from self._compare(name, MAX_CONTROL_BYTES, parse, key)

    def _read_copies(self, name: str, max_bytes: int) -> Iterator[bytes | None]:
        """Yield the bytes of both copies; None for one that is lost, or that the store does not return."""
        for copy_key in redundancy.both_keys(name):
            body = None
            with suppress(DataCorrupt):
                body = self._store.get(copy_key, max_bytes)
            yield body

    def _compare_part(
        self, name: str, sizes: CopySizes, commit: StoredCommit, attempt: int, number: int
    ) -> Iterator[Defect]:
        first, second = self._read_copies(name, MAX_PART_BYTES)
        if first == second:
            return  # if both are damaged, reading the index reports it
        key = commit.key
        read = self._read
        try:
            if read is None or read[0] != key:
                self._read = read = key, state.read_committed_manifest(self._store, commit, self._keys_accepting_plain)
            manifest = read[1]
            data_keys = keys_of_backup(self._keys, manifest.hash_key)
        except redundancy.DAMAGE_ERRORS as error:
            if None in sizes and isinstance(error, InvalidSpec):
                # Without its key the remaining copy cannot be verified, but duplicating it overwrites nothing.
                yield from self._compare(name, MAX_PART_BYTES, bytes, key)
            elif not state.has_tombstone(self._store, *key.session):
                problem = (
                    f"the two copies of {name} differ, and the manifest that shows which one is right cannot be"
                    f" read: {error.message}"
                )
                yield Defect(DefectKind.UNCHECKED, name, problem, key, mendable=False)
            return
        if number >= len(manifest.parts) or manifest.parts[number].attempt != attempt:
            return  # the part belongs to an abandoned attempt

        def parse(body: bytes) -> None:
            try:
                sizes, part = manifest.geometry, manifest.parts[number]
                decode_part(body, name, sizes.part_length(number), part, data_keys, sizes.entry_bytes)
            except (Unsupported, InvalidSpec) as error:  # see `DAMAGE_ERRORS`; the hash shows which copy is right
                raise DataCorrupt(error.message) from error

        yield from self._compare(name, MAX_PART_BYTES, parse, key)

    @cached_property
    def _keys_accepting_plain(self) -> Keyring | None:
        """Our keyring, also accepting backups from before the bank got a key: their copies are repaired too."""
        return self._keys and replace(self._keys, accepts_plain=True)

    def _compare(
        self, name: str, max_bytes: int, parse: Callable[[bytes], object], backup: CommitKey | None = None
    ) -> Iterator[Defect]:
        """Yield a defect if a copy of the object is lost or damaged; with `mends`, repair it. Two damaged copies are
        reported only for a wrapped key: readers report other objects, but nobody reads the keys of an offline KEK."""
        try:
            intact, bad = redundancy.check_copies(self._store, name, max_bytes, parse)
        except Unsupported as error:
            if len(set(self._read_copies(name, max_bytes))) > 1:  # else a newer version wrote both
                problem = f"the two copies of {name} differ, and one cannot be read here: {error.message}"
                yield Defect(DefectKind.UNCHECKED, name, problem, backup, mendable=False)
            return
        if intact is None and layout.parse_wrapped_key(name) and (damage := next(filter(None, bad.values()), None)):
            problem = f"no copy of {name} can be read; restore one from a copy of the bank: {damage.message}"
            yield Defect(DefectKind.UNCHECKED, name, problem, mendable=False)
        if intact is None or not bad:
            return
        ((copy_key, damage),) = bad.items()
        if backup is not None and state.has_tombstone(self._store, *backup.session):
            return
        is_single = (copy_key != name and damage is None) and (
            self._single.of_object(intact) if backup is None else self._single.of_backup(backup)
        )
        if self.mends:
            self._store.put(copy_key, intact)
            if backup is not None and state.has_tombstone(self._store, *backup.session):
                self._store.delete_many([copy_key])
                return
        if is_single:
            problem = f"{name} has no second copy yet; maintenance or {REPAIR} writes it"
            yield Defect(DefectKind.COPY, copy_key, problem, backup, is_loss=False)
            return
        how = "lost" if damage is None else "archived" if damage.reason == ARCHIVED_REASON else "damaged"
        problem = f"{copy_key} is {how}; its other copy is intact, and {REPAIR} restores it"
        yield Defect(DefectKind.COPY, copy_key, problem, backup)


def require_digest(name: str, digest: str, body: bytes) -> bytes:
    if object_digest(body) != digest:
        raise DataCorrupt(f"{name}: does not match the commit record")
    return body


def repair_copies(store: ObjectStore, keys: Keyring | None = None) -> int:
    """Restore every copy that is lost, archived, or of another size than the other, and return their number. Skip those
    that may not be written (of another site, on a full store); outages propagate. Idempotent. Sends two LISTs for 1000
    objects, and a few requests for each repair. Needs no key unless the size of an index part differs."""
    comparer, count = CopyComparer(store, keys, mends=True), 0
    for found in (comparer.of_bank(), *map(comparer.of_site, state.list_sites(store))):
        try:
            for defect in found:
                if defect.mendable:
                    count += 1
        except (Forbidden, StoreFull) as error:
            log.info("lost copies are not restored: %s", error.message)
    return count
