"""Copies a backup into another bank and encrypts it with the keys of that bank.

The original is pinned, and the copy is written and resumed like any backup (rules W1 to W7 in docs/adr/bank-format.md),
with the same memory (`pipeline`). Its base is an earlier backup of the volume in the target. It keeps the chunk size,
so its content hash is the same if neither bank is encrypted. `copy_reads` decides which chunks it downloads.
"""

import secrets
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.commit import ReusesDamage
from cinderbank.bank.data.heartbeats import send_heartbeats
from cinderbank.bank.data.patching import geometry_for
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.data.relatives import kinship_of
from cinderbank.bank.data.writer import delete_journal, existing_manifest
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.format.records import SessionIntent
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.damage_reports import report_outdated_copies
from cinderbank.bank.metadata.keyring import BackupKeys
from cinderbank.bank.store.interface import ObjectStore, map_parallel
from cinderbank.bank.store.parallel import run_in_background
from cinderbank.bank.store.resources import compute_slots
from cinderbank.errors import DataCorrupt, InvalidSpec, SourceGone
from cinderbank.facts import ENCRYPTION_TAG, VolumeId
from cinderbank.lineage import Kinship
from cinderbank.ports.jobs import CopyTransfer
from cinderbank.transfer.copy_reads import copy_chunks
from cinderbank.transfer.pipeline import BackupAttempt, TransferLimits, limits_for
from cinderbank.transfer.progress import ProgressMeter

_ENCODING_BYTES = 8 << 20
"""The total size of the chunks that are encoded at once, with the default budget. It is less than in a backup, because
a copy also needs memory for decoding and for packs, and too few chunks would remain in flight."""


def run_copy(
    transfer: CopyTransfer,
    source: StoredBank,
    target: StoredBank,
    meter: ProgressMeter,
    *,
    limits: TransferLimits | None = None,
) -> Manifest:
    """Write and commit the copy, and return its manifest. An existing copy is compared and checked for lost chunks.
    The copy of an outdated backup is reported as outdated too.

    Idempotent. The hash of every chunk is checked before it is stored, and only a complete copy is committed. Raises
    InvalidSpec (CopyToItself, CopySiteMismatch, CopyWouldBePlain), Forbidden (BankReadOnly), SourceGone
    (BackupNotFound; SessionBroken when a session with this id has ended in the target), DataCorrupt when the original
    or an existing copy is damaged, and what both banks raise.
    """
    require_copyable(transfer.site, source, target)
    with (
        source.pinned(partial(source.pin_before_opening, transfer.site, transfer.backup_id)) as reader_uid,
        source.reporting(source.open_backup(transfer.site, transfer.backup_id)) as reader,
    ):
        size = reader.geometry.size_bytes
        if size != transfer.size_bytes:
            raise DataCorrupt(f"backup {transfer.backup_id} has {size} bytes, {transfer.size_bytes} were requested")
        keys = target.writing_keys()
        if keys is None:
            require_plain_allowed(reader.manifest, target, allow_plain=transfer.allow_plain)
        copy = _CopyAttempt(transfer, source.open().bank_id, target, reader, keys, meter, limits)
        with send_copy_heartbeats(source, target, transfer, reader_uid):
            manifest = copy.run()
    copy_ids = {transfer.backup_id: [transfer.copy_id]}
    report_outdated_copies(source.store, target.store, transfer.site, lambda it: copy_ids.get(it, ()), target.now())
    return manifest


@dataclass(frozen=True)
class _CopyAttempt:
    _transfer: CopyTransfer
    _source_bank_id: str
    _target: StoredBank
    _reader: BackupReader
    _keys: BackupKeys | None
    _meter: ProgressMeter
    _limits: TransferLimits | None

    @property
    def _original(self) -> Manifest:
        return self._reader.manifest

    @property
    def _session(self) -> SessionRef:
        return SessionRef(self._transfer.site, self._transfer.copy_id)

    def run(self) -> Manifest:
        manifest = self._committed_manifest()
        if manifest is not None:
            self._accept_existing(manifest)
            self._require_readable()
            return manifest
        try:
            return self._write_and_commit()
        except SourceGone as error:
            # Another process that writes the same copy may have been faster.
            manifest = self._committed_manifest() if error.reason == "SessionBroken" else None
            if manifest is None:
                raise
            return self._accept_existing(manifest)

    def _committed_manifest(self) -> Manifest | None:
        site, copy_id = self._session.site, self._session.backup_id
        found = state.read_commit(self._target.store, site, copy_id, self._original.description.volume_id)
        if found is None or not found.is_ok or state.has_tombstone(self._target.store, site, copy_id):
            return None
        return state.read_committed_manifest(self._target.store, found, self._target.keys)

    def _require_readable(self) -> None:
        found = self._target.find_chunks(*self._session)
        if found.problem or found.missing:
            problem = found.problem or f"{found.missing} of its chunks are missing"
            raise DataCorrupt(
                f"the bank at {self._target.store.where()} has the copy {self._session.backup_id}, but it cannot be"
                f" restored: {problem}. It is not changed; `cinderbank bank copy --new-id` creates another copy",
                reason=found.problem_reason,
            )

    def _accept_existing(self, manifest: Manifest) -> Manifest:
        """Check that an existing copy matches the original, report its sizes as progress, and return its manifest."""
        self._require_matching_copy(manifest)
        description = manifest.description
        self._meter.restart()
        self._meter.add(description.size_bytes, description.stored_bytes, manifest.zero_bytes, description.reused_bytes)
        return manifest

    def _write_and_commit(self) -> Manifest:
        site, copy_id = self._session.site, self._session.backup_id
        store = self._target.store
        volume_id = self._original.description.volume_id
        self._target.open_session(site, copy_id, volume_id, is_copy=True, find_kinship=self._kinship)
        with (
            # Write one at once: garbage collection may end a resumed session whose last heartbeat is a day old.
            run_in_background(partial(self._target.heartbeat, copy_id, site)) as heartbeat,
            run_in_background(partial(unused_attempt_number, store, self._session, volume_id)) as number,
            run_in_background(partial(state.read_intent, store, *self._session)) as intent,
        ):
            copy = existing_manifest(store, self._session, volume_id, self._keys)
        heartbeat.result()
        if copy is None:
            copy = self._write_copy(number.result(), intent.result())
            self._require_matching_copy(copy)
        else:
            self._accept_existing(copy)
        # Deleted only now: an attempt that finds the manifest needs no journal any more.
        delete_journal(self._target.store, self._session)
        try:
            self._target.commit(site, copy_id, self._original.description.volume_id)
        except ReusesDamage:
            # Every resumed attempt would find this manifest. After the tombstone, the operator takes the next id.
            self._target.discard(site, copy_id)
            raise
        return copy

    def _kinship(self) -> Kinship:
        """The relatives of the original. The copy of its base is the most similar one, if the target has that."""
        kinship = kinship_of(self._original)
        return replace(kinship, backup_id=self._original.description.base_id or kinship.backup_id)

    def _write_copy(self, attempt_number: int, intent: SessionIntent | None) -> Manifest:
        original = self._original
        geometry = geometry_for(
            Geometry(original.geometry.size_bytes, original.geometry.chunk_bytes),
            has_patches=self._target.has_patches,
            block_bytes=original.geometry.block_bytes,
        )
        description = replace(original.description, backup_id=self._session.backup_id)
        source = f"{self._source_bank_id} {original.description.backup_id}", "content", description.content_hash
        attempt = BackupAttempt(
            self._target,
            description,
            source,
            attempt_number,
            intent,
            geometry,
            self._keys,
            self._meter,
            self._limits or _copy_limits(geometry.chunk_bytes),
            self._reader,
        )
        stamps = copy_chunks(self._reader, attempt, self._keys)
        return attempt.finish(
            original.source_hash, original.escrow, description.transport, description.content_format, stamps
        )

    def _require_matching_copy(self, manifest: Manifest) -> None:
        source, copy = self._original.description, manifest.description
        if self._keys is not None and manifest.hash_key is None and not self._transfer.allow_plain:
            # Only the keys distinguish our copy from an object that anybody with write access to the bucket has added.
            raise DataCorrupt(
                f"backup {copy.backup_id} in the bank at {self._target.store.where()} is not encrypted, but that"
                " bank has an encryption key: it was not copied with that key, and is not changed; if you know that"
                " it was copied before the bank got its key, allow it (plainCopy: Allowed; --allow-plain)",
                reason="CopyDiffers",
            )
        same = (source.size_bytes, source.snapshot_at, self._original.geometry.chunk_bytes) == (
            copy.size_bytes, copy.snapshot_at, manifest.geometry.chunk_bytes,
        )  # fmt: skip
        if same and self._original.hash_key is None and manifest.hash_key is None:
            same = source.content_hash == copy.content_hash
        if not same:
            raise DataCorrupt(
                f"backup {copy.backup_id} in the bank at {self._target.store.where()} is not a copy of backup"
                f" {source.backup_id}: size, snapshot time or content differ; it is not changed",
                reason="CopyDiffers",
            )


def _copy_limits(chunk_bytes: int) -> TransferLimits:
    return limits_for(chunk_bytes)._replace(computing=compute_slots(chunk_bytes, _ENCODING_BYTES))


def require_copyable(site: str, source: StoredBank, target: StoredBank) -> None:
    bank_id = target.open().bank_id
    if source.open().bank_id == bank_id:
        raise InvalidSpec(
            f"{source.store.where()} and {target.store.where()} have the same bank id ({bank_id}): they are one bank,"
            " or one is a file copy of the other. Choose a bank with an id of its own; `cinderbank bank copy --create`"
            " creates one in an empty directory or prefix",
            reason="CopyToItself",
        )
    target.require_writable()
    require_same_site(site, target)


def require_same_site(site: str, target: StoredBank) -> None:
    """Raise unless `target` is written as `site`. Does not open it."""
    if target.site != site:
        raise InvalidSpec(
            f"the backup belongs to site {site}, but the bank at {target.store.where()} is written as site"
            f" {target.site}: a copy belongs to the same site as its original; use a BackupBank (or a bank"
            f" configuration file) with site: {site}, or add ?site={site} to its s3:// or file:// URL",
            reason="CopySiteMismatch",
        )


def require_plain_allowed(original: Manifest, target: StoredBank, *, allow_plain: bool) -> None:
    """Raise unless this backup may be copied into `target`, which has no key. Does not open it."""
    description, give_key = original.description, "give that bank an encryption key (in a URL: ?keyFiles=FILE)"
    if original.hash_key is not None and not allow_plain:
        raise InvalidSpec(
            f"backup {description.backup_id} is encrypted, but the bank at {target.store.where()} is"
            f" not: {give_key}, or allow it (plainCopy: Allowed; --allow-plain)",
            reason="CopyWouldBePlain",
        )
    if original.escrow or ENCRYPTION_TAG in description.tags:
        raise InvalidSpec(
            f"backup {description.backup_id} contains the plaintext or the key of an encrypted volume, but the bank at"
            f" {target.store.where()} is not encrypted: {give_key}; there is no option that allows it",
            reason="CopyWouldBePlain",
        )


@contextmanager
def send_copy_heartbeats(
    source: StoredBank, target: StoredBank, transfer: CopyTransfer, reader_uid: str
) -> Iterator[None]:
    """Write heartbeats in both banks, so that no garbage collection ends the session."""

    def write() -> None:
        target.heartbeat(transfer.copy_id, transfer.site)
        if reader_uid:
            source.heartbeat(reader_uid)

    with send_heartbeats(write):
        yield


def unused_attempt_number(
    store: ObjectStore, session: SessionRef, volume_id: VolumeId, draw: Callable[[int], int] = secrets.randbelow
) -> int:
    """Return a random attempt number that no object of the session has. An operator and a command may write the same
    copy at once, and must never write the same key. Never 1, which means that there was no earlier attempt."""
    site, copy_id = session.site, session.backup_id
    prefixes = (
        layout.session_chunks_prefix(site, copy_id),
        layout.journal_prefix(site, copy_id),
        layout.index_prefix(site, copy_id, volume_id),
    )
    taken = set[int]().union(*map_parallel(partial(state.list_attempts, store), prefixes))
    while (number := 2 + draw(layout.MAX_ATTEMPT - 1)) in taken:
        pass
    return number
