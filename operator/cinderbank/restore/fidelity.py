"""Restores the properties that a volume loses because it was created from an image.

Cinder makes every volume from an image bootable, and copies the image's id, name, checksum and properties into its
volume_image_metadata. docs/restore.md lists what is preserved.

A restore with correct data does not fail because of this. After `retry_limit` tries it continues, and its message says
what differs.
"""

from __future__ import annotations

import re
from abc import abstractmethod
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from cinderbank.errors import Forbidden, InvalidSpec, Retryable, Unsupported
from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.ports.cloud import Cinder
from cinderbank.restore.steps import RestoreMemory, RestoreObserved
from cinderbank.runs import intents
from cinderbank.runs.intents import without_tags
from cinderbank.runs.steps import Effect, Step, TickContext


@dataclass(frozen=True, slots=True)
class PutBack(Effect):
    """Correct one property of the new volume. An error never ends the restore, but counts as a try."""

    volume_id: VolumeId

    def perform(self, o: RestoreObserved, context: TickContext, memory: RestoreMemory) -> RestoreMemory:
        try:
            self.change(context.cinder)
        except (InvalidSpec, Unsupported, Forbidden) as error:
            raise Retryable(error.message, reason=error.reason, request_id=error.request_id) from error
        return memory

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
    """Remove the image metadata that the new volume has only from the temporary image."""

    intent = intents.IMAGE_METADATA
    keys: tuple[str, ...]

    def change(self, cinder: Cinder) -> None:
        cinder.delete_image_metadata(self.volume_id, self.keys)


@dataclass(frozen=True, slots=True)
class SetImageMetadata(PutBack):
    """Set the image metadata that the backed-up volume had."""

    intent = intents.SET_IMAGE_METADATA
    metadata: Mapping[str, str]

    def change(self, cinder: Cinder) -> None:
        cinder.set_image_metadata(self.volume_id, self.metadata)


CINDERS_OWN = frozenset({"attached_mode", "readonly"})
"""Cinder shows these among a volume's metadata, but they describe an attachment
(cinder.api.api_utils.add_visible_admin_metadata)."""

OF_A_CLUSTER = ("cinder.csi.openstack.org/", "csi.storage.k8s.io/")
"""Metadata of the Cinder CSI driver: the cluster, claim and PersistentVolume of a volume. Tools that delete a cluster's
volumes select by it, so a restored volume must not inherit it."""

OF_A_DRIVER = (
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
"""Metadata in which storage drivers note where a volume is. Cinder does not tell it from that of users. Each row has the
keys that show the driver, and those that are the driver's only beside them, since a user may choose such a name, too."""

NOT_PUT_BACK = re.compile("cinder_encryption_key|os_encrypt|os_decrypt|os_glance|img_signature|signature_verified")
"""These refer to keys and signatures of another site. With some of them Glance would delete a key together with an
image."""

_SETTABLE = re.compile(r"[a-zA-Z0-9_:. /-]{1,255}")
"""Keys that os-set_image_metadata accepts. With a single other key it refuses all of them."""


def kept_metadata(metadata: Mapping[str, str]) -> dict[str, str]:
    """The source's metadata without the keys of cinderbank, Cinder, the CSI driver and the storage driver."""
    drivers = [f"{sure}|{beside}" for sure, beside in OF_A_DRIVER if any(re.fullmatch(sure, key) for key in metadata)]
    return {
        key: value
        for key, value in without_tags(metadata).items()
        if key not in CINDERS_OWN and not key.startswith(OF_A_CLUSTER) and not re.fullmatch("|".join(drivers), key)
    }


def put_back(o: RestoreObserved, volume: VolumeFacts) -> Step | None:
    """The step for the next property that differs and can still be tried. None if there is none."""
    for step, _ in differences(o, volume):
        if intents.tries(o.memory, step.intent) <= o.request.retry_limit:
            return step
    return None


def differences(o: RestoreObserved, volume: VolumeFacts) -> Iterator[tuple[PutBack, str]]:
    """Each property that differs from that of the backed-up volume, as the step that corrects it and in words."""
    source, bootable = o.memory.source, o.request.bootable
    if bootable is None and source is not None:
        bootable = source.bootable
    if bootable is not None and volume.bootable != bootable:
        yield SetBootable(volume.id, bootable), f"bootable could not be set to {str(bootable).lower()}"
    had, has = {} if source is None else source.image_metadata, volume.image_metadata
    kept = {key: value for key, value in had.items() if _SETTABLE.fullmatch(key) and not NOT_PUT_BACK.match(key)}
    if foreign := tuple(sorted(key for key in has if key not in kept and has[key] != had.get(key))):
        yield DeleteImageMetadata(volume.id, foreign), f"image metadata could not be deleted ({_some(foreign)})"
    if missing := {key: value for key, value in kept.items() if has.get(key) != value}:
        yield SetImageMetadata(volume.id, missing), f"image metadata could not be put back ({_some(missing)})"


def _some(keys: Iterable[str]) -> str:
    return ", ".join(list(keys)[:5])[:200] + ", ..."
