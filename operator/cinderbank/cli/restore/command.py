"""The command `cinderbank restore`."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from functools import partial

from cinderbank.bank.catalog.selector import Point, diverged, superseded
from cinderbank.cli.backends.in_cluster import InCluster
from cinderbank.cli.backends.interface import Backend, Finish, Order
from cinderbank.cli.backends.select import SHARED, backend_of, is_local, refuse_at_in_cluster
from cinderbank.cli.cluster import cluster_of, print_labeled
from cinderbank.cli.command import AGREEMENT, SITE_NAME, Option, names, number, options, pairs
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.restore.confirm import confirm_plans
from cinderbank.cli.restore.pvc_options import NEED_CLUSTER, OF_CLAIMS, check_claim_options, given
from cinderbank.cli.restore.reserve import reserve
from cinderbank.cli.restore.rollback import replace
from cinderbank.cli.restore.undo import undo
from cinderbank.cli.time_options import AT
from cinderbank.client.restore.dry_run import Planned
from cinderbank.client.restore.servers import Member, members_of
from cinderbank.client.run_specs import restore_spec, restore_specs, selected
from cinderbank.client.times import TIME_EXAMPLES, past_time
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.kube.objects import VOLUME_RESTORE, Raw


class _AsOf(argparse.Action):
    """Stores the time, and as `as_of_text` what was typed."""

    def __call__(
        self, parser: object, namespace: argparse.Namespace, values: object, option_string: object = None
    ) -> None:
        try:
            # The end of that second: a snapshot time that is copied from a table must select its backup.
            namespace.as_of = past_time(str(values), datetime.now(UTC)).replace(microsecond=999_999)
        except InvalidSpec as error:
            raise argparse.ArgumentError(self, error.message) from None
        namespace.as_of_text = values


_JOBS = {"--replace": replace, "--undo": undo, "--claims": reserve, "--reserve": reserve}
_INSTEAD = "with --server: use this instead of what the server had"
OF_SERVER = (
    Option(
        "--allow-incomplete", action="store_true", help="with --server: take the newest set, even if it lacks volumes"
    ),
    Option("--create-server", action="store_true", help="with --server: create the server, too"),
    Option("--flavor", metavar="NAME", help=_INSTEAD),
    Option("--image", metavar="NAME", help=_INSTEAD),
    Option("--key-name", metavar="NAME", help=f"{_INSTEAD}; '' for none"),
    Option("--network", action="append", metavar="NAME", help=f"{_INSTEAD}; '' for none; can be repeated"),
    Option("--security-group", action="append", metavar="NAME", help=f"{_INSTEAD}; can be repeated"),
)


@options(
    Option(
        "volumes",
        nargs="*",
        metavar="VOLUME",
        help="name or id that the volume had; or one backup: its id, backup/NAME or point/NAME",
    ),
    names("--claim", "restore this PersistentVolumeClaim, as a claim of the same name", "[NAMESPACE/]NAME"),
    names("--server", "restore all volumes of the server with this name or id, and wait (docs/servers.md)"),
    Option("--all", action="store_true", help="restore every volume of one site in the catalogue of the bank"),
    Option(
        "--as-of",
        action=_AsOf,
        metavar="TIME",
        help=f"take the newest backup up to this time: {TIME_EXAMPLES}. Without a zone it is local time; a day"
        " alone means its end",
    ),
    Option("--site", type=SITE_NAME, help="only backups that this site wrote"),
    pairs("--tag", "NAME=VALUE", "only backups with this tag"),
    Option("--name", help="name of the new volume; by default the old name"),
    Option("--to-claim", metavar="NAME", help="bind the new volume to this PersistentVolumeClaim"),
    Option("--type", help="volume type of the new volumes"),
    Option("--zone", help="availability zone of the new volumes"),
    Option("--size-gib", type=number(1, 1 << 24), metavar="GIB", help="size of the new volumes"),
    AT,
    *OF_CLAIMS,
    *OF_SERVER,
    AGREEMENT,
    *SHARED,
)
def restore(arguments: argparse.Namespace) -> int:
    """Restore backups as new volumes, at any site that can read the bank.
    Shows the plan first, and asks. No existing volume is changed:
    --replace gives claims new volumes, and keeps the old ones.

    Examples:
      cinderbank restore db --as-of "yesterday 18:00" --name db-old --wait
      cinderbank restore --all --site paris-1 --dry-run
      cinderbank restore --statefulset db --replace --as-of "2 hours ago"
      cinderbank restore --all --claims --all-namespaces --wait
    """
    _check_server_options(arguments)
    check_claim_options(arguments)
    refuse_at_in_cluster(arguments)
    if is_local(arguments) and (found := given(arguments, *NEED_CLUSTER)):
        raise InvalidSpec(f"{found[0]} needs a cluster, and cannot be used with a bank file")
    for option, job in _JOBS.items():
        if given(arguments, option):
            return job(InCluster(cluster_of(arguments), arguments), arguments)
    with backend_of(arguments) as backend:
        specs = restore_specs(arguments, backend.bank_name, backend.credentials, backend.namespace)
        if specs and arguments.all:
            raise InvalidSpec("give --all or names, not both")
        if not (specs or arguments.all or arguments.server):
            raise InvalidSpec(f"name what to restore, or give --all; `{backend.listing_command}` lists the backups")
        if not arguments.dry_run:
            backend.prepare(VOLUME_RESTORE)
        if arguments.server:
            return _restore_servers(backend, arguments)
        if arguments.all:
            specs = {
                volume_id: _newest(backend, arguments, site, volume_id)
                for site, volume_id in _all_volumes(backend, arguments)
            }
        return _restore(backend, specs, partial(_plan_volumes, backend, arguments), arguments)


def _check_server_options(arguments: argparse.Namespace) -> None:
    """Raises InvalidSpec for options of `restore` that do not go together."""
    if arguments.server:
        if arguments.volumes or given(arguments, "--claim", "--all", "--to-claim"):
            raise InvalidSpec("--server cannot be combined with volumes, --claim, --to-claim or --all")
        if any(field.endswith("drill") for field, _ in arguments.set):
            raise InvalidSpec("--server cannot be combined with a drill; name the volumes instead")
    elif useless := given(arguments, *(each.names[0] for each in OF_SERVER)):
        raise InvalidSpec(f"{useless[0]} needs --server")


def _all_volumes(backend: Backend, arguments: argparse.Namespace) -> list[tuple[str, str]]:
    """If the user has to choose a site, shows what has changed at each."""
    try:
        return backend.volumes(arguments.site)
    except InvalidSpec:
        if not arguments.site:
            found = diverged(each for each in backend.history() if not arguments.as_of or each.at <= arguments.as_of)
            print_labeled((("Warning:", each.message) for each in dict.fromkeys(found.values())), sys.stderr)
        raise


def _newest(backend: Backend, arguments: argparse.Namespace, site: str, volume_id: str) -> Raw:
    """Returns the spec that restores the newest matching backup of this volume."""
    source = selected(arguments, backend.bank_name, {"site": site, "volumeID": volume_id})
    return restore_spec(arguments, source, backend.credentials)


def _plan_volumes(backend: Backend, arguments: argparse.Namespace, specs: dict[str, Raw]) -> list[Planned]:
    plans = backend.with_known_backups(backend.plan(specs))
    if arguments.all:
        plans = [each.noting(backend.gaps()) for each in with_superseded(plans, backend.history(), arguments)]
    return plans


def with_superseded(plans: Iterable[Planned], among: Iterable[Point], arguments: argparse.Namespace) -> list[Planned]:
    """Adds a warning to the plan of each volume that a restored one had replaced by --as-of, or had diverged from."""
    points = [each for each in among if not arguments.as_of or each.at <= arguments.as_of]
    found = superseded(points) | diverged(points)
    return [each.noting([found[each.volume]]) if each.volume in found else each for each in plans]


def _restore_servers(backend: Backend, arguments: argparse.Namespace) -> int:
    from cinderbank.cli.servers import ServerRestore  # its SDK takes a second to load

    def plan_newest(member: Member) -> Planned:
        return backend.plan({member.volume_id: _newest(backend, arguments, member.site, member.volume_id)})[0]

    def planner(specs: dict[str, Raw]) -> list[Planned]:
        return [servers.noted(each.noting(gaps)) for each in backend.plan(specs)]

    catalogue, gaps = backend.catalogue(), backend.gaps()
    among = {each.key: each for each in (*catalogue.elsewhere, *(it.point for it in catalogue.listed))}
    try:
        servers = ServerRestore(arguments, members_of(catalogue.listed), backend.cloud, [*among.values()])
    except CinderbankError:
        print_labeled((("Warning:", each.message) for each in gaps), sys.stderr)
        raise
    if catalogue.may_lag:
        servers.compare_with_bank(plan_newest)
    sources = servers.sources(backend.bank_name)
    specs = {label: restore_spec(arguments, source, backend.credentials) for label, source in sources.items()}
    return _restore(backend, specs, planner, arguments, servers.finish)


def _restore(
    backend: Backend,
    specs: dict[str, Raw],
    planner: Callable[[dict[str, Raw]], list[Planned]],
    arguments: argparse.Namespace,
    finish: Finish | None = None,
) -> int:
    """Plans, asks and starts. Returns the exit code."""
    # A run that has begun keeps its backup, even if the bank has a newer one by now.
    bodies = {
        label: raw for label, spec in specs.items() if not arguments.dry_run and (raw := backend.unfinished(spec))
    }
    asked = {label: spec for label, spec in specs.items() if label not in bodies}
    plans, code = confirm_plans(asked, planner, arguments) if asked else ([], OK)
    bodies |= {each.label: each.body for each in plans}
    if not bodies:
        return code
    # If only a part of a set continues, there is no server to create.
    orders = [Order(specs[label], body) for label, body in bodies.items()]
    return backend.start(orders, finish if code == OK else None) or code
