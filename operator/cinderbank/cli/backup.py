"""The command `cinderbank backup`."""

import secrets
import sys
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from typing import Self

from cinderbank.cli import kube_context
from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.interface import Backend, ProjectVolumes, RunOrder
from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.backends.select import ALLOW_INCOMPLETE, RUN_OPTIONS, choose_backend, open_backend, request_of
from cinderbank.cli.command import CONFIRMATION, Option, list_option, options, pair_option
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.left_out_hooks import report_left_out_hooks
from cinderbank.cli.option_types import Pairs, first_given
from cinderbank.cli.output.formats import Row, print_json, say
from cinderbank.cli.restore.confirm import print_plan
from cinderbank.cli.volume_lookup import VolumeLookup, find_volumes, project_if_reachable
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.cluster import new_object
from cinderbank.client.exclusion import Exclusion
from cinderbank.client.policy.left_out_hooks import find_left_out_hooks
from cinderbank.client.pvc.lookup import select_by_labels, unbound_pvcs
from cinderbank.client.restore.plan import PlanTable
from cinderbank.client.run_specs import UserBackupRequest, backup_spec, backup_specs
from cinderbank.errors import CinderbankError, InvalidSpec, SourceGone, Unavailable, format_names
from cinderbank.facts import GIB, VolumeFacts
from cinderbank.kube.objects import VOLUME_BACKUP, Raw
from cinderbank.lineage import BATCH_TAG, RUN_SIZE_TAG, SCHEDULED_TAG, root_disk_id
from cinderbank.policy.volume_selection import Pattern, select_volumes
from cinderbank.text.mappings import deep_merge, value_at

MAX_BACKUP_TAGS = 32


@dataclass(frozen=True, slots=True)
class _Sources:
    lookup: VolumeLookup
    of_servers: dict[str, Raw] = field(default_factory=dict)
    """See `ServerPlan.backups`."""
    skipped: dict[str, ObjectProblem] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class BackupOptions(BackendOptions):
    volumes: list[str]
    pvc: list[str]
    selector: str | None
    server: list[str]
    root_disk: bool
    no_root_disk: bool
    skip_ephemeral_disks: bool
    all_volumes: bool
    exclude: list[str]
    tag: Pairs
    description: str | None
    full: bool
    set: Pairs

    @property
    def has_names(self) -> bool:
        return bool(self.volumes or self.pvc or self.selector)

    @property
    def root_disk_choice(self) -> bool | None:
        if self.no_root_disk:
            return False
        return self.root_disk or None

    @property
    def kubernetes_flags(self) -> dict[str, object]:
        return {"--pvc": self.pvc, **super().kubernetes_flags}

    @property
    def selects_pvcs(self) -> bool:
        return bool(self.selector)

    @property
    def set_identity(self) -> list[object]:
        """Local run records store these, so their order must not change."""
        return [self.server, self.tag, self.description, self.full, self.set]

    @property
    def covers_project(self) -> bool:
        return self.all_volumes

    def checked(self) -> Self:
        if self.all_volumes and self.has_names:
            raise InvalidSpec("specify --all-volumes or names, not both")
        if self.exclude and not (self.all_volumes or self.server):
            raise InvalidSpec("--exclude needs --all-volumes or --server")
        server_flags = {
            "--root-disk": self.root_disk,
            "--no-root-disk": self.no_root_disk,
            "--skip-ephemeral-disks": self.skip_ephemeral_disks,
        }
        if (flag := first_given(server_flags)) and not self.server:
            raise InvalidSpec(f"{flag} needs --server")
        return choose_backend(self)


@options(
    BackupOptions,
    Option("volumes", nargs="*", metavar="VOLUME", help="name or ID of a Cinder volume"),
    list_option("--pvc", "back up the volume of this PersistentVolumeClaim (PVC)"),
    Option("-l", "--selector", metavar="LABELS", help="back up the bound PVCs with these labels, such as app=db"),
    list_option(
        "--server",
        "back up all volumes of the Nova server with this name or ID together, or of each that matches a"
        " pattern such as 'web-*'",
    ),
    [
        Option(
            "--root-disk",
            action="store_true",
            help="with --server: also back up a root disk that is not a volume; some clouds suspend the guest for that",
        ),
        Option("--no-root-disk", action="store_true", help="leave such a root disk out, instead of exiting with 1"),
    ],
    Option(
        "--skip-ephemeral-disks",
        action="store_true",
        help="with --server: accept that ephemeral disks are not backed up, instead of exiting with 1",
    ),
    Option(
        "--all-volumes",
        action="store_true",
        help="back up every volume of the project; with --server, each that is not in the set of a server",
    ),
    list_option(
        "--exclude",
        "with --all-volumes or --server: skip the volumes or servers with this ID, name or pattern, such as 'scratch-*'",
        "VOLUME",
    ),
    pair_option("--tag", "NAME=VALUE", "store this tag with the backups"),
    Option("--description", metavar="TEXT", help="store this text with the backups"),
    Option("--full", action="store_true", help="create a full backup instead of an incremental one"),
    ALLOW_INCOMPLETE,
    CONFIRMATION,
    *RUN_OPTIONS,
)
def backup(arguments: BackupOptions) -> int:
    """Back up volumes, PVCs or servers, even while they are in use.

    The command creates one VolumeBackup for each volume. Backups are incremental by
    default. If a name is not found, no backup starts. Without Kubernetes, a missing
    server fails the command, but the other servers are backed up.

    Examples:
      cinderbank backup db logs --wait
      cinderbank backup --pvc data-postgres-0 --tag before=upgrade
      cinderbank backup --all-volumes --bank bank.yaml --os-cloud paris
      cinderbank backup --all-volumes --server '*' --root-disk --bank bank.yaml
    """
    with open_backend(arguments) as backend:
        unusable: dict[str, ObjectProblem] = {}
        if arguments.selector is not None:
            selected, unusable = _selected_pvcs(backend, arguments.selector)
            arguments = replace(arguments, pvc=[*arguments.pvc, *selected])
        request, bank, credentials = request_of(UserBackupRequest, arguments), backend.bank_name, backend.credentials
        specs = backup_specs(request, bank, credentials)
        if not (arguments.has_names or arguments.all_volumes or arguments.server):
            raise InvalidSpec("name what to back up, or use --all-volumes; `cinderbank backup --help` has examples")
        backend.require_writable(backup_spec(request, {}, bank, credentials))
        sources = _find_sources(backend, arguments)
        lookup = sources.lookup
        for label, fields in sources.of_servers.items():
            specs[label] = fields | backup_spec(request, fields["source"], bank, credentials)
        if arguments.all_volumes:
            specs |= {key: backup_spec(request, {"volumeID": key}, bank, credentials) for key in lookup.volumes}
        skipped = sources.skipped | unusable | _report_left_out_hooks(backend, specs, lookup)
        problems = {label: it for label, it in lookup.problems.items() if not _is_resumable(backend, specs[label])}
        has_work = specs or backend.has_interrupted_runs()
        if arguments.dry_run or problems or not has_work:
            return _print_plan(specs, lookup, problems | skipped, arguments)
        kube_context.announce()
        if lookup.project:
            say(f"Cloud: {lookup.project.location}")
        backend.prepare(VOLUME_BACKUP)
        # The batch makes these backups one run. A local backup has none, because its spec identifies it when it resumes.
        members = [label for label, spec in specs.items() if "set" not in spec and len(arguments.tag) < MAX_BACKUP_TAGS]
        batch = {
            "metadata": {"annotations": {RUN_SIZE_TAG: str(len(members))}},
            "spec": {"tags": {BATCH_TAG: secrets.token_hex(8)}},
        }
        orders = []
        for label, spec in specs.items():
            name = lookup.volumes[label].name if label in lookup.volumes else ""
            body = new_object(VOLUME_BACKUP, (arguments.all_volumes and name) or label, spec, name)
            if backend.is_local and _is_at_terminal():
                # Not in the spec, so that cron can resume this backup, and a person can resume one of cron.
                body = deep_merge(body, {"metadata": {"annotations": {SCHEDULED_TAG: "false"}}})
            is_batch = len(members) > 1 and label in members and not backend.is_local
            orders.append(RunOrder(spec, deep_merge(batch, body) if is_batch else body))
        return backend.start_backups(orders, skipped) or (FAILED if skipped else OK)


def _is_at_terminal() -> bool:
    """Return True if a person has started the command. Neither cron nor a systemd timer gives it a terminal."""
    return sys.stdin.isatty() or sys.stderr.isatty()


def _find_sources(backend: Backend, arguments: BackupOptions) -> _Sources:
    if not arguments.server:
        return _Sources(_look_up_sources(backend, arguments))
    return _plan_project(backend, arguments) if arguments.all_volumes else _plan_servers(backend, arguments)


def _plan_project(backend: Backend, arguments: BackupOptions) -> _Sources:
    """Divide the project into the sets of servers and single volumes. Raises InvalidSpec if it has neither."""
    from cinderbank.cli.server_backups import plan_project  # its SDK takes a second to load

    cloud = backend.cloud()  # first, because it refuses the credentials of a ClusterBackupBank
    project = backend.project()
    plan = plan_project(
        arguments.server,
        cloud,
        project.volumes,
        Exclusion(arguments.exclude),
        root_disk=arguments.root_disk_choice,
        skips_ephemeral=arguments.skip_ephemeral_disks,
        needs_named=not backend.is_local,
    )
    if not (plan.backups or plan.singles or plan.errors or backend.has_interrupted_runs()):
        raise InvalidSpec(f"there is no volume and no server to back up in {project.location}")
    lookup = VolumeLookup(project, {each.id: each for each in plan.singles}, {})
    skipped = _report_skipped(plan.errors, "gets no set, so any volumes that it has are backed up singly")
    return _Sources(lookup, plan.backups, skipped | _report_omissions(plan.omissions))


def _plan_servers(backend: Backend, arguments: BackupOptions) -> _Sources:
    """Plan the sets of the servers, and look up the other names. Raise if a mistake leaves nothing to do."""
    from cinderbank.cli.server_backups import plan_servers  # its SDK takes a second to load

    plan = plan_servers(
        arguments.server,
        backend.cloud(),
        root_disk=arguments.root_disk_choice,
        skips_ephemeral=arguments.skip_ephemeral_disks,
        needs_named=not backend.is_local,
        excluded=arguments.exclude,
    )
    is_cell_down = any(isinstance(each, Unavailable) for each in plan.errors.values())
    if not (plan.backups or is_cell_down or arguments.volumes or arguments.pvc or backend.has_interrupted_runs()):
        no_disk = InvalidSpec("these servers have no Cinder volume, so --no-root-disk leaves nothing to back up")
        raise next(iter(plan.errors.values()), no_disk)
    skipped = _report_skipped(plan.errors, "is not backed up")
    return _Sources(_look_up_sources(backend, arguments), plan.backups, skipped | _report_omissions(plan.omissions))


def _report_skipped(errors: Mapping[str, CinderbankError], consequence: str) -> dict[str, ObjectProblem]:
    """Warn of each skipped server now, and return the problems for the report at the end."""
    problems = {}
    for name, error in errors.items():
        say(f"Warning: server {name} {consequence}: {error.message}.")
        if isinstance(error, Unavailable):
            action = "Run the command again when Nova works."
        else:
            action = "Correct the server or --server, and run the command again."
        problems[f"server/{name}"] = ObjectProblem(error.reason, error.message, "", action)
    return problems


def _report_omissions(omissions: dict[str, ObjectProblem]) -> dict[str, ObjectProblem]:
    for problem in omissions.values():
        say(f"Warning: {problem.message}.")
    return omissions


def _report_left_out_hooks(
    backend: Backend, specs: Mapping[str, Raw], lookup: VolumeLookup
) -> dict[str, ObjectProblem]:
    if not isinstance(backend, OperatorBackend):
        return {}  # policies exist only in a cluster
    possible = {label: spec for label, spec in specs.items() if label not in lookup.problems}
    found = find_left_out_hooks(backend.cluster, possible, lookup.volumes)
    return report_left_out_hooks(found.values(), backend.suggest)


def _look_up_sources(backend: Backend, arguments: BackupOptions) -> VolumeLookup:
    """Look up the volumes and PVCs to back up. The results are keyed by the labels of their specs."""
    if arguments.all_volumes:
        project = backend.project()
        return VolumeLookup(project, _select_all_volumes(project, arguments.exclude), {})
    if any(path.removeprefix("spec.").startswith(("source", "backupID", "cloudCred")) for path, _ in arguments.set):
        return VolumeLookup(None, {}, {})  # with --set, the names may be only labels, or belong to another project
    if arguments.volumes:
        lookup = find_volumes(backend, "backup", arguments.volumes)
    else:
        lookup = VolumeLookup(project_if_reachable(backend) if arguments.dry_run else None, {}, {})
    for name in backend.missing_pvcs(arguments.pvc):
        text = f"namespace {backend.namespace} has no PersistentVolumeClaim {name!r}"
        lookup.problems[f"claim/{name}"] = ObjectProblem("ClaimNotFound", text, "", "`kubectl get pvc` lists the PVCs.")
    return lookup


def _select_all_volumes(project: ProjectVolumes, excluded: list[str]) -> dict[str, VolumeFacts]:
    exclusion = Pattern(frozenset(each.lower() for each in excluded), tuple(excluded))
    found = select_volumes(project.volumes, Pattern(names=("*",)), exclusion).volumes
    if not found:
        raise InvalidSpec(f"there is no volume to back up in {project.location}")
    return {each.id: each for each in found}


def _is_resumable(backend: Backend, spec: Raw) -> bool:
    """Return True if an interrupted backup has this spec. It resumes with its snapshot even if the name is gone."""
    with suppress(InvalidSpec):  # there is no bank yet
        return backend.unfinished(spec) is not None
    return False


def _print_plan(
    specs: Mapping[str, Raw], lookup: VolumeLookup, problems: Mapping[str, ObjectProblem], arguments: BackupOptions
) -> int:
    rows = [_plan_row(label, lookup.volumes.get(label), spec) for label, spec in specs.items() if label not in problems]
    clouds = [lookup.project.location] if lookup.project else []
    print_plan(PlanTable(_plan_columns(rows), rows if arguments.dry_run else [], [], problems, clouds), arguments)
    if not arguments.dry_run:
        say("Nothing was backed up.")
        if arguments.output == "json":
            print_json({"items": [], "problems": [{"name": label, **asdict(it)} for label, it in problems.items()]})
    return FAILED if problems else OK


def _plan_columns(rows: list[Row]) -> str:
    """Return the columns. Only the operator looks up the volume of a PVC."""
    are_pvcs = [bool(row.get("claim")) for row in rows]
    if all(are_pvcs):
        return "claim"
    return "claim volume volumeID sizeBytes" if any(are_pvcs) else "volume volumeID sizeBytes"


def _plan_row(label: str, volume: VolumeFacts | None, spec: Raw) -> Row:
    if volume is None:
        source = spec["source"] if "server" in spec or "rootDiskOf" in spec["source"] else {}
        volume_id = root_disk_id(source["rootDiskOf"]) if "rootDiskOf" in source else source.get("volumeID")
        pvc = value_at(spec, "source.persistentVolumeClaim.name")
        return {"volume": label, "volumeID": volume_id, "sizeBytes": None, "claim": pvc}
    return {"volume": volume.name, "volumeID": volume.id, "sizeBytes": volume.size_gib * GIB, "claim": None}


def _selected_pvcs(backend: Backend, labels: str) -> tuple[list[str], dict[str, ObjectProblem]]:
    """Return the bound PVCs with these labels, and the problems of others that may have data. The backup of an unbound
    PVC would keep the run incomplete, so that a restore of one run skips it."""
    if not labels:
        raise InvalidSpec("--selector is empty; give labels such as app=db")
    if not isinstance(backend, OperatorBackend):
        raise InvalidSpec("--selector needs a cluster to find the PVCs; without one, name the volumes")
    names = select_by_labels(backend.cluster, labels).names
    unbound = unbound_pvcs(backend.cluster, labels)
    bound = [name for name in names if name not in unbound]
    if not bound:
        message = f"no PVC with the labels {labels!r} is bound: {format_names(names)}; `kubectl describe pvc` shows why"
        raise SourceGone(message, reason="ClaimNotBound")
    problems = {}
    for name, volume in unbound.items():
        if volume:
            message = f"PVC {name} is not backed up: it names PersistentVolume {volume}, but is not bound to it"
            problems[f"claim/{name}"] = explain_reason("ClaimNotBound", message)
        else:
            message = f"PVC {name} is not backed up: it has no volume yet"
        say(f"Warning: {message}.")
    return bound, problems
