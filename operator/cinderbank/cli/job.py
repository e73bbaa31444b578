"""`cinderbank job FILE`: runs the transfer, check or garbage collection that a job file describes.

Events (jobs/job.py) go to stdout, and logs to stderr. The last event is a `result` with exit code 0, or an `error` with
65 or 75. A job may be killed at any moment: a backup does not exist without its commit record, and other jobs restart.
"""

import logging
import os
import resource
import signal
import sys
import threading
import traceback
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import NoReturn

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.store.resources import STACK_BYTES, extra_budget_bytes, set_budget
from cinderbank.cli.command import Option, options
from cinderbank.cli.option_types import CommandOptions
from cinderbank.cli.registry import fast_imports
from cinderbank.errors import CinderbankError, InvalidSpec, Retryable, prefix_errors
from cinderbank.facts import JobFailed, TransferSucceeded
from cinderbank.jobs import heap_trimming
from cinderbank.jobs.credential_renewal import load_credentials
from cinderbank.jobs.job import (
    MAX_MESSAGE_CHARACTERS,
    Job,
    JobAccess,
    Result,
    load_job,
    termination_message,
    write_event,
)
from cinderbank.jobs.memory_budget import read_budget_bytes
from cinderbank.jobs.outages import outages_of_transfer
from cinderbank.ports.cloud import ImageData, KeyManager
from cinderbank.ports.jobs import (
    BackupTransfer,
    CheckRequest,
    CompareTransfer,
    CopyTransfer,
    GcRequest,
    RestoreTransfer,
    Transfer,
    UpdateTransfer,
    job_volume,
)
from cinderbank.stores import opening
from cinderbank.stores.config import BankConfig
from cinderbank.stores.patience import PATIENCE_SECONDS, Patience
from cinderbank.stores.s3.credential_renewal import Renewal
from cinderbank.stores.s3.signed_http import S3Location
from cinderbank.system.address_filter import deny_networks
from cinderbank.system.process import secret_files
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.copy import run_copy
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import run_compare, run_restore
from cinderbank.transfer.update import run_update

log = logging.getLogger(__name__)

OK, REFUSED, TRY_AGAIN, TERMINATED = 0, 65, 75, 130

GiveUp = Callable[[CinderbankError], None]
"""Ends the process with this error, from any thread."""


@dataclass(frozen=True, kw_only=True)
class JobOptions(CommandOptions):
    file: Path
    until_stdin_closes: bool
    result: Path | None


@options(
    JobOptions,
    Option("file", type=Path, metavar="FILE", help="the job file; it holds secrets"),
    Option(
        "--until-stdin-closes",
        action="store_true",
        help="exit as soon as stdin is closed, because the parent process has died",
    ),
    Option("--result", type=Path, help="also write the last event to this file, in at most 4096 bytes"),
)
def job(arguments: JobOptions) -> NoReturn:
    """Run the transfer, check or garbage collection that a job file describes.

    The operator starts this command. It writes its progress and result to stdout as
    JSON lines. The exit code is 0 for success, 65 for a permanent failure, 75 for a
    temporary failure, and 130 if the job was terminated.

    Examples:
      cinderbank job job.json --result /dev/termination-log
    """
    # The SDKs log every request at INFO, and its headers at DEBUG.
    logging.basicConfig(stream=sys.stderr, level=logging.WARNING)
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: os._exit(TERMINATED))
    if arguments.until_stdin_closes:
        threading.Thread(target=_exit_when_stdin_closes, name="stdin", daemon=True).start()
    exit_with = partial(_exit_with, arguments.result)
    exit_with(_run_job_file(arguments.file, lambda error: exit_with(_failure_of(error))))


_exiting = threading.Lock()


def _exit_with(result_file: Path | None, outcome: Result | JobFailed) -> NoReturn:
    """Report the outcome and end the process. If two threads call it, only the first reports."""
    _exiting.acquire()
    write_event(outcome)
    if result_file is not None:
        result_file.write_bytes(termination_message(outcome))
    sys.stderr.flush()
    # The clean-up of the interpreter takes 0.2 s, and everything is closed and written already.
    if isinstance(outcome, JobFailed):
        os._exit(TRY_AGAIN if outcome.retryable else REFUSED)
    os._exit(OK)


def _exit_when_stdin_closes() -> None:
    while os.read(0, 4096):
        pass
    os._exit(TERMINATED)


def _failure_of(error: CinderbankError) -> JobFailed:
    return JobFailed(error.reason, error.message[:MAX_MESSAGE_CHARACTERS], isinstance(error, Retryable))


def _run_job_file(file: Path, give_up: GiveUp) -> Result | JobFailed:
    """Run the job; never raises, so that the operator gets every error as an event."""
    try:
        job = load_job(file)
        _limit_resources(job)
        return run_job(job, file, give_up)
    except CinderbankError as error:
        return _failure_of(error)
    except MemoryError:
        return JobFailed("OutOfMemory", "the job has too little memory", retryable=True)
    except Exception as error:  # noqa: BLE001
        # Its text may contain a URL or a header; the class and the position are enough.
        frame = traceback.extract_tb(error.__traceback__)[-1]
        summary = f"unexpected {type(error).__name__} at {Path(frame.filename).name}:{frame.lineno}"
        log.error("%s", summary)
        return JobFailed(Retryable.default_reason, summary, retryable=True)


HOUR = 3600.0
MAX_SECONDS_BY_KIND: dict[type, float] = {GcRequest: 6 * HOUR}
DEFAULT_MAX_SECONDS = 7 * 24 * HOUR
"""A full check, or a volume of many TiB, may take days."""
MAX_MEMORY_BYTES_BY_KIND: dict[type, int] = {GcRequest: 384 << 20}
DEFAULT_MAX_MEMORY_BYTES = 512 << 20
"""Limits the memory that is reserved, which is more than is used: it includes the stack of each thread."""
BUFFERED_CHUNKS = 32
"""The default limit is raised by the size of this many chunks."""
_RESERVED_PER_USED_BYTE = 1.6
"""A larger budget raises the limit in the proportion that the defaults have."""


def _limit_resources(job: Job) -> None:
    """Limit the time and memory of this process, because a cloud or an S3 store can send an endless response."""
    set_budget(read_budget_bytes(os.environ))
    threading.stack_size(STACK_BYTES)
    heap_trimming.start_trimming()
    kind = type(job.request)
    chunks_bytes = BUFFERED_CHUNKS * max(bank.chunk_bytes for bank in job.access.banks)
    max_bytes = MAX_MEMORY_BYTES_BY_KIND.get(kind, DEFAULT_MAX_MEMORY_BYTES + chunks_bytes)
    max_bytes += volume.LIBRARY_BYTES if (volume := job_volume(job.request)) else 0
    max_bytes += int(_RESERVED_PER_USED_BYTE * extra_budget_bytes())
    _, hard_limit = resource.getrlimit(resource.RLIMIT_DATA)
    if hard_limit == resource.RLIM_INFINITY or hard_limit > max_bytes:
        resource.setrlimit(resource.RLIMIT_DATA, (max_bytes, max_bytes))
    seconds = MAX_SECONDS_BY_KIND.get(kind, DEFAULT_MAX_SECONDS)
    timer = threading.Timer(seconds, _exit_on_timeout, [seconds])
    timer.daemon = True
    timer.start()


def _exit_on_timeout(seconds: float) -> None:
    text = f"the job was not finished after {seconds / HOUR:.0f} h; check the speed of the cloud and the object store"
    write_event(JobFailed("JobTooSlow", text, retryable=True))
    os._exit(TRY_AGAIN)


def run_job(job: Job, file: Path | None = None, give_up: GiveUp = lambda error: None) -> Result | JobFailed:
    """Run the job and write its progress. S3 keys that are refused are read again from `file`. Raises CinderbankError.
    Each kind of job imports only what it needs, which halves the start-up time and the memory of a process."""
    deny_networks(job.access.denied_networks)
    patience = Patience(PATIENCE_SECONDS, partial(log.warning, "%s"))
    with ExitStack() as stack:

        def open_bank(index: int, limited: bool = False) -> StoredBank:
            access = job.access
            renewal = Renewal(partial(load_credentials, file, access, index), access.renewal_seconds) if file else None
            return _open_bank(access.banks[index], stack, renewal, patience, limited=limited)

        match job.request:
            case CheckRequest() as request:
                from cinderbank.cli.bank.as_job import run_check

                return run_check(request, open_bank(0), write_event)
            case GcRequest() as request:
                from cinderbank.cli.bank.as_job import run_gc

                return run_gc(request, open_bank(0))
            case request:
                meter = ProgressMeter((job_volume(request) or request).size_bytes, write_event)
                with outages_of_transfer(patience, meter, request.no_progress_seconds, give_up):
                    return _run_transfer(request, job.access, stack, partial(open_bank, limited=True), meter)


def _run_transfer(
    request: Transfer, access: JobAccess, stack: ExitStack, open_bank: Callable[[int], StoredBank], meter: ProgressMeter
) -> TransferSucceeded:
    volume = job_volume(request)
    if isinstance(request, CopyTransfer):
        if access.target is None:
            raise _missing_field_error("target")
        source, target = open_bank(0), open_bank(1)
        copy = run_copy(request, source, target, meter)
        return TransferSucceeded(meter.now(), copy.description.content_hash)
    bank = open_bank(0)
    is_repeated = isinstance(request, BackupTransfer | RestoreTransfer) and request.attempt > 1
    if is_repeated and bank.store.limiter is not None:
        # On a thin link, the first attempt may have started more chunks than can finish within noProgress.
        bank.store.limiter.start_small()
    glance, keys = (None, None) if volume else _open_cloud(access, stack)
    match request:
        case BackupTransfer():
            content_hash = run_backup(
                request, bank, glance, meter, Geometry(request.size_bytes, access.bank.chunk_bytes), key_manager=keys
            )
            return TransferSucceeded(meter.now(), content_hash)
        case CompareTransfer():
            found = run_compare(request, bank, glance, meter)
            return TransferSucceeded(meter.now(), found.content_hash, compared=True, different=found.lost)
        case UpdateTransfer():
            return run_update(request, bank, meter)
        case RestoreTransfer():
            restored = run_restore(request, bank, glance, meter)
            return TransferSucceeded(meter.now(), restored.content_hash, restored.lost)


def _open_cloud(access: JobAccess, stack: ExitStack) -> tuple[ImageData, KeyManager]:
    if access.cloud is None:
        raise _missing_field_error("cloud")
    with fast_imports():
        from cinderbank.openstack.glance import OpenStackGlance
        from cinderbank.openstack.key_manager import OpenStackKeyManager
        from cinderbank.openstack.session import connect, parse_cloud
    cacert = None
    if access.cloud.authorities:
        cacert = stack.enter_context(secret_files({"cacert.pem": access.cloud.authorities})) / "cacert.pem"
    with prefix_errors(access.cloud.secret):
        connection = connect(parse_cloud(access.cloud.clouds_yaml, access.cloud.name), cacert=cacert)
    stack.callback(connection.close)
    return OpenStackGlance(connection), OpenStackKeyManager(connection)


def _missing_field_error(field: str) -> InvalidSpec:
    return InvalidSpec(f"job file: access.{field}: missing", reason="InvalidJob")


def _open_bank(
    config: BankConfig, stack: ExitStack, renewal: Renewal | None, patience: Patience, *, limited: bool
) -> StoredBank:
    """Open a bank; it is closed with `stack`. Only transfers are `limited` by the bandwidth of the bank."""
    if not limited:
        config = replace(config, bandwidth_bytes_per_second=None)
    if config.authorities is not None and isinstance(config.location, S3Location):
        folder = stack.enter_context(secret_files({"ca.pem": config.authorities}))
        config = replace(config, location=replace(config.location, ca_file=str(folder / "ca.pem")))
    return opening.open_bank(config, stack.enter_context(closing(opening.open_store(config, renewal, patience))))
