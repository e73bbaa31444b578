"""A second cluster that is restored from a backup of the first one's objects, with their status and with new uids."""

import json
import random
import re
from bisect import bisect_left
from copy import deepcopy
from uuid import UUID

from cinderbank.bank import layout
from cinderbank.kube.objects import key_of
from cinderbank.kube.paths import object_path
from tests.simulation.support.site import SimulatedSite
from tests.simulation.support.team import DISKS, SITE

TOMBSTONES = layout.folder(SITE, "tombs")


def restore_objects(source, target, rng):
    """As Velero does it when it restores the status too. Pods and their controllers are left out."""
    kept = {path: raw for path, raw in source.items() if "/pods/" not in path and "/statefulsets/" not in path}
    uids = {raw["metadata"].get("uid"): str(UUID(int=rng.getrandbits(128), version=4)) for raw in kept.values()}
    text = re.sub(r'(?<="uid": ")[^"]+', lambda found: uids.get(found[0], found[0]), json.dumps(kept))
    for path, raw in json.loads(text).items():
        raw["metadata"]["creationTimestamp"] = f"{target.clock.now():%FT%TZ}"
        target.kube._changed(path, raw)
    target.restart()


class SecondCluster(SimulatedSite):
    """It has the bank and the site name of the first one, and a cloud of its own with clones of the volumes."""

    def __init__(self, first, rng):
        super().__init__(
            first.clock, random.Random(rng.random()), first.folder, is_served=False, staleness=first.staleness
        )
        self.stores = first.stores
        self.cloud.volumes.update(deepcopy(first.cloud.volumes))
        self.cloud.servers = deepcopy(first.cloud.servers)
        self.deleted = set()
        """The ids of the backups that its operator has deleted."""
        restore_objects(first.kube.objects, self, rng)

    def work(self, may_doze):
        before = self._tombstones()
        next_at = self.operator.work(may_doze)
        self.deleted |= {layout.parse_tombstone(key) for key in self._tombstones() - before}
        return next_at

    def _tombstones(self):
        store = self.stores["cinderbank"]
        return set(store.keys[bisect_left(store.keys, TOMBSTONES) : store._end(TOMBSTONES)])

    def change(self, kind, name, **spec):
        self.kube.merge_patch(object_path(kind, "team", name), {"spec": spec})

    def become_a_sandbox(self):
        """Every policy gets the sharpest retention, and the holds are dropped. Only a new volume is backed up, so that
        a restore by name at the first cluster finds the data of that one."""
        rules = dict.fromkeys(("keepDaily", "keepWeekly", "keepMonthly"))
        rules |= {"keepLast": 1, "adopt": "Prune", "expireGoneAfter": "12h"}
        for app in DISKS:
            self.change("VolumeBackupPolicy", app, retention=rules, drill=None, suspend=app != "nightly")
        for raw in self.all("VolumeBackup"):
            self.change("VolumeBackup", raw["metadata"]["name"], hold=False)
        for volume in [each for each in self.cloud.volumes.values() if "backup" in each.metadata]:
            del self.cloud.volumes[volume.id]
        volume = self.cloud.add_volume(self.cloud.new_id("volume"), name="sandbox", size_gib=1)
        volume.metadata, volume.content = {"backup": "nightly"}, "sandbox"

    def delete_with_data(self, name):
        self.change("VolumeBackup", name, deletionPolicy="Delete")
        self.operator._queue.add(key_of(self.kube.get(object_path("VolumeBackup", "team", name))))
        self.operator.work(False)  # it gets the finalizer
        self.kube.remove(object_path("VolumeBackup", "team", name))
