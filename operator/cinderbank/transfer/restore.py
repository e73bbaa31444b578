"""Copies a backup from a bank into a Glance image or a device, and compares either with a backup."""

from __future__ import annotations

import hashlib
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import repeat

import numpy as np

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import Buffer
from cinderbank.bank.store.parallel import meanwhile
from cinderbank.errors import Conflict, DataCorrupt, SourceGone, Unsupported
from cinderbank.facts import BackupId, Device, ImageFacts, ImageId, LostRanges
from cinderbank.ports.cloud import ImageData
from cinderbank.ports.jobs import CompareTransfer, RestoreTransfer
from cinderbank.runs.intents import ENCRYPTION_TAG
from cinderbank.transfer.device import compare_backup, write_backup
from cinderbank.transfer.image_reader import Chunk, Extent, ImageSource, cut
from cinderbank.transfer.image_writer import Qcow2Body, RangeCollector, RawBody
from cinderbank.transfer.progress import ProgressMeter

QUEUED_WAIT_SECONDS = 180.0
POLL_SECONDS = 3.0


@dataclass(frozen=True, slots=True)
class Restored:
    """The result of a restore or of a comparison."""

    content_hash: str
    """Of the whole content as it was backed up."""
    lost: LostRanges | None = None
    """What was lost and replaced by zeros, or differs from the backup."""


def run_restore(
    transfer: RestoreTransfer,
    bank: StoredBank,
    glance: ImageData | None,
    meter: ProgressMeter,
    sleep: Callable[[float], None] = time.sleep,
) -> Restored:
    """Write the backup to a device, upload it into a queued image, or check the content of an active one.

    With `transfer.salvage`, lost data is sent as zeros and listed in the result. Idempotent. Raises DataCorrupt when a
    chunk, the index or the image differs, or when only one of backup and image has a key (StatusLost); SourceGone when
    the image does not exist or the backup was deleted; Conflict while an earlier upload still occupies the image; and
    what bank and Glance raise.
    """
    site, backup_id = transfer.site, transfer.backup_id
    with _opened(bank, site, backup_id) as reader:
        size = reader.geometry.size_bytes
        if size != transfer.size_bytes:
            raise DataCorrupt(f"backup {backup_id} has {size} bytes, {transfer.size_bytes} were asked for")
        target, salvage = transfer.target, transfer.salvage
        if isinstance(target, Device):
            _require_its_encryption(target, reader)
            lost = write_backup(reader, target, meter, salvage=salvage, resumes=transfer.attempt > 1)
        else:
            assert glance is not None
            lost = _upload(reader, glance, _settled(glance, target, sleep), meter, salvage)
    if lost is not None and _is_deleted(bank, site, backup_id):
        raise _deleted(site, backup_id)
    return Restored(reader.manifest.description.content_hash, lost)


@contextmanager
def _opened(bank: StoredBank, site: str, backup_id: BackupId) -> Iterator[BackupReader]:
    """Open the bank and one of its backups, as `BackupReader.open` within `deleted_meanwhile`."""
    with meanwhile(partial(state.committed, bank.store, site, backup_id)) as sealed:
        bank.open()
    with deleted_meanwhile(bank, site, backup_id):
        yield BackupReader.of_seal(bank.store, site, backup_id, sealed.result(), bank.keys)


def _upload(
    reader: BackupReader, glance: ImageData, image: ImageFacts, meter: ProgressMeter, salvage: bool
) -> LostRanges | None:
    _require_its_key(image, is_encrypted=reader.manifest.escrow is not None)
    body_of = {"raw": RawBody, "qcow2": Qcow2Body}.get(image.disk_format)
    if body_of is None:
        raise Unsupported(f"image {image.id} is {image.disk_format or 'of no format'}, neither raw nor qcow2")
    body = body_of(reader, meter, salvage)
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
    prove(glance, image, len(body), body.sha512)
    return None if body.salvaged is None else body.salvaged.lost()


def _require_its_encryption(device: Device, reader: BackupReader) -> None:
    """Raise DataCorrupt for ciphertext, and for the plain text of an encrypted volume if the new one is not encrypted."""
    manifest = reader.manifest
    if manifest.escrow is not None or (ENCRYPTION_TAG in manifest.description.tags and not device.encrypted):
        raise DataCorrupt(
            f"this backup of an encrypted volume must not be written to volume {device.volume_id}: the status of the"
            " VolumeRestore was changed. Apply the CRDs of this operator's version and make a new VolumeRestore",
            reason="StatusLost",
        )


@contextmanager
def deleted_meanwhile(bank: StoredBank, site: str, backup_id: BackupId) -> Iterator[None]:
    """Replace DataCorrupt by SourceGone when the backup was deleted in the meantime: missing chunks are not damage
    then."""
    try:
        yield
    except DataCorrupt as error:
        if not _is_deleted(bank, site, backup_id):
            raise
        raise _deleted(site, backup_id) from error


def _is_deleted(bank: StoredBank, site: str, backup_id: BackupId) -> bool:
    """Return True when the backup was deleted: missing chunks are then neither damage, nor replaced by zeros."""
    if state.has_tomb(bank.store, site, backup_id):
        return True
    return state.read_seal(bank.store, site, backup_id) is None


def _deleted(site: str, backup_id: BackupId) -> SourceGone:
    return SourceGone(
        f"backup {backup_id} of site {site} was deleted while it was restored, and its"
        " chunks are being deleted; restore another backup. (A restore protects its backup by a pin, but not with"
        " a BackupBank with accessMode: ReadOnly, or after a day without a heartbeat)",
        reason="BackupNotFound",
    )


def _require_its_key(image: ImageFacts, *, is_encrypted: bool) -> None:
    """Raise DataCorrupt unless encrypted content has a key and plain content has none. Cinder would create a volume of
    ciphertext without its key that nobody can read, with status available."""
    if (image.encryption_key_id is not None) == is_encrypted:
        return
    kind, has = ("an encrypted", "names no key") if is_encrypted else ("a plain", "names a volume's key")
    raise DataCorrupt(
        f"this is the backup of {kind} volume, but image {image.id} {has}: the image, or status.source of the"
        " VolumeRestore, was changed while it was restored. Apply the CRDs of this operator's version (an"
        " older one drops status.source.encryption) and make a new VolumeRestore",
        reason="StatusLost",
    )


def _settled(glance: ImageData, image_id: ImageId, sleep: Callable[[float], None]) -> ImageFacts:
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


def prove(glance: ImageData, image: ImageFacts, size_bytes: int, sha512: str) -> None:
    """Raise unless the image is active and contains exactly the bytes that were sent.

    Compares the SHA-512 that Glance states; without one, the image is downloaded and hashed.
    """
    if image.status != "active":
        raise Conflict(f"image {image.id} is {image.status} after the upload", reason="ImageBusy")
    if image.size_bytes != size_bytes:
        raise DataCorrupt(f"image {image.id} has {image.size_bytes} bytes, expected {size_bytes}")
    found = image.hash_value
    if found is None or (image.hash_algo or "").lower() != "sha512":
        found = _read_back(glance, image, size_bytes)
    if found.lower() != sha512:
        raise DataCorrupt(
            f"image {image.id}: SHA-512 is {found[:16]}..., expected {sha512[:16]}...; no volume is created from it"
        )


def _read_back(glance: ImageData, image: ImageFacts, size_bytes: int) -> str:
    digest, total = hashlib.sha512(), 0
    with glance.download(image.id, size_bytes) as blocks:
        for block in blocks:
            digest.update(block)
            total += len(block)
    if total != size_bytes:
        raise DataCorrupt(f"image {image.id} ended after {total} of {size_bytes} bytes")
    return digest.hexdigest()


# Compares the image of a drill's volume with the backup.
#
# Each chunk of the image is hashed, and the hash compared with the one in the backup's index. The manifest
# authenticates the index, so no chunk is read from the bank.


def run_compare(
    transfer: CompareTransfer, bank: StoredBank, glance: ImageData | None, meter: ProgressMeter
) -> Restored:
    """Read the whole image or device and compare it with the backup, including zeros. Changes nothing; idempotent.

    A difference is a result, not an error. Raises DataCorrupt when the index does not match the manifest, the image
    belongs to another volume (ImageSizeMismatch) or was damaged in transfer; SourceGone when image or backup do not
    exist; Unsupported (an unsupported kind of image, or that of an encrypted volume); and what bank and Glance raise.
    """
    with _opened(bank, transfer.site, transfer.backup_id) as reader:
        size = reader.geometry.size_bytes
        if size != transfer.size_bytes or transfer.volume_bytes < size:
            raise DataCorrupt(
                f"backup {transfer.backup_id} has {size} bytes, {transfer.size_bytes} were asked for"
                f" in a volume of {transfer.volume_bytes}"
            )
        meter.restart()
        if isinstance(transfer.target, Device):
            return Restored(reader.manifest.description.content_hash, compare_backup(reader, transfer.target, meter))
        assert glance is not None
        image = glance.show(transfer.target)
        if image.encryption_key_id is not None:
            # Ciphertext differs in every byte, which says nothing about the backup.
            raise Unsupported(
                f"image {image.id} is the ciphertext of an encrypted volume and cannot be compared; drill"
                " into a volume type that is not encrypted",
                reason="EncryptedVolume",
            )
        source = ImageSource(glance, image, transfer.volume_bytes)
        with source.extents(reader.geometry.chunk_bytes) as extents:
            different = _different(reader, _clipped(extents, size), meter)
        source.hash.compare()
    return Restored(reader.manifest.description.content_hash, different)


def _clipped(extents: Iterable[Extent], size_bytes: int) -> Iterator[Extent]:
    """Cut extents at the end of the backup. All extents are consumed, so that the whole image is hashed."""
    for offset, data in extents:
        if offset + len(data) <= size_bytes:
            yield Extent(offset, data)
        elif offset < size_bytes:
            yield Extent(offset, memoryview(data)[: size_bytes - offset])


def _different(reader: BackupReader, extents: Iterable[Extent], meter: ProgressMeter) -> LostRanges | None:
    """Return the chunks that differ. Reads extents and index to their ends, where both are checked."""
    geometry, envelope, found = reader.geometry, reader.envelope(), RangeCollector()
    for entry, plain in zip(reader.entries(), _chunks(extents, geometry), strict=True):
        length = geometry.chunk_length(entry.index)
        if plain is None:
            same = entry.is_hole
        elif entry.is_hole:
            same = not np.frombuffer(plain, np.uint8).any()
        else:
            same = envelope.digest(plain) == entry.hash
        meter.add(length, 0, length if plain is None else 0)
        found.add(length, not same)
    return found.lost()


def _chunks(extents: Iterable[Extent], geometry: Geometry) -> Iterator[Buffer | None]:
    """Yield the bytes of each chunk of the volume; None for a hole."""
    for piece in cut(extents, geometry):
        if isinstance(piece, Chunk):
            yield piece.plain
        else:
            yield from repeat(None, piece.count)
