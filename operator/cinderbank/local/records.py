"""Keeps each unfinished VolumeBackup and VolumeRestore in a file, in the form that an API server would return.

A run is a folder with the file `run.json`, which contains no secret. The process that works on a run holds a lock on its
folder. The kernel releases the lock when the process dies, so the next command can continue at once.
"""

import fcntl
import json
import os
import resource
import shutil
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, NamedTuple

from cinderbank.api.run_status import RunStatus
from cinderbank.api.volume_backup import VOLUME_BACKUP, VolumeBackupSpec, VolumeBackupStatus
from cinderbank.api.volume_restore import VolumeRestoreSpec, VolumeRestoreStatus
from cinderbank.backup.source import NOT_DESCRIBED
from cinderbank.ceph.credentials import CephFiles
from cinderbank.errors import Conflict, InvalidSpec, Unavailable
from cinderbank.facts import BackupId
from cinderbank.lineage import SCHEDULED_TAG
from cinderbank.model import FINALIZER
from cinderbank.runs import intents
from cinderbank.runs.state import Phase, Record, Request, RunIdentity, RunReport, RunState
from cinderbank.runs.volume_properties import NOT_BACKED_UP

Raw = dict[str, Any]

RECORD_FILE = "run.json"
NOT_WRITTEN = "RecordNotWritten"
QUEUED = {"phase": Phase.QUEUED.value}
MAX_OTHER_FILES = 256
"""The file descriptors that a command needs in addition to the locks of its runs."""
NAMESPACE = "shell"
"""Stands for the namespace in the descriptions of temporary resources."""
MAX_FRESH_AGE = timedelta(minutes=5)
"""An interrupted backup up to this age has data that is recent enough for a repeated command."""


def parse_request(raw: Mapping[str, Any]) -> Request:
    """Convert an object's spec to a request. Raises InvalidSpec, also if the spec needs a cluster."""
    if raw["kind"] == VOLUME_BACKUP.kind:
        backup = VolumeBackupSpec.read(raw["spec"], "spec")
        refused = {"hooks", "copies"} if backup.server else {"set", "hooks", "copies"}
        if backup.source.persistent_volume_claim is None and not raw["spec"].keys() & refused:
            return backup.to_request(raw["metadata"]["name"])
    else:
        restore = VolumeRestoreSpec.read(raw["spec"], "spec")
        if (bank := restore.source.bank) is not None and restore.target.persistent_volume_claim is None:
            return replace(restore.to_request(BackupId(bank.backup_id or ""), bank.bank_ref.name), site=bank.site)
    raise InvalidSpec("PVCs, hooks, sets, copies and object names need a cluster; name volumes, servers or backup ids")


def _without_warnings(spec: Raw) -> Raw:
    """Omit a restore's warnings about its backup. Another version may word them differently for the same work."""
    source = spec.get("source") or {}
    if not source.get("bank"):
        return spec
    bank = {name: value for name, value in source["bank"].items() if name != "warnings"}
    return spec | {"source": source | {"bank": bank}}


class FileRecords:
    """Implements `Records` for one run. Only the process that has locked it through `RunFolder` may write."""

    def __init__(self, folder: Path, raw: Raw, *, is_busy: bool = False) -> None:
        """`is_busy` means that a process holds the run's lock. Raises InvalidSpec."""
        self.folder = folder
        self.raw = raw
        self.is_busy = is_busy
        self.omissions: dict[str, str] = {}
        """The warnings that the command has yet to print, by reason."""
        self.name: str = raw["metadata"]["name"]
        self.is_backup = raw["kind"] == VOLUME_BACKUP.kind
        self._model: type[RunStatus] = VolumeBackupStatus if self.is_backup else VolumeRestoreStatus
        self.ceph = CephFiles(**raw["ceph"]) if "ceph" in raw else None
        self.record()
        self.set_name: str = (raw["spec"].get("set") or {}).get("name", "")
        self.server_id: str = raw["spec"]["server"]["id"] if self.set_name else ""

    @property
    def state(self) -> RunState:
        return self._model.remembered(self.raw["status"])

    @property
    def has_ended(self) -> bool:
        return (outcome := self.state.outcome) is not None and outcome.final

    @property
    def is_canceled(self) -> bool:
        return bool(self.raw["spec"].get("cancel"))

    @property
    def is_unscheduled(self) -> bool:
        """True if a person has started this backup."""
        annotations: Mapping[str, str] = self.raw["metadata"].get("annotations", {})
        return annotations.get(SCHEDULED_TAG) == "false"

    @property
    def is_over(self) -> bool:
        """True if no command may reuse this run as its own result. A completed restore is reusable until it is retired,
        because repeating it would create a second volume."""
        outcome = self.state.outcome
        is_spent = outcome is not None and (self.is_backup or outcome.phase is not Phase.COMPLETED)
        return is_spent or self.is_canceled or "retired" in self.raw

    def serves(self, spec: Raw) -> bool:
        is_same = spec == self.raw.get("asked") or _without_warnings(spec) == _without_warnings(self.raw["spec"])
        return is_same and not self.is_over

    def is_fresh(self, now: datetime) -> bool:
        started_at = self.state.started_at
        return started_at is None or abs(now - started_at) <= MAX_FRESH_AGE

    def cancel(self) -> None:
        if self.state.outcome is None:
            self.write(spec=self.raw["spec"] | {"cancel": True})

    def use_ceph(self, files: CephFiles) -> None:
        """Record the paths, so that any command that continues the run finds the key."""
        self.write(ceph=asdict(files))
        self.ceph = files

    def record(self) -> Record:
        metadata = self.raw["metadata"]
        has_finalizer = bool(metadata.get("finalizers"))
        identity = RunIdentity(NAMESPACE, metadata["name"], metadata["uid"], 1, has_finalizer=has_finalizer)
        return Record(identity, parse_request(self.raw), self.state)

    def remember(self, state: RunState, report: RunReport) -> None:
        self.write(status=self._build_status(state, report))

    def publish(self, state: RunState, report: RunReport) -> None:
        if state == self.state:  # the report is never read back
            self.raw = self.raw | {"status": self._build_status(state, report)}
        else:
            self.remember(state, report)

    def add_finalizer(self) -> None:
        self.write(metadata=self.raw["metadata"] | {"finalizers": [FINALIZER]})

    def remove_finalizer(self) -> None:
        self.write(metadata=self.raw["metadata"] | {"finalizers": []})

    def event(self, reason: str, message: str, *, warning: bool = False) -> None:
        """Note what a backup lacks. The command learns everything else from the status."""
        if self.is_backup and reason in (NOT_DESCRIBED, NOT_BACKED_UP):
            self.omissions[reason] = message

    def _build_status(self, state: RunState, report: RunReport) -> Raw:
        return self._model.of(state, report, self.raw.get("status"), 1, datetime.now(UTC)).dump()

    def write(self, **changes: object) -> None:
        """Replace the file, atomically and durably. Raises Unavailable."""
        raw, new = self.raw | changes, self.folder / "new"
        try:
            with new.open("w") as file:
                json.dump(raw, file, indent=2)
                file.flush()
                os.fsync(file.fileno())
            new.replace(self.folder / RECORD_FILE)
            _fsync_folder(self.folder)
        except OSError as error:
            raise Unavailable(f"{new} cannot be written: {error.strerror}", reason=NOT_WRITTEN) from error
        self.raw = raw


class CommandRuns(NamedTuple):
    own: Sequence[FileRecords]
    """The runs that deliver what the user requested."""
    outdated: Sequence[FileRecords] = ()
    """Interrupted backups with older data. They are locked too, and each has a successor in `own`."""
    busy: Sequence[FileRecords] = ()
    """The runs that another process works on."""
    stuck: Sequence[FileRecords] = ()
    """Earlier backups whose clean-up hangs, so that their volumes are skipped."""


class RunFolder:
    """The runs between one cloud and one bank. Those that it takes stay locked until `close`. Methods raise
    Unavailable, OSError, and InvalidSpec for a damaged record."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._locks: dict[Path, int] = {}

    def find(self, spec: Raw) -> FileRecords | None:
        """Return the run that `begin` would continue, without locking it."""
        return next((run for run in self.all() if run.serves(spec)), None)

    def all(self) -> list[FileRecords]:
        """Return all runs, without locking them."""
        with self._lock_and_list() as runs:
            return runs

    def idle(self) -> list[FileRecords]:
        """Return the runs that no process works on, without locking them."""
        with self._lock_and_list() as runs:
            return [run for run in runs if not run.is_busy]

    def take(self, is_wanted: Callable[[FileRecords], bool]) -> list[FileRecords]:
        """Lock and return the wanted runs, except those that a process works on."""
        with self._lock_and_list() as runs:
            return [self._lock_run(run) for run in runs if not run.is_busy and is_wanted(run)]

    def begin(self, wanted: Sequence[tuple[Raw, Raw]]) -> list[FileRecords]:
        """Lock and return a run for each pair of requested spec and object. An unfinished run that matches either is
        reused. Create none if one is invalid (InvalidSpec), or if another process works on one (Conflict)."""
        with self._lock_and_list() as runs:
            chosen = []
            for requested, body in wanted:
                run = next((each for each in runs if each.serves(requested) or each.serves(body["spec"])), None)
                if run is None:
                    runs.append(run := self._new_run(requested, body))
                if run.is_busy:
                    raise Conflict(f"another command on this machine is working on {run.name}", reason="AlreadyRunning")
                chosen.append(run)
            self._lock_and_save(chosen)
            return chosen

    def resume_or_begin(self, objects: Sequence[Raw]) -> list[FileRecords]:
        """Like `begin`, but an object that has a name is an earlier run, and is never begun again."""
        names = {each["metadata"].get("name") for each in objects} - {None}
        resumed = self.take(lambda run: run.name in names)
        if taken := names - {run.name for run in resumed}:
            raise Conflict(f"another command on this machine has taken over {min(taken)}", reason="AlreadyRunning")
        return [*resumed, *self.begin([(each["spec"], each) for each in objects if "name" not in each["metadata"]])]

    def begin_backups(self, wanted: Sequence[tuple[Raw, Raw]], now: datetime) -> CommandRuns:
        """Lock a run for each backup like `begin`, but reuse only fresh runs, and skip those that are busy."""
        with self._lock_and_list() as runs:
            own, outdated, busy = list[FileRecords](), list[FileRecords](), list[FileRecords]()
            for requested, body in wanted:
                found = [each for each in runs if each.serves(requested) or each.serves(body["spec"])]
                if busy_run := next((each for each in found if each.is_busy), None):
                    busy.append(busy_run)
                    continue
                run = next((each for each in found if each.is_fresh(now)), None)
                if run is None:
                    runs.append(run := self._new_run(requested, body))
                own.append(run)
                outdated += (each for each in found if each is not run)
            self._lock_and_save([*outdated, *own])
            return CommandRuns(own, outdated, busy)

    def begin_sets(self, requested: Raw, bodies: Sequence[Raw]) -> CommandRuns:
        """Lock new runs for the sets of servers, except for a set that another process with this request works on.

        Interrupted runs of the request are never reused, because a set must not mix the data of two commands. Those
        with a snapshot or image are continued, even if their server is gone. The others are canceled."""
        with self._lock_and_list() as runs:
            new = [self._new_run(requested, body) for body in bodies]
            earlier = [run for run in runs if run.serves(requested)]
            busy = {run.server_id: run for run in earlier if run.is_busy}
            skipped = {run.set_name: busy[run.server_id] for run in new if run.server_id in busy}
            own, outdated = [it for it in new if it.set_name not in skipped], [it for it in earlier if not it.is_busy]
            self._lock_and_save([*outdated, *own])
            _cancel_unless_begun(outdated)
            return CommandRuns(own, outdated, [*skipped.values()])

    def take_single_backups(self, members: Sequence[FileRecords]) -> list[FileRecords]:
        """Lock the interrupted backups that took the disks of these set members singly, because a volume was detached
        or Nova failed. No command requests them any more, so their snapshots would stay."""
        specs = []
        for member in members:
            specs.append({key: value for key, value in member.raw["spec"].items() if key not in ("server", "set")})
        runs = self.take(lambda run: any(map(run.serves, specs)))
        _cancel_unless_begun(runs)
        return runs

    def retire(self, runs: Sequence[FileRecords]) -> None:
        """Delete the records of these locked runs, whose results must no longer be needed. Keep one that may still have
        cloud resources, for clean-up only."""
        with self._lock_and_list():
            for run in runs:
                if intents.has_cleaned_up(run.state) and not intents.has_lost(run.state):
                    shutil.rmtree(run.folder)
                else:
                    run.write(retired=True)

    def close(self) -> None:
        while self._locks:
            os.close(self._locks.popitem()[1])

    def _new_run(self, requested: Raw, body: Raw) -> FileRecords:
        uid = str(uuid.uuid4())
        metadata = body["metadata"] | {"name": body["metadata"]["generateName"] + uid[:5], "uid": uid}
        return FileRecords(self._path / uid, {**body, "metadata": metadata, "asked": requested, "status": QUEUED})

    def _lock_and_save(self, runs: Sequence[FileRecords]) -> None:
        for run in runs:
            run.folder.mkdir(exist_ok=True)
            self._lock_run(run).write()
        _fsync_folder(self._path)

    def _lock_run(self, run: FileRecords) -> FileRecords:
        if run.folder not in self._locks:
            _allow_open_files(len(self._locks) + MAX_OTHER_FILES)
            self._locks[run.folder] = os.open(run.folder, os.O_RDONLY)
            fcntl.flock(self._locks[run.folder], fcntl.LOCK_EX)
        return run

    @contextmanager
    def _lock_and_list(self) -> Iterator[list[FileRecords]]:
        """Yield all runs. Meanwhile no other process adds, takes or deletes one."""
        self._path.mkdir(mode=0o700, parents=True, exist_ok=True)
        with _open_folder(self._path) as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield [_load_run(path) for path in sorted(self._path.glob(f"*/{RECORD_FILE}"))]


def _cancel_unless_begun(outdated: Sequence[FileRecords]) -> None:
    """A backup without a snapshot or an image has no data that its successor lacks."""
    for run in outdated:
        if not (intents.has_created(run.state) or intents.find(run.state, intents.SNAPSHOT)):
            run.cancel()


def _allow_open_files(count: int) -> None:
    """Raise the soft limit on open files to `count` if needed. It is often 1024, and each locked run holds a file."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != resource.RLIM_INFINITY and soft < count:
        resource.setrlimit(
            resource.RLIMIT_NOFILE, (count if hard == resource.RLIM_INFINITY else min(count, hard), hard)
        )


def _load_run(path: Path) -> FileRecords:
    is_busy = _is_locked(path.parent)  # first, because its owner may write until it is gone
    try:
        return FileRecords(path.parent, json.loads(path.read_bytes()), is_busy=is_busy)
    except (ValueError, LookupError, TypeError, InvalidSpec) as error:
        raise InvalidSpec(
            f"{path} is damaged: {error}. Delete it, and the temporary snapshot, volume and image that it names"
        ) from error


def _is_locked(folder: Path) -> bool:
    with _open_folder(folder) as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def _fsync_folder(folder: Path) -> None:
    with _open_folder(folder) as descriptor:
        os.fsync(descriptor)


@contextmanager
def _open_folder(folder: Path) -> Iterator[int]:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
