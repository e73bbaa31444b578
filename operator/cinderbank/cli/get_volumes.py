"""`cinderbank get volumes`: each volume with its policies and its newest backup."""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime

from cinderbank.api.suspension import NAMESPACE_SUSPENDED, SUSPENDED_IN_USE, reports_suspension
from cinderbank.api.view import BackupBank, RecoveryPoint, VolumeBackupPolicy
from cinderbank.bank.catalog.selector import Point, group_by_volume
from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.interface import Backend
from cinderbank.cli.backends.select import open_backend
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.output.formats import Row, print_json, print_table, say
from cinderbank.cli.protection_report import print_retained
from cinderbank.cli.volume_lookup import project_if_reachable
from cinderbank.client.catalog.restored_volumes import describe_restore_origin
from cinderbank.client.cluster import Cluster, value_at
from cinderbank.client.protection import HARMLESS_STATES, best_verdicts
from cinderbank.client.pvc.retained_volumes import Retained, find_retained
from cinderbank.client.root_disks import is_root_disk, left_out_warning
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone
from cinderbank.facts import GIB, VolumeFacts, VolumeId
from cinderbank.kube.objects import BACKUP_BANK, RECOVERY_POINT, VOLUME_BACKUP_POLICY, Raw
from cinderbank.kube.paths import pvc_path
from cinderbank.kube.pvc.client import quantity_bytes
from cinderbank.lineage import source_pvc
from cinderbank.runs.intents import is_temporary

COLUMNS = "claim name volumeID sizeBytes status protection policies site newestAt origin"


def get_volumes(names: set[str], arguments: argparse.Namespace) -> int:
    """Print the project's volumes, then those only in the bank. --problems selects those that lack a backup."""
    if arguments.all_namespaces or arguments.selector:
        raise InvalidSpec("volumes belong to a project, and have no labels; omit --all-namespaces and --selector")
    retained: list[Retained] = []
    with open_backend(arguments) as backend:
        project = project_if_reachable(backend)
        present = [each for each in project.volumes if not is_temporary(each)] if project else []
        rows = _build_rows(backend, present, is_complete=project is not None)
        if isinstance(backend, OperatorBackend):
            banks = list(backend.cluster.all(BACKUP_BANK))
            retained = find_retained(backend.cluster, banks)
            if project is None:
                rows = _without_cloud(backend, rows, banks, retained)
            policies = list(backend.cluster.all(VOLUME_BACKUP_POLICY))
            rows = _with_protection(rows, banks, policies)
            say(backend.catalog_state())
            warn_of_root_disks(policies)
        for each in backend.gaps():
            say(f"Warning: {each.message}")
    rows = [row for row in rows if not names or names & _names_in_row(row)]
    if missing := names.difference(*map(_names_in_row, rows)):
        raise SourceGone(f"no volume matches {', '.join(sorted(missing))}")
    if arguments.problems:
        rows = [row for row in rows if _has_problem(row)]
    if arguments.output == "json":
        print_json({"cloud": project and project.whereabouts, "volumes": rows})
        return OK
    if project:
        say(f"Cloud: {project.whereabouts}")
    unused = {"claim", "status", "protection", "policies", "origin"}
    for row in rows:
        unused = {name for name in unused if not row[name]}
    if not print_table(" ".join(name for name in COLUMNS.split() if name not in unused), rows):
        say("Nothing was found.")
    shown = {row["volumeID"] for row in rows}
    print_retained([each for each in retained if each.volume_id in shown])
    return OK


def warn_of_root_disks(objects: Iterable[Raw]) -> None:
    for raw in objects:
        if raw["kind"] == VOLUME_BACKUP_POLICY and (warning := left_out_warning(VolumeBackupPolicy(raw))):
            say(f"Warning: {warning}")


def _has_problem(row: Row) -> bool:
    is_unprotected = row["protection"] and row["protection"] not in HARMLESS_STATES
    return row["newestAt"] is None or bool(is_unprotected)


def _with_protection(rows: Sequence[Row], banks: Sequence[Raw], policies: Sequence[Raw]) -> list[Row]:
    now = datetime.now(UTC)
    states = {each.pvc.volume_id: each.state(now) for each in best_verdicts(banks, now)}
    # Without a ClusterBackupBank there are no verdicts, and the volumes of a suspended policy would look protected.
    for policy in filter(reports_suspension, map(VolumeBackupPolicy, policies)):
        is_in_use = policy.condition("Ready").reason == SUSPENDED_IN_USE
        for volume_id in policy.status.selected_volume_ids or [each.volume_id for each in policy.status.volumes]:
            states.setdefault(volume_id, SUSPENDED_IN_USE if is_in_use else NAMESPACE_SUSPENDED)
    return [{**row, "protection": states.get(row["volumeID"], "")} for row in rows]


def _without_cloud(
    backend: OperatorBackend, rows: Sequence[Row], banks: Sequence[Raw], retained: Sequence[Retained]
) -> list[Row]:
    """Complete the rows from what Kubernetes knows of the volumes, for a user who cannot query the cloud."""
    verdicts = best_verdicts(banks, datetime.now(UTC))
    known: dict[str, Row] = {}
    for volume in retained:
        pvc = f"{volume.namespace}/{volume.pvc}"
        known[volume.volume_id] = {"claim": pvc, "status": "retained", "sizeBytes": volume.size_bytes}
    pvc_sizes = _pvc_sizes(backend.cluster) if verdicts else {}
    for verdict in verdicts:
        if volume_id := verdict.pvc.volume_id:
            known[volume_id] = {"claim": verdict.label, "status": "bound", "sizeBytes": pvc_sizes.get(verdict.pvc.name)}
    by_id: dict[str, Raw] = {row["volumeID"]: dict(row) for row in rows}
    policies = backend.policies_of([VolumeFacts(VolumeId(each), "", "", 0) for each in known])
    for volume_id, fields in known.items():
        row = by_id.get(volume_id) or _build_row([], "", None)
        by_id[volume_id] = {**row, **fields, "volumeID": volume_id, "policies": policies.get(volume_id, [])}
    points = map(RecoveryPoint, backend.cluster.all(RECOVERY_POINT))
    backup_sizes = {each.spec.backup_id: each.status.size_bytes for each in points}
    reports = [BackupBank(raw).status.protection for raw in banks]
    knows_all_pvcs = any(each and each.pvc_count == len(each.pvcs) for each in reports)
    for row in by_id.values():
        row["sizeBytes"] = row["sizeBytes"] or backup_sizes.get(str(row["backupID"]))
        if knows_all_pvcs and not row["status"]:
            row["status"] = "not bound"
    return sorted(by_id.values(), key=lambda row: (row["status"] != "bound", row["claim"], row["name"]))


def _pvc_sizes(cluster: Cluster) -> dict[str, int]:
    sizes = {}
    with suppress(Forbidden):
        for pvc in cluster.api.list_all(pvc_path(cluster.namespace)):
            size = value_at(pvc, "status.capacity.storage") or value_at(pvc, "spec.resources.requests.storage")
            sizes[pvc["metadata"]["name"]] = quantity_bytes(str(size))
    return sizes


def _names_in_row(row: Row) -> set[str]:
    return {row["name"], row["volumeID"], row["claim"], row["claim"].partition("/")[2]}


def _build_rows(backend: Backend, present: Sequence[VolumeFacts], *, is_complete: bool) -> list[Row]:
    history = group_by_volume(_load_history(backend))
    by_id = {volume_id: own for (_, volume_id), own in sorted(history.items(), key=lambda it: it[1][0].rank)}
    disks = {key: own[0].name for key, own in by_id.items() if is_root_disk(key, own[0].name)}
    policies = backend.policies_of([*present, *(VolumeFacts(VolumeId(key), disks[key], "", 0) for key in disks)])
    rows = [
        _build_row(by_id.pop(each.id, []), each.name, source_pvc({}, each.metadata))
        | {
            "volumeID": each.id,
            "sizeBytes": each.size_gib * GIB,
            "status": each.status,
            "policies": policies.get(each.id, []),
            "origin": describe_restore_origin(each.metadata),
        }
        for each in sorted(present, key=lambda it: (it.name, it.id))
    ]
    status = "only in the bank" if is_complete else ""
    others = [
        _build_row(own, own[0].name, None)
        | {"volumeID": key, "sizeBytes": None, "status": status, "policies": []}
        | ({"status": "root disk", "policies": policies.get(key, [])} if key in disks else {})
        for key, own in by_id.items()
    ]
    return [*rows, *sorted(others, key=lambda row: (row["name"], row["volumeID"]))]


def _load_history(backend: Backend) -> list[Point]:
    try:
        return backend.history()
    except InvalidSpec as error:
        if error.reason != "BankNotFound" or not backend.is_local:
            raise
        say(f"Warning: {error.message}")  # before the first backup
        return []


def _build_row(backups: Sequence[Point], name: str, cinder_pvc: tuple[str, str] | None) -> dict[str, object]:
    """Build a volume's row from its backups, newest first. Their PVC is more reliable than Cinder's metadata."""
    newest = next((each for each in backups if not each.problem), None)
    return {
        "name": name,
        "claim": "/".join((newest.claim if newest else cinder_pvc) or ()),
        "site": backups[0].key.site if backups else "",
        "newestAt": newest and newest.at,
        "protection": "",
        "backupID": newest and newest.key.backup_id,
        "origin": next(filter(None, (describe_restore_origin(each.metadata) for each in backups)), ""),
    }
