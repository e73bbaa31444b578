"""The client for Nova (compute): ports.Nova over its API v2.1. Nova is optional, so it is called only when needed."""

from __future__ import annotations

import logging
import re
from collections.abc import Sequence
from contextlib import suppress

from openstack.connection import Connection

from cinderbank.backup.server_metadata import (
    MAX_LIST_ITEMS,
    MAX_SERVER_PORTS,
    MAX_SERVER_VOLUMES,
    AttachedVolume,
    Flavor,
    Port,
    ServerDescription,
    is_first_disk,
)
from cinderbank.errors import CinderbankError, InvalidSpec, OverQuota, SourceGone
from cinderbank.facts import Attachment, ImageId, ServerFacts, VolumeId
from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.http import (
    Call,
    JsonBody,
    endpoint,
    error_for_response,
    is_uuid,
    list_items,
    optional_service,
    parse_created,
    read,
    require_uuid,
    translate_errors,
    write,
)
from cinderbank.openstack.token import Token
from cinderbank.runs.intents import is_temporary

log = logging.getLogger(__name__)

ATTACHED_VOLUMES_KEY = "os-extended-volumes:volumes_attached"

TASK_STATE_KEY = "OS-EXT-STS:task_state"
MICROVERSION = "2.47"
"""The first version in which a server shows the name and the size of its flavor."""


class OpenStackNova:
    """The servers of one project. Threads may share it, as they may share its Connection."""

    def __init__(self, connection: Connection) -> None:
        self._proxy = optional_service(connection, "compute")
        self._glance = connection.image
        self._cinder = OpenStackCinder(connection)
        self._session = connection.session

    def find_server(self, server_id: str) -> ServerFacts | None:
        return self._find(server_id, None)

    def find_own_server(self, server_id: str) -> ServerFacts | None:
        server = self._find(server_id, MICROVERSION)
        with translate_errors(Call("read", "the project of these credentials")):
            project_id = self._session.get_project_id()
        return server if server and server.project_id == project_id and server.status != "DELETED" else None

    def has_root_disk(self, server: ServerFacts) -> bool:
        if not (server.has_image and server.volume_ids):
            return server.has_image
        call = Call("list", f"the volumes of server {server.id}")
        response = read(self._proxy, self._url(f"/servers/{server.id}/os-volume_attachments", call), call)
        attachments = JsonBody(response, call).objects("volumeAttachments")
        first = (VolumeId(each.id("volumeId")) for each in attachments if is_first_disk(each.text("device")))
        return all(volume and not volume.bootable for volume in map(self._cinder.find_volume, first))

    def create_image(self, server_id: str, name: str) -> ImageId:
        call = Call("create", f"an image of server {server_id}", makes=True)
        url = self._url(f"/servers/{require_uuid(server_id, 'server')}/action", call)
        Token(self._session).freshen()  # Nova uploads with it, maybe much later
        body = {"createImage": {"name": name}}
        response = write(self._proxy, "POST", url, call, body, MICROVERSION, expected=(202, 500))
        if response.status_code == 500:
            error = error_for_response(response, call)
            if b"OverLimit" in response.content:  # Nova reports Glance's 413 as an unexpected exception
                raise OverQuota(f"{call}: the Glance quota allows no more images", request_id=error.request_id)
            raise error
        return ImageId(parse_created(response, call, lambda body: JsonBody(body, call).id("image_id")))

    def _find(self, server_id: str, microversion: str | None) -> ServerFacts | None:
        if not is_uuid(server_id):
            return None
        call = Call("read", f"server {server_id}")
        try:
            response = read(self._proxy, self._url(f"/servers/{server_id}", call), call, microversion=microversion)
        except SourceGone:
            return None
        return _parse_server(JsonBody(response, call).inner("server"))

    def servers(self) -> Sequence[ServerFacts]:
        call = Call("list", "the servers of the project")
        found = list_items(self._proxy, self._url("/servers/detail", call), call, key="servers", params={})
        return sorted((_parse_server(JsonBody(each, call)) for each in found), key=lambda each: (each.name, each.id))

    def attachment(self, server_id: str, volume_id: VolumeId, set_id: str) -> Attachment | None:
        server = self.find_server(server_id)
        return None if server is None else self.describe(server, set_id).attachment_of(volume_id)

    def describe(self, server: ServerFacts, set_id: str) -> ServerDescription:
        """Return the server's current description. The temporary volumes that we attach to a cluster node are marked as
        excluded. If Nova fails, return only its id, name and volumes, because that must not stop a backup. Raises
        InvalidSpec if the server has more than `MAX_SERVER_VOLUMES`."""
        if len(server.volume_ids) > MAX_SERVER_VOLUMES:
            raise InvalidSpec(
                f"server {server.id} has more than {MAX_SERVER_VOLUMES} volumes; select them as volumes instead"
            )
        try:
            details, knows_root = self._read_details(server, set_id)
        except (CinderbankError, ValueError) as error:
            log.warning("%s; its volumes are backed up without its flavor, networks and devices", error)
            volumes = tuple(AttachedVolume(volume_id=each) for each in server.volume_ids)
            details, knows_root = (
                ServerDescription(id=server.id, name=server.name, set_id=set_id, volumes=volumes),
                False,
            )
        in_cinder = []
        with suppress(CinderbankError):  # in doubt a volume is backed up
            for each in details.volumes:
                if volume := self._cinder.find_volume(VolumeId(each.volume_id)):
                    in_cinder.append(volume)
        if not knows_root:
            details = details.with_boot_volume({each.id for each in in_cinder if not each.bootable})
        return details.excluding({each.id for each in in_cinder if is_temporary(each)})

    def _read_details(self, facts: ServerFacts, set_id: str) -> tuple[ServerDescription, bool]:
        """Return the server's full description, and whether Nova reported the root device."""
        call = Call("describe", f"server {facts.id}")

        def get(path: str) -> JsonBody:
            url = self._url(f"/servers/{facts.id}{path}", call)
            return JsonBody(read(self._proxy, url, call, microversion=MICROVERSION), call)

        server = get("").inner("server")
        attachments = get("/os-volume_attachments").objects("volumeAttachments")
        port_ids = {}
        with suppress(CinderbankError):  # Nova requests these from Neutron
            port_ids = {
                it.text("mac_addr"): it.id("port_id") for it in get("/os-interface").objects("interfaceAttachments")
            }
        flavor = server.inner("flavor")
        root = server.text("OS-EXT-SRV-ATTR:root_device_name")
        has_image = "image" in server.names() and not (root and any(it.text("device") == root for it in attachments))
        groups = sorted({each.text("name") for each in server.objects("security_groups")})
        details = ServerDescription(
            id=facts.id,
            name=server.text("name"),
            set_id=set_id,
            volumes=_parse_attachments(attachments, root, has_image=has_image),
            flavor=Flavor(
                name=flavor.text("original_name"),
                vcpus=flavor.needed_number("vcpus"),
                ram_mib=flavor.needed_number("ram"),
            ),
            image=self._image_name(server.inner("image").id()) if has_image else None,
            availability_zone=facts.availability_zone or None,
            key_name=server.text("key_name") or None,
            security_groups=tuple(groups[:MAX_LIST_ITEMS]),
            ports=_parse_ports(server.inner("addresses"), port_ids),
        )
        return details, bool(root)

    def _image_name(self, image_id: str) -> str:
        """Return the image's name, which another site may know too, or its id if it has none or cannot be read."""
        call = Call("read", f"image {image_id}")
        with suppress(CinderbankError):
            return JsonBody(read(self._glance, f"/images/{image_id}", call), call).text("name") or image_id
        return image_id

    def _url(self, path: str, call: Call) -> str:
        root = endpoint(self._proxy, call)
        if root is None:
            raise InvalidSpec(
                f"{call}: the catalog of this cloud has no compute service (Nova) for these credentials; have it"
                " added, or set compute_endpoint_override in clouds.yaml",
                reason="ComputeNotFound",
            )
        return root + path


def _parse_attachments(attachments: list[JsonBody], root_device: str, *, has_image: bool) -> tuple[AttachedVolume, ...]:
    """Return the volumes, root disk first. Nova shows no boot index, and the root device only to administrators.
    Without `root_device`, the first disk counts as the root."""

    def position(attachment: JsonBody) -> tuple[bool, bool, int, str]:
        device = attachment.text("device")
        letters = re.sub("^/dev/(xv|[vsh])d", "", device)
        return not device, device != root_device, len(letters), letters

    return tuple(
        AttachedVolume(volume_id=each.id("volumeId"), device=each.text("device"), boot=number == 0 and not has_image)
        for number, each in enumerate(sorted(attachments, key=position)[:MAX_SERVER_VOLUMES])
    )


def _parse_ports(addresses: JsonBody, ids_by_mac: dict[str, str]) -> tuple[Port, ...]:
    """Group the IP addresses, which Nova lists by network, into one port for each MAC address."""
    ports: dict[tuple[str, str], list[str]] = {}
    for network in addresses.names():
        for each in addresses.objects(network):
            ports.setdefault((network, each.text("OS-EXT-IPS-MAC:mac_addr")), []).append(each.text("addr"))
    return tuple(
        Port(id=ids_by_mac.get(mac), network=network, mac_address=mac, addresses=tuple(ips[:MAX_LIST_ITEMS]))
        for (network, mac), ips in list(ports.items())[:MAX_SERVER_PORTS]
    )


def _parse_server(server: JsonBody) -> ServerFacts:
    return ServerFacts(
        id=server.id(),
        name=server.text("name"),
        project_id=server.needed_text("tenant_id"),
        status=server.needed_text("status"),
        availability_zone=server.text("OS-EXT-AZ:availability_zone"),
        volume_ids=tuple(VolumeId(each.id()) for each in server.objects(ATTACHED_VOLUMES_KEY)),
        metadata=server.texts("metadata"),
        has_image="image" in server.names(),
        task_state=server.text(TASK_STATE_KEY) if server.text("OS-EXT-STS:vm_state") else None,
        disk_gib=(server.inner("flavor").number("disk") or 0) if "flavor" in server.names() else 0,
        created_at=server.time("created"),
    )
