"""Restores the properties that a volume loses because it was created from an image.

Cinder makes every volume from an image bootable, and copies the image's id, name, checksum and properties into its
volume_image_metadata. docs/restore.md lists what is preserved.

A restore with correct data does not fail because of this, and an entry that Cinder refuses does not affect the others.
After `retry_limit` tries it continues, and a warning says what differs.
"""

import re
from abc import abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from cinderbank.errors import CinderbankError, Forbidden, InvalidSpec, OverQuota, Retryable, Unsupported
from cinderbank.facts import RunWarning, VolumeFacts, VolumeId
from cinderbank.ports.cloud import Cinder
from cinderbank.restore.placement import MAX_WARNINGS
from cinderbank.restore.steps import RestoreObserved, RestoreState
from cinderbank.runs import intents
from cinderbank.runs.intents import without_tags
from cinderbank.runs.state import required
from cinderbank.runs.steps import Effect, ReconcileContext, Step
from cinderbank.runs.volume_properties import (
    NOT_RESTORED,
    REFUSED,
    format_keys,
    is_invalid_property,
    is_restored_property,
)


@dataclass(frozen=True, slots=True)
class PutBack(Effect):
    """Correct one property of the new volume. An error never ends the restore, but counts as a try."""

    volume_id: VolumeId

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        try:
            self.change(context.cinder)
        except (InvalidSpec, Unsupported, Forbidden) as error:
            raise Retryable(error.message, reason=error.reason, request_id=error.request_id) from error
        return state

    @abstractmethod
    def change(self, cinder: Cinder) -> None: ...


@dataclass(frozen=True, slots=True)
class SetBootable(PutBack):
    intent = intents.BOOTABLE
    bootable: bool

    def change(self, cinder: Cinder) -> None:
        cinder.set_bootable(self.volume_id, self.bootable)


@dataclass(frozen=True, slots=True)
class DeleteImageMetadata(PutBack):
    """Remove the image metadata that the new volume has only from the temporary image, or from a cloned volume."""

    intent = intents.IMAGE_METADATA
    keys: tuple[str, ...]

    def change(self, cinder: Cinder) -> None:
        _apply_accepted_keys(self.keys, lambda keys: cinder.delete_image_metadata(self.volume_id, keys))


@dataclass(frozen=True, slots=True)
class SetImageMetadata(PutBack):
    intent = intents.SET_IMAGE_METADATA
    metadata: Mapping[str, str]

    def change(self, cinder: Cinder) -> None:
        def add(keys: Sequence[str]) -> None:
            cinder.set_image_metadata(self.volume_id, {key: self.metadata[key] for key in keys})

        _apply_accepted_keys(tuple(self.metadata), add)


@dataclass(frozen=True, slots=True)
class SetMetadata(PutBack):
    """Add the metadata that the volume was created without, because Cinder refused some of it."""

    intent = intents.SET_METADATA
    volume: VolumeFacts
    metadata: Mapping[str, str]

    def change(self, cinder: Cinder) -> None:
        current = {key: value for key, value in self.volume.metadata.items() if key not in ATTACHMENT_KEYS}

        def add(keys: Sequence[str]) -> None:
            added = {key: self.metadata[key] for key in keys}
            cinder.update_volume(self.volume_id, name=self.volume.name, metadata=current | added)
            current.update(added)

        _apply_accepted_keys(tuple(self.metadata), add)


def _apply_accepted_keys(keys: Sequence[str], change: Callable[[Sequence[str]], None]) -> None:
    """Apply `change` to all keys at once, or else to each: Cinder refuses an entire request for one bad key. Ignore
    keys that are invalid or over quota. Raise other errors, at once if no key can be their cause."""
    error = _try_change(keys, change)
    errors = [_try_change([key], change) for key in keys] if error is not None and len(keys) > 1 else [error]
    for each in errors:
        if each is not None and not isinstance(each, InvalidSpec | OverQuota):
            raise each


def _try_change(keys: Sequence[str], change: Callable[[Sequence[str]], None]) -> CinderbankError | None:
    """Apply `change`. Return an error that one of the keys may have caused, and raise any other."""
    try:
        change(keys)
    except CinderbankError as error:
        # Cinder responds with 500 if its database cannot store four-byte characters.
        if not isinstance(error, InvalidSpec | OverQuota) and error.status_code not in (400, 403, 500):
            raise
        return error
    return None


@dataclass(frozen=True, slots=True)
class NoteLosses(Step):
    """Record what the new volume lacks, because a rollback ends without checking the volume again."""

    message: str
    """Empty if it lacks nothing any more."""
    refused: str = ""
    """The losses that are not on purpose."""

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        placement = required(state.placement)
        others = [each for each in placement.warnings if each.reason not in (NOT_RESTORED, REFUSED)]
        losses = []
        if self.message:
            context.records.event(NOT_RESTORED, self.message, warning=True)
            losses.append(RunWarning(NOT_RESTORED, self.message))
        if self.refused:
            losses.append(RunWarning(REFUSED, self.refused))
        warnings = (*others[: MAX_WARNINGS - len(losses)], *losses)
        return replace(state, placement=replace(placement, warnings=warnings))


ATTACHMENT_KEYS = frozenset({"attached_mode", "readonly"})
"""Attachment state that Cinder shows as volume metadata (`cinder.api.api_utils.add_visible_admin_metadata`)."""

CSI_KEY_PREFIXES = ("cinder.csi.openstack.org/", "csi.storage.k8s.io/")
"""Metadata of the Cinder CSI driver: the cluster, PVC and PersistentVolume of a volume. Tools that delete a cluster's
volumes select by it, so a restored volume must not inherit it."""

DRIVER_KEY_PATTERNS = (
    ("LUNIndex|LUNNAA", "LunName"),  # QNAP
    ("array_volume_name", "array_name"),  # Pure Storage
    ("huawei_(lun_id|lun_wwn|sn)", "hypermetro_id|remote_lun_id"),
    ("FJ_Backend|FJ_Volume_(Name|No)", "FJ_Pool_(Name|Type)"),  # Fujitsu
    ("snapcopy", "async_migrate"),  # Dell VNX
    ("vol_hex_id", "data_type|replication|flashcopy"),  # IBM DS8000
    (
        "ArrayID",  # Dell PowerMax
        (
            "(R2-)?(DeviceID|ArrayID|ArrayModel)|DeviceLabel|ServiceLevel|Workload|Emulation|Configuration"
            "|CompressionDisabled|Replication(Enabled|Mode)|RDFG-Label|R[12]-RDFG"
        ),
    ),
    (
        "(Master|Aux) (Cluster|Volume) (Id|Name)|(Consistency|Volume) Group Name|IOThrottle_rate",  # IBM Storwize
        "Relationship Name|Consistency Group Id|Mirroring State",
    ),
)
"""Metadata in which storage drivers record a volume's location; Cinder mixes it with user metadata. Each row has the
keys that identify a driver, and keys that count only together with them, since a user may choose such names too."""

_SIGNATURE_KEY = "signature_verified"
"""Not an image property: Cinder sets it on every volume that it creates from an image."""


def restorable_metadata(metadata: Mapping[str, str]) -> dict[str, str]:
    """Return the metadata without the keys of cinderbank, Cinder, the CSI driver and the storage driver."""
    drivers = [f"{own}|{rest}" for own, rest in DRIVER_KEY_PATTERNS if any(re.fullmatch(own, key) for key in metadata)]
    return {
        key: value
        for key, value in without_tags(metadata).items()
        if key not in ATTACHMENT_KEYS
        and not key.startswith(CSI_KEY_PREFIXES)
        and not re.fullmatch("|".join(drivers), key)
    }


def next_step_for_properties(
    o: RestoreObserved, volume: VolumeFacts, metadata: Mapping[str, str] | None = None
) -> Step | None:
    """Return the step that corrects the next differing property that has tries remaining, then the step that records
    the losses, then None. `metadata` is what the volume should have."""
    corrections = list(property_differences(o, volume, metadata))
    for step, _ in corrections:
        if intents.count_tries(o.state, step.intent) <= o.request.retry_limit:
            return step
    failures = [message for _, message in corrections]
    lost = "; ".join([*failures, *_describe_omitted(o, volume)])
    refused = "; ".join([*failures, *_describe_invalid(o, volume)])
    noted = {each.reason for each in required(o.state.placement).warnings}
    if (NOT_RESTORED in noted) == bool(lost) and (REFUSED in noted) == bool(refused):
        return None
    return NoteLosses(lost, refused)


def property_differences(
    o: RestoreObserved, volume: VolumeFacts, metadata: Mapping[str, str] | None = None
) -> Iterator[tuple[PutBack, str]]:
    """Yield a correcting step and a failure message for each property that differs from the backed-up volume's."""
    source, bootable = o.state.source, o.request.bootable
    if bootable is None and source is not None:
        bootable = source.bootable
    if bootable is not None and volume.bootable != bootable:
        yield SetBootable(volume.id, bootable), f"bootable could not be set to {str(bootable).lower()}"
    original, current = {} if source is None else source.image_metadata, volume.image_metadata
    kept = {key: value for key, value in original.items() if is_restored_property(key)}
    tolerated = {} if volume.is_clone else original  # a clone keeps nothing of its source
    if foreign := tuple(sorted(key for key in current if key not in kept and current[key] != tolerated.get(key))):
        yield DeleteImageMetadata(volume.id, foreign), f"image metadata could not be deleted ({format_keys(foreign)})"
    if missing := {key: value for key, value in kept.items() if current.get(key) != value}:
        yield SetImageMetadata(volume.id, missing), f"image metadata could not be restored ({format_keys(missing)})"
    # A key with a different value was set by the storage driver, and stays.
    present = volume.metadata.keys() | ATTACHMENT_KEYS
    if absent := {key: value for key, value in without_tags(metadata or {}).items() if key not in present}:
        yield SetMetadata(volume.id, volume, absent), f"metadata could not be restored ({format_keys(absent)})"


def _describe_omitted(o: RestoreObserved, volume: VolumeFacts) -> Iterator[str]:
    original = required(o.state.source).image_metadata.keys() - {_SIGNATURE_KEY}
    if keys := [key for key in original if not is_restored_property(key) and key not in volume.image_metadata]:
        yield f"image metadata that belongs to the old site, or has an invalid key, is omitted ({format_keys(keys)})"


def _describe_invalid(o: RestoreObserved, volume: VolumeFacts) -> Iterator[str]:
    missing = required(o.state.source).image_metadata.keys() - volume.image_metadata.keys()
    if keys := [key for key in missing if is_invalid_property(key)]:
        yield f"Cinder rejects the keys of some image metadata ({format_keys(keys)})"
