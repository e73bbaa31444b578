"""The backend without Kubernetes: the command runs the operator's reconciliation itself.

A command with the same request as an unfinished run resumes that run. If the run is a backup of older data, a new
backup follows it. docs/bank-cli.md describes the signals.
"""

import hashlib
import json
import math
import os
import shlex
import signal
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from datetime import UTC, datetime
from functools import cached_property
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.history.point_in_time import format_exact_time
from cinderbank.bank.verify.store_check import validate
from cinderbank.cli.backends.interface import Finish, ProjectVolumes, RunOrder
from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.bank_config.file import BankFile, open_bank_in
from cinderbank.cli.bank_config.location import FILE_VARIABLE, parse_path_or_url
from cinderbank.cli.ceph_options import ceph_files
from cinderbank.cli.cluster import suggest
from cinderbank.cli.exit_codes import BUG, FAILED, INTERRUPTED, OK, TRY_AGAIN
from cinderbank.cli.option_types import first_given
from cinderbank.cli.output.formats import say
from cinderbank.cli.patience import current_patience
from cinderbank.cli.progress import ProgressDisplay, report_results
from cinderbank.client.advice import ObjectProblem, explain_reason, is_ready
from cinderbank.client.catalog.bank_source import BankSource
from cinderbank.client.clouds import open_connection, read_cloud
from cinderbank.client.cluster import new_object, title
from cinderbank.client.dry_runs import RestoreCheck, read_check
from cinderbank.client.local_advice import LOCAL_CREDENTIALS
from cinderbank.client.restore.losses import lost_properties
from cinderbank.client.restore.volume_target import VolumePlan
from cinderbank.errors import BrokenInvariant, Forbidden, InvalidSpec, SourceGone, StoreFull, Unsupported
from cinderbank.facts import VolumeFacts
from cinderbank.jobs.job import JobAccess, JobCloud
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE, Raw
from cinderbank.local.leftovers import delete_leftovers
from cinderbank.local.loop import BANK_FULL, RENEWAL_SECONDS, Site, reconcile_runs
from cinderbank.local.records import CommandRuns, FileRecords, RunFolder
from cinderbank.local.stuck_cleanup import find_blocking_backups
from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.glance import OpenStackGlance
from cinderbank.openstack.session import Connection, describe_connection
from cinderbank.runs.state import Phase
from cinderbank.stores.filesystem import FilesystemStore
from cinderbank.stores.opening import Store
from cinderbank.system.process import private_folder, state_folder
from cinderbank.text.time_format import format_time

# A spec must name a BackupBank and a Secret. Nothing looks these up.
BANK = "file"
CREDENTIALS = LOCAL_CREDENTIALS

MAX_PARALLEL_RUNS = 4
MAX_PARALLEL_PLANS = 100
"""Each plan holds an open file."""
EARLIER_CLEAN_UP_SECONDS = 60.0
"""The longest time for which the unfinished clean-up of an earlier command delays new work."""


class LocalBackend:
    """Implements `Backend`. It opens the cloud and the bank on first use, so invalid arguments create no bank."""

    is_local = True
    bank_name, credentials, namespace = BANK, CREDENTIALS, ""

    def __init__(self, arguments: BackendOptions) -> None:
        """Raises InvalidSpec for an option that needs a cluster, and for Ceph files that cannot be used."""
        if flag := first_given(arguments.kubernetes_flags):
            raise InvalidSpec(f"{flag} needs a cluster, and cannot be used with a bank configuration file")
        self._arguments, self._stack = arguments, ExitStack()
        self._opened: tuple[Site, RunFolder] | None = None
        self._earlier_runs: list[FileRecords] | None = None
        self.source = BankSource(
            lambda: self._bank, arguments.wanted_backups, lambda: describe_connection(self._connection)
        )
        self._ceph = ceph_files(arguments)
        if self._ceph:
            _ = self._ceph.access  # otherwise a mistyped path would only lead to another transport

    def _use_ceph(self, runs: Sequence[FileRecords]) -> None:
        if self._ceph:
            for run in runs:
                run.use_ceph(self._ceph)

    def close(self) -> None:
        self._stack.close()

    @cached_property
    def _file(self) -> BankFile:
        if not (given := self._arguments.bank or os.environ.get(FILE_VARIABLE)):
            raise InvalidSpec(
                f"--os-cloud and --clouds-file apply only without Kubernetes; add --bank FILE, or set {FILE_VARIABLE}"
            )
        return BankFile.read(parse_path_or_url(str(given)))

    @cached_property
    def _cloud(self) -> JobCloud:
        return read_cloud(self._arguments.clouds_file, self._arguments.os_cloud, lambda text: say(f"Warning: {text}"))

    @cached_property
    def _store(self) -> Store:
        return self._stack.enter_context(closing(self._file.store()))

    @cached_property
    def _connection(self) -> Connection:
        _ = self._store  # detect an invalid bank file before logging in
        if signal.getsignal(signal.SIGTERM) is signal.SIG_DFL:  # so that the files with the secrets of jobs are deleted
            signal.signal(signal.SIGTERM, lambda *_: sys.exit(INTERRUPTED))
        return self._stack.enter_context(open_connection(self._cloud))

    def _open(self, *, creates: bool = False) -> tuple[Site, RunFolder]:
        if self._opened is None:
            connection = self._connection
            at = self._arguments.bucket_time
            bank = open_bank_in(self._file, self._store, writes=True, creates=creates, at=at)

            def access() -> JobAccess:
                return JobAccess(self._file.for_job(bank), self._cloud, renewal_seconds=RENEWAL_SECONDS)

            site = Site(connection, bank, access(), self._stack.enter_context(private_folder()), access)
            # In another project, a run would not find its temporary resources, and would consider them deleted.
            project = (connection.session.get_project_id(), connection.block_storage.get_endpoint())
            # A run on the current bank cannot resume on a point-in-time view.
            identity = (project, bank.open().bank_id, bank.site, *(["past"] if bank.at else []))
            name = hashlib.sha256(repr(identity).encode()).hexdigest()[:16]
            self._opened = site, self._stack.enter_context(closing(RunFolder(state_folder() / name)))
        return self._opened

    def _lock_bank(self, *, backs_up: bool) -> tuple[Site, RunFolder]:
        """Open the bank, and lock it if it is a directory. If locking fails, restores run read-only, without pins."""
        site, folder = self._open()
        if isinstance(self._store, FilesystemStore) and not site.bank.read_only:
            try:
                self._store.acquire_host_lock()
            except (Forbidden, StoreFull) as error:
                if backs_up:
                    raise
                say(
                    f"Warning: the bank is opened read-only, so do not delete backups while this runs: {error.message}."
                )
                site.bank.read_only = True
                site = replace(site, access=replace(site.access, bank=self._file.for_job(site.bank)))
                self._opened = site, folder
        return site, folder

    @property
    def _bank(self) -> StoredBank:
        return self._open()[0].bank

    def cloud(self) -> JobCloud:
        return self._cloud

    def project(self) -> ProjectVolumes:
        return ProjectVolumes(describe_connection(self._connection), OpenStackCinder(self._connection).volumes())

    def missing_pvcs(self, names: Sequence[str]) -> list[str]:
        return list(names)

    def policies_of(self, volumes: Sequence[VolumeFacts]) -> dict[str, list[str]]:
        return {}

    def suggest(self, *words: str) -> str:
        return suggest(self._arguments, *words)

    def check(self, specs: Mapping[str, Raw]) -> dict[str, RestoreCheck]:
        site, _ = self._open()
        checks: dict[str, RestoreCheck] = {}
        remaining = iter(specs.items())
        while batch := dict(islice(remaining, MAX_PARALLEL_PLANS)):
            with TemporaryDirectory(dir=site.temporary_folder) as path, closing(RunFolder(Path(path))) as folder:
                runs = folder.begin(
                    [(spec, new_object(VOLUME_RESTORE, "plan", spec | {"dryRun": True})) for spec in batch.values()]
                )
                self._use_ceph(runs)
                for _pause in reconcile_runs(site, runs, len(runs)):
                    pass
                checks |= {label: read_check(run.raw) for label, run in zip(batch, runs, strict=True)}
        return checks

    def require_writable(self, spec: Raw) -> None:
        if self._file.read_only or self._file.at:
            key = "`at`" if self._file.at else "readOnly: true"
            raise InvalidSpec(f"the bank configuration file has {key}; remove that to back up", reason="BankReadOnly")

    def prepare(self, kind: str) -> None:
        """Test the store, and clean up after earlier commands. The first backup creates the bank."""
        self._open(creates=kind == VOLUME_BACKUP)
        site, folder = self._lock_bank(backs_up=kind == VOLUME_BACKUP)
        if kind == VOLUME_RESTORE:
            with suppress(StoreFull):  # a full store can be read
                _require_consistent_store(site.bank)
        else:
            _require_consistent_store(site.bank)
        _clean_up_earlier_runs(site, folder)
        if kind == VOLUME_BACKUP:
            recorded_ids = {run.state.backup_id for run in folder.all() if run.is_backup}
            cinder, glance = OpenStackCinder(site.connection), OpenStackGlance(site.connection)
            delete_leftovers(cinder, glance, site.bank, recorded_ids, say)

    def unfinished(self, spec: Raw) -> Raw | None:
        if self._earlier_runs is None:  # cached, because this is called for each of thousands of volumes
            self._earlier_runs = self._open()[1].all()
        return next((run.raw for run in self._earlier_runs if run.serves(spec)), None)

    def start(self, orders: Sequence[RunOrder], finish: Finish | None = None) -> int:
        """Execute the runs. Call `finish` only if all have ended, because repeating the command resumes the rest."""
        site, folder = self._open()
        if all(each.body["kind"] == VOLUME_BACKUP for each in orders):
            begun = self._begin_backups(orders)
        else:  # all or none: a command that is repeated for a skipped volume would restore the others again
            begun = CommandRuns(folder.begin(orders))
        self._use_ceph([*begun.outdated, *begun.own])
        code = _run_and_report(site, folder, begun, self._arguments)
        if finish and code in (OK, FAILED):
            return finish([run.raw for run in begun.own]) or code
        return code

    def start_backups(self, orders: Sequence[RunOrder], skipped: Mapping[str, ObjectProblem]) -> int:
        begun = self._begin_backups(orders)
        self._use_ceph([*begun.outdated, *begun.own])
        return _run_and_report(*self._open(), begun, self._arguments, skipped)

    def _begin_backups(self, orders: Sequence[RunOrder]) -> CommandRuns:
        site, folder = self._open()
        blocking = find_blocking_backups(folder.idle(), OpenStackCinder(site.connection))
        stuck = {_source_of(run.raw): run for run in blocking}
        skipped = [stuck[volume] for each in orders if (volume := _source_of(each.body)) in stuck]
        wanted = [each for each in orders if _source_of(each.body) not in stuck]
        # The specs of a set differ each time, so the options identify a repeated command.
        options = self._arguments.set_identity
        sets = folder.begin_sets({"options": json.dumps(options)}, [it.body for it in wanted if "set" in it.asked])
        own, outdated, busy, _ = folder.begin_backups([it for it in wanted if "set" not in it.asked], datetime.now(UTC))
        joined = folder.take_single_backups(sets.own) if self._arguments.covers_project else []
        return CommandRuns([*own, *sets.own], [*outdated, *joined, *sets.outdated], [*busy, *sets.busy], skipped)

    def has_interrupted_runs(self) -> bool:
        with suppress(InvalidSpec):  # there is no bank yet
            return bool(self._open()[1].idle())
        return False

    def restore(self, plan: VolumePlan, finish: Finish | None) -> int:
        bodies = {**plan.begun, **plan.objects}
        return self.start([RunOrder(plan.requested[label], body) for label, body in bodies.items()], finish)

    def restores(self) -> list[Raw]:
        runs = [run for run in self._open()[1].all() if not run.is_backup]
        # A retired restore cannot be continued. A failed one is listed, because it is about to delete its volume.
        return [run.raw for run in runs if not (run.is_over and is_ready(run.raw))]

    def run_restores(self, restores: Sequence[Raw]) -> list[Raw]:
        site, folder = self._open()
        runs = folder.resume_or_begin(restores)
        self._use_ceph(runs)
        if runs and _run_with_progress(site, runs, self._arguments.timeout or math.inf):
            raise KeyboardInterrupt
        return [run.raw for run in runs]

    def release_restores(self, restores: Sequence[Raw]) -> None:
        if not restores:
            return
        _, folder = self._open()
        names = {raw["metadata"]["name"] for raw in restores}
        folder.close()  # `take` leaves out the locked runs, even those of this process
        folder.retire(folder.take(lambda run: run.name in names))
        folder.close()
        _report_unfinished([run for run in folder.idle() if not run.has_ended], self._arguments)

    def wait(self, names: Sequence[str]) -> int:
        runs = _take_named_runs(self._open()[1], names)
        sets = {run.set_name for run in runs} - {""}
        runs += self._open()[1].take(lambda run: run.set_name in sets)
        site, folder = self._lock_bank(backs_up=any(run.is_backup for run in runs))
        return _run_and_report(site, folder, CommandRuns(runs), self._arguments)

    def cancel(self, names: Sequence[str]) -> int:
        runs = _take_named_runs(self._open()[1], names)
        if self._arguments.dry_run:
            say(f"These would be canceled: {' '.join(title(run.raw) for run in runs)}")
            return OK
        site, folder = self._lock_bank(backs_up=any(run.is_backup for run in runs))
        for run in runs:
            run.cancel()
        _run_with_progress(site, runs, math.inf)
        folder.retire(runs)
        return OK if all(run.has_ended for run in runs) else TRY_AGAIN


def _require_consistent_store(bank: StoredBank) -> None:
    """Test the store, as the operator does before it uses a BackupBank. Raises Unsupported."""
    health = validate(bank)
    if health.is_unfit:
        raise Unsupported("; ".join(health.problems), reason="BankNotConsistent")


def _take_named_runs(folder: RunFolder, names: Sequence[str]) -> list[FileRecords]:
    wanted = {name.rpartition("/")[2] for name in names}
    runs = folder.take(lambda run: run.name in wanted)
    if missing := wanted - {run.name for run in runs}:
        raise SourceGone(
            f"this cloud and bank have no interrupted backup or restore {min(missing)!r}: it has finished, or"
            " another command is working on it"
        )
    return runs


def _run_and_report(
    site: Site,
    folder: RunFolder,
    begun: CommandRuns,
    arguments: BackendOptions,
    problems: Mapping[str, ObjectProblem] | None = None,
) -> int:
    runs = list(dict.fromkeys([*begun.outdated, *begun.own]))
    skipped = {title(run.raw): _already_running_problem(run) for run in begun.busy}
    skipped |= {title(run.raw): _quota_problem(run) for run in begun.stuck}
    for problem in skipped.values():
        say(f"Warning: {problem.message}.")
    for run in runs:
        if (started := run.state.started_at) and not (run.is_canceled and run in begun.outdated):
            is_repeated = run in begun.outdated and any(each.server_id == run.server_id for each in begun.own)
            suffix = " A new backup of the current data follows." if is_repeated else ""
            say(f"Continuing {title(run.raw)}, which began at {format_time(started)}.{suffix}")
    try:
        is_interrupted = _run_with_progress(site, runs, arguments.timeout or math.inf)
        # An outdated backup is not a result of this command. It is reported only if it blocks its successor.
        results = [run for run in runs if run not in begun.outdated or run.state.outcome is None]
        objects = [run.raw for run in results]
        losses = lost_properties(objects, is_accepted=arguments.allow_incomplete)
        code = report_results(objects, arguments.output, {**skipped, **(problems or {}), **losses})
        if losses:
            code = FAILED
        # Until all runs have an outcome, a repeated command must find the volumes that are already restored.
        is_decided = all(run.state.outcome for run in runs)
        folder.retire([run for run in runs if is_decided or run.is_over])
    finally:
        folder.close()
        _report_unfinished([run for run in folder.idle() if not (run.is_over and run.has_ended)], arguments)
    if is_interrupted:
        return INTERRUPTED
    if any(map(_has_internal_error, runs)):
        return BUG
    outcomes = [outcome for run in results if (outcome := run.state.outcome)]
    if {each.reason for each in outcomes if each.phase is not Phase.COMPLETED} == {BANK_FULL}:
        return TRY_AGAIN  # as if the bank had been full from the start
    return (code or (TRY_AGAIN if skipped else OK)) if is_decided else TRY_AGAIN


def _source_of(backup: Raw) -> str:
    source = backup["spec"]["source"]
    if server_id := source.get("rootDiskOf"):
        return f"{server_id}-root"
    return str(source.get("volumeName") or source.get("volumeID") or f"of snapshot {source.get('snapshotID')}")


def _already_running_problem(run: FileRecords) -> ObjectProblem:
    server = run.set_name and f"the set of server {run.raw['spec']['server']['name']}"
    subject = server or f"volume {_source_of(run.raw)}"
    message = f"{subject} is skipped, because another command on this machine works on {run.name}"
    return explain_reason("AlreadyRunning", message)


def _quota_problem(run: FileRecords) -> ObjectProblem:
    message = (
        f"volume {_source_of(run.raw)} is skipped, because {run.name} cannot delete its temporary resources, and the"
        " other volumes need the remaining quota"
    )
    return explain_reason("VolumesLeftOut", message, "in a shell")


def _has_internal_error(run: FileRecords) -> bool:
    error = run.state.last_error if run.state.failures else None
    return error is not None and error.reason == BrokenInvariant.default_reason


def _clean_up_earlier_runs(site: Site, folder: RunFolder) -> None:
    if runs := folder.take(lambda run: run.is_over):
        say("Cleaning up after an earlier command.")
        if _run_with_progress(site, runs, EARLIER_CLEAN_UP_SECONDS):
            raise KeyboardInterrupt
        folder.retire(runs)
        folder.close()


def _run_with_progress(site: Site, runs: Sequence[FileRecords], seconds: float) -> bool:
    """Reconcile the runs for up to `seconds`. Return True if Ctrl-C canceled them; a second Ctrl-C propagates."""
    progress, deadline = ProgressDisplay(), time.monotonic() + seconds
    is_interrupted = is_canceled = False

    def interrupt(*_: object) -> None:
        nonlocal is_interrupted
        is_interrupted = True
        signal.signal(signal.SIGINT, signal.default_int_handler)

    previous_handler = signal.signal(signal.SIGINT, interrupt)
    try:
        # The loop repeats a failed step itself. A request that waited would block the other runs, and a cancel.
        with current_patience().suspended(), closing(reconcile_runs(site, runs, MAX_PARALLEL_RUNS)) as pauses:
            for _ in pauses:
                if is_interrupted and not is_canceled:
                    for run in runs:
                        run.cancel()
                    say("Canceling and cleaning up. Press Ctrl-C again to leave that to the next command.")
                    progress, is_canceled = ProgressDisplay(), True
                progress.show([run.raw for run in runs])
                if time.monotonic() > deadline:
                    break
    finally:
        signal.signal(signal.SIGINT, previous_handler)
        _warn_of_omissions(runs)
    return is_interrupted


def _warn_of_omissions(runs: Sequence[FileRecords]) -> None:
    for run in runs:
        while run.omissions:
            _, message = run.omissions.popitem()
            say(f"Warning: {title(run.raw)}: {message}.")


def _report_unfinished(runs: Sequence[FileRecords], arguments: BackendOptions) -> None:
    if runs:
        bank = arguments.bank
        if bank and os.path.isdir(bank):  # the commands may be run in another directory
            bank = str(Path(bank).absolute())
        flags = {"--bank": bank, **arguments.cloud_flags}
        options = [f"{flag}={value}" for flag, value in flags.items() if value]
        options += [f"--bucket-time={format_exact_time(at)}"] if (at := arguments.bucket_time) else []
        command_line = shlex.join([*(title(run.raw) for run in runs), *options])
        say("Some work is not finished, and may have temporary resources in the cloud.")
        say(f"To continue: cinderbank wait {command_line}")
        say(f"To clean up: cinderbank cancel {command_line}")
