"""Cleans up in the cloud for objects that are gone before they were finished.

Kubernetes deletes a namespace's Secrets too, so an operator that starts later cannot clean up, and a cloud may be down
for days. A namespace does not wait for that: an object is released `CLEANUP_TIMEOUT` after its deletion. Its possible
orphans are recorded in a ConfigMap in the operator's namespace, and deleted once any Secret opens their project.
The same is done for a run under a ClusterBackupBank whose finalizer was removed: see `controllers.runs.vanished`.
In the bank nothing is deleted: maintenance ends the session of a backup that nobody continues.
"""

import logging
from collections.abc import Callable, Container, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial

from cinderbank.api.view import VolumeRestore, VolumeStandby
from cinderbank.errors import CinderbankError, Conflict, Permanent
from cinderbank.facts import BackupId, VolumeFacts
from cinderbank.kube.client import KubeApi, is_deleting_or_gone
from cinderbank.kube.objects import VOLUME_BACKUP, Raw, key_of
from cinderbank.kube.paths import namespace_path
from cinderbank.kube.pvc.client import KubePvcs
from cinderbank.kube.status_writer import KubeEvents
from cinderbank.lineage import CREATED_EMPTY, is_root_disk_id
from cinderbank.model import GROUP
from cinderbank.ports.clock import Clock
from cinderbank.ports.cloud import Cinder, Glance
from cinderbank.restore.pvc_state import PvcMode, RollbackStage
from cinderbank.restore.standby_state import StandbyMode
from cinderbank.runs import intents
from cinderbank.runs.rules import existing_images
from cinderbank.runs.transport.device import OFFERED
from cinderbank.standby.observed import tag_of

log = logging.getLogger(__name__)

CLEANUP_TIMEOUT = timedelta(minutes=15)
INTERVAL_SECONDS = 600.0
FOLLOW_UP_SECONDS = 30.0
"""A snapshot can be deleted only when its volume is gone, and other teams may be waiting for the quota of both."""
ORPHAN_LABEL = f"{GROUP}/left-in-cloud"
CLUSTER_BANK_KEY = "clusterBank"
"""In the record of a run whose finalizer was removed: the ClusterBackupBank that opens its project."""
HANDED_OVER_TAG = f"{GROUP}/handed-over"
"""On a volume that was restored under a ClusterBackupBank, from just before it gets its PersistentVolume."""


@dataclass(frozen=True, slots=True)
class OrphanProject:
    cinder: Cinder
    glance: Glance
    persistent_volumes: Callable[[], Container[str]] = tuple
    """Returns the IDs of the volumes that must stay for now, because a PersistentVolume names them."""


class OrphanCleaner:
    """Records and deletes orphaned cloud resources. `projects` returns the clients of each project that a Secret has
    opened; `count` is called with the number of records."""

    def __init__(
        self,
        api: KubeApi,
        namespace: str,
        events: KubeEvents,
        clock: Clock,
        projects: Callable[[], Mapping[str, tuple[Cinder, Glance]]],
        count: Callable[[int], None],
    ) -> None:
        self._api = api
        self._namespace = namespace
        self._path = f"{namespace_path(namespace)}/configmaps"
        self._events = events
        self._clock = clock
        self._projects = projects
        self._report_count = count
        self._next_looks: dict[str, datetime] = {}
        """When each record is due again, by uid. A record without an entry is due at every call."""

    def keep(self, raw: Raw) -> None:
        """Record and report the possible orphans of a VolumeBackup or VolumeRestore. Idempotent. Raises Unavailable."""
        metadata, status = raw["metadata"], raw.get("status") or {}
        outcome = status.get("outcome") or {}
        is_in_use = raw["kind"] != VOLUME_BACKUP and self._release_volume(VolumeRestore(raw))
        steps = {str(each.get("step")) for each in status.get("intents") or ()}
        if outcome.get("final"):  # a snapshot may remain, and an unanswered request may still create something
            steps = {each for each in steps if intents.outlives_run(each)}
        if {each.removeprefix(intents.LOST) for each in steps}.isdisjoint(intents.MADE_IN_CLOUD):
            return
        uid, backup_id, volume = metadata["uid"], BackupId(str(status.get("backupID"))), ""
        if raw["kind"] == VOLUME_BACKUP:
            tag, images = f"{intents.BACKUP_TAG}={backup_id}", intents.image_name(backup_id)
            if is_root_disk_id((status.get("source") or {}).get("volumeID", "")):
                images += f" {intents.root_image_name(backup_id)}"
        else:
            name = CREATED_EMPTY if status.get("empty") else intents.RESTORE_TAG
            tag, images = f"{name}={uid}", intents.restore_image_name(uid)
            if raw["spec"].get("drill"):
                images += f" {intents.drill_image_name(uid)}"
                volume = intents.drill_volume_name(uid)
            elif outcome.get("phase") == "Completed" or is_in_use:
                tag = ""  # the restored volume is the user's
            elif raw["spec"].get("standby") == StandbyMode.AS_IS:
                tag = ""  # it was taken without the bank, so it may be the only copy of the data
        rows = [" ".join((each["kind"], each["id"], each.get("name", ""))) for each in status.get("temporaries") or ()]
        data = {
            "object": f"{raw['kind']} {metadata['namespace']}/{metadata['name']}",
            "project": status.get("project", ""),
            "resources": ", ".join(rows),
            "tag": tag,
            "volume": volume,
            "images": images,
            "since": self._clock.now().isoformat(),
        }
        if any(each.removeprefix(intents.LOST) == intents.DELTA_SNAPSHOT for each in steps):
            data["snapshot"] = intents.delta_snapshot_name(uid)
        if tag and raw["kind"] != VOLUME_BACKUP:
            data |= self._describe_restored_volume(VolumeRestore(raw))
        self._create_record(f"left-{uid}", data)
        if nodes_project := status.get("nodesProject"):  # its volume may have been moved there
            self._create_record(f"left-{uid}-nodes", {**data, "project": nodes_project})

    def keep_delta_snapshots(self, standby: VolumeStandby) -> None:
        """Record the snapshots of old volumes that a deleted VolumeStandby may still have. Its own volumes and their
        snapshots stay. Idempotent. Raises Unavailable."""
        metadata = standby.metadata
        name = tag_of(key_of(standby.raw))
        data = {
            "object": f"VolumeStandby {name}",
            "project": standby.status.project or "",
            "resources": f"snapshots named {intents.delta_snapshot_name(f'*-{metadata.uid}')}",
            "tag": "",
            "volume": "",
            "images": "",
            "standby": name,
            "standbyUID": metadata.uid,
            "since": self._clock.now().isoformat(),
        }
        message = (
            f"{data['object']} was deleted before its clean-up in the cloud was done. Project: {data['project']}."
            f" Possibly remaining: {data['resources']}. They are deleted when an object of any namespace uses this project"
        )
        self._record_and_log(f"left-{metadata.uid}", data, message)

    def keep_image(self, restore: VolumeRestore) -> None:
        """Record the temporary image of a restore whose volume is a clone of it. Idempotent. Raises Unavailable."""
        metadata = restore.metadata
        image = intents.restore_image_name(metadata.uid)
        data = {
            "object": f"VolumeRestore {metadata.namespace}/{metadata.name}",
            "project": restore.status.project or "",
            "resources": f"image {image}",
            "tag": "",
            "volume": "",
            "images": image,
            "since": self._clock.now().isoformat(),
        }
        if cluster_bank := restore.spec.cloud_credentials_ref.cluster_bank:
            data[CLUSTER_BANK_KEY] = cluster_bank
        message = (
            f"{data['object']} has ended, but Glance keeps its image {image} while the restored volume is a clone of it."
            f" Project: {data['project']}. The operator deletes the image once that volume is deleted or flattened"
        )
        self._record_and_log(f"left-{metadata.uid}", data, message)

    def keep_vanished(self, uid: str, entry: Mapping[str, str]) -> None:
        """Record and report the possible orphans that an entry of the ledger names. Idempotent. Raises API errors."""
        data = {**entry, "since": self._clock.now().isoformat()}
        message = (
            f"{data['object']} was deleted without its finalizer, before its clean-up in the cloud was done. Project:"
            f" {data['project']}. The operator deletes the images named {data['images']}"
        )
        if data["tag"]:
            message += f", and the snapshots and volumes with metadata {data['tag']} that no PVC may need"
        with suppress(Conflict):  # an earlier call has recorded it
            self._store_record(f"left-{uid}", data, message)
            log.warning("%s", message)

    def _release_volume(self, restore: VolumeRestore) -> bool:
        """Release the PVC of a rollback, and delete a reserved PersistentVolume, which a later namespace of this name
        would otherwise get. Return True if the Cinder volume must stay, because a PVC has it or may need it."""
        target = restore.spec.target.persistent_volume_claim
        if target is None:
            return False
        metadata = restore.metadata
        pvcs = KubePvcs(self._api, metadata.namespace, None)
        name = intents.persistent_volume_name(metadata.uid)
        try:
            if restore.status.outcome and restore.status.outcome.final:
                return pvcs.find_persistent_volume(name) is not None  # the clean-up has left it on purpose
            is_needed = self._release_pvc(restore, target.name, pvcs)
            volume = pvcs.find_persistent_volume(name)
            if volume is None:
                return False
            if volume.restore_uid != metadata.uid or not volume.names_pvc(metadata.namespace, target.name):
                return True  # an administrator has taken it, and any PVC may have written to it
            if target.mode in (None, PvcMode.CREATE):
                return False  # the PVC is the restore's own, and goes with the namespace
            if volume.pvc_uid or is_needed:
                return True
            pvcs.delete_persistent_volume(volume.name, volume.uid)
        except Permanent as error:  # this must not block the deletion of the namespace
            log.warning("the PVC %s and its reserved volume stay as they are: %s", target.name, error.message)
            return True
        return False

    def _describe_restored_volume(self, restore: VolumeRestore) -> dict[str, str]:
        """Return the fields of a record that `_is_taken` reads."""
        if restore.status.outcome and restore.status.outcome.final:
            return {"cleanedVolume": restore.status.created_volume_id or ""}
        if restore.spec.target.persistent_volume_claim is None:
            return {}
        name = intents.persistent_volume_name(restore.metadata.uid)
        return {"persistentVolume": name, "binding": self._read_binding(name)}

    def _is_taken(self, volumes: Sequence[VolumeFacts], data: Mapping[str, str]) -> bool:
        """Return True if somebody has taken the restored volume. Weeks may have passed since it was recorded."""
        if any(each.id == data.get("cleanedVolume") for each in volumes):
            return True  # the restore's own clean-up has ended, so it has left that volume on purpose
        if "persistentVolume" not in data:
            return False
        binding = self._read_binding(data["persistentVolume"])
        return binding not in ("", data["binding"])

    def _read_binding(self, name: str) -> str:
        """Return a text that changes when this PersistentVolume is replaced or gets another PVC; empty if it is gone."""
        pv = KubePvcs(self._api, self._namespace, None).find_persistent_volume(name)
        return "" if pv is None else f"{pv.uid} {pv.pvc_namespace}/{pv.pvc_name} {pv.pvc_uid}"

    def _release_pvc(self, restore: VolumeRestore, pvc_name: str, pvcs: KubePvcs) -> bool:
        """Let go of the PVC that a rollback holds. Return True if a PVC of this name may still need the new volume."""
        rollback = restore.status.rollback
        if rollback is None:
            return False
        metadata = restore.metadata
        pvc = pvcs.find_pvc(pvc_name)
        if pvc and pvc.is_held and pvc.uid == rollback.pvc_uid:
            pvcs.hold_pvc(pvc, is_held=False)
        if rollback.stage == RollbackStage.RESERVED:
            return False
        if not is_deleting_or_gone(self._api.get(namespace_path(metadata.namespace))):
            return True
        if restore.status.pvc:
            names = filter(None, (restore.status.pvc.persistent_volume, rollback.old_volume))
            for pv in map(pvcs.find_persistent_volume, names):
                if pv and pv.is_reopened and pv.names_pvc(metadata.namespace, pvc_name):
                    pvcs.close_volume(pv, metadata.uid)
        return False

    def _create_record(self, name: str, data: Mapping[str, str]) -> None:
        tag, images = data["tag"], data["images"]
        message = (
            f"{data['object']} was deleted with its namespace before its clean-up in the cloud was done. Project:"
            f" {data['project']}. Possibly remaining: {data['resources']}; volumes and snapshots with metadata"
            f" {tag or '(none)'}; images named {images}. They are deleted when an object of any namespace uses this"
            " project"
        )
        if not tag:
            message += ", except for the restored volume and its PersistentVolume, which a workload may need"
        self._record_and_log(name, data, message)

    def _record_and_log(self, name: str, data: Mapping[str, str], message: str) -> None:
        try:
            self._store_record(name, data, message)
        except Conflict:
            return  # an earlier reconciliation has recorded it
        except Permanent as error:  # this must not block the deletion of the namespace
            message += f". This could not be recorded: {error.message}"
        log.warning("%s", message)

    def _store_record(self, name: str, data: Mapping[str, str], message: str) -> None:
        metadata = {"name": name, "namespace": self._namespace, "labels": {ORPHAN_LABEL: "true"}}
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
        self._events.say(self._api.create(self._path, body), "LeftInCloud", message, warning=True)

    def clean(self, open_shared: Callable[[Mapping[str, str]], OrphanProject] | None = None) -> float:
        """Delete the orphans in all open projects; return the seconds until the next call. `open_shared` opens the
        project of a record that names a ClusterBackupBank. Raises API server errors."""
        records = list(self._api.list_all(self._path, f"{ORPHAN_LABEL}=true"))
        self._report_count(len(records))
        now = self._clock.now()
        self._next_looks = {uid: due_at for uid, due_at in self._next_looks.items() if due_at > now}
        seconds = INTERVAL_SECONDS
        for record in records:
            data = record["data"]
            uid = record["metadata"]["uid"]
            if uid in self._next_looks:
                continue
            try:
                project = self._find_project(data, open_shared)
                if project is None:
                    continue
                has_orphans = self._delete_orphans(record, project)
            except CinderbankError as error:
                log.info(
                    "the cloud resources that %s left behind cannot be deleted yet: %s", data["object"], error.message
                )
                continue
            if has_orphans and CLUSTER_BANK_KEY in data and now < _deadline(data):
                seconds = FOLLOW_UP_SECONDS
            else:
                self._next_looks[uid] = now + timedelta(seconds=INTERVAL_SECONDS)
        return seconds

    def _find_project(
        self, data: Mapping[str, str], open_shared: Callable[[Mapping[str, str]], OrphanProject] | None
    ) -> OrphanProject | None:
        if CLUSTER_BANK_KEY in data:
            return None if open_shared is None else open_shared(data)
        clients = self._projects().get(data["project"])
        return None if clients is None else OrphanProject(*clients)

    def _delete_orphans(self, record: Raw, project: OrphanProject) -> bool:
        """Begin to delete the orphans of a record, and return True if it had any."""
        data = record["data"]
        cinder = project.cinder
        glance = project.glance
        key, _, value = data["tag"].partition("=")
        volumes = [each for each in (cinder.volumes_tagged(key, value) if key else ()) if _is_orphan(each, data)]
        snapshots = cinder.snapshots_tagged(key, value) if key else ()
        if volumes and self._is_taken(volumes, data):
            volumes, snapshots = [], ()  # its user's snapshots and copies can have our tag too
        if "snapshot" in data:  # a delta restore whose volume stays has no tag in its record
            snapshots = cinder.snapshots_named(data["snapshot"])
        if "standby" in data:
            tagged = cinder.snapshots_tagged(intents.STANDBY_TAG, data["standby"])
            # Its other snapshots may have the only copy of the data, and a later standby can have the same name.
            temporary = [each for each in tagged if intents.is_delta_snapshot_name(each.name)]
            snapshots = [each for each in temporary if each.name.endswith(data["standbyUID"])]
        images = existing_images(image for name in data["images"].split() for image in glance.images_named(name))
        # The PersistentVolume of a Job's device is about to go. Any other is an administrator's, who gets the alert.
        held = project.persistent_volumes() if volumes else ()
        unused = [each for each in volumes if each.id not in held]
        deletes = [partial(glance.delete_image, each.id) for each in images]
        deletes += [partial(cinder.withdraw_offer, each.id) for each in unused if each.status == OFFERED]
        deletes += [partial(cinder.delete_volume, each.id) for each in unused]
        deletes += [partial(cinder.delete_snapshot, each.id) for each in snapshots if not volumes]
        for delete in deletes:
            with suppress(Conflict, Permanent):  # another orphan still depends on it, or somebody protects it
                delete()
        has_orphans = bool(volumes or snapshots or images)
        if not has_orphans and self._clock.now() > _deadline(data):
            self._api.delete(f"{self._path}/{record['metadata']['name']}", record["metadata"]["uid"])
            log.info("no resource of %s is left in the cloud", data["object"])
        return has_orphans


def _deadline(data: Mapping[str, str]) -> datetime:
    """Return until when an unanswered request of the run may still create something."""
    return datetime.fromisoformat(data["since"]) + timedelta(seconds=intents.LATE_SECONDS)


def _is_orphan(volume: VolumeFacts, data: Mapping[str, str]) -> bool:
    """Return True if a volume with the record's tag is the run's own, and no user may need it."""
    if CLUSTER_BANK_KEY in data and HANDED_OVER_TAG in volume.metadata:
        return False  # it has or had a PersistentVolume; the record is older than that, and cannot tell
    # A copy that somebody made may have our tag, too: see restore/drill.py.
    return volume.created_at is not None and volume.created_at < _deadline(data) and data["volume"] in ("", volume.name)
