"""Cleans up in the cloud for objects whose namespace was deleted before they were finished.

Kubernetes deletes a namespace's Secrets too, so an operator that starts later cannot clean up, and a cloud may be down
for days. A namespace does not wait for that: an object is released `CLEANUP_TIMEOUT` after its deletion. Its possible
orphans are recorded in a ConfigMap in the operator's namespace, and deleted once any Secret opens their project.
In the bank nothing is deleted: maintenance ends the session of a backup that nobody continues.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial

from cinderbank.api.view import VolumeRestore
from cinderbank.errors import CinderbankError, Conflict, Permanent
from cinderbank.facts import BackupId
from cinderbank.kube.client import KubeApi, is_deleting_or_gone
from cinderbank.kube.objects import VOLUME_BACKUP, Raw
from cinderbank.kube.paths import namespace_path
from cinderbank.kube.pvc.client import KubePvcs
from cinderbank.kube.status_writer import KubeEvents
from cinderbank.lineage import CREATED_EMPTY, is_root_disk_id
from cinderbank.model import GROUP
from cinderbank.ports.clock import Clock
from cinderbank.ports.cloud import Cinder, Glance
from cinderbank.restore.pvc_state import PvcMode, RollbackStage
from cinderbank.runs import intents
from cinderbank.runs.rules import existing_images
from cinderbank.runs.transport.device import OFFERED

log = logging.getLogger(__name__)

CLEANUP_TIMEOUT = timedelta(minutes=15)
INTERVAL_SECONDS = 600.0
ORPHAN_LABEL = f"{GROUP}/left-in-cloud"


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

    def keep(self, raw: Raw) -> None:
        """Record and report the possible orphans of a VolumeBackup or VolumeRestore. Idempotent. Raises Unavailable."""
        metadata, status = raw["metadata"], raw.get("status") or {}
        outcome = status.get("outcome") or {}
        is_in_use = raw["kind"] != VOLUME_BACKUP and not outcome.get("final") and self._release_pvc(VolumeRestore(raw))
        steps = {str(each.get("step")) for each in status.get("intents") or ()}
        if outcome.get("final"):  # cleaned up, but a request without a response may still create something
            steps = {each for each in steps if each.startswith(intents.LOST)}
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
        self._create_record(f"left-{uid}", data)
        if nodes_project := status.get("nodesProject"):  # its volume may have been moved there
            self._create_record(f"left-{uid}-nodes", {**data, "project": nodes_project})

    def _release_pvc(self, restore: VolumeRestore) -> bool:
        """Release the PVC of a rollback, and delete a reserved PersistentVolume, which a later namespace of this name
        would otherwise get. Return True if the Cinder volume must stay, because a PVC has it or may need it."""
        target, rollback, metadata = restore.spec.target.persistent_volume_claim, restore.status.swap, restore.metadata
        if target is None or target.mode in (None, PvcMode.CREATE):
            return False
        pvcs = KubePvcs(self._api, metadata.namespace, None)
        try:
            pvc = pvcs.find_claim(target.name)
            if pvc and rollback and pvc.is_held and pvc.uid == rollback.claim_uid:
                pvcs.hold_claim(pvc, is_held=False)
            is_replacing = rollback is not None and rollback.stage != RollbackStage.RESERVED
            is_needed = is_replacing and not is_deleting_or_gone(self._api.get(namespace_path(metadata.namespace)))
            if rollback and restore.status.claim and is_replacing and not is_needed:
                names = filter(None, (restore.status.claim.persistent_volume, rollback.old_volume))
                for pv in map(pvcs.find_persistent_volume, names):
                    if pv and pv.is_reopened and pv.names_claim(metadata.namespace, target.name):
                        pvcs.close_volume(pv, metadata.uid)
            volume = pvcs.find_persistent_volume(intents.persistent_volume_name(metadata.uid))
            if volume is None or volume.restore_uid != metadata.uid:
                return False
            if volume.claim_uid or is_needed:
                return True
            pvcs.delete_persistent_volume(volume.name, volume.uid)
        except Permanent as error:  # this must not block the deletion of the namespace
            log.warning("the PVC %s and its reserved volume stay as they are: %s", target.name, error.message)
            return True
        return False

    def _create_record(self, name: str, data: Mapping[str, str]) -> None:
        tag, images = data["tag"], data["images"]
        metadata = {"name": name, "namespace": self._namespace, "labels": {ORPHAN_LABEL: "true"}}
        message = (
            f"{data['object']} was deleted with its namespace before its clean-up in the cloud was done. Project:"
            f" {data['project']}. Possibly remaining: {data['resources']}; volumes and snapshots with metadata"
            f" {tag or '(none)'}; images named {images}. They are deleted when an object of any namespace uses this"
            " project"
        )
        if not tag:
            message += ", except for the restored volume and its PersistentVolume, which a workload may need"
        try:
            record = self._api.create(
                self._path, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
            )
            self._events.say(record, "LeftInCloud", message, warning=True)
        except Conflict:
            return  # an earlier reconciliation has recorded it
        except Permanent as error:  # this must not block the deletion of the namespace
            message += f". This could not be recorded: {error.message}"
        log.warning("%s", message)

    def clean(self) -> float:
        """Delete the orphans in all open projects; return the seconds until the next call. Raises API server errors."""
        records, projects = list(self._api.list_all(self._path, f"{ORPHAN_LABEL}=true")), self._projects()
        self._report_count(len(records))
        for each in records:
            if each["data"]["project"] in projects:
                try:
                    self._delete_orphans(each, *projects[each["data"]["project"]])
                except CinderbankError as error:
                    log.info(
                        "the cloud resources that %s left behind cannot be deleted yet: %s",
                        each["data"]["object"],
                        error.message,
                    )
        return INTERVAL_SECONDS

    def _delete_orphans(self, record: Raw, cinder: Cinder, glance: Glance) -> None:
        data = record["data"]
        key, _, value = data["tag"].partition("=")
        deadline = datetime.fromisoformat(data["since"]) + timedelta(seconds=intents.LATE_SECONDS)
        # A copy that somebody made may have our tag, too: see restore/drill.py.
        volumes = [
            each
            for each in (cinder.volumes_tagged(key, value) if key else ())
            if each.created_at and each.created_at < deadline and data["volume"] in ("", each.name)
        ]
        snapshots = cinder.snapshots_tagged(key, value) if key else ()
        images = existing_images(image for name in data["images"].split() for image in glance.images_named(name))
        deletes = [partial(glance.delete_image, each.id) for each in images]
        deletes += [partial(cinder.withdraw_offer, each.id) for each in volumes if each.status == OFFERED]
        deletes += [partial(cinder.delete_volume, each.id) for each in volumes]
        deletes += [partial(cinder.delete_snapshot, each.id) for each in snapshots if not volumes]
        for delete in deletes:
            with suppress(Conflict, Permanent):  # another orphan still depends on it, or somebody protects it
                delete()
        if not (volumes or snapshots or images) and self._clock.now() > deadline:
            self._api.delete(f"{self._path}/{record['metadata']['name']}", record["metadata"]["uid"])
            log.info("no resource of %s is left in the cloud", data["object"])
