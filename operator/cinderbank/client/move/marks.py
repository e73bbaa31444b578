"""Sets and removes the marks of an unfinished move (api/unfinished_move.py). Idempotent. Raises what KubeApi raises."""

import json
from contextlib import suppress

from cinderbank.api.unfinished_move import UNFINISHED_MOVE_ANNOTATION, is_move_unfinished, read_unfinished_move
from cinderbank.api.view import BackupBank
from cinderbank.client.cluster import Cluster
from cinderbank.client.move.model import NamespacePlan
from cinderbank.errors import SourceGone
from cinderbank.kube.objects import BACKUP_BANK
from cinderbank.kube.paths import object_path


def mark_unfinished(plan: NamespacePlan, *, dry_run: bool = False) -> None:
    """A `dry_run` only checks the permissions."""
    options = plan.request.to_options(plan.source.cluster, plan.target.cluster)
    text = json.dumps({"sourceSite": plan.source.site, "targetSite": plan.target.site, "options": options})
    for side in (plan.source, plan.target):
        _annotate(side.cluster, side.bank.name, text, dry_run=dry_run)


def unmark(plan: NamespacePlan) -> None:
    """Remove the marks of this move. Those of a move in the other direction stay."""
    for side in (plan.source, plan.target):
        for bank in _marked_banks(side.cluster):
            move = read_unfinished_move(bank)
            if move is None or (move.source_site, move.target_site) == (plan.source.site, plan.target.site):
                _annotate(side.cluster, bank.metadata.name, None)


def unmark_site(cluster: Cluster) -> None:
    """Remove the marks of any move from a namespace at one site."""
    for bank in _marked_banks(cluster):
        _annotate(cluster, bank.metadata.name, None)


def _marked_banks(cluster: Cluster) -> list[BackupBank]:
    return [bank for bank in map(BackupBank, cluster.all(BACKUP_BANK)) if is_move_unfinished(bank)]


def _annotate(cluster: Cluster, bank_name: str, text: str | None, *, dry_run: bool = False) -> None:
    path = object_path(BACKUP_BANK, cluster.namespace, bank_name)
    patch = {"metadata": {"annotations": {UNFINISHED_MOVE_ANNOTATION: text}}}
    with suppress(SourceGone):  # in a plan, the bank of a new namespace does not exist yet
        cluster.api.merge_patch(f"{path}?dryRun=All" if dry_run else path, patch)
