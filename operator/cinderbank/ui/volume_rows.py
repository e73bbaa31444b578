"""Builds the rows of the page's lists of volumes and backups. Pure functions."""

from collections.abc import Mapping
from typing import Any

from cinderbank.api.view import VolumeRestore
from cinderbank.client.volumes.backups import BackupRow
from cinderbank.client.volumes.health import Health
from cinderbank.client.volumes.overview import Overview
from cinderbank.client.volumes.verdicts import OTHER_SITE
from cinderbank.client.volumes.volume import Volume
from cinderbank.errors import StoreFull
from cinderbank.kube.objects import VOLUME_RESTORE, Name
from cinderbank.lineage import RESTORED_FROM_BACKUP
from cinderbank.ui.states import NOT_CONFIRMED, READY, State

Row = dict[str, Any]


def times_of_restored_data(overview: Overview) -> dict[str, float]:
    """Return when the data of each restored volume was backed up, by its ID. That tells two copies apart."""
    backup_times = {row["backupID"]: row["time"] for row in overview.backups}
    times = {}
    for volume in overview.volumes:
        if facts := volume.summary.facts:
            times[volume.volume_id] = backup_times.get(facts.metadata.get(RESTORED_FROM_BACKUP, ""), 0)
    for item in overview.objects[VOLUME_RESTORE]:
        if item.snapshot_at and (volume_id := VolumeRestore(item.raw).status.created_volume_id):
            times[volume_id] = item.snapshot_at
    return times


def state_of_usable_backups(health: Health, namespace: str, bank: str) -> State:
    """A restore needs the operator and the keys of the bank. It also works from a bank that is full."""
    problem = health.bank_problem(namespace, bank)
    is_unreadable = problem is not None and problem.reason != StoreFull.default_reason
    return NOT_CONFIRMED if is_unreadable or health.operator_problem(namespace) else READY


def backup_row(backup: BackupRow, usable_states: Mapping[Name, State], data_times: Mapping[str, float]) -> Row:
    state = State(backup["fault"], "bad") if backup["fault"] else usable_states[backup["namespace"], backup["bank"]]
    return {**backup, "state": state.state, "severity": state.severity, "dataAt": data_times.get(backup["volumeID"], 0)}


def volume_row(volume: Volume, overview: Overview, data_times: Mapping[str, float]) -> Row:
    drill = volume.last_drill
    newest = volume.newest
    location = (newest["namespace"], newest["bank"], newest["site"], newest["backupID"]) if newest else ()
    good = {row["backupID"] for row in volume.backups if not (row["fault"] or (row["past"] and volume.is_own))}
    return {
        "namespace": volume.namespace,
        "volumeID": volume.volume_id,
        "volume": volume.name,
        "claim": volume.pvc_label,
        "own": volume.is_own,
        "state": volume.verdict.label,
        "severity": volume.verdict.severity,
        "cause": volume.verdict.cause,
        "policy": ", ".join(policy.name for policy in volume.policies),
        "site": newest["site"] if newest else "",
        "backups": len(good),
        "newest": newest,
        "origin": volume.summary.origin,
        "recoveryCommand": volume.recovery_command,
        "warnings": [each.message for each in overview.warnings.get(location, ())],
        "superseded": volume.is_replaced,
        "isCounted": not volume.is_replaced and (not volume.is_folded or volume.verdict.reason == OTHER_SITE),
        "dataAt": data_times.get(volume.volume_id, 0),
        "lastDrill": {"result": drill.result, "time": drill.ended_at} if drill else None,
    }
