"""The protocol between the operator and a job: the job file as input, and events as output. Also the job slots.

The job file contains everything, including secrets, so it is a file that only its owner can read, or a Kubernetes
Secret. It is parsed strictly, because a Pod may run another version than the operator that wrote it.

Events are JSON lines that the job writes to stdout:

    {"event":"progress",...}   the fields of a TransferProgress or CheckProgress, at most two a second
    {"event":"result",...}     those of a TransferSucceeded, CheckEnded or `GcEnded`: the last line after success
    {"event":"error",...}      those of a JobFailed: the last line after a failure

Each line is complete by itself, so a reader that starts again, or reads only the last lines, gets the same result.
The last line is also the termination message of a Pod, which outlives the log; `termination_message` shortens it.
"""

import base64
import hashlib
import json
import logging
import sys
import time
from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Any, NamedTuple

from pydantic import BaseModel, Field, TypeAdapter, ValidationError
from pydantic_core import from_json

from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.facts import JobFailed, JobRunning, TransferProgress, TransferSucceeded
from cinderbank.ports.jobs import CheckEnded, CheckProgress, CheckRequest, GcEnded, GcRequest, Transfer, job_volume
from cinderbank.stores.config import BankConfig
from cinderbank.stores.s3.signed_http import S3Credentials

log = logging.getLogger(__name__)


RETRY_SECONDS = 600.0
"""An object is notified when a slot is free. Its own retries are rare, because thousands may be waiting."""
SLOT_OFFER_SECONDS = 30.0
"""How long a free slot is reserved for the object that was notified of it."""

Request = Transfer | CheckRequest | GcRequest


@dataclass(frozen=True, slots=True)
class JobCloud:
    name: str
    clouds_yaml: bytes = field(repr=False)
    authorities: bytes | None = field(default=None, repr=False)
    """CA certificates (PEM)."""
    secret: str = ""
    """The Secret that clouds.yaml comes from, for messages."""


@dataclass(frozen=True, slots=True)
class JobAccess:
    bank: BankConfig
    cloud: JobCloud | None = None
    """The cloud, for a backup, a restore or a comparison."""
    target: BankConfig | None = None
    """The bank that a copy is written to."""
    denied_networks: tuple[str, ...] = ()
    """The networks that the job must not connect to, as `address_filter.deny_networks` takes them."""
    renewal_seconds: Annotated[float, Field(ge=0)] = 0.0
    """How long the job waits for new S3 keys in its job file when the store no longer accepts its keys."""

    @property
    def banks(self) -> tuple[BankConfig, ...]:
        return (self.bank,) if self.target is None else (self.bank, self.target)

    @property
    def places(self) -> tuple[str, ...]:
        """A hash of each bank's location. It omits the names of local files, so it is the same in every operator."""
        return tuple(hashlib.sha256(bank.place.encode()).hexdigest()[:16] for bank in self.banks)

    def secrets(self) -> Iterator[str]:
        """Yield every secret, in each encoding, so that it can be removed from messages."""
        for bank in self.banks:
            if isinstance(keys := bank.credentials, S3Credentials):
                yield keys.secret_key
                if keys.session_token:
                    yield keys.session_token
            for kek in bank.keks:
                yield base64.b64encode(kek.secret).decode()
                yield base64.urlsafe_b64encode(kek.secret).decode()


@dataclass(frozen=True, slots=True)
class ObjectJobs:
    observe: Callable[[], Any]
    start: Callable[[Any], None]
    forget: Callable[[], None]


def refuse_start(request: Request) -> None:
    """Raise Unavailable. This is the `Jobs.start` of an object that has no access to its bank."""
    raise Unavailable("no job is started while the BackupBank cannot be opened", reason="BankUnavailable")


class RunningJob(NamedTuple):
    namespace: Hashable
    places: Collection[str]
    """Its `JobAccess.places`."""
    is_limited_to_half: bool = False


RunningJobs = Sequence[RunningJob | tuple[Hashable, Collection[str]]]


class Slots[K: Hashable]:
    """Decides which objects may start a job of one kind. The runner calls it under its lock.

    At most `slots` jobs of one namespace run at once, and `spare` more in all, so that no namespace can hold every slot.
    A free slot goes to the namespace with the fewest jobs, then to the one that was served least recently, and there to
    the object that has waited longest.

    The objects of one namespace for which `is_limited_to_half` returns True together get at most half of all slots.
    The other half stays free even if nobody waits, because a running job is never stopped for another.
    """

    def __init__(
        self,
        kind: JobKind,
        slots: int,
        namespace_of: Callable[[K], Hashable],
        spare: int = 1,
        is_limited_to_half: Callable[[K], bool] = lambda key: False,
    ) -> None:
        self._kind = kind
        self._slots = slots
        self._total_slots = slots + spare
        self._half = max(1, self._total_slots // 2)
        self._namespace_of = namespace_of
        self._is_limited_to_half = is_limited_to_half
        self.waiting: dict[K, JobAccess] = {}
        self._offered_at: dict[K, float] = {}
        self._last_served_at: dict[Hashable, float] = {}

    def take(self, key: K, access: JobAccess, running: RunningJobs) -> None:
        """Take a slot, or raise Unavailable (No...Slot) if the object must wait. It then stays in the queue."""
        if refusal := self.ask(key, access, running):
            raise refusal
        self.leave(key)

    def ask(self, key: K, access: JobAccess, running: RunningJobs) -> Unavailable | None:
        """Queue the object, and return why it must wait. None if it could take a slot now."""
        self.waiting[key] = access
        jobs = [RunningJob(*each) for each in running]
        limit = self._reached_limit(key, jobs)
        if not limit and key in self._eligible_keys(jobs):
            return None
        self._offered_at.pop(key, None)
        queue = [each for each in self.waiting if self._namespace_of(each) == self._namespace_of(key)]
        problem = f"{limit} are in use" if limit else "another object is ahead in the queue"
        return no_slot_error(self._kind, queue.index(key) + 1, problem)

    def leave(self, key: K) -> None:
        self._offered_at.pop(key, None)
        if self.waiting.pop(key, None) is not None:
            self._last_served_at[self._namespace_of(key)] = time.monotonic()

    def offer(self, running: RunningJobs) -> list[K]:
        """Return the objects to notify of a free slot. One that does not take it in time loses its position."""
        now = time.monotonic()
        for key in [key for key, at in self._offered_at.items() if now - at >= SLOT_OFFER_SECONDS]:
            self.leave(key)
        jobs = [RunningJob(*each) for each in running]
        notified = [key for key in self._eligible_keys(jobs) if key not in self._offered_at]
        self._offered_at |= dict.fromkeys(notified, now)
        return notified

    def job_of(self, key: K, access: JobAccess) -> RunningJob:
        return RunningJob(self._namespace_of(key), access.places, self._is_limited_to_half(key))

    def _eligible_keys(self, running: Sequence[RunningJob]) -> list[K]:
        counts = Counter(each.namespace for each in running)
        ranks = {}
        for key in self.waiting:
            namespace = self._namespace_of(key)
            counts[namespace] += 1
            ranks[key] = counts[namespace], self._last_served_at.get(namespace, 0.0)
        taken, eligible = [*running], []
        for key in sorted(ranks, key=lambda each: ranks[each]):
            if not self._reached_limit(key, taken):
                taken.append(self.job_of(key, self.waiting[key]))
                eligible.append(key)
        return eligible

    def _reached_limit(self, key: K, running: Sequence[RunningJob]) -> str:
        """Describe the limit that prevents one more job of this object; empty if none does."""
        namespace, access = self._namespace_of(key), self.waiting[key]
        own = [each for each in running if each.namespace == namespace]
        if len(own) >= self._slots:
            return f"all {self._slots} {self._kind.name} slots"
        if self._is_limited_to_half(key) and sum(each.is_limited_to_half for each in own) >= self._half:
            return f"all {self._half} {self._kind.name} slots for the backups of one namespace"
        if len(running) >= self._total_slots:
            return f"all {self._total_slots} {self._kind.name} slots of the operator"
        for bank, place in zip(access.banks, access.places, strict=True):
            limit = bank.concurrent_transfers
            if limit is not None and sum(place in each.places for each in running) >= limit:
                return f"all {limit} transfers that the bank's spec.limits.concurrentTransfers allows"
        return ""


def no_slot_error(kind: JobKind, position: int, why: str) -> Unavailable:
    message = f"position {position} in the queue: {why}"
    return Unavailable(message, reason=kind.reason("No{}Slot"), retry_after_seconds=RETRY_SECONDS)


class Job(
    BaseModel, frozen=True, strict=True, extra="forbid", hide_input_in_errors=True,
    ser_json_bytes="base64", val_json_bytes="base64",
):  # fmt: skip
    """The content of a job file. Strict validation also applies to the nested dataclasses."""

    request: Annotated[Request, Field(discriminator="kind")]
    access: JobAccess

    def secrets(self) -> Iterator[str]:
        yield from self.access.secrets()
        if volume := job_volume(self.request):
            yield from volume.secrets()


def load_job(path: Path) -> Job:
    """Read a job file. Raises InvalidSpec (InvalidJob), which names the invalid field but not its value."""
    try:
        return Job.model_validate_json(path.read_bytes())
    except OSError as error:
        problem = f"not readable: {error.strerror}"
    except ValidationError as error:
        fault = error.errors(include_url=False, include_context=False, include_input=False)[0]
        fields = (str(each) for each in fault["loc"] if each != "S3Location")  # a union member is not a field
        problem = f"{'.'.join(fields)}: {fault['msg']}"
    raise InvalidSpec(f"job file: {problem}", reason="InvalidJob")


MAX_LINE_BYTES = 128 * 1024
MAX_MESSAGE_CHARACTERS = 2000
MAX_TERMINATION_MESSAGE_BYTES = 4096
"""The kubelet truncates a longer termination message."""

Progress = TransferProgress | CheckProgress
Result = TransferSucceeded | CheckEnded | GcEnded
JobState = JobRunning[Progress] | Result | JobFailed


def write_event(said: Progress | Result | JobFailed) -> None:
    """Write one event to stdout. Lines of several threads are not mixed."""
    sys.stdout.buffer.write(_encode_event(_to_event(said)) + b"\n")
    sys.stdout.buffer.flush()


def termination_message(said: Result | JobFailed) -> bytes:
    """Encode the final event within `MAX_TERMINATION_MESSAGE_BYTES`. Lists are only samples, so are cut first."""
    event = _to_event(said)
    for max_items in (64, 16, 4, 0):
        line = _encode_event(event)
        if len(line) <= MAX_TERMINATION_MESSAGE_BYTES:
            break
        event = _truncate(event, max_items)
    return _encode_event(event)


def _truncate(value: Any, max_items: int) -> Any:
    match value:
        case str():
            return value[: max(100, 25 * max_items)]  # ids and hashes are shorter than that
        case list() | tuple():
            return [_truncate(each, max_items) for each in value[:max_items]]
        case dict():
            return {key: _truncate(each, max_items) for key, each in value.items()}
    return value


def _to_event(report: Progress | Result | JobFailed) -> dict[str, Any]:
    match report:
        case TransferProgress() | CheckProgress():
            event = "progress"
        case JobFailed():
            event = "error"
        case _:
            event = "result"
    return {"event": event, **asdict(report)}


def _encode_event(event: dict[str, Any]) -> bytes:
    return json.dumps(event, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "replace")


@dataclass(frozen=True, slots=True)
class JobKind:
    """A kind of job. Jobs of one kind share slots and report the same types of events."""

    name: str
    progress: TypeAdapter[Any]
    result: TypeAdapter[Any]

    def reason(self, form: str) -> str:
        """Return a reason that contains the kind, such as NoCheckSlot for `No{}Slot`."""
        return form.format(self.name.capitalize())


TRANSFER = JobKind("transfer", TypeAdapter(TransferProgress), TypeAdapter(TransferSucceeded))
CHECK = JobKind("check", TypeAdapter(CheckProgress), TypeAdapter(CheckEnded))
GC = JobKind("collection", TypeAdapter(None), TypeAdapter(GcEnded))
FAILURE_ADAPTER = TypeAdapter(JobFailed)


class JobEventReader:
    """Parses the output of one job. `facts` is its current state, and may be read at any time from any thread."""

    def __init__(self, kind: JobKind, secrets: Iterable[str]) -> None:
        self.kind = kind
        self._secrets = tuple(secrets)
        self._outcome: Result | JobFailed | None = None
        self._processed_bytes = 0
        self._progress_at = datetime.now(UTC)
        self.facts: JobState = JobRunning(None, self._progress_at)

    def hide(self, secrets: Iterable[str]) -> None:
        """Also redact these secrets from later events."""
        self._secrets = tuple(dict.fromkeys((*self._secrets, *secrets)))

    def read(self, line: bytes) -> None:
        try:
            event = self._redact(from_json(line, allow_inf_nan=False))
            match event["event"]:
                case "progress":
                    self._record_progress(self.kind.progress.validate_python(event))
                case "result":
                    self._outcome = self.kind.result.validate_python(event)
                case "error":
                    self._outcome = FAILURE_ADAPTER.validate_python(event)
        except ValueError, LookupError, TypeError:
            log.warning("a %s job wrote a line that is not an event", self.kind.name)

    def end(self, exit_code: int, how: str) -> None:
        """Set the final state after the job has ended. `how` is the message when the job reported no result itself."""
        last = self._outcome
        if last is None or (exit_code != 0 and not isinstance(last, JobFailed)):
            last = JobFailed(self.kind.reason("{}Died"), self._redact(how), retryable=True)
        self.facts = last

    def is_unreadable(self) -> None:
        """Record that the job's output cannot be read, so the time of its last progress is unknown."""
        if isinstance(self.facts, JobRunning):
            self.facts = JobRunning(self.facts.progress)

    def _record_progress(self, progress: Progress) -> None:
        processed_bytes = progress.bytes_processed if isinstance(progress, TransferProgress) else 0
        if processed_bytes > self._processed_bytes:
            self._processed_bytes, self._progress_at = processed_bytes, datetime.now(UTC)
        self.facts = JobRunning(progress, self._progress_at)

    def _redact(self, data: Any) -> Any:
        if isinstance(data, str):
            for secret in self._secrets:
                data = data.replace(secret, "<secret>")
        elif isinstance(data, list):
            return [self._redact(each) for each in data]
        elif isinstance(data, dict):
            return {key: self._redact(value) for key, value in data.items()}
        return data
