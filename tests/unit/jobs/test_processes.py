"""Runs small programs as jobs in child processes, and tests every way in which they can end.

tests/contract/jobs repeats the tests that do not depend on processes with Kubernetes Jobs.
"""

import io
import os
import queue
import sys
from collections.abc import Callable, Iterator
from contextlib import redirect_stdout
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from cinderbank.bank.format.crypto import KeyEncryptionKey, encode_kek
from cinderbank.errors import Conflict, Unavailable
from cinderbank.facts import JobAbsent, JobFailed, JobRunning, LostRanges, TransferProgress, TransferSucceeded
from cinderbank.jobs import job as of_jobs
from cinderbank.jobs.job import JobAccess, JobCloud, Request
from cinderbank.jobs.processes import JobProcesses, job_command
from cinderbank.ports.ceph import CephAccess, RbdVolume
from cinderbank.ports.jobs import CheckEnded, CheckProgress, CheckRequest, DamagedBackup, GcEnded, GcRequest
from cinderbank.stores.config import BankConfig
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from tests.fakes.backups import BACKUP, SITE, VOLUME, backup_transfer

SECRET = "very-secret-key-0123456789"
KEK = KeyEncryptionKey(os.urandom(32))
BANK = BankConfig(S3Location("http://127.0.0.1:9", "bucket"), S3Credentials("user", SECRET), SITE, keks=(KEK,))
CLOUD = JobCloud("cloud", b"clouds: {cloud: {auth: {password: pass-word-1}}}\n", b"-----CA-----")
ACCESS = JobAccess(BANK, CLOUD)
TRANSFER, CHECK, GC = backup_transfer(b"1234"), CheckRequest("full"), GcRequest(50)
KINDS = ((TRANSFER, of_jobs.TRANSFER), (CHECK, of_jobs.CHECK), (GC, of_jobs.GC))
BLOCKS = "signal.pause()"


class Programs:
    """JobProcesses whose children run a given program; waits for news instead of sleeping."""

    def __init__(self, folder: Path, slots: int = 1) -> None:
        self.folder = folder
        self.program = ""
        self.news: queue.SimpleQueue[str] = queue.SimpleQueue()
        self._of: dict[str, JobProcesses[str]] = {
            request.kind: JobProcesses(
                kind,
                folder,
                slots,
                self.news.put,
                self.news.put,
                lambda job: [sys.executable, "-S", "-c", self.program, str(job)],
                lambda key: key.rpartition("/")[0],
                is_limited_to_half=lambda key: "/backup" in key,
            )
            for request, kind in KINDS
        }
        self.processes = self._of[TRANSFER.kind]

    def close(self) -> None:
        for each in self._of.values():
            each.close()

    def run(self, program: str, key: str = "one", access: JobAccess = ACCESS, of: Request = TRANSFER) -> None:
        self.program = f"import os, sys, signal, time\n{program}"
        self._of[of.kind].of(key, access).start(of)

    def observe(self, key: str, of: Request = TRANSFER) -> Any:
        return self._of[of.kind].observe(key)

    def forget(self, key: str) -> None:
        self.processes.forget(key)

    def pause(self) -> None:
        """Until there may be news."""
        self.news.get(timeout=120)

    def wait(self, done: Callable[[Any], bool], of: Request = TRANSFER) -> Any:
        while not done(facts := self.observe("one", of)):
            self.pause()
        return facts

    def outcome(self, program: str, of: Request = TRANSFER, access: JobAccess = ACCESS) -> Any:
        self.run(program, of=of, access=access)
        return self.wait(lambda facts: not isinstance(facts, JobRunning), of)

    def woken(self, key: str) -> set[str]:
        """Waits until this one is woken; who was woken before."""
        before = set()
        while (found := self.news.get(timeout=120)) != key:
            before.add(found)
        return before


@pytest.fixture
def programs(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Programs]:
    programs = Programs(tmp_path / "jobs", getattr(request, "param", 1))
    yield programs
    programs.close()
    assert not list((tmp_path / "jobs").glob("*"))


def saying(said: object, code: int = 0) -> str:
    """A program that writes what the real one writes to tell this."""
    with redirect_stdout(io.TextIOWrapper(io.BytesIO())) as stdout:
        of_jobs.write_event(said)
    return f"os.write(1, {stdout.buffer.getvalue()!r})\n" + (f"sys.exit({code})" if code else "")


def has_progress(facts: Any) -> bool:
    return isinstance(facts, JobRunning) and facts.progress is not None


DONE = TransferSucceeded(TransferProgress(4, 4), "ab")
FAILED = JobFailed("ImageSizeMismatch", "m", retryable=False)
DAMAGED = DamagedBackup(BACKUP, SITE, VOLUME, "damaged", "p", 7, ((0, 6),))
CHECKED = CheckProgress(50.0, 2, ok=1, damaged=1, bytes_read=9, examples=(DAMAGED,))


def test_progress_then_success(programs: Programs) -> None:
    programs.run(f"{saying(TransferProgress(4, 2, 1))}\nsys.stdin.read(1)\n{saying(DONE)}")
    running = programs.wait(has_progress)
    assert running.progress == TransferProgress(4, 2, 1)
    assert running.moved_at is not None, "spec.timeouts.noProgress counts from it"
    stdin = programs.processes._children["one"].process.stdin
    assert stdin is not None
    stdin.write(b"x")
    stdin.flush()
    assert programs.wait(lambda facts: not isinstance(facts, JobRunning)) == DONE


@pytest.mark.parametrize(
    ("of", "said"),
    [
        (TRANSFER, replace(DONE, lost=LostRanges(3, 2, ((0, 0), (3, 3))))),
        (TRANSFER, replace(DONE, compared=True)),
        (TRANSFER, replace(DONE, compared=True, different=LostRanges(1, 512, ((0, 511),)))),
        (TRANSFER, FAILED),
        (CHECK, CheckEnded(CHECKED, ("größer",))),
        (CHECK, JobFailed("BankUnavailable", "away", retryable=True)),
        (GC, GcEnded(12, 3400, 1, complete=True)),
        (GC, GcEnded(0, 0, 0, True, 2, "run `cinderbank bank repair`")),
    ],
)
def test_what_a_job_says_is_heard_as_it_was_said(programs: Programs, of: Request, said: object) -> None:
    assert programs.outcome(saying(said, 65 if isinstance(said, JobFailed) else 0), of) == said


def test_a_check_tells_what_it_found_while_it_runs(programs: Programs) -> None:
    programs.run(f"{saying(CHECKED)}\n{BLOCKS}", of=CHECK)
    assert programs.wait(has_progress, CHECK).progress == CHECKED


@pytest.mark.parametrize(
    ("program", "expected"),
    [
        (f"print('nonsense\\n[]\\n' + '['*99999, flush=True)\n{saying(FAILED)}", FAILED),
        (saying(DONE, 1), "code 1 and without a result"),
        ('print(\'{"event":"result"}\')', "code 0 and without a result"),
        (saying(GcEnded(0, 0, 0, True)), "code 0 and without a result"),
        ("pass", "code 0 and without a result"),
        ("os.kill(os.getpid(),9)", "SIGKILL; it may have run out of memory"),
        ("os.kill(os.getpid(),11)", "SIGSEGV"),
        ("raise SystemExit('last words')", "code 1 and without a result: last words"),
    ],
)
def test_every_end(programs: Programs, program: str, expected: JobFailed | str) -> None:
    facts = programs.outcome(program)
    assert isinstance(facts, JobFailed)
    if isinstance(expected, JobFailed):
        assert facts == expected
        return
    assert (facts.reason, facts.retryable) == ("TransferDied", True)
    assert expected in facts.message


@pytest.mark.parametrize(("of", "reason"), [(CHECK, "CheckDied"), (GC, "CollectionDied")])
def test_what_has_died_is_told_by_its_kind(programs: Programs, of: Request, reason: str) -> None:
    assert programs.outcome("pass", of).reason == reason


def test_the_output_of_a_job_holds_no_ceph_key(programs: Programs) -> None:
    volume = RbdVolume(
        volume_id="volume",
        size_bytes=1 << 30,
        clusters=(CephAccess("main", "[global]", "client.backup", "AQBkey==", ("volumes",)),),
    )
    request = replace(TRANSFER, image=volume)
    assert programs.outcome("raise SystemExit('bad AQBkey==')", request).message.endswith("bad <secret>")


def test_whatever_a_job_shouts_holds_no_secret(programs: Programs) -> None:
    other = "another-secret-key-9876543210"
    far = replace(BANK, credentials=S3Credentials("user", other, "token-123456"), keks=())
    kek = encode_kek(KEK).decode().strip()
    shouted = f"{SECRET} {other} token-123456 {kek}"
    access = JobAccess(BANK, target=far)
    for program in (f"raise SystemExit({shouted!r})", saying(JobFailed("X", shouted, retryable=False))):
        message = programs.outcome(program, access=access).message
        assert message.endswith(" ".join(["<secret>"] * 4))
    checked = programs.outcome(saying(CheckEnded(CHECKED, (shouted,))), CHECK, access)
    assert checked.problems == (" ".join(["<secret>"] * 4),)
    message = programs.outcome("raise SystemExit('https://h/b?X-Amz-Signature=abcdef0123 password=pw1')").message
    assert "abcdef0123" not in message and "pw1" not in message


def test_secrets_come_in_a_file_of_our_own_and_in_no_other_way(
    programs: Programs, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
    monkeypatch.setenv("SOME_TOKEN", "t")
    facts = programs.outcome(
        "import pathlib; job = pathlib.Path(sys.argv[1])\n"
        "modes = [oct(p.stat().st_mode & 0o777) for p in (job.parent, *job.parent.iterdir())]\n"
        "given = str(sys.argv) + str(os.environ)\n"
        f"leaks = [each for each in {['KUBERNETES', 'SOME_TOKEN', SECRET[:9], 'pass-']} if each in given]\n"
        f"raise SystemExit(f'{{modes}} {{leaks}} {{os.getsid(0) == os.getpid()}}')"
    )
    assert facts.message.endswith("['0o700', '0o600'] [] True")
    assert SECRET not in repr(ACCESS) and "pass-word" not in repr(ACCESS)


def test_one_at_a_time_and_whoever_waits_is_woken(programs: Programs) -> None:
    programs.run(BLOCKS)
    with pytest.raises(Conflict):
        programs.run("pass")
    with pytest.raises(Unavailable) as caught:
        programs.run("pass", "two")
    assert caught.value.reason == "NoTransferSlot"
    assert programs.observe("two") == JobAbsent()
    programs.forget("one")
    programs.woken("two")
    assert programs.observe("one") == JobAbsent()
    programs.run("pass", "two")


def test_an_object_may_have_a_job_of_each_kind(programs: Programs) -> None:
    """As a bank that is collected while its backups are copied."""
    for kind, of in (("Transfer", TRANSFER), ("Check", CHECK), ("Collection", GC)):
        programs.run(BLOCKS, of=of)
        with pytest.raises(Conflict) as conflict:
            programs.run(BLOCKS, of=of)
        with pytest.raises(Unavailable) as full:
            programs.run(BLOCKS, "another", of=of)
        assert (conflict.value.reason, full.value.reason) == (f"{kind}Running", f"No{kind}Slot")


@pytest.mark.parametrize("programs", [2], indirect=True)
def test_the_backups_of_a_team_get_half_of_the_processes(programs: Programs) -> None:
    programs.run(BLOCKS, "team/backup-1")
    with pytest.raises(Unavailable, match="backups of one namespace"):
        programs.run(BLOCKS, "team/backup-2")
    programs.run(BLOCKS, "team/restore")
    programs.forget("team/backup-1")
    programs.woken("team/backup-2")
    programs.run(BLOCKS, "team/backup-2")


@pytest.mark.parametrize("programs", [2], indirect=True)
def test_a_bank_may_allow_fewer_than_the_operator_does(programs: Programs) -> None:
    limited = JobAccess(replace(BANK, concurrent_transfers=1))
    other = JobAccess(replace(BANK, location=S3Location("http://127.0.0.1:9", "other")))
    programs.run(BLOCKS, "one", limited)
    with pytest.raises(Unavailable, match="concurrentTransfers") as caught:
        programs.run(BLOCKS, "two", limited)
    assert caught.value.reason == "NoTransferSlot"
    programs.run(BLOCKS, "three", other)
    with pytest.raises(Unavailable, match="all 2 transfer slots"):
        programs.run(BLOCKS, "four", other)
    programs.forget("three")
    assert "two" not in programs.woken("four"), "it waits longer, and could not start yet"
    programs.forget("one")
    programs.woken("two")
    programs.run(BLOCKS, "two", limited)


@pytest.mark.parametrize("programs", [9], indirect=True)
def test_a_copy_counts_in_both_banks(programs: Programs) -> None:
    far = replace(BANK, location=S3Location("http://127.0.0.1:9", "far"), concurrent_transfers=1)
    copy = JobAccess(BANK, target=far)
    programs.run(BLOCKS, "one", copy)
    for key, access in (("two", copy), ("three", JobAccess(far))):
        with pytest.raises(Unavailable, match="concurrentTransfers"):
            programs.run(BLOCKS, key, access)
    programs.run(BLOCKS, "four", ACCESS)


def test_one_that_ignores_sigterm_is_ended(programs: Programs, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cinderbank.jobs.processes.TERM_GRACE_SECONDS", 0.2)
    programs.run(f"signal.signal(signal.SIGTERM, signal.SIG_IGN)\n{saying(TransferProgress(4, 2))}\ntime.sleep(600)")
    programs.wait(has_progress)
    process = programs.processes._children["one"].process
    programs.processes.forget("one")
    programs.processes.forget("one")
    assert process.returncode == -9
    assert programs.processes.observe("one") == JobAbsent()


def test_a_finished_one_can_be_started_again(programs: Programs) -> None:
    programs.outcome("pass")
    assert programs.outcome(saying(DONE)) == DONE


def test_none_is_started_after_the_end(programs: Programs) -> None:
    """By a reconciliation that was at work when the operator was told to end."""
    programs.run(BLOCKS, "two")
    programs.processes.close()
    with pytest.raises(Unavailable, match="the operator is shutting down"):
        programs.run("pass")
    assert programs.processes.observe("two") == JobAbsent()
    assert list(programs.folder.iterdir()) == []


def test_no_process_can_be_started(tmp_path: Path) -> None:
    processes: JobProcesses[str] = JobProcesses(
        of_jobs.TRANSFER, tmp_path / "t", 1, lambda key: None, lambda key: None, lambda job: ["/does/not/exist"]
    )
    with pytest.raises(Unavailable):
        processes.of("one", ACCESS).start(TRANSFER)
    assert not list((tmp_path / "t").iterdir())
    assert processes.observe("one") == JobAbsent()


def test_the_command_is_ours_and_names_the_job_file_alone(tmp_path: Path) -> None:
    command = job_command(tmp_path / "job.json")
    assert command[:5] == [sys.executable, "-P", "-m", "cinderbank", "job"]
    assert command[-1] == str(tmp_path / "job.json")


def test_a_namespace_does_not_wait_for_the_jobs_of_another(tmp_path: Path) -> None:
    programs = Programs(tmp_path, slots=2)
    programs.run(BLOCKS, "noisy/1")
    programs.run(BLOCKS, "noisy/2")
    with pytest.raises(Unavailable, match="all 2 transfer slots"):
        programs.run(BLOCKS, "noisy/3")
    programs.run(BLOCKS, "quiet/1")
    with pytest.raises(Unavailable, match="all 3 transfer slots of the operator"):
        programs.run(BLOCKS, "third/1")
    programs.processes.forget("noisy/1")
    assert programs.woken("third/1") == {"noisy/1"}, "one slot is free, and it has the fewest jobs"
    with pytest.raises(Unavailable, match="is ahead in the queue"):
        programs.run(BLOCKS, "noisy/3")
    programs.run(BLOCKS, "third/1")
    programs.processes.forget("quiet/1")
    assert programs.woken("noisy/3") == {"quiet/1"}
    programs.run(BLOCKS, "noisy/3")
    programs.processes.close()


def test_a_slot_that_nobody_takes_is_offered_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The one whose turn it was has been deleted, and no other job ends for hours."""
    timers = []
    monkeypatch.setattr("threading.Timer.start", lambda timer: timers.append(timer.function))
    programs = Programs(tmp_path, slots=2)
    for key in ("noisy/1", "noisy/2", "quiet/1"):
        programs.run(BLOCKS, key)
    with pytest.raises(Unavailable):
        programs.run(BLOCKS, "third/1")
    programs.processes.forget("noisy/1")
    programs.woken("third/1")
    with pytest.raises(Unavailable, match="is ahead in the queue"):
        programs.run(BLOCKS, "noisy/3")
    monkeypatch.setattr("cinderbank.jobs.job.SLOT_OFFER_SECONDS", 0)
    timers[-1]()
    programs.woken("noisy/3")
    programs.run(BLOCKS, "noisy/3")
    programs.processes.close()
