"""Plans `cinderbank backup --server`: finds the servers, and divides their disks into sets.

Servers that are named share one set. Each server that a pattern matches has its own, so that a whole project fits into
a small snapshot quota. Servers with a common multi-attach volume always share a set.
"""

from __future__ import annotations

import secrets
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from fnmatch import fnmatchcase

from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.backup.sets import MAX_SET_MEMBERS
from cinderbank.cli.output.formats import say
from cinderbank.client.clouds import open_connection
from cinderbank.errors import CinderbankError, InvalidSpec, SourceGone
from cinderbank.facts import ServerFacts
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import Raw
from cinderbank.lineage import root_disk_id
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.policy.volume_selection import run_label


@dataclass
class ServerPlan:
    backups: dict[str, Raw] = field(default_factory=dict)
    """The VolumeBackup fields `source`, `server` and `set` of each disk, by its label."""
    errors: dict[str, CinderbankError] = field(default_factory=dict)
    """Why servers are skipped, by name, ID or pattern."""

    @contextmanager
    def skipping(self, *names: str, unless: bool) -> Iterator[None]:
        try:
            yield
        except CinderbankError as error:
            if unless:
                raise
            self.errors |= dict.fromkeys(names, error)

    def add_set(self, servers: Sequence[ServerDescription]) -> None:
        """Add a backup for each disk of these servers. Raises InvalidSpec."""
        owners = {volume_id: server for server in servers for volume_id in _disk_ids(server)}
        if len(owners) > MAX_SET_MEMBERS:
            raise InvalidSpec(f"--server: these are {len(owners)} volumes, and a set has at most {MAX_SET_MEMBERS}")
        set_id = f"{run_label(datetime.now(UTC))}-{secrets.token_hex(4)}"
        for volume_id, server in owners.items():
            is_root = volume_id == root_disk_id(server.id)
            label = f"{server.name} root" if is_root else server.name
            self.backups[f"{label} {len(self.backups) + 1}"] = {
                "source": {"rootDiskOf": server.id} if is_root else {"volumeID": volume_id},
                "server": server.model_copy(update={"set_id": set_id}).dump(),
                "set": {"name": set_id, "size": len(owners)},
            }
        # A backup describes only one server, so a server that shares all its disks needs backups of its own.
        if undescribed := [each for each in servers if each not in owners.values()]:
            self.add_set(undescribed)


def server_backups(names: Sequence[str], cloud: JobCloud) -> dict[str, Raw]:
    """Implement `Backend.server_backups`. Raises SourceGone, InvalidSpec, Nova errors."""
    plan = plan_servers(names, cloud, root_disk=False, needs_named=True)
    for error in plan.errors.values():
        raise error
    return plan.backups


def plan_servers(
    names: Sequence[str], cloud: JobCloud, *, root_disk: bool, needs_named: bool, excluded: Sequence[str] = ()
) -> ServerPlan:
    """Plan the backups, and skip the servers that can have none. With `needs_named`, raise SourceGone or InvalidSpec
    instead, unless a pattern has matched the server. Also raises if Nova does not list the servers."""
    plan, found, named = ServerPlan(), dict[str, ServerFacts](), set[str]()
    groups: list[list[ServerDescription]] = []
    with open_connection(cloud) as connection:
        nova = OpenStackNova(connection)
        all_servers = nova.servers()
        for name in names:
            with plan.skipping(name, unless=needs_named):
                matches = _find_servers(all_servers, name)
                found |= {each.id: each for each in matches}
                named |= {each.id for each in matches if _is_named(each, name)}
        for facts in _without(found.values(), excluded):
            with plan.skipping(facts.id, unless=needs_named and facts.id in named):
                server = _describe(nova, facts, root_disk=root_disk)
                linked = [group for group in groups if any(_share_set(server, each, named) for each in group)]
                groups = [group for group in groups if group not in linked]
                groups.append([*(each for group in linked for each in group), server])
    for group in groups:
        server_ids = [each.id for each in group]
        with plan.skipping(*server_ids, unless=needs_named and not named.isdisjoint(server_ids)):
            plan.add_set(group)
    return plan


def _without(servers: Collection[ServerFacts], excluded: Sequence[str]) -> list[ServerFacts]:
    """Return the servers that --exclude leaves. Raises InvalidSpec if it excludes all."""
    kept = list(servers)
    for name in excluded:
        matches = [each for each in servers if _is_named(each, name) or fnmatchcase(each.name, name)]
        if not matches:
            say(f"Warning: --exclude {name!r} matches no server. With --server, it does not apply to volumes.")
        kept = [each for each in kept if each not in matches]
    if servers and not kept:
        raise InvalidSpec(f"--exclude {', '.join(excluded)} leaves no server to back up")
    return kept


def _describe(nova: OpenStackNova, facts: ServerFacts, *, root_disk: bool) -> ServerDescription:
    """Describe the server with the disks to back up, and print what is left out. Raises InvalidSpec."""
    server, verb = nova.describe(facts, "pending"), "is not"
    if server.flavor is None:
        say(f"Warning: Nova did not describe {server.name}, so its backup lacks its flavor, networks and devices.")
    try:
        has_root_disk = bool(server.image) or nova.has_root_disk(facts)
    except CinderbankError:
        has_root_disk, verb = True, "may not be"  # the backup of the root disk asks again
    if has_root_disk and (root_disk or not _disk_ids(server)):
        if not root_disk:
            say(f"{server.name} has no volume, so its root disk is backed up. Some clouds suspend the guest for that.")
        return server.with_root_disk()
    if has_root_disk:
        say(
            f"Warning: the root disk of {server.name} {verb} a volume, and is not backed up. Add --root-disk to"
            " include it; some clouds suspend the guest for that."
        )
    if not _disk_ids(server):
        raise InvalidSpec(f"server {server.name!r} has no Cinder volume and no root disk to back up")
    return server


def _disk_ids(server: ServerDescription) -> list[str]:
    return [each.volume_id for each in server.volumes if not each.excluded]


def _share_set(one: ServerDescription, other: ServerDescription, named: set[str]) -> bool:
    return {one.id, other.id} <= named or not set(_disk_ids(one)).isdisjoint(_disk_ids(other))


def _is_named(server: ServerFacts, name: str) -> bool:
    return name == server.name or name.lower() == server.id


def _find_servers(servers: Sequence[ServerFacts], name: str) -> list[ServerFacts]:
    """Return the server with exactly this name or ID, or else those that match it as a pattern."""
    exact = [each for each in servers if _is_named(each, name)]
    matches = [each for each in servers if fnmatchcase(each.name, name)]
    if len(exact) > 1:
        raise InvalidSpec(f"several servers are named {name!r}; specify an ID: {', '.join(each.id for each in exact)}")
    if not (exact or matches):
        raise SourceGone(f"the project has no server {name!r}; `openstack server list` shows its servers")
    if exact and any(each not in exact for each in matches):
        say(f"Warning: a server is named {name!r}, so that is not used as a pattern, and selects no other server.")
    return exact or matches
