"""Runs the command of the disaster recovery runbook on a copy of the bank, in a new cluster, and syncs the PVCs."""

import logging
import re
from dataclasses import dataclass
from functools import partial

from cinderbank.errors import Forbidden
from cinderbank.kube.paths import persistent_volume_path, pvc_path
from tests.fakes.object_store import in_one_thread
from tests.simulation.support.forks import in_fork
from tests.simulation.support.three_teams.site import MAIN_BUCKET
from tests.simulation.support.watches import NoStaleness

COMMAND = (
    "restore --all-pvcs --all-namespaces --cluster-bank cluster --site site-a --same-run --yes --wait --timeout=30m"
)
PROPERTIES = "persistentVolumeReclaimPolicy", "volumeMode", "accessModes"


@dataclass(frozen=True)
class Recovery:
    """The dictionaries are by NAMESPACE/PVC."""

    contents: dict
    """Of the volumes that wait for their PVCs."""
    requests: dict
    """What each restore would request for its PVC."""
    synced: dict
    """For each of these PVCs that Git has and that is bound: the content and the `PROPERTIES` of its volume."""
    remedies: list
    """The exit code and the output of each command that the refusal of a PVC has printed."""
    output: str


class Runbook:
    def __init__(self, site, rot):
        self.site = site
        self.rot = rot
        self._inputs = None
        self._at = None
        self._recovery = None

    def recover(self, *, afresh=False):
        """Returns what a failover at this moment would restore, if the excused damage had not happened. An earlier
        result is reused while the bank is unchanged. But --same-run also depends on the time, so `afresh` runs it now."""
        inputs = self.site.stores[MAIN_BUCKET].objects | self.rot.excused(), self.site.manifests()
        if inputs != self._inputs or (afresh and self._at != self.site.clock.seconds):
            self._at = self.site.clock.seconds
            self._inputs = inputs
            self._recovery = Recovery(**in_fork(partial(in_one_thread, _fail_over, self.site, *inputs)))
        return self._recovery


def _fail_over(site, bank, manifests):
    logging.disable(logging.WARNING)
    site.stores[MAIN_BUCKET].objects = bank
    site.staleness = NoStaleness()
    site.cloud.quotas.clear()
    site.cloud.snapshots.clear()
    site.cloud.images.clear()
    site.fail_over(bank={"chunkSizeMiB": 1})
    done = site.command(*COMMAND.split())
    contents = {}
    for volume in site.kube.stored(persistent_volume_path()):
        pvc = volume["spec"]["claimRef"]
        contents[f"{pvc['namespace']}/{pvc['name']}"] = _content(site, volume)
    requests = {}
    for restore in site.all("VolumeRestore"):
        if not restore["spec"].get("dryRun") and (pvc := restore["status"].get("persistentVolumeClaim")):
            requests[f"{restore['metadata']['namespace']}/{pvc['name']}"] = pvc.get("request")
    synced, remedies = _sync(site, {label: spec for label, spec in manifests.items() if label in contents})
    return {"contents": contents, "requests": requests, "synced": synced, "remedies": remedies, "output": done.text}


def _content(site, volume):
    return site.cloud.volumes[volume["spec"]["csi"]["volumeHandle"]].content


def _sync(site, manifests):
    remedies = []
    for label, spec in manifests.items():
        if not site.kube.get(pvc_path(*label.split("/"))):
            remedies += _apply(site, label, spec)
    site.run(10)
    synced = {}
    for label in manifests:
        namespace, name = label.split("/")
        if volume := site.plane.volume_of(name, namespace):
            synced[label] = {"content": _content(site, volume), **{it: volume["spec"][it] for it in PROPERTIES}}
    return synced, remedies


def _apply(site, label, spec):
    """Runs the `extend` that a refusal prints. After any other refusal, the PVC does not exist."""
    try:
        site.add_pvc(*label.split("/"), **spec)
    except Forbidden as refusal:
        if printed := re.search("`cinderbank (extend [^`]+)`", refusal.message):
            done = site.command(*printed[1].split(), "--timeout=10m")
            if done.code == 0:
                site.add_pvc(*label.split("/"), **spec)
            return [(done.code, done.text)]
    return []
