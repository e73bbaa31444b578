"""The requests of a VolumeStandby to Cinder and Kubernetes. They are sent after the status that they follow from is stored.

Each may be repeated: what it creates is found again by its name, and a duplicate is deleted (cleanup.py).
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from cinderbank.api.volume_standby import StandbyVolume
from cinderbank.controllers.standby.state import Seen, tag_of
from cinderbank.errors import Conflict, InvalidSpec
from cinderbank.facts import SnapshotFacts, SnapshotId, VolumeId
from cinderbank.kube.client import KubeApi, create_object
from cinderbank.kube.objects import VOLUME_RESTORE, VOLUME_STANDBY, Key
from cinderbank.kube.paths import object_path
from cinderbank.model import API_VERSION
from cinderbank.ports.cloud import Cinder
from cinderbank.restore.standby_state import OWNER_TAG, StandbyMode
from cinderbank.runs.intents import STANDBY_TAG


@dataclass(frozen=True, slots=True)
class CreateVolume:
    name: str
    source: str
    size_gib: int
    volume_type: str | None
    availability_zone: str | None


@dataclass(frozen=True, slots=True)
class CloneSnapshot:
    name: str
    source: str
    snapshot: SnapshotFacts


@dataclass(frozen=True, slots=True)
class CreateSnapshot:
    name: str
    source: str
    volume_id: VolumeId


@dataclass(frozen=True, slots=True)
class ExtendVolume:
    volume_id: VolumeId
    size_gib: int


@dataclass(frozen=True, slots=True)
class Tag:
    volume_id: VolumeId
    metadata: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class CreateUpdate:
    name: str
    backup_id: str
    volume_type: str
    availability_zone: str


@dataclass(frozen=True, slots=True)
class DeleteVolume:
    volume_id: VolumeId


@dataclass(frozen=True, slots=True)
class DeleteSnapshot:
    snapshot_id: SnapshotId


@dataclass(frozen=True, slots=True)
class DeleteUpdate:
    key: Key


Create = CreateVolume | CloneSnapshot | CreateSnapshot
Action = Create | ExtendVolume | Tag | CreateUpdate | DeleteVolume | DeleteSnapshot | DeleteUpdate
Decision = tuple[StandbyVolume, Action | None]


def perform(action: Action, seen: Seen, cinder: Cinder, api: KubeApi) -> None:
    """Raises what the ports raise."""
    match action:
        case Tag():
            cinder.add_metadata(action.volume_id, action.metadata)
        case ExtendVolume():
            cinder.extend_volume(action.volume_id, action.size_gib)
        case CreateUpdate():
            with suppress(Conflict):  # the watch has not brought it yet
                _create_update(action, seen, api)
        case DeleteVolume():
            cinder.delete_volume(action.volume_id)
        case DeleteSnapshot():
            cinder.delete_snapshot(action.snapshot_id)
        case DeleteUpdate(key):
            api.delete(object_path(key.kind, key.namespace, key.name), key.uid)
        case _:
            _create(action, seen.key, cinder)


def _create(action: Create, key: Key, cinder: Cinder) -> None:
    name, tags = action.name, {STANDBY_TAG: tag_of(key), OWNER_TAG: key.uid}
    description = f"Do not use. Standby of {action.source}, kept by VolumeStandby {tag_of(key)}"[:255]
    match action:
        case CloneSnapshot():
            cinder.create_volume_from_snapshot(action.snapshot, name=name, description=description, metadata=tags)
        case CreateSnapshot():
            cinder.create_snapshot(action.volume_id, name=name, description=description, metadata=tags)
        case CreateVolume():
            cinder.create_volume(
                None,
                name=name,
                description=description,
                size_gib=action.size_gib,
                volume_type=action.volume_type,
                availability_zone=action.availability_zone,
                metadata=tags,
            )


def _create_update(action: CreateUpdate, seen: Seen, api: KubeApi) -> None:
    key, own = seen.key, seen.spec
    target = {"volumeType": action.volume_type, "availabilityZone": action.availability_zone}
    spec = {
        "source": {"bank": {"bankRef": own.bank_ref.dump(), "backupID": action.backup_id, "site": own.site}},
        "cloudCredentialsRef": own.cloud_credentials_ref.dump(),
        "target": {name: value for name, value in target.items() if value},
        "standby": StandbyMode.UPDATE.value,
    }
    owner = {"apiVersion": API_VERSION, "kind": VOLUME_STANDBY, "name": key.name, "uid": key.uid, "controller": True}
    labels = {STANDBY_TAG: key.name[:63].rstrip("-.")}
    made = create_object(api, VOLUME_RESTORE, key.namespace, action.name, spec, labels=labels, ownerReferences=[owner])
    if "standby" not in made["spec"]:  # it would be an ordinary restore
        api.delete(object_path(VOLUME_RESTORE, key.namespace, action.name), made["metadata"]["uid"])
        raise InvalidSpec("the installed CRD of VolumeRestore lacks spec.standby; apply the CRDs of this release")
