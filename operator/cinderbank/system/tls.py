"""Verifies certificates as kubectl, curl and the AWS CLI do: the chain, the validity period and the host name.

Python also demands the extensions of RFC 5280 (VERIFY_X509_STRICT). Many private CAs lack `keyUsage` or a key
identifier, and nobody can replace the CA of a managed cluster.
"""

import ssl

from urllib3 import HTTPSConnectionPool, PoolManager
from urllib3.connection import HTTPSConnection
from urllib3.util import create_urllib3_context, resolve_cert_reqs


def without_extension_checks(context: ssl.SSLContext) -> ssl.SSLContext:
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def new_context(verify_mode: ssl.VerifyMode = ssl.CERT_REQUIRED) -> ssl.SSLContext:
    """Return a context for urllib3 that trusts no CA yet."""
    return without_extension_checks(create_urllib3_context(cert_reqs=verify_mode))


class TlsConnection(HTTPSConnection):
    """Without a context from its pool, it makes one for each handshake, and so sees a CA file that was replaced."""

    def connect(self) -> None:
        of_pool = self.ssl_context
        self.ssl_context = of_pool or self._new_context()
        try:
            super().connect()
        finally:
            self.ssl_context = of_pool

    def _new_context(self) -> ssl.SSLContext:
        context = new_context(resolve_cert_reqs(self.cert_reqs))
        has_own_cas = self.ca_certs or self.ca_cert_dir or self.ca_cert_data
        if not has_own_cas:
            context.load_default_certs()
        return context


class _TlsPool(HTTPSConnectionPool):
    ConnectionCls = TlsConnection


def install_tls[Pools: PoolManager](pools: Pools) -> Pools:
    """Make the new connections of the pool manager verify certificates in this way. Return the manager."""
    # A SOCKS proxy has pools of its own. Without them, connections would bypass it.
    if pools.pool_classes_by_scheme["https"] is HTTPSConnectionPool:
        pools.pool_classes_by_scheme = {**pools.pool_classes_by_scheme, "https": _TlsPool}
    return pools
