"""Finds the PVCs that were deleted at the source of a move, as when a StatefulSet has deleted them on its scale-down."""

from collections.abc import Collection, Sequence

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.view import BackupBank
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.name_resolution import MAX_ORIGINAL_LAG
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.catalog.from_cluster import list_in_cluster
from cinderbank.client.cluster import Cluster
from cinderbank.client.move import workloads
from cinderbank.client.move.record import read_record
from cinderbank.client.suspension import suspended_site
from cinderbank.kube.objects import BACKUP_BANK

NOT_MOVABLE = "ClaimNotMovable"


def pvcs_of_last_run(backups: Sequence[Backup], namespace: str) -> set[str]:
    """Return the PVCs of the namespace that the last of one site's backups have."""
    last_at = max((each.at for each in backups), default=None)
    found = set()
    for backup in backups:
        if last_at and backup.pvc and last_at - backup.at <= MAX_ORIGINAL_LAG:
            pvc_namespace, name = backup.pvc
            if pvc_namespace == namespace:
                found.add(name)
    return found


def read_unmoved_pvcs(source: Cluster) -> set[str]:
    """Return the PVCs that the last backups of a namespace have, unless a move has taken them to another site."""
    found: set[str] = set()
    for bank in map(BackupBank, source.all(BACKUP_BANK)):
        if is_read_only(bank.spec):
            continue  # it shows the backups of another cluster
        site = bank.spec.site
        own = [each for each in list_in_cluster(source, bank.metadata.name) if each.site == site]
        moved_ids = _moved_volume_ids(source, site)
        moved = [each for each in own if each.volume_id in moved_ids]
        # The clean-up after a move deletes its PVCs, and their data is at the target.
        found |= pvcs_of_last_run(own, source.namespace) - pvcs_of_last_run(moved, source.namespace)
    return found


def _moved_volume_ids(source: Cluster, site: str) -> Collection[str]:
    record = read_record(source, site)
    if record is None or suspended_site(source) != site:
        return ()  # a source that was resumed is the live site again
    return record.moved.keys()


def scale_down_problems(source: Cluster, deleted: Collection[str]) -> dict[str, ObjectProblem]:
    """Return a problem for each deleted PVC of a StatefulSet, by NAMESPACE/NAME. Its replica would start at the target
    with no data, or with old data."""
    problems = {}
    for name, owner in sorted(workloads.stateful_sets_of(source, deleted).items()):
        label = f"{source.namespace}/{name}"
        message = (
            f"the last backups of the source have this PVC of {owner}, but it was deleted since. Restore it at the"
            f" source first. --exclude-pvc {label} leaves it out"
        )
        problems[label] = explain_reason(NOT_MOVABLE, message)
    return problems
