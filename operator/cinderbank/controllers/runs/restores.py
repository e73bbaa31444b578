"""Reconciles VolumeRestores: finds the backup that the source names, and adds what only restores observe."""

import logging
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Any, cast

from cinderbank.api.view import VolumeRestore
from cinderbank.api.volume_restore import (
    LostRangesStatus,
    VolumeRestoreSpec,
    VolumeRestoreStatus,
    has_ranges_as_objects,
)
from cinderbank.bank.layout import is_backup_id, is_site, is_uuid
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.cluster_access import unrestricted
from cinderbank.controllers.pvc.group_choice import GroupBank
from cinderbank.controllers.pvc.populator import populated_pvc
from cinderbank.controllers.runs.recent_reads import RecentReads
from cinderbank.controllers.runs.reconciler import RunReconciler, identity_of
from cinderbank.controllers.runs.resting_restores import RestingRestores
from cinderbank.controllers.runs.shared_readings import SharedReadings
from cinderbank.controllers.runs.standbys import KubeStandbys
from cinderbank.errors import InvalidSpec, SourceGone, Unavailable
from cinderbank.facts import BackupId, NamedBackup, VolumeId
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, VOLUME_RESTORE, Key, Raw
from cinderbank.kube.paths import object_path
from cinderbank.ports.bank import Bank
from cinderbank.restore.pvc.rollback import MAX_PVC_POLL_SECONDS, WAITING_FOR_PVC
from cinderbank.restore.pvc_state import UndoSource
from cinderbank.restore.reconcile import RESTORE
from cinderbank.restore.steps import OnDelete, RestoreContext, RestoreRequest, RestoreState, RollbackContext
from cinderbank.runs import intents
from cinderbank.runs.reconcile import ReconcileResult, RunKind
from cinderbank.runs.state import Phase, Record, RunState, required
from cinderbank.runs.steps import ReconcileContext, Records

log = logging.getLogger(__name__)


class RestoreReconciler(RunReconciler):
    kind = RESTORE
    spec = VolumeRestoreSpec
    status = VolumeRestoreStatus

    def __init__(
        self,
        context: Context,
        recent: RecentReads | None = None,
        are_pvcs_watched: Callable[[str], bool] = lambda namespace: False,
    ) -> None:
        super().__init__(context, recent)
        self._are_pvcs_watched = are_pvcs_watched
        self.resting = RestingRestores(context.api, are_pvcs_watched)
        self._readings = SharedReadings(context.clock)
        self._seen_at: dict[str, dict[str, datetime]] = {}

    def see(self, key: Key, raw: Raw) -> None:
        self._readings.see(key.uid)
        super().see(key, raw)

    def forget(self, key: Key) -> None:
        self.resting.forget(key)
        self._readings.forget(key.uid)
        self._seen_at.pop(key.uid, None)
        super().forget(key)

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        if VolumeRestore(raw).status.rollback is not None and self.resting.still_rests(key, identity_of(raw)):
            return MAX_PVC_POLL_SECONDS
        self.resting.begin_reconciliation(key)
        if has_ranges_as_objects(raw):
            lost = LostRangesStatus.read(raw["status"]["lost"], "status.lost").dump()
            patch = {"metadata": {"resourceVersion": raw["metadata"]["resourceVersion"]}, "status": {"lost": lost}}
            raw = self._context.api.merge_patch(f"{object_path(key.kind, key.namespace, key.name)}/status", patch)
        self._context.pvc_restores.see(key, raw)  # the watch may not have brought its last status yet
        return super().reconcile(key, raw)

    def _take_step(
        self, key: Key, kind: RunKind[Any], record: Record, run_context: ReconcileContext, bank_name: str
    ) -> ReconcileResult:
        result = super()._take_step(key, kind, record, run_context, bank_name)
        may_rest = _only_waits_for_pvc(result) and cast(RestoreContext, run_context).are_pvcs_watched
        if may_rest and not self.resting.rest(key, record.identity, required(result.state.pvc)):
            return replace(result, requeue_after_seconds=0.0)
        return result

    def _open_context(
        self, key: Key, raw: Raw, spec: Any, bank_name: str, records: Records, state: RunState
    ) -> ReconcileContext:
        base = cast(RestoreContext, super()._open_context(key, raw, spec, bank_name, records, state))
        seen_at = self._seen_at.setdefault(key.uid, {})
        cloud, bank = self._clients.get(key)
        if bank and (pvc := populated_pvc(key, VolumeRestore(raw))):
            base = replace(
                base, bank=cast(Bank, GroupBank(bank.bank, self._context.api, key.namespace, pvc.name, spec))
            )
        return replace(
            base,
            standbys=KubeStandbys(self._context, key, spec, bank_name, base.project, seen_at),
            # Every team of a ClusterBackupBank may see the types, zones and quota of its project.
            shared_readings=partial(self._readings.get, key.uid, unrestricted(cloud).origin),
            are_pvcs_watched=self._are_pvcs_watched(key.namespace),
        )

    def context_type(self, key: Key, spec: VolumeRestoreSpec) -> Callable[..., ReconcileContext]:
        pvc = spec.target.persistent_volume_claim
        if pvc is None:
            return RestoreContext
        peers = partial(self._context.pvc_restores.peers, key.namespace, pvc.name, pvc.set.name if pvc.set else "")
        return partial(RollbackContext, peers=peers, find_undone=partial(self._find_undone, key.namespace))

    def _find_undone(self, namespace: str, name: str) -> UndoSource | None:
        restore = VolumeRestore(self._context.api.get(object_path(VOLUME_RESTORE, namespace, name)))
        if restore.status.outcome is None or restore.status.rollback is None:
            return None
        return UndoSource(name, restore.metadata.uid, restore.status.rollback.old_volume)

    def named(self, namespace: str, spec: VolumeRestoreSpec, state: RestoreState) -> NamedBackup:
        resolved = state.resolved
        if resolved is not None:  # stays valid, whatever happens to the object that named it
            return NamedBackup(resolved.backup_id, resolved.bank_name, resolved.site)
        source = spec.source
        api = self._context.api
        if source.undo_ref is not None:
            return NamedBackup(BackupId(""), "")
        if source.bank is not None:
            return source.bank.to_domain()
        if source.recovery_point_ref is not None:
            name = source.recovery_point_ref.name
            raw = api.get(object_path(RECOVERY_POINT, namespace, name))
            if raw is None:
                raise SourceGone(
                    f"RecoveryPoint {namespace}/{name} does not exist: the catalog of its bank has not found that"
                    " backup yet or keeps only newer ones, or the backup was deleted. Name another one, or restore"
                    " with source.bank",
                    reason="RecoveryPointNotFound",
                )
            return source_from_recovery_point(raw, f"{namespace}/{name}")
        assert source.backup_ref is not None  # the CRD requires exactly one source
        name = source.backup_ref.name
        raw = api.get(object_path(VOLUME_BACKUP, namespace, name))
        if raw is None:
            raise SourceGone(
                f"VolumeBackup {namespace}/{name} does not exist; name another one, or restore with"
                " source.bank and the id of the backup",
                reason="BackupNotFound",
            )
        return source_from_backup(raw, f"{namespace}/{name}")

    def request(
        self, key: Key, spec: VolumeRestoreSpec, named: NamedBackup, torn_down: Callable[[], bool]
    ) -> RestoreRequest:
        request = spec.to_request(named.backup_id, named.bank_name)
        request = replace(request, site=named.site, volume_id=named.volume_id)
        if request.on_delete is OnDelete.DELETE and torn_down():
            log.warning("the namespace or the CRD is being deleted: the restored volume is kept")
            return replace(request, on_delete=OnDelete.DETACH)
        return request


def _only_waits_for_pvc(result: ReconcileResult) -> bool:
    state = result.state
    if state.failures or intents.has_delta_snapshot(state) or result.requeue_after_seconds != MAX_PVC_POLL_SECONDS:
        return False
    return any(each.reason == WAITING_FOR_PVC for each in result.report.conditions)


def source_from_backup(raw: Mapping[str, Any], where: str) -> NamedBackup:
    """Return the backup that an untrusted VolumeBackup names. Raises Unavailable (BackupNotCompleted), InvalidSpec."""
    status = raw.get("status") or {}
    backup_id = status.get("backupID")
    phase = status.get("phase")
    if phase == Phase.CLEANING_UP:  # a clean-up that is stuck must not hold up a restore
        phase = (status.get("outcome") or {}).get("phase", phase)
    if phase in (Phase.FAILED, Phase.CANCELED):
        raise InvalidSpec(
            f"VolumeBackup {where} is {phase}, which never changes; restore another backup", reason="BackupNotCompleted"
        )
    if phase != Phase.COMPLETED or not isinstance(backup_id, str):
        raise Unavailable(
            f"VolumeBackup {where} is {phase or 'not started'}, not Completed", reason="BackupNotCompleted"
        )
    site = _parse_site(status.get("site"), f"VolumeBackup {where}: status.site")
    return NamedBackup(BackupId(backup_id), raw["spec"]["bankRef"]["name"], site)


def source_from_recovery_point(raw: Mapping[str, Any], where: str) -> NamedBackup:
    """Return the backup that a RecoveryPoint names. Others can write the object, so a bad value raises InvalidSpec."""
    spec = raw.get("spec") or {}
    backup_id = spec.get("backupID")
    volume_id = spec.get("volumeID")
    reference = spec.get("bankRef")
    bank = reference.get("name") if isinstance(reference, Mapping) else None
    if not isinstance(backup_id, str) or not is_backup_id(backup_id):
        raise InvalidSpec(f"RecoveryPoint {where}: spec.backupID is not a backup id")
    if not isinstance(volume_id, str) or not is_uuid(volume_id):
        raise InvalidSpec(f"RecoveryPoint {where}: spec.volumeID is not a volume id")
    if not isinstance(bank, str):
        raise InvalidSpec(f"RecoveryPoint {where}: spec.bankRef.name is missing")
    site = _parse_site(spec.get("site"), f"RecoveryPoint {where}: spec.site")
    return NamedBackup(BackupId(backup_id), bank, site, VolumeId(volume_id))


def _parse_site(value: object, field: str) -> str:
    if not isinstance(value, str) or not is_site(value):
        raise InvalidSpec(f"{field} is not the name of a site")
    return value
