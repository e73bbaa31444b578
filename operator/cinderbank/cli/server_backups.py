"""Implements `cinderbank backup --server`."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from datetime import UTC, datetime

from cinderbank.backup.sets import MAX_SET_MEMBERS
from cinderbank.cli.output.formats import say
from cinderbank.client.clouds import open_connection
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.facts import ServerFacts
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import Raw
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.policy.volume_selection import run_label


def server_backups(names: Sequence[str], cloud: JobCloud) -> dict[str, Raw]:
    """Implement `Backend.server_backups`, with all volumes in one set. Raises SourceGone, InvalidSpec, Nova errors."""
    set_id = f"{run_label(datetime.now(UTC))}-{secrets.token_hex(4)}"
    with open_connection(cloud) as connection:
        nova = OpenStackNova(connection)
        all_servers = nova.servers()
        servers = [nova.describe(_find_server(all_servers, name), set_id) for name in names]
    for server in servers:
        if all(each.excluded for each in server.volumes):
            raise InvalidSpec(f"server {server.name!r} has no Cinder volume, and only those can be backed up")
        if server.image:
            say(f"Warning: the root disk of {server.name} is not a volume, and is not backed up.")
    volumes = {each.volume_id: server for server in servers for each in server.volumes if not each.excluded}
    if len(volumes) > MAX_SET_MEMBERS:
        raise InvalidSpec(f"--server: these are {len(volumes)} volumes, and a set has at most {MAX_SET_MEMBERS}")
    backup_set = {"name": set_id, "size": len(volumes)}
    return {
        f"{server.name} {number}": {"source": {"volumeID": volume_id}, "server": server.dump(), "set": backup_set}
        for number, (volume_id, server) in enumerate(volumes.items(), 1)
    }


def _find_server(servers: Sequence[ServerFacts], name: str) -> ServerFacts:
    found = [each for each in servers if name == each.name or name.lower() == each.id]
    if not found:
        raise SourceGone(f"the project has no server {name!r}; `openstack server list` shows its servers")
    if len(found) > 1:
        raise InvalidSpec(f"several servers are named {name!r}; specify an ID: {', '.join(each.id for each in found)}")
    return found[0]
