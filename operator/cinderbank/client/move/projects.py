"""Reads Cinder from the user's machine. Only Cinder can prove that nobody has attached a volume."""

import threading
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial

from cinderbank.client.cluster import Cluster
from cinderbank.errors import CinderbankError
from cinderbank.facts import FreeQuota, VolumeFacts
from cinderbank.jobs.job import JobCloud
from cinderbank.ports.cloud import Cinder
from cinderbank.restore.placement import PlacementOptions


@dataclass(frozen=True, slots=True)
class Project:
    """An OpenStack project as it was when the plan was made."""

    name: str
    """Cloud, project and region."""
    cinder: Cinder
    volumes: Mapping[str, VolumeFacts]
    offered: PlacementOptions
    quota: FreeQuota | None


class Projects:
    """Logs in once for each clouds.yaml, also if that fails: more attempts could lock the account. Thread-safe."""

    def __init__(self, connections: ExitStack) -> None:
        self._connections = connections
        self._results: dict[object, Project | CinderbankError] = {}
        self._lock = threading.Lock()

    def open(self, cluster: Cluster, credentials: Mapping[str, str]) -> Project:
        """Return the project of a cloudCredentialsRef. Raises CinderbankError."""
        cloud = cluster.cloud(credentials)
        key = (cloud.name, cloud.clouds_yaml, cloud.authorities)
        with self._lock:
            if key not in self._results:
                try:
                    self._results[key] = cluster.outages.repeat(partial(self._read, cloud))
                except CinderbankError as error:
                    error.message = f"a move reads Cinder from this machine (docs/failback.md), but: {error.message}"
                    self._results[key] = error
            result = self._results[key]
        if isinstance(result, CinderbankError):
            raise result
        return result

    def _read(self, cloud: JobCloud) -> Project:
        # The SDK takes a second to load.
        from cinderbank.client.clouds import open_connection
        from cinderbank.openstack.cinder import OpenStackCinder
        from cinderbank.openstack.session import describe_connection

        connection = self._connections.enter_context(open_connection(cloud))
        cinder = OpenStackCinder(connection)
        return Project(
            name=describe_connection(connection),
            cinder=cinder,
            volumes={each.id: each for each in cinder.volumes()},
            offered=PlacementOptions(cinder.volume_types(), cinder.availability_zones()),
            quota=cinder.quota_left(),
        )
