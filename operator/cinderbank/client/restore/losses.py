"""Finds the backups and restores that have succeeded, but have left out metadata or image properties."""

from collections.abc import Iterable

from cinderbank.api.view import VolumeBackup, VolumeRestore
from cinderbank.client.advice import ObjectProblem, explain_reason, has_succeeded
from cinderbank.client.cluster import title
from cinderbank.kube.objects import VOLUME_BACKUP, Raw
from cinderbank.runs.volume_properties import NOT_BACKED_UP, REFUSED, UNKNOWN, describe_omissions


def lost_properties(runs: Iterable[Raw], *, is_accepted: bool) -> dict[str, ObjectProblem]:
    """Return the problem of each such run, by its title."""
    if is_accepted:
        return {}
    problems = {}
    for raw in filter(has_succeeded, runs):
        loss = _loss_of_backup(raw) if raw["kind"] == VOLUME_BACKUP else _loss_of_restore(raw)
        if loss:
            problems[title(raw)] = loss
    return problems


def _loss_of_backup(raw: Raw) -> ObjectProblem | None:
    omissions = describe_omissions(VolumeBackup(raw).status.source_tags or {})
    if not omissions:
        return None
    return explain_reason(NOT_BACKED_UP, f"the data is backed up, but {omissions}")


def _loss_of_restore(raw: Raw) -> ObjectProblem | None:
    status = VolumeRestore(raw).status
    for warning in status.placement.warnings if status.placement else ():
        if warning.reason in (REFUSED, UNKNOWN):
            message = f"volume {status.created_volume_id} is restored, but {warning.message}"
            return explain_reason(warning.reason, message)
    return None
