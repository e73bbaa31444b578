"""Reads the limits of a cloud that concern backups, as far as it shows them to a member. Changes nothing."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from openstack.connection import Connection

from cinderbank.errors import Permanent
from cinderbank.facts import VolumeTypeFacts
from cinderbank.openstack.calls import Body, Call, is_uuid, read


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
