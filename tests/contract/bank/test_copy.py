"""Tests copies between banks on real S3 servers and in directories, also after the copying process was killed."""

import os
import queue
from collections.abc import Iterator
from pathlib import Path

import pytest

from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.facts import BackupId, JobFailed, JobRunning, TransferFacts, TransferSucceeded
from cinderbank.jobs.job import TRANSFER, JobAccess
from cinderbank.jobs.processes import JobProcesses
from cinderbank.ports.jobs import CopyTransfer
from tests.contract.bank.conftest import DIRECTORY, MAIN_SERVER, Place, nightly, place
from tests.environment.s3_servers import SEAWEEDFS
from tests.fakes.backups import BACKUP, CHUNK, OTHER_BACKUP, SITE, back_up, bank_on, sample
from tests.fakes.copies import read_all

CONTENT = sample("tzrsztzz" * 5, tail=1000)
CHANGED = CONTENT[:CHUNK] + b"changed".ljust(CHUNK, b"!") + CONTENT[2 * CHUNK :]
KEK = KeyEncryptionKey(os.urandom(32))


@pytest.fixture(
    params=[
        (MAIN_SERVER, MAIN_SERVER),
        *map(nightly, [(MAIN_SERVER, SEAWEEDFS), (MAIN_SERVER, DIRECTORY), (DIRECTORY, MAIN_SERVER)]),
    ],
    ids="-".join,
)
def ends(request: pytest.FixtureRequest) -> tuple[str, str]:
    """On the same server, on another kind of server, into a directory, and out of one."""
    return request.param


@pytest.fixture
def near(ends: tuple[str, str], tmp_path: Path) -> Iterator[Place]:
    yield from place(ends[0], tmp_path)


@pytest.fixture
def far(ends: tuple[str, str], tmp_path: Path) -> Iterator[Place]:
    yield from place(ends[1], tmp_path)


class Runner:
    """The operator's own way of starting a copy."""

    def __init__(self, folder: Path) -> None:
        self._news: queue.SimpleQueue[str] = queue.SimpleQueue()
        self.processes: JobProcesses[str] = JobProcesses(TRANSFER, folder, 1, self._news.put, self._news.put)

    def start(self, access: JobAccess, backup_id: BackupId, **asked: bool) -> None:
        size = len(CONTENT)
        transfer = CopyTransfer(SITE, backup_id, backup_id, size, **asked)
        self.processes.of("x", access).start(transfer)

    def wait(self) -> TransferFacts:
        while isinstance(facts := self.processes.observe("x"), JobRunning):
            self._news.get(timeout=240)
        return facts

    def run(self, access: JobAccess, backup_id: BackupId = BACKUP, **asked: bool) -> TransferFacts:
        self.start(access, backup_id, **asked)
        return self.wait()


@pytest.fixture
def runner(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Runner]:
    import cinderbank

    monkeypatch.setenv("PYTHONPATH", str(Path(cinderbank.__file__).parents[1]))
    runner = Runner(tmp_path / "transfers")
    yield runner
    runner.processes.close()


@pytest.mark.parametrize(
    ("source_keks", "target_keks"),
    [nightly((), ()), ((), (KEK,)), nightly((KEK,), ())],
    ids=["plain", "plain-encrypted", "encrypted-plain"],
)
def test_a_copy_and_the_next_one_are_intact_without_the_first_bank(
    near: Place, far: Place, runner: Runner,
    source_keks: tuple[KeyEncryptionKey, ...], target_keks: tuple[KeyEncryptionKey, ...],
) -> None:  # fmt: skip
    back_up(near.store, CONTENT, keks=source_keks)
    back_up(near.store, CHANGED, backup_id=OTHER_BACKUP, keks=source_keks)
    access = JobAccess(near.access(*source_keks), target=far.access(*target_keks))
    done = {backup_id: runner.run(access, backup_id, allow_plain=True) for backup_id in (BACKUP, OTHER_BACKUP)}
    assert {type(each) for each in done.values()} == {TransferSucceeded}, done
    second = done[OTHER_BACKUP]
    assert isinstance(second, TransferSucceeded)
    assert second.progress.bytes_processed == len(CONTENT)
    # The tests' own backups reuse nothing, so all but the changed chunk is the first copy's.
    data = sum(1 for at in range(0, len(CHANGED), CHUNK) if any(CHANGED[at : at + CHUNK]))
    assert second.progress.bytes_reused == (data - 2) * CHUNK + 1000
    near.store.delete_many([row.key for row in near.store.list_keys("")])
    bank = bank_on(far.store, keks=target_keks)
    assert read_all(bank, BACKUP) == CONTENT
    assert read_all(bank, OTHER_BACKUP) == CHANGED
    bank.delete(SITE, BACKUP)
    report = collect(far.store, SITE, bank.keys, GcRules(max_delete_percent=100))
    assert report.refusal is None
    assert read_all(bank, OTHER_BACKUP) == CHANGED


@pytest.mark.nightly
def test_a_copier_that_is_ended_at_any_moment_is_gone_on_with(near: Place, far: Place, runner: Runner) -> None:
    back_up(near.store, CONTENT)
    access = JobAccess(near.access(), target=far.access(KEK))
    for _ in range(3):  # wherever each of them is by then
        runner.start(access, BACKUP)
        runner.processes.forget("x")
    assert isinstance(runner.run(access), TransferSucceeded)
    assert read_all(bank_on(far.store, keks=[KEK]), BACKUP) == CONTENT


@pytest.mark.nightly
def test_what_is_refused_is_told_by_the_child(near: Place, far: Place, runner: Runner) -> None:
    back_up(near.store, CONTENT, keks=[KEK])
    source = near.access(KEK)
    told = runner.run(JobAccess(source, target=source))
    assert isinstance(told, JobFailed)
    assert (told.reason, told.retryable) == ("CopyToItself", False)
    told = runner.run(JobAccess(source, target=far.access()))
    assert isinstance(told, JobFailed)
    assert (told.reason, told.retryable) == ("CopyWouldBePlain", False)
