"""Gives the tools of part `commands` earlier backups, in seconds. Their own commands would take a quarter of an hour."""

import random
import shutil
import tempfile
from collections import defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.crypto import parse_kek
from cinderbank.bank.layout import ulid
from cinderbank.facts import BackupId
from cinderbank.stores.filesystem import FilesystemStore
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from cinderbank.transfer.disk_import.backup import ImportSpec, run_import
from cinderbank.transfer.disk_import.local_disk import open_disk
from cinderbank.transfer.progress import ProgressMeter
from tests.bench.commands_inputs import BLOCK_BYTES
from tests.bench.commands_tools import OWNER, SITE, Cinderbank, Restic
from tests.bench.local_store import LocalStore
from tests.environment.s3 import BUCKET

UPLOADS = 4


class Importer:
    """Imports into a directory with the code of `bank import`, on a clock that can be in the past."""

    def __init__(self, folder: Path, key_file: Path, seed: int) -> None:
        self._now = datetime.now(UTC)
        self._chance = random.Random(f"{seed} IDs")
        key = parse_kek(key_file.read_bytes(), "the bench's key")
        self.store = FilesystemStore(str(folder))
        self._bank = StoredBank(self.store, SITE, now=lambda: self._now, keks=[key], read_back_period=None)

    def import_disk(self, disk: Path, age: timedelta) -> None:
        self._now = datetime.now(UTC) - age
        backup_id = BackupId(ulid(int(self._now.timestamp() * 1000) << 80 | self._chance.getrandbits(80)))
        with open_disk(str(disk), "raw", None) as opened:
            meter = ProgressMeter(opened.size_bytes, lambda _: None)
            run_import(ImportSpec(OWNER, disk.parent.name), opened, self._bank, backup_id, meter)


@contextmanager
def shared_bank(near: LocalStore, tools: Sequence[Cinderbank], seed: int) -> Iterator[Importer]:
    """At the end, each tool has its own copy of what was imported."""
    first, *others = tools
    with tempfile.TemporaryDirectory(dir=near.folder) as folder:
        importer = Importer(Path(folder), first.key_file, seed)
        yield importer
        importer.store.close()
        _upload(Path(folder), near, f"{first.prefix}/main")
    for tool in others:
        shutil.copy(first.key_file, tool.key_file)
        near.copy_objects(first.prefix, tool.prefix)


def _upload(folder: Path, near: LocalStore, prefix: str) -> None:
    store = S3Store(S3Location(near.endpoint, BUCKET, prefix), S3Credentials(*near.keys.values()))
    keys = [path.relative_to(folder).as_posix() for path in folder.rglob("*") if path.is_file()]
    objects = [key for key in keys if not key.startswith(".")]
    with ThreadPoolExecutor(UPLOADS) as pool:
        list(pool.map(lambda key: store.put(key, (folder / key).read_bytes()), objects))
    store.close()


def daily_content(disk: Path, days_ago: int, seed: int) -> bytes:
    return random.Random(f"{seed} {disk.parent.name} {days_ago}").randbytes(BLOCK_BYTES)


def fill_banks(near: LocalStore, tools: Sequence[Cinderbank], disks: Sequence[Path], days: int, seed: int) -> None:
    """Store a backup of each disk for each day, each with new data. The newest has the content of `daily_content(1)`."""
    with shared_bank(near, tools, seed) as importer, tempfile.TemporaryDirectory(dir=near.folder) as folder:
        for disk in disks:
            scratch = Path(folder, disk.parent.name, disk.name)
            scratch.parent.mkdir()
            for days_ago in range(days, 0, -1):
                scratch.write_bytes(daily_content(disk, days_ago, seed))
                importer.import_disk(scratch, timedelta(days=days_ago))


def fill_repository(restic: Restic, disks: Sequence[Path], days: int) -> None:
    """Back up each disk once, and double the snapshots with `rewrite`. They share their data, which favors restic."""
    for disk in disks:
        restic.run(restic.back_up(disk))
    count = 1
    while count < days:
        more = min(count, days - count)
        by_volume = defaultdict(list)
        for snapshot in restic.snapshots():
            by_volume[snapshot["hostname"]].append(snapshot["short_id"])
        originals = " ".join(" ".join(ids[:more]) for ids in by_volume.values())
        earlier = datetime.now() - timedelta(days=count)
        restic.run(f"{restic.at('main')} rewrite --new-time '{earlier:%F %T}' {originals}")
        count += more
    restic.snapshots()  # fills the cache
