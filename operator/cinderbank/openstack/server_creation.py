"""Creates a server with restored volumes, or writes the command that does. The operator never does this."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from openstack.connection import Connection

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

MICROVERSION = "2.60"
"""The first version that accepts multi-attach volumes."""

OWNER_FIELDS = {"network": "project_id", "image": "owner"}
"""By service: the field and filter that names the project of a resource."""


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

    def command(self, volume_ids: Sequence[str]) -> str:
        """Return the shell command that creates the server. No name can become an option or another command."""
        data = volume_ids if self.image else volume_ids[1:]
        options = [
            f"--flavor={self.flavor}",
            f"--image={self.image}" if self.image else f"--volume={volume_ids[0]}",
            *(f"--block-device=uuid={each},source_type=volume,destination_type=volume" for each in data),
            *([f"--network={each}" for each in self.networks] or ["--nic=none"]),
            *(f"--security-group={each}" for each in self.security_groups),
            *([f"--key-name={self.key_name}"] if self.key_name else []),
        ]
        return (
            f"openstack --os-compute-api-version={MICROVERSION} server create {shlex.join([*options, '--', self.name])}"
        )


class ServerCreator:
    """Creates servers through Nova. It raises the same errors as `ports.Cinder`."""

    def __init__(self, connection: Connection) -> None:
        self._services = {name: optional_service(connection, name) for name in ("compute", "image", "network")}
        self._nova = self._services["compute"]
        self._session = connection.session

    def resolve(self, server: NewServer) -> dict[str, Any]:
        """Return the request for Nova, without volumes. Raises InvalidSpec for a name that this cloud lacks."""
        networks = [{"uuid": self._find_id("network", "network", "/v2.0", it)} for it in server.networks]
        groups = [{"name": self._find_id("security-group", "network", "/v2.0", it)} for it in server.security_groups]
        request = {
            "name": server.name,
            "flavorRef": self._find_id("flavor", "compute", "", server.flavor),
            "imageRef": server.image and self._find_id("image", "image", "/v2", server.image),
            "networks": networks or "none",
            "security_groups": groups,
            "key_name": server.key_name and self._require_key_pair(server.key_name),
        }
        return {key: value for key, value in request.items() if value}

    def create(self, server: NewServer, volume_ids: Sequence[str]) -> str:
        """Create the server and return its id without waiting. Not idempotent. The volumes outlive the server."""
        call = Call("create", f"server {server.name!r}", makes=True, bad_request=InvalidSpec)
        disks: list[dict[str, Any]] = [
            {"uuid": it, "source_type": "volume", "destination_type": "volume", "boot_index": -1} for it in volume_ids
        ]
        request = self.resolve(server)
        if server.image:
            disks.insert(0, {"uuid": request["imageRef"], "source_type": "image", "destination_type": "local"})
        disks[0]["boot_index"] = 0
        body = {"server": request | {"block_device_mapping_v2": disks}}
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

    def _find_id(self, kind: str, service: str, version: str, name: str) -> str:
        """Return the id of the only resource with this name or id. The project's own are preferred, because an
        administrator sees those of all projects, and each has a security group `default`."""
        call = Call("find", f"{kind} {name!r}")
        url = f"{self._endpoint(service, call).removesuffix(version)}{version}/{kind}s"
        # The id of a flavor may be any text.
        params = {} if kind == "flavor" else {"id" if is_uuid(name) else "name": name}

        def list_ids(scope: dict[str, str]) -> list[str]:
            listed = list_items(
                self._services[service], url, call, key=f"{kind.replace('-', '_')}s", params=params | scope
            )
            matches = (it for it in listed if name in (it.get("id"), it.get("name")) and scope.items() <= it.items())
            return [JsonBody(each, call).needed_text("id") for each in matches]

        with translate_errors(call):
            project = self._session.get_project_id() or ""
        found = (list_ids({OWNER_FIELDS[service]: project}) if service in OWNER_FIELDS else []) or list_ids({})
        if len(found) != 1:
            amount = "more than one" if found else "no"
            raise InvalidSpec(f"this project has {amount} {kind} {name!r}; choose one with --{kind}")
        return found[0]

    def _require_key_pair(self, name: str) -> str:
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
