"""Decides from a site's backups which servers and volumes a restore with patterns means. Pure functions."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from fnmatch import fnmatchcase
from functools import cached_property

from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.bank.catalog import name_resolution, selector
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.run_choice import MAX_RUNS_BACK
from cinderbank.client.restore.requests import ServerRequest
from cinderbank.client.server.sets import (
    MAX_SET_LAG,
    ServerSet,
    choose_among_sets,
    choose_named_set,
    is_called,
    matching_sets,
    to_namesake,
)
from cinderbank.errors import CinderbankError, InvalidSpec, SourceGone
from cinderbank.facts import RunWarning
from cinderbank.lineage import SERVER_ID_TAG, SERVER_NAME_TAG, is_root_disk_id, run_from_tags
from cinderbank.text.time_format import format_time

MAX_TIME_BACK = timedelta(hours=60)
"""Between two and three daily runs. Counting runs is not enough, because retention deletes the incomplete ones."""

KEEPS_BACKUPS = RunWarning(
    selector.NEWER_SKIPPED,
    "this continues an interrupted restore with its backups, although the bank has newer ones; another --as-of starts a"
    " new restore",
)


@dataclass(frozen=True, slots=True)
class SelectedServer:
    server_set: ServerSet
    """The chosen set or, if none can be chosen, the newest one."""
    is_named: bool = False
    outdated: str = ""
    """Why the server had probably been deleted before the site's last backups. Empty for a named server."""
    is_retired: bool = False
    """True if a later run proves that. Otherwise its backups may only have failed, or run less often."""
    error: CinderbankError | None = None


@dataclass(slots=True)
class ServerSelection:
    servers: list[SelectedServer] = field(default_factory=list)
    errors: dict[str, CinderbankError] = field(default_factory=dict)
    """The names and patterns for which no set was found."""


def patterns_among(names: Iterable[str], backups: Sequence[Backup]) -> list[str]:
    """Return the values of --server that are patterns. What any backup has as its server's name is never one."""
    candidates = list(filter(has_wildcard, names))
    known = set(map(_server_name, backups)) if candidates else set()
    return [name for name in candidates if name not in known]


def _server_name(backup: Backup) -> str | None:
    server = ServerDescription.from_text(backup.server)
    return server.name if server else backup.tags.get(SERVER_NAME_TAG)


def has_wildcard(name: str) -> bool:
    return any(sign in name for sign in "*?[")


def _matches(name: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(name, each) for each in patterns)


def _is_partial_substitute(server_set: ServerSet, own: Sequence[ServerSet]) -> bool:
    """Return True if the set lacks, not by the user's choice, a part of the server that an older complete set has."""
    lacks_root_disk = server_set.has_missed_root_disk
    lacks_description = server_set.server.flavor is None  # Nova has failed during the backup
    if not lacks_root_disk and not lacks_description:
        return False
    older = [each for each in own if each.rank < server_set.rank and not each.missing]
    if lacks_root_disk:
        return any(each.has_root_disk for each in older)
    return any(each.server.flavor for each in older)


def _was_attached(single: Backup, server_set: ServerSet) -> bool:
    """Return True if a disk of this set still belonged to its server when it was backed up singly."""
    return is_root_disk_id(single.key.volume_id) or single.tags.get(SERVER_ID_TAG) == server_set.server.id


def _run_of(server_set: ServerSet) -> str:
    """Return what the set of a policy's run shares with its repeats."""
    run = run_from_tags(server_set.members[0].tags)
    return run.original_id if run and run.is_of_policy else server_set.server.set_id


class ServerCatalog:
    """The backups that match the --as-of and --tag of a request, by server."""

    def __init__(self, request: ServerRequest, among: Sequence[Backup]) -> None:
        self._request = request
        self._patterns = patterns_among(request.server, among)
        # The sets of other sites are never chosen, but show that a server has been restored there.
        self._wanted = replace(request.wanted, site=None)
        self._sets = matching_sets(among, self._wanted)
        self._points = [each for each in among if selector.is_in_time(each, self._wanted)]
        self._readable_volumes = {each.volume for each in among if not each.unreadable}
        self.newest_backups = {volume: own[0] for volume, own in selector.group_by_volume(self._usable()).items()}
        """The newest good backup of each site and volume."""
        self._sets_of: dict[tuple[str, str], list[ServerSet]] = defaultdict(list)
        for each in sorted(self._sets, key=lambda it: it.rank, reverse=True):
            if request.as_of is None or each.snapshot_at <= request.as_of:
                self._sets_of[each.site, each.server.id].append(each)
        self._namesakes = {key: to_namesake(own) for key, own in self._sets_of.items()}

    def _usable(self) -> Iterator[Backup]:
        return (each for each in self._points if not each.problem and selector.has_tags(each, self._wanted))

    def only_site(self) -> str:
        """Return the site that has the requested servers. Raises InvalidSpec if several have, SourceGone if none."""
        sites = set()
        for newest, *_ in self._sets_of.values():
            is_named = any(is_called(newest.server, name) for name in self._request.server)
            if is_named or _matches(newest.server.name, self._patterns):
                sites.add(newest.site)
        if len(sites) > 1:
            raise InvalidSpec(f"choose a site with --site; these have matching servers: {', '.join(sorted(sites))}")
        return sites.pop() if sites else self._choose_named(None, self._request.server[0], ()).site

    def select(self, site: str, begun_ids: Collection[str] = (), copy_ids: Collection[str] = ()) -> ServerSelection:
        """Choose a set for each requested server. `begun_ids` are the backups that an interrupted run of this command
        has chosen. `copy_ids` are the servers in the target project that a restore has created."""
        selection = ServerSelection()
        newest_sets = [own[0] for own in self._sets_of.values() if own[0].site == site]
        found: dict[str, SelectedServer] = {}
        for each in newest_sets:
            if _matches(each.server.name, self._patterns):
                retired = self._why_retired(each)
                matched = self._select_match(each, retired or self._why_outdated(each, copy_ids), begun_ids)
                found[each.server.id] = replace(matched, is_retired=bool(retired))
        for name in self._request.server:
            if name in self._patterns and any(fnmatchcase(each.server.name, name) for each in newest_sets):
                continue
            try:
                chosen = self._choose_named(site, name, begun_ids)
                found[chosen.server.id] = SelectedServer(chosen, is_named=True)
            except (InvalidSpec, SourceGone) as error:
                selection.errors[name] = error
        selection.servers = sorted(found.values(), key=lambda it: (bool(it.outdated), it.server_set.server.name))
        selection.errors |= self._servers_without_set(site)
        return selection

    def _choose_named(self, site: str | None, name: str, begun_ids: Collection[str]) -> ServerSet:
        sets = [each for each in self._sets if site in (None, each.site)]
        wanted = replace(self._wanted, site=site)
        chosen = choose_named_set(sets, name, wanted, incomplete=self._request.allow_incomplete, among=self._points)
        return self._begun_set_or(chosen, begun_ids)

    def _select_match(self, newest: ServerSet, outdated: str, begun_ids: Collection[str]) -> SelectedServer:
        own = self._sets_of[newest.site, newest.server.id]
        # Retention may leave a part of a deleted server. It is not created, so its volumes need not be complete.
        is_remnant = bool(outdated) and not any(each.is_complete for each in own)
        sets = [each for each in own if not _is_partial_substitute(each, own)]
        for relative in self._relatives(newest):
            # They only cause warnings. One that is named after this server's ID would compete with it.
            sets += [it for it in self._sets_of[relative.site, relative.id] if it.server.name != newest.server.id]
        try:
            chosen = choose_among_sets(
                sets,
                newest.server.id,
                replace(self._wanted, site=newest.site),
                incomplete=self._request.allow_incomplete or is_remnant,
                among=self._points_about(own),
            )
        except (InvalidSpec, SourceGone) as error:
            return SelectedServer(newest, outdated=outdated, error=error)
        if not outdated and self._is_too_far_back(chosen):
            # One disk has kept failing. A server that starts with old data must not pass for a successful recovery.
            message = (
                f"its last complete set is of {format_time(chosen.snapshot_at)}, but it has backups until"
                f" {format_time(self._last_backup_at(chosen))}. Restore it with --server {chosen.server.id}, and add"
                f" --as-of {chosen.snapshot_at.isoformat()} for that set, or --allow-incomplete for its newest one"
            )
            return SelectedServer(chosen, error=InvalidSpec(message))
        return SelectedServer(self._begun_set_or(chosen, begun_ids), outdated=outdated)

    def _is_too_far_back(self, chosen: ServerSet) -> bool:
        """Return True if the set would lose so much newer data that the user has to choose, as for a group of PVCs."""
        newer_runs = {_run_of(each) for each in self._newer_sets(chosen) if not each.is_single}
        return len(newer_runs) > MAX_RUNS_BACK or self._last_backup_at(chosen) - chosen.snapshot_at > MAX_TIME_BACK

    def _newer_sets(self, chosen: ServerSet) -> list[ServerSet]:
        own = self._sets_of[chosen.site, chosen.server.id]
        return [each for each in own if each.members and each.rank > chosen.rank]

    def _last_backup_at(self, chosen: ServerSet) -> datetime:
        """Return when a disk of the set's server was last backed up, in a set or singly."""
        times = [each.snapshot_at for each in (chosen, *self._newer_sets(chosen))]
        for member in chosen.members:
            newest = self.newest_backups.get((member.site, member.volume_id))
            if newest and _was_attached(newest, chosen):
                times.append(newest.at)
        return max(times)

    def _points_about(self, own: Sequence[ServerSet]) -> list[Backup]:
        """Return the backups that may be of this server's volumes. The others would only slow its choice down."""
        server = self._namesakes[own[0].site, own[0].server.id]
        volume_ids = set(server.origins).union(*(each.server.needed_volume_ids for each in own))

        def may_be_its(point: Backup) -> bool:
            is_its = point.origin in volume_ids or point.tags.get(SERVER_ID_TAG) == server.id
            return is_its or point.volume not in self._readable_volumes

        return list(filter(may_be_its, self._points))

    def _begun_set_or(self, chosen: ServerSet, begun_ids: Collection[str]) -> ServerSet:
        """Prefer the set that an interrupted command has begun to restore. A newer one would duplicate its volumes."""
        for each in self._sets_of[chosen.site, chosen.server.id]:
            is_allowed = each.is_complete or self._request.allow_incomplete
            if is_allowed and any(member.backup_id in begun_ids for member in each.members):
                return chosen if each.rank >= chosen.rank else replace(each, of_choice=(KEEPS_BACKUPS,))
        return chosen

    def _relatives(self, newest: ServerSet) -> list[name_resolution.Namesake]:
        """Return the other servers, at any site, that have had one of its volumes or a restored copy of one."""
        server = self._namesakes[newest.site, newest.server.id]
        return [each for each in self._namesakes.values() if each.id != server.id and each.origins & server.origins]

    def _why_retired(self, newest: ServerSet) -> str:
        """Return "" unless a later complete run of the selection that last had the server lacks it."""
        own = self._sets_of[newest.site, newest.server.id]
        last_run = next((each.server.run for each in own if each.server.run), None)
        if last_run is None:
            return ""
        for sets in self._complete_runs.get((newest.site, last_run.selection), ()):
            first = min(sets, key=lambda each: each.rank)
            # A run with a time in the future may really be older than the server.
            is_later = first.rank > newest.rank and first.snapshot_at > newest.snapshot_at
            if is_later and not any(each.last.is_future for each in sets):
                return (
                    f"its newest set is of {format_time(newest.snapshot_at)}, and the complete run of"
                    f" {format_time(first.snapshot_at)} lacks it"
                )
        return ""

    @cached_property
    def _complete_runs(self) -> dict[tuple[str, str], list[list[ServerSet]]]:
        """By site and selection: the sets of each run that has a set of every server that it was to back up."""
        sets_by_run: dict[tuple[str, str, str], list[ServerSet]] = defaultdict(list)
        for own in self._sets_of.values():
            for each in own:
                if run := each.server.run:
                    sets_by_run[each.site, run.selection, run.id].append(each)
        complete: dict[tuple[str, str], list[list[ServerSet]]] = defaultdict(list)
        for (site, selection, _), sets in sets_by_run.items():
            # A policy counts its servers again for each batch.
            expected = max(each.server.run.server_count for each in sets if each.server.run)
            if len({each.server.id for each in sets}) >= expected:
                complete[site, selection].append(sets)
        return complete

    def _why_outdated(self, newest: ServerSet, copy_ids: Collection[str]) -> str:
        server = self._namesakes[newest.site, newest.server.id]
        date = f"its newest set is of {format_time(newest.snapshot_at)}"
        for other in self._namesakes.values():
            # Two projects may share a site name. If a recovery takes days, the backups of the servers that are back
            # say nothing about those that are not.
            is_recovered = other.id in copy_ids and name_resolution.are_apart(other, server)
            if other.site == server.site and not is_recovered and self._has_outlasted(other, newest):
                return f"{date}, over a day older than the site's newest"
        for other in self._relatives(newest):
            if other.site == server.site and self._has_replaced(other, server):
                return f"{date}, and server {other.id} has replaced it"
        return ""

    def _has_outlasted(self, other: name_resolution.Namesake, newest: ServerSet) -> bool:
        """Return True if the backups of `other` went on for over a day after this last set of a server."""
        for each in self._sets_of[other.site, other.id]:
            # Somebody's backup of one volume does not show that the backups of servers were still running.
            is_comparable = newest.is_single or not each.is_single
            if is_comparable and not each.last.is_future:
                return each.snapshot_at - newest.snapshot_at > MAX_SET_LAG
        return False

    def _has_replaced(self, other: name_resolution.Namesake, server: name_resolution.Namesake) -> bool:
        """Return True if `other` is the server restored under its name, or has since booted from its boot volume."""
        new = self._sets_of[other.site, other.id][0].server
        old = self._sets_of[server.site, server.id][0].server
        if new.name == old.name and name_resolution.is_successor(other, server):
            return True
        boot_ids = {each.volume_id for each in old.volumes if each.boot}
        return other.first_at > server.last_at and any(it.boot and it.volume_id in boot_ids for it in new.volumes)

    def _servers_without_set(self, site: str) -> dict[str, CinderbankError]:
        """Return an error for each matching server whose volumes the site's last day of backups has only singly."""
        newest = [it for it in self.newest_backups.values() if it.key.site == site]
        last_at = max((each.at for each in newest), default=name_resolution.NEVER)
        errors: dict[str, CinderbankError] = {}
        for each in newest:
            server_id = each.tags.get(SERVER_ID_TAG)
            name = each.tags.get(SERVER_NAME_TAG, "")
            has_no_set = server_id is not None and (site, server_id) not in self._sets_of
            if has_no_set and _matches(name, self._patterns) and last_at - each.at <= MAX_SET_LAG:
                errors[str(server_id)] = SourceGone(
                    f"server {name or server_id!r} has no set, because its volumes were backed up one by one; --all-volumes restores"
                    " them, and you have to create the server"
                )
        return errors

    def unreadable_volumes(self, site: str) -> list[Backup]:
        """Return a backup of each volume that has no readable one. Nothing shows whether a pattern means its server."""
        found = {
            it.volume: it for it in self._points if it.key.site == site and it.volume not in self._readable_volumes
        }
        return list(found.values())

    def volumes_kept_by(self, server_set: ServerSet) -> set[str]:
        """Return the volumes of this set that, by their newest backups, have not left the server since."""
        in_sets: set[str] = set()
        for each in self._sets_of[server_set.site, server_set.server.id]:
            if not each.is_single:
                in_sets.update(member.backup_id for member in each.members)

        def is_kept(member: Backup) -> bool:
            newest = self.newest_backups.get((member.site, member.volume_id))
            if newest is None or newest.key.backup_id in in_sets:
                return True
            # A volume is backed up singly on request, or in a run in which Nova fails. If that has gone on for longer,
            # the set is too old to stand for the volume.
            return _was_attached(newest, server_set) and newest.at - server_set.snapshot_at <= MAX_TIME_BACK

        return {each.volume_id for each in server_set.members if is_kept(each)}
