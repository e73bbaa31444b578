"""Reads the rows of `get pvc` and `get volumes` from the objects of the cluster, without the cloud or a bank."""

from collections.abc import Iterable, Iterator, Sequence

from cinderbank.api.view import BackupBank, VolumeBackupPolicy
from cinderbank.bank.catalog.backup import Backup
from cinderbank.cli.get_options import GetOptions
from cinderbank.cli.output.formats import Row, say
from cinderbank.cli.protection_report import warn_of_root_disks
from cinderbank.cli.volume_check import Disks, bank_problem
from cinderbank.cli.volume_rows import DRILLS, EMPTY_ROW, ROOT_DISK, Listing, utc_time, verdict_fields
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.catalog.from_cluster import catalog_warnings
from cinderbank.client.cluster import Cluster
from cinderbank.client.protection import NOT_CONFIRMED, PVC_LOST, UNBOUND
from cinderbank.client.pvc.retained_volumes import Retained, retained_volumes
from cinderbank.client.root_disks import is_root_disk, left_out_warning
from cinderbank.client.volumes.backups import BackupRow
from cinderbank.client.volumes.gaps import Gap
from cinderbank.client.volumes.objects import whole_objects
from cinderbank.client.volumes.overview import Overview
from cinderbank.client.volumes.reading import read_overview
from cinderbank.client.volumes.verdicts import ONLY_IN_BANK
from cinderbank.client.volumes.volume import Volume
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP_POLICY, VOLUME_RESTORE
from cinderbank.kube.paths import pvcs_path
from cinderbank.policy.health import ROOT_DISKS_LEFT_OUT


def read_cluster_listing(cluster: Cluster, arguments: GetOptions) -> Listing:
    """Raises InvalidSpec for an unknown --bank, and what KubeApi raises."""
    overview = _read(cluster, arguments)
    bank = arguments.bank or arguments.cluster_bank_of_credentials
    if bank and all(each.name != bank for each in overview.objects[BACKUP_BANK]):
        raise InvalidSpec(f"there is no BackupBank {bank!r}; `cinderbank get banks` lists them", reason="BankNotFound")
    volumes = _select_volumes(cluster, overview, arguments, bank)
    retained = retained_in(overview)
    retained_ids = {each.volume_id for each in retained}
    rows = [cluster_row(each, bank, is_retained=each.volume_id in retained_ids) for each in volumes]
    rows += _retained_without_backups(retained, rows)
    rows.sort(key=lambda row: (not row["pvc"], row["namespace"], row["claim"], row["isFolded"]))

    gaps = _find_gaps(overview, arguments)
    existing = [each for each in volumes if _exists(each)]
    disks = Disks(list(map(_to_disk, existing)))
    disks.skipped_ids = {each.volume_id for each in existing if each.verdict.is_skipped}
    if arguments.max_age:
        disks.gaps = {each.name: explain_reason(NOT_CONFIRMED, each.message.rstrip(".")) for each in gaps}
        disks.gaps |= _bank_problems(overview, existing, bank, everywhere=arguments.all_namespaces)
        if not (arguments.no_root_disk or arguments.lists_only_pvcs):
            disks.gaps |= _left_out_root_disks(overview)
    else:
        for gap in gaps:
            say(f"Warning: {gap.message}")
    if arguments.lists_cluster:
        _warn_of_catalogs(overview)
    if not arguments.lists_only_pvcs:
        warn_of_root_disks(whole_objects(overview.objects[VOLUME_BACKUP_POLICY]))
    return Listing(
        rows=rows,
        history=list(_history(overview, bank)),
        disks=disks,
        retained=retained,
        unknown={each.name: each.message for each in gaps} | unknown_drills(overview),
        lacks_pvcs=any(each.hides_pvcs for each in gaps),
    )


def unknown_drills(overview: Overview) -> dict[str, str]:
    return {} if overview.knows_drills else {DRILLS: "You may not list VolumeRestores, so the drills are unknown."}


def _warn_of_catalogs(overview: Overview) -> None:
    for bank in overview.objects[BACKUP_BANK]:
        for warning in catalog_warnings(bank.raw or {}, newest_only=True):
            say(f"Warning: in namespace {bank.namespace}, {warning.message}")


def retained_in(overview: Overview) -> list[Retained]:
    banks = whole_objects(overview.objects[BACKUP_BANK])
    restores = whole_objects(overview.objects[VOLUME_RESTORE])
    return retained_volumes(banks, restores, overview.surroundings.persistent_volumes)


def cluster_row(volume: Volume, bank: str | None = None, *, is_retained: bool = False) -> Row:
    """Return the row of a volume. With `bank`, its last backup is the last one there."""
    newest = _newest_in(volume, bank) if bank else volume.newest
    row = {**EMPTY_ROW, **verdict_fields(volume)}
    policies = [
        each.name if each.namespace == row["namespace"] else f"{each.namespace}/{each.name}" for each in volume.policies
    ]
    row |= {
        "name": volume.summary.cinder_name or volume.name,
        "volumeID": volume.volume_id or None,
        "sizeBytes": volume.size_bytes,
        "status": "retained" if is_retained and not volume.pvc else _status_of(volume),
        "policies": policies,
        "origin": volume.summary.origin,
    }
    if newest:
        row |= {
            "site": newest["site"],
            "newestAt": utc_time(newest["time"]),
            "backupID": newest["backupID"],
            "bank": newest["bank"],
            "backupNamespace": newest["namespace"],
        }
    return row


def _read(cluster: Cluster, arguments: GetOptions) -> Overview:
    try:
        return read_overview(cluster, everywhere=arguments.all_namespaces)
    except Forbidden as error:
        if arguments.all_namespaces:
            error.message = cluster.all_namespaces_refusal
        raise


def _select_volumes(cluster: Cluster, overview: Overview, arguments: GetOptions, bank: str | None) -> list[Volume]:
    if not arguments.lists_only_pvcs:
        return [each for each in overview.volumes if not bank or _exists(each) or each.pvc or _newest_in(each, bank)]
    pvcs = overview.pvcs
    if arguments.selector:
        path = pvcs_path(None if arguments.all_namespaces else cluster.namespace)
        matching = {raw["metadata"]["uid"] for raw in cluster.api.list_at_once(path, arguments.selector)}
        pvcs = [each for each in pvcs if each.pvc and each.pvc.uid in matching]
    volumes = list(pvcs)
    for each in pvcs:
        volumes += each.others
    return volumes


def _newest_in(volume: Volume, bank: str) -> BackupRow | None:
    return next((row for row in volume.summary.backups if row["bank"] == bank and not row["fault"]), None)


def _exists(volume: Volume) -> bool:
    """Return True for a volume that is known to exist, and that needs backups of its own."""
    is_in_use = volume.pvc is not None or (volume.summary.is_in_project and not volume.is_replaced)
    return bool(volume.volume_id) and is_in_use


def _to_disk(volume: Volume) -> VolumeFacts:
    created_at = volume.pvc.created_at if volume.pvc else volume.summary.created_at
    return VolumeFacts(id=VolumeId(volume.volume_id), name="", status="", size_gib=0, created_at=created_at)


def _status_of(volume: Volume) -> str:
    if volume.pvc:
        return {UNBOUND: "pending", PVC_LOST: "lost"}.get(volume.pvc.lack, "bound")
    if is_root_disk(volume.volume_id, volume.name):
        return ROOT_DISK
    return "not bound" if volume.is_folded or volume.verdict.reason == ONLY_IN_BANK else ""


def _retained_without_backups(retained: Iterable[Retained], rows: Sequence[Row]) -> list[Row]:
    """Return rows for the retained volumes of the listed PVCs that no object names."""
    listed_ids = {row["volumeID"] for row in rows}
    labels = {row["claim"] for row in rows}
    found: list[Row] = []
    for each in retained:
        label = f"{each.namespace}/{each.pvc}"
        if each.volume_id not in listed_ids and label in labels:
            fields = {"namespace": each.namespace, "claim": label, "volumeID": each.volume_id, "isFolded": True}
            state = {"status": "retained", "protection": "Replaced", "sizeBytes": each.size_bytes}
            found.append({**EMPTY_ROW, **fields, **state})
    return found


def _find_gaps(overview: Overview, arguments: GetOptions) -> list[Gap]:
    gaps = [each for each in overview.gaps if each.hides_pvcs or not arguments.lists_only_pvcs]
    is_reported = any(BackupBank(each.raw).status.protection for each in overview.objects[BACKUP_BANK])
    needs_list = arguments.all_namespaces or (arguments.lists_only_pvcs and not is_reported)
    if needs_list and overview.surroundings.pvcs is None:
        message = "You may not list the PVCs, so those that no ClusterBackupBank serves are unknown."
        gaps.append(Gap("pvcs", message, hides_pvcs=True))
    return gaps


def _history(overview: Overview, bank: str | None) -> Iterator[Backup]:
    """Yield the backups of one bank, or of all but the point-in-time views, which also show deleted ones."""
    views = {(it.namespace, it.name) for it in overview.objects[BACKUP_BANK] if BackupBank(it.raw).spec.at}
    for (namespace, name), backups in overview.by_bank.items():
        if name == bank or not (bank or (namespace, name) in views):
            yield from backups


def _bank_problems(
    overview: Overview, volumes: Iterable[Volume], bank: str | None, *, everywhere: bool
) -> dict[str, ObjectProblem]:
    """Return the problems of the banks on which the verdicts and last backups of these volumes rest."""
    used: set[tuple[str, str]] = set()
    for volume in volumes:
        if newest := _newest_in(volume, bank) if bank else volume.newest:
            used.add((newest["namespace"], newest["bank"]))
        if volume.pvc and volume.pvc.report:
            used.add((volume.pvc.namespace, volume.pvc.report.bank.metadata.name))
    names: dict[ObjectProblem, str] = {}  # an operator that is down is one problem, not one for each namespace
    for item in overview.objects[BACKUP_BANK]:
        if (item.namespace, item.name) in used and (problem := bank_problem(BackupBank(item.raw), overview.health)):
            names.setdefault(problem, f"bank/{item.namespace}/{item.name}" if everywhere else f"bank/{item.name}")
    return {name: problem for problem, name in names.items()}


def _left_out_root_disks(overview: Overview) -> dict[str, ObjectProblem]:
    found = {}
    for item in overview.objects[VOLUME_BACKUP_POLICY]:
        if left_out_warning(VolumeBackupPolicy(item.raw)):
            message = f"policy {item.namespace}/{item.name} leaves out root disks; --no-root-disk accepts that"
            found[f"root-disks/{item.namespace}/{item.name}"] = explain_reason(ROOT_DISKS_LEFT_OUT, message)
    return found
