"""Fails a backup or restore that asks a ClusterBackupBank for more than a team may have, before it creates anything.
Keeps a restore from deleting a volume that may have been given to another team."""

from dataclasses import replace
from typing import Any

from cinderbank.backup.steps import BackupObserved
from cinderbank.controllers.context.cluster_access import NamespaceCloud, not_allowed_error
from cinderbank.errors import SourceGone
from cinderbank.facts import size_gib
from cinderbank.lineage import NOT_OWNER
from cinderbank.ports.bank import source_volume_facts
from cinderbank.restore.placement import choose_placement
from cinderbank.restore.pvc.binding import DeletePersistentVolume
from cinderbank.restore.standby_state import StandbyMode
from cinderbank.restore.steps import OnDelete, RestoreObserved, read_shared
from cinderbank.runs import intents
from cinderbank.runs.reconcile import RunKind
from cinderbank.runs.state import Phase
from cinderbank.runs.steps import ReconcileContext


def with_team_checks(kind: RunKind[Any], cloud: NamespaceCloud) -> RunKind[Any]:
    """Return `kind` with an observation that raises a permanent error for such a run."""

    def observe(seen: BackupObserved | RestoreObserved, context: ReconcileContext) -> BackupObserved | RestoreObserved:
        seen = kind.observe(seen, context)
        if not (seen.is_ending or seen.state.source or seen.state.pvc):
            if isinstance(seen, RestoreObserved):
                _check_restore(seen, context, cloud)
            else:
                _check_backup(seen, cloud)
        if isinstance(seen, BackupObserved) and seen.source is not None and _may_lack_pvc(seen):
            # After a refused snapshot, repeat the very check that has refused it, which also reads the PersistentVolume.
            is_proven = not seen.state.failures and cloud.volumes.was_found_bound(seen.source.id)
            if not is_proven:
                cloud.volumes.require_bound(seen.source.id)
        if isinstance(seen, RestoreObserved) and _may_be_given_away(seen):
            return _without_restored_volume(seen, context)
        return seen

    return replace(kind, observe=observe)


def _may_lack_pvc(seen: BackupObserved) -> bool:
    """Return True if a backup begins without naming a PVC, or its snapshot was refused: a rollback may have retained
    the volume while it waited. The namespace still sees such a volume, so the snapshot would be requested for ever."""
    state = seen.state
    if seen.is_ending or seen.snapshots or state.snapshot_taken_at is not None:
        return False
    if state.source is None:
        return seen.request.pvc_name is None
    return state.failures > 0


def _may_be_given_away(seen: RestoreObserved) -> bool:
    """Return True if the restore is about to delete its volume, but somebody else has deleted its PersistentVolume.
    An administrator does that to give the volume to another team, whose own PersistentVolume may be gone by now."""
    state = seen.state
    request = seen.request
    is_completed = state.outcome is not None and state.outcome.phase is Phase.COMPLETED
    if not (is_completed and seen.identity.deleting and request.on_delete is OnDelete.DELETE):
        return False
    if request.pvc is None or seen.persistent_volume is not None:
        return False
    return intents.find(state, DeletePersistentVolume.intent) is None


def _without_restored_volume(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    volume_id = seen.state.created_volume_id
    others = [each for each in seen.volumes if each.id != volume_id]
    # With the reclaim policy Delete, the CSI driver has deleted the PersistentVolume and begun to delete the volume.
    if any(each.id == volume_id and each.status != "deleting" for each in seen.volumes):
        message = (
            f"volume {volume_id} is not deleted: an administrator has deleted its PersistentVolume, so it may have been"
            " given to another team. An administrator can delete it in Cinder"
        )
        context.records.event(NOT_OWNER, message, warning=True)
    return replace(seen, volumes=others)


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


def _check_restore(seen: RestoreObserved, context: ReconcileContext, cloud: NamespaceCloud) -> None:
    request = seen.request
    if request.volume_name or request.metadata or request.bootable is not None:
        raise not_allowed_error("spec.target.name, metadata and bootable", "remove them")
    if request.standby is StandbyMode.UPDATE:
        return  # it only writes a volume that its VolumeStandby has created
    if request.pvc is None and not request.drill:
        if request.dry_run:
            return  # clients look up a backup in this way
        raise not_allowed_error("a restore without a PVC", "set spec.target.persistentVolumeClaim (--pvc)")
    cloud.require_offered_types([request.wanted.volume_type, *(request.wanted.volume_types or {}).values()])
    if seen.found and seen.offered and not seen.offers:
        # Creating the volume checks this again. By then, the Glance transport has moved all data.
        volume_type = choose_placement(request.wanted, source_volume_facts(seen.found), seen.offered).volume_type
        volume_type = volume_type or (seen.around.storage_class.volume_type if seen.around.storage_class else "")
        if usage := read_shared(context, f"usage of {cloud.origin} at {cloud.volumes.site}", cloud.volumes.read_usage):
            usage.require_fit(request.size_gib or size_gib(seen.found.size_bytes), volume_type)
