"""The command `cinderbank bank export`."""

from __future__ import annotations

import argparse
import hashlib
import re
import sys
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from contextlib import AbstractContextManager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, TextIO

from cinderbank.api.run_status import shown_bytes
from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.records import BaseRef
from cinderbank.bank.metadata.damage_reports import Ranges
from cinderbank.bank.salvage.backup import BackupSalvage, Piece
from cinderbank.bank.salvage.lookup import FoundSession, find_traces_anywhere, volume_by_borrowers
from cinderbank.bank.store.concurrency import ROOM_BYTES, most_chunks
from cinderbank.bank.store.interface import Buffer
from cinderbank.bank.store.parallel import ChunkPool, lines_of
from cinderbank.cli.backup_lookup import newest_backup
from cinderbank.cli.bank.arguments import DEFAULT_WORKERS, SITE, WORKERS, volume_id
from cinderbank.cli.bank_config.file import open_backup, open_store, opened_bank, way_out_of_damage
from cinderbank.cli.command import BANK_AND_OUTPUT, Option, options, text
from cinderbank.cli.exit_codes import DAMAGED, OK
from cinderbank.cli.output.destination import Destination, Sink
from cinderbank.cli.output.formats import Bar, json_text
from cinderbank.cli.time_options import AT
from cinderbank.errors import Conflict, DataCorrupt, InvalidSpec, SourceGone
from cinderbank.facts import BackupId, VolumeId
from cinderbank.ports.bank import BackupDescription

MAX_TOLD_RANGES = 1000
MAX_PROBLEMS = 20


@options(
    Option(
        "backup",
        type=text(bool, "backup ID or name of a volume"),
        metavar="BACKUP",
        help="the ID of a backup, or the name or ID of a volume for its newest backup",
    ),
    SITE,
    Option("file", metavar="FILE", help="the file or block device to write, or - for stdout"),
    Option("--salvage", action="store_true", help="write zeros in place of lost data, and continue"),
    Option(
        "--volume",
        type=volume_id,
        metavar="ID",
        help="with --salvage: ID of the Cinder volume, when the bank does not contain it any more",
    ),
    Option("--overwrite", action="store_true", help="overwrite an existing file or a block device"),
    WORKERS,
    AT,
    *BANK_AND_OUTPUT,
)
def export(arguments: argparse.Namespace) -> int:
    """Write a backup to a raw disk image or to stdout, and verify every byte.

    A new file is sparse, and gets its final name only when it is complete and
    verified. An existing file or a block device is overwritten only with
    --overwrite.

    With --salvage, the command writes every undamaged chunk, even if the backup has
    lost its commit record, manifest or index. It writes zeros in place of lost
    data. If any ranges are lost or guessed, it lists them and exits with code 1.

    Examples:
      cinderbank bank export db db.raw --bank ./backups
      cinderbank bank export db - | zstd > db.raw.zst
      cinderbank bank export 01JD8X4V7Q2M5N9R3T6W0YZABC db.raw --salvage
    """
    with open_store(arguments.bank) as (file, store):
        destination = _destination(arguments.file, arguments.overwrite, file.local_paths())
        bank = opened_bank(file, store, writes=True, creates=False, at=vars(arguments).get("at"))
        if not layout.is_backup_id(arguments.backup):
            if arguments.salvage:  # a search by name skips damaged backups
                raise InvalidSpec(f"--salvage needs a backup ID (26 letters and digits), not {arguments.backup!r}")
            arguments.site, arguments.backup = _newest(bank, arguments.backup, arguments.site)
            print(f"The newest backup is {arguments.backup} of site {arguments.site}.", file=sys.stderr)
        return (_salvage if arguments.salvage else _export)(bank, destination, arguments)


def _newest(bank: StoredBank, volume: str, site: str | None) -> tuple[str, BackupId]:
    """Return the site and ID of a volume's newest backup. Raises InvalidSpec for what looks like a mistyped ID."""
    try:
        return newest_backup(bank, volume, "", site)
    except SourceGone as error:
        if error.reason in ("NoBackupFits", "SelectorTooWide") and re.fullmatch("[0-9][0-9A-Za-z]{19,29}", volume):
            raise InvalidSpec(
                f"{volume!r} is not a valid backup ID (26 letters and digits), and no volume of that name was found."
                " `cinderbank bank list` lists the backups"
            ) from error
        raise


def _export(bank: StoredBank, destination: Destination, arguments: argparse.Namespace) -> int:
    backup = open_backup(bank, arguments.backup, arguments.site)
    description = backup.manifest.description

    with (
        destination.open(description.size_bytes) as sink,
        bank.pinned(partial(bank.pin, description.site, description.backup_id)),
        Bar() as bar,
        way_out_of_damage(description.site, description.backup_id),
    ):
        export = Export(
            backup.geometry, pieces_of(backup), sink, arguments.workers or backup.flight(DEFAULT_WORKERS + 2)
        )
        export.write_all(lambda done: bar.tell_bytes(done, description.size_bytes))
        sink.keep()
    _tell(destination.messages, arguments, description.size_bytes, description, None)
    return OK


def _salvage(bank: StoredBank, destination: Destination, arguments: argparse.Namespace) -> int:
    """Export what can still be read of a damaged backup. Return DAMAGED if any data is lost or unverified."""
    session = find_traces_anywhere(bank.store, arguments.backup, arguments.site)
    if session.volume_id is None:
        session = replace(session, volume_id=arguments.volume or _volume(bank, session))

    with bank.pinned(partial(bank.pin_remains, BaseRef(session.site, session.backup_id, session.volume_id))):
        remains = BackupSalvage(bank.store, session, bank.keys)
        size_bytes = remains.geometry.size_bytes
        with destination.open(size_bytes) as sink, Bar() as bar:
            salvage = Salvage(remains, sink, arguments.workers or _flight_of_remains(bank, remains))
            salvage.write_all(lambda done: bar.tell_bytes(done, size_bytes))
            sink.keep()
    description = None if remains.manifest is None else remains.manifest.description
    _tell(destination.messages, arguments, size_bytes, description, salvage)
    return DAMAGED if salvage.lost or salvage.unproven else OK


def _flight_of_remains(bank: StoredBank, remains: BackupSalvage) -> ChunkPool:
    # Half the usual memory limit, because any chunk may turn out to have patches.
    chunk_bytes = remains.geometry.chunk_bytes
    return ChunkPool(lines_of(bank.store), chunk_bytes, DEFAULT_WORKERS + 2, most_chunks(chunk_bytes, ROOM_BYTES // 2))


def _volume(bank: StoredBank, session: FoundSession) -> VolumeId | None:
    """Infer a session's volume from the backups that reuse its chunks. Print a hint and return None if that fails."""
    try:
        found = volume_by_borrowers(bank.store, session, bank.keys)
    except Conflict:
        found = None
    if found is None:
        print(
            "its volume is not known, so reused chunks cannot be found; specify the volume with --volume ID",
            file=sys.stderr,
        )
    return found


def _tell(
    out: TextIO,
    arguments: argparse.Namespace,
    size_bytes: int,
    description: BackupDescription | None,
    salvage: Salvage | None,
) -> None:
    write = partial(print, file=out)
    lost = [] if salvage is None else salvage.bytes_of(salvage.lost)
    unproven = [] if salvage is None else salvage.bytes_of(salvage.unproven)
    problems = [] if salvage is None else salvage.problems
    lost_bytes = sum(last - first + 1 for first, last in lost)
    is_ciphertext = description is not None and description.encryption is not None
    if arguments.output == "json":
        document: dict[str, Any] = {
            "backupID": arguments.backup,
            "file": arguments.file,
            "sizeBytes": size_bytes,
            "contentHash": None if description is None else description.content_hash,
            "whole": not lost and not unproven,
            "isCiphertext": is_ciphertext,
            "lostBytes": lost_bytes,
            "lost": _told_ranges(lost),
            "unproven": _told_ranges(unproven),
            "problems": problems,
        }
        write(json_text(document))
        return
    if is_ciphertext:
        write(
            f"{arguments.file} is CIPHERTEXT: a LUKS container, because Cinder had encrypted the volume; its key is"
            " in the bank, and a restore into an encrypted volume type uses it"
        )
    size = shown_bytes(size_bytes)
    if lost:
        write(f"{arguments.file}: {size}, of which {shown_bytes(lost_bytes)} are LOST and were written as zeros")
    elif unproven or description is None:
        write(f"{arguments.file}: {size}, without any known loss")
    else:
        write(f"{arguments.file}: {size}, content hash {description.content_hash} as in the backup")
    for first, last in lost[:MAX_TOLD_RANGES]:
        write(f"  lost: bytes {first}-{last} of the volume")
    for first, last in unproven[:MAX_TOLD_RANGES]:
        write(f"  may be wrong: bytes {first}-{last} of the volume")
    for problem in problems:
        print(problem, file=sys.stderr)


def _told_ranges(ranges: list[tuple[int, int]]) -> list[dict[str, int]]:
    return [{"first": first, "last": last} for first, last in ranges[:MAX_TOLD_RANGES]]


def _destination(name: str, overwrite: bool, protected: Iterable[Path] = ()) -> Destination:
    exists = InvalidSpec(f"{name} exists; use --overwrite to overwrite it")
    return Destination(name, if_exists=None if overwrite else exists, protected=protected)


def open_sink(name: str, size_bytes: int, overwrite: bool) -> AbstractContextManager[Sink]:
    """Open the target of an `Export`, for scripts. Raises as `Destination` and its `open`."""
    return _destination(name, overwrite).open(size_bytes)


def pieces_of(backup: BackupReader) -> Iterator[Piece]:
    """Yield all chunks of an undamaged backup. Raises as `BackupReader.entries`."""
    for entry in backup.entries():
        yield Piece(entry.index, None if entry.is_hole else partial(backup.read_chunk, entry))


class Export:
    """Writes chunks in order while threads fetch and verify the next ones. An instance runs once. It keeps in memory
    the chunks of the pool (two for each worker if `workers` is a number), and what `pieces` holds."""

    def __init__(self, geometry: Geometry, pieces: Iterator[Piece], sink: Sink, workers: int | ChunkPool) -> None:
        self._geometry = geometry
        self._pieces = pieces
        self._sink = sink
        self._flight = workers if isinstance(workers, ChunkPool) else ChunkPool.of_workers(workers)
        self._done = 0

    def write_all(self, progress: Callable[[int], None]) -> None:
        """Write everything; `progress` is called with the number of bytes written. Raises DataCorrupt, OSError of the
        sink, and what the store raises."""
        with self._flight:
            for piece, future in self._flight.ahead((piece, piece.read) for piece in self._pieces):
                self._write(piece, future)
                progress(self._done)

    def _write(self, piece: Piece, future: Future[Buffer] | None) -> None:
        length = self._geometry.chunk_length(piece.index)
        plain = None if future is None else self._arrived(piece, future)
        if plain is None:
            self._sink.zeros(length)
        else:
            self._sink.write(plain)
        self._done += length

    def _arrived(self, piece: Piece, future: Future[Buffer]) -> Buffer | None:
        return future.result()


class Salvage(Export):
    """An `Export` that writes zeros in place of lost data."""

    def __init__(self, remains: BackupSalvage, sink: Sink, workers: int | ChunkPool) -> None:
        super().__init__(remains.geometry, remains.pieces(), sink, workers)
        self._remains = remains
        self._hashes = hashlib.sha256()
        self._envelope = remains.envelope_of_hashes()
        self.lost = Ranges()
        """Chunks that could not be read, and were written as zeros."""
        self.unproven = Ranges()
        """Chunks whose original content may have been different."""
        self.problems = remains.problems[:MAX_PROBLEMS]

    def write_all(self, progress: Callable[[int], None]) -> None:
        """Write all chunks, then verify the content hash if possible. Raises what the sink and the store raise."""
        super().write_all(progress)
        manifest = self._remains.manifest
        if manifest is None or self.lost:
            return
        if self._hashes.hexdigest() == manifest.description.content_hash:
            self.unproven = Ranges()
        else:
            self.problems.append("all chunks were found, but the content hash does not match the manifest")
            self.unproven = self.unproven or Ranges([(0, self._geometry.chunk_count - 1)])

    def bytes_of(self, chunks: Ranges) -> list[tuple[int, int]]:
        """Convert ranges of chunks to the offsets of their first and last bytes in the volume."""
        size, chunk = self._geometry.size_bytes, self._geometry.chunk_bytes
        return [(first * chunk, min((last + 1) * chunk, size) - 1) for first, last in chunks]

    def _write(self, piece: Piece, future: Future[Buffer] | None) -> None:
        if piece.is_lost:
            self.lost.add(piece.index)
        if piece.is_unproven:
            self.unproven.add(piece.index)
        if future is None:
            self._hashes.update(bytes(32))
        super()._write(piece, future)

    def _arrived(self, piece: Piece, future: Future[Buffer]) -> Buffer | None:
        try:
            plain = future.result()
        except DataCorrupt as error:
            if len(self.problems) < MAX_PROBLEMS:
                self.problems.append(error.message)
            self.lost.add(piece.index)
            return None
        if piece.index in self._remains.doubted:
            self.unproven.add(piece.index)
        if self._envelope is not None:
            self._hashes.update(self._envelope.digest(plain))
        return plain
