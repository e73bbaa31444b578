"""The cluster backend: creates VolumeBackups and VolumeRestores for the operator, and follows their progress."""

import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from datetime import timedelta
from functools import cached_property

from cinderbank.api.view import BackupBank, VolumeBackup, raw_json, view_as
from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.cli import kube_context
from cinderbank.cli.backends.interface import Finish, ProjectVolumes, RunOrder
from cinderbank.cli.backends.options import BackendOptions, FollowOptions
from cinderbank.cli.backends.restarted_pods import wait_for_pods
from cinderbank.cli.cluster import print_labeled, suggest
from cinderbank.cli.exit_codes import FAILED, INTERRUPTED, OK, TRY_AGAIN
from cinderbank.cli.object_lookup import describe_catalog, find_objects, next_step_for, run_of
from cinderbank.cli.output.formats import print_json, say
from cinderbank.cli.output.sanitize import Verbatim
from cinderbank.cli.progress import ProgressDisplay, report_results
from cinderbank.client.advice import ObjectProblem, has_failed, has_succeeded, is_reserved, is_stalled
from cinderbank.client.cancellation import CancelRefusal, cancel, cancel_refusal
from cinderbank.client.catalog.operator_source import OperatorSource
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.dry_runs import RestoreCheck, check_with_operator
from cinderbank.client.policy.specs import policies_by_volume
from cinderbank.client.restore.losses import lost_properties
from cinderbank.client.restore.plan import COMMAND_ANNOTATION
from cinderbank.client.restore.planner import start_restores
from cinderbank.client.restore.volume_target import VolumePlan
from cinderbank.client.run_specs import with_team_defaults
from cinderbank.errors import CinderbankError, Forbidden, InvalidSpec
from cinderbank.facts import VolumeFacts
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Raw
from cinderbank.kube.paths import persistent_volume_path, pvc_path
from cinderbank.text import kube_yaml
from cinderbank.text.mappings import value_at

FIRST_STATUS_TIMEOUT_SECONDS = 900
"""Without --timeout, how long a command waits for the operator to write any status."""
IDLE_TIMEOUT_SECONDS = 24 * 3600
"""How long it then waits for a change. The operator fails a run without progress sooner (runs/wait_limits.py)."""


class OperatorBackend:
    """Implements `Backend`. It reads only what the command needs, because the user may have few permissions."""

    is_local = False

    def __init__(self, cluster: Cluster, arguments: BackendOptions) -> None:
        self.cluster, self._arguments = cluster, arguments
        self.namespace = cluster.namespace

    def for_bank(self, namespace: str, bank: str | None) -> OperatorBackend:
        return OperatorBackend(Cluster(self.cluster.api, namespace), replace(self._arguments, bank=bank))

    def suggest(self, *words: str) -> str:
        return suggest(replace(self._arguments, namespace=self.namespace), *words)

    @cached_property
    def _bank(self) -> Raw:
        return self.cluster.bank(self._arguments.bank or self._arguments.cluster_bank_of_credentials)

    @cached_property
    def source(self) -> OperatorSource:
        return OperatorSource(
            cluster=self.cluster,
            read_bank=lambda: self._bank,
            check=self.check,
            wanted=self._arguments.wanted_backups,
            syncs_catalog=self._arguments.syncs_catalog,
            needs_only_newest=self._arguments.needs_only_newest,
            is_without_bank=self._arguments.is_without_bank,
            show_catalog=lambda bank: say(describe_catalog(bank)),
        )

    def catalog_state(self) -> str:
        return describe_catalog(self.source.synced.bank)

    @property
    def bank_name(self) -> str:
        return BackupBank(self._bank).metadata.name

    @property
    def site(self) -> str:
        return BackupBank(self._bank).spec.site

    @cached_property
    def credentials(self) -> Raw:
        return dict(self._arguments.credentials or self.cluster.credentials(self._bank))

    def cloud(self) -> JobCloud:
        require_own_cloud(self.credentials)
        return self.cluster.cloud(self.credentials)

    def project(self) -> ProjectVolumes:
        cloud = self.cluster.cloud(self.credentials)
        # The SDK takes a second to load.
        from cinderbank.client.clouds import open_connection
        from cinderbank.openstack.cinder import OpenStackCinder
        from cinderbank.openstack.session import describe_connection

        with open_connection(cloud) as connection:
            volumes = OpenStackCinder(connection).volumes()
            if "clusterBank" in self.credentials:  # the operator refuses the volumes of other namespaces
                bound = filter(
                    None,
                    (value_at(it, "spec.volumeName") for it in self.cluster.api.list_all(pvc_path(self.namespace))),
                )
                own = {
                    value_at(self.cluster.api.get(persistent_volume_path(it)), "spec.csi.volumeHandle") for it in bound
                }
                volumes = [each for each in volumes if each.id in own]
            return ProjectVolumes(describe_connection(connection), volumes)

    def missing_pvcs(self, names: Sequence[str]) -> list[str]:
        with suppress(Forbidden):  # a backup does not need permission to read PVCs
            return [each for each in names if self.cluster.api.get(pvc_path(self.namespace, each)) is None]
        return []

    def policies_of(self, volumes: Sequence[VolumeFacts]) -> dict[str, list[str]]:
        return policies_by_volume(self.cluster.all(VOLUME_BACKUP_POLICY), self.cluster.all(VOLUME_BACKUP), volumes)

    def check(self, specs: Mapping[str, Raw]) -> dict[str, RestoreCheck]:
        return check_with_operator(self.cluster, {label: self._with_backup_project(it) for label, it in specs.items()})

    def _with_backup_project(self, spec: Raw) -> Raw:
        """Return the spec with the credentials of the VolumeBackup that it names, unless --credentials is given."""
        ref = view_as(VolumeRestoreSpec, spec).source.backup_ref
        if ref is None or self._arguments.credentials or not (backup := self.cluster.get(VOLUME_BACKUP, ref.name)):
            return spec
        credentials = dict(raw_json(VolumeBackup(backup).spec.cloud_credentials_ref))
        return with_team_defaults(spec | {"cloudCredentialsRef": credentials})

    def require_writable(self, spec: Raw) -> None:
        self.cluster.require_writable([spec])

    def prepare(self, kind: str) -> None:
        """Do nothing, because the operator tests the bank and cleans up."""

    def unfinished(self, spec: Raw) -> Raw | None:
        """Return None, because the operator resumes its runs without a command."""
        return None

    def start(self, orders: Sequence[RunOrder], finish: Finish | None = None) -> int:
        return start(self.cluster, [each.body for each in orders], self._arguments, finish)

    def start_backups(self, orders: Sequence[RunOrder], skipped: Mapping[str, ObjectProblem]) -> int:
        return _create_all(
            self.cluster, (self.cluster.create(it.body) for it in orders), self._arguments, None, skipped
        )

    def has_interrupted_runs(self) -> bool:
        return False

    def restore(self, plan: VolumePlan, finish: Finish | None) -> int:
        return _create_all(self.cluster, start_restores(self.cluster, plan.objects.values()), self._arguments, finish)

    def restores(self) -> list[Raw]:
        def is_into_this_cloud(raw: Raw) -> bool:
            return self.credentials.items() <= (value_at(raw, "spec.cloudCredentialsRef") or {}).items()

        return list(filter(is_into_this_cloud, self.cluster.all(VOLUME_RESTORE)))

    def run_restores(self, restores: Sequence[Raw]) -> list[Raw]:
        if not restores:
            return []
        try:
            runs = [raw if "name" in raw["metadata"] else self.cluster.create(raw) for raw in restores]
            return watch(self.cluster, runs, self._arguments, lambda raw: has_succeeded(raw) or is_stalled(raw))
        except KeyboardInterrupt, CinderbankError:
            say("The restores that have begun continue in the cluster. Repeat this command for the rest.")
            raise

    def release_restores(self, restores: Sequence[Raw]) -> None:
        marked = {title(raw): raw for raw in restores if COMMAND_ANNOTATION in raw["metadata"].get("annotations", {})}
        for raw in marked.values():
            change = {"metadata": {"uid": raw["metadata"]["uid"], "annotations": {COMMAND_ANNOTATION: None}}}
            try:
                self.cluster.api.merge_patch(self.cluster.path(raw), change)
            except CinderbankError as error:
                say(f"Warning: a repeat of this command will keep the backup of {title(raw)}: {error.message}.")

    def wait(self, names: Sequence[str]) -> int:
        return follow(self.cluster, find_runs(self.cluster, names), self._arguments, has_failed)

    def cancel(self, names: Sequence[str]) -> int:
        kube_context.announce()
        code = OK
        for raw in find_runs(self.cluster, names):
            is_dry = self._arguments.dry_run
            refusal = cancel_refusal(raw) if is_dry else cancel(self.cluster, raw)
            if outcome := run_of(raw).status.outcome:
                say(f"{title(raw)} is already {outcome.phase}")
            elif refusal is CancelRefusal.ROLLING_BACK:
                undo = suggest(self._arguments, "rollback", "--undo", title(raw))
                say(f"{title(raw)} cannot be canceled any more, as Pods may use the new volumes. {undo} reverts it.")
                code = FAILED
            else:
                say(f"{title(raw)} {'would be' if is_dry else 'is being'} canceled")
        return code


def require_own_cloud(credentials: Raw) -> None:
    """Raise InvalidSpec for the credentials of a ClusterBackupBank, with which the operator refuses servers."""
    if name := credentials.get("clusterBank"):
        raise InvalidSpec(
            f"bank/{name} belongs to the cluster, and protects only PVCs. Select PVCs instead of --server, or create a"
            " bank with your own credentials (docs/teams.md)",
            reason="NotAllowedForTeams",
        )


def find_runs(cluster: Cluster, names: Sequence[str]) -> list[Raw]:
    """Return the VolumeBackups and VolumeRestores with these names. Raises SourceGone, InvalidSpec."""
    found = find_objects(cluster, names)
    for raw in found:
        if raw["kind"] not in (VOLUME_BACKUP, VOLUME_RESTORE):
            raise InvalidSpec(f"{title(raw)} is neither a backup nor a restore")
    return found


def start(
    cluster: Cluster,
    bodies: Iterable[Raw],
    arguments: FollowOptions,
    finish: Finish | None = None,
    skipped: Mapping[str, ObjectProblem] | None = None,
) -> int:
    if arguments.dry_run:
        return _print_dry_run(list(bodies), arguments)
    return _create_all(cluster, map(cluster.create, bodies), arguments, finish, skipped)


def _create_all(
    cluster: Cluster,
    creating: Iterator[Raw],
    arguments: FollowOptions,
    finish: Finish | None,
    skipped: Mapping[str, ObjectProblem] | None = None,
) -> int:
    created: list[Raw] = []
    try:
        created.extend(creating)
    except BaseException:
        if created:
            say(f"Only these were created, and they continue: {' '.join(map(title, created))}")
        raise
    if arguments.wait or arguments.timeout or finish:
        return follow(cluster, created, arguments, is_stalled, finish, skipped=skipped)
    if arguments.output == "json":
        problems = [{"name": name, **asdict(problem)} for name, problem in (skipped or {}).items()]
        print_json({"items": created, **({"problems": problems} if problems else {})})
    else:
        print(*map(title, created), sep="\n", flush=True)
    _print_wait_hint(created, arguments)
    return OK


def _print_dry_run(bodies: Sequence[Raw], arguments: FollowOptions) -> int:
    if arguments.output == "json":
        print_json({"items": bodies})
    else:
        print(Verbatim(kube_yaml.dump(*bodies)), end="")
    say("Nothing was created.")
    return OK


def _poll_states(
    cluster: Cluster, objects: list[Raw], arguments: FollowOptions, began: float | None = None
) -> Iterator[list[Raw]]:
    """Poll the objects, show their progress and yield them, until the command `has_waited_enough`."""
    progress = ProgressDisplay()
    began = time.monotonic() if began is None else began
    changed_at = time.monotonic()
    for current in cluster.follow(objects):
        progress.show(current)
        yield current
        if current != objects:
            objects, changed_at = current, time.monotonic()
        if has_waited_enough(current, arguments, began, changed_at):
            return


def has_waited_enough(objects: Iterable[Raw], arguments: FollowOptions, began: float, changed_at: float) -> bool:
    """Return True once --timeout has passed. Without that option, return True and say why if the operator or the API
    server has been silent for too long. Both times are monotonic."""
    if arguments.timeout:
        return time.monotonic() - began > arguments.timeout
    # The API server gives each object a default status, which says nothing about the operator.
    is_seen = any(raw.get("status", {}).get("observedGeneration", 0) > 0 for raw in objects)
    limit = IDLE_TIMEOUT_SECONDS if is_seen else FIRST_STATUS_TIMEOUT_SECONDS
    if time.monotonic() - changed_at <= limit:
        return False
    doctor = suggest(arguments, "doctor")
    say(f"Nothing has changed for {timedelta(seconds=limit)}, so this command exits. {doctor} checks the operator.")
    return True


def watch(
    cluster: Cluster,
    objects: list[Raw],
    arguments: FollowOptions,
    is_done: Callable[[Raw], bool],
    began: float | None = None,
) -> list[Raw]:
    for current in _poll_states(cluster, objects, arguments, began):
        if all(map(is_done, current)):
            break
    return current


def follow(
    cluster: Cluster,
    objects: list[Raw],
    arguments: FollowOptions,
    gives_up: Callable[[Raw], bool],
    finish: Finish | None = None,
    all_give_up: Callable[[Sequence[Raw]], bool] = lambda _: False,
    skipped: Mapping[str, ObjectProblem] | None = None,
) -> int:
    """Show the progress until each run succeeds or matches `gives_up`. Print the results; return the exit code."""
    running, began = objects, time.monotonic()
    try:
        for current in _poll_states(cluster, objects, arguments):
            objects = current
            running = [] if all_give_up(objects) else [it for it in objects if not (has_succeeded(it) or gives_up(it))]
            if not running:
                break
    except KeyboardInterrupt:
        say("")
        _print_wait_hint(objects, arguments)
        if finish:
            finish(objects)
        return INTERRUPTED
    losses = lost_properties(objects, is_accepted=arguments.allow_incomplete)
    code = report_results(objects, arguments.output, {**(skipped or {}), **losses})
    print_labeled(
        (("Next:", next_step_for(raw, arguments)) for raw in objects if gives_up(raw) or is_reserved(raw)), sys.stderr
    )
    if running:
        _print_wait_hint(running, arguments)
    if finish:
        code = finish(objects) or code
    elif code == OK:
        code = wait_for_pods(cluster, objects, arguments, began)
    if running:
        return TRY_AGAIN
    return code or (FAILED if losses else OK)


def _print_wait_hint(objects: Sequence[Raw], arguments: FollowOptions) -> None:
    say(f"The work continues in the cluster. {suggest(arguments, 'wait', *map(title, objects))} shows its progress.")
