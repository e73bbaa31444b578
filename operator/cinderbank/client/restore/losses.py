"""Finds the restores that have succeeded, but whose volumes lack properties that the cloud has refused."""

from collections.abc import Iterable

from cinderbank.api.view import VolumeRestore
from cinderbank.client.advice import ObjectProblem, explain_reason, has_succeeded
from cinderbank.client.cluster import title
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.runs.volume_properties import REFUSED


def refused_properties(runs: Iterable[Raw], *, is_accepted: bool) -> dict[str, ObjectProblem]:
    """Return the problem of each such restore, by its title. `runs` may also have backups."""
    if is_accepted:
        return {}
    problems = {}
    for raw in runs:
        if raw["kind"] != VOLUME_RESTORE or not has_succeeded(raw):
            continue
        status = VolumeRestore(raw).status
        for warning in status.placement.warnings if status.placement else ():
            if warning.reason == REFUSED:
                message = f"volume {status.created_volume_id} is restored, but {warning.message}"
                problems[title(raw)] = explain_reason(REFUSED, message)
    return problems
