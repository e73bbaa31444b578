"""Keeps the credentials of a connection to the Kubernetes API current, as kubectl does: they are loaded again when they
expire, and after a 401. For a kubeconfig with a credential plugin, that runs the plugin."""

import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime

import urllib3
from kubernetes.client import ApiClient

from cinderbank.errors import InvalidSpec, KubeAuthRefused
from cinderbank.kube.kubeconfig import KubeLogin
from cinderbank.system.tls import install_tls

RENEWAL_PAUSE_SECONDS = 10.0
"""The pause after a renewal that did not help. Otherwise each request would start the plugin, which may open a browser."""


class KubeSession:
    """Thread-safe: threads that need new credentials at the same time share one renewal. `log_in` raises InvalidSpec."""

    def __init__(self, log_in: Callable[[], KubeLogin], pool_size: int = 16) -> None:
        self._log_in = log_in
        self._pool_size = pool_size
        self._lock = threading.Lock()
        self._paused_until = 0.0
        self._use(log_in())

    def send[T](self, request: Callable[[ApiClient], T]) -> T:
        """Call `request` with current credentials, and once more with new ones if it raises KubeAuthRefused. That is
        safe for every request, because the API server authenticates before it acts."""
        client = self.client
        if self._expires_at is not None and self._expires_at <= datetime.now(UTC):
            client = self._renew(client)
        try:
            return request(client)
        except KubeAuthRefused:
            renewed = self._renew(client)
            if renewed is client:
                raise
        try:
            return request(renewed)
        except KubeAuthRefused:
            self._pause()
            raise

    def _renew(self, outdated: ApiClient) -> ApiClient:
        """Return a client with new credentials, or `outdated` if there are none."""
        with self._lock:
            if self.client is not outdated or time.monotonic() < self._paused_until:
                return self.client
            try:
                login = self._log_in()
            except InvalidSpec as error:
                login = KubeLogin(outdated.configuration, error.message, has_credentials=False)
            if not login.has_credentials:
                # A request without credentials would get 403, as if a permission were missing.
                self.identity = login.identity
                self._pause()
                return outdated
            self._use(login)
            outdated.close()  # type: ignore[no-untyped-call]  # its open responses, such as watches, continue
            return self.client

    def _use(self, login: KubeLogin) -> None:
        configuration = login.configuration
        configuration.connection_pool_maxsize = self._pool_size
        # the work queue retries; three retries of the client itself would hide an outage and block the thread
        configuration.retries = urllib3.Retry(total=1, redirect=0)
        # A connection keeps the certificate of its handshake, so new credentials need a new pool.
        client = ApiClient(configuration)
        install_tls(client.rest_client.pool_manager)
        self.client = client
        self.identity = login.identity
        # If new credentials seem expired already, our clock is ahead. Then only a 401 shows their end.
        is_plausible = login.expires_at is not None and login.expires_at > datetime.now(UTC)
        self._expires_at = login.expires_at if is_plausible else None

    def _pause(self) -> None:
        self._paused_until = time.monotonic() + RENEWAL_PAUSE_SECONDS
