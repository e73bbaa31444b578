"""Cinder's generic volume groups, for spec.group of a VolumeBackupPolicy."""

from contextlib import suppress

from openstack.connection import Connection

from cinderbank.errors import Conflict, InvalidSpec, SourceGone
from cinderbank.facts import VolumeId
from cinderbank.openstack.http import Call, JsonBody, is_uuid, list_items, protocol_error, read, require_uuid, write

MEMBERS_MICROVERSION = "3.25"
"""The first that lists the volumes of a group."""
SNAPSHOTS_MICROVERSION = "3.29"
"""The first that lists group snapshots in pages."""


class OpenStackGroups:
    def __init__(self, connection: Connection) -> None:
        self._cinder = connection.block_storage

    def members(self, group_id: str) -> tuple[VolumeId, ...]:
        """Returns the volumes of a group, sorted. Raises InvalidSpec (GroupNotFound)."""
        call, path = Call("read", f"group {group_id}"), f"/groups/{require_uuid(group_id, 'group')}"
        try:
            answer = read(self._cinder, path, call, params={"list_volume": "true"}, microversion=MEMBERS_MICROVERSION)
        except SourceGone as error:
            message = f"spec.group.groupID is {group_id}: the project has no such group; name one, or use spec.selector"
            raise InvalidSpec(message, reason="GroupNotFound") from error
        group = answer.get("group")
        found = group.get("volumes") if isinstance(group, dict) else None
        if not isinstance(found, list) or not all(isinstance(each, str) and is_uuid(each) for each in found):
            raise protocol_error(call, "`volumes` is not a list of ids")
        return tuple(sorted(map(VolumeId, found)))

    def snapshots(self) -> dict[str, str]:
        """Returns the names of all group snapshots by their ids."""
        call, path = Call("list", "group snapshots"), "/group_snapshots/detail"
        found = list_items(
            self._cinder, path, call, key="group_snapshots", params={}, microversion=SNAPSHOTS_MICROVERSION
        )
        return {body.id(): body.text("name") for body in (JsonBody(each, call) for each in found)}

    def delete_snapshot(self, snapshot_id: str) -> None:
        """Idempotent and asynchronous. Raises Conflict if it is busy. No volume may depend on one of its members:
        Cinder would forget that member and leave its data on the back end."""
        call = Call("delete", f"group snapshot {snapshot_id}", bad_request=Conflict)
        path = f"/group_snapshots/{require_uuid(snapshot_id, 'group snapshot')}"
        with suppress(SourceGone):
            write(self._cinder, "DELETE", path, call, expected=(202, 204), microversion=SNAPSHOTS_MICROVERSION)
