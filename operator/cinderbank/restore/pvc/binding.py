"""The stage of a restore that gives the new volume to a PersistentVolumeClaim, and its clean-up.

    volume ready ──► PersistentVolume (reserved for the claim) ──► PersistentVolumeClaim ──► Bound

| the claim | then |
|---|---|
| does not exist | it is created, and requests our PersistentVolume by name |
| exists, is unbound and matches (class, size, access modes, volume mode) | Kubernetes binds it to our PersistentVolume |
| is bound, requests another volume, or does not match | the restore fails, if possible before anything is created |

The names of both follow from the restore's uid and spec, so after a lost answer they can be read directly. They count
as ours only if their label has our uid. The clean-up deletes the claim, then the PersistentVolume, then the Cinder
volume. It never deletes a claim that existed before the restore. restore.pvc.swap has the modes Reserve and Replace.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from cinderbank import lineage
from cinderbank.errors import CinderbankError, Conflict, InvalidSpec, ResourceFailed
from cinderbank.facts import GIB, VolumeFacts, Warned
from cinderbank.restore.image_properties import kept_metadata
from cinderbank.restore.pvc.checks import new_persistent_volume, with_class
from cinderbank.restore.pvc_state import ClaimMode
from cinderbank.restore.steps import BEING_MADE, ClaimRequest, RestoreMemory, RestoreObserved
from cinderbank.runs import intents
from cinderbank.runs.intents import persistent_volume_name
from cinderbank.runs.pvc.creator import MANAGED_BY, Creator, CreatorKind, creator_of
from cinderbank.runs.pvc.interface import (
    TAG,
    UNKNOWN_FILE_SYSTEM,
    ClaimedVolume,
    ClaimFacts,
    NewClaim,
    NewPersistentVolume,
    PersistentVolumeFacts,
    VolumeMode,
    from_tags,
    is_bound,
    is_object_name,
    known_file_system,
)
from cinderbank.runs.pvc.metadata import MOST_NAMED, ClaimMetadata, portable, without_owner
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import HELD, HELD_BEAT_SECONDS, age_seconds, before_fresh_try, paced
from cinderbank.runs.state import Temporary, known
from cinderbank.runs.steps import BackOff, Delete, Effect, Step, TickContext, Wait


@dataclass(frozen=True, slots=True)
class CreatePersistentVolume(Effect):
    intent = intents.PERSISTENT_VOLUME
    durable = True
    wanted: NewPersistentVolume

    def perform(self, o: RestoreObserved, context: TickContext, memory: RestoreMemory) -> RestoreMemory:
        uid = context.claims.create_persistent_volume(self.wanted)
        return intents.answered(memory, self.intent, uid)


@dataclass(frozen=True, slots=True)
class CreateClaim(Effect):
    intent = intents.CLAIM
    durable = True
    wanted: NewClaim

    def perform(self, o: RestoreObserved, context: TickContext, memory: RestoreMemory) -> RestoreMemory:
        return intents.answered(memory, self.intent, context.claims.create_claim(self.wanted))


@dataclass(frozen=True, slots=True)
class DeleteClaim(Delete):
    """The delete passes the uid, so that a newer claim with the same name stays."""

    intent = "delete-claim"
    kind = "persistentvolumeclaim"
    name: str = ""

    def delete(self, context: TickContext) -> None:
        context.claims.delete_claim(self.name, self.resource_id)


@dataclass(frozen=True, slots=True)
class DeletePersistentVolume(Delete):
    """This does not delete the Cinder volume."""

    intent = "delete-persistent-volume"
    kind = "persistentvolume"
    name: str = ""

    def delete(self, context: TickContext) -> None:
        context.claims.delete_persistent_volume(self.name, self.resource_id)


# What a tick observes.


def with_claim(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """Adds the claim and the PersistentVolume as they are now. Raises what the port raises."""
    if seen.request.claim is None:
        return seen
    asked, claims, name = seen.request.claim, context.claims, seen.new_volume_name
    persistent = claims.find_persistent_volume(name) if name else None
    old = claims.find_persistent_volume(asked.old_volume) if is_object_name(asked.old_volume) else None
    if old is not None and not old.names_claim(seen.identity.namespace, asked.name):
        old = None  # anybody can write any name into spec
    return replace(seen, claim=claims.find_claim(asked.name), persistent_volume=persistent, old_volume=old)


def with_pods(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """MUST come before the claim is read: if the old claim then still exists, no listed Pod has the new one."""
    return replace(seen, pods=context.claims.pods_using(known(seen.request.claim).name))


def with_planned_class(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """Adds the StorageClass that the claim will have. The claim and the backup MUST have been observed."""
    asked = seen.request.claim
    return seen if asked is None else with_class(seen, context, _plan(seen, asked).storage_class)


def proposed_claim(seen: RestoreObserved) -> ClaimedVolume:
    """What `planned_claim` returns if it has no objection."""
    return _plan(seen, known(seen.request.claim))


def with_claim_to_bind(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """Once the new volume exists: adds claim and PersistentVolume, and before there is one the StorageClass, and
    whether nodes are in the zone."""
    if seen.request.claim is None or all(v.status in BEING_MADE for v in seen.volumes):
        return seen
    seen = with_claim(seen, context)
    if seen.persistent_volume is not None:
        return seen
    zone, plan = seen.volumes[0].availability_zone, seen.memory.claim
    seen = with_class(seen, context, plan.storage_class if plan else "")
    return replace(seen, has_nodes_in_zone=bool(zone) and context.claims.has_nodes_in(zone))


def _ours(o: RestoreObserved) -> tuple[ClaimFacts | None, PersistentVolumeFacts | None]:
    """The claim and the PersistentVolume, as far as this restore created them. The claim that a swap creates again is
    the user's, like the one before it."""
    claim, persistent = o.claim if o.request.mode is ClaimMode.CREATE else None, o.persistent_volume
    return (
        claim if claim is not None and claim.restore_uid == o.identity.uid else None,
        persistent if persistent is not None and persistent.restore_uid == o.identity.uid else None,
    )


def claim_temporaries(seen: RestoreObserved) -> tuple[Temporary, ...]:
    """The claim and PersistentVolume that this restore created."""
    kinds = zip((DeleteClaim.kind, DeletePersistentVolume.kind), _ours(seen), strict=True)
    return tuple(Temporary(kind, found.uid, found.name) for kind, found in kinds if found is not None)


# What comes next.


def planned_claim(o: RestoreObserved, size_gib: int) -> ClaimedVolume | BackOff | None:
    """Decides the properties of the claim before anything is created: those in spec, then those of the existing claim,
    then those of the backed-up claim. None if no claim was requested."""
    asked = o.request.claim
    if asked is None:
        return None
    plan = _plan(o, asked)
    if o.persistent_volume is not None:
        raise name_taken(plan.persistent_volume)
    if o.claim is not None:
        is_created = asked.mode is ClaimMode.CREATE
        problem = _misfit(o.claim, plan, size_gib) if is_created else _incompatible(o.claim, plan, size_gib)
        if isinstance(problem, Conflict):
            return BackOff(problem)
        problem = problem or _would_be_formatted(o, asked, plan)
        if problem is not None:
            raise problem
    return plan


def _would_be_formatted(o: RestoreObserved, asked: ClaimRequest, plan: ClaimedVolume) -> InvalidSpec | None:
    """The driver formats a volume at its first mount if it finds no file system. That would destroy, for example, what
    a database wrote to a block device."""
    recorded = None if o.found is None else from_tags(o.found.tags)
    if (
        recorded is None
        or recorded.volume_mode is not VolumeMode.BLOCK
        or plan.volume_mode is VolumeMode.BLOCK
        or asked.volume_mode is not None
    ):
        return None
    return InvalidSpec(
        f'PersistentVolumeClaim "{plan.name}" exists with volumeMode Filesystem, but the backed-up one was Block: the'
        " first mount could format the restored volume. Delete the PVC, or set"
        " spec.target.persistentVolumeClaim.volumeMode to Filesystem if the volume has a file system",
        reason="ClaimIncompatible",
    )


def _plan(o: RestoreObserved, asked: ClaimRequest) -> ClaimedVolume:
    recorded = None if o.found is None else from_tags(o.found.tags)
    before = o.claim or recorded or ClaimedVolume(asked.name, "")
    fs_type = asked.fs_type
    if fs_type is None:
        fs_type = "" if recorded is None else recorded.fs_type
        if o.old_volume is not None and o.found is not None and not _records_file_system(o.found.tags):
            fs_type = known_file_system(o.old_volume.fs_type)
    volume_mode = asked.volume_mode or before.volume_mode
    mapped = before.storage_class if o.claim else asked.storage_classes.get(before.storage_class, before.storage_class)
    creator = _creator(o, recorded)
    return ClaimedVolume(
        name=asked.name,
        persistent_volume=persistent_volume_name(o.identity.uid),
        storage_class=mapped if asked.storage_class is None else asked.storage_class,
        access_modes=asked.access_modes or before.access_modes or ("ReadWriteOnce",),
        volume_mode=volume_mode,
        fs_type=fs_type if volume_mode is VolumeMode.FILESYSTEM else "",
        metadata=_metadata(o, asked, recorded, creator),
        creator=creator,
    )


def _records_file_system(tags: Mapping[str, str]) -> bool:
    recorded = from_tags(tags)
    was_mounted = recorded is not None and recorded.volume_mode is VolumeMode.FILESYSTEM
    return was_mounted and tags.get(TAG + "fs-type") != UNKNOWN_FILE_SYSTEM


def _creator(o: RestoreObserved, recorded: ClaimedVolume | None) -> Creator | None:
    if o.found is None or (source := lineage.claim_of(o.found.tags, o.found.volume_metadata)) is None:
        return None
    metadata = recorded.metadata if recorded else None
    found = creator_of(o.found.tags, metadata)
    if metadata is None or found.kind is not CreatorKind.CONTROLLER:
        return found
    doubts = [f"the backup lacks {key}" for key in metadata.left_out]
    if source[0] != o.identity.namespace:
        old = (key for key, value in metadata.labels.items() if value == source[0] and "namespace" in key.lower())
        doubts += [f"label {key} names the old namespace" for key in old]
    return Creator(found.kind, f"{found.evidence}, but {doubts[0]}", guessed=True) if doubts else found


def _metadata(
    o: RestoreObserved, asked: ClaimRequest, recorded: ClaimedVolume | None, creator: Creator | None
) -> ClaimMetadata | None:
    if asked.mode is ClaimMode.REPLACE and o.claim is not None:
        return portable(o.claim.labels, o.claim.annotations, in_place=True)
    if o.found is None or recorded is None or recorded.metadata is None:
        return None
    if lineage.claim_of(o.found.tags, {}) == (o.identity.namespace, asked.name):
        return recorded.metadata
    kept = without_owner(recorded.metadata)
    if creator is None or creator.kind is not CreatorKind.CONTROLLER or recorded.name != asked.name:
        return kept
    # These two are not a deployment tool's here. The controller selects by them, in any namespace.
    own = {key: it for key, it in recorded.metadata.labels.items() if key in (MANAGED_BY, "app.kubernetes.io/instance")}
    return replace(kept, labels={**kept.labels, **own})


def claim_warnings(o: RestoreObserved, plan: ClaimedVolume | None) -> Iterator[Warned]:
    """What the planned claim has only by default, and what it lacks of the backed-up one."""
    asked, found = o.request.claim, o.found
    if asked is None or found is None or plan is None:
        return
    recorded = from_tags(found.tags)
    is_mounted, is_undescribed = plan.volume_mode is VolumeMode.FILESYSTEM, recorded is None and o.claim is None
    defaults = []
    if is_mounted and asked.fs_type is None:
        if recorded is None and asked.volume_mode is None:
            defaults.append("volumeMode (it becomes Filesystem, and the first mount FORMATS a volume with raw data)")
        if not plan.fs_type and not _records_file_system(found.tags):
            defaults.append("fsType (it becomes ext4, and a volume with xfs cannot be mounted)")
    was_claimed = lineage.claim_of({}, found.volume_metadata) is not None
    if is_undescribed and was_claimed and asked.storage_class is None:
        defaults.append("storageClassName (it gets none)")
    if defaults:
        yield Warned(
            "ClaimNotRecorded",
            f"the backup does not record the PVC's {', '.join(defaults)}. Unless that is correct, set it in"
            " spec.target.persistentVolumeClaim (--set target.persistentVolumeClaim.FIELD=VALUE)",
        )
    if asked.mode is ClaimMode.RESERVE:
        lacks = []  # the claim comes from its manifest
    elif asked.mode is ClaimMode.REPLACE and o.claim is not None:
        lacks = list(_lacks(plan.metadata, plan.metadata, None)) if plan.metadata else []
    elif recorded is not None and recorded.metadata is not None and plan.metadata is not None:
        lacks = list(_lacks(recorded.metadata, plan.metadata, o.claim))
    elif o.claim is None and (recorded is not None or was_claimed):
        lacks = ["labels, because the backup has none"]
    else:
        lacks = []
    if lacks:
        yield Warned(
            "ClaimLabelsNotRestored",
            f'PVC "{plan.name}" does not get {"; nor ".join(lacks)}. If a policy should select it, check its labels',
        )


def _lacks(had: ClaimMetadata, planned: ClaimMetadata, existing: ClaimFacts | None) -> Iterator[str]:
    has = existing or planned
    keys = {key for key, _ in had.labels.items() - has.labels.items()} | had.annotations.keys() - has.annotations.keys()
    if keys:
        why = "it exists and is not changed" if existing else "the tool that owns the original could prune a copy"
        yield f"{', '.join(sorted(keys)[:MOST_NAMED])}{', ...' * (len(keys) > MOST_NAMED)}, because {why}"
    if had.left_out:
        yield f"labels or annotations that were too large or invalid ({', '.join(had.left_out)})"


def claim_stage(o: RestoreObserved, volume: VolumeFacts) -> Step | None:
    """The next step once the volume is ready. None if no claim was requested, or if it is bound."""
    asked, plan = o.request.claim, o.memory.claim
    if asked is None or plan is None:
        return None
    claim, persistent = o.claim, o.persistent_volume
    problem = None if claim is None else _misfit(claim, plan, volume.size_gib)
    if isinstance(problem, Conflict):
        return BackOff(problem)
    if problem is not None:
        raise problem
    if (step := persistent_volume_stage(o, volume)) or persistent is None:
        return step
    if claim is None:
        gone = ResourceFailed(f"PersistentVolumeClaim {plan.name} disappeared", reason="ClaimLost")
        first = before_fresh_try(o, intents.CLAIM, gone)
        return first or CreateClaim(NewClaim(plan, volume.size_gib, o.identity.uid))
    if claim.phase == "Bound" and is_bound(claim, persistent):
        return None
    message = (
        f"PersistentVolumeClaim {claim.name} is {claim.phase}; waiting for Kubernetes to bind it to {persistent.name}"
    )
    age = age_seconds(o, intents.CLAIM) or age_seconds(o, intents.PERSISTENT_VOLUME)
    return Wait(poll_seconds(age), "BindingClaim", message)


def persistent_volume_stage(o: RestoreObserved, volume: VolumeFacts) -> Step | None:
    """Creates the PersistentVolume. None once it exists. Raises ResourceFailed if it is not as it was created."""
    plan = known(o.memory.claim)
    if o.persistent_volume is None:
        gone = ResourceFailed(f"PersistentVolume {plan.persistent_volume} disappeared", reason="PersistentVolumeGone")
        first = before_fresh_try(o, intents.PERSISTENT_VOLUME, gone)
        return first or CreatePersistentVolume(new_persistent_volume(o, plan, volume))
    if problem := _not_ours(o, o.persistent_volume, plan, volume):
        raise problem
    return None


def mismatches(claim: ClaimFacts, plan: ClaimedVolume, size_gib: int) -> list[str]:
    """Why Kubernetes would not bind the claim even to a volume that is reserved for it."""
    wrong = []
    if claim.volume_mode != plan.volume_mode:
        wrong.append(f"volumeMode {str(claim.volume_mode)!r} is not {str(plan.volume_mode)!r}")
    if more := sorted(set(claim.access_modes) - set(plan.access_modes)):
        wrong.append(f"the restore does not provide its accessModes {', '.join(more)}")
    if claim.requested_bytes > size_gib * GIB:
        wrong.append(f"it requests more than {size_gib} GiB (see spec.target.sizeGiB)")
    return wrong


def _incompatible(claim: ClaimFacts, plan: ClaimedVolume, size_gib: int, *more: str) -> InvalidSpec | None:
    wrong = [*more, *mismatches(claim, plan, size_gib)]
    if not wrong:
        return None
    return InvalidSpec(
        f'PersistentVolumeClaim "{claim.name}" exists and does not match: {"; ".join(wrong)}. Delete it, or change'
        " spec.target accordingly",
        reason="ClaimIncompatible",
    )


def _misfit(claim: ClaimFacts, plan: ClaimedVolume, size_gib: int) -> CinderbankError | None:
    """Why the existing claim cannot get the volume. Conflict if the claim is being deleted."""
    what = f'PersistentVolumeClaim "{claim.name}"'
    if claim.deleting:
        return Conflict(f"{what} is being deleted; waiting until it is gone", reason="ClaimDeleting")
    if claim.volume_name not in ("", plan.persistent_volume):
        return InvalidSpec(
            f'{what} already has the volume "{claim.volume_name}", and a restore does not replace it by default; use'
            " `cinderbank rollback` (the mode Replace), or set another name in spec.target.persistentVolumeClaim.name",
            reason="ClaimBound",
        )
    more = ["it has a selector or a data source"] * claim.wants_other_data
    if claim.storage_class != plan.storage_class:
        more.append(f"storageClassName {claim.storage_class!r} is not {plan.storage_class!r}")
    return _incompatible(claim, plan, size_gib, *more)


def _not_ours(
    o: RestoreObserved, found: PersistentVolumeFacts, plan: ClaimedVolume, volume: VolumeFacts
) -> ResourceFailed | None:
    reserved = found.names_claim(o.identity.namespace, plan.name)
    if found.restore_uid != o.identity.uid or found.volume_handle != volume.id or not reserved:
        return name_taken(found.name)
    if found.deleting or found.phase in ("Released", "Failed"):
        return ResourceFailed(
            f"PersistentVolume {found.name} is {'being deleted' if found.deleting else found.phase}: someone deleted"
            " it or its PVC before the restore was completed",
            reason="ClaimLost",
        )
    return None


def name_taken(name: str) -> ResourceFailed:
    return ResourceFailed(
        f"PersistentVolume {name} already exists, and this restore did not create it. Delete it and create a "
        "new VolumeRestore",
        reason="PersistentVolumeTaken",
    )


def claim_listed(o: RestoreObserved, memory: RestoreMemory) -> RestoreMemory:
    """Memory after an observation of our claim and PersistentVolume."""
    claim, persistent = _ours(o)
    memory = intents.listed(memory, intents.PERSISTENT_VOLUME, [] if persistent is None else [persistent.uid])
    return intents.listed(memory, intents.CLAIM, [] if claim is None else [claim.uid])


def claim_cleanup(o: RestoreObserved) -> Step | None:
    """Delete the claim and PersistentVolume that this restore created. None if neither exists."""
    claim, persistent = _ours(o)
    if claim is not None:
        return _delete(o, DeleteClaim(claim.uid, name=claim.name), claim.deleting, "once no Pod uses it")
    if persistent is not None:
        delete = DeletePersistentVolume(persistent.uid, name=persistent.name)
        return _delete(o, delete, persistent.deleting, "once its PVC is deleted")
    return None


def _delete(o: RestoreObserved, delete: DeleteClaim | DeletePersistentVolume, is_going: bool, when: str) -> Step:
    if not is_going:
        return paced(o, delete)
    age = age_seconds(o, delete.intent)
    return Wait(poll_seconds(age), "CleaningUp", f"{delete.kind} {delete.name} will be deleted {when}")


def claim_kept(o: RestoreObserved) -> Wait | None:
    """The restored volume is not deleted while a swap keeps it, or a claim has it that this restore did not create."""
    asked, claim, persistent = o.request.claim, o.claim, o.persistent_volume
    if asked is None or persistent is None:
        return None
    our_claim, our_volume = _ours(o)
    if our_volume is None and persistent.volume_handle != o.memory.created_volume_id:
        return None
    if persistent.kept_by:
        message = (
            f"another VolumeRestore retains PersistentVolume {persistent.name} so that its rollback can be undone, so"
            " the volume is not deleted. Delete that PersistentVolume, or set spec.onDelete to Detach to delete only"
            " the VolumeRestore"
        )
        return Wait(HELD_BEAT_SECONDS, HELD, message)
    who = ""
    if persistent.claim_name and not persistent.names_claim(o.identity.namespace, asked.name):
        # The name of a PVC in another namespace must not be shown.
        who = f"a PVC other than {asked.name} has, or had, PersistentVolume {persistent.name}"
    elif claim is not None and our_claim is None and _wants(claim, persistent):
        who = f"PersistentVolumeClaim {claim.name} has the restored volume and does not belong to this restore"
    if not who:
        return None
    return Wait(
        HELD_BEAT_SECONDS,
        HELD,
        f"{who}, so the volume is not deleted. Delete that PVC and then the PersistentVolume, or set spec.onDelete to"
        " Detach to delete only the VolumeRestore",
    )


def _wants(claim: ClaimFacts, persistent: PersistentVolumeFacts) -> bool:
    """True if the claim is bound to the volume, or will be: someone who moves a volume by hand clears the uid in its
    claimRef."""
    if not claim.volume_name:
        return persistent.claim_uid in ("", claim.uid)
    return claim.volume_name == persistent.name


def volume_name(o: RestoreObserved, source: VolumeFacts) -> str:
    """Name of the new volume. For a claim it is the name of the PersistentVolume, as with the CSI driver: the driver
    takes an existing volume with the name that it is about to create for its own."""
    if o.request.volume_name or o.request.claim is None:
        return o.request.volume_name or source.name
    return persistent_volume_name(o.identity.uid)


def source_metadata(o: RestoreObserved, source: VolumeFacts) -> Mapping[str, str]:
    """Metadata from the backed-up volume, and the marks of its line. For a claim, the CSI driver's keys are added with
    their new values."""
    kept = kept_metadata(source.metadata) | lineage.marks_of_restored(source.id, source.metadata, o.now)
    return kept if o.request.claim is None else kept | claim_names(o)


def claim_names(o: RestoreObserved) -> dict[str, str]:
    """The metadata that the CSI driver gives to the volume of a claim."""
    return {
        lineage.CSI_CLAIM_NAMESPACE: o.identity.namespace,
        lineage.CSI_CLAIM_NAME: known(o.request.claim).name,
        lineage.CSI_PERSISTENT_VOLUME: persistent_volume_name(o.identity.uid),
    }
