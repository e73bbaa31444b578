"""The command `cinderbank restore`."""

from __future__ import annotations

import argparse
import dataclasses
import sys
from collections.abc import Iterable

from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.interface import Backend, Finish
from cinderbank.cli.backends.select import (
    RUN_OPTIONS,
    is_local,
    open_backend,
    refuse_bucket_time_in_cluster,
    refuse_ceph_in_cluster,
    request_of,
)
from cinderbank.cli.cluster import cluster_of, print_labeled
from cinderbank.cli.command import CONFIRMATION, SITE_NAME, Option, int_arg, list_option, options, pair_option
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.output.formats import say
from cinderbank.cli.restore.confirm import print_reminders, review_plan
from cinderbank.cli.restore.granting import grant_before_planning
from cinderbank.cli.restore.in_place import roll_back, undo_rollback
from cinderbank.cli.restore.pvc_options import (
    NEED_CLUSTER,
    PVC_OPTIONS,
    check_mappings,
    check_pvc_options,
    label_of,
    mapping_option,
    used_flags,
)
from cinderbank.cli.restore.reserve import reserve
from cinderbank.cli.time_options import AS_OF_HELP, BUCKET_TIME, read_as_of
from cinderbank.client.pvc.all_namespaces import default_cluster_bank
from cinderbank.client.restore.plan import RestorePlan
from cinderbank.client.restore.plan_volumes import plan_all, plan_named
from cinderbank.client.restore.requests import AllVolumesRequest, ServerRequest
from cinderbank.client.restore.server_selection import has_wildcard, patterns_among
from cinderbank.client.restore.servers import members_of
from cinderbank.client.run_specs import STANDBY_MODES, UserRestoreRequest, restore_specs
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import VOLUME_RESTORE


class _AsOfAction(argparse.Action):
    def __call__(
        self, parser: object, namespace: argparse.Namespace, values: object, option_string: object = None
    ) -> None:
        try:
            namespace.as_of = read_as_of(str(values))
        except InvalidSpec as error:
            raise argparse.ArgumentError(self, error.message) from None
        namespace.as_of_text = values


_MODE_HANDLERS = {"--replace": roll_back, "--undo": undo_rollback, "--all-pvcs": reserve, "--reserve": reserve}
_OVERRIDE = "with --server: use this instead of the original"
SERVER_OPTIONS = (
    Option(
        "--allow-incomplete", action="store_true", help="with --server: use the newest set, even if volumes are missing"
    ),
    Option("--create-server", action="store_true", help="with --server: also create the server"),
    Option("--flavor", metavar="NAME", help=f"{_OVERRIDE} flavor"),
    Option("--image", metavar="NAME", help=f"{_OVERRIDE} image"),
    Option("--key-name", metavar="NAME", help=f"{_OVERRIDE} key pair; '' for none"),
    Option("--network", action="append", metavar="NAME", help=f"{_OVERRIDE} networks; '' for none; can be repeated"),
    Option("--security-group", action="append", metavar="NAME", help=f"{_OVERRIDE} security groups; can be repeated"),
    mapping_option("flavor", "a server's flavor"),
    mapping_option("network", "a server's network"),
    mapping_option("security-group", "a server's security group"),
)
BACKUP_OPTIONS = (
    Option("--as-of", action=_AsOfAction, metavar="TIME", help=AS_OF_HELP),
    Option("--site", type=SITE_NAME, help="use only backups that this site wrote"),
    pair_option("--tag", "NAME=VALUE", "use only backups with this tag"),
)
VOLUME_OPTIONS = (
    Option("--name", help="name of the new volume (default: the original name)"),
    Option("--volume-type", was="--type", help="volume type of the new volumes"),
    Option("--availability-zone", was="--zone", help="availability zone of the new volumes"),
    Option("--size-gib", type=int_arg(1, 1 << 24), metavar="GIB", help="size of the new volumes"),
    Option(
        "--standby",
        choices=tuple(STANDBY_MODES),
        help="auto takes standby volumes (default), never leaves them alone, as-is takes them without the bank",
    ),
    Option("--delta", action="store_true", help="clone the old volume, and download only what differs (docs/delta.md)"),
    Option("--delta-from", metavar="VOLUME", help="like --delta, but clone the volume with this name or ID"),
)


@options(
    Option(
        "volumes",
        nargs="*",
        metavar="VOLUME",
        help="name or ID of the backed-up volume, or a specific backup as its ID, backup/NAME or point/NAME",
    ),
    list_option(
        "--pvc", "restore this PersistentVolumeClaim (PVC) under the same name", "[NAMESPACE/]NAME", was="--claim"
    ),
    list_option(
        "--server", "restore all volumes of the servers with this name, ID or pattern, and wait (docs/servers.md)"
    ),
    Option(
        "--all-volumes", was="--all", action="store_true", help="restore every volume of one site in the bank's catalog"
    ),
    *BACKUP_OPTIONS,
    Option("--to-pvc", was="--to-claim", metavar="NAME", help="bind the new volume to this PVC"),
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
def restore(arguments: argparse.Namespace) -> int:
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
    _check_server_options(arguments)
    check_pvc_options(arguments)
    refuse_bucket_time_in_cluster(arguments)
    refuse_ceph_in_cluster(arguments)
    if is_local(arguments) and (found := used_flags(arguments, *NEED_CLUSTER)):
        raise InvalidSpec(f"{label_of(found[0])} needs a cluster, and cannot be used with a bank configuration file")
    if name := _cluster_bank_of(arguments):
        from cinderbank.cli.restore.all_namespaces import restore_cluster  # only this mode needs the S3 client

        return restore_cluster(cluster_of(arguments), name, arguments)
    if _reads_bank_of_one_namespace(arguments) and (code := grant_before_planning(arguments)) is not None:
        return code
    for option, handler in _MODE_HANDLERS.items():
        if used_flags(arguments, option):
            return handler(OperatorBackend(cluster_of(arguments), arguments), arguments)
    with open_backend(arguments) as backend:
        kind = ServerRequest if arguments.server else AllVolumesRequest if arguments.all else UserRestoreRequest
        request = request_of(kind, arguments)
        specs = restore_specs(request, backend.bank_name, backend.credentials, backend.namespace)
        if specs and arguments.all:
            raise InvalidSpec("specify --all-volumes or names, not both")
        if not (specs or arguments.all or arguments.server):
            raise InvalidSpec(
                f"name what to restore, or use --all-volumes; `{backend.listing_command}` lists the backups"
            )
        if not arguments.dry_run:
            backend.prepare(VOLUME_RESTORE)
        if isinstance(request, ServerRequest):
            return _restore_servers(backend, request, arguments)
        if isinstance(request, AllVolumesRequest):
            return _run_plan(backend, plan_all(backend, request, _warn), arguments)
        return _run_plan(backend, plan_named(backend, request), arguments)


def _reads_bank_of_one_namespace(arguments: argparse.Namespace) -> bool:
    if is_local(arguments) or arguments.all_namespaces or arguments.undo or arguments.standby == "as-is":
        return False
    selectors = ("--pvc", "--all-pvcs", "--all-volumes", "--server", "--replace")
    return bool(arguments.volumes or used_flags(arguments, *selectors))  # a usage error grants nothing


def _cluster_bank_of(arguments: argparse.Namespace) -> str | None:
    """Return the ClusterBackupBank whose namespaces are all restored, if any. Raises InvalidSpec."""
    name, is_as_is = None, arguments.standby == "as-is"
    if len(used_flags(arguments, "--cluster-bank", "--bank")) > 1:
        raise InvalidSpec("--cluster-bank cannot be combined with --bank")
    if arguments.all_namespaces and not (is_as_is and arguments.bank):
        name = arguments.cluster_bank or default_cluster_bank(cluster_of(arguments), arguments.bank)
    if not name and (found := used_flags(arguments, "--cluster-bank", "--exclude-namespace")):
        raise InvalidSpec(f"{found[0]} needs --all-pvcs, --all-namespaces and a ClusterBackupBank")
    if name and (found := used_flags(arguments, "--map-namespace", "--credentials")):
        raise InvalidSpec(
            f"{found[0]} cannot be used with ClusterBackupBank {name}, which restores each namespace under its own name"
            " and with the cluster's credentials"
        )
    if name and is_as_is:
        raise InvalidSpec(
            f"--standby as-is does not read the bank, so it cannot find missing namespaces; with --bank {name}, it"
            " restores those that exist"
        )
    return name


def _check_server_options(arguments: argparse.Namespace) -> None:
    if arguments.server:
        if arguments.volumes or used_flags(arguments, "--pvc", "--all-pvcs", "--to-pvc"):
            raise InvalidSpec("--server cannot be combined with volumes, --pvc, --to-pvc or --all-pvcs")
        if any(field.endswith("drill") for field, _ in arguments.set):
            raise InvalidSpec("--server cannot be combined with a drill; name the volumes instead")
        check_mappings(arguments, "--map-flavor", "--map-network", "--map-security-group")
    elif misplaced := used_flags(arguments, *(each.names[0] for each in SERVER_OPTIONS)):
        raise InvalidSpec(f"{misplaced[0]} needs --server")


def _warn(warnings: Iterable[RunWarning]) -> None:
    print_labeled((("Warning:", each.message) for each in warnings), sys.stderr)


def _restore_servers(backend: Backend, request: ServerRequest, arguments: argparse.Namespace) -> int:
    # Their SDK takes a second to load.
    from cinderbank.cli.restore.project import restore_project
    from cinderbank.cli.servers import ServerRestore

    catalog = backend.catalogue()
    gaps = backend.gaps()
    patterns = patterns_among(request.server, catalog.listed)
    for name in request.server:
        if has_wildcard(name) and name not in patterns:
            say(f"Warning: a server is named {name!r}, so that is not used as a pattern.")
    try:
        if patterns or request.all:
            return restore_project(backend, request, catalog, arguments)
        servers = ServerRestore(request, members_of(catalog.listed), backend.cloud, catalog.points)
    except CinderbankError:
        _warn(gaps)
        raise
    return _run_plan(backend, servers.plan(backend, gaps, may_lag=catalog.may_lag), arguments, servers.finish)


def _run_plan(backend: Backend, plan: RestorePlan, arguments: argparse.Namespace, finish: Finish | None = None) -> int:
    """Confirm and start the plan, and return the exit code. Interrupted restores resume even if the user declines."""
    code = FAILED if plan.problems else OK
    if plan.dry_runs and (stop_code := review_plan(plan, arguments)) is not None:
        plan, code = dataclasses.replace(plan, objects={}), stop_code
    if not (plan.objects or plan.existing):
        return code
    # If only a part of a set continues, there is no server to create.
    code = backend.restore(plan, finish if code == OK else None) or code
    print_reminders(plan)
    return code
