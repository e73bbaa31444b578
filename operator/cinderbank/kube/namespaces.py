"""Tracks which of CINDERBANK_NAMESPACES can be served, so that the loss of one does not stop the others.

A deleted namespace loses the operator's RoleBinding, and then returns 403 like one whose permissions are briefly
missing. So its objects are first paused, and their jobs continue. After `GRACE_PERIOD` they release their job slots,
devices and queue positions. Nothing in a cloud or a bank is deleted: if they return, they continue from their status.
"""

import logging
from collections.abc import Callable, Iterator, Sequence
from datetime import datetime, timedelta

from cinderbank.api.kinds import RESOURCES
from cinderbank.errors import CinderbankError, Forbidden, SourceGone
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import kind_path
from cinderbank.ports.clock import Clock

log = logging.getLogger(__name__)

NAMESPACE = "Namespace"
"""The kind of the keys whose work is `ServedNamespaces.check`."""
GRACE_PERIOD = timedelta(minutes=10)
CHECK_SECONDS = 10.0


class ServedNamespaces:
    """Tracks lost (unreadable) namespaces. Thread-safe. Without `names`, the whole cluster is served and none is lost.
    `on_change` gets a namespace that was lost or is back. Before one is back, `on_listed` gets its objects."""

    def __init__(
        self,
        api: KubeApi,
        names: Sequence[str],
        clock: Clock,
        *,
        on_listed: Callable[[Raw], None],
        on_change: Callable[[str], None],
    ) -> None:
        self._api = api
        self._names = tuple(names)
        self._clock = clock
        self._on_listed = on_listed
        self._on_change = on_change
        self._lost_at: dict[str, datetime] = {}

    def is_lost(self, name: str) -> bool:
        return name in self._lost_at

    def served(self) -> dict[str, bool]:
        return {name: not self.is_lost(name) for name in self._names}

    def rest_seconds(self, name: str) -> float | None:
        """Return the remaining grace period of a lost namespace, or None if it is served."""
        lost_at = self._lost_at.get(name)
        return None if lost_at is None else max(0.0, (lost_at + GRACE_PERIOD - self._clock.now()).total_seconds())

    def objects(self, kind: str) -> Iterator[Raw]:
        """List a kind in all namespaces that can be served. Raises Forbidden if there is none, for example before the
        CRDs are installed, and what other failed requests raise."""
        if not self._names:
            yield from self._api.list_all(kind_path(kind, None))
            return
        for name in self._names:
            try:
                if self.is_lost(name):
                    self.check(name)
                if not self.is_lost(name):
                    yield from self._api.list_all(kind_path(kind, name))
            except (Forbidden, SourceGone) as error:
                self._mark_lost(name, error)
        if not any(self.served().values()):
            raise Forbidden(f"none of the namespaces {', '.join(self._names)} can be read")

    def check(self, name: str) -> float | None:
        """Check whether a namespace is lost or back. Return the seconds until the next check, if one is needed."""
        if name not in self._names:
            return None
        paths = [kind_path(each.kind, name) for each in RESOURCES if each.watched]
        try:
            for path in paths:
                next(self._api.list_all(path), None)
            if self.is_lost(name):
                self._resume(name, paths)
        except (Forbidden, SourceGone) as error:
            self._mark_lost(name, error)
            return CHECK_SECONDS
        return None

    def _resume(self, name: str, paths: Sequence[str]) -> None:
        """List all objects of a lost namespace, then serve it again. A policy must first see all its backups."""
        self._lost_at[name] = self._clock.now()
        for path in paths:
            for raw in self._api.list_all(path):
                self._on_listed(raw)
        if self._lost_at.pop(name, None) is not None:
            log.info("namespace %s is served again", name)
            self._on_change(name)

    def _mark_lost(self, name: str, error: CinderbankError) -> None:
        if error.status_code == 410:  # only the list has expired
            raise error
        if not self.is_lost(name):
            self._lost_at[name] = self._clock.now()
            log.warning(
                "namespace %s is not served: %s. Restore the operator's RBAC permissions there (helm upgrade), or"
                " remove it from `namespaces` of the chart",
                name,
                error.message,
            )
            self._on_change(name)
