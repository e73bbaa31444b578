"""Builds the VolumeRestores of a move, and recognizes those of an earlier attempt. Pure functions."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from cinderbank.api.view import VolumeBackup
from cinderbank.client.advice import is_reserved
from cinderbank.client.pvc import operator_managed
from cinderbank.client.pvc.disaster_recovery import build_reservation
from cinderbank.client.pvc.rollbacks import PvcRestore, RestoreHistory, build_set_members, digest
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.kube.objects import Raw
from cinderbank.restore.pvc_state import MOVE_ORDER_PREFIX, ORDER_LABEL, PvcMode
from cinderbank.text.mappings import deep_merge


def order_of(source_site: str) -> str:
    """Return the label value of all restores that move PVCs from this site."""
    return MOVE_ORDER_PREFIX + digest(source_site)


def restored_volume_id(restore: PvcRestore) -> str:
    """Return the ID of the volume whose backup is restored. It is empty until the operator has read that."""
    source = restore.view.status.source
    return source.id if source else ""


def is_ready_for_pods(restore: PvcRestore) -> bool:
    """Return True if a Pod that starts now can neither write to the old volume nor cause an empty one."""
    if restore.is_given_up:
        return False
    return restore.is_committed or is_reserved(restore.raw) or restore.view.status.outcome is not None


@dataclass(frozen=True, slots=True)
class TargetState:
    """The restores and PVCs of the target's namespace at one moment."""

    request_id: str
    history: RestoreHistory
    volumes: Mapping[str, str]
    """The PersistentVolume of each PVC that exists; empty for one that has none."""

    def is_own(self, restore: PvcRestore) -> bool:
        return restore.view.metadata.labels.get(ORDER_LABEL) == self.request_id

    def own(self) -> list[PvcRestore]:
        return [each for each in self.history.by_name.values() if self.is_own(each)]

    def unfinished(self, pvc: str) -> PvcRestore | None:
        return next((each for each in self.history.into(pvc) if self.is_own(each) and not each.has_ended), None)

    def is_in_force(self, restore: PvcRestore) -> bool:
        """Return True if the PVC is bound to the volume of this restore."""
        volume = self.volumes.get(restore.pvc)
        return bool(volume) and volume == self.history.new_volume(restore)

    def restores_of(self, final_backups: Mapping[str, Raw]) -> dict[str, PvcRestore]:
        """Return, by PVC, the restores that have given it its final backup or are going to."""
        found = {}
        for restore in self.own():
            named = restore.view.spec.source.bank
            final_id = VolumeBackup(final_backups.get(restore.pvc)).status.backup_id
            if named and final_id and named.backup_id == final_id and self._delivers(restore):
                found[restore.pvc] = restore
        return found

    def _delivers(self, restore: PvcRestore) -> bool:
        if restore.is_completed:
            return self.is_in_force(restore)  # not after an undo, or if the PVC was deleted
        if rollback := self.history.rollback_of(restore.name):
            return not rollback.is_failing
        # A PVC that was created before its reservation has got an empty volume.
        has_other_volume = bool(self.volumes.get(restore.pvc)) and not self.is_in_force(restore)
        return not restore.is_given_up and not has_other_volume

    def build(self, plans: Iterable[PlannedRestore]) -> list[Raw]:
        """Return the VolumeRestores for these dry runs: the reservations, and one rollback."""
        bodies = []
        replacements = {}
        for each in plans:
            if each.pvc_mode == PvcMode.REPLACE:
                replacements[each.label] = each.body["spec"]
                continue
            # A controller looks for its PVCs by their labels, and would not take a reserved volume.
            must_create = each.label not in self.volumes and operator_managed.must_create_pvc(each)
            body = build_reservation(self.history, operator_managed.with_create_mode(each) if must_create else each)
            bodies.append(deep_merge(body, {"metadata": {"labels": {ORDER_LABEL: self.request_id}}}))
        return [*bodies, *self._build_rollback(replacements)]

    def _build_rollback(self, specs: Mapping[str, Raw]) -> list[Raw]:
        name = self.history.new_set_name(self.request_id, specs)
        members = dict(specs)
        begun = self.history.unfinished(self.request_id)
        if begun and len(begun.members) < begun.size:
            # The command was killed while it created this set. Its members may already have taken standby volumes.
            name = begun.name
            members |= {each.pvc: each.raw["spec"] for each in begun.members}
        return [body for pvc, body in build_set_members(name, self.request_id, members).items() if pvc in specs]
