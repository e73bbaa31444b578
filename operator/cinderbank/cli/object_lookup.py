"""Finds custom resources by the names that users type, and formats the fields that several commands show."""

import re
from collections.abc import Sequence
from datetime import UTC, datetime

from cinderbank.api.backup_bank import AccessMode, is_read_only
from cinderbank.api.kinds import RESOURCES
from cinderbank.api.run_status import format_short_duration
from cinderbank.api.view import EPOCH, BackupBank, RecoveryPoint, RunView, VolumeBackup, VolumeRestore, view_by_kind
from cinderbank.bank.history.point_in_time import format_exact_time
from cinderbank.cli.cluster import suggest
from cinderbank.cli.option_types import ClusterOptions
from cinderbank.client.advice import find_problems, has_failed, is_ready, is_reserved
from cinderbank.client.catalog.from_cluster import source_pvc_of
from cinderbank.client.cluster import KINDS, Cluster, condition, split_kind_name, title
from cinderbank.client.object_lock import format_lock, format_lock_setting
from cinderbank.client.pvc.rollbacks import PvcRestore
from cinderbank.client.staleness import why_bank_is_stale
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.kube.drill_records import drilled_pvc
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE, Raw
from cinderbank.model import LOCKED_UNTIL_COLUMN, Column
from cinderbank.text.mappings import value_at
from cinderbank.text.time_format import format_time, parse_time_or_none

COLUMNS = {each.kind: each.columns for each in RESOURCES}
MAX_RECENT = 10
"""The number of Events that `describe` shows, and of objects without a problem of each kind in the overview."""
STALE_CELLS = {"Ready": "Unknown", "Reason": "NotSeen"}
"""What a table shows instead of a status that the operator no longer updates."""
SIZE_REMARK = (
    "SIZE is that of a bank's current objects at its last garbage collection; old versions are not counted. ADDED is"
    " only what the existing backups have added, without the data that they share with deleted ones."
)


def run_of(raw: Raw) -> RunView:
    return VolumeBackup(raw) if raw["kind"] == VOLUME_BACKUP else VolumeRestore(raw)


def describe_catalog(bank: Raw) -> str:
    catalog = BackupBank(bank).status.catalog
    if catalog is None or catalog.last_sync_time is None:
        return f"The catalog of {title(bank)} is not complete yet."
    return (
        f"The catalog has {catalog.recovery_points} of the {catalog.backups} backups that {title(bank)} had"
        f" {format_age(catalog.last_sync_time)} ago."
    )


def needs_attention(raw: Raw) -> bool:
    return any(not each.passes for each in find_problems(raw))


def sort_time(raw: Raw) -> datetime:
    found = view_by_kind(raw)
    snapshot_time = found.status.snapshot_time if isinstance(found, RecoveryPoint) else None
    return snapshot_time or found.metadata.creation_timestamp or EPOCH


def names_of(raw: Raw) -> set[str]:
    found, pvc = view_by_kind(raw), source_pvc_of(raw)
    names: list[str | None] = [found.metadata.name, pvc, pvc.partition("/")[2]]
    if isinstance(found, RunView) and (volume := found.status.source):
        names += [volume.name, volume.id]
    match found:
        case VolumeBackup():
            source, pvc_ref = found.spec.source, found.spec.source.persistent_volume_claim
            names += [found.volume_name, source.volume_name, source.volume_id, pvc_ref.name if pvc_ref else None]
        case VolumeRestore():
            names += [found.spec.target.name, PvcRestore(raw).pvc, drilled_pvc(found)]
        case RecoveryPoint():
            names += [found.spec.volume_id, found.status.volume_name]
    return set(filter(None, names))


def cell_of(raw: Raw, column: Column) -> str:
    """Return the text of an object's cell. Supports the two forms of JSONPath that the columns of our CRDs use."""
    match = re.search(r'type=="(\w+)"\)\]\.(\w+)', column.path)
    value = condition(raw, match[1]).get(match[2]) if match else value_at(raw, column.path[1:])
    # A column with a future time is declared as a string, because kubectl prints a date as its age.
    is_time = column.type == "date" or column.path.endswith("Time")
    if is_time and (moment := parse_time_or_none(value)):
        return format_age(moment) if column.name in ("Age", "Lag") else format_time(moment)
    if isinstance(value, dict):
        return ",".join(f"{name}={text}" for name, text in value.items())
    return "" if value is None else str(value)


def cells_of(raw: Raw, *, wide: bool) -> dict[str, str]:
    """Return an object's cells by column name, with what JSONPath cannot express: whether a lock has expired or a
    status is out of date, that `spec.at` makes a bank read-only, and the PVC of a drill. Locks are included even
    without `wide`."""
    found, cells = view_by_kind(raw), {}
    for column in COLUMNS[raw["kind"]]:
        if column is LOCKED_UNTIL_COLUMN and isinstance(found, VolumeBackup | RecoveryPoint):
            cells[column.name] = format_lock(found.status.locked_until, datetime.now(UTC))
        elif column.path == ".spec.accessMode" and isinstance(found, BackupBank):
            spec = found.spec
            cells[column.name] = AccessMode.READ_ONLY.value if is_read_only(spec) else cell_of(raw, column)
            cells |= {"Lock": format_lock_setting(spec), "At": format_exact_time(spec.at) if spec.at else ""}
        elif column.name == "PVC" and isinstance(found, VolumeRestore):
            cells[column.name] = drilled_pvc(found) or cell_of(raw, column)
        elif wide or not column.wide:
            cells[column.name] = cell_of(raw, column)
    if isinstance(found, BackupBank) and why_bank_is_stale(found, datetime.now(UTC)):
        cells |= STALE_CELLS
    return cells


def format_age(moment: datetime) -> str:
    return format_short_duration(max(0, int((datetime.now(UTC) - moment).total_seconds())))


def find_objects(cluster: Cluster, words: Sequence[str], *, by_volume: bool = False) -> list[Raw]:
    """Find `NAME...`, `KIND/NAME...` or `KIND NAME...`. With `by_volume`, the name of a volume stands for its newest
    backup or restore. Raises SourceGone, InvalidSpec."""
    if len(words) > 1 and words[0].lower() in KINDS:
        words = [f"{words[0]}/{name}" for name in words[1:]]
    found = []
    for given in words:
        try:
            found.append(cluster.find(given))
        except SourceGone:
            named_kind, name = split_kind_name(given)
            kinds = [named_kind] if named_kind else [VOLUME_BACKUP, VOLUME_RESTORE]
            runs = [raw for kind in kinds for raw in cluster.all(kind) if name in names_of(raw)]
            if not runs:
                raise
            found.append(max(runs, key=sort_time))
            if not by_volume:
                raise InvalidSpec(f"{name!r} is a volume; name an object, such as {title(found[-1])}") from None
    return found


def next_step_for(raw: Raw, arguments: ClusterOptions) -> str:
    """Return how the user continues a backup or restore after following the advice, or "" if nothing is needed."""
    run = view_by_kind(raw)
    if not isinstance(run, RunView) or is_ready(raw) or run.metadata.deletion_timestamp:
        return ""
    if has_failed(raw):
        return (
            f"This object has ended. {suggest(arguments, 'retry', title(raw))} creates a new {raw['kind']} like it;"
            " add `--set FIELD=VALUE` for each field to change."
        )
    if is_reserved(raw):
        return f"The volume of {title(raw)} is reserved. Create the PVC {PvcRestore(raw).pvc}, or let GitOps sync it."
    follow = f"{suggest(arguments, 'wait', title(raw))} shows the progress."
    if needs_attention(raw) and not run.status.outcome:
        return f"The operator continues by itself after the cause is corrected. {follow}"
    return follow
