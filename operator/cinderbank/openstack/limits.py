"""Reads the limits of a cloud that concern backups, as far as it shows them to a member. Changes nothing."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import timedelta
from typing import Any

from openstack.connection import Connection

from cinderbank.errors import CinderbankError, Permanent
from cinderbank.facts import VolumeTypeFacts
from cinderbank.openstack.http import Body, Call, is_uuid, mapped, optional_service, read, tidy


def newest_microversions(connection: Connection) -> dict[str, tuple[int, ...]]:
    """Those of Cinder and Nova, as far as the cloud has these services and they say it."""
    found = {}
    for name, proxy in (("Cinder", connection.block_storage), ("Nova", optional_service(connection, "compute"))):
        with suppress(CinderbankError), mapped(Call("read", f"the versions of {name}")):
            data = proxy.get_endpoint_data()
            if data is not None and data.max_microversion:
                found[name] = tuple(map(int, data.max_microversion))
    return found


def roles(connection: Connection) -> list[str]:
    """The roles of these credentials in their project, sorted. Empty if Keystone does not say."""
    with suppress(KeyError, TypeError):
        return sorted(tidy(each) for each in _access(connection).role_names or ())
    return []


def token_lifetime(connection: Connection) -> timedelta | None:
    """How long a new token is valid; None if Keystone does not say."""
    access = _access(connection)
    with suppress(KeyError, TypeError, ValueError):
        return timedelta(seconds=(access.expires - access.issued).total_seconds())
    return None


def _access(connection: Connection) -> Any:
    auth: Any = connection.session.auth
    with mapped(Call("read", "the token")):
        return auth.get_access(connection.session)


def disk_formats(connection: Connection) -> list[Any] | None:
    """The formats that Glance accepts; None if it does not say."""
    call = Call("read", "the schema of images")
    found = _shown(connection.image, "/schemas/image", call, "properties", "disk_format", "enum")
    return found if isinstance(found, list) else None


def image_mib_left(connection: Connection) -> int | None:
    """What is left of the project's quota in Glance; None if it is unlimited or unknown."""
    call = Call("read", "the image quota of this project")
    found = _shown(connection.image, "/info/usage", call, "usage", "image_size_total")
    return Body(found or {}, call).left("limit", "usage")


def encrypted_types(connection: Connection, types: Sequence[VolumeTypeFacts]) -> list[str]:
    """The names of those types that are known to encrypt. By default Cinder tells only administrators."""
    call = Call("read", "the encryption of a volume type")
    return [
        each.name
        for each in types
        if is_uuid(each.id) and _shown(connection.block_storage, f"/types/{each.id}/encryption", call, "provider")
    ]


def _shown(proxy: Any, path: str, call: Call, *keys: str) -> object:
    """The value below these keys in the answer. None if it is missing, or the request is not offered or not allowed."""
    try:
        found: Any = read(proxy, path, call)
    except Permanent:
        return None
    for key in keys:
        found = found.get(key) if isinstance(found, dict) else None
    return found
