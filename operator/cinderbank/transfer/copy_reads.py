"""Decides which chunks of the original a copy downloads: only those that its base does not have.

Unencrypted banks have the same hashes, so their indexes can be compared. An encrypted bank has hashes of its own. The
copy then stores a stamp of the original's hash for each chunk, which the next copy compares. Unlike the stamps of a
storage system, these cannot miss a change: the bytes were verified against that hash when they were first copied.

The pipeline still downloads an unchanged chunk whose stored form must not be reused (docs/adr/0084).
"""

from collections.abc import Iterable, Iterator
from functools import partial

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.data.stamps import HOLE_STAMP, STAMP_BYTES
from cinderbank.bank.format.chunk import Envelope, EnvelopeKeys
from cinderbank.bank.format.index import Entry
from cinderbank.bank.format.manifest import StampsRef
from cinderbank.transfer.image_reader import Holes
from cinderbank.transfer.pipeline import BackupAttempt, UnreadChunk

_STAMP_PREFIX = b"copy "

_Match = tuple[Entry, Entry | None]
"""An entry of the original, and one with the hash that its bytes have in the target, if that is known."""


def copy_chunks(original: BackupReader, attempt: BackupAttempt, keys: EnvelopeKeys | None) -> StampsRef | None:
    """Store all chunks of `original` with the target's `keys`. Return the stamps, if the next copy will need any."""
    if keys is None and original.manifest.hash_key is None:
        attempt.store(_pieces(original, ((entry, entry) for entry in original.entries())))
        return None
    attempt.store(_pieces(original, _match_by_stamps(original, attempt, Envelope(keys))))
    # No earlier backup is in doubt if a stamp should prove wrong, so none is named.
    return StampsRef(tuple(attempt.stamps.parts), sequence=0, earlier=())


def _match_by_stamps(original: BackupReader, attempt: BackupAttempt, envelope: Envelope) -> Iterator[_Match]:
    """Yield each entry with that of the base, if their stamps are equal. Stores the stamps of the copy."""
    of_base = attempt.stamps_of_base()
    for entry in original.entries():
        # One of the two hashes is keyed, so the owner of a volume cannot search for two chunks with the same stamp.
        stamp = HOLE_STAMP if entry.is_hole else envelope.digest(_STAMP_PREFIX + entry.hash)[:STAMP_BYTES]
        attempt.stamps.add(stamp)
        base_stamp, base_entry = next(of_base, (None, None))
        yield entry, base_entry if stamp == base_stamp else None


def _pieces(original: BackupReader, matches: Iterable[_Match]) -> Iterator[UnreadChunk | Holes]:
    holes = 0
    for entry, same in matches:
        if entry.is_hole:
            holes += 1
            continue
        if holes:
            yield Holes(entry.index - holes, holes)
            holes = 0
        length = original.geometry.chunk_length(entry.index)
        read = partial(original.read_chunk, entry)
        if same is None or same.is_hole:
            yield UnreadChunk(entry.index, length, 0, None, read, read)
        else:
            yield UnreadChunk(entry.index, length, same.allocation, same.hash, read, read)
    if holes:
        yield Holes(original.geometry.chunk_count - holes, holes)
