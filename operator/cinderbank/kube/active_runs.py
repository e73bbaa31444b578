"""Writes into a ConfigMap how many backups and restores are not finished.

An admission policy of the chart reads it, to warn whoever uninstalls the operator. Such a policy cannot look at the
objects of other namespaces itself.
"""

from __future__ import annotations

import logging
from collections.abc import Callable

from cinderbank.errors import Forbidden, SourceGone
from cinderbank.kube.client import KubeApi
from cinderbank.kube.inventory import Inventory
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE
from cinderbank.kube.paths import namespace_path
from cinderbank.runs.state import TERMINAL_PHASES

log = logging.getLogger(__name__)

NAME = "cinderbank-running"
COUNT_SECONDS = 5.0
REFUSED_SECONDS = 600.0


class RunningWork:
    """Keeps the ConfigMap in the operator's namespace up to date. Not thread-safe."""

    def __init__(
        self, api: KubeApi, namespace: str, inventory: Inventory, count_swaps: Callable[[], int] = lambda: 0
    ) -> None:
        """`count_swaps` counts the rollbacks: the restores that are replacing their PVC."""
        self._count_swaps = count_swaps
        self._api = api
        self._path = f"{namespace_path(namespace)}/configmaps/{NAME}"
        self._inventory = inventory
        self._written: dict[str, str] | None = None

    def publish(self) -> float:
        """Write the counts if they have changed, and return the seconds until the next call. Ignore a missing ConfigMap
        or permission, but raise other API errors."""
        data = {"backups": self._count(VOLUME_BACKUP), "restores": self._count(VOLUME_RESTORE)}
        data["swaps"] = str(self._count_swaps())
        if data != self._written:
            self._written = None  # a request that fails may have had its effect
            try:
                self._api.merge_patch(self._path, {"data": data})
            except (SourceGone, Forbidden) as error:
                log.debug("uninstalling will not warn about running backups and restores: %s", error.message)
                return REFUSED_SECONDS
            self._written = data
        return COUNT_SECONDS

    def _count(self, kind: str) -> str:
        return str(sum(count for phase, count in self._inventory.phases(kind).items() if phase not in TERMINAL_PHASES))
