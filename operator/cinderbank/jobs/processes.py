"""Runs each job as a child process of the operator.

A child gets a private folder with its job file, no Kubernetes token, and no secret in its arguments or environment. It
ends when its stdin closes, and so when the operator dies. A restarted operator starts the next attempt.
"""

import logging
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import IO, Any

from cinderbank.errors import Conflict, Unavailable
from cinderbank.facts import JobAbsent, JobRunning
from cinderbank.jobs.credential_renewal import job_file_with_new_keys, new_keys
from cinderbank.jobs.job import (
    MAX_LINE_BYTES,
    SLOT_OFFER_SECONDS,
    Job,
    JobAccess,
    JobEventReader,
    JobKind,
    ObjectJobs,
    Request,
    RunningJobs,
    Slots,
    refuse_start,
)
from cinderbank.openstack.http import sanitize
from cinderbank.ports.jobs import Jobs
from cinderbank.system.process import write_secret_files

log = logging.getLogger(__name__)


MAX_STDERR_LINES = 5
TERM_GRACE_SECONDS = 5.0

PASSED_ENVIRONMENT = (
    "PATH", "LANG", "LC_ALL", "TZ", "PYTHONPATH", "PYTHONHOME", "LD_LIBRARY_PATH",
    "SSL_CERT_FILE", "SSL_CERT_DIR", "AWS_CA_BUNDLE", "REQUESTS_CA_BUNDLE",
    "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY",
    "http_proxy", "https_proxy", "all_proxy", "no_proxy",
)  # fmt: skip

MALLOC_ENV = {
    # Returning each freed chunk to the kernel (a low mmap threshold) costs twice the CPU, as its pages are zeroed
    # again. An arena for each thread would fragment. So there is one arena, which keeps its free memory.
    "MALLOC_ARENA_MAX": "1",
    "MALLOC_MMAP_THRESHOLD_": str(32 << 20),
    "MALLOC_TRIM_THRESHOLD_": str(64 << 20),
}
# The linear algebra of numpy is not used, but would allocate buffers for each core.
TUNING_ENV = {**MALLOC_ENV, "OPENBLAS_NUM_THREADS": "1"}


def job_command(job_file: Path) -> list[str]:
    # -P: the working directory must not shadow a module of ours.
    command = [sys.executable, "-P", "-m", "cinderbank", "job", "--until-stdin-closes"]
    return [*command, str(job_file)]


def job_environment(folder: Path) -> dict[str, str]:
    passed = {name: os.environ[name] for name in PASSED_ENVIRONMENT if name in os.environ}
    return {**passed, "HOME": str(folder), "TMPDIR": str(folder), **TUNING_ENV}


class JobProcesses[K: Hashable]:
    """Runs all jobs of one kind, as many at once as `Slots` allows. Thread-safe. Close it at the end.

    `on_progress` gets an object's key when its job makes progress, and `on_end` when its job has ended or a slot is
    free for it. Both are called from internal threads and must not block.
    """

    def __init__(
        self,
        kind: JobKind,
        folder: Path,
        slots: int,
        on_progress: Callable[[K], None],
        on_end: Callable[[K], None],
        command: Callable[[Path], list[str]] = job_command,
        namespace_of: Callable[[K], Hashable] = lambda key: None,
        is_limited_to_half: Callable[[K], bool] = lambda key: False,
    ) -> None:
        self._kind = kind
        self._folder = folder
        self._slots = Slots(kind, slots, namespace_of, is_limited_to_half=is_limited_to_half)
        self._on_progress = on_progress
        self._on_end = on_end
        self._command = command
        self._lock = threading.Lock()
        self._closed = False
        self._children: dict[K, _JobProcess] = {}

    def of(self, key: K, access: JobAccess | None) -> Jobs[Any, Any]:
        """Return an object's jobs, and renew the S3 keys of a running one. The object's `key` must never change."""
        if access is not None:
            self.renew(key, access)
        start = refuse_start if access is None else partial(self.start, key, access)
        return ObjectJobs(partial(self.observe, key), start, partial(self.forget, key))

    def renew(self, key: K, access: JobAccess) -> None:
        """Write any new S3 keys of `access` into the running job's file (see jobs/credential_renewal.py)."""
        with self._lock:
            child = self._children.get(key)
            if child is None or not child.is_running or not new_keys(child.current_access, access):
                return
            child.events.hide(access.secrets())
            try:
                if file := job_file_with_new_keys((child.folder / "job.json").read_bytes(), access):
                    write_secret_files(child.folder, {"job.new": file})
                    (child.folder / "job.new").replace(child.folder / "job.json")  # the job never reads half a file
                    child.current_access = Job.model_validate_json(file).access
            except OSError as error:
                log.warning(
                    "the %s of %s does not get the new S3 credentials: %s", self._kind.name, key, error.strerror
                )

    def observe(self, key: K) -> Any:
        with self._lock:
            child = self._children.get(key)
        return JobAbsent() if child is None else child.events.facts

    def start(self, key: K, access: JobAccess, request: Request) -> None:
        kind = self._kind
        with self._lock:
            if self._closed:
                raise Unavailable("the operator is shutting down; no job is started any more")
            child = self._children.get(key)
            if child is not None and child.is_running:
                raise Conflict(f"a {kind.name} of {key} is running already", reason=kind.reason("{}Running"))
            self._slots.take(key, access, self._running_jobs())
            self._children[key] = self._spawn(key, access, request)
        self._offer_slots()

    def _running_jobs(self) -> RunningJobs:
        return [self._slots.job_of(key, job.access) for key, job in self._children.items() if job.is_running]

    def _spawn(self, key: K, access: JobAccess, request: Request) -> _JobProcess:
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        kind = self._kind
        folder = Path(tempfile.mkdtemp(prefix=f"{kind.name}-", dir=self._folder))
        try:
            job = Job(request=request, access=access)
            write_secret_files(folder, {"job.json": job.model_dump_json().encode()})
            process = subprocess.Popen(
                self._command(folder / "job.json"),
                env=job_environment(folder),
                cwd=folder,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                # Ctrl-C in the terminal must reach only the operator, which then ends its children in order.
                start_new_session=True,
            )
        except BaseException as error:
            shutil.rmtree(folder, ignore_errors=True)
            if isinstance(error, OSError):
                message = f"a {kind.name} process cannot be started: {error.strerror}"
                raise Unavailable(message) from error
            raise
        child = _JobProcess(process, JobEventReader(kind, job.secrets()), access, folder)
        child.follow(lambda: self._on_progress(key), lambda: self._on_exit(key, folder))
        return child

    def _on_exit(self, key: K, folder: Path) -> None:
        with self._lock:  # so that `renew` cannot recreate the folder
            shutil.rmtree(folder, ignore_errors=True)
        self._on_end(key)
        self._offer_slots()

    def _offer_slots(self) -> None:
        """Notify the objects that may start a job. Repeat that later, as one that is gone or stuck blocks others."""
        with self._lock:
            notified = self._slots.offer(self._running_jobs())
            if notified and not self._closed:
                timer = threading.Timer(SLOT_OFFER_SECONDS, self._offer_slots)
                timer.daemon = True
                timer.start()
        for each in notified:
            self._on_end(each)

    def forget(self, key: K) -> None:
        """End the object's job and discard its state. This also works for a deleted object."""
        with self._lock:
            self._slots.leave(key)
            child = self._children.get(key)
        if child is None:
            return
        child.end()
        with self._lock:
            if self._children.get(key) is child:
                del self._children[key]

    def close(self) -> None:
        """End all jobs and start no more. Returns when all have ended."""
        with self._lock:
            self._closed = True
            children = dict(self._children)
        # All get the signal first, so that they end in parallel.
        for child in children.values():
            child.process.terminate()
        for key in children:
            self.forget(key)


class _JobProcess:
    def __init__(
        self, process: subprocess.Popen[bytes], events: JobEventReader, access: JobAccess, folder: Path
    ) -> None:
        self.process = process
        self.events = events
        self.access = access
        self.current_access = access
        """The access that is now in the job file, with any renewed keys."""
        self.folder = folder
        self._stderr_lines: deque[str] = deque(maxlen=MAX_STDERR_LINES)
        self._stderr_thread = threading.Thread(target=self._read_stderr, daemon=True)

    @property
    def is_running(self) -> bool:
        return isinstance(self.events.facts, JobRunning)

    def follow(self, on_event: Callable[[], None], on_end: Callable[[], None]) -> None:
        """Start reading the output. `on_end` is called once, when the process has ended and its state is final."""
        self._stderr_thread.start()
        self._stdout_thread = threading.Thread(target=self._read_until_exit, args=(on_event, on_end), daemon=True)
        self._stdout_thread.start()

    def end(self) -> None:
        """Send SIGTERM, then SIGKILL. Returns when the process has ended and `on_end` was called."""
        self.process.terminate()
        try:
            self.process.wait(TERM_GRACE_SECONDS)
        except subprocess.TimeoutExpired:
            self.process.kill()
        self._stdout_thread.join()

    def _read_until_exit(self, on_event: Callable[[], None], on_end: Callable[[], None]) -> None:
        for line in _read_lines(self.process.stdout):
            self.events.read(line)
            on_event()
        code = self.process.wait()
        self._stderr_thread.join()
        for pipe in (self.process.stdin, self.process.stdout, self.process.stderr):
            if pipe is not None:
                pipe.close()
        self.events.end(code, describe_end(self.events.kind, code, self._stderr_lines))
        on_end()

    def _read_stderr(self) -> None:
        for line in _read_lines(self.process.stderr):
            self._stderr_lines.append(line.decode("utf-8", "replace").strip())


def describe_end(kind: JobKind, code: int, stderr_lines: Iterable[str]) -> str:
    """Describe for the user how a job ended that reported no result. `code` is -N after signal N."""
    if code < 0:
        hint = "; it may have run out of memory" if -code == signal.SIGKILL else ""
        ending = f"was ended by {signal.Signals(-code).name}{hint}"
    else:
        ending = f"ended with code {code} and without a result"
    # Any library may write to stderr, so truncate it and remove what looks like a token or a signature.
    stderr = sanitize(" | ".join(stderr_lines))
    return f"the {kind.name} process {ending}" + (f": {stderr}" if stderr else "")


def _read_lines(pipe: IO[bytes] | None) -> Iterator[bytes]:
    assert pipe is not None
    return iter(lambda: pipe.readline(MAX_LINE_BYTES), b"")
