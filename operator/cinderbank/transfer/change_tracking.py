"""Decides by their stamps which chunks a backup reads, and verifies a rotating part of those that it could skip.

Stamps replace only the reading. The pipeline still reads an unchanged chunk whose stored form must not be reused.
"""

from collections.abc import Callable, Iterable, Iterator
from functools import partial

import numpy as np

from cinderbank.bank.data.stamps import HOLE_STAMP
from cinderbank.bank.format.chunk import Envelope, EnvelopeKeys
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import StampsRef
from cinderbank.bank.metadata.damage_reports import report_outdated
from cinderbank.bank.store.interface import Buffer
from cinderbank.errors import CinderbankError, DataCorrupt
from cinderbank.facts import BackupId
from cinderbank.ports.ceph import CHANGE_MISSED
from cinderbank.transfer.image_reader import Holes
from cinderbank.transfer.pipeline import BackupAttempt, UnreadChunk

VERIFIED_WITHIN_BACKUPS = 30


class ChangeTracker:
    """Skips the unchanged chunks in one attempt. `read` returns a chunk by number, and must be thread-safe."""

    def __init__(
        self,
        attempt: BackupAttempt,
        geometry: Geometry,
        keys: EnvelopeKeys | None,
        read: Callable[[int], Buffer],
        *,
        reads_everything: bool,
    ) -> None:
        self._attempt, self._geometry, self._read, self._reads_everything = attempt, geometry, read, reads_everything
        self._digest = Envelope(keys).digest
        self._sequence = 0
        self._earlier: tuple[BackupId, ...] = ()
        base = attempt.base_with_stamps
        if base and (stamps := base.manifest.stamps) and not reads_everything:
            self._sequence = stamps.sequence + 1
            self._earlier = (*stamps.earlier, base.backup_id)[-VERIFIED_WITHIN_BACKUPS:]

    def store(self, stamps: Iterable[bytes]) -> StampsRef:
        """Store all chunks and their stamps. If a stamp proves to be wrong, report the earlier backups that relied on
        stamps, and raise DataCorrupt (ChangeMissed)."""
        try:
            self._attempt.store(self._plan_reads(stamps))
        except DataCorrupt as error:
            if error.reason != CHANGE_MISSED or not self._earlier:
                raise
            raise DataCorrupt(f"{error.message}; {self._report_earlier()}", reason=CHANGE_MISSED) from error
        return StampsRef(tuple(self._attempt.stamps.parts), self._sequence, self._earlier)

    def _report_earlier(self) -> str:
        """Report the backups that may lack the change, and return a message that names them."""
        bank, base, earlier = self._attempt.bank, self._attempt.base, self._earlier
        assert base is not None
        suspects = f"the backups of this volume from {earlier[0]} to {earlier[-1]} may contain outdated data"
        try:
            report_outdated(bank.store, bank.site, base.manifest.key.volume_id, earlier, bank.now())
        except CinderbankError as error:  # the backup must still be repeated, with a full read
            return f"{suspects}, and could not be marked as damaged ({error.reason})"
        return f"{suspects}, and are now marked as damaged"

    def _plan_reads(self, stamps: Iterable[bytes]) -> Iterator[UnreadChunk | Holes]:
        previous = self._attempt.stamps_of_base()
        for index, stamp in enumerate(stamps):
            self._attempt.stamps.add(stamp)
            old_stamp, entry = next(previous, (None, None))
            length, read = self._geometry.chunk_length(index), partial(self._read, index)
            same = entry if stamp == old_stamp and entry and not entry.is_hole else None
            # Where the base has found data in a supposed hole, no stamp would ever show a change.
            is_false_hole = stamp == HOLE_STAMP and same is not None
            if self._reads_everything or is_false_hole or stamp not in (HOLE_STAMP, old_stamp):
                yield UnreadChunk(index, length, 0, None, read)
            elif (index - self._sequence) % VERIFIED_WITHIN_BACKUPS == 0:
                yield UnreadChunk(
                    index, length, 0, None, partial(self._read_and_verify, index, same.hash if same else None)
                )
            elif same is None:
                yield Holes(index, 1)
            else:
                yield UnreadChunk(
                    index, length, same.allocation, same.hash, partial(self._read_and_verify, index, same.hash)
                )

    def _read_and_verify(self, index: int, expected: bytes | None) -> Buffer:
        """Read a chunk. Raise DataCorrupt unless it has the hash `expected`, or is all zeros if that is None."""
        plain = self._read(index)
        if self._digest(plain) == expected if expected else not np.frombuffer(plain, np.uint8).max():
            return plain
        message = f"the data at byte {index * self._geometry.chunk_bytes} has changed although Ceph reports no change"
        raise DataCorrupt(message, reason=CHANGE_MISSED)
