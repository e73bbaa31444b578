"""`cinderbank get` and `describe`: list our objects, and explain one of them."""

from __future__ import annotations

import argparse
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict
from datetime import UTC, datetime

from cinderbank.api.kinds import RESOURCES
from cinderbank.api.run_status import shown_bytes, shown_seconds
from cinderbank.cli.answers import print_json, print_table
from cinderbank.cli.bank import OK, OUTPUT, Option, options
from cinderbank.cli.cluster import CLUSTER, OBJECTS, cluster_of, command, print_labeled, problem_lines, say
from cinderbank.client.advice import activity, explained, has_failed, is_ready, problems
from cinderbank.client.cluster import KINDS, WORDS, Cluster, at, condition, kind_and_name, kind_named, title
from cinderbank.client.operators import absence, has_worked_lately
from cinderbank.client.points import claim_in
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone
from cinderbank.kube.objects import BACKUP_BANK, RECOVERY_POINT, VOLUME_BACKUP, VOLUME_RESTORE, Raw, time_of
from cinderbank.kube.paths import events_path
from cinderbank.model import MESSAGE, REASON, Column

COLUMNS = {each.kind: each.columns for each in RESOURCES}
NEWEST = 10
"""The number of Events that `describe` shows, and of objects without a problem of each kind in the overview."""


@options(
    Option("kind", nargs="?", metavar="KIND", help=f"one of: {', '.join(WORDS.values())}; or KIND/NAME"),
    Option(
        "names", nargs="*", metavar="NAME", help="only objects with this name, or of the volume with this name or id"
    ),
    Option("--problems", action="store_true", help="only objects that have failed or need attention"),
    Option("-l", "--selector", default="", metavar="LABELS", help="only objects with these labels, as in kubectl"),
    Option("-A", "--all-namespaces", action="store_true", help="objects of all namespaces"),
    *CLUSTER,
    Option(*OUTPUT.names, **{**OUTPUT.how, "choices": ("table", "wide", "json")}),
)
def get(arguments: argparse.Namespace) -> int:
    """List objects, the newest last. Points are the backups in a bank, of all sites.
    Without a kind: the newest objects, and all that have a problem.

    Examples:
      cinderbank get
      cinderbank get points db
    """
    word, _, name = (arguments.kind or "").partition("/")
    kinds = [kind_named(word)] if word else [kind for kind in WORDS if kind != RECOVERY_POINT]
    cluster, names = cluster_of(arguments), {name, *arguments.names} - {""}
    found = [
        raw
        for kind in kinds
        for raw in sorted(cluster.all(kind, arguments.selector, everywhere=arguments.all_namespaces), key=_moment)
        if (not names or names & _names(raw)) and (not arguments.problems or _needs_attention(raw))
    ]
    if kinds == [RECOVERY_POINT]:
        for bank in cluster.all(BACKUP_BANK):
            say(catalogue_state(bank))
    if missing := names.difference(*map(_names, found)):
        raise SourceGone(f"no {WORDS[kinds[0]]} matches {', '.join(sorted(missing))}")
    if arguments.output == "json":
        print_json({"items": found})
        return OK
    for number, kind in enumerate(dict.fromkeys(raw["kind"] for raw in found)):
        shown = objects = [raw for raw in found if raw["kind"] == kind]
        if not word:
            shown = [*filter(_needs_attention, objects[:-NEWEST]), *objects[-NEWEST:]]
        rows = [_row(raw, arguments) for raw in shown]
        print(end="\n" if number else "")
        print_table(" ".join(name for name in rows[0] if any(row[name] != "" for row in rows)), rows)
        if len(shown) < len(objects):
            print(f"and {len(objects) - len(shown)} older ones: {command(arguments, 'get', WORDS[kind])}")
    if not found:
        say(
            f"Nothing was found in {'any namespace' if arguments.all_namespaces else f'namespace {cluster.namespace}'}."
        )
    elif count := sum(map(_needs_attention, found)):
        say(f"{count} with a problem: {command(arguments, 'describe', 'NAME')} says what to do.")
    return OK


def catalogue_state(bank: Raw) -> str:
    read_at = time_of(at(bank, "status.catalog.lastSyncTime"))
    if read_at is None:
        return f"The catalogue of {title(bank)} is not complete yet."
    points, backups = (at(bank, f"status.catalog.{each}") or 0 for each in ("recoveryPoints", "backups"))
    return f"The catalogue has {points} of the {backups} backups that {title(bank)} had {_age(read_at)} ago."


def _needs_attention(raw: Raw) -> bool:
    return any(not each.passes for each in problems(raw))


def _moment(raw: Raw) -> str:
    snapshot_time = raw["kind"] == RECOVERY_POINT and at(raw, "status.snapshotTime")
    return str(snapshot_time or raw["metadata"]["creationTimestamp"])


def _names(raw: Raw) -> set[str]:
    """Returns the name of the object, and the names and ids of its volume."""
    paths = (
        "metadata.name", "spec.source.volumeName", "spec.source.volumeID", "spec.source.persistentVolumeClaim.name",
        "spec.volumeID", "spec.target.name", "status.source.name", "status.source.volumeID", "status.volumeName",
    )  # fmt: skip
    claim = claim_in(raw)
    return set(filter(None, (claim, claim.partition("/")[2], *(at(raw, path) for path in paths))))


def _row(raw: Raw, arguments: argparse.Namespace) -> dict[str, object]:
    row: dict[str, object] = {"namespace": raw["metadata"]["namespace"] if arguments.all_namespaces else ""}
    columns = [each for each in COLUMNS[raw["kind"]] if not each.wide or arguments.output == "wide"]
    return row | {"name": title(raw)} | {each.name.lower(): _cell(raw, each) for each in columns}


def _cell(raw: Raw, column: Column) -> str:
    """Evaluates the two forms of JSONPath that the columns of our CRDs have."""
    of_condition = re.search(r'type=="(\w+)"\)\]\.(\w+)', column.path)
    value = condition(raw, of_condition[1]).get(of_condition[2]) if of_condition else at(raw, column.path[1:])
    if column.type == "date" and (moment := time_of(value)):
        return _age(moment) if column.name == "Age" else f"{moment:%Y-%m-%d %H:%M:%S}Z"
    if isinstance(value, dict):
        return ",".join(f"{name}={text}" for name, text in value.items())
    return "" if value is None else str(value)


def _age(moment: datetime) -> str:
    return shown_seconds(max(0, int((datetime.now(UTC) - moment).total_seconds())))


def named_objects(cluster: Cluster, words: Sequence[str], *, by_volume: bool = False) -> list[Raw]:
    """Finds `NAME...`, `KIND/NAME...` or `KIND NAME...`. With `by_volume`, the name of a volume stands for its newest
    backup or restore. Raises SourceGone, InvalidSpec."""
    if len(words) > 1 and words[0].lower() in KINDS:
        words = [f"{words[0]}/{name}" for name in words[1:]]
    found = []
    for given in words:
        try:
            found.append(cluster.find(given))
        except SourceGone:
            named, name = kind_and_name(given)
            kinds = [named] if named else [VOLUME_BACKUP, VOLUME_RESTORE]
            runs = [raw for kind in kinds for raw in cluster.all(kind) if name in _names(raw)]
            if not runs:
                raise
            found.append(max(runs, key=_moment))
            if not by_volume:
                raise InvalidSpec(f"{name!r} is a volume; name an object, such as {title(found[-1])}") from None
    return found


@options(OBJECTS, *CLUSTER, OUTPUT)
def describe(arguments: argparse.Namespace) -> int:
    """Say what an object does, why it waits or has failed, and what to do.
    The name of a volume stands for its newest backup or restore.

    Examples:
      cinderbank describe db
      cinderbank describe bank/main
    """
    cluster = cluster_of(arguments)
    objects, events = named_objects(cluster, arguments.objects, by_volume=True), []
    with suppress(Forbidden):
        events = sorted(cluster.api.list_all(events_path(cluster.namespace)), key=lambda it: it.get("eventTime") or "")
    items, absent = [], None
    with suppress(Forbidden):
        absent = None if has_worked_lately(cluster) else absence(cluster)
    for number, raw in enumerate(objects):
        own = [each for each in events if at(each, "regarding.uid") == raw["metadata"]["uid"]][-NEWEST:]
        found, step = problems(raw), next_step(raw, arguments)
        if absent and not at(raw, "status.completionTime"):  # its status may look well, but is old
            found = [explained("NotSeen", absent), *(each for each in found if each.reason != "NotSeen")]
        items.append({"object": raw, "problems": list(map(asdict, found)), "next": step, "events": own})
        if arguments.output != "json":
            print(end="\n" if number else "")
            news = [each for each in own if all(each.get("note") != problem.message for problem in found)]
            print_labeled([*_facts(raw), *map(_event, news)], width=17)
            for problem in found:
                print()
                print_labeled(problem_lines(problem), width=17)
            print_labeled([("Next:", step)], width=17)
    if arguments.output == "json":
        print_json({"items": items})
    return OK


def _facts(raw: Raw) -> Iterator[tuple[str, object]]:
    yield "Name:", f"{title(raw)} in namespace {raw['metadata']['namespace']}"
    for column in COLUMNS[raw["kind"]]:
        if column not in (REASON, MESSAGE):
            yield f"{column.name.replace('-', ' ')}:", _cell(raw, column)
    if cloud := at(raw, "spec.cloudCredentialsRef"):
        yield "Cloud:", f"{cloud['cloudName']} in Secret {cloud['secretName']}"
    if raw["kind"] == VOLUME_BACKUP and (progress := at(raw, "status.progress")):
        stored, reused, zero = (shown_bytes(progress[f"bytes{each}"]) for each in ("Stored", "Reused", "Zero"))
        yield "Data:", f"{stored} stored, {reused} unchanged, {zero} of zeros"
    if raw["kind"] == BACKUP_BANK:
        yield "Points:", catalogue_state(raw)
    yield "No device:", at(raw, "status.noDevice.message")
    for each in at(raw, "status.temporaries") or ():
        yield "Temporary:", f"{each['kind']} {each['id']}"
    warned = [each for part in ("resolved", "placement") for each in at(raw, f"status.{part}.warnings") or ()]
    for each in at(raw, "status.plan.warnings") or warned:
        yield "Warning:", each["message"]
    ready = condition(raw, "Ready")
    if all(each.reason != ready.get("reason") for each in problems(raw)):
        yield "State:", activity(raw)


def _event(event: Raw) -> tuple[str, object]:
    moment = time_of(event.get("eventTime"))
    return "Event:", f"{_age(moment) if moment else '?'} ago, {event.get('reason')}: {event.get('note')}"


def next_step(raw: Raw, arguments: argparse.Namespace) -> str:
    """Says how a backup or restore goes on after the user has followed the advice. Empty if there is nothing to do."""
    if raw["kind"] not in (VOLUME_BACKUP, VOLUME_RESTORE) or is_ready(raw) or at(raw, "metadata.deletionTimestamp"):
        return ""
    if has_failed(raw):
        return (
            f"This object has ended. {command(arguments, 'retry', title(raw))} creates a new {raw['kind']} like it;"
            " add `--set FIELD=VALUE` for each field to change."
        )
    follow = f"{command(arguments, 'wait', title(raw))} shows the progress."
    if _needs_attention(raw) and not at(raw, "status.outcome"):
        return f"The operator continues by itself after the cause is corrected. {follow}"
    return follow
