"""Watches VolumeStandbys. kopf is not used: a narrow Role may lack this kind, and a 403 would end all its watches."""

import logging
from collections.abc import Callable

from cinderbank.errors import CinderbankError
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import VOLUME_STANDBY, Raw
from cinderbank.kube.optional_watch import OptionalWatch
from cinderbank.kube.paths import kind_path

log = logging.getLogger(__name__)


class StandbyWatch(OptionalWatch):
    """Watches one namespace, or all if it is None."""

    def __init__(
        self, api: KubeApi, namespace: str | None, on_event: Callable[[bool, Raw], None], is_lost: Callable[[str], bool]
    ) -> None:
        """`is_lost` is true for a namespace that is not served at all, which has its own warning."""
        super().__init__(api, kind_path(VOLUME_STANDBY, namespace), on_event)
        self._namespace, self._is_lost = namespace, is_lost

    def _on_refused(self, error: CinderbankError) -> None:
        if not self._is_lost(self._namespace or ""):
            self._is_refused = True
            log.warning("VolumeStandbys are not served until their CRD and RBAC rules are applied: %s", error.message)
