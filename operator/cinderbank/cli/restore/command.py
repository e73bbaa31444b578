"""The command `cinderbank restore`."""

from __future__ import annotations

import argparse
import dataclasses
import sys
from collections.abc import Iterable

from cinderbank.cli.backends.in_cluster import InCluster
from cinderbank.cli.backends.interface import Backend, Finish
from cinderbank.cli.backends.select import (
    SHARED,
    backend_of,
    is_local,
    refuse_at_in_cluster,
    refuse_ceph_in_cluster,
    request_of,
)
from cinderbank.cli.cluster import cluster_of, print_labeled
from cinderbank.cli.command import AGREEMENT, SITE_NAME, Option, names, number, options, pairs
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.restore.confirm import remind, review
from cinderbank.cli.restore.pvc_options import NEED_CLUSTER, OF_CLAIMS, check_claim_options, given, label_of
from cinderbank.cli.restore.reserve import reserve
from cinderbank.cli.restore.swap import replace, undo
from cinderbank.cli.time_options import AS_OF_HELP, AT, read_as_of
from cinderbank.client.restore.plan import RestorePlan
from cinderbank.client.restore.plan_volumes import plan_all, plan_named
from cinderbank.client.restore.requests import AllVolumesRequest, ServerRequest
from cinderbank.client.restore.servers import members_of
from cinderbank.client.run_specs import STANDBY_MODES, RestoreRequest, restore_specs
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.facts import Warned
from cinderbank.kube.objects import VOLUME_RESTORE


class _AsOf(argparse.Action):
    """Stores the parsed time as `as_of`, and the original text as `as_of_text`."""

    def __call__(
        self, parser: object, namespace: argparse.Namespace, values: object, option_string: object = None
    ) -> None:
        try:
            namespace.as_of = read_as_of(str(values))
        except InvalidSpec as error:
            raise argparse.ArgumentError(self, error.message) from None
        namespace.as_of_text = values


_JOBS = {"--replace": replace, "--undo": undo, "--all-pvcs": reserve, "--reserve": reserve}
_INSTEAD = "with --server: use this instead of the server's original setting"
OF_SERVER = (
    Option(
        "--allow-incomplete", action="store_true", help="with --server: use the newest set, even if volumes are missing"
    ),
    Option("--create-server", action="store_true", help="with --server: also create the server"),
    Option("--flavor", metavar="NAME", help=_INSTEAD),
    Option("--image", metavar="NAME", help=_INSTEAD),
    Option("--key-name", metavar="NAME", help=f"{_INSTEAD}; '' for none"),
    Option("--network", action="append", metavar="NAME", help=f"{_INSTEAD}; '' for none; can be repeated"),
    Option("--security-group", action="append", metavar="NAME", help=f"{_INSTEAD}; can be repeated"),
)
BACKUP_OPTIONS = (
    Option("--as-of", action=_AsOf, metavar="TIME", help=AS_OF_HELP),
    Option("--site", type=SITE_NAME, help="use only backups that this site wrote"),
    pairs("--tag", "NAME=VALUE", "use only backups with this tag"),
)
VOLUME_OPTIONS = (
    Option("--name", help="name of the new volume (default: the original name)"),
    Option("--volume-type", was="--type", help="volume type of the new volumes"),
    Option("--availability-zone", was="--zone", help="availability zone of the new volumes"),
    Option("--size-gib", type=number(1, 1 << 24), metavar="GIB", help="size of the new volumes"),
    Option(
        "--standby",
        choices=tuple(STANDBY_MODES),
        help="auto takes standby volumes (default), never leaves them alone, as-is takes them without the bank",
    ),
)


@options(
    Option(
        "volumes",
        nargs="*",
        metavar="VOLUME",
        help="name or ID of the backed-up volume, or a specific backup as its ID, backup/NAME or point/NAME",
    ),
    names("--pvc", "restore this PersistentVolumeClaim (PVC) under the same name", "[NAMESPACE/]NAME", was="--claim"),
    names("--server", "restore all volumes of the server with this name or ID, and wait (docs/servers.md)"),
    Option(
        "--all-volumes", was="--all", action="store_true", help="restore every volume of one site in the bank's catalog"
    ),
    *BACKUP_OPTIONS,
    Option("--to-pvc", was="--to-claim", metavar="NAME", help="bind the new volume to this PVC"),
    *VOLUME_OPTIONS,
    AT,
    *OF_CLAIMS,
    *OF_SERVER,
    AGREEMENT,
    *SHARED,
)
def restore(arguments: argparse.Namespace) -> int:
    """Restore backups as new volumes or PVCs, at any site that can read the bank.

    The command shows a plan and asks for confirmation. It never overwrites an
    existing volume. To restore existing PVCs in place, use `cinderbank rollback`.

    Examples:
      cinderbank restore db --as-of "yesterday 18:00" --name db-old --wait
      cinderbank restore --pvc data --to-pvc data-copy --wait
      cinderbank restore --all-volumes --site paris-1 --dry-run
      cinderbank restore --all-pvcs --all-namespaces --same-run --wait
    """
    _check_server_options(arguments)
    check_claim_options(arguments)
    refuse_at_in_cluster(arguments)
    refuse_ceph_in_cluster(arguments)
    if is_local(arguments) and (found := given(arguments, *NEED_CLUSTER)):
        raise InvalidSpec(f"{label_of(found[0])} needs a cluster, and cannot be used with a bank configuration file")
    for option, handler in _JOBS.items():
        if given(arguments, option):
            return handler(InCluster(cluster_of(arguments), arguments), arguments)
    with backend_of(arguments) as backend:
        kind = ServerRequest if arguments.server else AllVolumesRequest if arguments.all else RestoreRequest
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
            return _start(backend, plan_all(backend, request, _warn), arguments)
        return _start(backend, plan_named(backend, request), arguments)


def _check_server_options(arguments: argparse.Namespace) -> None:
    if arguments.server:
        if arguments.volumes or given(arguments, "--pvc", "--all-volumes", "--to-pvc"):
            raise InvalidSpec("--server cannot be combined with volumes, --pvc, --to-pvc, --all-volumes or --all-pvcs")
        if any(field.endswith("drill") for field, _ in arguments.set):
            raise InvalidSpec("--server cannot be combined with a drill; name the volumes instead")
    elif misplaced := given(arguments, *(each.names[0] for each in OF_SERVER)):
        raise InvalidSpec(f"{misplaced[0]} needs --server")


def _warn(warnings: Iterable[Warned]) -> None:
    print_labeled((("Warning:", each.message) for each in warnings), sys.stderr)


def _restore_servers(backend: Backend, request: ServerRequest, arguments: argparse.Namespace) -> int:
    from cinderbank.cli.servers import ServerRestore  # its SDK takes a second to load

    catalog, gaps = backend.catalogue(), backend.gaps()
    points = {each.key: each for each in (*catalog.elsewhere, *(it.point for it in catalog.listed))}
    try:
        servers = ServerRestore(request, members_of(catalog.listed), backend.cloud, [*points.values()])
    except CinderbankError:
        _warn(gaps)
        raise
    return _start(backend, servers.plan(backend, gaps, may_lag=catalog.may_lag), arguments, servers.finish)


def _start(backend: Backend, plan: RestorePlan, arguments: argparse.Namespace, finish: Finish | None = None) -> int:
    """Confirm and start the plan, and return the exit code. Interrupted restores resume even if the user declines."""
    code = FAILED if plan.problems else OK
    if plan.dry_runs and (stop_code := review(plan, arguments)) is not None:
        plan, code = dataclasses.replace(plan, objects={}), stop_code
    if not (plan.objects or plan.existing):
        return code
    # If only a part of a set continues, there is no server to create.
    code = backend.restore(plan, finish if code == OK else None) or code
    remind(plan)
    return code
