"""Sets of backups for tests that need only the description of a server."""

from cinderbank.client.restore.servers import ServerMember, ServerSet
from tests.fakes.clock import START


def set_of(server):
    members = tuple(ServerMember("a", f"of-{each}", each, START, {}, server) for each in server.needed_volume_ids)
    return ServerSet("a", server, START, members, ())


def without_port_security(server):
    """Returns the description without what only Neutron knows, as in version 0.5.0."""
    ports = tuple(each.model_copy(update={"security": None, "network_id": None}) for each in server.ports)
    return server.model_copy(update={"ports": ports})
