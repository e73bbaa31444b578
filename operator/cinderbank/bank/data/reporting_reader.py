"""Reads a backup, and reports the damage that it meets. Whatever restores, exports, serves or copies data uses it.

Damage is proven when a second read fails too, and the backup is still committed afterwards: a store can return wrong
bytes once, and the chunks of a deleted backup are missing by design. An outage, refused credentials, a missing key and
an archived object prove nothing.
"""

import logging
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from cinderbank.bank.data.damage_scope import DamageWriter
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.chunk import Header, max_object_bytes
from cinderbank.bank.format.crypto import list_keys
from cinderbank.bank.format.index import Entry, StoredObject
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.format.patch import OnPrevious
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.damage_reports import Damage
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store.interface import ARCHIVED_REASON, Buffer, DataWithheld, ObjectStore
from cinderbank.errors import CinderbankError, DataCorrupt, InvalidSpec

log = logging.getLogger(__name__)

MAX_PROMPT_REPORTS = 8
"""A reader reports this often at once, and the rest when it ends: a salvage may meet many thousands of lost chunks."""
MAX_CHANGED_ID_DIGITS = 8
"""Data key IDs have at least 20 random hex digits. Two that differ in so few are one ID, and a damaged copy of it."""


class DamageRecorder:
    """Collects the proven damage of one backup, and reports it unless `writer` is None. Thread-safe."""

    def __init__(self, store: ObjectStore, writer: DamageWriter | None, backup: CommitKey) -> None:
        self._store, self._writer, self._backup = store, writer, backup
        self._lock, self._writing = threading.Lock(), threading.Lock()
        self._lost = Damage()
        self._has_news = False
        self._reports = 0
        self._advice = ""

    def has(self, stored: StoredObject) -> bool:
        with self._lock:
            return self._lost.has_chunk(stored.ref, stored.number)

    def record(self, error: CinderbankError, *lost: StoredObject) -> DataCorrupt:
        """Record that the backup failed twice with `error`, because of the `lost` objects or else its own metadata.
        Return the error to raise, which says what was recorded. A report that fails only changes that advice."""
        with self._lock:
            self._has_news |= not self._lost or not all(self._lost.has_chunk(it.ref, it.number) for it in lost)
            self._lost.backups[self._backup.session] = self._backup.volume_id
            for each in lost:
                self._lost.add_chunk(each.ref, each.number)
        self.flush(MAX_PROMPT_REPORTS)
        reason = error.reason if isinstance(error, DataCorrupt) else None
        return DataCorrupt(". ".join(filter(None, (error.message, self._advice))), reason=reason)

    def flush(self, max_reports: int | None = None) -> None:
        """Report what is new, unless `max_reports` were tried already. Threads that wait here share one report."""
        with self._writing:
            with self._lock:
                if not self._has_news or (max_reports is not None and self._reports >= max_reports):
                    return
                lost, self._has_news = Damage(), False
                lost.add_all(self._lost)
            self._reports += 1
            try:
                self._advice = self._report(lost)
            except CinderbankError as error:
                log.warning("the damage of backup %s is not recorded: %s", self._backup.backup_id, error.message)
                self._advice = self._advice_to_check(f"could not be recorded ({error.reason})")
                self._has_news = True

    def _report(self, lost: Damage) -> str:
        """Report the damage if the backup still exists, and return the advice for its errors."""
        if not state.exists(self._store, self._backup):
            return "The backup is no longer in the bank"
        if self._writer is None:
            return self._advice_to_check("is not recorded, because the bank is read-only here")
        self._writer.report(lost)
        if not lost.chunks:
            return "The backup is now marked as damaged"
        return "Every backup that uses this chunk is now marked as damaged, and the next backup stores it again"

    def _advice_to_check(self, outcome: str) -> str:
        return (
            f"The damage {outcome}. First run `cinderbank bank check --level full --volume {self._backup.volume_id}`"
            " with write access, or damaged backups still count as good, and new ones may reuse damaged chunks"
        )


def is_damage(error: BaseException) -> bool:
    """Return True if an error of reading says that the store has lost or changed an object."""
    is_withheld = isinstance(error, DataWithheld) or isinstance(error.__cause__, DataWithheld)
    return isinstance(error, DataCorrupt) and not is_withheld


def read_metadata[T](read: Callable[[], T], recorder: Callable[[], DamageRecorder | None]) -> T:
    """Return what `read` reads of a backup's commit record, manifest or index. Repeat it after damage, and then record
    the damage. `recorder` returns None if the backup does not exist."""
    with suppress(DataCorrupt):
        return read()
    try:
        return read()
    except DataCorrupt as error:
        if not is_damage(error) or (found := recorder()) is None:
            raise
        raise found.record(error) from error


class ReportingReader(BackupReader):
    """A reader that repeats a failed read, and records what fails twice. Call `recorder.flush` at the end."""

    def __init__(self, store: ObjectStore, manifest: Manifest, keys: Keyring | None, recorder: DamageRecorder) -> None:
        super().__init__(store, manifest.key.site, manifest, keys)
        self._recorder = recorder

    def part_body(self, number: int) -> tuple[Buffer, str]:
        return read_metadata(partial(super().part_body, number), lambda: self._recorder)

    def read_chunk(self, entry: Entry, on_previous: OnPrevious | None = None) -> Buffer:
        objects = self.manifest.objects(entry)
        try:
            return super().read_chunk(entry, on_previous)
        except (DataCorrupt, InvalidSpec) as error:
            if error.reason == ARCHIVED_REASON:
                raise
            if proven := list(filter(self._recorder.has, objects)):
                raise self._recorder.record(error, *proven) from error
        self._packs.forget(objects[1:])
        try:
            return super().read_chunk(entry)
        except (DataCorrupt, InvalidSpec) as error:
            if not (lost := self._lost_objects(entry, error)):
                raise
            raise self._recorder.record(error, *lost) from error

    def _lost_objects(self, entry: Entry, error: CinderbankError) -> list[StoredObject]:
        """Return the damaged objects of a chunk that failed with `error`. A pack can be verified by itself, so the full
        object is at fault if all packs are intact."""
        full, *packs = self.manifest.objects(entry)
        errors: dict[StoredObject, CinderbankError] = {}
        for pack in packs:
            try:
                self.read_patches(entry, (pack,))
            except (DataCorrupt, InvalidSpec) as pack_error:
                errors[pack] = pack_error
        return [each for each, cause in (errors or {full: error}).items() if self._is_lost(each, cause)]

    def _is_lost(self, stored: StoredObject, error: CinderbankError) -> bool:
        if is_damage(error):
            return True
        is_about_key = error.reason != ARCHIVED_REASON and (
            isinstance(error, DataCorrupt) or error.reason == "BankKeyMissing"
        )
        return is_about_key and self._names_wrong_key(stored)

    def _names_wrong_key(self, stored: StoredObject) -> bool:
        """Return True if the key of an object only seems to be missing, because the object's header is damaged."""
        if self.keys is None:
            return True  # an unencrypted backup has no encrypted chunks
        body = self._store.get(stored.key, max_object_bytes(self.geometry.chunk_bytes))
        if body is None:
            return False
        named, known = Header.parse(body, stored.key).data_key_id.hex(), list_keys(self._store).wrapped
        distances = [sum(a != b for a, b in zip(named, each, strict=True)) for each in known]
        return 0 < min(distances, default=0) <= MAX_CHANGED_ID_DIGITS
