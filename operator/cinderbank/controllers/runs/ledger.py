"""Records each backup and restore that uses the cloud of a ClusterBackupBank, where its team cannot erase it.

A team may remove our finalizer, and so delete a run together with the status that names its cloud resources. So before
a run creates any, it gets an entry: a ConfigMap in the operator's namespace. The entry is deleted when the run has
cleaned up. `vanished.py` looks for entries whose run is gone.
"""

import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property

from cinderbank.controllers.context.clients import Context, read_cluster_uid
from cinderbank.controllers.context.cluster_access import unrestricted
from cinderbank.controllers.context.orphans import CLUSTER_BANK_KEY, HANDED_OVER_TAG
from cinderbank.errors import CinderbankError, Conflict, Permanent, SourceGone
from cinderbank.facts import BackupId, VolumeId
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import Key, Raw
from cinderbank.kube.paths import namespace_path
from cinderbank.lineage import CREATED_EMPTY
from cinderbank.model import GROUP
from cinderbank.restore.steps import RestoreState
from cinderbank.runs import intents
from cinderbank.runs.state import RunReport, RunState
from cinderbank.runs.steps import Records

log = logging.getLogger(__name__)

RUN_LABEL = f"{GROUP}/run"
"""On an entry: the uid of its VolumeBackup or VolumeRestore."""


class RunLedger:
    """Reads and writes the entries. Raises the errors of the API server."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._entered: dict[str, Raw | None] = {}
        """The runs that this process has entered, by uid, with the entry if it has created that. It only saves requests."""

    @cached_property
    def cluster_uid(self) -> str:
        return read_cluster_uid(self._context.api) or ""

    @property
    def _path(self) -> str:
        return f"{namespace_path(self._context.devices.namespace)}/configmaps"

    def entries(self, selector: str = RUN_LABEL) -> list[Raw]:
        return list(self._context.api.list_all(self._path, selector))

    def delete(self, entry: Raw) -> None:
        self._context.api.delete(f"{self._path}/{entry['metadata']['name']}", entry["metadata"]["uid"])

    def forget(self, key: Key) -> None:
        self._entered.pop(key.uid, None)

    def track(self, key: Key, raw: Raw, records: Records) -> Records:
        """Return `records`, extended to maintain the entry if the run uses a ClusterBackupBank."""
        reference = (raw.get("spec") or {}).get("cloudCredentialsRef") or {}
        if not reference.get("clusterBank"):
            return records  # the project is the team's own
        project = ProjectKey(key.namespace, "", "", cluster_bank=reference["clusterBank"])
        status = raw.get("status") or {}
        return _TrackedRecords(
            records,
            enter=lambda state: self._enter(key, project, state, is_drill=bool(raw["spec"].get("drill"))),
            leave=lambda: self._leave(key),
            hand_over=lambda volume_id: self._hand_over(project, volume_id),
            stored_steps={each.get("step") for each in status.get("intents") or ()},
            had_cleaned_up=has_cleaned_up(raw),
        )

    def _enter(self, key: Key, project: ProjectKey, state: RunState, *, is_drill: bool) -> None:
        if key.uid in self._entered:
            return
        data = {
            "object": f"{key.kind} {key.namespace}/{key.name}",
            "cluster": self.cluster_uid,
            CLUSTER_BANK_KEY: project.cluster_bank,
            "project": state.project or "",
            **_names_in_cloud(key.uid, state, is_drill=is_drill),
        }
        metadata = {"name": f"run-{key.uid}", "labels": {RUN_LABEL: key.uid}}
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
        entry = None
        try:
            entry = self._context.api.create(self._path, body)
        except Conflict:
            pass  # an earlier operator has entered it
        except Permanent as error:  # backups and restores matter more than this precaution
            log.warning("nothing will clean up for %s if its finalizer is removed: %s", key, error.message)
        self._entered[key.uid] = entry

    def _leave(self, key: Key) -> None:
        created = self._entered.pop(key.uid, None)
        try:
            for entry in [created] if created else self.entries(f"{RUN_LABEL}={key.uid}"):
                self.delete(entry)
        except Permanent as error:
            log.warning("the ConfigMap run-%s cannot be deleted: %s", key.uid, error.message)

    def _hand_over(self, project: ProjectKey, volume_id: VolumeId) -> None:
        cinder = unrestricted(self._context.open_cloud(project, has_begun=True)).cinder
        with suppress(SourceGone):  # the restore notices that itself
            cinder.add_metadata(volume_id, {HANDED_OVER_TAG: "true"})


@dataclass
class _TrackedRecords:
    """Implements `Records`. The entry and the tag of the hand-over precede the intent, and so precede the effect."""

    records: Records
    enter: Callable[[RunState], None]
    leave: Callable[[], None]
    hand_over: Callable[[VolumeId], None]
    stored_steps: set[str]
    had_cleaned_up: bool

    def remember(self, state: RunState, report: RunReport) -> None:
        if _uses_cloud(state):
            self.enter(state)
        if volume_id := _volume_to_hand_over(state):
            try:
                self.hand_over(volume_id)
            except CinderbankError as error:  # the status is not written, so it cannot show this
                self.event(error.reason, error.message, warning=True)
                raise
        self.records.remember(state, report)

    def publish(self, state: RunState, report: RunReport) -> None:
        if _uses_cloud(state):
            self.enter(state)  # an earlier release may have begun the run
        elif state.is_final and not self.stored_steps.isdisjoint(intents.MADE_IN_CLOUD):
            self.leave()  # it has just cleaned up
        self.records.publish(state, report)

    def add_finalizer(self) -> None:
        self.records.add_finalizer()

    def remove_finalizer(self) -> None:
        if not self.had_cleaned_up:
            self.leave()  # its snapshot has just gone, or the operator gives it up and has reported what remains
        self.records.remove_finalizer()

    def event(self, reason: str, message: str, *, warning: bool = False) -> None:
        self.records.event(reason, message, warning=warning)


def has_cleaned_up(raw: Raw) -> bool:
    """Return `intents.has_cleaned_up` for an object whose status may be invalid."""
    status = raw.get("status") or {}
    if any(each.get("step") == intents.DELTA_SNAPSHOT for each in status.get("intents") or ()):
        return False
    return bool((status.get("outcome") or {}).get("final"))


def _uses_cloud(state: RunState) -> bool:
    return not intents.has_cleaned_up(state) and any(each.step in intents.MADE_IN_CLOUD for each in state.intents)


def _may_have_persistent_volume(state: RunState) -> bool:
    return intents.find(state, intents.PERSISTENT_VOLUME) is not None


def _volume_to_hand_over(state: RunState) -> VolumeId | None:
    """Return the volume of a restore that is about to create its PersistentVolume."""
    if not isinstance(state, RestoreState) or state.outcome is not None:
        return None
    if _may_have_persistent_volume(state) and not intents.made_something(state, intents.PERSISTENT_VOLUME):
        return state.created_volume_id
    return None


def _names_in_cloud(uid: str, state: RunState, *, is_drill: bool) -> dict[str, str]:
    """Return how `OrphanCleaner` finds the run's resources: their tag, the name of its volume, and those of its images."""
    if not isinstance(state, RestoreState):
        backup_id = state.backup_id or BackupId("")
        tag = f"{intents.BACKUP_TAG}={backup_id}"
        return {"tag": tag, "volume": intents.volume_name(backup_id), "images": intents.image_name(backup_id)}
    image = intents.restore_image_name(uid)
    if is_drill:
        images = f"{image} {intents.drill_image_name(uid)}"
        return {"tag": f"{intents.RESTORE_TAG}={uid}", "volume": intents.drill_volume_name(uid), "images": images}
    if state.is_final:
        # Only the snapshot of a delta restore remains. The volume is the team's.
        return {"tag": "", "volume": "", "images": image, "snapshot": intents.delta_snapshot_name(uid)}
    if state.standby is not None or _may_have_persistent_volume(state):
        # A standby's volume may be the only copy of the data, and an earlier release hands a volume over without the tag.
        return {"tag": "", "volume": "", "images": image}
    tag_name = CREATED_EMPTY if state.is_empty else intents.RESTORE_TAG
    return {"tag": f"{tag_name}={uid}", "volume": "", "images": image}
