"""Finds the sets of servers among backups, and the server that a name means. `choose_backups` chooses among its sets."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from cinderbank.api.recovery_point import sanitize_text
from cinderbank.backup.server_metadata import AttachedVolume, ServerDescription
from cinderbank.bank.catalog import divergence, name_resolution, selector
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.run_choice import RunChoiceMode, choose_backups
from cinderbank.bank.catalog.runs import ExpectedVolumes, Run, is_complete, server_group
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.facts import BackupSelector, RunWarning, VolumeId
from cinderbank.lineage import (
    CONSISTENT_TAG,
    RESTORED_FROM,
    SERVER_BOOT_TAG,
    SERVER_DEVICE_TAG,
    SERVER_ID_TAG,
    SERVER_NAME_TAG,
    TOGETHER_TAG,
    origin_volume_id,
    owner_tag,
    root_disk_id,
)
from cinderbank.text.durations import format_spec_duration
from cinderbank.text.time_format import format_time

MAX_SET_LAG = timedelta(days=1)
"""A server whose newest set is further behind those of other servers has probably been deleted."""
_ROOT_DISKS_LEFT_OUT = "RootDisksLeftOut"


@dataclass(frozen=True, slots=True)
class ServerSet:
    """The backups of one server that were made together. It is a run whose expected volumes are those of the server."""

    server: ServerDescription
    last: Backup
    """The backup with the last snapshot. Its `run` is this set."""
    members: tuple[Backup, ...]
    """In the order of the server's volumes, without damaged ones."""
    of_choice: tuple[RunWarning, ...] = ()
    """The warnings about what was skipped when this set was chosen."""
    lineage: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The metadata of each volume that has a backup in this set, even a damaged one."""
    peers: Mapping[str, Sequence[ServerDescription]] = field(default_factory=dict)
    """By the ID of a multi-attach volume: the other servers whose sets have the same backup of it."""

    @property
    def site(self) -> str:
        return self.last.site

    @property
    def snapshot_at(self) -> datetime:
        return self.last.at

    @property
    def rank(self) -> tuple[bool, datetime]:
        """Greater is newer; see `Backup.rank`."""
        return self.last.rank[:2]

    @property
    def is_complete(self) -> bool:
        return self.last.run.is_complete

    @property
    def missing(self) -> tuple[AttachedVolume, ...]:
        present = {each.volume_id for each in self.members}
        return tuple(each for each in self.server.volumes if not each.excluded and each.volume_id not in present)

    @property
    def gap(self) -> str:
        volumes = ", ".join(map(self.label_of, self.missing))
        return f"the set of {format_time(self.snapshot_at)} has no good backup of {volumes}"

    def label_of(self, volume: AttachedVolume) -> str:
        is_root_disk = volume.volume_id == root_disk_id(self.server.id)
        return f"{volume.volume_id} {'(root disk)' if is_root_disk else volume.device}".strip()

    def describe_root_disk(self) -> str:
        """Say how far apart the root disk and the data volumes were taken. Empty unless the set has both."""
        times: dict[str, datetime] = {each.volume_id: each.at for each in self.members}
        if not (began_at := times.pop(root_disk_id(self.server.id), None)) or not times:
            return ""
        first = min(times.values())
        delay = format_spec_duration(max(began_at, first) - first) or "0s"  # the clocks of Cinder and Glance may differ
        return f"its copy began {delay} after the snapshots of the data volumes ({format_time(first)})"

    @property
    def is_single(self) -> bool:
        """True for a backup of the server's only volume, which was selected as a volume and not with its server."""
        return any(SERVER_ID_TAG in each.tags for each in self.members)

    @property
    def has_missed_root_disk(self) -> bool:
        """True if the server had a root disk, and nobody chose to leave it out: only its volume was selected."""
        return self.is_single and bool(self.server.image)

    @property
    def has_root_disk(self) -> bool:
        return any(each.volume_id == root_disk_id(self.server.id) for each in self.members)

    @property
    def has_boot_volume(self) -> bool:
        return any(each.boot and each.volume_id == self.members[0].volume_id for each in self.server.volumes)

    def describe_sharing(self) -> Iterator[str]:
        for volume_id, others in self.peers.items():
            names = ", ".join(each.name for each in others)
            yield f"volume {volume_id}, with {names}; its type needs multiattach"

    def warnings(self) -> Iterator[str]:
        if self.missing:
            yield f"INCOMPLETE: {self.gap}"
        if excluded := [each.device or each.volume_id for each in self.server.volumes if each.excluded]:
            yield f"its backup excluded {', '.join(excluded)}"
        if self.server.image:
            yield f"its root disk was not a volume, and has no backup in this set; it came from the image {self.server.image}"
        if self.server.flavor and self.server.flavor.ephemeral_gib:
            yield f"its ephemeral disks ({self.server.flavor.ephemeral_gib} GiB) have no backup, so their data does not come back"
        volumes = [each for each in self.members if each.volume_id != root_disk_id(self.server.id)]
        if len(volumes) > 1 and any(each.tags.get(TOGETHER_TAG) != "true" for each in volumes):
            yield "its snapshots were not taken together; compare their times"
        if any(each.tags.get(CONSISTENT_TAG) == "false" for each in self.members):
            yield "a hook failed, so the data may only be crash-consistent"


def matching_sets(backups: Iterable[Backup], wanted: BackupSelector) -> list[ServerSet]:
    """Return the sets with the wanted site and tags, of any time."""
    of_servers = (each for each in backups if each.server and not each.unreadable)
    of_site = (each for each in of_servers if wanted.site in (None, each.site))
    return list(_group_into_sets(each for each in of_site if wanted.tags.items() <= each.tags.items()))


def choose_among_sets(
    all_sets: Sequence[ServerSet], name: str, wanted: BackupSelector, *, incomplete: bool, among: Sequence[Backup]
) -> ServerSet:
    """Return the newest complete set of the server with this name or ID. With `incomplete` the newest set, whatever it
    lacks. `all_sets` is the result of `matching_sets`, and `among` are all backups, also those without a server. Raises
    SourceGone, InvalidSpec, also if a key would open a newer backup."""
    among = [each for each in among if wanted.site in (None, each.key.site) and selector.is_in_time(each, wanted)]
    sets = [each for each in all_sets if wanted.as_of is None or each.snapshot_at <= wanted.as_of]
    late = _late_set_hints(all_sets, name, wanted.as_of)
    if not any(is_called(each.server, name) for each in sets):
        raise _no_match_error(name, sets, among, wanted, late)
    sets.sort(key=lambda each: each.rank, reverse=True)
    sets_of: dict[tuple[str, str], list[ServerSet]] = defaultdict(list)
    for each in sets:
        sets_of[each.site, each.server.id].append(each)
    namesakes = _find_namesakes(name, sets_of)
    former = _former_holders(name, namesakes, sets_of)
    namesakes = [each for each in namesakes if each not in former]
    servers = {(each.site, each.id) for each in namesakes}
    remaining = namesakes
    tried: list[ServerSet] = []
    while namesake := name_resolution.current_namesake(remaining):
        own = sets_of[namesake.site, namesake.id]
        if found := _choose_set(own, allows_incomplete=incomplete):
            newer = [it for it in sets if (it.site, it.server.id) in servers and it.snapshot_at > found.snapshot_at]
            warnings = selector.limit_warnings(
                (
                    *selector.warn_if_followed(namesake, remaining, "server"),
                    *_former_holder_warnings(name, former),
                    *_successor_warnings(namesake, [own for key, own in sets_of.items() if key not in servers]),
                    *_root_disk_warnings(found, own),
                    *(_skipped_set_warning(each, found) for each in newer),
                    *_skip_warnings(found, newer, among, wanted, late),
                )
            )
            return replace(found, of_choice=warnings)
        # A restored server has had no complete set yet. The server that it came from has an earlier state of its data.
        tried += own
        remaining = [each for each in remaining if name_resolution.are_related(namesake, each)]
    if not tried:
        raise _ambiguous_name_error(name, namesakes)
    raise InvalidSpec(
        f"server {name!r} has no complete set: {tried[0].gap}; --allow-incomplete restores the other volumes"
    )


def choose_named_set(
    all_sets: Sequence[ServerSet], name: str, wanted: BackupSelector, *, incomplete: bool, among: Sequence[Backup]
) -> ServerSet:
    """Like `choose_among_sets`, but a set that has missed the root disk needs `incomplete` too."""
    found = choose_among_sets(all_sets, name, wanted, incomplete=incomplete, among=among)
    if found.has_missed_root_disk and not incomplete:
        hints = "".join(f"; {each.message}" for each in found.of_choice if each.reason == _ROOT_DISKS_LEFT_OUT)
        raise InvalidSpec(
            f"the newest set of server {name!r}, of {format_time(found.snapshot_at)}, is a backup of only its data"
            f" volume{hints}. --allow-incomplete restores that volume without the root disk"
        )
    return found


def _choose_set(newest_first: Sequence[ServerSet], *, allows_incomplete: bool) -> ServerSet | None:
    """A server is a consistency group, because it may not start without one of its disks."""
    usable = {each.last.key: each for each in newest_first if each.members}
    if not usable:
        return None
    mode = RunChoiceMode.MIXED if allows_incomplete else RunChoiceMode.GROUPS
    chosen = choose_backups({"server": [each.last for each in usable.values()]}, mode).backups.get("server")
    return usable[chosen.key] if chosen else None


def is_called(server: ServerDescription, name: str) -> bool:
    return name == server.name or name.lower() == server.id


def _find_namesakes(
    name: str, sets_of: Mapping[tuple[str, str], Sequence[ServerSet]]
) -> list[name_resolution.Namesake]:
    """Return the servers that the name may mean. `sets_of` has the sets of each site and server ID, newest first."""
    ever_called = []
    for key in sorted(sets_of):
        if any(is_called(each.server, name) for each in sets_of[key]):
            ever_called.append(to_namesake(sets_of[key]))
    namesakes = name_resolution.link_lineages(ever_called)
    still_called = [each for each in namesakes if sets_of[each.site, each.id][0].server.name == name]

    def has_passed_name_on(server: name_resolution.Namesake) -> bool:
        """A server that was renamed leaves the name to a related one that has it now."""
        return server not in still_called and any(name_resolution.are_related(server, each) for each in still_called)

    return [each for each in namesakes if not has_passed_name_on(each)]


def _former_holders(
    name: str, namesakes: Sequence[name_resolution.Namesake], sets_of: Mapping[tuple[str, str], Sequence[ServerSet]]
) -> list[name_resolution.Namesake]:
    """Return the servers whose name has passed to a new, unrelated one in the same project."""

    def has_taken_name(new: name_resolution.Namesake, old: name_resolution.Namesake) -> bool:
        if name_resolution.are_related(new, old) or name_resolution.are_apart(new, old):
            return False
        new_times = _trusted_times([each for each in sets_of[new.site, new.id] if each.server.name == name])
        old_times = _trusted_times([each for each in sets_of[old.site, old.id] if each.server.name == name])
        if not new_times or not old_times:
            return False
        # Of two that had the name at once, the one whose backups have ended may be the one that the user has lost.
        is_later = min(new_times) - max(old_times) > name_resolution.SAME_RUN_WINDOW
        return is_later and max(new_times) - max(old_times) > MAX_SET_LAG

    def has_lost_name(old: name_resolution.Namesake) -> bool:
        return any(has_taken_name(new, old) for new in namesakes)

    return list(filter(has_lost_name, namesakes))


def _trusted_times(sets: Sequence[ServerSet]) -> list[datetime]:
    """Return the times of the sets, without those in the future if there are others."""
    return [each.snapshot_at for each in sets if not each.last.is_future] or [each.snapshot_at for each in sets]


def _former_holder_warnings(name: str, former: Sequence[name_resolution.Namesake]) -> Iterator[RunWarning]:
    if former:
        last = max(former, key=lambda each: each.last_at)
        yield RunWarning(
            selector.VOLUME_SUPERSEDED,
            f"another server was called {name!r} before: {last.id}, last backed up at {format_time(last.last_at)}. If you"
            " mean that one, give its id",
        )


def _late_set_hints(sets: Iterable[ServerSet], name: str, as_of: datetime | None) -> dict[str, str]:
    """Return a hint, by ID, for each backup before `as_of` whose set was completed after it. A root disk may be copied
    hours after the snapshots of its set."""
    if as_of is None:
        return {}
    hints: dict[str, str] = {}
    for each in sets:
        if each.is_complete and is_called(each.server, name):
            for member in each.members:
                if member.at <= as_of < each.snapshot_at:
                    hints[member.backup_id] = f"its set is complete only with --as-of {each.snapshot_at.isoformat()}"
    return hints


def _no_match_error(
    name: str, sets: Iterable[ServerSet], among: Sequence[Backup], wanted: BackupSelector, late: Mapping[str, str]
) -> InvalidSpec | SourceGone:
    if locked := next((each.unreadable for each in among if each.is_locked), None):
        return InvalidSpec(f"no readable backup of a server {name!r} matches: {locked.message}", reason=locked.reason)
    if hint := next(iter(late.values()), None):
        return SourceGone(f"no backup of a server {name!r} matches; {hint}")
    if message := _describe_single_backups(name, among, wanted):
        return SourceGone(message)
    others = ", ".join(sorted({each.server.name for each in sets})[:20]) or "none"
    return SourceGone(f"no backup of a server {name!r} matches; servers with a matching backup: {others}")


def _ambiguous_name_error(name: str, namesakes: Sequence[name_resolution.Namesake]) -> InvalidSpec:
    servers = sorted((each.site, each.id) for each in namesakes)
    listed = ", ".join(f"{server_id} at {site}" for site, server_id in servers[:20])
    message = f"several servers are called {name!r}; give its id or --site: {listed}"
    rivals = name_resolution.without_replaced(namesakes)
    if len(rivals) > 1 and all(name_resolution.are_related(rivals[0], each) for each in rivals[1:]):
        options = divergence.format_choice_options(rivals) or "an id"
        message += f". {divergence.describe_divergence(rivals, 'server')}. Choose with {options}"
    elif len({each.id for each in namesakes}) > 1:  # a site is known by its name, but an ID says nothing
        for each in sorted(namesakes, key=lambda it: it.last_at, reverse=True)[:20]:
            message += f". {each.id} has sets from {format_time(each.first_at)} to {format_time(each.last_at)}"
    return InvalidSpec(message)


def _describe_single_backups(name: str, among: Iterable[Backup], wanted: BackupSelector) -> str:
    """Return a message with the newest good backup of each volume of a server that has no set, or "" if none."""
    ours = (each for each in among if name in (each.tags.get(SERVER_NAME_TAG), each.tags.get(SERVER_ID_TAG)))
    volumes = selector.group_by_volume(each for each in ours if not each.problem and selector.has_tags(each, wanted))
    newest = [own[0] for own in volumes.values()][:20]
    shown = []
    for each in sorted(newest, key=lambda it: it.tags.get(SERVER_DEVICE_TAG, "")):
        device = sanitize_text(each.tags.get(SERVER_DEVICE_TAG, "unknown device"), 45)
        if each.tags.get(SERVER_BOOT_TAG) == "true":
            device += ", boot"
        shown.append(f"{each.key.backup_id} ({device})")
    if not shown:
        return ""
    return (
        f"server {name!r} has no set, because its volumes were backed up one by one. Their newest backups are"
        f" {', '.join(shown)}; give these ids instead of --server"
    )


def to_namesake(own: Sequence[ServerSet]) -> name_resolution.Namesake:
    """Describe a server for name resolution from its sets, newest first. The oldest shows what it was created from."""
    first = own[-1]
    found = name_resolution.build_namesake(first.site, first.server.id, _trusted_times(own), first.lineage)
    origins: set[str] = set()
    owners: list[str | None] = []
    states = []
    for server_set in own:
        origins.update(origin_volume_id(*each) for each in server_set.lineage.items())
        origins.update(each.volume_id for each in server_set.missing)
        owners += [owner_tag(each.tags) for each in server_set.members]
        fingerprint = ""
        if not server_set.missing:
            fingerprint = name_resolution.combine_fingerprints(each.fingerprint for each in server_set.members)
        states.append(name_resolution.DataState(server_set.snapshot_at, fingerprint))
    known_owners = tuple(dict.fromkeys(filter(None, owners)))
    return replace(found, origins=frozenset(origins), owners=known_owners, states=tuple(states))


def _successor_warnings(
    namesake: name_resolution.Namesake, others: Iterable[Sequence[ServerSet]]
) -> Iterator[RunWarning]:
    for own in others:
        other = to_namesake(own)
        if name_resolution.have_diverged(other, namesake):
            text = divergence.describe_divergence(name_resolution.link_lineages((namesake, other)), "server")
            yield RunWarning(selector.DIVERGED, f"server {own[0].server.name!r} descends from the same data. {text}")
        elif name_resolution.is_successor(other, namesake):
            yield RunWarning(
                selector.VOLUME_SUPERSEDED,
                f"server {own[0].server.name!r} ({own[0].server.id} at {own[0].site}) has volumes that were restored"
                f" from this one, and a set of {format_time(own[0].snapshot_at)}",
            )


def _root_disk_warnings(found: ServerSet, sets: Sequence[ServerSet]) -> Iterator[RunWarning]:
    whole = [each for each in sets if each.is_complete and each.has_root_disk]
    if found.server.image and whole:
        message = f"this set lacks the root disk; --as-of {whole[0].snapshot_at.isoformat()} selects a set that has it"
        yield RunWarning(_ROOT_DISKS_LEFT_OUT, message)


def _skipped_set_warning(newer: ServerSet, found: ServerSet) -> RunWarning:
    replaced = (
        f"server {found.server.id} has replaced {newer.server.id}, with a set of {format_time(newer.snapshot_at)}"
    )
    reason = f"{newer.gap}; --allow-incomplete selects it" if newer.missing else replaced
    if newer.last.is_future:
        reason = f"the set of {format_time(newer.snapshot_at)} is skipped, because its time is in the future"
    return RunWarning(selector.NEWER_SKIPPED, f"this is not its newest set: {reason}")


def _skip_warnings(
    found: ServerSet,
    newer: Sequence[ServerSet],
    among: Sequence[Backup],
    wanted: BackupSelector,
    reasons: Mapping[str, str],
) -> list[RunWarning]:
    """Warn of newer backups that are in none of these sets: those of the server's volumes, and unreadable ones of
    unknown volumes. `reasons` are by backup ID. Raises InvalidSpec if a key would open one."""
    ours: set[tuple[str, str]] = set()
    in_sets: set[str] = set()
    for known in (found, *newer):
        ours.update((known.site, volume_id) for volume_id in known.server.needed_volume_ids)
        in_sets.update(each.backup_id for each in known.members)
    ours |= {
        each.volume for each in among if each.tags.get(SERVER_ID_TAG) == found.server.id and each.at > found.snapshot_at
    }
    ours |= {
        each.volume
        for each in among
        if (each.key.site, each.metadata.get(RESTORED_FROM)) in ours
        and each.tags.get(SERVER_NAME_TAG) == found.server.name
    }
    readable = selector.group_by_volume(among)
    later = [each for each in among if each.at > found.snapshot_at and each.key.backup_id not in in_sets]
    may_be_ours = [each for each in later if each.volume in ours or each.volume not in readable]
    skipped = [each for each in may_be_ours if each.unreadable or selector.has_tags(each, wanted)]
    if locked := max((each for each in skipped if each.is_locked), key=lambda each: each.rank, default=None):
        raise selector.key_needed_error(locked, f"give --as-of {found.snapshot_at.isoformat()}")
    return selector.skip_warnings(
        (each, each.problem or reasons.get(each.key.backup_id, "it is not part of a set of this server"))
        for each in skipped
    )


def _group_into_sets(backups: Iterable[Backup]) -> Iterator[ServerSet]:
    # Not grouped by server: a multi-attach volume has one backup in a run, which describes only one of its servers.
    runs: dict[tuple[str, str], list[Backup]] = defaultdict(list)
    descriptions: dict[tuple[str, str], list[ServerDescription]] = defaultdict(list)
    for backup in backups:
        if server := ServerDescription.from_text(backup.server):
            runs[backup.site, server.set_id].append(backup)
            descriptions[backup.site, server.set_id].append(server)
    for key, run in runs.items():
        by_volume = {each.volume_id: each for each in run}
        not_bootable = {each.volume_id for each in run if not each.bootable}
        servers = list(_longest_descriptions(descriptions[key]))
        shared = _servers_of_shared_volumes(servers)
        for server in servers:
            present = [by_volume[VolumeId(each.volume_id)] for each in server.volumes if each.volume_id in by_volume]
            if present:
                found = make_set(server.with_boot_volume(not_bootable), present)
                own_shared = (each.volume_id for each in found.members if each.volume_id in shared)
                yield replace(found, peers={each: _others(shared[each], server) for each in own_shared})


def _servers_of_shared_volumes(servers: Iterable[ServerDescription]) -> dict[str, list[ServerDescription]]:
    by_volume: dict[str, list[ServerDescription]] = defaultdict(list)
    for server in servers:
        for volume in server.volumes:
            by_volume[volume.volume_id].append(server)
    return {volume_id: own for volume_id, own in by_volume.items() if len(own) > 1}


def _others(servers: Iterable[ServerDescription], server: ServerDescription) -> list[ServerDescription]:
    return [each for each in servers if each.id != server.id]


def _longest_descriptions(descriptions: Sequence[ServerDescription]) -> Iterable[ServerDescription]:
    """Return one description of each server. They differ if a volume was attached while the backups were created. The
    longest one counts, so that a set without that volume is incomplete."""
    shortest_first = sorted(descriptions, key=lambda each: (len(each.volumes), each.flavor is not None))
    return {each.id: each for each in shortest_first}.values()


def make_set(server: ServerDescription, present: Sequence[Backup]) -> ServerSet:
    """A restore of one server needs only its own volumes, even if hooks tie them to others."""
    usable = {each.volume_id: each for each in present if not each.fault}
    run = Run(
        server.set_id,
        server.set_id,
        group=server_group(server.id),
        server_volumes=server.needed_volume_ids,
        is_complete=is_complete(ExpectedVolumes(ids=server.needed_volume_ids), usable),
        members=tuple(usable),
    )
    last = replace(max(present, key=lambda each: each.at), run=run)
    return ServerSet(server, last, tuple(usable.values()), lineage={each.volume_id: each.metadata for each in present})
