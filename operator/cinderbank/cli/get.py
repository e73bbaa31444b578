"""The command `cinderbank get`."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from cinderbank.api.unfinished_move import describe_unfinished_move, is_move_unfinished
from cinderbank.api.view import BackupBank, view_by_kind
from cinderbank.cli.backends.select import CLOUD
from cinderbank.cli.cluster import CREDENTIALS, cluster_of, print_labeled, suggest
from cinderbank.cli.cluster_banks import (
    CLUSTER_BANK_WORDS,
    print_cluster_banks,
    show_cluster_banks,
    warn_if_operator_is_down,
)
from cinderbank.cli.command import CLUSTER, OUTPUT, Option, duration_arg, list_option, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.get_options import GetOptions
from cinderbank.cli.get_volumes import get_volumes
from cinderbank.cli.object_lookup import (
    MAX_RECENT,
    SIZE_REMARK,
    cells_of,
    describe_catalog,
    names_of,
    needs_attention,
    sort_time,
)
from cinderbank.cli.output.formats import print_json, print_table, say
from cinderbank.cli.protection_report import (
    LABEL_WIDTH,
    judge_reports,
    print_diverged,
    print_retained,
    verdict_lines,
    warn_of_root_disks,
)
from cinderbank.client.catalog.from_cluster import source_pvc_of
from cinderbank.client.catalog.restored_volumes import describe_restore_origin
from cinderbank.client.cluster import KIND_WORDS, KINDS, Cluster, title
from cinderbank.client.cluster_banks import cluster_bank_problems
from cinderbank.client.outdated_flaws import without_outdated_flaws
from cinderbank.client.protection import HARMLESS_STATES, PvcVerdict, best_verdicts
from cinderbank.client.pvc.retained_volumes import Retained, find_retained
from cinderbank.client.staleness import why_bank_is_stale
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone
from cinderbank.kube.backup_records import backup_of
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, RECOVERY_POINT, VOLUME_BACKUP, Raw

_KINDS = (*KIND_WORDS.values(), "cbank", "volume", "pvc")


@dataclass(frozen=True, slots=True)
class _Overview:
    """What `get` shows besides the objects if no kind is given."""

    parents: Sequence[Raw] = ()
    verdicts: Sequence[tuple[PvcVerdict, str]] = ()
    """With their reasons. Of the namespaces for which no ClusterBackupBank is shown."""
    retained: Sequence[Retained] = ()


@options(
    GetOptions,
    Option("kind", nargs="?", metavar="KIND", words=_KINDS, help=f"one of: {', '.join(_KINDS)}; or KIND/NAME"),
    Option(
        "names", nargs="*", metavar="NAME", help="only objects with this name, or of the volume with this name or ID"
    ),
    Option("--problems", action="store_true", help="only objects that have failed or need attention"),
    Option(
        "--max-age",
        type=duration_arg,
        metavar="DURATION",
        help="for volumes: fail if a volume or root disk has no good backup this recent, such as 26h",
    ),
    list_option("--exclude", "for volumes: leave out the volumes, PVCs and servers with this ID, name or pattern"),
    Option("--no-root-disk", action="store_true", help="with --max-age: accept root disks without a backup"),
    Option("--skip-ephemeral-disks", action="store_true", help="with --max-age: accept servers with ephemeral disks"),
    Option("-l", "--selector", default="", metavar="LABELS", help="only objects with these labels, as in kubectl"),
    Option("-A", "--all-namespaces", action="store_true", help="list the objects of all namespaces"),
    Option(
        "--bank",
        metavar="BANK",
        help="for volumes: the BackupBank, or a bank configuration file, directory or URL to work without Kubernetes",
    ),
    *CLOUD,
    CREDENTIALS,
    *CLUSTER,
    Option(*OUTPUT.names, **{**OUTPUT.how, "choices": ("table", "wide", "json")}),
)
def get(arguments: GetOptions) -> int:
    """List volumes, backups, restores and other objects, with the newest last.

    `get points` lists RecoveryPoints, which are the backups of all sites in a bank.
    `get volumes` lists each PVC and each other volume in the cloud and in the bank,
    with its protection, last backup, last drill, size and policies. `get pvc` lists
    only the PVCs. With -A, both read only the cluster (docs/reference/volumes.md).

    Without KIND, the command lists the newest objects, all objects that have a
    problem, the PVCs that a ClusterBackupBank does not protect, and the volumes that
    rollbacks have retained. With -A, it also lists the ClusterBackupBanks (cbank).

    Examples:
      cinderbank get
      cinderbank get volumes
      cinderbank get volumes -A --problems
      cinderbank get volumes --max-age 26h --exclude 'scratch-*'
      cinderbank get points db
    """
    word, names = arguments.kind_word, arguments.all_names
    if arguments.lists_volumes:
        return get_volumes(names, arguments)
    if word.lower() in CLUSTER_BANK_WORDS:
        return show_cluster_banks(names, arguments, selector=arguments.selector, only_problems=arguments.problems)
    if word and word.lower() not in KINDS:
        raise InvalidSpec(f"{word!r} is not a kind; the kinds are: {', '.join(_KINDS)}")
    kinds = [KINDS[word.lower()]] if word else [kind for kind in KIND_WORDS if kind != RECOVERY_POINT]
    cluster = cluster_of(arguments)
    listed = _list_objects(cluster, kinds, arguments)
    found = [raw for raw in listed if not names or names & names_of(raw)]
    if arguments.problems:
        found = _with_problems(found)
    if kinds == [RECOVERY_POINT]:
        with suppress(Forbidden):
            for bank in cluster.all(BACKUP_BANK, everywhere=arguments.all_namespaces):
                prefix = f"{view_by_kind(bank).metadata.namespace}: " if arguments.all_namespaces else ""
                say(prefix + describe_catalog(bank))
    if missing := names.difference(*map(names_of, found)):
        raise SourceGone(f"no {KIND_WORDS[kinds[0]]} matches {', '.join(sorted(missing))}")
    overview = _Overview() if word else _read_overview(cluster, listed, arguments)
    if arguments.output == "json":
        optional = {"clusterBanks": overview.parents, "retainedVolumes": [each.to_row() for each in overview.retained]}
        print_json({"items": list(map(_with_locked_until, found))} | {key: it for key, it in optional.items() if it})
    else:
        _print_tables(found, overview, arguments, cluster.namespace)
    return OK


def _with_problems(objects: Sequence[Raw]) -> list[Raw]:
    return list(filter(needs_attention, without_outdated_flaws(objects)))


def _list_objects(cluster: Cluster, kinds: Sequence[str], arguments: GetOptions) -> list[Raw]:
    fetch = cluster.all if arguments.kind else cluster.all_if_served
    found: list[Raw] = []
    try:
        for kind in kinds:
            found += sorted(fetch(kind, arguments.selector, everywhere=arguments.all_namespaces), key=sort_time)
    except Forbidden as error:
        if arguments.all_namespaces:
            error.message = cluster.all_namespaces_refusal
        raise
    return found


def _read_overview(cluster: Cluster, listed: list[Raw], arguments: GetOptions) -> _Overview:
    banks = [raw for raw in listed if raw["kind"] == BACKUP_BANK]
    everywhere = arguments.all_namespaces
    parents = list(cluster.all_if_served(CLUSTER_BACKUP_BANK, arguments.selector)) if everywhere else []
    if parents:
        warn_if_operator_is_down(cluster)
    if arguments.problems:
        parents = [raw for raw in parents if cluster_bank_problems(raw)]
    now = datetime.now(UTC)
    verdicts = [] if parents else judge_reports(best_verdicts(banks, now), listed)
    if not arguments.problems:
        return _Overview(parents, verdicts, find_retained(cluster, banks, everywhere=everywhere))
    problems = [(it, reason) for it, reason in verdicts if reason not in HARMLESS_STATES or it.pvc.has_earlier_backups]
    return _Overview(parents, problems)


def _print_tables(found: list[Raw], overview: _Overview, arguments: GetOptions, namespace: str) -> None:
    problem_uids = {raw["metadata"]["uid"] for raw in _with_problems(found)}
    for number, kind in enumerate(dict.fromkeys(raw["kind"] for raw in found)):
        shown = objects = [raw for raw in found if raw["kind"] == kind]
        if not arguments.kind:
            shown = [
                *(raw for raw in objects[:-MAX_RECENT] if raw["metadata"]["uid"] in problem_uids),
                *objects[-MAX_RECENT:],
            ]
        rows = [_table_row(raw, arguments) for raw in shown]
        print(end="\n" if number else "")
        print_table(" ".join(name for name in rows[0] if any(row[name] != "" for row in rows)), rows)
        if len(shown) < len(objects):
            print(f"and {len(objects) - len(shown)} older ones: {suggest(arguments, 'get', KIND_WORDS[kind])}")
    has_summary = overview.parents or overview.verdicts
    print(end="\n" if found and has_summary else "")
    print_cluster_banks(overview.parents)
    print_labeled(verdict_lines(overview.verdicts), width=LABEL_WIDTH)
    banks = [BackupBank(raw) for raw in found if raw["kind"] == BACKUP_BANK]
    print_diverged(banks)
    moves = [describe_unfinished_move(each) for each in banks if is_move_unfinished(each)]
    print_labeled([("Unfinished:", text) for text in moves], width=LABEL_WIDTH)
    print_retained(overview.retained)
    warn_of_root_disks(found)
    _explain_banks(banks)
    if overview.parents:
        say(f"{suggest(arguments, 'get', 'volumes', '-A')} lists every PVC with its last backup.")
    if not (found or has_summary):
        say(f"Nothing was found in {'any namespace' if arguments.all_namespaces else f'namespace {namespace}'}.")
    elif count := len(problem_uids):
        say(f"{count} with a problem: {suggest(arguments, 'describe', 'NAME')} shows what to do.")


def _explain_banks(banks: Sequence[BackupBank]) -> None:
    if any(each.status.counts or each.status.size for each in banks):
        say(SIZE_REMARK)
    if any(why_bank_is_stale(each, datetime.now(UTC)) for each in banks):
        say("Warning: the operator is not working, so the other states are out of date. `cinderbank doctor` shows why.")


def _with_locked_until(raw: Raw) -> Raw:
    """Return the object with `status.lockedUntil: null` if it is a backup without a lock, as in `bank list`."""
    if raw["kind"] not in (VOLUME_BACKUP, RECOVERY_POINT):
        return raw
    status = raw.get("status") or {}
    return raw | {"status": status | {"lockedUntil": status.get("lockedUntil")}}


def _table_row(raw: Raw, arguments: GetOptions) -> dict[str, object]:
    row: dict[str, object] = {"namespace": view_by_kind(raw).metadata.namespace if arguments.all_namespaces else ""}
    cells = cells_of(raw, wide=arguments.output == "wide")
    pvc = cells.pop("PVC", "")
    pvc_of_point = cells.pop("Claim", "")
    row["claim"] = source_pvc_of(raw).partition("/")[2] if raw["kind"] == VOLUME_BACKUP else pvc or pvc_of_point
    row |= {"name": title(raw)} | {name.lower(): cell for name, cell in cells.items()}
    if raw["kind"] in (VOLUME_BACKUP, RECOVERY_POINT):
        row["origin"] = describe_restore_origin(point.metadata) if (point := backup_of(raw)) else ""
    return row
