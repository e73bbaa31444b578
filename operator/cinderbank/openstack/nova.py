"""The client for Nova (compute): ports.Nova over its API v2.1. Nova is optional, so it is called only when needed."""

import logging
import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any

from openstack.connection import Connection

from cinderbank.backup.server_metadata import (
    MAX_LIST_ITEMS,
    MAX_SERVER_PORTS,
    MAX_SERVER_VOLUMES,
    AttachedVolume,
    Flavor,
    Port,
    ServerDescription,
    ServerGroup,
    is_first_disk,
)
from cinderbank.errors import CinderbankError, InvalidSpec, OverQuota, SourceGone, Unavailable, Unsupported
from cinderbank.facts import Attachment, ImageId, ServerFacts, ServerList, VolumeId
from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.http import (
    Call,
    JsonBody,
    endpoint,
    error_for_response,
    is_uuid,
    list_items,
    list_pages,
    optional_service,
    parse_created,
    protocol_error,
    read,
    require_uuid,
    translate_errors,
    write,
)
from cinderbank.openstack.neutron import OpenStackNeutron
from cinderbank.openstack.port_description import describe_ports
from cinderbank.openstack.token import Token
from cinderbank.runs.intents import is_temporary

log = logging.getLogger(__name__)

ATTACHED_VOLUMES_KEY = "os-extended-volumes:volumes_attached"

TASK_STATE_KEY = "OS-EXT-STS:task_state"
MICROVERSION = "2.47"
"""The first version in which a server shows the name and the size of its flavor."""
_DOWN_CELL_MICROVERSION = "2.69"
"""The first version that shows the servers of a cell that is down. Earlier ones omit them, or fail with 500."""
_STATUSES_THAT_HIDE_POWER = frozenset({"RESIZE", "VERIFY_RESIZE", "REVERT_RESIZE", "REBUILD", "MIGRATING", "ERROR"})
_STATUS_BY_POWER_STATE = {3: "PAUSED", 4: "SHUTOFF", 7: "SUSPENDED"}


class OpenStackNova:
    """The servers of one project. Threads may share it, as they may share its Connection."""

    def __init__(self, connection: Connection) -> None:
        self._proxy = optional_service(connection, "compute")
        self._glance = connection.image
        self._cinder = OpenStackCinder(connection)
        self._neutron = OpenStackNeutron(connection)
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

    def create_image(self, server_id: str, name: str, properties: Mapping[str, str] | None = None) -> ImageId:
        call = Call("create", f"an image of server {server_id}", makes=True)
        url = self._url(f"/servers/{require_uuid(server_id, 'server')}/action", call)
        Token(self._session).freshen()  # Nova uploads with it, maybe much later
        body: dict[str, Any] = {"createImage": {"name": name}}
        if properties:
            body["createImage"]["metadata"] = dict(properties)
        response = write(self._proxy, "POST", url, call, body, MICROVERSION, expected=(202, 500))
        if response.status_code == 500:
            error = error_for_response(response, call)
            if b"OverLimit" in response.content:  # Nova reports Glance's 413 as an unexpected exception
                raise OverQuota(f"{call}: the Glance quota allows no more images", request_id=error.request_id)
            raise error
        return ImageId(parse_created(response, call, lambda body: JsonBody(body, call).id("image_id")))

    def _find(self, server_id: str, microversion: str | None) -> ServerFacts | None:
        server = self._read_server(server_id, microversion)
        return None if server is None else _parse_server(server)

    def _read_server(self, server_id: str, microversion: str | None) -> JsonBody | None:
        if not is_uuid(server_id):
            return None
        call = Call("read", f"server {server_id}")
        try:
            response = read(self._proxy, self._url(f"/servers/{server_id}", call), call, microversion=microversion)
        except SourceGone:
            return None
        return JsonBody(response, call).inner("server")

    def servers(self) -> Sequence[ServerFacts]:
        try:
            return self._list_reachable(MICROVERSION)
        except Unsupported:  # 406 from a Nova before Pike
            return self._list_reachable(None)

    def _list_reachable(self, microversion: str | None) -> Sequence[ServerFacts]:
        call = Call("list", "the servers of the project")
        url = self._url("/servers/detail", call)
        found = list_items(self._proxy, url, call, key="servers", params={}, microversion=microversion)
        return _parse_server_list([JsonBody(each, call) for each in found]).servers

    def list_servers(self, expected_ids: Collection[str] = ()) -> ServerList:
        call = Call("list", "the servers of the project")
        url = self._url("/servers/detail", call)
        # Any parameter, even a limit, would make Nova omit the cells that are down.
        pages = list_pages(self._proxy, url, call, key="servers", params={}, microversion=_DOWN_CELL_MICROVERSION)
        try:
            listed = [JsonBody(each, call) for each in next(pages)]
        except Unsupported:  # 406 from a Nova before Stein
            return ServerList(self.servers())
        try:
            later_pages = list(pages)
        except CinderbankError:
            # Nova may fail on a marker while a cell is down. But it gives that cell's servers only the space that all
            # others leave on the first page. So if one is there, no server that it can describe is missing.
            if not any(map(_is_unreachable, listed)):
                raise
            later_pages = [[]]
        for page in later_pages:
            listed += [JsonBody(each, call) for each in page]
        if later_pages:
            listed += self._read_unlisted({each.id() for each in listed}, expected_ids)
        return _parse_server_list(listed)

    def _read_unlisted(self, listed_ids: set[str], expected_ids: Collection[str]) -> list[JsonBody]:
        """Return the unreachable servers for which the first page had no space, as far as their IDs are known."""
        known_ids = set(expected_ids)
        for volume in self._cinder.volumes():
            known_ids.update(volume.server_ids)
        found = [self._read_server(each, _DOWN_CELL_MICROVERSION) for each in sorted(known_ids - listed_ids)]
        return [each for each in found if each is not None and _is_unreachable(each)]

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
            details = ServerDescription(
                id=server.id, name=server.name, set_id=set_id, volumes=volumes, state=server.status
            )
            knows_root = False
        details = describe_ports(self._neutron, details, server.project_id)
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
                ephemeral_gib=flavor.number("ephemeral") or None,
            ),
            image=self._image_name(server.inner("image").id()) if has_image else None,
            availability_zone=facts.availability_zone or None,
            key_name=server.text("key_name") or None,
            security_groups=tuple(groups[:MAX_LIST_ITEMS]),
            ports=_parse_ports(server.inner("addresses"), port_ids),
            config_drive="config_drive" in server.names() or None,
            state=_parse_state(server),
            server_groups=self._read_server_groups(facts),
        )
        return details, bool(root)

    def server_groups_of(self, server_id: str) -> list[ServerGroup]:
        """Return the groups that have the server."""
        call = Call("list", "server groups")
        response = read(self._proxy, self._url("/os-server-groups", call), call, microversion=MICROVERSION)
        return _parse_groups_of(server_id, response, call)

    def _read_server_groups(self, server: ServerFacts) -> tuple[ServerGroup, ...] | None:
        """Warn and return None if Nova does not list them."""
        try:
            groups = self.server_groups_of(server.id)
        except CinderbankError as error:
            log.warning("server %s is backed up without its server groups: %s", server.name, error)
            return None
        return tuple(groups[:MAX_LIST_ITEMS])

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


def _parse_state(server: JsonBody) -> str:
    status = server.needed_text("status")
    if status not in _STATUSES_THAT_HIDE_POWER:
        return status
    return _STATUS_BY_POWER_STATE.get(server.number("OS-EXT-STS:power_state") or 0, status)


def _parse_groups_of(server_id: str, response: Mapping[str, Any], call: Call) -> list[ServerGroup]:
    groups = []
    parsed = JsonBody(response, call).objects("server_groups")
    for group, content in zip(parsed, response.get("server_groups") or (), strict=True):
        members = content.get("members") or []
        policies = content.get("policies") or [""]
        if not (isinstance(members, list) and isinstance(policies, list)):
            raise protocol_error(call, "`members` or `policies` is not a list")
        if server_id in members:
            groups.append(ServerGroup(name=group.text("name"), policy=str(policies[0])))
    return sorted(groups, key=lambda each: each.name)


def _parse_ports(addresses: JsonBody, ids_by_mac: dict[str, str]) -> tuple[Port, ...]:
    """Group the IP addresses, which Nova lists by network, into one port for each MAC address."""
    by_port: dict[tuple[str, str], list[JsonBody]] = {}
    for network in addresses.names():
        for each in addresses.objects(network):
            by_port.setdefault((network, each.text("OS-EXT-IPS-MAC:mac_addr")), []).append(each)
    ports = []
    for (network, mac), listed in by_port.items():
        kept = listed[:MAX_LIST_ITEMS]
        fixed = [each for each in kept if each.text("OS-EXT-IPS:type") != "floating"]
        port = Port(
            id=ids_by_mac.get(mac),
            network=network,
            mac_address=mac,
            addresses=tuple(each.text("addr") for each in kept),
            fixed_addresses=tuple(each.text("addr") for each in fixed),
        )
        ports.append(port)
    return tuple(ports[:MAX_SERVER_PORTS])


def unreachable_server_error(server_id: str) -> Unavailable:
    return Unavailable(
        f"Nova cannot describe server {server_id}, because its cell is down; try again later, or tell the cloud's"
        " administrator"
    )


def _is_unreachable(server: JsonBody) -> bool:
    """True for a server of a cell that is down. Others can be UNKNOWN too, but they have a name."""
    return server.text("status") == "UNKNOWN" and not server.text("name")


def _parse_server_list(listed: Sequence[JsonBody]) -> ServerList:
    servers = [_parse_server(each) for each in listed if not _is_unreachable(each)]
    servers.sort(key=lambda each: (each.name, each.id))
    # If a cell fails while Nova reads it, some of its servers are listed in both ways.
    unreachable_ids = {each.id() for each in listed} - {each.id for each in servers}
    return ServerList(servers, tuple(sorted(unreachable_ids)))


def _flavor_gib(server: JsonBody, disk: str) -> int:
    if "flavor" not in server.names():
        return 0
    return server.inner("flavor").number(disk) or 0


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
        image_id=server.inner("image").text("id")[:64] if "image" in server.names() else "",
        task_state=server.text(TASK_STATE_KEY) if server.text("OS-EXT-STS:vm_state") else None,
        disk_gib=_flavor_gib(server, "disk"),
        ephemeral_gib=_flavor_gib(server, "ephemeral"),
        created_at=server.time("created"),
    )
