"""Runs the command of the disaster recovery runbook on a copy of the bank, in a new cluster."""

import logging
from dataclasses import dataclass
from functools import partial

from cinderbank.kube.paths import persistent_volume_path
from tests.fakes.object_store import in_one_thread
from tests.life.forks import in_fork
from tests.life.three_teams.site import MAIN_BUCKET
from tests.life.watches import NoStaleness

COMMAND = (
    "restore --all-pvcs --all-namespaces --cluster-bank cluster --site site-a --same-run --yes --wait --timeout=30m"
)


@dataclass(frozen=True)
class Recovery:
    contents: dict
    """Of the volumes that wait for their PVCs, by NAMESPACE/PVC."""
    output: str


class Runbook:
    def __init__(self, site, rot):
        self.site = site
        self.rot = rot
        self._bank = None
        self._recovery = None

    def recover(self):
        """Returns what a failover at this moment would restore, if the excused damage had not happened."""
        bank = self.site.stores[MAIN_BUCKET].objects | self.rot.excused()
        if bank != self._bank:
            self._bank = bank
            self._recovery = Recovery(**in_fork(partial(in_one_thread, _fail_over, self.site, bank)))
        return self._recovery


def _fail_over(site, bank):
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
        contents[f"{pvc['namespace']}/{pvc['name']}"] = site.cloud.volumes[
            volume["spec"]["csi"]["volumeHandle"]
        ].content
    return {"contents": contents, "output": done.text}
