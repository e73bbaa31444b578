"""Writes into a ConfigMap how many backups and restores are not finished, and how many ClusterBackupBanks exist. An
admission policy of the chart, which cannot read them itself, uses it to warn whoever uninstalls the operator."""

import logging
from collections.abc import Callable, Collection

from cinderbank.errors import Forbidden, SourceGone
from cinderbank.kube.client import KubeApi
from cinderbank.kube.inventory import ResourceInventory
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE
from cinderbank.kube.paths import namespace_path
from cinderbank.runs.state import TERMINAL_PHASES

log = logging.getLogger(__name__)

CONFIG_MAP_NAME = "cinderbank-running"
PUBLISH_SECONDS = 5.0
REFUSED_RETRY_SECONDS = 600.0


class ActiveRunPublisher:
    """Keeps the ConfigMap in the operator's namespace up to date. Not thread-safe."""

    def __init__(
        self,
        api: KubeApi,
        namespace: str,
        inventory: ResourceInventory,
        count_rollbacks: Callable[[], int] = lambda: 0,
        list_cluster_banks: Callable[[], Collection[str]] = tuple,
    ) -> None:
        """`count_rollbacks` counts the rollbacks: the restores that are replacing their PVC."""
        self._count_rollbacks = count_rollbacks
        self._list_cluster_banks = list_cluster_banks
        self._api = api
        self._path = f"{namespace_path(namespace)}/configmaps/{CONFIG_MAP_NAME}"
        self._inventory = inventory
        self._written: dict[str, str] | None = None

    def publish(self) -> float:
        """Write the counts if they have changed, and return the seconds until the next call. Ignore a missing ConfigMap
        or permission, but raise other API errors."""
        data = {"backups": self._count_unfinished(VOLUME_BACKUP), "restores": self._count_unfinished(VOLUME_RESTORE)}
        data["swaps"] = str(self._count_rollbacks())
        data["clusterBanks"] = str(len(self._list_cluster_banks()))
        if data != self._written:
            self._written = None  # a request that fails may have had its effect
            try:
                self._api.merge_patch(self._path, {"data": data})
            except (SourceGone, Forbidden) as error:
                log.debug("uninstalling will not warn about running backups and restores: %s", error.message)
                return REFUSED_RETRY_SECONDS
            self._written = data
        return PUBLISH_SECONDS

    def _count_unfinished(self, kind: str) -> str:
        return str(sum(count for phase, count in self._inventory.phases(kind).items() if phase not in TERMINAL_PHASES))
