"""The stage of a restore that gives the new volume to a PersistentVolumeClaim, and its clean-up.

    volume ready ──► PersistentVolume (reserved for the PVC) ──► PersistentVolumeClaim ──► Bound

| the PVC | then |
|---|---|
| does not exist | it is created, and requests our PersistentVolume by name |
| exists, is unbound and matches (class, size, access modes, volume mode) | Kubernetes binds it to our PersistentVolume |
| is bound, requests another volume, or does not match | the restore fails, if possible before anything is created |

The names of both follow from the restore's uid and spec, so after a lost response they can be read directly. They count
as ours only if their label has our uid. The clean-up deletes the PVC, then the PersistentVolume, then the Cinder
volume. It never deletes a PVC that existed before the restore. For Reserve and Replace, see `restore.pvc.rollback`.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from cinderbank import lineage
from cinderbank.errors import CinderbankError, Conflict, InvalidSpec, ResourceFailed
from cinderbank.facts import GIB, RunWarning, VolumeFacts
from cinderbank.restore.image_properties import restorable_metadata
from cinderbank.restore.pvc.checks import new_persistent_volume, with_storage_class
from cinderbank.restore.pvc.file_system import records_file_system
from cinderbank.restore.pvc.recorded import recorded_policy, recorded_pvc, recorded_request
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.restore.steps import CREATING_STATUSES, PvcRequest, RestoreObserved, RestoreState
from cinderbank.runs import intents
from cinderbank.runs.intents import persistent_volume_name
from cinderbank.runs.pvc.creator import MANAGED_BY, Creator, CreatorKind, infer_creator
from cinderbank.runs.pvc.interface import (
    NewPersistentVolume,
    NewPvc,
    PersistentVolumeFacts,
    PvcFacts,
    PvcVolume,
    VolumeMode,
    allowed_file_system,
    is_bound,
    is_object_name,
    pvc_from_tags,
)
from cinderbank.runs.pvc.metadata import MAX_OMITTED_KEYS, PvcMetadata, portable_metadata, without_owner
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import HELD, HELD_POLL_SECONDS, age_seconds, throttle_delete, wait_before_retry
from cinderbank.runs.state import TempResource, required
from cinderbank.runs.steps import BackOff, Delete, Effect, ReconcileContext, Step, Wait


@dataclass(frozen=True, slots=True)
class CreatePersistentVolume(Effect):
    intent = intents.PERSISTENT_VOLUME
    durable = True
    wanted: NewPersistentVolume

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        uid = context.pvcs.create_persistent_volume(self.wanted)
        return intents.record_id(state, self.intent, uid)


@dataclass(frozen=True, slots=True)
class CreatePvc(Effect):
    logged_as = "CreateClaim"
    intent = intents.PVC
    durable = True
    wanted: NewPvc

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        return intents.record_id(state, self.intent, context.pvcs.create_pvc(self.wanted))


@dataclass(frozen=True, slots=True)
class DeletePvc(Delete):
    """Delete the PVC by its UID, so that a newer PVC with the same name stays."""

    logged_as = "DeleteClaim"
    intent = "delete-claim"
    kind = "persistentvolumeclaim"
    name: str = ""

    def delete(self, context: ReconcileContext) -> None:
        context.pvcs.delete_pvc(self.name, self.resource_id)


@dataclass(frozen=True, slots=True)
class DeletePersistentVolume(Delete):
    """Delete the PersistentVolume, but not its Cinder volume."""

    intent = "delete-persistent-volume"
    durable = True  # the intent distinguishes this deletion from an administrator's, who may give the volume away
    kind = "persistentvolume"
    name: str = ""

    def delete(self, context: ReconcileContext) -> None:
        context.pvcs.delete_persistent_volume(self.name, self.resource_id)


def with_pvc(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    if seen.request.pvc is None:
        return seen
    target, pvcs, name = seen.request.pvc, context.pvcs, seen.new_volume_name
    is_never_created = seen.request.dry_run and seen.request.undoes is None  # an undo hands over an existing one
    pv = pvcs.find_persistent_volume(name) if name and not is_never_created else None
    old = pvcs.find_persistent_volume(target.old_volume) if is_object_name(target.old_volume) else None
    if old is not None and not old.names_pvc(seen.identity.namespace, target.name):
        old = None  # anybody can write any name into spec
    return replace(seen, pvc=pvcs.find_pvc(target.name), persistent_volume=pv, old_volume=old)


def with_pods(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add the Pods that use the PVC. Read the PVC afterwards: if it is still the old one, none of them has the new."""
    return replace(seen, pods=context.pvcs.pods_using(required(seen.request.pvc).name))


def with_planned_class(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add the StorageClass that the PVC will have. The PVC and the backup must have been observed."""
    target = seen.request.pvc
    return seen if target is None else with_storage_class(seen, context, _build_pvc_plan(seen, target).storage_class)


def proposed_pvc(seen: RestoreObserved) -> PvcVolume:
    """Return the properties that `plan_pvc` would choose, without its checks."""
    return _build_pvc_plan(seen, required(seen.request.pvc))


def with_pvc_refusal(seen: RestoreObserved, context: ReconcileContext, gib: int) -> RestoreObserved:
    """For a dry run, add why Kubernetes would refuse the PVC if it were created now."""
    if not seen.request.dry_run or seen.pvc is not None:
        return seen
    refusal = context.pvcs.pvc_refusal(NewPvc(proposed_pvc(seen), gib, seen.identity.uid))
    return replace(seen, around=replace(seen.around, pvc_refusal=refusal))


def with_pvc_to_bind(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Once the new volume exists, add the PVC and the PersistentVolume to the observation. Until there is a
    PersistentVolume, also add the StorageClass and whether the volume's zone has nodes."""
    if seen.request.pvc is None:
        return seen
    if all(v.status in CREATING_STATUSES for v in seen.volumes):
        # A ClusterBackupBank hides a volume whose PersistentVolume has been given to another team.
        return with_pvc(seen, context) if intents.find(seen.state, intents.PERSISTENT_VOLUME) else seen
    seen = with_pvc(seen, context)
    if seen.persistent_volume is not None:
        return seen
    zone, plan = seen.volumes[0].availability_zone, seen.state.pvc
    seen = with_storage_class(seen, context, plan.storage_class if plan else "")
    return replace(seen, has_nodes_in_zone=bool(zone) and context.pvcs.has_nodes_in(zone))


def _own_objects(o: RestoreObserved) -> tuple[PvcFacts | None, PersistentVolumeFacts | None]:
    """Return the PVC and the PersistentVolume, each if this restore created it. A rollback's new PVC is the user's."""
    pvc, pv = o.pvc if o.request.mode is PvcMode.CREATE else None, o.persistent_volume
    return (
        pvc if pvc is not None and pvc.restore_uid == o.identity.uid else None,
        pv if pv is not None and pv.restore_uid == o.identity.uid else None,
    )


def pvc_temporaries(seen: RestoreObserved) -> tuple[TempResource, ...]:
    kinds = zip((DeletePvc.kind, DeletePersistentVolume.kind), _own_objects(seen), strict=True)
    return tuple(TempResource(kind, found.uid, found.name) for kind, found in kinds if found is not None)


def plan_pvc(o: RestoreObserved, size_gib: int) -> PvcVolume | BackOff | None:
    """Choose the PVC's properties: from the spec, else the existing PVC, else the backed-up one. Return None if no PVC
    is requested. Back off while the existing PVC is being deleted, and raise if it cannot get the volume."""
    target = o.request.pvc
    if target is None:
        return None
    plan = _build_pvc_plan(o, target)
    if o.persistent_volume is not None:
        raise pv_taken_error(plan.persistent_volume)
    if o.pvc is not None:
        is_created = target.mode is PvcMode.CREATE
        error = _existing_pvc_error(o.pvc, plan, size_gib) if is_created else _mismatch_error(o.pvc, plan, size_gib)
        if isinstance(error, Conflict):
            return BackOff(error)
        if error is not None:
            raise error
    return plan


def _build_pvc_plan(o: RestoreObserved, target: PvcRequest) -> PvcVolume:
    recorded = recorded_pvc(o)
    base = o.pvc or recorded or PvcVolume(target.name, "")
    fs_type = target.fs_type
    if fs_type is None:
        fs_type = "" if recorded is None else recorded.fs_type
        if o.old_volume is not None and o.found is not None and not records_file_system(o.found.tags):
            fs_type = allowed_file_system(o.old_volume.fs_type)
        fs_type = o.file_system or fs_type
    volume_mode = target.volume_mode or base.volume_mode
    mapped = base.storage_class if o.pvc else target.storage_classes.get(base.storage_class, base.storage_class)
    creator = _original_creator(o, recorded)
    return PvcVolume(
        name=target.name,
        persistent_volume=persistent_volume_name(o.identity.uid),
        storage_class=mapped if target.storage_class is None else target.storage_class,
        access_modes=target.access_modes or base.access_modes or ("ReadWriteOnce",),
        volume_mode=volume_mode,
        fs_type=fs_type if volume_mode is VolumeMode.FILESYSTEM else "",
        metadata=_planned_metadata(o, target, recorded, creator),
        creator=creator,
        request=recorded_request(o),
        reclaim_policy=recorded_policy(o),
    )


def _original_creator(o: RestoreObserved, recorded: PvcVolume | None) -> Creator | None:
    """Return what created the backed-up PVC. A controller counts as guessed if the metadata may not suit it."""
    if o.found is None or (source := lineage.source_pvc(o.found.tags, o.found.volume_metadata)) is None:
        return None
    metadata = recorded.metadata if recorded else None
    found = infer_creator(o.found.tags, metadata)
    if metadata is None or found.kind is not CreatorKind.CONTROLLER:
        return found
    doubts = [f"the backup lacks {key}" for key in metadata.left_out]
    if source[0] != o.identity.namespace:
        old = (key for key, value in metadata.labels.items() if value == source[0] and "namespace" in key.lower())
        doubts += [f"label {key} names the old namespace" for key in old]
    return Creator(found.kind, f"{found.evidence}, but {doubts[0]}", guessed=True) if doubts else found


def _planned_metadata(
    o: RestoreObserved, target: PvcRequest, recorded: PvcVolume | None, creator: Creator | None
) -> PvcMetadata | None:
    """Return the new PVC's labels and annotations. Under another name or namespace, those of its owner are omitted."""
    if target.mode is PvcMode.REPLACE and o.pvc is not None:
        return portable_metadata(o.pvc.labels, o.pvc.annotations, in_place=True)
    if o.found is None or recorded is None or recorded.metadata is None:
        return None
    if lineage.source_pvc(o.found.tags, {}) == (o.identity.namespace, target.name):
        return recorded.metadata
    kept = without_owner(recorded.metadata)
    if creator is None or creator.kind is not CreatorKind.CONTROLLER or recorded.name != target.name:
        return kept
    # Here these two labels belong to the controller, which selects by them in any namespace, not to a deployment tool.
    own = {key: it for key, it in recorded.metadata.labels.items() if key in (MANAGED_BY, "app.kubernetes.io/instance")}
    return replace(kept, labels={**kept.labels, **own})


def pvc_warnings(o: RestoreObserved, plan: PvcVolume | None) -> Iterator[RunWarning]:
    """Yield warnings about defaults, a refusal of the PVC, and labels or annotations that are lost."""
    target, found = o.request.pvc, o.found
    if target is None or found is None or plan is None:
        return
    recorded = pvc_from_tags(found.tags)
    is_mounted, is_undescribed = plan.volume_mode is VolumeMode.FILESYSTEM, recorded is None and o.pvc is None
    defaults = []
    if is_mounted and not plan.fs_type and not records_file_system(found.tags):
        defaults.append("fsType (it becomes ext4, and a volume with xfs cannot be mounted)")
    had_pvc = lineage.source_pvc({}, found.volume_metadata) is not None
    if is_undescribed and had_pvc and target.storage_class is None:
        defaults.append("storageClassName (it gets none)")
    if defaults:
        yield RunWarning(
            "ClaimNotRecorded",
            f"the backup does not record the PVC's {', '.join(defaults)}. Unless that is correct, set it in"
            " spec.target.persistentVolumeClaim (--set target.persistentVolumeClaim.FIELD=VALUE)",
        )
    if o.around.pvc_refusal:
        message = f'Kubernetes will refuse the PVC "{plan.name}": {o.around.pvc_refusal.rstrip(".")}'
        yield RunWarning("ClaimRefused", f"{message}. Raise the quota or satisfy the admission rule")
    if target.mode is PvcMode.RESERVE:
        missing = []  # the PVC comes from its manifest
    elif target.mode is PvcMode.REPLACE and o.pvc is not None:
        missing = list(_describe_missing_metadata(plan.metadata, plan.metadata, None)) if plan.metadata else []
    elif recorded is not None and recorded.metadata is not None and plan.metadata is not None:
        missing = list(_describe_missing_metadata(recorded.metadata, plan.metadata, o.pvc))
    elif o.pvc is None and (recorded is not None or had_pvc):
        missing = ["labels, because the backup has none"]
    else:
        missing = []
    if missing:
        yield RunWarning(
            "ClaimLabelsNotRestored",
            f'PVC "{plan.name}" does not get {"; nor ".join(missing)}. If a policy should select it, check its labels',
        )


def _describe_missing_metadata(old: PvcMetadata, planned: PvcMetadata, existing: PvcFacts | None) -> Iterator[str]:
    new = existing or planned
    keys = {key for key, _ in old.labels.items() - new.labels.items()} | old.annotations.keys() - new.annotations.keys()
    if keys:
        cause = "it exists and is not changed" if existing else "the tool that owns the original could prune a copy"
        yield f"{', '.join(sorted(keys)[:MAX_OMITTED_KEYS])}{', ...' * (len(keys) > MAX_OMITTED_KEYS)}, because {cause}"
    if old.left_out:
        yield f"labels or annotations that were too large or invalid ({', '.join(old.left_out)})"


def next_step_for_pvc(o: RestoreObserved, volume: VolumeFacts) -> Step | None:
    """Return the next step to bind the finished volume to its PVC. None if it is bound, or no PVC was requested."""
    target, plan = o.request.pvc, o.state.pvc
    if target is None or plan is None:
        return None
    pvc, pv = o.pvc, o.persistent_volume
    problem = None if pvc is None else _existing_pvc_error(pvc, plan, volume.size_gib)
    if isinstance(problem, Conflict):
        return BackOff(problem)
    if problem is not None:
        raise problem
    if (step := next_step_for_pv(o, volume)) or pv is None:
        return step
    if pvc is None:
        gone = ResourceFailed(f"PersistentVolumeClaim {plan.name} disappeared", reason="ClaimLost")
        first = wait_before_retry(o, intents.PVC, gone)
        return first or CreatePvc(NewPvc(plan, volume.size_gib, o.identity.uid))
    if pvc.phase == "Bound" and is_bound(pvc, pv):
        return None
    message = f"PersistentVolumeClaim {pvc.name} is {pvc.phase}; waiting for Kubernetes to bind it to {pv.name}"
    age = age_seconds(o, intents.PVC) or age_seconds(o, intents.PERSISTENT_VOLUME)
    return Wait(poll_seconds(age), "BindingClaim", message)


def next_step_for_pv(o: RestoreObserved, volume: VolumeFacts) -> Step | None:
    """Return the step that creates the PersistentVolume, or None if it exists. Raise ResourceFailed if it changed."""
    plan = required(o.state.pvc)
    if o.persistent_volume is None:
        gone = ResourceFailed(f"PersistentVolume {plan.persistent_volume} disappeared", reason="PersistentVolumeGone")
        first = wait_before_retry(o, intents.PERSISTENT_VOLUME, gone)
        return first or CreatePersistentVolume(new_persistent_volume(o, plan, volume))
    if problem := _pv_error(o, o.persistent_volume, plan, volume):
        raise problem
    return None


def pvc_mismatches(pvc: PvcFacts, plan: PvcVolume, size_gib: int) -> list[str]:
    """Return the reasons why Kubernetes would not bind the PVC even to a volume that is reserved for it."""
    problems = []
    if pvc.volume_mode != plan.volume_mode:
        problems.append(f"volumeMode {str(pvc.volume_mode)!r} is not {str(plan.volume_mode)!r}")
    if extra := sorted(set(pvc.access_modes) - set(plan.access_modes)):
        problems.append(f"the restore does not provide its accessModes {', '.join(extra)}")
    if pvc.requested_bytes > size_gib * GIB:
        problems.append(f"it requests more than {size_gib} GiB (see spec.target.sizeGiB)")
    return problems


def _mismatch_error(pvc: PvcFacts, plan: PvcVolume, size_gib: int, *extra: str) -> InvalidSpec | None:
    problems = [*extra, *pvc_mismatches(pvc, plan, size_gib)]
    if not problems:
        return None
    return InvalidSpec(
        f'PersistentVolumeClaim "{pvc.name}" exists and does not match: {"; ".join(problems)}. Delete it, or change'
        " spec.target accordingly",
        reason="ClaimIncompatible",
    )


def _existing_pvc_error(pvc: PvcFacts, plan: PvcVolume, size_gib: int) -> CinderbankError | None:
    """Return why the existing PVC cannot get the volume, or None. The error is a Conflict if it is being deleted."""
    what = f'PersistentVolumeClaim "{pvc.name}"'
    if pvc.deleting:
        return Conflict(f"{what} is being deleted; waiting until it is gone", reason="ClaimDeleting")
    if pvc.volume_name not in ("", plan.persistent_volume):
        return InvalidSpec(
            f'{what} already has the volume "{pvc.volume_name}", and a restore does not replace it by default; use'
            " `cinderbank rollback` (the mode Replace), or set another name in spec.target.persistentVolumeClaim.name",
            reason="ClaimBound",
        )
    extra = ["it has a selector or a data source"] * pvc.wants_other_data
    if pvc.storage_class != plan.storage_class:
        extra.append(f"storageClassName {pvc.storage_class!r} is not {plan.storage_class!r}")
    return _mismatch_error(pvc, plan, size_gib, *extra)


def _pv_error(
    o: RestoreObserved, found: PersistentVolumeFacts, plan: PvcVolume, volume: VolumeFacts
) -> ResourceFailed | None:
    reserved = found.names_pvc(o.identity.namespace, plan.name)
    if found.restore_uid != o.identity.uid or found.volume_handle != volume.id or not reserved:
        return pv_taken_error(found.name)
    if found.deleting or found.phase in ("Released", "Failed"):
        return ResourceFailed(
            f"PersistentVolume {found.name} is {'being deleted' if found.deleting else found.phase}: someone deleted"
            " it or its PVC before the restore was completed",
            reason="ClaimLost",
        )
    return None


def pv_taken_error(name: str) -> ResourceFailed:
    return ResourceFailed(
        f"someone else has created, changed or replaced PersistentVolume {name}. Create a new VolumeRestore",
        reason="PersistentVolumeTaken",
    )


def with_pvc_intents(o: RestoreObserved, state: RestoreState) -> RestoreState:
    pvc, pv = _own_objects(o)
    state = intents.record_listing(state, intents.PERSISTENT_VOLUME, [] if pv is None else [pv.uid])
    return intents.record_listing(state, intents.PVC, [] if pvc is None else [pvc.uid])


def clean_up_pvc(o: RestoreObserved) -> Step | None:
    """Return the next step to delete the PVC and PersistentVolume that this restore created, or None."""
    pvc, pv = _own_objects(o)
    if pvc is not None:
        return _delete_or_wait(o, DeletePvc(pvc.uid, name=pvc.name), pvc.deleting, "once no Pod uses it")
    if pv is not None:
        delete = DeletePersistentVolume(pv.uid, name=pv.name)
        return _delete_or_wait(o, delete, pv.deleting, "once its PVC is deleted")
    return None


def _delete_or_wait(o: RestoreObserved, step: DeletePvc | DeletePersistentVolume, deleting: bool, when: str) -> Step:
    if not deleting:
        return throttle_delete(o, step)
    age = age_seconds(o, step.intent)
    return Wait(poll_seconds(age), "CleaningUp", f"{step.kind} {step.name} will be deleted {when}")


def wait_if_volume_held(o: RestoreObserved) -> Wait | None:
    """Return a wait that blocks the volume's deletion while a rollback retains it, or someone else's PVC has it."""
    target, pvc, pv = o.request.pvc, o.pvc, o.persistent_volume
    if target is None or pv is None:
        return None
    our_pvc, our_volume = _own_objects(o)
    if our_volume is None and pv.volume_handle != o.state.created_volume_id:
        return None
    if pv.kept_by:
        message = (
            f"another VolumeRestore retains PersistentVolume {pv.name} so that its rollback can be undone, so"
            " the volume is not deleted. Delete that PersistentVolume, or set spec.onDelete to Detach to delete only"
            " the VolumeRestore"
        )
        return Wait(HELD_POLL_SECONDS, HELD, message)
    cause = ""
    if pv.pvc_name and not pv.names_pvc(o.identity.namespace, target.name):
        # The name of a PVC in another namespace must not be shown.
        cause = f"a PVC other than {target.name} has, or had, PersistentVolume {pv.name}"
    elif pvc is not None and our_pvc is None and _binds_to(pvc, pv):
        cause = f"PersistentVolumeClaim {pvc.name} has the restored volume and does not belong to this restore"
    if not cause:
        return None
    return Wait(
        HELD_POLL_SECONDS,
        HELD,
        f"{cause}, so the volume is not deleted. Delete that PVC and then the PersistentVolume, or set spec.onDelete to"
        " Detach to delete only the VolumeRestore",
    )


def _binds_to(pvc: PvcFacts, pv: PersistentVolumeFacts) -> bool:
    """Return True if the PVC is or will be bound to the volume. Moving a volume by hand clears `claimRef.uid`."""
    if not pvc.volume_name:
        return pv.pvc_uid in ("", pvc.uid)
    return pvc.volume_name == pv.name


def volume_name(o: RestoreObserved, source: VolumeFacts) -> str:
    """Return the name of the new volume. For a PVC the default is the name of the PersistentVolume, as with the CSI
    driver, which would adopt an existing volume with a name that it is about to create."""
    if o.request.volume_name or o.request.pvc is None:
        return o.request.volume_name or source.name
    return persistent_volume_name(o.identity.uid)


def source_metadata(o: RestoreObserved, source: VolumeFacts) -> Mapping[str, str]:
    """Return the backed-up volume's metadata with lineage marks and, for a PVC, the CSI driver's updated keys."""
    kept = restorable_metadata(source.metadata) | lineage.restored_volume_metadata(source.id, source.metadata, o.now)
    kept[lineage.RESTORED_FROM_BACKUP] = o.backup_id
    return kept if o.request.pvc is None else kept | csi_metadata(o)


def csi_metadata(o: RestoreObserved) -> dict[str, str]:
    return {
        lineage.CSI_PVC_NAMESPACE: o.identity.namespace,
        lineage.CSI_PVC_NAME: required(o.request.pvc).name,
        lineage.CSI_PERSISTENT_VOLUME: persistent_volume_name(o.identity.uid),
    }
