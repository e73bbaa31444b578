"""Polls the PVCs, the PersistentVolumes and the operator's Deployments, as far as the user may list them."""

import time
from contextlib import suppress

from cinderbank.client.cluster import Cluster
from cinderbank.client.volumes.pvcs import Surroundings
from cinderbank.client.volumes.reading import read_surroundings
from cinderbank.errors import CinderbankError, Forbidden
from cinderbank.kube.objects import BACKUP_BANK
from cinderbank.kube.paths import kind_path

POLL_SECONDS = 15


class SurroundingsCache:
    """One thread runs `follow`. Others may read the attributes."""

    def __init__(self, cluster: Cluster, *, everywhere: bool) -> None:
        self._cluster = cluster
        self._wants_everywhere = everywhere
        self.current = Surroundings()
        self.changes = 0
        self.was_tried = False

    def follow(self) -> None:
        while True:
            with suppress(CinderbankError):  # the watches report an outage, and the last state stays
                found = read_surroundings(self._cluster, everywhere=self._sees_all_namespaces())
                if found != self.current:
                    self.current = found
                    self.changes += 1
            self.was_tried = True
            time.sleep(POLL_SECONDS)

    def _sees_all_namespaces(self) -> bool:
        """A PVC would look unprotected to a user who may list it, but not the backups of its namespace."""
        if self._wants_everywhere:
            with suppress(Forbidden):
                self._cluster.api.get(f"{kind_path(BACKUP_BANK, None)}?limit=1")
                return True
        return False
