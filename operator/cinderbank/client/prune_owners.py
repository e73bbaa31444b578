"""Decides which backups `bank prune` may delete, by the table in docs/reference/policies.md#ownership."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.listing import begun_at
from cinderbank.client.pruning import is_operator_backup
from cinderbank.errors import InvalidSpec
from cinderbank.lineage import IMPORTER_TAG, creator_from_tags

SILENT_AFTER = timedelta(days=8)
"""A command leaves no marker, so only its backups show that a project is active. This covers a weekly schedule."""


@dataclass(frozen=True, slots=True)
class PruneContext:
    """The caller of `bank prune`, and the other writers of its site."""

    now: datetime
    adopts: bool = False
    project: str = ""
    """Empty without cloud credentials."""
    volumes: Collection[str] | None = None
    """The IDs of the project's volumes, or None if they are not known."""
    other_operator: str = ""
    """A phrase that names the cluster that is active under the site's name, or ""."""
    other_cluster: str = ""
    """The same, without the cluster of the BackupBank through which the bank is opened."""
    other_namespaces: Collection[str] = ()
    """The other namespaces that have made backups and still exist in the cluster of the BackupBank."""
    importer: str = ""
    """The owner of the imports that may be pruned."""


def projects_of(backups: Iterable[Backup]) -> set[str]:
    return {creator_from_tags(each.tags).project for each in backups} - {""}


def recent_without_owner(backups: Iterable[Backup], now: datetime) -> list[Backup]:
    recent = (row for row in backups if _is_recent(row, now) and not row.unreadable)
    of_clouds = (row for row in recent if IMPORTER_TAG not in row.tags)
    return [row for row in of_clouds if not is_operator_backup(row) and not creator_from_tags(row.tags).project]


def prune_refusals(backups: Sequence[Backup], pruner: PruneContext) -> dict[str, str]:
    """Return, by backup ID, why a backup must not be pruned, as the end of a sentence that begins with "N backups".
    `backups` are all of one site. Raises InvalidSpec if some belong to a project, and the caller's is not known."""
    projects = projects_of(backups)
    if projects and not pruner.project:
        # Even a single project may be another one: all projects of a cloud get the same site name by default.
        raise InvalidSpec(
            f"this site has backups of project {', '.join(sorted(projects)[:5])}, and each project prunes only its"
            " own. Source the openrc of your project, or use --os-cloud; nothing was deleted"
        )
    own = pruner.project
    active = projects_of(each for each in backups if _is_recent(each, pruner.now)) - {own}
    other_writer = pruner.other_operator or _describe_other_project(backups, active, pruner)

    def refusal(backup: Backup) -> str:
        owner = creator_from_tags(backup.tags)
        if (importer := backup.tags.get(IMPORTER_TAG)) is not None:
            other = f"were imported by another owner; to prune them, use --imported-by {importer[:64]}"
            return "" if importer == pruner.importer else other
        if is_operator_backup(backup):
            return _operator_refusal(owner.namespace, pruner)
        if not owner.project:
            return other_writer and f"do not record their owner, and stay because {other_writer}"
        if owner.project in active:
            return f"belong to project {owner.project}, which has made a backup within {SILENT_AFTER.days} days"
        if owner.project != own and not pruner.adopts:
            return f"belong to project {owner.project}; if this project replaces it, --adopt includes them"
        return ""

    # An unreadable backup is never deleted, but it keeps the older backups of its volume.
    found = ((each.key.backup_id, refusal(each)) for each in backups if not each.unreadable)
    return {backup_id: reason for backup_id, reason in found if reason}


def _operator_refusal(namespace: str, pruner: PruneContext) -> str:
    text = "belong to an operator and are left to its retention"
    if not pruner.adopts:
        return f"{text}; once that operator is gone, --adopt includes them, even those that it held"
    if namespace in pruner.other_namespaces:
        return f"{text}, because their namespace {namespace} still exists, or you lack permission to check that"
    active = pruner.other_cluster if namespace else pruner.other_operator
    return active and f"{text}, because {active}"


def _describe_other_project(backups: Sequence[Backup], active: Collection[str], pruner: PruneContext) -> str:
    within = f"within {SILENT_AFTER.days} days"
    if active:
        return f"project {min(active)} has made a backup under this site name {within}"
    for each in recent_without_owner(backups, pruner.now):
        if pruner.volumes is not None and (volume_id := each.key.volume_id) not in pruner.volumes:
            return f"volume {volume_id}, which project {pruner.project} does not have, was backed up {within}"
    return ""


def _is_recent(backup: Backup, now: datetime) -> bool:
    return now - begun_at(backup.key.backup_id) < SILENT_AFTER
