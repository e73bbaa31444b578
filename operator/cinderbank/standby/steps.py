"""The requests of a VolumeStandby, in addition to the volume and snapshot steps of backups and restores. Each may be
repeated: what it creates is found again by its name, and cleanup.py deletes a duplicate."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from cinderbank.backup.steps import CreateSnapshot
from cinderbank.backup.steps import CreateVolume as CreateClone
from cinderbank.facts import VolumeId
from cinderbank.kube.objects import Key
from cinderbank.restore.delta import CloneVolume
from cinderbank.restore.delta_snapshot import CloneSnapshot
from cinderbank.restore.steps import CreateVolume
from cinderbank.runs.state import Transport
from cinderbank.runs.steps import DeleteSnapshot, DeleteVolume


@dataclass(frozen=True, slots=True)
class ExtendVolume:
    volume_id: VolumeId
    size_gib: int


@dataclass(frozen=True, slots=True)
class TagVolume:
    volume_id: VolumeId
    metadata: Mapping[str, str] = field(hash=False)


@dataclass(frozen=True, slots=True)
class CreateUpdate:
    name: str
    backup_id: str
    volume_type: str
    availability_zone: str
    transport: Transport | None = None


@dataclass(frozen=True, slots=True)
class DeleteUpdate:
    key: Key


AllocatingStep = CreateVolume | CloneVolume | CloneSnapshot | CreateClone | CreateSnapshot | ExtendVolume
StandbyStep = AllocatingStep | TagVolume | CreateUpdate | DeleteVolume | DeleteSnapshot | DeleteUpdate
