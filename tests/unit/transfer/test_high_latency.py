"""Tests that every kind of job has as many requests in flight as the search has found useful."""

import os
import random
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.store.interface import Body
from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.bank.verify.check import Checker, CheckOutcome, CheckPlan, CheckVerdict, Level
from cinderbank.cli.bank.export import Export, iter_pieces
from cinderbank.cli.bank_config.file import BankFile
from cinderbank.cli.output.destination import Destination
from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.facts import MIB, Device
from cinderbank.ports.jobs import RestoreTransfer
from cinderbank.stores.s3.retries import Retries
from cinderbank.stores.s3.store import S3Store
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.image_writer import RawBody
from cinderbank.transfer.pipeline import MAX_CHUNKS_IN_FLIGHT, limits_for
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import run_restore
from cinderbank.transfer.transport.device import open_device
from cinderbank.transfer.transport.update import DiskUpdate
from tests.fakes.backups import BACKUP, CHUNK, SITE, VOLUME, back_up, backup_transfer, bank_on
from tests.fakes.copies import Pair, read_all
from tests.fakes.object_store import MemoryStore
from tests.fakes.s3_server import CREDENTIALS, error, on, serving
from tests.fakes.volumes import BACKUPS, Volume, database

CONTENT = random.Random(1).randbytes(100 * CHUNK)
MANY = 40


class Distant(MemoryStore):
    """After `expect`, requests for chunks are answered only once so many were in flight together."""

    def __init__(self) -> None:
        super().__init__()
        self.expect(1, 0)

    def expect(self, together: int, proven_chunks: int, maximum: int | None = None) -> None:
        """The clock stands still, so the search stays at `proven_chunks`."""
        self.limiter = RequestLimiter(maximum, clock=lambda: 0.0)
        self.limiter.proven_bytes = proven_chunks * CHUNK
        self._together, self._met, self.max_at_once = together, threading.Event(), 0

    @contextmanager
    def _travelling(self, key: str) -> Iterator[None]:
        if "/chunks/" not in key:
            yield
            return
        with self.limiter.request():
            with self._lock:
                self.max_at_once = max(self.max_at_once, self.limiter.state.running)
            if self.max_at_once >= self._together:
                self._met.set()
            assert self._met.wait(60), f"only {self.max_at_once} requests came"
            yield

    def get(self, key: str, max_bytes: int) -> bytes | None:
        with self._travelling(key):
            return super().get(key, max_bytes)

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        with self._travelling(key):
            return super().put(key, body, if_absent)


def meter() -> ProgressMeter:
    return ProgressMeter(len(CONTENT), lambda progress: None)


def device(folder: Path, content: bytes) -> Device:
    (folder / "device").write_bytes(content)
    return Device(VOLUME, "", len(content), path=str(folder / "device"))


def checked(store: MemoryStore, plan: CheckPlan) -> list[CheckOutcome]:
    verdicts: list[CheckVerdict] = []
    Checker(bank_on(store), plan, verdicts.append).run()
    return [each.outcome for each in verdicts]


def backup_of_an_image(store: Distant, folder: Path) -> None:
    Volume(CONTENT, store, in_flight=limits_for(CHUNK).in_flight).back_up(0)


def backup_of_a_device(store: Distant, folder: Path) -> None:
    bank = bank_on(store)
    bank.open_session(SITE, BACKUP, VOLUME)
    transfer = replace(backup_transfer(CONTENT), image=device(folder, CONTENT))
    run_backup(transfer, bank, None, meter(), Geometry(len(CONTENT), CHUNK))


def copy_to_it(store: Distant, folder: Path) -> None:
    banks = Pair(target=store)
    back_up(banks.source, CONTENT)
    banks.copy(len(CONTENT), limits=limits_for(CHUNK))


def restore_to_an_image(store: Distant, folder: Path) -> None:
    assert b"".join(RawBody(BackupReader.open(store, SITE, BACKUP), meter())) == CONTENT


def restore_to_a_device(store: Distant, folder: Path) -> None:
    target = device(folder, os.urandom(len(CONTENT)))
    run_restore(RestoreTransfer(SITE, BACKUP, 1, target, len(CONTENT)), bank_on(store), None, meter())
    assert Path(target.path).read_bytes() == CONTENT


def update(store: Distant, folder: Path, content: bytes = CONTENT) -> None:
    reader = BackupReader.open(store, SITE, BACKUP)
    target = device(folder, bytes(len(content)))
    with open_device(target, reader.geometry.chunk_bytes, writes=True) as disk:
        DiskUpdate(reader, None, meter()).apply(disk, len(content), is_untouched=False)
    assert Path(target.path).read_bytes() == content


def copy_from_it(store: Distant, folder: Path) -> None:
    banks = Pair(source=store)
    banks.copy(len(CONTENT), limits=limits_for(CHUNK))
    assert read_all(banks.bank_b(), BACKUP) == CONTENT


def check(store: Distant, folder: Path) -> None:
    assert checked(store, CheckPlan(Level.FULL, workers=None)) == [CheckOutcome.OK]


def export(store: Distant, folder: Path, workers: int | None = None) -> None:
    reader = BackupReader.open(store, SITE, BACKUP)
    with Destination(str(folder / "file"), if_exists=None).open(len(CONTENT)) as sink:
        Export(reader.geometry, iter_pieces(reader), sink, workers or reader.pool(6)).write_all(lambda done: None)
        sink.keep()
    assert (folder / "file").read_bytes() == CONTENT


WRITERS = [backup_of_an_image, backup_of_a_device, copy_to_it]
READERS = [restore_to_an_image, restore_to_a_device, update, copy_from_it, check, export]


@pytest.mark.parametrize("job", WRITERS + READERS)
@pytest.mark.parametrize(
    ("proven_chunks", "cap", "fewest", "maximum"),
    [(0, None, 4, MAX_CHUNKS_IN_FLIGHT), (64, None, MANY, 64), (64, 3, 3, 3)],
    ids=["near", "far", "capped"],
)
def test_requests_follow_the_search(
    tmp_path: Path, job: Callable[[Distant, Path], None], proven_chunks: int, cap: int | None, fewest: int, maximum: int
) -> None:
    store = Distant()
    if job in READERS:
        back_up(store, CONTENT)
    store.expect(fewest, proven_chunks, cap)
    job(store, tmp_path)
    assert fewest <= store.max_at_once <= maximum
    assert not store.limiter.watchers
    assert not [each for each in threading.enumerate() if each.name.startswith("chunk-")]


def test_an_update_downloads_only_24_mib_at_once_from_a_store_of_unknown_speed(tmp_path: Path) -> None:
    content = os.urandom(40 * MIB)
    store = Distant()
    bank = bank_on(store)
    bank.open_session(SITE, BACKUP, VOLUME)
    transfer = replace(backup_transfer(b""), image=device(tmp_path, content), size_bytes=len(content))
    run_backup(transfer, bank, None, meter(), Geometry(len(content), 4 * MIB))
    bank.commit(SITE, BACKUP, VOLUME)
    store.expect(6, 0)
    update(store, tmp_path, content)
    assert store.max_at_once == 6


def test_workers_are_as_many_at_any_distance(tmp_path: Path) -> None:
    store = Distant()
    back_up(store, CONTENT)
    store.expect(3, 64)
    export(store, tmp_path, workers=3)
    assert checked(store, CheckPlan(Level.FULL, workers=3)) == [CheckOutcome.OK]
    assert store.max_at_once == 3


def test_one_worker_fetches_a_chunk_and_all_its_packs_side_by_side() -> None:
    rng, store = random.Random(1), Distant()
    volume = database(rng, chunks=2, store=store)
    for day in range(4):
        volume.write(64 * day, b"changed")
        volume.back_up(day)
    assert len(volume.objects(3)[0]) == 4
    store.expect(4, 64)
    assert volume.read(3) == volume.content
    store.expect(4, 64)
    assert checked(store, CheckPlan(Level.FULL, backup_id=BACKUPS[3], workers=1)) == [CheckOutcome.OK]


def test_an_s3_store_tells_its_line_of_answers_and_of_slow_down_but_not_of_failures() -> None:
    line = RequestLimiter()
    with (
        serving() as server,
        closing(S3Store(server.location(), CREDENTIALS, Retries(sleep=lambda _: None), limiter=line)) as store,
    ):
        server.rules.append(on(error(500, "InternalError"), times=5))
        with pytest.raises(Unavailable):
            store.put("key", CONTENT)
        assert (line.state.carried_bytes, line.state.allowed) == (0, line.state.maximum)
        server.rules.append(on(error(503, "SlowDown"), "GET", times=1))
        store.put("key", CONTENT)
        assert store.get("key", len(CONTENT)) == CONTENT
    assert len(CONTENT) < line.state.carried_bytes <= 2 * len(CONTENT)
    assert line.state.allowed < line.state.maximum
    assert (line.state.running, line.state.sending_bytes) == (0, 0)


def test_a_bank_file_caps_its_requests_and_those_of_its_jobs(tmp_path: Path) -> None:
    (tmp_path / "key").write_text("k")
    path, place = tmp_path / "bank.yaml", "endpoint: http://127.0.0.1:9\nbucket: b\n"
    path.write_text(f"{place}accessKeyIDFile: key\nsecretAccessKeyFile: key\nconcurrentRequests: 5")
    file = BankFile.read(path)
    with closing(file.store()) as store:
        assert store.limiter.state.maximum == file.for_job(bank_on(MemoryStore())).concurrent_requests == 5
    path.write_text(f"{place}concurrentRequests: 0")
    with pytest.raises(InvalidSpec, match="concurrentRequests: Input should be greater than or equal to 1"):
        BankFile.read(path)
