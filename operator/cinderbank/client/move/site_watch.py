"""What waiting moves poll. One list serves all namespaces, so the rate of requests does not grow with them."""

from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress

from cinderbank.client.cluster import Cluster
from cinderbank.client.move.projects import Project
from cinderbank.client.poll_timer import PollTimer
from cinderbank.client.reported_outages import ReportedOutages
from cinderbank.errors import SourceGone
from cinderbank.facts import VolumeFacts
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE, Raw
from cinderbank.kube.paths import kind_path, namespace_path
from cinderbank.restore.pvc_state import ORDER_LABEL


class SiteWatch:
    """The lists of one site in one round of polls. A list may be older than what a move has written in the same round,
    so a move reads it only after it has yielded. Every method may raise CinderbankError."""

    def __init__(self, cluster: Cluster, *, everywhere: bool) -> None:
        self.reported_outages = ReportedOutages(cluster)
        self._api = cluster.api
        self._namespace = None if everywhere else cluster.namespace
        self._lists: dict[str, dict[str, list[Raw]]] = {}
        self._timers: dict[str, PollTimer] = defaultdict(PollTimer)
        self._volumes: dict[str, dict[str, VolumeFacts]] = {}

    def is_due(self) -> bool:
        """Return False while the lists of the last round were too expensive to repeat them yet."""
        return all(each.is_due() for each in self._timers.values())

    def begin_round(self) -> None:
        self._lists.clear()
        self._volumes.clear()

    def pods(self, namespace: str) -> list[Raw]:
        return self._list(self._core_path("pods"))[namespace]

    def backups_of_moves(self, namespace: str) -> list[Raw]:
        return self._list(kind_path(VOLUME_BACKUP, self._namespace), ORDER_LABEL)[namespace]

    def restores_and_pvcs(self, namespace: str) -> tuple[list[Raw], list[Raw]]:
        """The PVCs are listed last, so that the PVC of a completed restore is seen as bound."""
        restores = self._list(kind_path(VOLUME_RESTORE, self._namespace))[namespace]
        return restores, self._list(self._core_path("persistentvolumeclaims"))[namespace]

    def volumes(self, project: Project) -> Mapping[str, VolumeFacts]:
        if project.name not in self._volumes:
            self._volumes[project.name] = {each.id: each for each in self._api.outages.repeat(project.cinder.volumes)}
        return self._volumes[project.name]

    def _core_path(self, plural: str) -> str:
        return f"{namespace_path(self._namespace) if self._namespace else '/api/v1'}/{plural}"

    def _list(self, path: str, selector: str = "") -> dict[str, list[Raw]]:
        if path not in self._lists:
            by_namespace = defaultdict(list)
            with self._timers[path].polling():
                listed = self._read(path, selector)
            for raw in listed:
                raw["metadata"].pop("managedFields", None)
                by_namespace[raw["metadata"]["namespace"]].append(raw)
            self._lists[path] = by_namespace
        return self._lists[path]

    def _read(self, path: str, selector: str) -> list[Raw]:
        with suppress(SourceGone):  # the list expires if an outage comes between two of its pages
            return [*self._api.list_all(path, selector)]
        return [*self._api.list_all(path, selector)]
