"""The command `cinderbank restore`."""

import dataclasses
import sys
from collections.abc import Iterable

from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.interface import Backend, Finish
from cinderbank.cli.backends.select import RUN_OPTIONS, open_backend, request_of
from cinderbank.cli.cluster import cluster_of, print_labeled
from cinderbank.cli.command import CONFIRMATION, Option, list_option, not_empty, options
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.outages import run_through_outages
from cinderbank.cli.output.formats import say
from cinderbank.cli.restore.confirm import print_reminders, review_plan
from cinderbank.cli.restore.granting import grant_before_planning
from cinderbank.cli.restore.options import RestoreOptions
from cinderbank.cli.restore.reserve import reserve
from cinderbank.cli.restore.shared_options import BACKUP_OPTIONS, MAPPING_OPTIONS, VOLUME_OPTIONS, mapping_option
from cinderbank.cli.time_options import BUCKET_TIME
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.all_namespaces import default_cluster_bank
from cinderbank.client.restore.planner import make_plan
from cinderbank.client.restore.requests import AllVolumesRequest, ServerRequest
from cinderbank.client.restore.volume_target import VolumeTarget
from cinderbank.client.run_specs import UserRestoreRequest, restore_specs
from cinderbank.client.server.named_target import choose_named_sets, has_peer_outside, target_of_sets
from cinderbank.client.server.selection import has_wildcard, patterns_among
from cinderbank.errors import CinderbankError
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import VOLUME_RESTORE

_OVERRIDE = "with --server: use this instead of the original"
SERVER_OPTIONS = (
    Option(
        "--allow-incomplete",
        action="store_true",
        help="accept a catalog that could not be synced, backups that are hidden or were deleted before --bucket-time, missing"
        " properties, and a created server that lacks some of its settings; with --server, also use the newest set, even if"
        " volumes are missing",
    ),
    Option("--create-server", action="store_true", help="with --server: also create the server"),
    [
        Option(
            "--start-stopped",
            action="store_true",
            help="with a pattern: also create the servers that were not running, which starts them",
        ),
        Option("--skip-stopped", action="store_true", help="with a pattern: restore only the volumes of such servers"),
    ],
    Option(
        "--skip-outdated",
        action="store_true",
        help="with a pattern: restore only the volumes of servers whose backups ended earlier than the others",
    ),
    Option("--flavor", metavar="NAME", help=f"{_OVERRIDE} flavor"),
    Option("--image", metavar="NAME", help=f"{_OVERRIDE} image"),
    Option("--key-name", metavar="NAME", help=f"{_OVERRIDE} key pair; '' for none"),
    Option("--network", action="append", metavar="NAME", help=f"{_OVERRIDE} networks; '' for none; can be repeated"),
    Option("--security-group", action="append", metavar="NAME", help=f"{_OVERRIDE} security groups; can be repeated"),
    mapping_option("flavor", "a server's flavor"),
    mapping_option("network", "a server's network"),
    mapping_option("security-group", "a server's security group"),
)
PVC_OPTIONS = (
    [
        Option(
            "--all-pvcs",
            action="store_true",
            help="restore the volume of every PVC in the bank, and reserve it for that PVC (docs/disaster-recovery.md)",
        ),
        Option(
            "--reserve",
            action="store_true",
            help="with --pvc: reserve the volume for the PVC, but do not create the PVC",
        ),
    ],
    Option(
        "--same-run",
        action="store_true",
        help="use the newest complete run of each policy, if it is at most two runs back and within the objective",
    ),
    Option(
        "--mixed-runs",
        action="store_true",
        help="use the newest backup of each volume, even from different runs; overrides --same-run",
    ),
    Option(
        "-A",
        "--all-namespaces",
        action="store_true",
        help="with --all-pvcs: restore every namespace, each from its own BackupBank",
    ),
    Option(
        "--skip-retired",
        action="store_true",
        help="with --all-pvcs: leave out the PVCs that later complete runs of their policy lack",
    ),
    *MAPPING_OPTIONS,
)


@options(
    RestoreOptions,
    Option(
        "volumes",
        nargs="*",
        metavar="VOLUME",
        help="name or ID of the backed-up volume, or a specific backup as its ID, backup/NAME or point/NAME",
    ),
    list_option("--pvc", "restore this PersistentVolumeClaim (PVC) under the same name", "[NAMESPACE/]NAME"),
    list_option(
        "--server", "restore all volumes of the servers with this name, ID or pattern, and wait (docs/servers.md)"
    ),
    Option("--all-volumes", action="store_true", help="restore every volume of one site in the bank's catalog"),
    *BACKUP_OPTIONS,
    Option("--to-pvc", type=not_empty, metavar="NAME", help="bind the new volume to this PVC"),
    *VOLUME_OPTIONS,
    BUCKET_TIME,
    *PVC_OPTIONS,
    Option(
        "--cluster-bank",
        metavar="NAME",
        help="with --all-namespaces: restore from this ClusterBackupBank, and create the missing namespaces (default:"
        " the only one)",
    ),
    list_option("--exclude-namespace", "with a ClusterBackupBank: do not restore this namespace"),
    *SERVER_OPTIONS,
    CONFIRMATION,
    *RUN_OPTIONS,
)
def restore(arguments: RestoreOptions) -> int:
    """Restore backups as new volumes or PVCs, at any site that can read the bank.

    The command shows a plan and asks for confirmation. It never overwrites an
    existing volume. To restore existing PVCs in place, use `cinderbank rollback`.

    Examples:
      cinderbank restore db --as-of "yesterday 18:00" --name db-old --wait
      cinderbank restore --pvc data --to-pvc data-copy --wait
      cinderbank restore --all-volumes --site paris-1 --dry-run
      cinderbank restore --server '*' --all-volumes --create-server
      cinderbank restore --all-pvcs --all-namespaces --same-run --wait
    """
    if arguments.is_local:
        return _restore_volumes(arguments)
    cluster = cluster_of(arguments)
    if arguments.all_pvcs or arguments.reserve:
        return run_through_outages([cluster], arguments, lambda: _restore_in_cluster(cluster, arguments))
    return _restore_in_cluster(cluster, arguments)


def _restore_in_cluster(cluster: Cluster, arguments: RestoreOptions) -> int:
    if arguments.all_namespaces:
        name = _cluster_bank_of(cluster, arguments)
        arguments.check_cluster_bank(name)
        if name:
            from cinderbank.cli.restore.all_namespaces import restore_cluster  # only this mode needs the S3 client

            return restore_cluster(cluster, name, arguments)
    elif (code := grant_before_planning(cluster, arguments, means_all=arguments.means_all)) is not None:
        return code
    if arguments.all_pvcs or arguments.reserve:
        return reserve(OperatorBackend(cluster, arguments), arguments)
    return _restore_volumes(arguments)


def _cluster_bank_of(cluster: Cluster, arguments: RestoreOptions) -> str | None:
    """Return the ClusterBackupBank whose namespaces are all restored, if any. Raises InvalidSpec."""
    if arguments.is_without_bank and arguments.bank:  # only the namespaces that exist can have standby volumes
        return None
    return arguments.cluster_bank or default_cluster_bank(cluster, arguments.bank)


def _restore_volumes(arguments: RestoreOptions) -> int:
    kind = ServerRequest if arguments.server else AllVolumesRequest if arguments.all_volumes else UserRestoreRequest
    request = request_of(kind, arguments)
    with open_backend(arguments) as backend:
        # This refuses an invalid name or --set before anything is prepared.
        restore_specs(request, backend.bank_name, backend.credentials, backend.namespace)
        if not arguments.dry_run:
            backend.prepare(VOLUME_RESTORE)
        if isinstance(request, ServerRequest):
            return _restore_servers(backend, request, arguments)
        if isinstance(request, AllVolumesRequest):
            return _plan_and_run(backend, VolumeTarget.of_site(backend, request, _warn), arguments)
        return _plan_and_run(backend, VolumeTarget.of_names(backend, request), arguments)


def _warn(warnings: Iterable[RunWarning]) -> None:
    print_labeled((("Warning:", each.message) for each in warnings), sys.stderr)


def _restore_servers(backend: Backend, request: ServerRequest, arguments: RestoreOptions) -> int:
    # Their SDK takes a second to load.
    from cinderbank.cli.restore.project import restore_project
    from cinderbank.cli.servers import ServerRestore

    backups = backend.source.all_backups()
    patterns = patterns_among(request.server, backups)
    for name in request.server:
        if has_wildcard(name) and name not in patterns:
            say(f"Warning: a server is named {name!r}, so that is not used as a pattern.")
    try:
        if patterns or request.all_volumes:
            return restore_project(backend, request, arguments)
        sets = choose_named_sets(request, backups)
        if has_peer_outside(sets):
            return restore_project(backend, request, arguments, is_all_or_nothing=True)
        servers = ServerRestore(request, sets, backend.cloud)
    except CinderbankError:
        _warn(backend.source.gaps())
        raise
    return _plan_and_run(backend, target_of_sets(backend, request, servers.sets), arguments, servers.finish)


def _plan_and_run(
    backend: Backend, target: VolumeTarget, arguments: RestoreOptions, finish: Finish | None = None
) -> int:
    """Confirm and start the plan, and return the exit code. Interrupted restores resume even if the user declines."""
    plan = make_plan(backend, target)
    code = FAILED if plan.problems else OK
    if plan.restores and (stop_code := review_plan(plan, arguments)) is not None:
        plan, code = dataclasses.replace(plan, objects={}), stop_code
    if not (plan.objects or plan.begun):
        return code
    # If only a part of a set continues, there is no server to create.
    code = backend.restore(plan, finish if code == OK else None) or code
    print_reminders(plan)
    return code
