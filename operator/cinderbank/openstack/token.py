"""Renews the token before a request that starts a long operation in Cinder.

Cinder calls Glance with the token of our request, and only after it has converted or exported the volume. Unless the cloud
sends a service token with it, ours must still be valid then. keystoneauth renews one only in its last two minutes.
"""

import logging
import threading
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from keystoneauth1.session import Session

from cinderbank.errors import CinderbankError
from cinderbank.openstack.http import Call, translate_errors

log = logging.getLogger(__name__)

FRESH_SECONDS = 60.0
"""A login costs Keystone about 0.3 s (bcrypt), so runs that begin together share one."""


class Token:
    """The token of one session. Threads may share it."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._lock = threading.Lock()

    def freshen(self) -> None:
        """Log in again, unless the token is new. Never raises: if the login fails, the old token may still work."""
        auth: Any = self._session.auth
        with self._lock:
            if _is_fresh(auth.auth_ref):
                return
            try:
                with translate_errors(Call("renew", "the token")):
                    # Not `invalidate`, which would leave the other threads without a token if the login fails.
                    auth.auth_ref = auth.get_auth_ref(self._session)
            except CinderbankError as error:
                log.warning("%s; continuing with the old one", error.message)


def _is_fresh(access: Any) -> bool:
    """Return True for a recent token, or none, as the next request logs in. False in doubt or if clocks differ."""
    if access is None:
        return True
    with suppress(KeyError, TypeError, ValueError):
        return bool(abs((datetime.now(UTC) - access.issued).total_seconds()) < FRESH_SECONDS)
    return False
