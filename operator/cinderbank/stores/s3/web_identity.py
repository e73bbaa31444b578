"""Exchanges a token in a file for temporary S3 keys (AssumeRoleWithWebIdentity), and renews them before they expire.

minio's provider makes the request and reads the response. It is sent through our pool, only to the named endpoint, and
with the token in the body: proxies write URLs into their logs. No message has the token, or a text of the server.
"""

import logging
import re
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import UTC
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import ParseError

import urllib3
from minio.credentials.providers import WebIdentityProvider

from cinderbank.errors import AuthRefused, CinderbankError, InvalidSpec
from cinderbank.stores.s3.errors import S3Problem, problem_of_exception, problem_of_response
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location, create_pool
from cinderbank.text.patterns import ENDPOINT_PATTERN, ROLE_PATTERN
from cinderbank.text.text_files import read_text

log = logging.getLogger(__name__)

SESSION_SECONDS = 3600
"""The longest session that every role of AWS allows."""
RETRY_SECONDS = 30.0
"""The least time between two renewals of keys that still work."""
MAX_READ_BYTES = 64 << 10
"""For a token file, and for a response of the STS."""
_TRANSIENT_CODES = ("IDPCommunicationError",)


@dataclass(frozen=True, slots=True)
class WebIdentity:
    """A role, and how to assume it. It holds no secret."""

    role_arn: str
    token_file: str
    """Read for each exchange, as the token is renewed, too."""
    sts_endpoint: str
    session_name: str = "cinderbank"
    """Appears in the audit log of the store."""
    trusts_as_store: bool = False
    """Whether the store's TLS settings also apply to the STS. Never set it if the store is chosen by somebody who does
    not own the token."""

    def __post_init__(self) -> None:
        """Raise InvalidSpec for an invalid field, without its value, which may be a misplaced secret."""
        if not re.fullmatch(ROLE_PATTERN, self.role_arn):
            raise InvalidSpec("web identity: the role must be an ARN, such as arn:aws:iam::123456789012:role/backups")
        if not re.fullmatch(ENDPOINT_PATTERN, self.sts_endpoint):
            raise InvalidSpec("web identity: the STS endpoint must be a URL, such as https://sts.amazonaws.com")

    @property
    def source(self) -> str:
        return f"role {self.role_arn}"


class AssumedKeys:
    """A `KeyProvider` for a role. Keys are renewed at half their lifetime, and used to its end if that fails."""

    def __init__(self, identity: WebIdentity, store: S3Location, clock: Callable[[], float] = time.time) -> None:
        """Sends no request. Raises InvalidSpec as `create_pool` does."""
        self._identity = identity
        self._clock = clock
        sts = S3Location(identity.sts_endpoint, "")
        if identity.trusts_as_store:
            sts = replace(sts, ca_file=store.ca_file, insecure_skip_tls_verify=store.insecure_skip_tls_verify)
        self._pool = create_pool(sts)
        self._lock = threading.Lock()
        self._keys: S3Credentials | None = None
        self._accepted_keys: S3Credentials | None = None
        self._renews_at = self._expires_at = 0.0

    def current(self) -> S3Credentials:
        keys = self._unexpired_keys()
        if keys is None:
            with self._lock:
                return self._unexpired_keys() or self._exchange_token()
        # One thread renews; the others go on with the keys that they have.
        if self._clock() >= self._renews_at and self._lock.acquire(blocking=False):
            try:
                self._renews_at = self._clock() + RETRY_SECONDS
                return self._exchange_token()
            except (S3Problem, CinderbankError) as error:
                reason = error.text if isinstance(error, S3Problem) else error.message
                log.warning("the credentials of %s are not renewed yet: %s", self._identity.source, reason)
            finally:
                self._lock.release()
        return keys

    def _unexpired_keys(self) -> S3Credentials | None:
        return self._keys if self._clock() < self._expires_at else None

    def worked(self, keys: S3Credentials) -> None:
        if keys is self._keys:
            self._accepted_keys = keys

    def renew(self, refused: S3Credentials, *, is_certain: bool) -> bool:
        with self._lock:
            # If the store has never accepted them, it will not accept the next ones of the same STS.
            if is_certain and refused is self._keys and refused is self._accepted_keys:
                self._keys = None
            return self._unexpired_keys() is not refused

    def close(self) -> None:
        self._pool.clear()

    def _exchange_token(self) -> S3Credentials:
        identity, token = self._identity, self._read_token()
        # Use a new provider each time, because a provider caches its keys until 10 seconds before they expire.
        provider = WebIdentityProvider(
            jwt_provider_func=lambda: {"access_token": token},
            sts_endpoint=identity.sts_endpoint,
            duration_seconds=SESSION_SECONDS,
            role_arn=identity.role_arn,
            role_session_name=identity.session_name,
            http_client=_FormPostClient(self._pool, identity),
        )
        try:
            found = provider.retrieve()
            keys = S3Credentials(found.access_key, found.secret_key, found.session_token, identity.source)
        except ValueError, ParseError, InvalidSpec:
            raise S3Problem.retryable(f"the response of the STS {identity.sts_endpoint} has no credentials") from None
        now = self._clock()
        lifetime = found.expiration.replace(tzinfo=UTC).timestamp() - now if found.expiration else SESSION_SECONDS
        # With a wrong clock here, new keys may look expired. The store decides that.
        lifetime = min(max(lifetime, 2 * RETRY_SECONDS), SESSION_SECONDS)
        self._keys, self._renews_at, self._expires_at = keys, now + lifetime / 2, now + lifetime
        return keys

    def _read_token(self) -> str:
        path = self._identity.token_file
        try:
            token = read_text(Path(path), MAX_READ_BYTES).strip()
        except OSError as error:
            reason = f"cannot be read: {error.strerror}"
        except InvalidSpec as error:
            reason = f"is not a short text: {error.message.removeprefix(path).lstrip(': ')}"
        else:
            if token and not re.search(r"\s", token):
                return token
            reason = "must have one token, and nothing else"
        raise _credentials_error(f"the token file {path} for {self._identity.source} {reason}")


class _FormPostClient(urllib3.PoolManager):
    """Sends the query of minio's provider as a form body. Raises S3Problem or AuthRefused for an error response."""

    def __init__(self, pool: urllib3.PoolManager, identity: WebIdentity) -> None:
        super().__init__()
        self._pool = pool
        self._identity = identity

    def urlopen(self, method: str, url: str, redirect: bool = True, **kw: Any) -> urllib3.BaseHTTPResponse:  # type: ignore[override]
        endpoint, _, form = url.partition("?")
        sts, headers = f"the STS {endpoint}", {"Content-Type": "application/x-www-form-urlencoded"}
        try:
            with self._pool.urlopen(
                method, endpoint, body=form, headers=headers, redirect=False, preload_content=False
            ) as response:
                status, body = response.status, response.read(MAX_READ_BYTES)
        except (urllib3.exceptions.HTTPError, OSError) as error:
            problem = problem_of_exception(error)
            assert problem is not None
            problem.text = f"{sts}: {problem.text.partition('; name a Secret')[0]}"  # caSecretRef is for the store
            raise problem from None
        if status == 200:
            return urllib3.HTTPResponse(body, status=status)
        problem = problem_of_response(status, body)
        detail = f"{problem.code}, HTTP {status}" if problem.code else f"HTTP {status}"
        if problem.try_again or problem.code in _TRANSIENT_CODES:
            raise S3Problem.retryable(f"{sts} returned no credentials ({detail})")
        raise _credentials_error(
            f"{sts} refused {self._identity.source} ({detail}); the role must exist, and trust the issuer, the audience"
            f" and the subject of the token in {self._identity.token_file}"
        )


def _credentials_error(message: str) -> AuthRefused:
    return AuthRefused(message, reason="BankCredentialsRefused")
