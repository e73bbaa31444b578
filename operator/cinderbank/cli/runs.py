"""`cinderbank backup`, `restore`, `wait`, `retry` and `cancel`: create VolumeBackups and VolumeRestores, and follow them."""

from __future__ import annotations

import argparse
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import redirect_stdout, suppress
from dataclasses import asdict
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from cinderbank.bank.choice import Point, superseded
from cinderbank.bank.layout import is_backup_id, is_uuid
from cinderbank.cli.answers import print_json, print_table
from cinderbank.cli.bank import INTERRUPTED, OK, OUTPUT, SITE_NAME, TRY_AGAIN, Option, number, options
from cinderbank.cli.cluster import (
    CLUSTER,
    CREDENTIALS,
    FAILED,
    OBJECTS,
    SET,
    cluster_of,
    command,
    pairs,
    print_labeled,
    problem_lines,
    say,
)
from cinderbank.cli.look import catalogue_state, named_objects, next_step
from cinderbank.cli.progress import Progress, report
from cinderbank.client import points
from cinderbank.client.advice import has_failed, is_ready, is_stalled
from cinderbank.client.cluster import Cluster, at, kind_and_name, new, title
from cinderbank.client.plan import Planned, plan, quota_warning, volumes_in, with_lost
from cinderbank.client.runs_apart import with_runs_apart
from cinderbank.client.specs import TIME_EXAMPLES, merged, past_time, with_fields
from cinderbank.errors import CinderbankError, Forbidden, InvalidSpec
from cinderbank.facts import BackupSelector
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, VOLUME_RESTORE, Raw
from cinderbank.model import parse_duration
from cinderbank.runs import claim


def _as_of(given: str) -> datetime:
    try:
        # The end of that second: a snapshot time that is copied from a table must select its backup.
        return past_time(given, datetime.now(UTC)).replace(microsecond=999_999)
    except InvalidSpec as error:
        raise argparse.ArgumentTypeError(error.message) from None


def _seconds(given: str) -> float:
    return parse_duration(given, "--timeout").total_seconds()


def _names(option: str, text: str, metavar: str = "NAME") -> Option:
    return Option(option, action="append", default=[], metavar=metavar, help=f"{text}; can be repeated")


WAIT = Option("-w", "--wait", action="store_true", help="show the progress until each has ended or needs you")
TIMEOUT = Option("--timeout", type=_seconds, metavar="DURATION", help="stop waiting after this time, such as 30m")
BANK = Option(
    "--bank",
    metavar="BANK",
    help="the BackupBank; by default the only one, or main. With a bank file, such as bank.yaml, the command works"
    " without Kubernetes (docs/bank-cli.md)",
)
CLOUD = (
    Option("--clouds", type=Path, metavar="FILE", help="with a bank file: clouds.yaml, if it is not in a usual place"),
    Option("--cloud", metavar="NAME", help="with a bank file: the cloud; by default OS_CLOUD, or the only one"),
)
LOCAL = (Option("--bank", metavar="FILE", help="the bank file, for work that began without Kubernetes"), *CLOUD)
SHARED = (SET, WAIT, TIMEOUT, BANK, *CLOUD, CREDENTIALS, *CLUSTER, OUTPUT)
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


Finish = Callable[[Sequence[Raw]], int]
"""Gets the objects when the command stops waiting for them. Returns an exit code."""


def _is_local(arguments: argparse.Namespace) -> bool:
    bank = arguments.bank or ""
    return bool(arguments.clouds or arguments.cloud or "/" in bank or bank.endswith((".yaml", ".yml", ".json")))


def _locally(name: str, arguments: argparse.Namespace) -> int:
    from cinderbank.cli import local  # its SDKs take a second to load

    return local.main(name, arguments)


@options(
    Option("volumes", nargs="*", metavar="VOLUME", help="name or id of a Cinder volume"),
    _names("--claim", "back up the volume of this PersistentVolumeClaim"),
    _names("--server", "back up all volumes of the Nova server with this name or id together"),
    pairs("--tag", "NAME=VALUE", "store this tag with the backups"),
    Option("--description", metavar="TEXT", help="store this text with the backups"),
    Option("--full", action="store_true", help="store all data again, not only what has changed"),
    *SHARED,
)
def backup(arguments: argparse.Namespace) -> int:
    """Back up volumes, also while they are in use. Creates one VolumeBackup for each.

    Examples:
      cinderbank backup db logs --wait
      cinderbank backup --claim data-postgres-0 --tag before=upgrade
      cinderbank backup db --bank bank.yaml --cloud paris
    """
    if _is_local(arguments):
        return _locally("backup", arguments)
    cluster = cluster_of(arguments)
    bank = cluster.bank(arguments.bank)
    credentials = arguments.credentials or cluster.credentials(bank)
    specs = backup_specs(arguments, bank["metadata"]["name"], credentials)
    if arguments.server:
        from cinderbank.cli.servers import server_backups  # its SDK takes a second to load

        for label, own in server_backups(arguments.server, cluster.cloud(credentials)).items():
            specs[label] = own | backup_spec(arguments, own["source"], bank["metadata"]["name"], credentials)
    if not specs:
        raise InvalidSpec("name what to back up; `cinderbank backup --help` has examples")
    return start(cluster, [new(VOLUME_BACKUP, label, spec) for label, spec in specs.items()], arguments)


def backup_specs(arguments: argparse.Namespace, bank: str, credentials: Raw) -> dict[str, Raw]:
    """Returns the spec of a VolumeBackup for each volume and claim of the command line. Raises InvalidSpec."""
    sources = {name: _volume(name) for name in arguments.volumes}
    sources |= {f"claim/{name}": {"persistentVolumeClaim": {"name": name}} for name in arguments.claim}
    return {label: backup_spec(arguments, source, bank, credentials) for label, source in sources.items()}


def backup_spec(arguments: argparse.Namespace, source: Raw, bank: str, credentials: Raw) -> Raw:
    spec = {"source": source, "bankRef": {"name": bank}, "cloudCredentialsRef": credentials}
    chosen = {
        "tags": dict(arguments.tag) or None,
        "description": arguments.description,
        "incremental": "Full" if arguments.full else None,
    }
    return with_fields(VOLUME_BACKUP, merged(spec, chosen), arguments.set)


def _volume(name: str) -> Raw:
    return {"volumeID": name.lower()} if is_uuid(name.lower()) else {"volumeName": name}


@options(
    Option(
        "volumes",
        nargs="*",
        metavar="VOLUME",
        help="name or id that the volume had; or one backup: its id, backup/NAME or point/NAME",
    ),
    _names("--claim", "restore this PersistentVolumeClaim, as a claim of the same name", "[NAMESPACE/]NAME"),
    _names("--server", "restore all volumes of the server with this name or id, and wait (docs/servers.md)"),
    Option("--all", action="store_true", help="restore every volume of one site in the catalogue of the bank"),
    Option(
        "--as-of",
        type=_as_of,
        metavar="TIME",
        help=f"take the newest backup up to this time: {TIME_EXAMPLES}. Without an offset it is local time; a day"
        " alone means its end",
    ),
    Option("--site", type=SITE_NAME, help="only backups that this site wrote"),
    pairs("--tag", "NAME=VALUE", "only backups with this tag"),
    Option("--name", help="name of the new volume; by default the old name"),
    Option("--to-claim", metavar="NAME", help="bind the new volume to this PersistentVolumeClaim"),
    Option("--type", help="volume type of the new volumes"),
    Option("--zone", help="availability zone of the new volumes"),
    Option("--size-gib", type=number(1, 1 << 24), metavar="GIB", help="size of the new volumes"),
    *OF_SERVER,
    [
        Option("--dry-run", action="store_true", help="only show the plan"),
        Option("-y", "--yes", action="store_true", help="begin without asking"),
    ],
    *SHARED,
)
def restore(arguments: argparse.Namespace) -> int:
    """Restore backups as new volumes, at any site that can read the bank.
    Shows the plan first, and asks. No existing volume is changed.

    Examples:
      cinderbank restore db --as-of "yesterday 18:00" --name db-old --wait
      cinderbank restore --all --site paris-1 --dry-run
    """
    _check_server_options(arguments)
    if _is_local(arguments):
        return _locally("restore", arguments)
    cluster = cluster_of(arguments)
    bank = cluster.bank(arguments.bank)
    name, credentials = bank["metadata"]["name"], arguments.credentials or cluster.credentials(bank)
    if arguments.server:
        return _restore_servers(cluster, bank, credentials, arguments)
    specs = restore_specs(arguments, name, credentials, cluster.namespace)
    for spec in () if arguments.credentials else specs.values():
        # The volume of a VolumeBackup goes back into its own project, which need not be the default one.
        if made_by := cluster.get(VOLUME_BACKUP, at(spec, "source.backupRef.name") or ""):
            spec["cloudCredentialsRef"] = made_by["spec"]["cloudCredentialsRef"]
    if arguments.all:
        if specs:
            raise InvalidSpec("give --all or names, not both")
        say(catalogue_state(bank))
        for site, volume_id in volumes_in(cluster, bank, arguments.site):
            source = selected(arguments, name, {"site": site, "volumeID": volume_id})
            specs[volume_id] = restore_spec(arguments, source, credentials)
    if not specs:
        raise InvalidSpec("name what to restore; `cinderbank get points` lists the backups")
    plans, code = agreed(specs, partial(_plan_volumes, cluster, bank, arguments), arguments)
    return (start(cluster, [each.body for each in plans], arguments) if plans else OK) or code


def _plan_volumes(cluster: Cluster, bank: Raw, arguments: argparse.Namespace, specs: dict[str, Raw]) -> list[Planned]:
    """The operator's plans, with the warnings that only the objects of the cluster give."""
    name, plans = bank["metadata"]["name"], plan(cluster, specs)
    if any(at(spec, "source.bank.selector") for spec in specs.values()):
        with suppress(Forbidden):  # a restore does not need the right to list backups
            lost = [each.point for each in points.made_in(cluster, name) if each.point.fault]
            lost += _made_elsewhere(cluster, name, arguments)
            plans = [with_lost(each, lost) for each in plans]
            if len(plans) > 1:
                plans = with_runs_apart(plans, cluster.all(VOLUME_BACKUP))
    if arguments.all:
        plans = with_superseded(plans, [each.point for each in points.in_cluster(cluster, name)], arguments)
        plans = [each.noting(points.catalogue_gaps(bank)) for each in plans]
    return plans


def _made_elsewhere(cluster: Cluster, bank: str, arguments: argparse.Namespace) -> list[Point]:
    return points.made_elsewhere(cluster, bank, BackupSelector(tags=dict(arguments.tag), as_of=arguments.as_of))


def with_superseded(plans: Iterable[Planned], among: Iterable[Point], arguments: argparse.Namespace) -> list[Planned]:
    """Adds a warning to the plan of each volume that a restored one had replaced by --as-of."""
    found = superseded(each for each in among if not arguments.as_of or each.at <= arguments.as_of)
    return [each.noting([found[each.volume]]) if each.volume in found else each for each in plans]


def _check_server_options(arguments: argparse.Namespace) -> None:
    """Raises InvalidSpec for options of `restore` that do not go together."""

    def given(*options: str) -> list[str]:
        return [each for each in options if vars(arguments)[each[2:].replace("-", "_")]]

    if arguments.server:
        if arguments.volumes or given("--claim", "--all", "--to-claim"):
            raise InvalidSpec("--server cannot be combined with volumes, --claim, --to-claim or --all")
        if any(field.endswith("drill") for field, _ in arguments.set):
            raise InvalidSpec("--server cannot be combined with a drill; name the volumes instead")
    elif useless := given(*(each.names[0] for each in OF_SERVER)):
        raise InvalidSpec(f"{useless[0]} needs --server")


def _restore_servers(cluster: Cluster, bank: Raw, credentials: Raw, arguments: argparse.Namespace) -> int:
    from cinderbank.cli.servers import ServerRestore  # its SDK takes a second to load
    from cinderbank.client.servers import Member, members_of

    def plan_newest(member: Member) -> Planned:
        source = selected(arguments, name, {"site": member.site, "volumeID": member.volume_id})
        return plan(cluster, {member.volume_id: restore_spec(arguments, source, credentials)})[0]

    def planner(specs: dict[str, Raw]) -> list[Planned]:
        return [servers.noted(each.noting(gaps)) for each in plan(cluster, specs)]

    name, gaps = bank["metadata"]["name"], points.catalogue_gaps(bank)
    listed = points.in_cluster(cluster, name)
    among = {each.key: each for each in (*_made_elsewhere(cluster, name, arguments), *(it.point for it in listed))}
    try:
        servers = ServerRestore(arguments, members_of(listed), partial(cluster.cloud, credentials), [*among.values()])
    except CinderbankError:
        print_labeled((("Warning:", each.message) for each in gaps), sys.stderr)
        raise
    servers.compare_with_bank(plan_newest)
    specs = {label: restore_spec(arguments, source, credentials) for label, source in servers.sources(name).items()}
    plans, code = agreed(specs, planner, arguments)
    return start(cluster, [each.body for each in plans], arguments, servers.finish) if plans else code


def agreed(
    specs: dict[str, Raw], planner: Callable[[dict[str, Raw]], list[Planned]], arguments: argparse.Namespace
) -> tuple[list[Planned], int]:
    """Shows the plan and asks. Returns the restores to begin, and the exit code if all of them succeed."""
    if len(specs) > 1 and (arguments.name or arguments.to_claim):
        raise InvalidSpec(f"--name and --to-claim are for one volume, and this restores {len(specs)}")
    plans = planner(specs)
    show_plan(plans, arguments)
    possible = [each for each in plans if each.problem is None]
    complete = OK if len(possible) == len(plans) else FAILED
    if arguments.dry_run:
        return [], complete
    # After the loss of a site, one volume without a good backup must not hold back the others.
    if not possible or (complete != OK and not arguments.all) or not confirmed(len(possible), arguments):
        say("Nothing was restored.")
        return [], FAILED
    return possible, complete


def restore_specs(arguments: argparse.Namespace, bank: str, credentials: Raw, namespace: str = "") -> dict[str, Raw]:
    """Returns the spec of a VolumeRestore for each volume and claim of the command line. Raises InvalidSpec."""
    specs = {name: restore_spec(arguments, _source(arguments, bank, name), credentials) for name in arguments.volumes}
    taken: dict[str, str] = {}
    for given in arguments.claim:
        old_namespace, _, name = given.rpartition("/")
        if taken.setdefault(name, given) != given:
            raise InvalidSpec(
                f"--claim: {taken[name]} and {given} would both become the claim {name!r} of this namespace; restore"
                " each with a command of its own, and with --namespace or --to-claim"
            )
        tags = {f"{claim.TAG}namespace": old_namespace or namespace, f"{claim.TAG}name": name}
        spec = restore_spec(arguments, selected(arguments, bank, {"tags": tags}), credentials)
        specs[f"claim/{given}"] = merged({"target": {"persistentVolumeClaim": {"name": name}}}, spec)
    return specs


def restore_spec(arguments: argparse.Namespace, source: Raw, credentials: Raw) -> Raw:
    target = {
        "name": arguments.name,
        "volumeType": arguments.type,
        "availabilityZone": arguments.zone,
        "sizeGiB": arguments.size_gib,
        "persistentVolumeClaim": arguments.to_claim and {"name": arguments.to_claim},
    }
    spec = merged({"cloudCredentialsRef": credentials}, {"source": source, "target": target})
    spec = with_fields(VOLUME_RESTORE, spec, arguments.set)
    if "dryRun" in spec:
        raise InvalidSpec("--set dryRun: use --dry-run instead")
    return spec


def _source(arguments: argparse.Namespace, bank: str, given: str) -> Raw:
    kind, name = kind_and_name(given)
    reference = {VOLUME_BACKUP: "backupRef", RECOVERY_POINT: "recoveryPointRef"}.get(kind or "")
    if not reference and not is_backup_id(given):
        return selected(arguments, bank, _volume(given))
    if arguments.as_of or arguments.tag:
        raise InvalidSpec(f"{given} is one backup; with --as-of or --tag, name the volume instead")
    if reference:
        return {reference: {"name": name}}
    return {"bank": {"bankRef": {"name": bank}, "backupID": given, "site": arguments.site}}


def selected(arguments: argparse.Namespace, bank: str, selector: Raw) -> Raw:
    """Returns the spec.source for this selector, with --site, --as-of and --tag."""
    as_of = arguments.as_of and arguments.as_of.isoformat()
    wanted = {"site": arguments.site, "asOf": as_of, "tags": dict(arguments.tag) or None}
    return {"bank": {"bankRef": {"name": bank}, "selector": merged(wanted, selector)}}


def show_plan(plans: Sequence[Planned], arguments: argparse.Namespace) -> None:
    """Prints to stdout if the plan is the result of the command, else to stderr."""
    rows = [each.row for each in plans if each.problem is None]
    problems = {each.label: each.problem for each in plans if each.problem}
    # What the command has noted of a set or a catalogue is the same for many volumes.
    shared = [each.message for each, count in Counter(it for each in plans for it in each.noted).items() if count > 1]
    warnings = [*shared, *(f"{each.label}: {text}" for each in plans for text in each.warnings if text not in shared)]
    warnings += filter(None, [quota_warning(plans)])
    if arguments.dry_run and arguments.output == "json":
        refused = [{"name": label, **asdict(problem)} for label, problem in problems.items()]
        print_json({"asOf": arguments.as_of, "plan": rows, "warnings": warnings, "problems": refused})
        return
    with redirect_stdout(sys.stdout if arguments.dry_run else sys.stderr):
        if moment := arguments.as_of:
            print(f"The newest backups up to {moment.astimezone():%A %H:%M %Z} ({moment:%Y-%m-%d %H:%M:%S}Z):")
        claims = "claim" if any(row["claim"] for row in rows) else ""
        print_table(f"volume site snapshotAt backupID target {claims} type zone sizeBytes transferBytes", rows)
        print_labeled(("Warning:", text) for text in warnings)
        for label, problem in problems.items():
            print_labeled([("Not possible:", label), *problem_lines(problem)])


def confirmed(count: int, arguments: argparse.Namespace) -> bool:
    if arguments.yes:
        return True
    print(f"Create {count} new volume{'s' * (count > 1)}? [y/N] ", end="", file=sys.stderr, flush=True)
    if not sys.stdin.isatty():
        say("There is no terminal to ask; add --yes.")
        return False
    return sys.stdin.readline().strip().lower() in ("y", "yes")


@options(OBJECTS, TIMEOUT, *LOCAL, *CLUSTER, OUTPUT)
def wait(arguments: argparse.Namespace) -> int:
    """Show the progress of backups and restores until they have ended.
    Unlike --wait, it keeps waiting while you correct a problem."""
    if _is_local(arguments):
        return _locally("wait", arguments)
    cluster = cluster_of(arguments)
    return _follow(cluster, _named_runs(cluster, arguments), arguments, has_failed)


@options(OBJECTS, SET, WAIT, TIMEOUT, *CLUSTER, OUTPUT)
def retry(arguments: argparse.Namespace) -> int:
    """Repeat failed or canceled backups and restores, as new objects with the same spec.

    Examples:
      cinderbank retry backup/db-x7k2p --set transport=Raw --wait
    """
    cluster, bodies = cluster_of(arguments), []
    for raw in _named_runs(cluster, arguments):
        if not has_failed(raw):
            phase = at(raw, "status.phase")
            raise InvalidSpec(f"{title(raw)} is {phase}; only a Failed or Canceled object can be repeated")
        # A later snapshot must not complete the set of a server.
        spec = with_fields(
            raw["kind"], merged(raw["spec"], {"cancel": None, "server": None, "set": None}), arguments.set
        )
        if raw["spec"].keys() & {"set", "server"}:
            say(f"{title(raw)} is repeated as a single volume. To have its server or set, back up all volumes again.")
        bodies.append(new(raw["kind"], at(raw, "metadata.generateName") or at(raw, "metadata.name"), spec))
    return start(cluster, bodies, arguments)


@options(OBJECTS, *LOCAL, *CLUSTER)
def cancel(arguments: argparse.Namespace) -> int:
    """Stop backups and restores. The operator deletes what they have created in the cloud."""
    if _is_local(arguments):
        return _locally("cancel", arguments)
    cluster = cluster_of(arguments)
    for raw in _named_runs(cluster, arguments):
        if phase := at(raw, "status.outcome.phase"):
            say(f"{title(raw)} is already {phase}")
        else:
            cluster.api.merge_patch(cluster.path(raw), {"spec": {"cancel": True}})
            say(f"{title(raw)} is being canceled")
    return OK


def _named_runs(cluster: Cluster, arguments: argparse.Namespace) -> list[Raw]:
    found = named_objects(cluster, arguments.objects)
    for raw in found:
        if raw["kind"] not in (VOLUME_BACKUP, VOLUME_RESTORE):
            raise InvalidSpec(f"{title(raw)} is neither a backup nor a restore")
    return found


def start(cluster: Cluster, bodies: Iterable[Raw], arguments: argparse.Namespace, finish: Finish | None = None) -> int:
    """Creates the objects, and follows them with --wait or `finish`. Returns the exit code."""
    created: list[Raw] = []
    try:
        created.extend(map(cluster.create, bodies))
    except BaseException:
        if created:
            say(f"Only these were created, and they continue: {' '.join(map(title, created))}")
        raise
    if arguments.wait or arguments.timeout or finish:
        return _follow(cluster, created, arguments, is_stalled, finish)
    if arguments.output == "json":
        print_json({"items": created})
    else:
        print("\n".join(map(title, created)), flush=True)
    _say_how_to_follow(created, arguments)
    return OK


def _follow(
    cluster: Cluster,
    objects: list[Raw],
    arguments: argparse.Namespace,
    gives_up: Callable[[Raw], bool],
    finish: Finish | None = None,
) -> int:
    progress, states = Progress(), cluster.follow(objects)
    deadline = time.monotonic() + (arguments.timeout or float("inf"))
    try:
        while True:
            objects = next(states)
            progress.show(objects)
            running = [raw for raw in objects if not is_ready(raw) and not gives_up(raw)]
            if not running or time.monotonic() > deadline:
                break
    except KeyboardInterrupt:
        say("")
        _say_how_to_follow(objects, arguments)
        if finish:
            finish(objects)
        return INTERRUPTED
    code = report(objects, arguments.output)
    print_labeled((("Next:", next_step(raw, arguments)) for raw in objects if gives_up(raw)), sys.stderr)
    if running:
        _say_how_to_follow(running, arguments)
    if finish:
        code = finish(objects) or code
    return TRY_AGAIN if running else code


def _say_how_to_follow(objects: Sequence[Raw], arguments: argparse.Namespace) -> None:
    say(f"The work continues in the cluster. {command(arguments, 'wait', *map(title, objects))} shows its progress.")
