"""The client for Nova, the OpenStack compute service: ports.Nova over its API v2.1.

The service is optional, so it is called only when needed.
"""

from __future__ import annotations

from collections.abc import Sequence

from openstack.connection import Connection

from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.facts import ServerFacts, VolumeId
from cinderbank.openstack.calls import Body, Call, endpoint, is_uuid, optional_service, pages, read

ATTACHED = "os-extended-volumes:volumes_attached"


class OpenStackNova:
    """The servers of one project. Threads may share it, as they may share its Connection."""

    def __init__(self, connection: Connection) -> None:
        self._proxy = optional_service(connection, "compute")

    def find_server(self, server_id: str) -> ServerFacts | None:
        if not is_uuid(server_id):
            return None
        call = Call("read", f"server {server_id}")
        try:
            answer = read(self._proxy, self._url(f"/servers/{server_id}", call), call)
        except SourceGone:
            return None
        return _facts(Body(answer, call).inner("server"))

    def servers(self) -> Sequence[ServerFacts]:
        call = Call("list", "the servers of the project")
        found = pages(self._proxy, self._url("/servers/detail", call), call, key="servers", params={})
        return sorted((_facts(Body(each, call)) for each in found), key=lambda each: (each.name, each.id))

    def _url(self, path: str, call: Call) -> str:
        root = endpoint(self._proxy, call)
        if root is None:
            raise InvalidSpec(
                f"{call}: the catalogue of this cloud has no compute service (Nova) for these credentials; have it"
                " added, or set compute_endpoint_override in clouds.yaml",
                reason="ComputeNotFound",
            )
        return root + path


def _facts(server: Body) -> ServerFacts:
    return ServerFacts(
        id=server.id(),
        name=server.text("name"),
        project_id=server.needed_text("tenant_id"),
        status=server.needed_text("status"),
        availability_zone=server.text("OS-EXT-AZ:availability_zone"),
        volume_ids=tuple(VolumeId(each.id()) for each in server.objects(ATTACHED)),
        metadata=server.texts("metadata"),
    )
