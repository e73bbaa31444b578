"""Checks that reserved PersistentVolumes still wait for their PVCs. The operator does so only every five minutes."""

from collections.abc import Collection, Mapping
from contextlib import suppress

from cinderbank.api.view import VolumeRestore
from cinderbank.client.advice import is_reserved
from cinderbank.client.cluster import MAX_GETS_PER_POLL
from cinderbank.client.pvc.rollbacks import PvcRestore
from cinderbank.errors import Forbidden
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import persistent_volume_path
from cinderbank.kube.pvc.client import persistent_volume_facts
from cinderbank.runs.intents import RESTORE_TAG, persistent_volume_name

VOLUMES_UNCHECKED = "you may not read PersistentVolumes, so their state is the operator's, and up to five minutes old"


def lost_reservations(api: KubeApi, restores: Mapping[str, Raw]) -> list[str]:
    """Return the labels of the restores that look reserved, although a new PVC would not get their volume. Raises
    Forbidden for a user who may not read PersistentVolumes, and the other errors of the API server."""
    names = {
        label: persistent_volume_name(VolumeRestore(raw).metadata.uid)
        for label, raw in restores.items()
        if is_reserved(raw)
    }
    volumes = _read_volumes(api, names.values())
    return [label for label, name in names.items() if not _is_intact(volumes.get(name), PvcRestore(restores[label]))]


def _read_volumes(api: KubeApi, names: Collection[str]) -> Mapping[str, Raw | None]:
    if len(names) > MAX_GETS_PER_POLL:
        with suppress(Forbidden):  # the user may be allowed to get them, but not to list them
            return {raw["metadata"]["name"]: raw for raw in api.list_all(persistent_volume_path(), RESTORE_TAG)}
    return {name: api.get(persistent_volume_path(name)) for name in names}


def _is_intact(raw: Raw | None, restore: PvcRestore) -> bool:
    if raw is None:
        return False
    volume = persistent_volume_facts(raw)
    if volume.deleting or volume.phase in ("Released", "Failed"):
        return False  # Kubernetes binds it to no further PVC
    metadata = restore.view.metadata
    return volume.restore_uid == metadata.uid and volume.names_pvc(metadata.namespace, restore.pvc)
