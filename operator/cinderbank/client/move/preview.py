"""Finds out where each new volume of a move would come from, before its final backup exists."""

from collections.abc import Mapping
from functools import partial
from typing import Any
from urllib.parse import quote

from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.dry_runs import check_with_operator
from cinderbank.client.move.model import NamespacePlan
from cinderbank.client.pvc.all_namespaces import problem_of
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.restore.planner import check_named
from cinderbank.controllers.context.namespace_quota import UnchargedVolume, read_storage_limits, require_within_limits
from cinderbank.errors import InvalidSpec, ResourceFailed
from cinderbank.facts import GIB
from cinderbank.restore.placement import PlacementRequest, choose_placement
from cinderbank.runs.quota import Allocation, QuotaNeed
from cinderbank.text.mappings import value_at

COLUMNS = "namespace claim action sizeBytes type zone from sourceBackupAt targetBackupAt"
_REASONS_OF_THE_BACKUP = ("BackupDamaged", "BackupNotFound", "DataCorrupt")
"""They concern the earlier backup with which a restore is tried, and not the final one."""


def add_preview(plan: NamespacePlan) -> None:
    """Add a row and the needed quota for each PVC, and the problems of its restore."""
    dry_runs = _try_restores(plan)
    for name in plan.pvcs:
        _add_row(plan, name, dry_runs.get(name))
    _check_resource_quota(plan)


def _check_resource_quota(plan: NamespacePlan) -> None:
    """A dry run checks only its own volume. With a team's own credentials, the operator applies no ResourceQuota."""
    target = plan.target
    if not plan.quota_needs or "clusterBank" not in target.bank.credentials:
        return
    bound = {target.cinder_id(target.volume_name(each)) for each in target.pvcs}
    retained = {each.rollback.old_volume_id for each in target.history.by_name.values() if each.is_completed} - bound
    volumes = [
        UnchargedVolume(it.size_gib, it.volume_type) for it in target.project.volumes.values() if it.id in retained
    ]
    volumes += [UnchargedVolume(each.size_gib, each.volume_type) for each in plan.quota_needs]
    try:
        require_within_limits(read_storage_limits(target.cluster.api, plan.namespace), {}, volumes[:-1], volumes[-1])
    except ResourceFailed as error:
        plan.problems.setdefault(f"namespace {plan.namespace}", problem_of(error))


def _try_restores(plan: NamespacePlan) -> dict[str, PlannedRestore]:
    """Let the target's operator plan the restores, with earlier backups in place of the final ones."""
    usable = [each for each in plan.source.backups[plan.source.bank.name] if not each.problem]
    newest: dict[str, Backup] = {each.key.volume_id: each for each in sorted(usable, key=lambda each: each.at)}
    specs = {}
    for name in plan.pvcs:
        if name in plan.underway or plan.state.unfinished(name):
            continue  # an earlier command has passed these checks
        backup = _stand_in(plan, name, newest)
        cause = _why_target_reads_no_backup(plan)
        if backup and not cause:
            specs[name] = plan.restore_spec(name, backup.key.site, backup.key.backup_id)
        else:
            cause = cause or "it has no backup yet"
            plan.warn(
                plan.label(name), f"the target's operator checks its restore only during the move, because {cause}"
            )
    return {each.label: each for each in check_named(partial(check_with_operator, plan.target.cluster), specs)}


def _why_target_reads_no_backup(plan: NamespacePlan) -> str:
    if not plan.target.bank.exists:
        return "its namespace is new to the target"
    return "its namespace needs a grant at the target" if plan.target.bank.needs_grant else ""


def _stand_in(plan: NamespacePlan, name: str, newest: Mapping[str, Backup]) -> Backup | None:
    volume_id = plan.pvcs[name].volume.id
    return next((newest[each] for each in (volume_id, *plan.ancestry.ancestors(volume_id)) if each in newest), None)


def _add_row(plan: NamespacePlan, name: str, dry_run: PlannedRestore | None) -> None:
    move = plan.pvcs[name]
    earlier = plan.underway.get(name) or plan.state.unfinished(name)
    row: dict[str, Any] = {
        "namespace": plan.namespace,
        "claim": name,
        "action": "continue" if name in plan.underway else "replace" if move.old_volume else "reserve",
        "sizeBytes": move.volume.size_gib * GIB,
        "type": None,
        "zone": None,
        "from": None,
        "sourceBackupAt": plan.ancestry.last_backup_at(move.volume.id),
        "targetBackupAt": plan.ancestry.last_backup_at(plan.target.cinder_id(move.old_volume)),
    }
    if dry_run and dry_run.problem and dry_run.problem.reason in _REASONS_OF_THE_BACKUP:
        plan.warn(plan.label(name), f"its restore could not be tried: {dry_run.problem.message}")
        dry_run = None
    if dry_run and dry_run.problem:
        plan.problems.setdefault(plan.label(name), dry_run.problem)
    elif dry_run:
        planned = dry_run.row
        row |= {"type": planned["type"], "zone": planned["zone"]}
        row["sizeBytes"] = max(move.volume.size_gib * GIB, planned["sizeBytes"])  # either PVC may have grown
        row["from"] = "standby" if "standby" in planned else "clone" if "deltaFrom" in planned else "bank"
        plan.warn(plan.label(name), *dry_run.warnings)
    elif not earlier:
        row |= _place_without_operator(plan, name)
    plan.rows.append(row)
    if row["from"] in ("clone", "bank"):
        volume_type = "" if row["type"] == "(default)" else row["type"]
        plan.quota_needs.append(QuotaNeed(row["sizeBytes"] // GIB, volume_type, Allocation.NONE, stays=True))


def _check_storage_class(plan: NamespacePlan, name: str, mapping: Mapping[str, str]) -> None:
    original = value_at(plan.source.pvcs[name], "spec.storageClassName")
    if not original or name in plan.target.pvcs:
        return  # an existing PVC keeps its class
    wanted = mapping.get(original, original)
    if plan.target.cluster.api.get(f"/apis/storage.k8s.io/v1/storageclasses/{quote(wanted, safe='')}") is None:
        plan.warn(plan.label(name), f"the target has no StorageClass {wanted}; create it, or add --map-class")


def _place_without_operator(plan: NamespacePlan, name: str) -> dict[str, str]:
    request = plan.request
    types = dict(request.map_type)
    zones = dict(request.map_zone)
    classes = dict(request.map_class)
    if parent := plan.target.bank.credentials.get("clusterBank"):
        spec, _ = plan.target.cluster.cluster_bank(parent)
        if spec.mappings:
            types = spec.mappings.volume_type | types
            zones = spec.mappings.availability_zone | zones
            classes = (spec.mappings.storage_class or {}) | classes
    _check_storage_class(plan, name, classes)
    wanted = PlacementRequest(None, None, types, zones)
    try:
        placed = choose_placement(wanted, plan.pvcs[name].volume, plan.target.project.offered)
    except InvalidSpec as error:
        plan.problems.setdefault(plan.label(name), problem_of(error))
        return {}
    plan.warn(plan.label(name), *(each.message for each in placed.warnings))
    return {"type": placed.volume_type or "(default)", "zone": placed.availability_zone or "(default)", "from": "bank"}
