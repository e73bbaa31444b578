"""Fails a backup or restore that asks a ClusterBackupBank for more than a team may have, before it creates anything."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from cinderbank.backup.steps import BackupObserved
from cinderbank.controllers.context.cluster_access import NamespaceCloud, not_allowed_error
from cinderbank.errors import SourceGone
from cinderbank.facts import size_gib
from cinderbank.ports.bank import source_volume_facts
from cinderbank.restore.placement import choose_placement
from cinderbank.restore.standby_state import StandbyMode
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs.reconcile import RunKind
from cinderbank.runs.steps import ReconcileContext


def with_team_checks(kind: RunKind[Any], cloud: NamespaceCloud) -> RunKind[Any]:
    """Return `kind` with an observation that raises a permanent error for such a run."""

    def observe(seen: BackupObserved | RestoreObserved, context: ReconcileContext) -> BackupObserved | RestoreObserved:
        seen = kind.observe(seen, context)
        if not (seen.is_ending or seen.memory.source or seen.memory.claim):
            if isinstance(seen, RestoreObserved):
                _check_restore(seen, cloud)
            else:
                _check_backup(seen, cloud)
        return seen

    return replace(kind, observe=observe)


def _check_backup(seen: BackupObserved, cloud: NamespaceCloud) -> None:
    request, remedy = seen.request, "set spec.source.persistentVolumeClaim"
    if request.snapshot_id:
        raise not_allowed_error("spec.source.snapshotID", remedy)
    if request.server:
        raise not_allowed_error("spec.server", "remove it")
    named = request.volume_id or request.volume_name
    if named and not (request.earlier or seen.source or seen.source_ids):
        message = f'no PVC of namespace {cloud.volumes.namespace} has the volume "{named}"; {remedy}'
        raise SourceGone(message, reason="VolumeNotFound")


def _check_restore(seen: RestoreObserved, cloud: NamespaceCloud) -> None:
    request = seen.request
    if request.volume_name or request.metadata or request.bootable is not None:
        raise not_allowed_error("spec.target.name, metadata and bootable", "remove them")
    if request.standby is StandbyMode.UPDATE:
        return  # it only writes a volume that its VolumeStandby has created
    if request.claim is None and not request.drill:
        if request.dry_run:
            return  # clients look up a backup in this way
        raise not_allowed_error("a restore without a PVC", "set spec.target.persistentVolumeClaim (--pvc)")
    cloud.require_offered_types([request.wanted.volume_type, *(request.wanted.volume_types or {}).values()])
    if seen.found and seen.offered and not seen.offers:
        # Creating the volume checks this again. By then, the Glance transport has moved all data.
        volume_type = choose_placement(request.wanted, source_volume_facts(seen.found), seen.offered).volume_type
        volume_type = volume_type or (seen.around.storage_class.volume_type if seen.around.storage_class else "")
        cloud.volumes.require_quota(request.size_gib or size_gib(seen.found.size_bytes), volume_type)
