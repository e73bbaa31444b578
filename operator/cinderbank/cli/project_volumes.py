"""Reads the rows of `get volumes` for one project: the volumes in Cinder, and then those only in the bank."""

from collections.abc import Sequence
from dataclasses import replace

from cinderbank.api.view import BackupBank
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.selector import group_by_volume
from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.interface import Backend, ProjectVolumes
from cinderbank.cli.cluster_volumes import cluster_row, retained_in, unknown_drills
from cinderbank.cli.output.formats import Row, say
from cinderbank.cli.protection_report import warn_of_root_disks
from cinderbank.cli.volume_check import Disks, bank_problem, read_project_disks
from cinderbank.cli.volume_rows import EMPTY_ROW, ROOT_DISK, Listing, verdict_fields
from cinderbank.client.catalog.restored_volumes import describe_restore_origin
from cinderbank.client.exclusion import Exclusion
from cinderbank.client.root_disks import is_root_disk
from cinderbank.client.volumes.objects import whole_objects
from cinderbank.client.volumes.reading import read_overview
from cinderbank.errors import InvalidSpec
from cinderbank.facts import GIB, VolumeFacts, VolumeId
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP_POLICY
from cinderbank.lineage import source_pvc
from cinderbank.runs.intents import is_temporary


def read_project_listing(backend: Backend, project: ProjectVolumes, exclusion: Exclusion, *, is_check: bool) -> Listing:
    history = backend.source.sample() if is_check else _load_history(backend)
    present = [each for each in project.volumes if not is_temporary(each)]
    disks = Disks(present)
    if is_check or exclusion.words:
        disks = read_project_disks(backend, present, history, exclusion)
    root_disks = disks.root_disks if is_check else []
    rows = _build_rows(backend, history, present, root_disks)
    listing = Listing(rows=rows, history=history, disks=disks, project=project)
    if isinstance(backend, OperatorBackend):
        return _with_verdicts(listing, backend, [*present, *root_disks], is_check=is_check)
    return listing


def _with_verdicts(
    listing: Listing, backend: OperatorBackend, existing: Sequence[VolumeFacts], *, is_check: bool
) -> Listing:
    """Add what the objects of the namespace say about the volumes and their bank."""
    namespace = backend.cluster.namespace
    overview = read_overview(backend.cluster, everywhere=False, projects={namespace: existing})
    by_id = {each.volume_id: each for each in overview.volumes}
    rows: list[Row] = []
    for row in listing.rows:
        volume = by_id.get(row["volumeID"])
        location = {"bank": backend.bank_name, "backupNamespace": namespace} if row["backupID"] else {}
        rows.append({**row, **location, **(verdict_fields(volume) if volume else {})})
    # A PVC that is unbound, or has a volume of another project, still is the one row for its volumes here.
    homeless = {row["claim"] for row in rows if row["isFolded"]} - {row["claim"] for row in rows if not row["isFolded"]}
    rows += (cluster_row(each) for each in overview.volumes if each.pvc_label in homeless and each.others)
    warn_of_root_disks(whole_objects(overview.objects[VOLUME_BACKUP_POLICY]))
    gaps = dict(listing.disks.gaps)
    for item in overview.objects[BACKUP_BANK]:
        if (
            is_check
            and item.name == backend.bank_name
            and (found := bank_problem(BackupBank(item.raw), overview.health))
        ):
            gaps[f"bank/{item.name}"] = found
    disks = replace(listing.disks, gaps=gaps)
    return replace(listing, rows=rows, disks=disks, retained=retained_in(overview), unknown=unknown_drills(overview))


def _build_rows(
    backend: Backend, points: Sequence[Backup], present: Sequence[VolumeFacts], root_disks: Sequence[VolumeFacts]
) -> list[Row]:
    history = group_by_volume(points)
    by_id = {volume_id: own for (_, volume_id), own in sorted(history.items(), key=lambda it: it[1][0].rank)}
    disks = {key: own[0].name for key, own in by_id.items() if is_root_disk(key, own[0].name)}
    for disk in root_disks:  # it may have no backup, or its server a new name
        disks[disk.id] = disk.name
        by_id.setdefault(disk.id, [])
    policies = backend.policies_of(
        [*present, *(VolumeFacts(id=VolumeId(key), name=disks[key], status="", size_gib=0) for key in disks)]
    )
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
    others = [
        _build_row(own, disks.get(key) or own[0].name, None)
        | {"volumeID": key, "status": "only in the bank"}
        | ({"status": ROOT_DISK, "policies": policies.get(key, [])} if key in disks else {})
        for key, own in by_id.items()
    ]
    return [*rows, *sorted(others, key=lambda row: (row["name"], row["volumeID"]))]


def _load_history(backend: Backend) -> list[Backup]:
    try:
        return backend.source.sample()
    except InvalidSpec as error:
        if error.reason != "BankNotFound" or not backend.is_local:
            raise
        say(f"Warning: {error.message}")  # before the first backup
        return []


def _build_row(backups: Sequence[Backup], name: str, cinder_pvc: tuple[str, str] | None) -> dict[str, object]:
    """Build a volume's row from its backups, newest first. Their PVC is more reliable than Cinder's metadata."""
    newest = next((each for each in backups if not each.problem), None)
    return {
        **EMPTY_ROW,
        "name": name,
        "claim": "/".join((newest.pvc if newest else cinder_pvc) or ()),
        "site": backups[0].key.site if backups else "",
        "newestAt": newest and newest.at,
        "needsAttention": newest is None,
        "backupID": newest and newest.key.backup_id,
        "origin": next(filter(None, (describe_restore_origin(each.metadata) for each in backups)), ""),
    }
