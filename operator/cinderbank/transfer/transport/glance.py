"""Reads, writes and compares a volume as a Glance image."""

import hashlib
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice, repeat

import numpy as np

from cinderbank.bank.data.incremental import UNREADABLE_ERRORS, BaseBackup
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Entry, Geometry
from cinderbank.bank.format.manifest import EscrowedKey, Manifest
from cinderbank.bank.metadata.keyring import BackupKeys
from cinderbank.bank.store.interface import Buffer
from cinderbank.errors import BrokenInvariant, Conflict, DataCorrupt, InvalidSpec, SourceGone, Unsupported
from cinderbank.facts import ImageFacts, ImageId, LostRanges, VolumeEncryption
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.cloud import ImageData, KeyManager
from cinderbank.ports.jobs import IMAGE_UNPROVEN, CompareTransfer, ExtendedDisk, RestoreTransfer
from cinderbank.transfer.content_format import capture_first_bytes, detect_format
from cinderbank.transfer.image_reader import DataExtent, Holes, ImageSource, PlainChunk, split_into_chunks
from cinderbank.transfer.image_writer import Qcow2Body, RangeCollector, RawBody
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.transport.interface import BeginAttempt, JobTransport

QUEUED_WAIT_SECONDS = 180.0
POLL_SECONDS = 3.0


@dataclass(frozen=True, slots=True)
class GlanceTransport(JobTransport):
    escrows_key = True
    image_id: ImageId
    client: ImageData | None
    """May be None for a backup whose manifest exists already."""
    key_manager: KeyManager | None
    sleep: Callable[[float], None]
    extended: ExtendedDisk | None = None

    @property
    def _glance(self) -> ImageData:
        assert self.client is not None
        return self.client

    def is_rounded_size(self, disk_bytes: int) -> bool:
        return False  # the operator has seen the size of the image

    def back_up(
        self, backup: BackupDescription, geometry: Geometry, keys: BackupKeys | None, begin: BeginAttempt
    ) -> Manifest:
        image = self._glance.show(self.image_id)
        escrow = read_key(backup.encryption, image, keys, self.key_manager)
        disk = self.extended or ExtendedDisk(backup.size_bytes)
        source = ImageSource(self._glance, image, disk.size_bytes)
        attempt = begin(backup, (image.id, image.hash_algo, image.hash_value), geometry, None)
        first = bytearray()
        with source.extents(geometry.chunk_bytes) as extents:
            pieces = split_into_chunks(capture_first_bytes(_clip_extents(extents, backup.size_bytes), first), geometry)
            if disk.needs_chunk_of_base:
                pieces = _require_chunk_of(attempt.base, pieces)
            attempt.store(pieces)
        source_hash = source.hash.compare()
        detected_format = detect_format(first)
        if escrow is not None:
            require_luks(detected_format, image)
        return attempt.finish(source_hash, escrow, source.transport, detected_format)

    def restore(self, transfer: RestoreTransfer, reader: BackupReader, meter: ProgressMeter) -> LostRanges | None:
        image = _wait_for_image(self._glance, self.image_id, self.sleep)
        return _upload(reader, self._glance, image, meter, transfer.salvage)

    def compare(self, transfer: CompareTransfer, reader: BackupReader, meter: ProgressMeter) -> LostRanges | None:
        image = self._glance.show(self.image_id)
        if image.encryption_key_id is not None:
            # Ciphertext differs in every byte, which says nothing about the backup.
            raise Unsupported(
                f"image {image.id} is the ciphertext of an encrypted volume and cannot be compared; drill"
                " into a volume type that is not encrypted",
                reason="EncryptedVolume",
            )
        source = ImageSource(self._glance, image, transfer.volume_bytes)
        with source.extents(reader.geometry.chunk_bytes) as extents:
            different = _differing_ranges(reader, _clip_extents(extents, reader.geometry.size_bytes), meter)
        source.hash.compare()
        return different


# The transfer itself copies a volume's key into the manifest, so the key is in no file, pipe or other process.

LUKS = "luks"


def read_key(
    encryption: VolumeEncryption | None, image: ImageFacts, keys: BackupKeys | None, key_manager: KeyManager | None
) -> EscrowedKey | None:
    """Read the key that decrypts this image; None for the image of an unencrypted volume. Raises InvalidSpec
    (EscrowNeedsEncryptedBank), SourceGone (EncryptionKeyNotFound), Unsupported (EncryptedVolume) for an encrypted image
    whose key was not requested, and what the key manager raises."""
    if encryption is None:
        if image.encryption_key_id is None:
            return None
        # The volume was retyped after it was observed, or somebody has edited the status.
        raise Unsupported(
            f"image {image.id} is the ciphertext of an encrypted volume, but the volume was not encrypted when this "
            "backup started: make a new VolumeBackup, with spec.encryptedVolumes: EscrowKey",
            reason="EncryptedVolume",
        )
    if keys is None:
        raise InvalidSpec(
            "the key of an encrypted volume is not stored in a bank without encryption",
            reason="EscrowNeedsEncryptedBank",
        )
    if image.encryption_key_id is None:
        raise SourceGone(f"image {image.id} of an encrypted volume names no key", reason="EncryptionKeyNotFound")
    if key_manager is None:
        raise BrokenInvariant("a transfer of an encrypted volume has no key manager")
    return EscrowedKey(encryption, key_manager.read_secret(image.encryption_key_id))


def require_luks(content_format: str | None, image: ImageFacts) -> None:
    """Raise DataCorrupt unless the content is a LUKS container: a backup that no key decrypts is useless. The NFS
    driver of Cinder, for example, stores a qcow2 file."""
    if content_format != LUKS:
        raise DataCorrupt(
            f"image {image.id} of an encrypted volume is not a LUKS container (it looks like "
            f"{content_format or 'no known format'}): its key could not decrypt it. Back the volume up from "
            "inside a server",
            reason="NotLUKS",
        )


def _upload(
    reader: BackupReader, glance: ImageData, image: ImageFacts, meter: ProgressMeter, salvage: bool
) -> LostRanges | None:
    _require_matching_key(image, is_encrypted=reader.manifest.escrow is not None)
    body_class = {"raw": RawBody, "qcow2": Qcow2Body}.get(image.disk_format)
    if body_class is None:
        raise Unsupported(f"image {image.id} is {image.disk_format or 'of no format'}, neither raw nor qcow2")
    body = body_class(reader, meter, salvage)
    if image.status == "queued":
        try:
            glance.upload(image.id, body)
        except Exception:
            # The HTTP client may have wrapped the error; the original one says what is wrong.
            if body.failure is not None:
                raise body.failure from None
            raise
        image = glance.show(image.id)
    else:
        # An earlier attempt has uploaded it; the expected hash is computed by building the image again.
        deque(body, maxlen=0)
    verify_upload(glance, image, len(body), body.sha512)
    return None if body.salvaged is None else body.salvaged.lost()


def _require_matching_key(image: ImageFacts, *, is_encrypted: bool) -> None:
    """Raise DataCorrupt unless encrypted content has a key and plain content has none. Cinder would create a volume of
    ciphertext without its key that nobody can read, with status available."""
    if (image.encryption_key_id is not None) == is_encrypted:
        return
    kind, has = ("an encrypted", "names no key") if is_encrypted else ("an unencrypted", "names a volume's key")
    raise DataCorrupt(
        f"this is the backup of {kind} volume, but image {image.id} {has}: the image, or status.source of the"
        " VolumeRestore, was changed while it was restored. Apply the CRDs of this operator's version (an"
        " older one drops status.source.encryption) and make a new VolumeRestore",
        reason="StatusLost",
    )


def _wait_for_image(glance: ImageData, image_id: ImageId, sleep: Callable[[float], None]) -> ImageFacts:
    """Return the image once it is queued or active: Glance needs some time to notice that an upload was interrupted."""
    image = glance.show(image_id)
    waited = 0.0
    while image.status not in ("queued", "active"):
        if image.status in ("deleted", "pending_delete", "killed", "deactivated"):
            raise SourceGone(f"image {image.id} is {image.status}; a new one is needed")
        if waited >= QUEUED_WAIT_SECONDS:
            raise Conflict(
                f"image {image.id} is still {image.status} after {int(waited)} s: an earlier upload "
                "occupies it; the restore is retried, and the image can be deleted if this does not end",
                reason="ImageBusy",
            )
        sleep(POLL_SECONDS)
        waited += POLL_SECONDS
        image = glance.show(image_id)
    return image


def verify_upload(glance: ImageData, image: ImageFacts, size_bytes: int, sha512: str) -> None:
    """Raise unless the image is active and has this size and SHA-512. Download it if Glance states no SHA-512."""
    if image.status != "active":
        raise Conflict(f"image {image.id} is {image.status} after the upload", reason="ImageBusy")
    if image.size_bytes != size_bytes:
        raise DataCorrupt(f"image {image.id} has {image.size_bytes} bytes, expected {size_bytes}")
    found = image.hash_value
    if found is None or (image.hash_algo or "").lower() != "sha512":
        found = _download_sha512(glance, image, size_bytes)
    if found.lower() != sha512:
        raise DataCorrupt(
            f"image {image.id}: SHA-512 is {found[:16]}..., expected {sha512[:16]}...; no volume is created from it"
        )


def _download_sha512(glance: ImageData, image: ImageFacts, size_bytes: int) -> str:
    digest, total = hashlib.sha512(), 0
    with glance.download(image.id, size_bytes) as blocks:
        for block in blocks:
            digest.update(block)
            total += len(block)
    if total != size_bytes:
        raise DataCorrupt(f"image {image.id} ended after {total} of {size_bytes} bytes")
    return digest.hexdigest()


def _clip_extents(extents: Iterable[DataExtent], size_bytes: int) -> Iterator[DataExtent]:
    """Cut extents at the end of the backup. All extents are consumed, so that the whole image is hashed."""
    for offset, data in extents:
        if offset + len(data) <= size_bytes:
            yield DataExtent(offset, data)
        elif offset < size_bytes:
            yield DataExtent(offset, memoryview(data)[: size_bytes - offset])


def _require_chunk_of(base: BaseBackup | None, pieces: Iterator[PlainChunk | Holes]) -> Iterator[PlainChunk | Holes]:
    """Yield the same pieces. Raise DataCorrupt at their end unless a chunk has the same data as in `base`.

    The count of reused bytes cannot tell that, because it includes what an earlier attempt has read from this image.
    """
    unproven = DataCorrupt("the image has no chunk in common with the last backup", reason=IMAGE_UNPROVEN)
    if base is None:
        raise unproven
    envelope, entries, next_index = base.reader.envelope(), _readable_entries(base), 0
    for piece in pieces:
        is_same = False
        if isinstance(piece, PlainChunk):
            entry = next(islice(entries, piece.index - next_index, None), None)
            next_index = piece.index + 1
            is_same = entry is not None and not entry.is_hole and envelope.digest(piece.plain) == entry.hash
        yield piece
        if is_same:
            yield from pieces
            return
    raise unproven


def _readable_entries(base: BaseBackup) -> Iterator[Entry]:
    with suppress(*UNREADABLE_ERRORS):  # a damaged base does not fail a backup
        yield from base.reader.entries()


def _differing_ranges(reader: BackupReader, extents: Iterable[DataExtent], meter: ProgressMeter) -> LostRanges | None:
    """Return the ranges whose chunks differ from their hashes in the backup's index. The manifest authenticates the
    index, so no chunk is fetched. Extents and index are read to their ends, where both are verified."""
    geometry, envelope, ranges = reader.geometry, reader.envelope(), RangeCollector()
    for entry, plain in zip(reader.entries(), _chunk_contents(extents, geometry), strict=True):
        length = geometry.chunk_length(entry.index)
        if plain is None:
            same = entry.is_hole
        elif entry.is_hole:
            same = not np.frombuffer(plain, np.uint8).any()
        else:
            same = envelope.digest(plain) == entry.hash
        meter.add(length, 0, length if plain is None else 0)
        ranges.add(length, not same)
    return ranges.lost()


def _chunk_contents(extents: Iterable[DataExtent], geometry: Geometry) -> Iterator[Buffer | None]:
    """Yield the bytes of each chunk of the volume; None for a hole."""
    for piece in split_into_chunks(extents, geometry):
        if isinstance(piece, PlainChunk):
            yield piece.plain
        else:
            yield from repeat(None, piece.count)
