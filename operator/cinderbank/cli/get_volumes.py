"""`cinderbank get volumes`: each volume with its policies and its newest backup."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from datetime import UTC, datetime, timedelta

from cinderbank.api.suspension import NAMESPACE_SUSPENDED, SUSPENDED_IN_USE, reports_suspension
from cinderbank.api.view import BackupBank, RecoveryPoint, VolumeBackupPolicy
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.selector import group_by_volume
from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.interface import Backend, ProjectVolumes
from cinderbank.cli.backends.select import open_backend
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.get_options import GetOptions
from cinderbank.cli.output.formats import Row, print_json, print_table, say, say_verbatim
from cinderbank.cli.protection_report import print_retained
from cinderbank.cli.volume_check import (
    AgeVerdict,
    Disks,
    bank_problems,
    judge_disks,
    read_project_disks,
    read_team_disks,
)
from cinderbank.cli.volume_lookup import project_if_reachable
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.catalog.restored_volumes import describe_restore_origin, with_json_origin
from cinderbank.client.cluster import Cluster
from cinderbank.client.exclusion import Exclusion
from cinderbank.client.protection import HARMLESS_STATES, best_verdicts
from cinderbank.client.pvc.retained_volumes import Retained, find_retained
from cinderbank.client.root_disks import ephemeral_disk_problem, is_root_disk, left_out_warning
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone
from cinderbank.facts import GIB, VolumeFacts, VolumeId
from cinderbank.kube.objects import BACKUP_BANK, RECOVERY_POINT, VOLUME_BACKUP_POLICY, Raw
from cinderbank.kube.paths import pvc_path
from cinderbank.kube.pvc.client import quantity_bytes
from cinderbank.lineage import source_pvc
from cinderbank.mappings import value_at
from cinderbank.runs.intents import is_temporary

COLUMNS = "claim name volumeID sizeBytes status protection policies site newestAt overdue origin"
_ROOT_DISK = "root disk"


@dataclass
class _Listing:
    project: ProjectVolumes | None
    history: Sequence[Backup]
    rows: list[Row]
    disks: Disks
    retained: Sequence[Retained] = ()


def get_volumes(names: set[str], arguments: GetOptions) -> int:
    """Print the project's volumes, then those only in the bank. --problems selects those that lack a backup. With
    --max-age, succeed only if each existing disk is known to be new or to have a recent good backup."""
    max_age = arguments.max_age
    exclusion = Exclusion(arguments.exclude)
    with open_backend(arguments) as backend:
        listing = _read_listing(backend, exclusion, is_check=max_age is not None)
        rows = _select_rows(listing, names, exclusion)
        if max_age:
            if arguments.no_root_disk:
                rows = [row for row in rows if row["status"] != _ROOT_DISK]
            _require_existing(names, listing)
            return _check_ages(backend, listing, rows, max_age, arguments)
    for gap in listing.disks.gaps.values():
        say(f"Warning: --exclude may miss the volumes of servers: {gap.message}.")
    _print_rows(listing, list(filter(_has_problem, rows)) if arguments.problems else rows, arguments, {})
    return OK


def _read_listing(backend: Backend, exclusion: Exclusion, *, is_check: bool) -> _Listing:
    """Read the cloud and the bank. A list can do without one of them, but a check raises their errors."""
    needs_cloud = is_check and "clusterBank" not in backend.credentials
    project = backend.project() if needs_cloud else project_if_reachable(backend)
    history = backend.source.sample() if is_check else _load_history(backend)
    present = [each for each in project.volumes if not is_temporary(each)] if project else []
    disks = Disks(present)
    if project and (is_check or exclusion.words):
        disks = read_project_disks(backend, present, history, exclusion)
    rows = _build_rows(backend, history, present, disks.root_disks if is_check else [], is_complete=project is not None)
    retained: list[Retained] = []
    if isinstance(backend, OperatorBackend):
        banks = list(backend.cluster.all(BACKUP_BANK))
        retained = find_retained(backend.cluster, banks)
        if project is None:
            rows = _without_cloud(backend, rows, banks, retained)
        if is_check:
            # From the same list as the rows, so that each PVC of its report has a row.
            bank = BackupBank(next((raw for raw in banks if raw["metadata"]["name"] == backend.bank_name), None))
            if project is None:
                disks = read_team_disks(backend.cluster, bank, exclusion)
            disks.gaps |= bank_problems(bank)
        policies = list(backend.cluster.all(VOLUME_BACKUP_POLICY))
        rows = _with_protection(rows, banks, policies)
        say(backend.catalog_state())
        warn_of_root_disks(policies)
    for each in backend.source.gaps():
        say(f"Warning: {each.message}")
    return _Listing(project, history, rows, disks, retained)


def _select_rows(listing: _Listing, names: set[str], exclusion: Exclusion) -> list[Row]:
    """Return the rows with one of the names, or all, without the excluded ones. Raises SourceGone."""
    rows = [row for row in listing.rows if not names or names & _names_in_row(row)]
    _require_names(names, rows, "volume")
    disks = listing.disks
    if warning := exclusion.pvc_warning(disks.volumes, disks.servers):
        say(f"Warning: {warning}")
    of_servers = {each.id for each in exclusion.disks_of_servers(disks.all, disks.servers)}
    return [row for row in rows if row["volumeID"] not in of_servers and not _is_excluded(row, exclusion)]


def _require_names(names: set[str], rows: Iterable[Row], noun: str) -> None:
    if missing := names.difference(*map(_names_in_row, rows)):
        raise SourceGone(f"no {noun} matches {', '.join(sorted(missing))}")


def _require_existing(names: set[str], listing: _Listing) -> None:
    """Raise SourceGone for a name that only backups have, because its check would pass forever."""
    if not listing.disks.gaps:
        existing = {each.id for each in listing.disks.all}
        _require_names(names, (row for row in listing.rows if row["volumeID"] in existing), "existing volume")


def _is_excluded(row: Row, exclusion: Exclusion) -> bool:
    names = _names_in_row(row) - {row["volumeID"], ""}  # a pattern such as 'db*' must not match an ID by chance
    return exclusion.matches_id(row["volumeID"]) or any(map(exclusion.matches_name, names))


def _check_ages(
    backend: Backend, listing: _Listing, rows: Sequence[Row], max_age: timedelta, arguments: GetOptions
) -> int:
    """Print the rows with their verdicts, name each problem, and return the exit code."""
    shown = {row["volumeID"] for row in rows}
    disks = [each for each in listing.disks.all if each.id in shown]
    verdicts = judge_disks(backend, disks, listing.history, max_age)
    rows = [_with_verdict(row, verdicts.get(row["volumeID"])) for row in rows]
    overdue = [row for row in rows if row["overdue"]]
    problems = dict(listing.disks.gaps)
    if not listing.disks.all and not problems:  # with the wrong credentials, the check would pass forever
        problems["volumes"] = _nothing_to_check(listing)
    for row in overdue:
        message = f"{_describe_disk(row)} {verdicts[row['volumeID']].why_overdue}"
        problems[f"volume/{row['volumeID']}"] = explain_reason("NoRecentBackup", message)
    if not (arguments.skip_ephemeral_disks or arguments.all_names):
        exclusion = Exclusion(arguments.exclude)
        for server in listing.disks.servers:
            if not exclusion.matches(server):
                problems |= ephemeral_disk_problem(server)
    report = {"problems": [{"name": name, **asdict(problem)} for name, problem in problems.items()]}
    _print_rows(listing, overdue if arguments.problems else rows, arguments, report)
    sys.stdout.flush()
    for name, problem in problems.items():
        # Only the message of a gap can suggest a command. The others begin with a name, which must stay as it is.
        tell = say if name in listing.disks.gaps else say_verbatim
        tell(f"Problem: {problem.message}.")
    summary = f"Volumes and root disks: {len(verdicts)} checked, {len(overdue)} overdue."
    say(f"{summary} The check is incomplete." if listing.disks.gaps else summary)
    return FAILED if problems else OK


def _nothing_to_check(listing: _Listing) -> ObjectProblem:
    if listing.project:
        cause = f"there is no volume and no root disk in {listing.project.whereabouts}; check the credentials"
    else:
        cause = "the namespace has no bound Cinder PVC; check --namespace"
    return explain_reason("NoRecentBackup", f"nothing was checked, because {cause}")


def _with_verdict(row: Row, verdict: AgeVerdict | None) -> Row:
    if verdict is None:
        return {**row, "overdue": None}
    good = verdict.newest_good
    return {
        **row,
        "site": good.key.site if good else row["site"],
        "newestAt": good and good.at,
        "backupID": good and good.key.backup_id,
        "overdue": bool(verdict.why_overdue),
    }


def _describe_disk(row: Row) -> str:
    if row["claim"]:
        return f"PVC {row['claim']} ({row['volumeID']})"
    noun = _ROOT_DISK if row["status"] == _ROOT_DISK else "volume"
    return f"{noun} {row['name']} ({row['volumeID']})" if row["name"] else f"{noun} {row['volumeID']}"


def _print_rows(listing: _Listing, rows: Sequence[Row], arguments: GetOptions, json_fields: Row) -> None:
    project = listing.project
    if arguments.output == "json":
        print_json(
            {"cloud": project and project.whereabouts, "volumes": list(map(with_json_origin, rows)), **json_fields}
        )
        return
    if project:
        say(f"Cloud: {project.whereabouts}")
    unused = {"claim", "status", "protection", "policies", "overdue", "origin"}
    for row in rows:
        unused = {name for name in unused if not row.get(name)}
    if not print_table(" ".join(name for name in COLUMNS.split() if name not in unused), rows):
        say("Nothing was found.")
    shown = {row["volumeID"] for row in rows}
    print_retained([each for each in listing.retained if each.volume_id in shown])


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
    policies = backend.policies_of([VolumeFacts(id=VolumeId(each), name="", status="", size_gib=0) for each in known])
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


def _build_rows(
    backend: Backend,
    points: Sequence[Backup],
    present: Sequence[VolumeFacts],
    root_disks: Sequence[VolumeFacts],
    *,
    is_complete: bool,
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
    status = "only in the bank" if is_complete else ""
    others = [
        _build_row(own, disks.get(key) or own[0].name, None)
        | {"volumeID": key, "sizeBytes": None, "status": status, "policies": []}
        | ({"status": _ROOT_DISK, "policies": policies.get(key, [])} if key in disks else {})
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
        "name": name,
        "claim": "/".join((newest.claim if newest else cinder_pvc) or ()),
        "site": backups[0].key.site if backups else "",
        "newestAt": newest and newest.at,
        "protection": "",
        "backupID": newest and newest.key.backup_id,
        "origin": next(filter(None, (describe_restore_origin(each.metadata) for each in backups)), ""),
    }
