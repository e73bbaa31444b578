"""A fake of the PersistentVolumeClaims of a namespace, including what Kubernetes and the CSI driver do."""

from dataclasses import dataclass, field, replace
from datetime import datetime

from cinderbank.errors import Conflict, Forbidden
from cinderbank.facts import GIB, VolumeId
from cinderbank.runs.intents import RESTORE_TAG
from cinderbank.runs.pvc.interface import (
    CSI_DRIVER,
    REPLACE_FORBIDDEN,
    ROLLBACK_FINALIZER,
    NewPersistentVolume,
    NewPvc,
    PersistentVolumeFacts,
    PodFacts,
    PvcFacts,
    ReclaimPolicy,
    RollbackChecks,
    has_volume,
    request_bytes,
)
from cinderbank.runs.pvc.metadata import PvcMetadata
from cinderbank.runs.pvc.storage_class import StorageClassFacts
from tests.fakes.cloud import FakeCloud
from tests.fakes.faults import Faults

NAMESPACE = "shop"


@dataclass
class FakePvcs:
    """Binds a PVC to its volume `bind_seconds` after both exist. Deletes according to the reclaim policy."""

    cloud: FakeCloud
    faults: Faults
    bind_seconds: float = 2.0
    zones: set[str] = field(default_factory=set)
    """Where the driver's nodes are."""
    allowed: bool = True
    pvcs: dict[str, PvcFacts] = field(default_factory=dict)
    volumes: dict[str, PersistentVolumeFacts] = field(default_factory=dict)
    made: list[NewPersistentVolume | NewPvc] = field(default_factory=list)
    strange_deletes: list[str] = field(default_factory=list)
    """The names of deleted PVCs and volumes that no restore had created."""
    classes: dict[str, StorageClassFacts] | None = None
    """None: every class exists, without parameters."""
    nodes: dict[str, str] = field(default_factory=dict)
    """The zone of each node that has a name."""
    pods: dict[str, tuple[PodFacts, tuple[str, ...]]] = field(default_factory=dict)
    """The scheduled Pods, each with its PVCs."""
    may_replace: bool = True
    checks: RollbackChecks = field(default_factory=lambda: RollbackChecks(is_guarded=True))
    backing_off: set[str] = field(default_factory=set)
    """StatefulSets that have failed to create a Pod on a deleted PVC, and do not try again by themselves."""
    _together_since: dict[str, datetime] = field(default_factory=dict)
    _uids: int = 0

    def add_pvc(self, name: str, **changes: object) -> PvcFacts:
        """Create a PVC, as a user would."""
        pvc = PvcFacts(NAMESPACE, name, self._uid(), access_modes=("ReadWriteOnce",))
        self.pvcs[name] = replace(pvc, **changes)  # type: ignore[arg-type]
        return self.pvcs[name]

    def add_bound_pvc(self, name: str, volume_id: str, **changes: object) -> None:
        """A PVC with a volume as the driver makes it."""
        volume_name = f"pvc-{name}"
        pvc = self.add_pvc(name, phase="Bound", volume_name=volume_name, **changes)
        self.volumes[volume_name] = PersistentVolumeFacts(
            volume_name, self._uid(), "Bound", CSI_DRIVER, volume_id, NAMESPACE, name, pvc.uid, "xfs"
        )

    def _uid(self) -> str:
        self._uids += 1
        return f"kube-{self._uids}"

    # The port.

    def check_allowed(self) -> None:
        if not self.allowed:
            raise Forbidden("not from this cloud", reason="ClaimsNotAllowed")

    def find_pvc(self, name: str) -> PvcFacts | None:
        self.faults.read("find_pvc")
        self._settle()
        return self.pvcs.get(name)

    def find_persistent_volume(self, name: str) -> PersistentVolumeFacts | None:
        self.faults.read("find_persistent_volume")
        self._settle()
        return self.volumes.get(name)

    def find_pvc_of(self, volume_id: VolumeId) -> tuple[PvcFacts, PersistentVolumeFacts] | None:
        self.faults.read("find_pvc_of")
        self._settle()
        for pvc in self.pvcs.values():
            volume = self.volumes.get(pvc.volume_name)
            if pvc.phase == "Bound" and volume is not None and has_volume(pvc, volume, volume_id):
                return pvc, volume
        return None

    def has_nodes_in(self, zone: str) -> bool:
        self.faults.read("has_nodes_in")
        return zone in self.zones

    def zones_matter(self) -> bool:
        return bool(self.zones)

    def is_node_in(self, node: str, zone: str) -> bool:
        return self.nodes.get(node) == zone

    def find_class(self, name: str) -> StorageClassFacts | None:
        self.faults.read("find_class")
        return StorageClassFacts(name) if self.classes is None else self.classes.get(name)

    def create_persistent_volume(self, wanted: NewPersistentVolume) -> str:
        name = wanted.pvc.persistent_volume
        with self.faults.effect("create_persistent_volume"):
            if name in self.volumes:
                raise Conflict(f"{name} already exists")
            self.made.append(wanted)
            self.volumes[name] = PersistentVolumeFacts(
                name,
                self._uid(),
                "Available",
                CSI_DRIVER,
                wanted.volume_id,
                NAMESPACE,
                wanted.pvc.name,
                fs_type=wanted.pvc.fs_type,
                storage_class=wanted.pvc.storage_class,
                access_modes=wanted.pvc.access_modes,
                volume_mode=wanted.pvc.volume_mode,
                restore_uid=wanted.restore_uid,
                size_gib=wanted.size_gib,
                zone=wanted.zone,
                options=wanted.options,
                reclaim_policy=wanted.reclaim_policy,
            )
        return self.volumes[name].uid

    def create_pvc(self, wanted: NewPvc) -> str:
        with self.faults.effect("create_pvc"):
            if wanted.pvc.name in self.pvcs:
                raise Conflict(f"{wanted.pvc.name} already exists")
            self.made.append(wanted)
            metadata = wanted.pvc.metadata or PvcMetadata()
            made = self.add_pvc(
                wanted.pvc.name,
                volume_name=wanted.pvc.persistent_volume,
                storage_class=wanted.pvc.storage_class,
                access_modes=wanted.pvc.access_modes,
                volume_mode=wanted.pvc.volume_mode,
                requested_bytes=request_bytes(wanted.pvc.request) or wanted.size_gib * GIB,
                request=wanted.pvc.request or f"{wanted.size_gib}Gi",
                labels={**metadata.labels, RESTORE_TAG: wanted.restore_uid},
                annotations=metadata.annotations,
                restore_uid=wanted.restore_uid,
                fields=wanted.fields,
                is_managed_by_restore=True,
            )
        return made.uid

    def pvc_refusal(self, wanted: NewPvc) -> str:
        self.faults.read("pvc_refusal")
        return self.checks.refusal

    def delete_persistent_volume(self, name: str, uid: str) -> None:
        with self.faults.effect("delete_persistent_volume"):
            found = self.volumes.get(name)
            if found is None:
                return
            if found.uid != uid:
                raise Conflict(f"{name} is another one")
            if not found.restore_uid:
                self.strange_deletes.append(name)
            del self.volumes[name]

    def delete_pvc(self, name: str, uid: str, version: str = "") -> None:
        with self.faults.effect("delete_pvc"):
            found = self.pvcs.get(name)
            if found is None:
                return
            if found.uid != uid:
                raise Conflict(f"{name} is another one")
            if not found.restore_uid:
                self.strange_deletes.append(name)
            self.pvcs[name] = replace(found, deleting=True)
            self._finish_deletions()

    def check_replacing(self, pvc: PvcFacts | None, volume: PersistentVolumeFacts | None) -> None:
        if not self.may_replace:
            raise Forbidden("no right to patch", reason=REPLACE_FORBIDDEN)

    def check_rollback(self, wanted, old, pods) -> RollbackChecks:
        self.faults.read("check_rollback")
        return self.checks

    def pods_using(self, pvc: str) -> list[PodFacts]:
        self.faults.read("pods_using")
        self._settle()
        return [pod for pod, pvcs in self.pods.values() if pvc in pvcs]

    def delete_pod(self, pod: PodFacts) -> None:
        with self.faults.effect("delete_pod"):
            if pod.name in self.pods:
                found, pvcs = self.pods[pod.name]
                if found.uid != pod.uid:
                    raise Conflict(f"{pod.name} is another one")
                self.pods[pod.name] = replace(found, deleting=True), pvcs

    def wake_stateful_set(self, name: str, message: str) -> None:
        with self.faults.effect("wake_stateful_set"):
            self.backing_off.discard(name)

    def hold_pvc(self, pvc: PvcFacts, *, is_held: bool) -> None:
        with self.faults.effect("hold_pvc"):
            if self.pvcs.get(pvc.name) != pvc:
                raise Conflict(f"{pvc.name} was changed")
            if is_held and pvc.deleting:
                raise Forbidden("no new finalizers can be added if the object is being deleted")
            others = tuple(each for each in pvc.finalizers if each != ROLLBACK_FINALIZER)
            self.pvcs[pvc.name] = replace(pvc, finalizers=others + (ROLLBACK_FINALIZER,) * is_held)
            self._finish_deletions()

    def disown_pvc(self, pvc: PvcFacts) -> None:
        with self.faults.effect("disown_pvc"):
            if self.pvcs.get(pvc.name) != pvc:
                raise Conflict(f"{pvc.name} was changed")
            self.pvcs[pvc.name] = replace(pvc, is_managed_by_restore=False)

    def keep_volume(self, volume: PersistentVolumeFacts, restore_uid: str) -> None:
        changes = {"kept_by": restore_uid, "earlier_policy": volume.own_policy}
        self._change("keep_volume", volume, reclaim_policy=ReclaimPolicy.RETAIN, **changes)

    def unkeep_volume(self, volume: PersistentVolumeFacts) -> None:
        self._change("unkeep_volume", volume, reclaim_policy=volume.own_policy, kept_by="", earlier_policy=None)

    def reopen_volume(self, volume: PersistentVolumeFacts) -> None:
        self._change("reopen_volume", volume, pvc_uid="", phase="Available")

    def close_volume(self, volume: PersistentVolumeFacts, restore_uid: str) -> None:
        retained = ReclaimPolicy.RETAIN
        self._change("close_volume", volume, pvc_uid=restore_uid, phase="Released", reclaim_policy=retained)

    def _change(self, verb: str, volume: PersistentVolumeFacts, **changes: object) -> None:
        with self.faults.effect(verb):
            if self.volumes.get(volume.name) != volume:
                raise Conflict(f"{volume.name} was changed")
            self.volumes[volume.name] = replace(volume, **changes)  # type: ignore[arg-type]
            if self.volumes[volume.name].phase == "Released":
                self._reclaim(self.volumes[volume.name])

    # What Kubernetes does.

    def _finish_deletions(self) -> None:
        for pvc in list(self.pvcs.values()):
            if pvc.deleting and not pvc.finalizers and all(pvc.name not in of for _, of in self.pods.values()):
                del self.pvcs[pvc.name]
                self._release(pvc)

    def _release(self, pvc: PvcFacts) -> None:
        volume = self.volumes.get(pvc.volume_name)
        if volume is not None and volume.pvc_uid == pvc.uid:
            self._reclaim(volume)

    def _reclaim(self, volume: PersistentVolumeFacts) -> None:
        if volume.reclaim_policy is ReclaimPolicy.DELETE:
            del self.volumes[volume.name]
            self.cloud.volumes.pop(VolumeId(volume.volume_handle), None)
        else:
            self.volumes[volume.name] = replace(volume, phase="Released")

    def fits(self, pvc: PvcFacts, volume: PersistentVolumeFacts) -> bool:
        """What Kubernetes compares even for a volume that is reserved for the PVC."""
        has_modes = set(pvc.access_modes) <= set(volume.access_modes) and pvc.volume_mode == volume.volume_mode
        return has_modes and pvc.requested_bytes <= volume.size_gib * GIB

    def _settle(self) -> None:
        for volume in list(self.volumes.values()):
            pvc = self.pvcs.get(volume.pvc_name)
            if pvc is None or volume.pvc_uid or pvc.volume_name not in ("", volume.name):
                continue
            if not self.fits(pvc, volume):
                continue
            since = self._together_since.setdefault(volume.uid + pvc.uid, self.cloud.clock.now())
            if (self.cloud.clock.now() - since).total_seconds() < self.bind_seconds:
                continue
            self.volumes[volume.name] = replace(volume, pvc_uid=pvc.uid, phase="Bound")
            self.pvcs[pvc.name] = replace(pvc, volume_name=volume.name, phase="Bound")
