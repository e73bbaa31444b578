"""Tests commands and jobs on a store that fails for a while. The waits pass on a simulated clock."""

import json
import os
import random
import signal
import subprocess
import sys
import threading
from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from functools import partial
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.bank.store.interface import TimedStore
from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.cli.job import run_job
from cinderbank.cli.patience import current_patience, wait_for_stores
from cinderbank.errors import CinderbankError, DataCorrupt, Forbidden, Retryable, Unavailable
from cinderbank.facts import TransferSucceeded
from cinderbank.jobs.job import Job, JobAccess
from cinderbank.jobs.outages import outages_of_transfer
from cinderbank.ports.jobs import CopyTransfer
from cinderbank.runs.rules import OUTAGE_REASONS
from cinderbank.stores.config import BankConfig
from cinderbank.stores.patience import PATIENCE_SECONDS, Patience
from cinderbank.stores.s3.retries import Retries
from cinderbank.stores.s3.store import S3Store
from cinderbank.transfer.image_reader import raw_extents
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import BACKUP, SITE, back_up, bank_on, sample
from tests.fakes.clock import START
from tests.fakes.copies import read_all
from tests.fakes.s3_server import CREDENTIALS, Answer, error, on, page, serving

SLOW_DOWN = error(503, "SlowDown", "Please reduce your request rate.")
RESET = Answer(0, hangs_up=True)
CHUNK_BYTES = 4 << 20
LIMIT_SECONDS = 120


class Clock:
    """A pause moves it to the time at which the pause ends. So pauses of several threads overlap."""

    def __init__(self):
        self.now = 0.0
        self._own = threading.local()

    def __call__(self):
        self._own.read_at = self.now
        return self._own.read_at

    def sleep(self, seconds):
        self.now = max(self.now, self._own.read_at + seconds)

    def patience(self, seconds=PATIENCE_SECONDS, tell=lambda line: None):
        return Patience(seconds, tell, self, self.sleep)


@pytest.fixture
def clock(s3, monkeypatch):
    clock = Clock()
    monkeypatch.setattr("cinderbank.stores.s3.store.Retries", partial(Retries, sleep=lambda seconds: None))
    monkeypatch.setattr("cinderbank.cli.patience.PATIENCE_SECONDS", PATIENCE_SECONDS)
    monkeypatch.setattr("cinderbank.cli.patience.Patience", clock.patience)
    monkeypatch.setattr("cinderbank.cli.job.Patience", clock.patience)
    return clock


def fail_for(server, clock, answer, seconds):
    """From the next request for a chunk on, every request gets this answer for that time."""
    ends_at = []

    def rule(request):
        if "/chunks/" in request.key and not ends_at:
            ends_at.append(clock.now + seconds)
        return answer if ends_at and clock.now < ends_at[0] else None

    server.rules[:] = [rule]


def write_disk(chunks):
    chance = random.Random(1)
    content = b"".join(chance.randbytes(4096).ljust(CHUNK_BYTES, b"x") for _ in range(chunks))
    Path("disk").write_bytes(content)
    return content


def bank(*words):
    return cli.main(["bank", *words])


def wait_lines(capsys):
    return [line for line in capsys.readouterr().err.splitlines() if line.startswith("Waiting")]


@pytest.mark.parametrize(
    ("answer", "seconds", "cause"),
    [(SLOW_DOWN, 30, "SlowDown"), (RESET, 60, "interrupted"), (page(502), 300, "HTTP 502")],
    ids=["SlowDown", "resets", "the page of a proxy"],
)
def test_import_export_and_check_wait_and_say_so_once(s3, clock, capsys, answer, seconds, cause):
    content = write_disk(3)
    for words in (("import", "disk", "--name", "db"), ("export", "db", "out"), ("check", "--level", "full")):
        fail_for(s3, clock, answer, seconds)
        assert bank(*words) == 0
        [line] = wait_lines(capsys)
        assert s3.url in line and cause in line
    assert Path("out").read_bytes() == content


@pytest.mark.parametrize("methods", [(), ("PUT", "POST", "DELETE")], ids=["all requests", "writes"])
def test_an_import_gives_up_after_ten_minutes_and_its_cleanup_does_not_wait_again(s3, clock, capsys, methods):
    write_disk(1)
    refuse = on(SLOW_DOWN, *methods)
    s3.rules.append(lambda request: refuse(request) if clock.now or "/chunks/" in request.key else None)
    assert bank("import", "disk", "--name", "db") == 75
    assert clock.now == pytest.approx(PATIENCE_SECONDS)
    assert len(wait_lines(capsys)) == 1


@pytest.mark.parametrize(("answer", "code"), [(RESET, 75), (page(404), 75), (error(403, "AccessDenied"), 66)])
def test_a_wrong_endpoint_and_a_refusal_are_not_waited_for(s3, clock, answer, code):
    s3.rules.append(on(answer))
    assert bank("list") == code
    assert clock.now == 0


def test_a_permanent_error_in_the_middle_is_not_repeated(s3, clock):
    write_disk(1)
    s3.rules.append(on(error(507, "XMinioStorageFull"), "PUT", key="/chunks/"))
    assert bank("import", "disk", "--name", "db") == 75
    assert len([each for each in s3.requests if each.method == "PUT" and "/chunks/" in each.key]) == 1


def test_the_wrong_endpoint_of_a_second_bank_is_not_waited_for(s3, clock):
    back_up(s3.store, sample("tr"))
    with serving() as other:
        other.rules.append(on(RESET))
        Path("other.yaml").write_text(other.bank_file)
        assert bank("copy", BACKUP, "--to", "other.yaml") == 75
    assert clock.now == 0


@pytest.mark.parametrize("connections", [1, 4])
def test_an_import_adapts_to_a_proxy_that_resets_further_connections(s3, clock, monkeypatch, connections):
    """The proxy seems full whenever the command allows itself more requests than it takes."""
    limiter = RequestLimiter(clock=lambda: 0.0)
    monkeypatch.setattr("cinderbank.stores.opening.RequestLimiter", lambda *limits: limiter)
    content = write_disk(6)
    s3.rules.append(
        lambda request: RESET if "/chunks/" in request.key and limiter.state.allowed > connections else None
    )
    assert bank("import", "disk", "--name", "db") == 0
    s3.rules.clear()
    assert bank("export", "db", "out") == 0
    assert Path("out").read_bytes() == content


def test_the_short_view_and_a_suspension_do_not_wait(s3, clock):
    patience = clock.patience()
    with closing(S3Store(s3.location(), CREDENTIALS, patience=patience)) as store:
        store.put("key", b"value")
        s3.rules.append(on(SLOW_DOWN))
        with pytest.raises(Unavailable):
            store.with_short_retries().get("key", 5)
        with patience.suspended(), pytest.raises(Unavailable):
            store.get("key", 5)
    assert clock.now == 0


def test_a_wait_does_not_use_up_the_time_limit_of_a_search(s3, clock):
    with closing(S3Store(s3.location(), CREDENTIALS, patience=clock.patience())) as store:
        store.put("a/chunks/1", b"value")
        timed = TimedStore(store, lambda: START + timedelta(seconds=clock.now), 60)
        fail_for(s3, clock, SLOW_DOWN, 180)
        assert timed.get("a/chunks/1", 5) == timed.get("a/chunks/1", 5) == b"value"
        clock.now += 61
        with pytest.raises(Unavailable, match="within 60 s"):
            timed.get("a/chunks/1", 5)


def test_a_long_command_waits_again_once_the_store_has_recovered(s3, clock):
    with closing(S3Store(s3.location(), CREDENTIALS, patience=clock.patience())) as store:
        store.put("a/chunks/1", b"value")
        fail_for(s3, clock, SLOW_DOWN, 900)
        with pytest.raises(Unavailable):
            store.get("a/chunks/1", 5)
        clock.now = 900
        store.get("a/chunks/1", 5)
        fail_for(s3, clock, SLOW_DOWN, 180)
        assert store.get("a/chunks/1", 5) == b"value"


def test_the_timeout_of_a_command_ends_the_wait(s3, monkeypatch):
    monkeypatch.setattr("cinderbank.cli.patience.PATIENCE_SECONDS", 1e6)
    s3.rules.append(on(SLOW_DOWN))
    with wait_for_stores(0.05):
        store = S3Store(
            s3.location(), CREDENTIALS, Retries(base_seconds=1e5, cap_seconds=1e5), patience=current_patience()
        )
        with closing(store), pytest.raises(Unavailable):
            store.get("key", 5)


def start(*words):
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    command = [sys.executable, "-m", "cinderbank", *words]
    # A shell's background job ignores SIGINT, and a child would inherit that.
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    finally:
        signal.signal(signal.SIGINT, previous)


@pytest.mark.parametrize(("number", "is_silent"), [(signal.SIGINT, False), (signal.SIGTERM, True)])
def test_a_signal_ends_the_wait_of_all_threads(s3, number, is_silent):
    back_up(s3.store, sample("rrrrrrrr"))
    has_failed, released = threading.Event(), threading.Event()

    def fail(request):
        if request.method != "GET" or "/chunks/" not in request.key:
            return None
        has_failed.set()
        return SLOW_DOWN

    answer = s3.answer

    def answer_late(request):
        if is_silent and fail(request):
            released.wait()
        return fail(request) or answer(request)

    s3.answer = answer_late
    with start("bank", "export", BACKUP, "out") as process:
        try:
            assert has_failed.wait(LIMIT_SECONDS)
            process.send_signal(number)
            assert process.wait(LIMIT_SECONDS) == 130
        finally:
            process.kill()
            released.set()
    assert not Path("out").exists()


# Jobs.

CONTENT = sample("tzrs")


def copy_job(source, target, **fields):
    back_up(source.store, CONTENT)
    near, far = (BankConfig(each.location(), CREDENTIALS, SITE) for each in (source, target))
    transfer = replace(CopyTransfer(SITE, BACKUP, BACKUP, len(CONTENT)), **fields)
    return Job(request=transfer, access=JobAccess(near, target=far))


def test_a_job_waits_out_three_minutes(s3, clock):
    with serving() as target:
        fail_for(target, clock, SLOW_DOWN, 180)
        assert isinstance(run_job(copy_job(s3, target)), TransferSucceeded)
    assert read_all(bank_on(target.store), BACKUP) == CONTENT


def test_a_job_gives_up_as_an_outage_before_its_limit_without_progress(s3):
    with serving() as target:
        target.rules.append(on(SLOW_DOWN, "PUT", key="/chunks/"))
        Path("job.json").write_text(copy_job(s3, target, no_progress_seconds=0.3).model_dump_json())
        with start("job", "job.json", "--result", "result") as process:
            try:
                assert process.wait(LIMIT_SECONDS) == 75
            finally:
                process.kill()
    result = json.loads(Path("result").read_text())
    assert result["reason"] in OUTAGE_REASONS
    assert "SlowDown" in result["message"]


def end_download_early():
    list(raw_extents([b"half"], 8))


def raise_error(found):
    raise found


INCOMPLETE_UPLOAD = partial(raise_error, Retryable("HTTP 400", reason="RequestRefused", status_code=400))


@pytest.mark.parametrize(
    ("step", "outage_seconds", "expected"),
    [
        (end_download_early, 90, Unavailable),
        (INCOMPLETE_UPLOAD, 90, Unavailable),
        (end_download_early, 0, DataCorrupt),
        (INCOMPLETE_UPLOAD, 0, Retryable),
        (partial(raise_error, DataCorrupt("a wrong hash")), 90, DataCorrupt),
        (partial(raise_error, Forbidden("HTTP 403", status_code=403)), 90, Forbidden),
        (partial(raise_error, Retryable("HTTP 400", reason="BankRefused", status_code=400)), 90, Retryable),
    ],
)
def test_a_stream_of_glance_that_breaks_after_a_wait_is_an_outage(s3, clock, step, outage_seconds, expected):
    patience, meter = clock.patience(), ProgressMeter(1, lambda progress: None)
    with closing(S3Store(s3.location(), CREDENTIALS, patience=patience)) as store:
        fail_for(s3, clock, SLOW_DOWN, outage_seconds)
        store.put("a/chunks/1", b"value")
    with pytest.raises(CinderbankError) as raised, outages_of_transfer(patience, meter, 900, raise_error):
        step()
    assert isinstance(raised.value, expected)
    assert (raised.value.reason in OUTAGE_REASONS) == (expected is Unavailable)


def test_an_interruption_breaks_off_the_work_but_not_a_slow_cleanup(s3):
    patience = Patience(PATIENCE_SECONDS)
    is_interrupted = []

    def end_grace(request):
        if not is_interrupted:
            is_interrupted.append(True)
            patience.interrupt()
        for abort in patience.aborts:
            abort()

    with closing(S3Store(s3.location(), CREDENTIALS, patience=patience)) as store:
        store.put("key", b"value")
        s3.rules.append(end_grace)
        with pytest.raises(Unavailable, match="interrupted"):
            store.get("key", 5)
        assert store.get("key", 5) == b"value"
