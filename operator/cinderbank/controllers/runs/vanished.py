"""Cleans up for the runs in the ledger whose finalizer somebody has removed, also while no operator was running.

Only an entry of this cluster leads to a deletion. No list of the project does, because the CLI and other clusters, even
with the same site name, create resources with the same tags there.
"""

import logging
from collections.abc import Mapping

from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.cluster_access import unrestricted
from cinderbank.controllers.context.orphans import CLUSTER_BANK_KEY, OrphanProject
from cinderbank.controllers.runs.devices import delete_device
from cinderbank.controllers.runs.ledger import RUN_LABEL, RunLedger, has_cleaned_up
from cinderbank.errors import CinderbankError, Unavailable
from cinderbank.kube.client import find_object
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import Key, Raw
from cinderbank.model import FINALIZER

log = logging.getLogger(__name__)


class VanishedRuns:
    def __init__(self, context: Context, ledger: RunLedger) -> None:
        self._context = context
        self._ledger = ledger

    def clean(self) -> float:
        """Hand the vanished runs to the OrphanCleaner, and run it. Return the seconds until the next call. Raises the
        errors of the API server."""
        for entry in self._ledger.entries():
            try:
                self._settle(entry)
            except CinderbankError as error:  # a Job that does not end must not delay the others
                log.info("%s is checked again later: %s", entry["data"]["object"], error.message)
        return self._context.left.clean(self._open_project)

    def _settle(self, entry: Raw) -> None:
        """Delete the entry unless its run is still at work, and record the orphans of a run that has vanished."""
        if entry["data"]["cluster"] != self._ledger.cluster_uid:
            # It was restored from a backup of another cluster, where its run may still be at work.
            self._ledger.delete(entry)
            return
        key = _key_of(entry["data"], entry["metadata"]["labels"][RUN_LABEL])
        if self._context.inventory.is_at_work(key):
            return  # if that is out of date, the news of its deletion causes another search
        raw = find_object(self._context.api, key)  # no cache: only the API server proves that it is gone
        if raw is None or is_abandoned(raw):
            self._context.left.keep_vanished(key.uid, entry["data"])
            self._end_transfer(key)
            self._ledger.delete(entry)
        elif has_cleaned_up(raw):
            self._ledger.delete(entry)

    def _end_transfer(self, key: Key) -> None:
        self._context.transfers.forget(key)
        if self._context.devices.are_enabled:
            delete_device(self._context, key)

    def _open_project(self, data: Mapping[str, str]) -> OrphanProject:
        """Open the project with the ClusterBackupBank's own Secret, even if the namespace is gone or not selected."""
        name = data[CLUSTER_BANK_KEY]
        project = ProjectKey(_key_of(data, "").namespace, "", "", cluster_bank=name)
        cloud = unrestricted(self._context.open_cloud(project, has_begun=True))
        if cloud.project != data["project"]:
            raise Unavailable(f"ClusterBackupBank {name} no longer uses the project {data['project']}")
        owners = self._context.cluster_access.owners
        return OrphanProject(cloud.cinder, cloud.glance, lambda: owners.by_volume(is_fresh=True))


def _key_of(data: Mapping[str, str], uid: str) -> Key:
    kind, _, path = data["object"].partition(" ")
    namespace, _, name = path.partition("/")
    return Key(kind, namespace, name, uid)


def is_abandoned(raw: Raw) -> bool:
    """Return True if only another finalizer keeps a deleted run. Ours cannot be added again, so it never cleans up."""
    metadata = raw["metadata"]
    is_released = "deletionTimestamp" in metadata and FINALIZER not in (metadata.get("finalizers") or ())
    return is_released and not has_cleaned_up(raw)
