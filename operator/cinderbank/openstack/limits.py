"""Reads the limits of a cloud that concern backups, as far as it shows them to a member. Changes nothing."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import timedelta
from typing import Any

from openstack.connection import Connection

from cinderbank.errors import CinderbankError, Permanent
from cinderbank.facts import VolumeTypeFacts
from cinderbank.openstack.http import Call, JsonBody, is_uuid, optional_service, read, sanitize, translate_errors


def newest_microversions(connection: Connection) -> dict[str, tuple[int, ...]]:
    versions = {}
    for name, proxy in (("Cinder", connection.block_storage), ("Nova", optional_service(connection, "compute"))):
        with suppress(CinderbankError), translate_errors(Call("read", f"the versions of {name}")):
            data = proxy.get_endpoint_data()
            if data is not None and data.max_microversion:
                versions[name] = tuple(map(int, data.max_microversion))
    return versions


def roles(connection: Connection) -> list[str]:
    """Return the sorted roles of these credentials in their project; empty if Keystone does not report them."""
    with suppress(KeyError, TypeError):
        return sorted(sanitize(each) for each in _access_info(connection).role_names or ())
    return []


def token_lifetime(connection: Connection) -> timedelta | None:
    """Return how long a new token is valid, or None if Keystone does not report it."""
    access = _access_info(connection)
    with suppress(KeyError, TypeError, ValueError):
        return timedelta(seconds=(access.expires - access.issued).total_seconds())
    return None


def _access_info(connection: Connection) -> Any:
    auth: Any = connection.session.auth
    with translate_errors(Call("read", "the token")):
        return auth.get_access(connection.session)


def disk_formats(connection: Connection) -> list[Any] | None:
    """Return the formats that Glance accepts, or None if it does not report them."""
    call = Call("read", "the schema of images")
    found = _read_optional_value(connection.image, "/schemas/image", call, "properties", "disk_format", "enum")
    return found if isinstance(found, list) else None


def free_image_quota_mib(connection: Connection) -> int | None:
    """Return the project's free quota in Glance, or None if it is unlimited or unknown."""
    call = Call("read", "the image quota of this project")
    found = _read_optional_value(connection.image, "/info/usage", call, "usage", "image_size_total")
    return JsonBody(found or {}, call).left("limit", "usage")


def encrypted_types(connection: Connection, types: Sequence[VolumeTypeFacts]) -> list[str]:
    """Return the names of the types that are known to encrypt. By default only administrators can see this."""
    call = Call("read", "the encryption of a volume type")
    return [
        each.name
        for each in types
        if is_uuid(each.id)
        and _read_optional_value(connection.block_storage, f"/types/{each.id}/encryption", call, "provider")
    ]


def _read_optional_value(proxy: Any, path: str, call: Call, *keys: str) -> object:
    """GET the value under these nested keys. Return None if it is missing, or the request fails permanently."""
    try:
        found: Any = read(proxy, path, call)
    except Permanent:
        return None
    for key in keys:
        found = found.get(key) if isinstance(found, dict) else None
    return found
