"""Watches our custom resources, and lists them regularly to find what a watch has missed."""

import asyncio
import contextlib
import logging
import ssl
import threading
import time
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from functools import partial
from typing import Any

import kopf
from kopf._cogs.clients import watching

from cinderbank.api.kinds import RESOURCES
from cinderbank.errors import CinderbankError
from cinderbank.kube.client import find_operator_login
from cinderbank.kube.inventory import ResourceInventory
from cinderbank.kube.kubeconfig import library_default_paths
from cinderbank.kube.objects import Key, Raw, key_of
from cinderbank.model import GROUP, VERSION
from cinderbank.system.tls import without_extension_checks

log = logging.getLogger(__name__)


# kopf serves only as an informer that fills the work queue, and never changes an object. It cannot run our work: it
# releases an object after a failed delete handler, drops errors of event handlers, puts a finalizer on every object for
# its timers and daemons, and sends changes as a merge patch only after the handler has returned.

HEARTBEAT_SECONDS = 1.0
FIRST_LIST_RETRY_SECONDS = 5.0
REFUSED_WATCH_SECONDS = 2.0

OnEvent = Callable[[bool, dict[str, Any]], None]
"""Called with (is_gone, object) on the event loop: must return at once."""


class Informer:
    """Runs the watches in their own thread and event loop. In the main thread, kopf would install signal handlers."""

    def __init__(
        self,
        on_event: OnEvent,
        namespaces: Sequence[str],
        *,
        on_refused: Callable[[str], None] = lambda namespace: None,
        is_lost: Callable[[str], bool] = lambda namespace: False,
    ) -> None:
        """`on_refused` gets a namespace that refuses a watch. That watch starts again when `is_lost` is false."""
        self._on_refused = on_refused
        self._is_lost = is_lost
        self._on_event = on_event
        self._namespaces = tuple(namespaces)
        self._stop = threading.Event()
        self._ready = threading.Event()
        self._heartbeat_at = time.monotonic()
        self._thread = threading.Thread(target=self._run, name="watches", daemon=True)

    def start(self) -> None:
        self._heartbeat_at = time.monotonic()
        self._thread.start()

    def stop(self, seconds: float) -> None:
        self._stop.set()
        if self._thread.is_alive():  # the operator may end before it starts the watches
            self._thread.join(seconds)

    def alive(self) -> bool:
        """Return False if kopf has stopped; the process should then exit and be restarted."""
        return self._thread.is_alive()

    def ready(self) -> bool:
        return self._ready.is_set() and self.alive()

    def lag_seconds(self) -> float:
        """Return how many seconds the event loop is late; near 0 if all is well."""
        return max(0.0, time.monotonic() - self._heartbeat_at - HEARTBEAT_SECONDS)

    def _run(self) -> None:
        try:
            asyncio.run(self._main())
        except Exception:
            log.exception("the watches stopped with an error")

    async def _main(self) -> None:
        heartbeat = asyncio.create_task(self._heartbeat())
        try:
            await self._run_kopf()
        finally:
            heartbeat.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await heartbeat

    async def _run_kopf(self) -> None:
        stream = watching.infinite_watch
        intercepted: Any = partial(intercept_events, partial(self._retry_stream, stream), self._on_event)
        watching.infinite_watch = intercepted
        try:
            await kopf.operator(
                registry=build_registry(),
                settings=build_settings(),
                standalone=True,
                clusterwide=not self._namespaces,
                namespaces=self._namespaces,
                stop_flag=self._stop,
                ready_flag=self._ready,
                # Without an identity, kopf looks up the user's name, and the user of a Pod has none.
                identity="cinderbank",  # type: ignore[arg-type]
            )
        finally:
            watching.infinite_watch = stream

    async def _retry_stream(self, stream: Callable[..., AsyncIterator[Any]], **options: Any) -> AsyncIterator[Any]:
        """Yield from `stream`, restarting it after a 403 or 404 in its namespace. kopf would end all watches."""
        namespace = options["namespace"]
        while True:
            if not self._is_lost(namespace):
                try:
                    async for event in stream(**options):
                        yield event
                except Exception as error:
                    if namespace is None or getattr(error, "status", None) not in (403, 404):
                        raise
                    self._on_refused(namespace)
            await asyncio.sleep(REFUSED_WATCH_SECONDS)

    async def _heartbeat(self) -> None:
        while True:
            self._heartbeat_at = time.monotonic()
            await asyncio.sleep(HEARTBEAT_SECONDS)


async def intercept_events(
    stream: Callable[..., AsyncIterator[Any]], on_event: OnEvent, **options: Any
) -> AsyncIterator[Any]:
    """Pass our kinds' events to `on_event`, and yield the rest. kopf's own dispatch is too slow (docs/adr/0018)."""
    async for event in stream(**options):
        if options["resource"].group != GROUP or not isinstance(event, dict) or event["type"] == "BOOKMARK":
            yield event
        else:
            _deliver(event, on_event)


def _deliver(event: Any, on_event: OnEvent) -> None:
    try:
        on_event(event["type"] == "DELETED", event["object"])
    except Exception:
        log.exception("an event could not be handled")


def build_settings() -> kopf.OperatorSettings:
    """Return kopf's settings. Each line replaces a default that is wrong for us."""
    settings = kopf.OperatorSettings()
    settings.peering.standalone = True  # peering pauses other operators, and is no reliable lock
    settings.posting.enabled = False  # we write Events ourselves, aggregated and with a limited rate
    settings.scanning.disabled = True  # otherwise it watches CRDs and namespaces, for which we have no permissions
    # the defaults are 300 s and nine retries, even for a 403
    settings.networking.request_timeout = 30
    settings.networking.connect_timeout = 5
    settings.networking.error_backoffs = (1, 2, 4)
    settings.watching.server_timeout = 600  # an int: a float becomes timeoutSeconds=600.0
    settings.watching.client_timeout = 660
    settings.watching.connect_timeout = 10
    settings.watching.reconnect_backoff = 1.0
    settings.watching.chunk_size = 500
    settings.execution.max_workers = 2  # only its login uses threads; our handlers are async and return at once
    settings.process.ultimate_exiting_timeout = 15
    return settings


class _ConnectionInfo(kopf.ConnectionInfo):
    def as_ssl_context(self) -> ssl.SSLContext:
        return without_extension_checks(super().as_ssl_context())


def build_registry() -> kopf.OperatorRegistry:
    """Return a registry of our own: kopf's global registry is shared with everything else that imports kopf."""
    registry = kopf.OperatorRegistry()

    @kopf.on.login(id="login", registry=registry)
    def login(settings: kopf.OperatorSettings, **_: Any) -> kopf.ConnectionInfo:
        """Return the credentials. kopf's own login would read the kubeconfig without the limits of user_yaml.py."""
        try:
            log_in = find_operator_login(library_default_paths())
            config: Any = log_in().configuration
        except CinderbankError as error:
            raise kopf.LoginError(error.message) from None
        scheme, _space, token = (config.get_api_key_with_prefix("BearerToken") or "").rpartition(" ")
        return _ConnectionInfo(
            server=config.host,
            ca_path=config.ssl_ca_cert,
            insecure=not config.verify_ssl,
            scheme=scheme or None,
            token=token or None,
            certificate_path=config.cert_file,
            private_key_path=config.key_file,
            trust_env=settings.networking.trust_env,
        )

    async def handle_event(**_: Any) -> None:
        """kopf watches only kinds that have a handler. `intercept_events` takes the events before they get here."""

    for plural in (each.plural for each in RESOURCES if each.watched):
        watch = kopf.on.event(GROUP, VERSION, plural, id=f"seen-{plural}", registry=registry)
        watch(handle_event)
    return registry


class Resync:
    """Lists all objects at an interval, in its own thread. After a long interruption, a watch does not report the
    objects that were deleted meanwhile. They would stay in the inventory, and their transfers would keep running."""

    def __init__(
        self,
        list_kind: Callable[[str], Iterable[Raw]],
        inventory: ResourceInventory,
        *,
        on_seen: Callable[[Raw], None],
        on_missing: Callable[[Key], None],
        interval_seconds: float,
        stop: threading.Event,
        is_lost: Callable[[str], bool] = lambda namespace: False,
    ) -> None:
        """`is_lost` is true for a namespace that `list_kind` leaves out."""
        self._is_lost = is_lost
        self._list_kind = list_kind
        self._inventory = inventory
        self._on_seen = on_seen
        self._on_missing = on_missing
        self._interval_seconds = interval_seconds
        self._stop = stop
        self._listed_at: float | None = None
        self._thread = threading.Thread(target=self._loop, name="resync", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def age_seconds(self) -> float | None:
        return None if self._listed_at is None else time.monotonic() - self._listed_at

    def run_once(self) -> None:
        """List all objects once. Raises what requests to the API server raise."""
        started_at = time.monotonic()
        total = 0
        for kind in (each.kind for each in RESOURCES if each.watched):
            before = self._inventory.keys() | self._inventory.unreported_keys()
            present = set()
            for raw in self._list_kind(kind):
                present.add(key_of(raw))
                self._on_seen(raw)
            total += len(present)
            for key in self._inventory.missing(present, kind, before):
                if not self._is_lost(key.namespace):
                    log.info("%s is gone; the watches missed its deletion", key)
                    self._on_missing(key)
        self._listed_at = time.monotonic()
        log.info("listed %d objects in %.1f s", total, self._listed_at - started_at)

    def first(self) -> bool:
        """Retry the first list until it succeeds: the CRDs may be installed later. Return False if `stop` was set."""
        while not self._stop.is_set():
            try:
                self.run_once()
            except CinderbankError as error:
                log.warning(
                    "the custom resources cannot be listed yet; are the CRDs and the RBAC rules installed? %s",
                    error.message,
                )
                self._stop.wait(FIRST_LIST_RETRY_SECONDS)
            else:
                return True
        return False

    def _loop(self) -> None:
        while not self._stop.wait(self._interval_seconds):
            try:
                self.run_once()
            except CinderbankError as error:
                log.warning("the full list failed: %s", error.message)
            except Exception:
                log.exception("the full list failed")
