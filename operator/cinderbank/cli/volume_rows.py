"""The rows of `get volumes` and `get pvc`: their fields, and how they are printed."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime

from cinderbank.bank.catalog.backup import Backup
from cinderbank.cli.backends.interface import ProjectVolumes
from cinderbank.cli.cluster import print_labeled
from cinderbank.cli.get_options import GetOptions
from cinderbank.cli.output.formats import Row, print_json, print_table, say
from cinderbank.cli.protection_report import LABEL_WIDTH, print_retained
from cinderbank.cli.volume_check import Disks
from cinderbank.client.catalog.restored_volumes import with_json_origin
from cinderbank.client.pvc.retained_volumes import Retained
from cinderbank.client.volumes.drills import Drill
from cinderbank.client.volumes.volume import Volume
from cinderbank.text.time_format import format_time

ROOT_DISK = "root disk"
DRILLS = "drills"
"""The name under which `Listing.unknown` says that the drills could not be read."""
MAX_CAUSES = 5
EMPTY_ROW: Row = {
    "namespace": "",
    "pvc": "",
    "claim": "",
    "name": "",
    "volumeID": None,
    "sizeBytes": None,
    "status": "",
    "protection": "",
    "cause": "",
    "needsAttention": False,
    "policies": [],
    "site": "",
    "newestAt": None,
    "backupID": None,
    "bank": "",
    "backupNamespace": "",
    "lastDrill": None,
    "origin": "",
    "recoveryCommand": "",
    "isFolded": False,
}
"""docs/reference/volumes.md explains the fields. `isFolded` marks the rows that are printed within that of their PVC."""

_COLUMNS = (
    "namespace claim name volumeID status protection last-backup last-drill sizeBytes policies site overdue"
    " other-volumes origin"
)
_ALWAYS_SHOWN = ("last-backup", "sizeBytes")
_WIDE_FOR_PVCS = {"name": "", "volumeID": "", "status": "", "site": "", "origin": ""}


@dataclass(kw_only=True)
class Listing:
    rows: list[Row]
    """One for each volume, and for each PVC without one."""
    history: Sequence[Backup]
    disks: Disks
    project: ProjectVolumes | None = None
    """None if the rows come only from the objects of the cluster."""
    retained: Sequence[Retained] = ()
    unknown: Mapping[str, str] = field(default_factory=dict)
    """Why volumes may be missing, by the name of what is not known."""
    lacks_pvcs: bool = False


def verdict_fields(volume: Volume) -> Row:
    """Return the fields that only the objects of a cluster can give."""
    return {
        "namespace": volume.pvc.namespace if volume.pvc else volume.namespace,
        "pvc": volume.pvc.name if volume.pvc else "",
        "claim": volume.pvc_label,
        "protection": "Replaced" if volume.is_replaced else volume.verdict.reason,
        "cause": volume.verdict.cause,
        "needsAttention": volume.needs_attention,
        "lastDrill": volume.last_drill and _drill_fields(volume.last_drill),
        "recoveryCommand": volume.recovery_command,
        "isFolded": volume.is_folded,
    }


def _drill_fields(drill: Drill) -> Row:
    return {
        "namespace": drill.namespace,
        "name": drill.name,
        "result": drill.result.value,
        "reason": drill.reason,
        "endedAt": drill.ended_at,
        "backupID": drill.backup_id,
    }


def utc_time(unix_seconds: float) -> datetime:
    return datetime.fromtimestamp(unix_seconds, UTC)


def print_rows(listing: Listing, rows: Sequence[Row], arguments: GetOptions, json_fields: Row) -> None:
    project = listing.project
    nested = _nest(list(map(with_json_origin, rows)) if arguments.output == "json" else rows)
    if arguments.output == "json":
        unknown = [{"name": name, "message": message} for name, message in listing.unknown.items()]
        print_json({"cloud": project and project.location, "volumes": nested, "unknown": unknown, **json_fields})
        return
    if project:
        say(f"Cloud: {project.location}")
    cells = [_cells_of(row, arguments, is_wide=arguments.output == "wide" or project is not None) for row in nested]
    if DRILLS in listing.unknown:
        cells = [{**each, "last-drill": "unknown"} for each in cells]
    columns = [name for name in _COLUMNS.split() if name in _ALWAYS_SHOWN or any(each.get(name) for each in cells)]
    if not print_table(" ".join(columns), cells):
        say("Nothing was found, but some volumes are unknown." if listing.unknown else "Nothing was found.")
    recreated = [row for row in rows if row["recoveryCommand"]]
    print_labeled((("May be empty:", _recovery_advice(row)) for row in recreated), width=LABEL_WIDTH)
    shown = {row["volumeID"] for row in rows}
    print_retained([each for each in listing.retained if each.volume_id in shown])
    causes = list(dict.fromkeys(row["cause"] for row in nested if row["cause"]))
    for cause in causes[:MAX_CAUSES]:
        say(f"Warning: {cause}.")
    if len(causes) > MAX_CAUSES:
        say("The field `cause` of -o json has the other causes.")


def _recovery_advice(row: Row) -> str:
    return f"{row['claim']}: an earlier PVC of this name has backups. `{row['recoveryCommand']}` brings them back."


def _nest(rows: Sequence[Row]) -> list[Row]:
    """Move the other volumes of each PVC into its row. One that was selected without its PVC keeps its own."""
    others: dict[str, list[Row]] = {row["claim"]: [] for row in rows if not row["isFolded"]}
    outer = []
    for row in rows:
        fields = {name: value for name, value in row.items() if name != "isFolded"}
        if row["isFolded"] and row["claim"] in others:
            others[row["claim"]].append(fields)
        else:
            outer.append(fields)
    return [{**row, "otherVolumes": others.pop(row["claim"], [])} for row in outer]


def _cells_of(row: Row, arguments: GetOptions, *, is_wide: bool) -> Row:
    cells = {
        **row,
        "namespace": row["namespace"] if arguments.all_namespaces else "",
        "last-backup": row["newestAt"] or ("unknown" if row["protection"] == "Unknown" else "none"),
        "last-drill": _describe_drill(row),
        "other-volumes": str(len(row["otherVolumes"]) or ""),
    }
    if arguments.all_namespaces or arguments.lists_only_pvcs:
        cells["claim"] = row["claim"].removeprefix(f"{row['namespace']}/")
    return cells | _WIDE_FOR_PVCS if row["pvc"] and not is_wide else cells


def _describe_drill(row: Row) -> str:
    if drill := row["lastDrill"]:
        return f"{drill['result']} {format_time(drill['endedAt'])}" if drill["endedAt"] else str(drill["result"])
    return "none" if row["protection"] else ""  # without a cluster, drills are not known
