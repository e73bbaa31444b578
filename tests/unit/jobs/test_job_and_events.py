"""Tests the job file and the events of a job."""

import json
import os
from pathlib import Path
from typing import Any

import pytest

from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.errors import InvalidSpec
from cinderbank.facts import Device, JobFailed, JobRunning, LostRanges, TransferProgress, TransferSucceeded
from cinderbank.jobs.job import (
    CHECK,
    FAILURE_ADAPTER,
    MAX_MESSAGE_CHARACTERS,
    MAX_TERMINATION_MESSAGE_BYTES,
    TRANSFER,
    Job,
    JobAccess,
    JobCloud,
    JobEventReader,
    Request,
    Result,
    load_job,
    termination_message,
    write_event,
)
from cinderbank.ports.jobs import (
    CheckEnded,
    CheckProgress,
    CheckRequest,
    CompareTransfer,
    CopyTransfer,
    DamagedBackup,
    GcRequest,
    RestoreTransfer,
)
from cinderbank.stores.config import BankConfig
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import BACKUP, IMAGE, OTHER_BACKUP, SITE, VOLUME, backup_transfer

SECRET = "very-secret-key-0123456789"
BANK = BankConfig(
    S3Location("https://s3", "b", "p"),
    S3Credentials("user", SECRET),
    SITE,
    authorities=b"-----CA-----",
    keks=(KeyEncryptionKey(os.urandom(32)),),
    bandwidth_bytes_per_second=10_000_000,
)
ACCESS = JobAccess(BANK, JobCloud("a", b"clouds: {}\n"), target=BANK)
REQUESTS = [
    backup_transfer(b"1234"),
    RestoreTransfer(SITE, BACKUP, 2, IMAGE, 4),
    CompareTransfer(SITE, BACKUP, IMAGE, 4, 8),
    CopyTransfer(SITE, BACKUP, OTHER_BACKUP, 4, allow_plain=True),
    CheckRequest("sample", BACKUP, 7, 42),
    GcRequest(30),
]


@pytest.mark.parametrize("request_", REQUESTS, ids=lambda each: each.kind)
def test_jobs_round_trip(request_: Request, tmp_path: Path) -> None:
    job = Job(request=request_, access=ACCESS)
    path = tmp_path / "job.json"
    path.write_text(job.model_dump_json())
    assert load_job(path) == job


def test_the_pvc_of_a_device_keeps_its_key_in_the_job_file(tmp_path: Path) -> None:
    job = Job(request=RestoreTransfer(SITE, BACKUP, 2, Device(VOLUME, "data", 4), 4), access=ACCESS)
    (path := tmp_path / "job.json").write_text(job.model_dump_json())
    assert json.loads(path.read_text())["request"]["target"]["claim"] == "data"
    assert load_job(path) == job


@pytest.mark.parametrize(
    ("change", "text"),
    [
        (lambda job: job.update(version=2), "version"),
        (lambda job: job["request"].update(kind="x"), "kind"),
        (lambda job: job["request"].update(snapshot_at="now"), "snapshot_at"),
        (lambda job: job["request"].update(tags={"a": 1}), "tags"),
        (lambda job: job["request"]["source"].update(size_gib="1"), "size_gib"),
        (lambda job: job["access"].update(cloud=[]), "cloud"),
        (lambda job: job["access"]["bank"].update(nonsense=1), "nonsense"),
        (lambda job: job["access"]["bank"].pop("site"), "site"),
        (lambda job: job["access"]["bank"]["location"].update(bucket=1), "bank.location.bucket"),
        (lambda job: job["access"]["bank"].update(bandwidth_bytes_per_second=0), "bandwidth_bytes"),
        (lambda job: job["access"]["bank"]["credentials"].update(secret_key=[SECRET]), "secret_k"),
        (lambda job: job["access"]["bank"]["keks"][0].update(secret=f"!{SECRET}"), "keks.0.secret"),
    ],
)
def test_wrong_jobs_are_named_and_not_quoted(change: Any, text: str, tmp_path: Path) -> None:
    job = json.loads(Job(request=REQUESTS[0], access=ACCESS).model_dump_json())
    change(job)
    path = tmp_path / "job.json"
    path.write_text(json.dumps(job))
    with pytest.raises(InvalidSpec, match=text) as caught:
        load_job(path)
    assert caught.value.reason == "InvalidJob"
    assert SECRET not in caught.value.message
    assert caught.value.__context__ is None, "a traceback would quote it"


def test_what_is_no_job(tmp_path: Path) -> None:
    path = tmp_path / "job.json"
    for content in (b"", b"[]", b"\xff", b"[" * 100_000):
        path.write_bytes(content)
        with pytest.raises(InvalidSpec):
            load_job(path)
    with pytest.raises(InvalidSpec):
        load_job(tmp_path / "none")


class Clock:
    now = 0.0

    def __call__(self) -> float:
        return self.now


def test_progress_comes_at_most_twice_a_second_and_knows_its_rate() -> None:
    told: list[TransferProgress] = []
    clock = Clock()
    meter = ProgressMeter(1000, told.append, clock)
    for _ in range(100):
        clock.now += 0.1
        meter.add(10, 5, 2)
    assert 18 <= len(told) <= 21
    assert told[-1].rate_bytes_per_second == pytest.approx(100)
    last = meter.now()
    assert (last.bytes_processed, last.bytes_stored, last.bytes_zero) == (1000, 500, 200)
    assert last.eta_seconds == pytest.approx(0)
    meter.restart()
    assert meter.now().bytes_processed == 0


def test_whoever_reads_the_events_again_comes_to_the_same_facts(capfdbinary: pytest.CaptureFixture[bytes]) -> None:
    """As after a restart of the operator, from the log of a Pod; the last lines are enough."""
    write_event(TransferProgress(10, 5))
    write_event(TransferProgress(10, 9))
    write_event(done := TransferSucceeded(TransferProgress(10, 10), "ab"))
    lines = capfdbinary.readouterr().out.splitlines()
    assert len(lines) == 3
    for start in range(3):
        events = JobEventReader(TRANSFER, ())
        for line in lines[start:]:
            events.read(line)
        assert isinstance(events.facts, JobRunning), "not before the job is gone"
        events.end(0, "")
        assert events.facts == done


def test_an_event_is_one_line_whatever_is_in_it(capfdbinary: pytest.CaptureFixture[bytes]) -> None:
    write_event(JobFailed("X", "größer\n\udc80", retryable=False))
    out = capfdbinary.readouterr().out
    assert (out.count(b"\n"), json.loads(out)["message"]) == (1, "größer\n?")


DAMAGED = DamagedBackup(BACKUP, SITE, VOLUME, "damaged", "p" * 500, 7, ((0, 6),) * 10)
LONG = "größer \U0001f4be" * 500
MANY = tuple((10**15 + each, 10**15 + each) for each in range(100))


@pytest.mark.parametrize(
    "said",
    [
        JobFailed("DataCorrupt", LONG[:MAX_MESSAGE_CHARACTERS], retryable=False),
        TransferSucceeded(TransferProgress(10**16, 10**16), "ab" * 32, LostRanges(10**6, 10**15, MANY)),
        CheckEnded(CheckProgress(100.0, 20, examples=(DAMAGED,) * 20), ("x" * 500,) * 10),
    ],
)
def test_the_last_event_fits_into_a_termination_message(said: Result | JobFailed) -> None:
    line = termination_message(said)
    assert len(line) <= MAX_TERMINATION_MESSAGE_BYTES
    kind = {JobFailed: FAILURE_ADAPTER, CheckEnded: CHECK.result}.get(type(said), TRANSFER.result)
    heard = kind.validate_python(json.loads(line))
    assert type(heard) is type(said)
    if isinstance(said, TransferSucceeded):
        assert (heard.content_hash, heard.lost.count) == (said.content_hash, said.lost.count)
