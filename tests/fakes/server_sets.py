"""Sets of backups for tests that need only the description of a server."""

from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.server.sets import choose_among_sets, make_set, matching_sets
from cinderbank.facts import PointKey
from cinderbank.lineage import root_disk_id
from tests.fakes.clock import START


def set_of(server):
    volume_ids = server.needed_volume_ids or [root_disk_id(server.id)]  # a set has at least one backup
    return make_set(server, [Backup(key=PointKey("a", f"of-{it}", it), at=START) for it in volume_ids])


def choose_server_set(backups, name, wanted, *, incomplete=False, among=()):
    """Returns the set that `restore --server NAME` takes, and all warnings about it."""
    found = choose_among_sets(matching_sets(backups, wanted), name, wanted, incomplete=incomplete, among=among)
    return found, [*(each.message for each in found.of_choice), *found.warnings()]


def without_port_security(server):
    """Returns the description without what only Neutron knows, as in version 0.5.0."""
    ports = tuple(each.model_copy(update={"security": None, "network_id": None}) for each in server.ports)
    return server.model_copy(update={"ports": ports})
