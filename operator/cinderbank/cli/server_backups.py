"""Plans `cinderbank backup --server`: finds the servers, and divides their disks into sets.

Servers that are named share one set. Each server that a pattern matches has its own, so that a whole project fits into
a small snapshot quota. Servers with a common multi-attach volume always share a set. With --all-volumes, each volume
that is in no set is backed up singly, so whatever happens to a server, its volumes still get a backup.
"""

import logging
import secrets
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from fnmatch import fnmatchcase

from cinderbank.backup.root_disk import root_disk_of
from cinderbank.backup.server_metadata import ServerDescription, ServerRun
from cinderbank.backup.sets import MAX_SET_MEMBERS
from cinderbank.bank.layout import is_uuid
from cinderbank.cli.output.formats import say
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.clouds import open_connection
from cinderbank.client.exclusion import Exclusion
from cinderbank.client.root_disks import ephemeral_disk_problem, root_disk_problem
from cinderbank.errors import CinderbankError, InvalidSpec, SourceGone, Unavailable
from cinderbank.facts import ServerFacts, ServerList, VolumeFacts
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import Raw
from cinderbank.lineage import root_disk_id
from cinderbank.openstack.nova import OpenStackNova, unreachable_server_error
from cinderbank.policy.volume_selection import protectable_ids, run_label, selection_digest

_ALL_SERVERS = "*"


@dataclass
class ServerPlan:
    backups: dict[str, Raw] = field(default_factory=dict)
    """The VolumeBackup fields `source`, `server` and `set` of each disk, by its label. A root disk outside a set has
    only `source`."""
    errors: dict[str, CinderbankError] = field(default_factory=dict)
    """Why servers are skipped, by name, ID or pattern."""
    singles: list[VolumeFacts] = field(default_factory=list)
    """With --all-volumes, the volumes to back up outside the sets."""
    omissions: dict[str, ObjectProblem] = field(default_factory=dict)
    """The root disks and ephemeral disks that are left out, although the user has not chosen that."""

    @contextmanager
    def skipping(self, *names: str, unless: bool) -> Iterator[None]:
        try:
            yield
        except CinderbankError as error:
            if unless:
                raise
            self.errors |= dict.fromkeys(names, error)

    def add_set(self, servers: Sequence[ServerDescription], run: ServerRun) -> list[ServerDescription]:
        """Add a backup for each disk of these servers. It describes only the last server that has the disk, so return
        the servers that no backup describes. Raises InvalidSpec."""
        owners: dict[str, ServerDescription] = {}
        for server in servers:
            owners |= dict.fromkeys(_disk_ids(server), server)
        if len(owners) > MAX_SET_MEMBERS:
            raise InvalidSpec(f"--server: these are {len(owners)} volumes, and a set has at most {MAX_SET_MEMBERS}")
        set_id = _new_id()
        for volume_id, server in owners.items():
            is_root = volume_id == root_disk_id(server.id)
            label = f"{server.name} root" if is_root else server.name
            self.backups[f"{label} {len(self.backups) + 1}"] = {
                "source": {"rootDiskOf": server.id} if is_root else {"volumeID": volume_id},
                "server": server.model_copy(update={"set_id": set_id, "run": run}).dump(),
                "set": {"name": set_id, "size": len(owners)},
            }
        return [each for each in servers if each not in owners.values()]


def _new_id() -> str:
    return f"{run_label(datetime.now(UTC))}-{secrets.token_hex(4)}"


def _new_run(
    plan: ServerPlan,
    described: Sequence[ServerDescription],
    project_id: str,
    names: Sequence[str],
    excluded: Sequence[str],
) -> ServerRun:
    """Describe this command. Each error counts as a server, so a run that has skipped any is never complete."""
    with_disks = [each for each in described if _disk_ids(each)]
    selection = selection_digest(project_id, sorted(set(names)), sorted(set(excluded)))
    return ServerRun(selection=selection, id=_new_id(), server_count=len(with_disks) + len(plan.errors))


def plan_servers(
    names: Sequence[str],
    cloud: JobCloud,
    *,
    root_disk: bool | None,
    needs_named: bool,
    excluded: Sequence[str] = (),
    skips_ephemeral: bool = False,
) -> ServerPlan:
    """Plan the backups, and skip the servers that can have none. With `needs_named`, raise SourceGone or InvalidSpec
    instead, unless a pattern has matched the server. Also raises if Nova does not list the servers. `root_disk` is
    None if the user has not chosen."""
    plan = ServerPlan()
    described = []
    with open_connection(cloud) as connection:
        nova = OpenStackNova(connection)
        listed = _list_servers(nova, names)
        found = _select_servers(plan, listed, names, Exclusion(excluded), needs_named=needs_named)
        named = _named_ids(found, names)
        excluded_reachable = [each for each in excluded if each.lower() not in listed.unreachable_ids]
        for facts in _without(found, excluded_reachable):
            with plan.skipping(facts.id, unless=needs_named and facts.id in named):
                server = _describe(plan, nova, facts, root_disk=root_disk, is_named=facts.id in named)
                described.append(server)
            if not skips_ephemeral:
                plan.omissions |= ephemeral_disk_problem(facts)
        run = _new_run(plan, described, connection.session.get_project_id() or "", names, excluded)
    for group in _group_servers(filter(_disk_ids, described), named):
        server_ids = [each.id for each in group]
        with plan.skipping(*server_ids, unless=needs_named and not named.isdisjoint(server_ids)):
            undescribed = plan.add_set(group, run)
            while undescribed:  # a server that shares all its disks needs backups of its own
                undescribed = plan.add_set(undescribed, run)
    return plan


def plan_project(
    names: Sequence[str],
    cloud: JobCloud,
    volumes: Sequence[VolumeFacts],
    exclusion: Exclusion,
    *,
    root_disk: bool | None,
    needs_named: bool,
    skips_ephemeral: bool = False,
) -> ServerPlan:
    """Plan one backup of each of `volumes` and of each disk of the selected servers, except for the excluded ones.
    With `needs_named`, raise SourceGone or InvalidSpec for a name that is wrong."""
    plan = ServerPlan()
    listed = ServerList()
    found: list[ServerFacts] = []
    with open_connection(cloud) as connection:
        nova = OpenStackNova(connection)
        with plan.skipping(*names, unless=False):
            listed = _list_servers(nova, names)
        if not plan.errors:
            # A project without servers is no mistake, but any other pattern without a match may be one.
            has_servers = listed.servers or listed.unreachable_ids
            wanted = [each for each in names if has_servers or each != _ALL_SERVERS]
            found = _select_servers(plan, listed, wanted, exclusion, needs_named=needs_named)
            _warn_of_exclusion(exclusion, volumes, listed)
        kept = [each for each in found if not exclusion.matches(each)]
        excluded_ids = {each.id for each in (*volumes, *map(root_disk_of, kept)) if exclusion.matches(each)}
        described = []
        for facts in kept:
            with plan.skipping(facts.id, unless=False):
                described.append(_describe_fully(plan, nova, facts, excluded_ids, root_disk=root_disk))
            if not skips_ephemeral:
                plan.omissions |= ephemeral_disk_problem(facts)
        run = _new_run(plan, described, connection.session.get_project_id() or "", names, exclusion.words)
        _add_disjoint_sets(plan, described, _named_ids(kept, names), run)
        for facts in kept:
            lacks_root_disk = root_disk and facts.id in plan.errors and root_disk_id(facts.id) not in excluded_ids
            if lacks_root_disk and may_have_root_disk(nova, facts):
                plan.backups[f"{facts.name} root {len(plan.backups) + 1}"] = {"source": {"rootDiskOf": facts.id}}
    excluded_ids.update(each.id for each in exclusion.disks_of_servers(volumes, listed.servers))
    # The sets decide what remains, not the attachments: those may have changed since Cinder listed the volumes.
    in_sets = {each["source"].get("volumeID") for each in plan.backups.values()}
    remaining = protectable_ids(volumes) - excluded_ids - in_sets
    plan.singles = [each for each in volumes if each.id in remaining]
    return plan


def may_have_root_disk(nova: OpenStackNova, server: ServerFacts) -> bool:
    try:
        return nova.has_root_disk(server)
    except CinderbankError:
        return True


def _list_servers(nova: OpenStackNova, names: Sequence[str]) -> ServerList:
    return nova.list_servers([each.lower() for each in names if is_uuid(each.lower())])


def _select_servers(
    plan: ServerPlan, listed: ServerList, names: Sequence[str], exclusion: Exclusion, *, needs_named: bool
) -> list[ServerFacts]:
    """Return the servers that the names select. Add the wrong names and the unreachable servers to the plan's errors."""
    found: dict[str, ServerFacts] = {}
    for name in names:
        unreachable_ids = [each for each in _unreachable_candidates(listed, name) if not exclusion.matches_id(each)]
        plan.errors |= {each: unreachable_server_error(each) for each in unreachable_ids}
        if unreachable_ids and not any(fnmatchcase(each.name, name) for each in listed.servers):
            continue  # the name may be right
        with plan.skipping(name, unless=needs_named):
            found |= {each.id: each for each in _find_servers(listed.servers, name)}
    return list(found.values())


def _unreachable_candidates(listed: ServerList, name: str) -> Sequence[str]:
    """Return the servers in cells that are down which this name or pattern may mean. Nova shows only their IDs."""
    if any(_is_named(each, name) for each in listed.servers):
        return ()
    if is_uuid(name.lower()):
        return [each for each in listed.unreachable_ids if each == name.lower()]
    return listed.unreachable_ids


def _named_ids(servers: Sequence[ServerFacts], names: Sequence[str]) -> set[str]:
    named: set[str] = set()
    for name in names:
        named.update(each.id for each in servers if _is_named(each, name))
    return named


def _group_servers(servers: Iterable[ServerDescription], named: set[str]) -> list[list[ServerDescription]]:
    """Return the servers of each set."""
    groups: list[list[ServerDescription]] = []
    for server in servers:
        joined = []
        for group in list(groups):
            if any(_share_set(server, each, named) for each in group):
                groups.remove(group)
                joined += group
        groups.append([*joined, server])
    return groups


def _add_disjoint_sets(plan: ServerPlan, servers: Iterable[ServerDescription], named: set[str], run: ServerRun) -> None:
    for group in _group_servers(filter(_disk_ids, servers), named):
        # So a shared volume describes the server with the fewest disks, which may have no other backup for that.
        group.sort(key=lambda each: len(_disk_ids(each)), reverse=True)
        with plan.skipping(*(each.id for each in group), unless=False):
            for server in plan.add_set(group, run):
                say(
                    f"Warning: all disks of {server.name} are backed up as those of other servers. For"
                    " `restore --server`, it needs its root disk or a separate backup."
                )


def _warn_of_exclusion(exclusion: Exclusion, volumes: Sequence[VolumeFacts], listed: ServerList) -> None:
    known: list[VolumeFacts | ServerFacts] = [*volumes, *listed.servers, *map(root_disk_of, listed.servers)]
    for word in exclusion.words:
        if word.lower() not in listed.unreachable_ids and not any(map(Exclusion([word]).matches, known)):
            say(f"Warning: --exclude {word!r} matches no volume and no server.")
    if warning := exclusion.pvc_warning(volumes, listed.servers):
        say(f"Warning: {warning}")


def _without(servers: Collection[ServerFacts], excluded: Sequence[str]) -> list[ServerFacts]:
    """Return the servers that --exclude leaves. Raises InvalidSpec if it excludes all."""
    kept = list(servers)
    for name in excluded:
        matches = list(filter(Exclusion([name]).matches, servers))
        if not matches:
            say(f"Warning: --exclude {name!r} matches no server. It applies to volumes only with --all-volumes.")
        kept = [each for each in kept if each not in matches]
    if servers and not kept:
        raise InvalidSpec(f"--exclude {', '.join(excluded)} leaves no server to back up")
    return kept


def _read_description(nova: OpenStackNova, facts: ServerFacts) -> ServerDescription:
    """Describe the server. The clients only log what they cannot read, such as Neutron, so print that as warnings."""
    logger = logging.getLogger("cinderbank.openstack")
    handler = logging.StreamHandler()
    handler.setLevel(logging.WARNING)
    handler.setFormatter(logging.Formatter("Warning: %(message)s."))
    logger.addHandler(handler)
    try:
        return nova.describe(facts, "pending")
    finally:
        logger.removeHandler(handler)


def _describe(
    plan: ServerPlan, nova: OpenStackNova, facts: ServerFacts, *, root_disk: bool | None, is_named: bool
) -> ServerDescription:
    """Describe the server with the disks to back up. It has none only if the user has chosen that. Raises InvalidSpec."""
    server = _read_description(nova, facts)
    if server.flavor is None:
        say(f"Warning: Nova did not describe {server.name}, so its backup lacks its flavor, networks and devices.")
    server = _with_wanted_root_disk(plan, nova, facts, server, root_disk=root_disk)
    if _disk_ids(server):
        return server
    if root_disk is not False:
        raise InvalidSpec(f"server {server.name!r} has no Cinder volume and no root disk to back up")
    if is_named:
        raise InvalidSpec(f"server {server.name!r} has no Cinder volume, so --no-root-disk leaves nothing to back up")
    say(f"{server.name} has no volume, so --no-root-disk leaves it out.")
    return server


def _describe_fully(
    plan: ServerPlan, nova: OpenStackNova, facts: ServerFacts, excluded_ids: Collection[str], *, root_disk: bool | None
) -> ServerDescription:
    """Describe the server with the disks to back up, which may be none. Raises InvalidSpec, Unavailable."""
    server = _read_description(nova, facts)
    if server.flavor is None:  # such a set would displace the last one from which the server can be created
        raise Unavailable(f"Nova did not describe server {facts.name}")
    if root_disk_id(facts.id) not in excluded_ids:
        server = _with_wanted_root_disk(plan, nova, facts, server, root_disk=root_disk)
    return server.excluding(excluded_ids)


def _with_wanted_root_disk(
    plan: ServerPlan, nova: OpenStackNova, facts: ServerFacts, server: ServerDescription, *, root_disk: bool | None
) -> ServerDescription:
    """Add the root disk if it is requested. Without a choice, add it if it is the only disk, and otherwise note in the
    plan that it is left out: copying it unasked could suspend the guest."""
    if root_disk is False or not (server.image or may_have_root_disk(nova, facts)):
        return server
    if root_disk:
        return server.with_root_disk()
    if _disk_ids(server):
        plan.omissions |= root_disk_problem(facts)
        return server
    say(f"{server.name} has no volume, so its root disk is backed up. Some clouds suspend the guest for that.")
    return server.with_root_disk()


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
