"""Builds the rows of the page's list of activity: backups, restores and checks. Pure functions."""

from typing import Any

from cinderbank.api.view import TaskView, VolumeRestore, view_by_kind
from cinderbank.client.advice import describe_activity
from cinderbank.client.volumes.objects import CachedObject
from cinderbank.kube.objects import VOLUME_RESTORE
from cinderbank.runs.state import TERMINAL_PHASES
from cinderbank.ui.problems import kind_label
from cinderbank.ui.wording import with_buttons

Row = dict[str, Any]


def run_row(item: CachedObject) -> Row:
    row = {
        "what": kind_label(item),
        "namespace": item.namespace,
        "name": item.name,
        "volume": item.volume_name or item.volume_id,
        "claim": item.pvc,
        "phase": item.phase,
        "running": item.phase not in TERMINAL_PHASES,
        "time": item.ended_at or item.created_at,
        "noCeph": item.no_ceph,
        "missedChange": item.missed_change,
    }
    if item.raw:
        row["message"] = with_buttons(describe_activity(item.raw))
        progress = task.status.progress if isinstance(task := view_by_kind(item.raw), TaskView) else None
        row["percent"] = progress.percent if progress else None
        row["progress"] = progress.summary if progress else None
    if item.kind == VOLUME_RESTORE:
        row |= _restore_fields(item)
    return row


def _restore_fields(item: CachedObject) -> Row:
    """Return the date of a restore's data, and the names that it gives or has given to a volume and a PVC."""
    spec = VolumeRestore(item.raw).spec
    if spec.drill or item.phase in ("Failed", "Canceled"):
        return {"dataAt": item.snapshot_at}
    pvc = spec.target.persistent_volume_claim
    usual_name = "" if pvc else item.volume_name  # the volume of a PVC gets a generated one
    return {"dataAt": item.snapshot_at, "newVolume": spec.target.name or usual_name, "newPVC": pvc.name if pvc else ""}


def run_order(row: Row) -> tuple[Any, ...]:
    """Return a sort key with running work first. Queued backups must not hide a restore or a transfer."""
    if row["running"]:
        return 0, row["what"] != "restore", not row.get("percent"), row["time"], row["name"]
    return 1, -row["time"], row["name"]
