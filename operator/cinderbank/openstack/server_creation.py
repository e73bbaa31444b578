"""Creates a server with restored volumes, or writes the command that does. The operator never does this."""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from openstack.connection import Connection

from cinderbank.backup.server_metadata import AddressPair, ServerGroup
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.openstack.http import (
    Call,
    JsonBody,
    endpoint,
    is_uuid,
    list_items,
    optional_service,
    parse_created,
    read,
    sanitize,
    translate_errors,
    write,
)
from cinderbank.openstack.neutron import Network, has_port_security

MICROVERSION = "2.60"
"""The first version that accepts multi-attach volumes."""

OWNER_FIELDS = {"network": "project_id", "image": "owner"}
"""By service: the field and filter that names the project of a resource."""

_APIS = {
    "flavor": ("compute", ""),
    "image": ("image", "/v2"),
    "network": ("network", "/v2.0"),
    "security-group": ("network", "/v2.0"),
}
"""By kind of resource: its service, and the version in its path."""


def address_pair_option(pair: AddressPair) -> str:
    option = f"--allowed-address=ip-address={pair.ip_address}"
    return f"{option},mac-address={pair.mac_address}" if pair.mac_address else option


@dataclass(frozen=True, slots=True)
class NewPort:
    """A port that is created before its server."""

    name: str
    network: str
    security_groups: Sequence[str]
    port_security: bool | None
    """None leaves it to the network."""
    address_pairs: Sequence[AddressPair]
    is_disabled: bool = False

    def command(self) -> str:
        """Return the shell command that creates the port and prints its ID."""
        options = [f"--network={self.network}"]
        options += [f"--security-group={each}" for each in self.security_groups] or ["--no-security-group"]
        if self.port_security is not None:
            options.append("--enable-port-security" if self.port_security else "--disable-port-security")
        if self.is_disabled:
            options.append("--disable")
        options += map(address_pair_option, self.address_pairs)
        return f"openstack port create {shlex.join([*options, '-f', 'value', '-c', 'id', self.name])}"


@dataclass(frozen=True, slots=True)
class NewServer:
    """A server to create. It refers to its flavor, image and networks by name, because ids differ between sites."""

    name: str
    flavor: str
    image: str
    """Empty if it boots from its first volume."""
    networks: Sequence[str]
    security_groups: Sequence[str]
    key_name: str
    ports: Sequence[NewPort] = ()
    """Used instead of `networks` and `security_groups` if those cannot express the ports."""
    config_drive: bool = False
    metadata: Mapping[str, str] = field(default_factory=dict)
    server_group_id: str = ""

    def command(self, volume_ids: Sequence[str]) -> str:
        """Return the shell command that creates the server. No name can become an option or another command."""
        data = volume_ids if self.image else volume_ids[1:]
        options = [
            f"--flavor={self.flavor}",
            f"--image={self.image}" if self.image else f"--volume={volume_ids[0]}",
            *(f"--block-device=uuid={each},source_type=volume,destination_type=volume" for each in data),
            *(f"--network={each}" for each in self.networks),
            *([] if self.networks or self.ports else ["--nic=none"]),
            *(f"--security-group={each}" for each in self.security_groups),
            *([f"--key-name={self.key_name}"] if self.key_name else []),
            *(["--use-config-drive"] if self.config_drive else []),
            *(f"--property={key}={value}" for key, value in self.metadata.items()),
        ]
        parts = [
            f"openstack --os-compute-api-version={MICROVERSION} server create {shlex.join(options)}",
            # If a port cannot be created, the client refuses the empty option, and creates no server.
            *(f'--port="$({each.command()})"' for each in self.ports),
            shlex.join(["--", self.name]),
        ]
        separator = " \\\n    " if len(self.ports) > 1 else " "
        return separator.join(parts)


class ServerCreator:
    """Creates servers through Nova. It raises the same errors as `ports.Cinder`."""

    def __init__(self, connection: Connection) -> None:
        self._services = {name: optional_service(connection, name) for name in ("compute", "image", "network")}
        self._nova = self._services["compute"]
        self._session = connection.session

    def resolve(self, server: NewServer) -> dict[str, Any]:
        """Return the request for Nova, without volumes. Raises InvalidSpec for a name that this cloud lacks."""
        networks = [{"uuid": self.find_id("network", it)} for it in server.networks]
        group_ids = dict.fromkeys(self.find_id("security-group", it) for it in server.security_groups)
        request = {
            "name": server.name,
            "flavorRef": self.find_id("flavor", server.flavor),
            "imageRef": server.image and self.find_id("image", server.image),
            "networks": networks or "none",
            "security_groups": [{"name": each} for each in group_ids],
            "key_name": server.key_name and self.require_key_pair(server.key_name),
            "config_drive": server.config_drive,
            "metadata": dict(server.metadata),
        }
        return {key: value for key, value in request.items() if value}

    def create(self, server: NewServer, volume_ids: Sequence[str], port_ids: Sequence[str] = ()) -> str:
        """Create the server and return its id without waiting. Not idempotent. `port_ids` are those of
        `server.ports`. They and the volumes outlive the server."""
        call = Call("create", f"server {server.name!r}", makes=True, bad_request=InvalidSpec)
        disks: list[dict[str, Any]] = [
            {"uuid": it, "source_type": "volume", "destination_type": "volume", "boot_index": -1} for it in volume_ids
        ]
        request = self.resolve(server)
        if port_ids:
            request["networks"] = [{"port": each} for each in port_ids]
        if server.image:
            disks.insert(0, {"uuid": request["imageRef"], "source_type": "image", "destination_type": "local"})
        disks[0]["boot_index"] = 0
        body = {"server": request | {"block_device_mapping_v2": disks}}
        if server.server_group_id:
            body["os:scheduler_hints"] = {"group": server.server_group_id}
        response = write(self._nova, "POST", f"{self._endpoint('compute', call)}/servers", call, body, MICROVERSION)
        return parse_created(response, call, lambda found: JsonBody(found, call).inner("server").id())

    def status(self, server_id: str) -> str:
        """Return the server's status, followed by Nova's fault message if it has one."""
        call = Call("read", f"server {server_id}")
        server = JsonBody(read(self._nova, f"{self._endpoint('compute', call)}/servers/{server_id}", call), call).inner(
            "server"
        )
        fault = f": {server.inner('fault').text('message')}" if "fault" in server.names() else ""
        return sanitize(server.needed_text("status") + fault)

    def project_id(self) -> str:
        with translate_errors(Call("read", "the project of these credentials")):
            return self._session.get_project_id() or ""

    def find_id(self, kind: str, name: str) -> str:
        """Return the ID of a flavor, image, network or security-group. Raises InvalidSpec unless exactly one matches."""
        return JsonBody(self._find(kind, name), Call("find", f"{kind} {name!r}")).needed_text("id")

    def find_network(self, name: str) -> Network:
        call = Call("find", f"network {name!r}")
        found = self._find("network", name)
        is_own = found.get("project_id") == self.project_id()
        return Network(
            id=JsonBody(found, call).needed_text("id"),
            has_port_security=has_port_security(found),
            is_managed=self._is_admin(call) or is_own,
            has_subnet=found.get("subnets") != [],
            is_private=is_own and not found.get("shared") and not found.get("router:external"),
        )

    def is_foreign_group(self, name: str) -> bool:
        """Return True if another project has this security group. Raises InvalidSpec unless exactly one matches."""
        return self._find("security-group", name).get("project_id") != self.project_id()

    def server_group_ids(self, group: ServerGroup) -> list[str]:
        """Return the project's server groups with this name and policy."""
        call = Call("list", "server groups")
        # Without a microversion, a group has a list of policies.
        url = f"{self._endpoint('compute', call)}/os-server-groups"
        listed = list_items(self._nova, url, call, key="server_groups", params={})
        alike = [it for it in listed if it.get("name") == group.name and group.policy in (it.get("policies") or [""])]
        return [JsonBody(each, call).needed_text("id") for each in alike]

    def _is_admin(self, call: Call) -> bool:
        auth: Any = self._session.auth
        with translate_errors(call):
            return "admin" in (auth.get_access(self._session).role_names or ())

    def _is_shared(self, found: Mapping[str, Any], call: Call) -> bool:
        """Return True if another project offers this network, group or image to ours."""
        if found.get("visibility") == "shared" and self._is_admin(call):
            # That is Glance's default, and shares an image only with its members.
            return self._is_image_member(JsonBody(found, call).id(), call)
        is_private = found.get("shared") is False or found.get("visibility") in ("private", "community")
        return not is_private or bool(found.get("router:external"))

    def _is_image_member(self, image_id: str, call: Call) -> bool:
        root = self._endpoint("image", call).removesuffix("/v2")
        try:
            read(self._services["image"], f"{root}/v2/images/{image_id}/members/{self.project_id()}", call)
        except SourceGone:
            return False
        return True

    def _find(self, kind: str, name: str) -> Mapping[str, Any]:
        """Return the only resource with this name or id. The project's own are preferred, because an
        administrator sees those of all projects, and each has a security group `default`."""
        call = Call("find", f"{kind} {name!r}")
        if kind == "image":
            found = self._find_images(name, call)
        else:
            # The id of a flavor may be any text.
            filters = {} if kind == "flavor" else {"id" if is_uuid(name) else "name": name}
            found = self._list_matches(kind, name, filters, call)
        if len(found) != 1:
            amount = "more than one" if found else "no"
            options = "--image" if kind == "image" else f"--map-{kind} or --{kind}"
            raise InvalidSpec(f"this project has {amount} {kind} {name!r}; choose one with {options}")
        return found[0]

    def _find_images(self, name: str, call: Call) -> list[Mapping[str, Any]]:
        """Return the images that this name or ID may mean. Glance lists hidden images only on request, and omits the
        community images of other projects. Anybody can publish one of those, so only its ID selects it."""
        if is_uuid(name):
            root = self._endpoint("image", call).removesuffix("/v2")
            try:
                return [read(self._services["image"], f"{root}/v2/images/{name}", call)]
            except SourceGone:
                return []
        # Without an operator of our own, Glance would take the text before a colon for one.
        by_name = {"name": f"eq:{name}" if ":" in name else name}
        visible = self._list_matches("image", name, by_name, call)
        return visible or self._list_matches("image", name, by_name | {"os_hidden": "true"}, call)

    def _list_matches(self, kind: str, name: str, filters: dict[str, str], call: Call) -> list[Mapping[str, Any]]:
        service, version = _APIS[kind]
        url = f"{self._endpoint(service, call).removesuffix(version)}{version}/{kind}s"

        def matches(scope: dict[str, str]) -> list[Mapping[str, Any]]:
            listed = list_items(
                self._services[service], url, call, key=f"{kind.replace('-', '_')}s", params=filters | scope
            )
            return [it for it in listed if name in (it.get("id"), it.get("name")) and scope.items() <= it.items()]

        own = matches({OWNER_FIELDS[service]: self.project_id()}) if service in OWNER_FIELDS else []
        found = own or matches({})
        if own or is_uuid(name):
            return found
        # An administrator also sees the private resources of other projects. Only an ID may select one.
        return [each for each in found if self._is_shared(each, call)]

    def require_key_pair(self, name: str) -> str:
        call = Call("find", f"key pair {name!r}")
        try:
            read(self._nova, f"{self._endpoint('compute', call)}/os-keypairs/{quote(name, safe='')}", call)
        except SourceGone:
            raise InvalidSpec(
                f"this user has no key pair {name!r}; choose one with --key-name, or none with --key-name ''"
            ) from None
        return name

    def _endpoint(self, service: str, call: Call) -> str:
        root = endpoint(self._services[service], call)
        if root is None:
            raise InvalidSpec(f"{call}: the catalog of this cloud has no {service} service")
        return root
