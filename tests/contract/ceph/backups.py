"""Runs transfers with a bank in a directory, either in this process or as `cinderbank job`."""

import itertools
import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.layout import ulid
from cinderbank.facts import BackupId, Device, LostRanges, TransferProgress
from cinderbank.jobs.job import Job, JobAccess
from cinderbank.jobs.processes import job_command, job_environment
from cinderbank.ports.ceph import RbdVolume
from cinderbank.ports.jobs import BackupTransfer, CompareTransfer, RestoreTransfer, Transfer
from cinderbank.stores.config import BankConfig, Directory
from cinderbank.stores.filesystem import FilesystemStore
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import run_compare, run_restore
from tests.contract.ceph.images import OBJECT
from tests.fakes.backups import NOW, SITE, backup_transfer

Hook = Callable[[], object]


def _meter(size_bytes: int, meanwhile: Hook = lambda: None) -> ProgressMeter:
    """Its clock stands still, so it calls `meanwhile` only once, after the first chunk."""
    return ProgressMeter(size_bytes, lambda _: meanwhile(), clock=lambda: 0.0)


class CephBackups:
    """Restores, comparisons and `content` refer to the backup that was begun last."""

    def __init__(self, folder: Path) -> None:
        (folder / "bank").mkdir()
        self.folder, self.store = folder, FilesystemStore(str(folder / "bank"))
        self.bank, self.chunk_bytes = StoredBank(self.store, SITE), OBJECT
        self._milliseconds = itertools.count(int(NOW.timestamp() * 1000))
        self.last = backup_transfer(b"")

    def begin(self, source: RbdVolume | Device) -> BackupTransfer:
        backup_id, volume = (
            BackupId(ulid(next(self._milliseconds) << 80)),
            replace(self.last.source, id=source.volume_id),
        )
        self.last = replace(self.last, backup_id=backup_id, image=source, size_bytes=source.size_bytes, source=volume)
        self.bank.open_session(SITE, backup_id, volume.id)
        return self.last

    def commit(self) -> None:
        self.bank.commit(SITE, self.last.backup_id, self.last.source.id)

    def finish(self, transfer: BackupTransfer, meanwhile: Hook = lambda: None) -> TransferProgress:
        meter = _meter(transfer.size_bytes, meanwhile)
        run_backup(transfer, self.bank, None, meter, Geometry(transfer.size_bytes, self.chunk_bytes))
        self.commit()
        return meter.now()

    def back_up(self, source: RbdVolume | Device, meanwhile: Hook = lambda: None) -> TransferProgress:
        return self.finish(self.begin(source), meanwhile)

    def content(self) -> bytes:
        reader = BackupReader.open(self.store, SITE, self.last.backup_id)
        return b"".join(
            bytes(reader.geometry.chunk_length(index)) if entry.is_hole else bytes(reader.read_chunk(entry))
            for index, entry in enumerate(reader.entries())
        )

    def restoring(self, target: RbdVolume | Device, attempt: int = 1) -> RestoreTransfer:
        return RestoreTransfer(SITE, self.last.backup_id, attempt, target, self.last.size_bytes)

    def restore(self, target: RbdVolume | Device, attempt: int = 1, meanwhile: Hook = lambda: None) -> None:
        meter = _meter(target.size_bytes, meanwhile)
        assert run_restore(self.restoring(target, attempt), self.bank, None, meter, lambda seconds: None).lost is None

    def compare(self, target: RbdVolume) -> LostRanges | None:
        transfer = CompareTransfer(SITE, self.last.backup_id, target, self.last.size_bytes, target.size_bytes)
        return run_compare(transfer, self.bank, None, _meter(target.size_bytes)).lost

    @contextmanager
    def job(self, transfer: Transfer) -> Iterator[subprocess.Popen[bytes]]:
        """Starts the job as the operator does, and kills it at the end."""
        config = BankConfig(Directory(self.store.path), None, SITE, chunk_bytes=self.chunk_bytes)
        file = self.folder / "job.json"
        file.write_text(Job(request=transfer, access=JobAccess(config)).model_dump_json())
        variables = {**job_environment(self.folder), "PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
        with subprocess.Popen(
            job_command(file), env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        ) as process:
            try:
                yield process
            finally:
                process.kill()

    def run_job(self, transfer: Transfer) -> dict[str, Any]:
        """Returns the result. The job must succeed."""
        with self.job(transfer) as process:
            *_, last = events(process)
            assert (process.wait(), last["event"]) == (0, "result"), last
        return last


def events(process: subprocess.Popen[bytes]) -> Iterator[dict[str, Any]]:
    assert process.stdout
    return map(json.loads, process.stdout)
