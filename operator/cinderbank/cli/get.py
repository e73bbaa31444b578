"""The command `cinderbank get`."""

from __future__ import annotations

import argparse
from contextlib import suppress

from cinderbank.api.view import view_by_kind
from cinderbank.cli.backends.select import CLOUD
from cinderbank.cli.cluster import CREDENTIALS, cluster_of, suggest
from cinderbank.cli.cluster_banks import CLUSTER_BANK_WORDS, print_cluster_banks, show_cluster_banks
from cinderbank.cli.command import CLUSTER, OUTPUT, Option, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.get_volumes import get_volumes, warn_of_root_disks
from cinderbank.cli.object_lookup import MAX_RECENT, cells_of, describe_catalog, names_of, needs_attention, sort_time
from cinderbank.cli.output.formats import print_json, print_table, say
from cinderbank.client.catalog.from_cluster import point_of, source_pvc_of
from cinderbank.client.catalog.restored_volumes import describe_restore_origin
from cinderbank.client.cluster import KIND_WORDS, parse_kind, title
from cinderbank.client.cluster_banks import cluster_bank_problems
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, RECOVERY_POINT, VOLUME_BACKUP, Raw

_KINDS = (*KIND_WORDS.values(), "cbank", "volume")


@options(
    Option("kind", nargs="?", metavar="KIND", words=_KINDS, help=f"one of: {', '.join(_KINDS)}; or KIND/NAME"),
    Option(
        "names", nargs="*", metavar="NAME", help="only objects with this name, or of the volume with this name or ID"
    ),
    Option("--problems", action="store_true", help="only objects that have failed or need attention"),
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
def get(arguments: argparse.Namespace) -> int:
    """List volumes, backups, restores and other objects, with the newest last.

    `get points` lists RecoveryPoints, which are the backups of all sites in a bank.
    `get volumes` lists the volumes in the cloud and in the bank, each with its
    policies and its newest backup. Without KIND, the command lists the newest
    objects and all objects that have a problem. With -A, it ends with the
    ClusterBackupBanks (cbank) and the PVCs that they do not protect.

    Examples:
      cinderbank get
      cinderbank get volumes
      cinderbank get points db
    """
    word, _, name = (arguments.kind or "").partition("/")
    if word.lower() in ("volume", "volumes"):
        return get_volumes({name, *arguments.names} - {""}, arguments)
    if any(vars(arguments).get(each) for each in ("bank", "clouds", "cloud", "credentials")):
        raise InvalidSpec(
            "--bank, --os-cloud and --credentials are for `get volumes`; `cinderbank bank list` lists a bank"
        )
    if word.lower() in CLUSTER_BANK_WORDS:
        return show_cluster_banks({name, *arguments.names} - {""}, arguments)
    kinds = [parse_kind(word)] if word else [kind for kind in KIND_WORDS if kind != RECOVERY_POINT]
    cluster, names = cluster_of(arguments), {name, *arguments.names} - {""}
    fetch = cluster.all if word else cluster.all_if_served
    found = [
        raw
        for kind in kinds
        for raw in sorted(fetch(kind, arguments.selector, everywhere=arguments.all_namespaces), key=sort_time)
        if (not names or names & names_of(raw)) and (not arguments.problems or needs_attention(raw))
    ]
    if kinds == [RECOVERY_POINT]:
        with suppress(Forbidden):
            for bank in cluster.all(BACKUP_BANK, everywhere=arguments.all_namespaces):
                say(f"{view_by_kind(bank).metadata.namespace}: " * arguments.all_namespaces + describe_catalog(bank))
    if missing := names.difference(*map(names_of, found)):
        raise SourceGone(f"no {KIND_WORDS[kinds[0]]} matches {', '.join(sorted(missing))}")
    listed = fetch(CLUSTER_BACKUP_BANK, arguments.selector) if arguments.all_namespaces and not word else ()
    parents = [raw for raw in listed if not arguments.problems or cluster_bank_problems(raw)]
    if arguments.output == "json":
        print_json({"items": list(map(_with_locked_until, found))} | ({"clusterBanks": parents} if parents else {}))
    else:
        _print_tables(found, parents, arguments, cluster.namespace)
    return OK


def _print_tables(found: list[Raw], parents: list[Raw], arguments: argparse.Namespace, namespace: str) -> None:
    for number, kind in enumerate(dict.fromkeys(raw["kind"] for raw in found)):
        shown = objects = [raw for raw in found if raw["kind"] == kind]
        if not arguments.kind:
            shown = [*filter(needs_attention, objects[:-MAX_RECENT]), *objects[-MAX_RECENT:]]
        rows = [_table_row(raw, arguments) for raw in shown]
        print(end="\n" if number else "")
        print_table(" ".join(name for name in rows[0] if any(row[name] != "" for row in rows)), rows)
        if len(shown) < len(objects):
            print(f"and {len(objects) - len(shown)} older ones: {suggest(arguments, 'get', KIND_WORDS[kind])}")
    print(end="\n" if found and parents else "")
    print_cluster_banks(parents)
    warn_of_root_disks(found)
    if not (found or parents):
        say(f"Nothing was found in {'any namespace' if arguments.all_namespaces else f'namespace {namespace}'}.")
    elif count := sum(map(needs_attention, found)):
        say(f"{count} with a problem: {suggest(arguments, 'describe', 'NAME')} shows what to do.")


def _with_locked_until(raw: Raw) -> Raw:
    """Return the object with `status.lockedUntil: null` if it is a backup without a lock, as in `bank list`."""
    if raw["kind"] not in (VOLUME_BACKUP, RECOVERY_POINT):
        return raw
    status = raw.get("status") or {}
    return raw | {"status": status | {"lockedUntil": status.get("lockedUntil")}}


def _table_row(raw: Raw, arguments: argparse.Namespace) -> dict[str, object]:
    row: dict[str, object] = {"namespace": view_by_kind(raw).metadata.namespace if arguments.all_namespaces else ""}
    cells = cells_of(raw, wide=arguments.output == "wide")
    row |= {"name": title(raw)} | {name.lower(): cell for name, cell in cells.items()}
    if raw["kind"] == VOLUME_BACKUP:
        row["claim"] = source_pvc_of(raw).partition("/")[2]
    if raw["kind"] in (VOLUME_BACKUP, RECOVERY_POINT):
        row["origin"] = describe_restore_origin(point.metadata) if (point := point_of(raw)) else ""
    return row
