"""Runs the real `cinderbank job` as a process, and tests its errors and its end."""

import json
import os
import socket
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.layout import ulid
from cinderbank.cli.job import run_job
from cinderbank.errors import InvalidSpec
from cinderbank.facts import TransferSucceeded
from cinderbank.jobs.job import Job, JobAccess, Request
from cinderbank.jobs.processes import job_command, job_environment
from cinderbank.ports.jobs import CheckEnded, CheckRequest, CopyTransfer, GcEnded, GcRequest
from cinderbank.stores.config import BankConfig
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from tests.fakes.backups import BACKUP, SITE, VOLUME, back_up, backup_transfer, bank_on, sample
from tests.fakes.copies import read_all
from tests.fakes.s3_server import Answer, S3Server, serving
from tests.fakes.s3_server import Request as Asked
from tests.unit.stores.s3.test_tls import write_certificate

SECRET = "very-secret-key-0123456789"
CONTENT = sample("tzrszz", tail=77)
KEKS = {name: KeyEncryptionKey(os.urandom(32)) for name in ("near", "far")}
COPY = CopyTransfer(SITE, BACKUP, BACKUP, len(CONTENT))


def start(job: Path) -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        job_command(job),
        env={**job_environment(job.parent), "PYTHONPATH": os.pathsep.join(filter(None, sys.path))},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )


def check_of(folder: Path, endpoint: str) -> Path:
    location = S3Location(endpoint, "bucket", addressing="path")
    access = JobAccess(BankConfig(location, S3Credentials("user", SECRET), SITE))
    job = Job(request=CheckRequest("full"), access=access)
    (folder / "job.json").write_text(job.model_dump_json())
    return folder / "job.json"


def last_line(process: subprocess.Popen[bytes]) -> dict[str, Any]:
    """Not communicate(): that closes stdin, and so ends the child."""
    assert process.stdout is not None and process.stderr is not None
    out, complaints = process.stdout.read(), process.stderr.read()
    assert SECRET.encode() not in out + complaints
    return dict(json.loads(out.splitlines()[-1]))


@pytest.mark.parametrize("is_job", [False, True])
@pytest.mark.usefixtures("preloaded")
def test_what_stops_it_is_its_last_line(tmp_path: Path, is_job: bool) -> None:
    job = check_of(tmp_path, "ftp://nowhere")
    if not is_job:
        job.write_text("{}")
    with start(job) as process:
        last = last_line(process)
        assert process.wait(120) == 65
    reason = "InvalidConfiguration" if is_job else "InvalidJob"
    assert (last["event"], last["reason"], last["retryable"]) == ("error", reason, False)


def test_it_ends_with_its_operator_and_on_sigterm(tmp_path: Path) -> None:
    job = tmp_path / "job.json"
    os.mkfifo(job)  # it waits there until somebody writes a job
    for end in (lambda p: p.stdin.close(), lambda p: p.terminate()):
        # The pipe opens once the child has opened it: its handlers and its watch are up.
        with start(job) as process, job.open("w"):
            for _ in range(120):  # Python handles a signal that comes just before a read only when that returns
                end(process)
                with suppress(subprocess.TimeoutExpired):
                    process.wait(1)
                    break
            assert process.returncode == 130


@pytest.fixture
def silence() -> Iterator[socket.socket]:
    """A server that takes connections and never answers."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server


@pytest.mark.usefixtures("preloaded")
def test_it_ends_in_the_middle_of_a_request(tmp_path: Path, silence: socket.socket) -> None:
    job = check_of(tmp_path, f"http://127.0.0.1:{silence.getsockname()[1]}")
    with start(job) as process:
        connection, _ = silence.accept()
        assert process.stdin is not None
        process.stdin.close()
        assert process.wait(120) == 130
        connection.close()


@pytest.mark.parametrize(
    ("limit", "reason"),
    [("DEFAULT_MAX_SECONDS = 0.1", "JobTooSlow"), ("DEFAULT_MAX_MEMORY_BYTES = -(24 << 20)", "OutOfMemory")],
)
def test_a_bank_without_an_end_ends_the_job_alone(tmp_path: Path, limit: str, reason: str) -> None:
    """The listing never repeats itself, and never says that it was the last page."""
    with serving() as server:
        pages = count()

        def endless(request: Asked) -> Answer | None:
            if not request.query.get("prefix", "").endswith("/seals/"):
                return None
            first = next(pages) * 1000
            rows = "".join(
                f"<Contents><Key>{request.query['prefix']}{ulid(number)}.{VOLUME}</Key><Size>1</Size></Contents>"
                for number in range(first, first + 1000)
            )
            more = f"<IsTruncated>true</IsTruncated><NextContinuationToken>{first + 1}</NextContinuationToken>"
            return Answer(200, f"<ListBucketResult>{more}{rows}</ListBucketResult>".encode())

        back_up(server.store, CONTENT)
        server.rules.append(endless)
        job = check_of(tmp_path, server.url)
        code = f"from cinderbank.cli import job, main; job.{limit}; main(['job', {str(job)!r}])"
        env = {**job_environment(tmp_path), "PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
        ended = subprocess.run([sys.executable, "-c", code], env=env, capture_output=True, timeout=300)
    said = json.loads(ended.stdout.splitlines()[-1])
    assert (ended.returncode, said["reason"], said["retryable"]) == (75, reason, True), said


def test_it_imports_no_kubernetes_and_openstack_only_when_it_needs_it() -> None:
    code = (
        "import sys; import cinderbank.cli.job; "
        "print([name for name in ('kopf', 'kubernetes', 'openstack') if name in sys.modules])"
    )
    path = os.pathsep.join(filter(None, sys.path))
    found = subprocess.run([sys.executable, "-c", code], stdout=subprocess.PIPE, env={"PYTHONPATH": path}, check=True)
    assert found.stdout.strip() == b"[]"


@pytest.fixture
def near() -> Iterator[S3Server]:
    """Its bank has one backup."""
    with serving() as server:
        back_up(server.store, CONTENT, keks=[KEKS["near"]])
        yield server


def bank(server: S3Server, name: str, **options: Any) -> BankConfig:
    return BankConfig(server.location(), S3Credentials(f"user-of-{name}", SECRET), SITE, keks=(KEKS[name],), **options)


def users(server: S3Server) -> set[str]:
    return {each.headers["Authorization"].partition("Credential=")[2].partition("/")[0] for each in server.requests}


def done(request: Request, access: JobAccess) -> Any:
    return run_job(Job(request=request, access=access))


def test_a_copy_opens_each_bank_with_its_own_keys_and_authorities(near: S3Server, tmp_path: Path) -> None:
    ca_file, key_file = write_certificate(tmp_path)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(ca_file, key_file)
    with serving(tls=tls) as far:
        copied = done(COPY, JobAccess(bank(near, "near"), target=bank(far, "far", authorities=ca_file.read_bytes())))
    assert isinstance(copied, TransferSucceeded)
    assert copied.progress.bytes_processed == len(CONTENT)
    assert read_all(bank_on(far.store, keks=[KEKS["far"]]), BACKUP) == CONTENT
    assert (users(near), users(far)) == ({"user-of-near"}, {"user-of-far"})


def test_each_bank_of_a_copy_has_its_own_limits(near: S3Server, monkeypatch: pytest.MonkeyPatch) -> None:
    limits: dict[str, tuple[bool, int]] = {}

    class Watched(S3Store):
        def __init__(self, location: S3Location, credentials: S3Credentials, **options: Any) -> None:
            limits[credentials.access_key] = (options["bandwidth"] is not None, options["limiter"].state.maximum)
            super().__init__(location, credentials, **options)

    # The real client does the work: a server sees a limit only as a duration.
    monkeypatch.setattr("cinderbank.stores.opening.S3Store", Watched)
    with serving() as far:
        target = bank(far, "far", bandwidth_bytes_per_second=1 << 30, concurrent_requests=3)
        assert isinstance(done(COPY, JobAccess(bank(near, "near"), target=target)), TransferSucceeded)
    assert limits["user-of-far"] == (True, 3)
    is_limited, max_requests = limits["user-of-near"]
    assert not is_limited and max_requests > 3


@pytest.mark.parametrize(("request_", "missing"), [(COPY, "target"), (backup_transfer(CONTENT), "cloud")])
def test_a_job_that_lacks_something_is_refused(near: S3Server, request_: Request, missing: str) -> None:
    with pytest.raises(InvalidSpec, match=missing):
        done(request_, JobAccess(bank(near, "near")))


def test_a_check_tells_what_is_damaged(near: S3Server) -> None:
    """Only transfers share the bandwidth: at a byte a second this check would not end."""
    store = near.store
    access = JobAccess(bank(near, "near", bandwidth_bytes_per_second=1))
    whole = done(CheckRequest("full"), access)
    assert isinstance(whole, CheckEnded)
    assert (whole.progress.ok, whole.progress.damaged, whole.progress.percent) == (1, 0, 100.0)
    store.delete_many([row.key for row in store.list_keys("") if "/chunks/" in row.key][:1])
    found = done(CheckRequest("existence", BACKUP), access)
    assert (found.progress.ok, found.progress.damaged) == (0, 1)
    assert [each.backup_id for each in found.progress.examples] == [BACKUP]
    assert found.progress.examples[0].lost


def test_a_gc_tells_what_it_freed(near: S3Server) -> None:
    ended = done(GcRequest(50), JobAccess(bank(near, "near")))
    assert ended == GcEnded(0, 0, 0, True, current_bytes=ended.current_bytes, live_backups=1)
    assert ended.current_bytes > 0
