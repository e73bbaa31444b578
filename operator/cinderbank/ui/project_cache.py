"""Lists the volumes of a namespace's OpenStack project from the user's machine, as `cinderbank get volumes` does.

Before there is a policy, no Kubernetes object names them. A namespace's Secret decides which address is contacted, so
this reads only the user's own namespace, and those that the user asks for."""

import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from cinderbank.api.view import BackupBank
from cinderbank.client.cluster import Cluster, format_credentials, parse_credentials
from cinderbank.errors import AuthRefused, CinderbankError
from cinderbank.facts import VolumeFacts
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import BACKUP_BANK
from cinderbank.runs.intents import is_temporary

POLL_SECONDS = 30


@dataclass(frozen=True, slots=True)
class ProjectReading:
    volumes: Sequence[VolumeFacts] | None = None
    """None if they are not known."""
    failure: str = ""
    """Why not. Empty until the first attempt has ended."""


class ProjectCache:
    """One thread runs `follow`. Others may call `read`, `keep_current` and `readings`, and read `changes`."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._readings = {cluster.namespace: ProjectReading()}
        self._refused: dict[tuple[str, bytes], AuthRefused] = {}
        self._is_wanted = threading.Event()
        self.changes = 0

    def readings(self) -> Mapping[str, ProjectReading]:
        """Return the last reading of each namespace that is followed."""
        return self._readings.copy()

    def keep_current(self) -> None:
        """Ask for another round. The cloud gets no requests while nobody looks at the page."""
        self._is_wanted.set()

    def follow(self) -> None:
        while self._is_wanted.wait():
            self._is_wanted.clear()
            for namespace in self.readings():
                self.read(namespace)
            time.sleep(POLL_SECONDS)

    def read(self, namespace: str) -> None:
        """Read the project of this namespace now, and follow it from then on."""
        reading = self._read(replace(self._cluster, namespace=namespace))
        if reading != self._readings.get(namespace):
            self._readings[namespace] = reading
            self.changes += 1

    def _read(self, cluster: Cluster) -> ProjectReading:
        try:
            # The project of a cluster's bank also has the volumes of other teams. The operator reports on its PVCs.
            banks = [raw for raw in cluster.all(BACKUP_BANK) if not BackupBank(raw).spec.cluster_bank]
            if not banks:
                return ProjectReading(
                    failure=f"Namespace {cluster.namespace} had no bank of its own at the last attempt."
                )
            volumes: dict[str, VolumeFacts] = {}
            for credentials in sorted({format_credentials(cluster.credentials(raw)) for raw in banks}):
                found = self._list_volumes(cluster.cloud(parse_credentials(credentials)))
                volumes |= {each.id: each for each in found if not is_temporary(each)}
        except CinderbankError as error:
            return ProjectReading(failure=f"Cinder could not be asked from here: {error.message}")
        return ProjectReading(list(volumes.values()))

    def _list_volumes(self, cloud: JobCloud) -> Sequence[VolumeFacts]:
        # The SDK takes a second to load.
        from cinderbank.client.clouds import open_connection
        from cinderbank.openstack.cinder import OpenStackCinder

        login = cloud.name, cloud.clouds_yaml
        if refusal := self._refused.get(login):  # repeating a failed login can lock the account
            raise AuthRefused(refusal.message)
        try:
            with open_connection(cloud) as connection:
                return OpenStackCinder(connection).volumes()
        except AuthRefused as error:
            self._refused[login] = error
            raise
