"""The client for Barbican, the OpenStack key manager: ports.KeyManager over its API v1. The service is optional, so it
is called only when needed. Its error messages are never repeated, because they may quote a request with a secret."""

import base64
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

from openstack.connection import Connection

from cinderbank.errors import Forbidden, InvalidSpec, SourceGone, Unsupported
from cinderbank.openstack.http import (
    Call,
    JsonBody,
    endpoint,
    is_uuid,
    optional_service,
    parse_created,
    protocol_error,
    read,
    read_bytes,
    write,
)
from cinderbank.ports.cloud import MAX_PAYLOAD_BYTES, KeyManagerSecret

SERVICE = "key-manager"
READABLE_TYPES = frozenset({"symmetric", "passphrase", "opaque"})
"""Types of secrets that are plain bytes. Cinder's keys are symmetric."""

MAX_MARKED_SECRETS = 100


class OpenStackKeyManager:
    """The secrets of one project. Threads may share it, as they may share its Connection."""

    def __init__(self, connection: Connection) -> None:
        self._proxy = optional_service(connection, SERVICE)

    def read_secret(self, secret_id: str) -> KeyManagerSecret:
        call = Call("read", f"secret {secret_id}")
        if not is_uuid(secret_id):
            raise _secret_not_found_error(call)
        path = self._url(f"/secrets/{secret_id}", call)
        with _explain_errors(call):
            metadata = JsonBody(read(self._proxy, path, call), call)
            kind = metadata.text("secret_type")
            if kind not in READABLE_TYPES:
                raise Unsupported(
                    f"{call}: it has the type {kind[:60]!r}, so it is not the key of a volume",
                    reason="EncryptionKeyUnsupported",
                )
            payload = read_bytes(self._proxy, f"{path}/payload", call, limit=MAX_PAYLOAD_BYTES)
        if not payload:
            raise protocol_error(call, "its payload is empty")
        algorithm, bits = metadata.text("algorithm"), metadata.number("bit_length")
        return KeyManagerSecret(payload, kind, algorithm, bits or 0)

    def marked_secrets(self, mark: str) -> Sequence[str]:
        """Return the ids of the secrets whose field `mode` is `mark`. Barbican stores that field and does not use it.
        castellan 5.8, with which Cinder copies a key, copies only name, algorithm and bit length."""
        call = Call("list", f"secrets marked {mark}")
        params = {"mode": mark, "limit": f"{MAX_MARKED_SECRETS}", "sort": "created:asc"}
        with _explain_errors(call):
            found = read(self._proxy, self._url("/secrets", call), call, params=params)
        items = found.get("secrets", [])
        if not isinstance(items, list):
            raise protocol_error(call, "`secrets` is not a list")
        bodies = [JsonBody(item, call) for item in items[:MAX_MARKED_SECRETS]]
        return [_secret_id(body, call) for body in bodies if body.text("mode") == mark]

    def create_secret(self, mark: str, secret: KeyManagerSecret) -> str:
        """Store the secret and return its id. Like Cinder's keys it has no name, as Cinder's copy would keep one."""
        call = Call("create", "the secret of a volume's key", makes=True, bad_request=InvalidSpec)
        json = {
            "secret_type": secret.secret_type,
            "algorithm": secret.algorithm or None,
            "bit_length": secret.bit_length or None,
            "mode": mark,
            "payload": base64.b64encode(secret.payload).decode("ascii"),
            "payload_content_type": "application/octet-stream",
            "payload_content_encoding": "base64",
        }
        json = {key: value for key, value in json.items() if value is not None}
        url = self._url("/secrets", call)
        with _explain_errors(call):
            response = write(self._proxy, "POST", url, call, expected=(201,), json=json, quotes_us=True)
        return parse_created(response, call, lambda body: _secret_id(JsonBody(body, call), call))

    def delete_secret(self, secret_id: str) -> None:
        call = Call("delete", f"secret {secret_id}")
        if not is_uuid(secret_id):
            return
        with suppress(SourceGone), _explain_errors(call):
            write(self._proxy, "DELETE", self._url(f"/secrets/{secret_id}", call), call, expected=(204,))

    def _url(self, path: str, call: Call) -> str:
        """Return the URL of `path`. Barbican's URL in the service catalog may or may not end in the version."""
        root = endpoint(self._proxy, call)
        if root is None:
            raise InvalidSpec(
                f"{call}: the catalog of this cloud has no {SERVICE} service (Barbican) for these credentials; the"
                " operator continues once it has one",
                reason="KeyManagerNotFound",
            )
        return f"{root if root.endswith('/v1') else f'{root}/v1'}{path}"


def _secret_id(body: JsonBody, call: Call) -> str:
    """Return the id at the end of the URL `secret_ref`, which itself is never requested."""
    secret_id = body.needed_text("secret_ref").rstrip("/").rsplit("/", 1)[-1]
    if not is_uuid(secret_id):
        raise protocol_error(call, "`secret_ref` does not end in a UUID")
    return secret_id


@contextmanager
def _explain_errors(call: Call) -> Iterator[None]:
    """Give Forbidden and SourceGone their own reasons, as the key manager has its own permissions and objects."""
    try:
        yield
    except Forbidden as error:
        raise Forbidden(
            f"{error.message}. The credentials need permission to read, create and delete secrets in the key manager:"
            " the role member, or creator in an older Barbican. An existing application credential does not get new"
            " roles, so create a new one afterwards",
            reason="EncryptionKeyForbidden",
            status_code=error.status_code,
            request_id=error.request_id,
        ) from error
    except SourceGone as error:
        raise _secret_not_found_error(call) from error


def _secret_not_found_error(call: Call) -> SourceGone:
    return SourceGone(f"{call}: the key manager has no such secret in this project", reason="EncryptionKeyNotFound")
