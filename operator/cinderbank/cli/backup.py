"""The command `cinderbank backup`."""

from __future__ import annotations

import argparse
import secrets
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict

from cinderbank.cli import kube_context
from cinderbank.cli.backends.interface import Backend, Order, Project
from cinderbank.cli.backends.select import SHARED, backend_of, request_of
from cinderbank.cli.command import AGREEMENT, Option, names, options, pairs
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.output.formats import Row, print_json, say
from cinderbank.cli.restore.confirm import show_sheet
from cinderbank.cli.volume_lookup import Named, project_if_reachable, resolved
from cinderbank.client.advice import Problem
from cinderbank.client.cluster import new
from cinderbank.client.restore.plan import PlanTable
from cinderbank.client.run_specs import BackupRequest, backup_spec, backup_specs
from cinderbank.client.spec_overrides import merged
from cinderbank.errors import InvalidSpec
from cinderbank.facts import GIB, VolumeFacts
from cinderbank.kube.objects import VOLUME_BACKUP, Raw
from cinderbank.lineage import BATCH_TAG, RUN_SIZE_TAG
from cinderbank.policy.volume_selection import Pattern, select

MOST_TAGS = 32


@options(
    Option("volumes", nargs="*", metavar="VOLUME", help="name or ID of a Cinder volume"),
    names("--pvc", "back up the volume of this PersistentVolumeClaim (PVC)", was="--claim"),
    names("--server", "back up all volumes of the Nova server with this name or ID together"),
    Option("--all-volumes", was="--all", action="store_true", help="back up every volume of the project"),
    names(
        "--exclude", "with --all-volumes: skip the volumes with this ID, name or pattern, such as 'scratch-*'", "VOLUME"
    ),
    pairs("--tag", "NAME=VALUE", "store this tag with the backups"),
    Option("--description", metavar="TEXT", help="store this text with the backups"),
    Option("--full", action="store_true", help="create a full backup instead of an incremental one"),
    AGREEMENT,
    *SHARED,
)
def backup(arguments: argparse.Namespace) -> int:
    """Back up volumes, PVCs or servers, even while they are in use.

    The command creates one VolumeBackup for each volume. Backups are incremental by
    default. If a name is not found, no backup starts.

    Examples:
      cinderbank backup db logs --wait
      cinderbank backup --pvc data-postgres-0 --tag before=upgrade
      cinderbank backup --all-volumes --bank bank.yaml --os-cloud paris
    """
    has_names = arguments.volumes or arguments.claim or arguments.server
    if arguments.all and has_names:
        raise InvalidSpec("specify --all-volumes or names, not both")
    if arguments.exclude and not arguments.all:
        raise InvalidSpec("--exclude needs --all-volumes")
    with backend_of(arguments) as backend:
        request, bank, credentials = request_of(BackupRequest, arguments), backend.bank_name, backend.credentials
        specs = backup_specs(request, bank, credentials)
        if not (has_names or arguments.all):
            raise InvalidSpec("name what to back up, or use --all-volumes; `cinderbank backup --help` has examples")
        backend.require_writable(backup_spec(request, {}, bank, credentials))
        if arguments.server:
            for label, fields in backend.server_backups(arguments.server).items():
                specs[label] = fields | backup_spec(request, fields["source"], bank, credentials)
        lookup = _named(backend, arguments)
        if arguments.all:
            specs = {key: backup_spec(request, {"volumeID": key}, bank, credentials) for key in lookup.volumes}
        problems = {label: it for label, it in lookup.problems.items() if not _has_begun(backend, specs[label])}
        if arguments.dry_run or problems:
            return _show(specs, lookup, problems, arguments)
        kube_context.announce()
        if lookup.project:
            say(f"Cloud: {lookup.project.whereabouts}")
        backend.prepare(VOLUME_BACKUP)
        # The batch makes these backups one run. A local backup has none, because its spec identifies it when it resumes.
        members = [label for label, spec in specs.items() if "set" not in spec and len(arguments.tag) < MOST_TAGS]
        batch = {
            "metadata": {"annotations": {RUN_SIZE_TAG: str(len(members))}},
            "spec": {"tags": {BATCH_TAG: secrets.token_hex(8)}},
        }
        orders = []
        for label, spec in specs.items():
            name = lookup.volumes[label].name if label in lookup.volumes else ""
            body = new(VOLUME_BACKUP, (arguments.all and name) or label, spec, name)
            is_batch = len(members) > 1 and label in members and not backend.is_local
            orders.append(Order(spec, merged(batch, body) if is_batch else body))
        return backend.start(orders)


def _named(backend: Backend, arguments: argparse.Namespace) -> Named:
    """Look up the volumes and PVCs to back up. The results are keyed by the labels of their specs."""
    if arguments.all:
        project = backend.project()
        return Named(project, _all_of(project, arguments.exclude), {})
    if any(field.removeprefix("spec.").startswith(("source", "backupID", "cloudCred")) for field, _ in arguments.set):
        return Named(None, {}, {})  # with --set, the names may be only labels, or belong to another project
    if arguments.volumes:
        lookup = resolved(backend, "backup", arguments.volumes)
    else:
        lookup = Named(project_if_reachable(backend) if arguments.dry_run else None, {}, {})
    for name in backend.missing_claims(arguments.claim):
        message = f"namespace {backend.namespace} has no PersistentVolumeClaim {name!r}"
        lookup.problems[f"claim/{name}"] = Problem("ClaimNotFound", message, "", "`kubectl get pvc` lists the PVCs.")
    return lookup


def _all_of(project: Project, excluded: list[str]) -> dict[str, VolumeFacts]:
    exclusion = Pattern(frozenset(each.lower() for each in excluded), tuple(excluded))
    found = select(project.volumes, Pattern(names=("*",)), exclusion).volumes
    if not found:
        raise InvalidSpec(f"there is no volume to back up in {project.whereabouts}")
    return {each.id: each for each in found}


def _has_begun(backend: Backend, spec: Raw) -> bool:
    """Return True if an interrupted backup has this spec. It resumes with its snapshot even if the name is gone."""
    with suppress(InvalidSpec):  # there is no bank yet
        return backend.unfinished(spec) is not None
    return False


def _show(
    specs: Mapping[str, Raw], lookup: Named, problems: Mapping[str, Problem], arguments: argparse.Namespace
) -> int:
    rows = [_row(label, lookup.volumes.get(label)) for label in specs if label not in problems]
    clouds = [lookup.project.whereabouts] if lookup.project else []
    show_sheet(PlanTable("volume volumeID sizeBytes", rows * arguments.dry_run, [], problems, clouds), arguments)
    if not arguments.dry_run:
        say("Nothing was backed up.")
        if arguments.output == "json":
            print_json({"items": [], "problems": [{"name": label, **asdict(it)} for label, it in problems.items()]})
    return FAILED if problems else OK


def _row(label: str, volume: VolumeFacts | None) -> Row:
    if volume is None:
        return {"volume": label, "volumeID": None, "sizeBytes": None}
    return {"volume": volume.name, "volumeID": volume.id, "sizeBytes": volume.size_gib * GIB}
