"""The client for Cinder (block storage): ports.Cinder over its API v3. Each request names the lowest microversion that
it needs, because a higher one also changes other behaviour. No request uses all_tenants."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from itertools import chain
from sys import getsizeof
from typing import Any

import requests
from openstack.connection import Connection

from cinderbank.errors import Conflict, Forbidden, SourceGone, Unsupported
from cinderbank.facts import (
    FreeQuota,
    ImageId,
    SnapshotFacts,
    SnapshotId,
    UserMessage,
    VolumeEncryption,
    VolumeFacts,
    VolumeId,
    VolumeOffer,
    VolumeTypeFacts,
)
from cinderbank.openstack.http import (
    MAX_ENTRIES,
    Call,
    JsonBody,
    is_uuid,
    list_items,
    oldest_first,
    parse_created,
    protocol_error,
    read,
    require_uuid,
    translate_errors,
    write,
)
from cinderbank.openstack.quota import QuotaReader
from cinderbank.openstack.rate_limit import ProjectLists, SharedList
from cinderbank.openstack.token import Token
from cinderbank.runs.intents import BACKUP_TAG, TEMPORARY

UPLOAD_MICROVERSION = "3.1"
"""The first version that accepts `visibility`. With 3.0 Cinder responds with 400."""

SNAPSHOTS_MICROVERSION = "3.22"
"""The first version that filters by metadata. From 3.66 on `force` is not accepted."""

MESSAGES_MICROVERSION = "3.5"
"""Messages exist since 3.3, their filters since 3.5."""

MAX_METADATA_BYTES = 64 << 20
"""The maximum memory for the metadata of all volumes in one list."""

TRANSFERS_PATH = "/os-volume-transfer"
VOLUME_OWNER_KEY = "os-vol-tenant-attr:tenant_id"
SNAPSHOT_OWNER_KEY = "os-extended-snapshot-attributes:project_id"


class OpenStackCinder:
    """The volumes and snapshots of one project. Threads may share it, as they may share its Connection."""

    def __init__(self, connection: Connection, lists: ProjectLists | None = None) -> None:
        self._cinder = connection.block_storage
        self._session = connection.session
        self._token = Token(connection.session)
        self._lists = lists or ProjectLists()
        self._quota = QuotaReader(connection, self.volume_types)

    # --- reads ---------------------------------------------------------------------------------

    def find_volume(self, volume_id: VolumeId) -> VolumeFacts | None:
        return self._find("volume", volume_id, VOLUME_OWNER_KEY, read_volume)

    def find_snapshot(self, snapshot_id: SnapshotId) -> SnapshotFacts | None:
        return self._find("snapshot", snapshot_id, SNAPSHOT_OWNER_KEY, read_snapshot)

    def find_parent_snapshot(self, volume: VolumeFacts) -> SnapshotFacts | None:
        return None if volume.snapshot_id is None else self.find_snapshot(volume.snapshot_id)

    def find_parent_volume(self, volume_id: VolumeId) -> VolumeFacts | None:
        return self.find_volume(volume_id)

    def volumes_named(self, name: str) -> Sequence[VolumeFacts]:
        found = self._list_volumes({"name": name}, Call("list", f"volumes named {name!r}"))
        return [facts for facts in found if facts.name == name]

    def volumes(self) -> Sequence[VolumeFacts]:
        return self._list_volumes({}, Call("list", "the volumes of the project"))

    def volumes_tagged(self, key: str, value: str) -> Sequence[VolumeFacts]:
        """List the volumes with this metadata entry. Cinder parses the filter as a Python literal. If an administrator
        has removed `metadata` from the allowed filters, Cinder ignores it below 3.31 and refuses it above. So no
        microversion is used, and the result is filtered again."""
        call = Call("list", f"volumes with metadata {key}={value}")

        def list_by_tag(tag: dict[str, str]) -> list[tuple[str, VolumeFacts]]:
            found = self._list_volumes(
                {"metadata": str(tag)}, call, lambda item: tag.items() <= _metadata(item, call).items()
            )
            return [(each.metadata.get(key, ""), each) for each in found]

        return _list_tagged(self._lists.volumes, key, value, list_by_tag)

    @property
    def url(self) -> str:
        with translate_errors(Call("find", "the endpoint of Cinder")):
            return str(self._cinder.get_endpoint() or "")

    def max_microversion(self) -> tuple[int, int]:
        with translate_errors(Call("discover", "the API version of Cinder")):
            endpoint = self._cinder.get_endpoint_data()
        if endpoint is None or not endpoint.max_microversion:
            return 3, 0
        major, minor, *_ = endpoint.max_microversion
        return int(major), int(minor)

    def snapshots_tagged(self, key: str, value: str, *, volume_id: VolumeId | None = None) -> Sequence[SnapshotFacts]:
        call = Call("list", f"snapshots with metadata {key}={value}")
        filters = {"volume_id": volume_id} if volume_id else {}

        def list_by_tag(tag: dict[str, str]) -> list[tuple[str, SnapshotFacts]]:
            found = list_items(
                self._cinder,
                "/snapshots/detail",
                call,
                key="snapshots",
                params={"metadata": str(tag), **filters},
                microversion=SNAPSHOTS_MICROVERSION,
            )
            # Filtered page by page: only a single page is limited in memory.
            return [
                (metadata.get(key, ""), read_snapshot(item, call))
                for item in found
                if tag.items() <= (metadata := _metadata(item, call)).items()
            ]

        if volume_id:  # such a list is of no use to other callers
            return oldest_first([each for _, each in list_by_tag({key: value}) if each.volume_id == volume_id])
        return oldest_first(_list_tagged(self._lists.snapshots, key, value, list_by_tag))

    def snapshots_named(self, name: str) -> Sequence[SnapshotFacts]:
        call = Call("list", f"snapshots named {name!r}")
        found = list_items(self._cinder, "/snapshots/detail", call, key="snapshots", params={"name": name})
        return [read_snapshot(each, call) for each in found if each.get("name") == name]

    def messages(self, resource_id: str, *, since: datetime) -> Sequence[UserMessage]:
        call = Call("list", f"messages of {resource_id}")
        params = {"resource_uuid": resource_id, "sort": "created_at:desc", "limit": "100"}
        body = self._read_if_supported("/messages", call, params, MESSAGES_MICROVERSION)
        if body is None:
            return []
        items = body.get("messages")
        if not isinstance(items, list):
            raise protocol_error(call, "`messages` is not a list")
        found = [read_message(item, call) for item in items[:100]]
        # Old clouds truncate the time to seconds, or ignore the filter.
        earliest = since.replace(microsecond=0)
        matching = [it for it in found if it.resource_id == resource_id and it.created_at >= earliest]
        return sorted(matching, key=lambda message: message.created_at, reverse=True)

    def volume_types(self) -> Sequence[VolumeTypeFacts]:
        call = Call("list", "volume types")
        found = list_items(self._cinder, "/types", call, key="volume_types", params={})
        return sorted((read_volume_type(item, call) for item in found), key=lambda it: it.name)

    def availability_zones(self) -> Sequence[str] | None:
        call = Call("list", "availability zones")
        body = self._read_if_supported("/os-availability-zone", call)
        return None if body is None else read_availability_zones(body, call)

    def quota_left(self) -> FreeQuota | None:
        return self._quota.left()

    def volume_encryption(self, volume_id: VolumeId) -> VolumeEncryption | None:
        """Return the volume's encryption, or None if it has none or is gone. Raises Forbidden if an administrator hides
        it from members (volume_extension:volume_encryption_metadata)."""
        call = Call("read", f"the encryption of volume {volume_id}")
        path = f"/volumes/{require_uuid(volume_id, 'volume')}/encryption"
        try:
            return read_volume_encryption(read(self._cinder, path, call), call)
        except SourceGone:
            return None

    # --- creates -------------------------------------------------------------------------------

    def create_snapshot(
        self, volume_id: VolumeId, *, name: str, description: str, metadata: Mapping[str, str]
    ) -> SnapshotFacts:
        call = Call("snapshot", f"volume {volume_id}", makes=True)
        snapshot = {
            "volume_id": require_uuid(volume_id, "volume"),
            "name": name,
            "description": description,
            "metadata": dict(metadata),
            "force": True,
        }
        response = write(self._cinder, "POST", "/snapshots", call, {"snapshot": snapshot}, SNAPSHOTS_MICROVERSION)
        return parse_created(response, call, lambda body: read_snapshot(body.get("snapshot"), call))

    def create_volume_from_snapshot(
        self,
        snapshot: SnapshotFacts,
        *,
        name: str,
        description: str,
        metadata: Mapping[str, str],
        size_gib: int | None = None,
    ) -> VolumeFacts:
        call = Call("create", f"volume {name!r} from snapshot {snapshot.id}", makes=True)
        return self._create_volume(
            {
                "snapshot_id": require_uuid(snapshot.id, "snapshot"),
                "size": size_gib or snapshot.size_gib,
                "name": name,
                "description": description,
                "metadata": dict(metadata),
            },
            call,
        )

    def clone_volume(
        self, source_id: VolumeId, *, name: str, description: str, size_gib: int, metadata: Mapping[str, str]
    ) -> VolumeFacts:
        volume = {"name": name, "description": description, "size": size_gib, "metadata": dict(metadata)}
        call = Call("clone", f"volume {source_id}", makes=True)
        return self._create_volume({"source_volid": require_uuid(source_id, "volume"), **volume}, call)

    def create_volume(
        self,
        image_id: ImageId | None,
        *,
        name: str,
        description: str,
        size_gib: int,
        volume_type: str | None,
        availability_zone: str | None,
        metadata: Mapping[str, str],
    ) -> VolumeFacts:
        call = Call("create", f"volume {name!r}" + (f" from image {image_id}" if image_id else ""), makes=True)
        fields = {
            "imageRef": None if image_id is None else require_uuid(image_id, "image"),
            "size": size_gib,
            "name": name,
            "description": description,
            "metadata": dict(metadata),
            "volume_type": volume_type,
            "availability_zone": availability_zone,
        }
        volume = {key: value for key, value in fields.items() if value is not None}
        if image_id is not None:
            self._token.freshen()
        return self._create_volume(volume, call)

    def upload_to_image(self, volume_id: VolumeId, *, image_name: str, disk_format: str) -> ImageId:
        """Start copying the volume to a new image. Raises Conflict if the volume is already `uploading`. If the copy
        fails, Cinder deletes the image and creates a message about the volume."""
        resource = f"volume {volume_id} to a {disk_format} image"
        call = Call("upload", resource, makes=True, disk_format=disk_format)
        upload = {
            "image_name": image_name,
            "disk_format": disk_format,
            "container_format": "bare",
            "visibility": "private",
            "protected": False,
            "force": False,
        }
        action = "os-volume_upload_image"
        self._token.freshen()
        response = self._post_action(volume_id, action, upload, call, UPLOAD_MICROVERSION)
        image_id = parse_created(response, call, lambda it: JsonBody(it, call).inner(action).id("image_id"))
        return ImageId(image_id)

    # --- volume transfers ----------------------------------------------------------------------

    def offer_volume(self, volume_id: VolumeId) -> VolumeOffer:
        call = Call("offer", f"volume {volume_id} to another project", makes=True)
        offer = {"volume_id": require_uuid(volume_id, "volume"), "name": f"cinderbank-{volume_id}"}

        def read_offer(content: object) -> VolumeOffer:
            body = JsonBody(content, call).inner("transfer")
            return VolumeOffer(body.id(), body.needed_text("auth_key"))

        return parse_created(write(self._cinder, "POST", TRANSFERS_PATH, call, {"transfer": offer}), call, read_offer)

    def accept_volume(self, offer: VolumeOffer) -> None:
        call = Call("accept", f"volume transfer {offer.id}", makes=True)
        path = f"{TRANSFERS_PATH}/{require_uuid(offer.id, 'volume transfer')}/accept"
        write(self._cinder, "POST", path, call, {"accept": {"auth_key": offer.key}}, quotes_us=True)

    def withdraw_offer(self, volume_id: VolumeId) -> None:
        call = Call("list", f"the volume transfers of volume {volume_id}")
        for item in list_items(self._cinder, TRANSFERS_PATH, call, key="transfers", params={}):
            if (offer := JsonBody(item, call)).id("volume_id") == volume_id:
                self._delete(f"{TRANSFERS_PATH}/{offer.id()}", f"volume transfer {offer.id()}")
                return
        raise Conflict(f"Cinder lists no volume transfer of volume {volume_id}")

    # --- changes and deletes, all idempotent -----------------------------------------------------

    def update_volume(self, volume_id: VolumeId, *, name: str, metadata: Mapping[str, str]) -> None:
        call, volume = Call("update", f"volume {volume_id}"), {"name": name, "metadata": dict(metadata)}
        write(self._cinder, "PUT", f"/volumes/{require_uuid(volume_id, 'volume')}", call, {"volume": volume})

    def set_description(self, volume_id: VolumeId, description: str) -> None:
        call, volume = Call("update", f"volume {volume_id}"), {"description": description}
        write(self._cinder, "PUT", f"/volumes/{require_uuid(volume_id, 'volume')}", call, {"volume": volume})

    def add_metadata(self, volume_id: VolumeId, metadata: Mapping[str, str]) -> None:
        call, path = (
            Call("set metadata of", f"volume {volume_id}"),
            f"/volumes/{require_uuid(volume_id, 'volume')}/metadata",
        )
        write(self._cinder, "POST", path, call, {"metadata": dict(metadata)})

    def extend_volume(self, volume_id: VolumeId, size_gib: int) -> None:
        call = Call("extend", f"volume {volume_id}", bad_request=Conflict)
        self._post_action(volume_id, "os-extend", {"new_size": size_gib}, call)

    def set_bootable(self, volume_id: VolumeId, bootable: bool) -> None:
        call = Call("set bootable of", f"volume {volume_id}")
        self._post_action(volume_id, "os-set_bootable", {"bootable": bootable}, call)

    def delete_image_metadata(self, volume_id: VolumeId, keys: Sequence[str]) -> None:
        """Delete the keys. A 404 can mean a missing key or a missing volume, so the volume is then read."""
        call = Call("delete image metadata of", f"volume {volume_id}")
        for key in keys:
            try:
                self._post_action(volume_id, "os-unset_image_metadata", {"key": key}, call)
            except SourceGone:
                volume = self.find_volume(volume_id)
                if volume is None:
                    raise
                if key in volume.image_metadata:
                    message = f"{call}: Cinder shows the key {key!r}, but does not find it"
                    raise Conflict(message) from None

    def set_image_metadata(self, volume_id: VolumeId, metadata: Mapping[str, str]) -> None:
        call = Call("set image metadata of", f"volume {volume_id}")
        self._post_action(volume_id, "os-set_image_metadata", {"metadata": dict(metadata)}, call)

    def delete_snapshot(self, snapshot_id: SnapshotId) -> None:
        """Request the deletion. On Ceph, a snapshot that has a clone may become `available` again."""
        self._delete(f"/snapshots/{require_uuid(snapshot_id, 'snapshot')}", f"snapshot {snapshot_id}")

    def delete_volume(self, volume_id: VolumeId) -> None:
        """Request the deletion, without `cascade` or `force`."""
        self._delete(f"/volumes/{require_uuid(volume_id, 'volume')}", f"volume {volume_id}")

    # --- shared --------------------------------------------------------------------------------

    def _find[T](self, kind: str, identifier: str, owner_key: str, parse: Callable[[object, Call], T]) -> T | None:
        """Return the volume or snapshot, or None if it is missing or in another project, which an administrator can
        see. A 404 that is not from Cinder itself raises Unavailable."""
        if not is_uuid(identifier):
            return None
        call = Call("read", f"{kind} {identifier}")
        try:
            body = read(self._cinder, f"/{kind}s/{identifier}", call).get(kind)
        except SourceGone:
            return None
        if not isinstance(body, dict):
            raise protocol_error(call, f"`{kind}` is missing")
        return parse(body, call) if self._is_in_project(body, owner_key) else None

    def _read_if_supported(
        self, path: str, call: Call, params: Mapping[str, str] | None = None, microversion: str | None = None
    ) -> Mapping[str, Any] | None:
        """GET a JSON object. Return None if this cloud does not support the request, or does not allow it."""
        try:
            return read(self._cinder, path, call, params=params, microversion=microversion)
        except SourceGone, Unsupported, Forbidden:
            return None

    def _list_volumes(
        self, params: Mapping[str, str], call: Call, matches: Callable[[Any], bool] = lambda item: True
    ) -> list[VolumeFacts]:
        volumes, remaining_bytes = list[VolumeFacts](), MAX_METADATA_BYTES
        for item in list_items(self._cinder, "/volumes/detail", call, key="volumes", params=params):
            if not self._is_in_project(item) or not matches(item):
                continue
            volume = read_volume(item, call)
            volumes.append(volume)
            texts = chain.from_iterable((*volume.metadata.items(), *volume.image_metadata.items()))
            remaining_bytes -= sum(map(getsizeof, texts))
            if remaining_bytes < 0:
                raise protocol_error(call, f"the metadata of all volumes takes more than {MAX_METADATA_BYTES} bytes")
        return oldest_first(volumes)

    def _is_in_project(self, body: Any, owner_key: str = VOLUME_OWNER_KEY) -> bool:
        with translate_errors(Call("read", "the project of these credentials")):
            project = self._session.get_project_id()
        return bool(body.get(owner_key, project) == project)

    def _create_volume(self, volume: Mapping[str, Any], call: Call) -> VolumeFacts:
        response = write(self._cinder, "POST", "/volumes", call, {"volume": volume})
        return parse_created(response, call, lambda body: read_volume(body.get("volume"), call))

    def _post_action(
        self, volume_id: VolumeId, action: str, body: Mapping[str, Any], call: Call, microversion: str | None = None
    ) -> requests.Response:
        path = f"/volumes/{require_uuid(volume_id, 'volume')}/action"
        return write(self._cinder, "POST", path, call, {action: body}, microversion)

    def _delete(self, path: str, resource: str) -> None:
        """Delete the resource if it exists. Raises Conflict if its status, a snapshot or a clone prevents that."""
        call = Call("delete", resource, bad_request=Conflict)
        with suppress(SourceGone):
            write(self._cinder, "DELETE", path, call, expected=(202, 204))


def _metadata(item: object, call: Call) -> dict[str, str]:
    return JsonBody(item, call).texts("metadata")


def _list_tagged[T](
    lists: SharedList[T], key: str, value: str, list_by_tag: Callable[[dict[str, str]], list[tuple[str, T]]]
) -> list[T]:
    """Return the resources with this tag. Backups that wait at the same time share one listing of all temporary
    resources. Restored volumes are not in it, because they remain, and it would grow with every restore."""
    if key != BACKUP_TAG:
        lists = SharedList()
    return lists.get(value, lambda values: list_by_tag({key: value} if len(values) == 1 else TEMPORARY))


def read_volume(content: object, call: Call) -> VolumeFacts:
    body = JsonBody(content, call)
    snapshot_id, source_id = body.optional_id("snapshot_id"), body.text("source_volid")
    return VolumeFacts(
        id=VolumeId(body.id()),
        name=body.text("name"),
        status=body.needed_text("status"),
        size_gib=body.needed_number("size"),
        description=body.text("description"),
        volume_type=body.text("volume_type"),
        availability_zone=body.text("availability_zone"),
        bootable=body.flag("bootable"),
        encrypted=body.flag("encrypted"),
        snapshot_id=SnapshotId(snapshot_id) if snapshot_id else None,
        created_at=body.time("created_at"),
        metadata=body.texts("metadata"),
        image_metadata=body.texts("volume_image_metadata"),
        # An attachment to a host has no server.
        server_ids=tuple(sorted(filter(is_uuid, {each.text("server_id") for each in body.objects("attachments")}))),
        attachment_ids=tuple(sorted(each.text("attachment_id") for each in body.objects("attachments"))),
        updated_at=body.text("updated_at"),
        source_volume_id=VolumeId(source_id) if is_uuid(source_id) else None,
    )


def read_volume_encryption(content: object, call: Call) -> VolumeEncryption | None:
    """Parse the response to GET /v3/{project}/volumes/{id}/encryption. Return None if the volume is not encrypted."""
    body = JsonBody(content, call)
    if not body.text("provider"):
        return None
    return VolumeEncryption(
        provider=body.text("provider"),
        cipher=body.text("cipher"),
        key_size_bits=body.number("key_size") or 0,
        control_location=body.text("control_location"),
        key_id=body.optional_id("encryption_key_id") or "",
    )


def read_snapshot(content: object, call: Call) -> SnapshotFacts:
    body = JsonBody(content, call)
    return SnapshotFacts(
        id=SnapshotId(body.id()),
        name=body.text("name"),
        status=body.needed_text("status"),
        volume_id=VolumeId(body.id("volume_id")),
        size_gib=body.needed_number("size"),
        created_at=body.time("created_at"),
        updated_at=body.text("updated_at"),
    )


def read_volume_type(content: object, call: Call) -> VolumeTypeFacts:
    """Parse one entry of GET /v3/{project}/types. Users may see these extra specs."""
    body = JsonBody(content, call)
    specs = body.texts("extra_specs")
    zones = specs.get("RESKEY:availability_zones", "")
    names = tuple(name for each in zones.split(",") if (name := each.strip()))
    shows_specs = isinstance(content, Mapping) and "extra_specs" in content
    multiattach = specs.get("multiattach") == "<is> True" if shows_specs else None
    return VolumeTypeFacts(body.text("id"), body.needed_text("name"), names or None, multiattach)


def read_availability_zones(content: Mapping[str, Any], call: Call) -> list[str]:
    """Parse GET /v3/{project}/os-availability-zone. Disabled zones are included, because Cinder accepts them."""
    zones = content.get("availabilityZoneInfo")
    if not isinstance(zones, list) or len(zones) > MAX_ENTRIES:
        raise protocol_error(call, f"`availabilityZoneInfo` is not a list of at most {MAX_ENTRIES} entries")
    return sorted(JsonBody(each, call).needed_text("zoneName") for each in zones)


def read_message(content: object, call: Call) -> UserMessage:
    body = JsonBody(content, call)
    return UserMessage(
        event_id=body.needed_text("event_id"),
        text=body.text("user_message"),
        resource_id=body.text("resource_uuid"),
        created_at=body.time("created_at") or datetime.min.replace(tzinfo=UTC),
        request_id=body.text("request_id"),
    )
