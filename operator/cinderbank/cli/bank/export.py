"""The command `cinderbank bank export`."""

import hashlib
import re
import sys
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any, TextIO

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.records import BaseRef
from cinderbank.bank.metadata.damage_reports import RangeSet
from cinderbank.bank.salvage.backup import BackupSalvage, SalvagedChunk
from cinderbank.bank.salvage.lookup import FoundSession, find_traces_anywhere, volume_from_dependents
from cinderbank.bank.store.interface import Buffer
from cinderbank.bank.store.parallel import ChunkPool, limiters_of
from cinderbank.bank.store.resources import MAX_BUFFER_BYTES, max_chunks_in_memory
from cinderbank.cli.backup_lookup import newest_backup
from cinderbank.cli.bank.arguments import DEFAULT_WORKERS, SITE, WORKERS, parse_volume_id
from cinderbank.cli.bank_config.file import add_damage_advice, open_backup, open_bank_in, open_store
from cinderbank.cli.bank_config.location import BankOptions
from cinderbank.cli.command import BANK_AND_OUTPUT, Option, options, text_arg
from cinderbank.cli.exit_codes import DAMAGED, OK
from cinderbank.cli.option_types import OutputOptions
from cinderbank.cli.output.destination import Destination, Sink
from cinderbank.cli.output.formats import ProgressBar, json_text
from cinderbank.cli.time_options import BUCKET_TIME
from cinderbank.errors import Conflict, DataCorrupt, InvalidSpec, SourceGone
from cinderbank.facts import BackupId, VolumeId
from cinderbank.ports.bank import BackupDescription
from cinderbank.system.process import keep_freed_memory
from cinderbank.text.size_format import format_binary_size

MAX_REPORTED_RANGES = 1000
MAX_PROBLEMS = 20


@dataclass(frozen=True, kw_only=True)
class ExportOptions(BankOptions, OutputOptions):
    backup: BackupId
    """Or the name of a volume, until `export` has found its newest backup."""
    site: str | None
    file: str
    salvage: bool
    volume: VolumeId | None
    overwrite: bool
    workers: int | None
    bucket_time: datetime | None


@options(
    ExportOptions,
    Option(
        "backup",
        type=text_arg(bool, "backup ID or name of a volume"),
        metavar="BACKUP",
        help="the ID of a backup, or the name or ID of a volume for its newest backup",
    ),
    SITE,
    Option("file", metavar="FILE", help="the file or block device to write, or - for stdout"),
    Option("--salvage", action="store_true", help="write zeros in place of lost data, and continue"),
    Option(
        "--volume",
        type=parse_volume_id,
        metavar="ID",
        help="with --salvage: ID of the Cinder volume, when the bank does not contain it any more",
    ),
    Option("--overwrite", action="store_true", help="overwrite an existing file or a block device"),
    WORKERS,
    BUCKET_TIME,
    *BANK_AND_OUTPUT,
)
def export(arguments: ExportOptions) -> int:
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
    keep_freed_memory()
    with open_store(arguments.bank) as (file, store):
        destination = _make_destination(arguments.file, arguments.overwrite, file.local_paths())
        bank = open_bank_in(file, store, writes=True, creates=False, at=arguments.bucket_time)
        if not layout.is_backup_id(arguments.backup):
            if arguments.salvage:  # a search by name skips damaged backups
                raise InvalidSpec(f"--salvage needs a backup ID (26 letters and digits), not {arguments.backup!r}")
            site, backup_id = _find_newest_backup(bank, arguments.backup, arguments.site)
            arguments = replace(arguments, site=site, backup=backup_id)
            print(f"The newest backup is {arguments.backup} of site {arguments.site}.", file=sys.stderr)
        return (_salvage if arguments.salvage else _export)(bank, destination, arguments)


def _find_newest_backup(bank: StoredBank, volume: str, site: str | None) -> tuple[str, BackupId]:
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


def _export(bank: StoredBank, destination: Destination, arguments: ExportOptions) -> int:
    backup = open_backup(bank, arguments.backup, arguments.site)
    description = backup.manifest.description

    with (
        destination.open(description.size_bytes) as sink,
        bank.pinned(partial(bank.pin, description.site, description.backup_id)),
        ProgressBar() as bar,
        add_damage_advice(description.site, description.backup_id),
        bank.reporting(backup) as reader,
    ):
        export = Export(
            reader.geometry, iter_pieces(reader), sink, arguments.workers or reader.pool(DEFAULT_WORKERS + 2)
        )
        export.write_all(lambda done: bar.show_bytes(done, description.size_bytes))
        sink.keep()
    _print_result(destination.messages, arguments, description.size_bytes, description, None)
    return OK


def _salvage(bank: StoredBank, destination: Destination, arguments: ExportOptions) -> int:
    session = find_traces_anywhere(bank.store, arguments.backup, arguments.site)
    if session.volume_id is None:
        session = replace(session, volume_id=arguments.volume or _infer_volume_id(bank, session))

    with bank.pinned(partial(bank.pin_remains, BaseRef(session.site, session.backup_id, session.volume_id))):
        remains = BackupSalvage(bank.store, session, bank.keys)
        size_bytes = remains.geometry.size_bytes
        with destination.open(size_bytes) as sink, ProgressBar() as bar, ExitStack() as stack:
            if remains.reader is not None:
                remains.reader = stack.enter_context(bank.reporting(remains.reader))
            salvage = SalvageExport(remains, sink, arguments.workers or _salvage_pool(bank, remains))
            salvage.write_all(lambda done: bar.show_bytes(done, size_bytes))
            sink.keep()
    description = None if remains.manifest is None else remains.manifest.description
    _print_result(destination.messages, arguments, size_bytes, description, salvage)
    return DAMAGED if salvage.lost or salvage.unproven else OK


def _salvage_pool(bank: StoredBank, remains: BackupSalvage) -> ChunkPool:
    # Half the usual memory limit, because any chunk may turn out to have patches.
    chunk_bytes = remains.geometry.chunk_bytes
    return ChunkPool(
        limiters_of(bank.store),
        chunk_bytes,
        DEFAULT_WORKERS + 2,
        max_chunks_in_memory(chunk_bytes, MAX_BUFFER_BYTES // 2),
    )


def _infer_volume_id(bank: StoredBank, session: FoundSession) -> VolumeId | None:
    try:
        found = volume_from_dependents(bank.store, session, bank.keys)
    except Conflict:
        found = None
    if found is None:
        print(
            "its volume is not known, so reused chunks cannot be found; specify the volume with --volume ID",
            file=sys.stderr,
        )
    return found


def _print_result(
    out: TextIO,
    arguments: ExportOptions,
    size_bytes: int,
    description: BackupDescription | None,
    salvage: SalvageExport | None,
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
            "lost": _range_documents(lost),
            "unproven": _range_documents(unproven),
            "problems": problems,
        }
        write(json_text(document))
        return
    if is_ciphertext:
        write(
            f"{arguments.file} is CIPHERTEXT: a LUKS container, because Cinder had encrypted the volume; its key is"
            " in the bank, and a restore into an encrypted volume type uses it"
        )
    size = format_binary_size(size_bytes)
    if lost:
        write(f"{arguments.file}: {size}, of which {format_binary_size(lost_bytes)} are LOST and were written as zeros")
    elif unproven or description is None:
        write(f"{arguments.file}: {size}, without any known loss")
    else:
        write(f"{arguments.file}: {size}, content hash {description.content_hash} as in the backup")
    for first, last in lost[:MAX_REPORTED_RANGES]:
        write(f"  lost: bytes {first}-{last} of the volume")
    for first, last in unproven[:MAX_REPORTED_RANGES]:
        write(f"  may be wrong: bytes {first}-{last} of the volume")
    for problem in problems:
        print(problem, file=sys.stderr)


def _range_documents(ranges: list[tuple[int, int]]) -> list[dict[str, int]]:
    return [{"first": first, "last": last} for first, last in ranges[:MAX_REPORTED_RANGES]]


def _make_destination(name: str, overwrite: bool, protected: Iterable[Path] = ()) -> Destination:
    exists = InvalidSpec(f"{name} exists; use --overwrite to overwrite it")
    return Destination(name, if_exists=None if overwrite else exists, protected=protected)


def iter_pieces(backup: BackupReader) -> Iterator[SalvagedChunk]:
    for entry in backup.entries():
        yield SalvagedChunk(entry.index, None if entry.is_hole else partial(backup.read_chunk, entry))


class Export:
    """Writes chunks in order while threads fetch and verify the next ones. An instance runs once. It keeps in memory
    the chunks of the pool (two for each worker if `workers` is a number), and what `pieces` holds."""

    def __init__(
        self, geometry: Geometry, pieces: Iterator[SalvagedChunk], sink: Sink, workers: int | ChunkPool
    ) -> None:
        self._geometry = geometry
        self._pieces = pieces
        self._sink = sink
        self._pool = workers if isinstance(workers, ChunkPool) else ChunkPool.of_workers(workers)
        self._written_bytes = 0

    def write_all(self, progress: Callable[[int], None]) -> None:
        """Write all chunks, passing the byte count to `progress`. Raises DataCorrupt, and sink or store errors."""
        with self._pool:
            for piece, future in self._pool.ahead((piece, piece.read) for piece in self._pieces):
                self._write(piece, future)
                progress(self._written_bytes)

    def _write(self, piece: SalvagedChunk, future: Future[Buffer] | None) -> None:
        length = self._geometry.chunk_length(piece.index)
        plain = None if future is None else self._await_chunk(piece, future)
        if plain is None:
            self._sink.zeros(length)
        else:
            self._sink.write(plain)
        self._written_bytes += length

    def _await_chunk(self, piece: SalvagedChunk, future: Future[Buffer]) -> Buffer | None:
        return future.result()


class SalvageExport(Export):
    """An `Export` that writes zeros in place of lost data."""

    def __init__(self, remains: BackupSalvage, sink: Sink, workers: int | ChunkPool) -> None:
        super().__init__(remains.geometry, remains.pieces(), sink, workers)
        self._remains = remains
        self._hashes = hashlib.sha256()
        self._envelope = remains.envelope_of_hashes()
        self.lost = RangeSet()
        """Chunks that could not be read, and were written as zeros."""
        self.unproven = RangeSet()
        """Chunks whose original content may have been different."""
        self.problems = remains.problems[:MAX_PROBLEMS]

    def write_all(self, progress: Callable[[int], None]) -> None:
        """Write all chunks, then verify the content hash if possible. Raises what the sink and the store raise."""
        super().write_all(progress)
        manifest = self._remains.manifest
        if manifest is None or self.lost:
            return
        if self._hashes.hexdigest() == manifest.description.content_hash:
            self.unproven = RangeSet()
        else:
            self.problems.append("all chunks were found, but the content hash does not match the manifest")
            self.unproven = self.unproven or RangeSet([(0, self._geometry.chunk_count - 1)])

    def bytes_of(self, chunks: RangeSet) -> list[tuple[int, int]]:
        """Convert ranges of chunks to the offsets of their first and last bytes in the volume."""
        size, chunk = self._geometry.size_bytes, self._geometry.chunk_bytes
        return [(first * chunk, min((last + 1) * chunk, size) - 1) for first, last in chunks]

    def _write(self, piece: SalvagedChunk, future: Future[Buffer] | None) -> None:
        if piece.is_lost:
            self.lost.add(piece.index)
        if piece.is_unproven:
            self.unproven.add(piece.index)
        if future is None:
            self._hashes.update(bytes(32))
        super()._write(piece, future)

    def _await_chunk(self, piece: SalvagedChunk, future: Future[Buffer]) -> Buffer | None:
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
