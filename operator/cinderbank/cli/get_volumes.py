"""`cinderbank get volumes`: each volume with its policies and its newest backup."""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Sequence

from cinderbank.api.view import VolumeBackupPolicy
from cinderbank.bank.catalog.selector import Point, group_by_volume
from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.interface import Backend
from cinderbank.cli.backends.select import open_backend
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.output.formats import Row, print_json, print_table, say
from cinderbank.cli.volume_lookup import project_if_reachable
from cinderbank.client.catalog.restored_volumes import describe_restore_origin
from cinderbank.client.root_disks import is_root_disk, left_out_warning
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.facts import GIB, VolumeFacts, VolumeId
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, Raw
from cinderbank.lineage import source_pvc
from cinderbank.runs.intents import is_temporary

COLUMNS = "name claim volumeID sizeBytes status policies site newestAt origin"


def get_volumes(names: set[str], arguments: argparse.Namespace) -> int:
    """Print the project's volumes, then those only in the bank. --problems selects those without a usable backup."""
    if arguments.all_namespaces or arguments.selector:
        raise InvalidSpec("volumes belong to a project, and have no labels; omit --all-namespaces and --selector")
    with open_backend(arguments) as backend:
        project = project_if_reachable(backend)
        present = [each for each in project.volumes if not is_temporary(each)] if project else []
        rows = _build_rows(backend, present, is_complete=project is not None)
        if isinstance(backend, OperatorBackend):
            say(backend.catalog_state())
            warn_of_root_disks(backend.cluster.all(VOLUME_BACKUP_POLICY))
        for each in backend.gaps():
            say(f"Warning: {each.message}")
    rows = [row for row in rows if not names or names & _names_in_row(row)]
    if missing := names.difference(*map(_names_in_row, rows)):
        raise SourceGone(f"no volume matches {', '.join(sorted(missing))}")
    if arguments.problems:
        rows = [row for row in rows if row["newestAt"] is None]
    if arguments.output == "json":
        print_json({"cloud": project and project.whereabouts, "volumes": rows})
        return OK
    if project:
        say(f"Cloud: {project.whereabouts}")
    unused = [name for name in ("claim", "policies", "origin") if not any(row[name] for row in rows)]
    if not print_table(" ".join(name for name in COLUMNS.split() if name not in unused), rows):
        say("Nothing was found.")
    return OK


def warn_of_root_disks(objects: Iterable[Raw]) -> None:
    for raw in objects:
        if raw["kind"] == VOLUME_BACKUP_POLICY and (warning := left_out_warning(VolumeBackupPolicy(raw))):
            say(f"Warning: {warning}")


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
        "backupID": newest and newest.key.backup_id,
        "origin": next(filter(None, (describe_restore_origin(each.metadata) for each in backups)), ""),
    }
