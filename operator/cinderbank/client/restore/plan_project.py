"""Plans `restore --server` with patterns or with --all-volumes, which can be repeated until everything is back."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from hashlib import sha256

from cinderbank.api.run_status import SourceVolume
from cinderbank.api.view import or_empty
from cinderbank.bank.catalog.selector import Point
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.restore.backend import PlanningBackend
from cinderbank.client.restore.dry_run import PlannedRestore
from cinderbank.client.restore.plan import COMMAND_ANNOTATION, RestorePlan
from cinderbank.client.restore.plan_volumes import (
    backup_source,
    newest_spec,
    plan_from_dry_runs,
    plan_site_volumes,
    with_catalog_lag,
)
from cinderbank.client.restore.project_state import (
    SERVER_NOT_RESTORED,
    EarlierWork,
    ProjectState,
    ServerAction,
    ServerStep,
)
from cinderbank.client.restore.requests import AllVolumesRequest, ServerRequest, require_one_volume
from cinderbank.client.restore.server_plan import restored_from
from cinderbank.client.restore.server_selection import KEEPS_BACKUPS, ServerCatalog, ServerSelection
from cinderbank.client.restore.servers import ServerMember, ServerSet
from cinderbank.client.run_specs import restore_spec
from cinderbank.errors import InvalidSpec, format_count, format_names
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import Raw
from cinderbank.lineage import RESTORED_BACKUP_ID, RESTORED_FROM
from cinderbank.mappings import deep_merge


@dataclass(frozen=True, slots=True)
class VolumeStep:
    """What the command does about one backup."""

    backup_id: str
    planned: PlannedRestore
    earlier: EarlierWork
    is_last: bool = False
    """True if only an outdated server has it."""

    @property
    def is_new(self) -> bool:
        return self.earlier == EarlierWork()

    @property
    def problem(self) -> ObjectProblem | None:
        return self.planned.problem if self.is_new else self.earlier.problem


@dataclass(frozen=True, slots=True)
class ProjectPlan:
    servers: Sequence[ServerStep]
    volumes: Sequence[VolumeStep]
    """Each backup once, in the order of the restores. None has a problem."""
    table: RestorePlan
    """The new restores, and all warnings and problems."""
    command: str

    def restores(self, *, last: bool) -> list[Raw]:
        """Return the VolumeRestores to continue, and those to create, which have no name yet."""
        found = []
        for each in self.volumes:
            if each.is_last != last:
                continue
            if each.earlier.run:
                found.append(each.earlier.run)
            elif each.is_new:
                annotations = {COMMAND_ANNOTATION: self.command}
                found.append(deep_merge(each.planned.body, {"metadata": {"annotations": annotations}}))
        return found


def command_digest(request: ServerRequest) -> str:
    """Identify the repeats of a command. They may add --site or a name map, and "3 hours ago" stays the same."""
    options = [sorted(request.server), request.as_of_text, sorted(request.tag), request.allow_incomplete]
    return sha256(json.dumps(options).encode()).hexdigest()[:16]


@dataclass(frozen=True)
class ProjectPlanner:
    backend: PlanningBackend
    request: ServerRequest
    catalog: ServerCatalog
    points: Sequence[Point]
    may_lag: bool
    """True if the bank may have newer backups than `points`."""
    state: ProjectState
    creation_problems: Callable[[ServerSet], Sequence[str]]

    def plan(self) -> ProjectPlan:
        """Raises InvalidSpec if the site is not clear or the catalog may lack servers, SourceGone if nothing matches."""
        request = self.request
        site_volumes = self.backend.volumes(request.site or (None if request.all_volumes else self.catalog.only_site()))
        site = site_volumes[0][0]
        copy_ids = {each.id for each in self.state.servers if restored_from(each)}
        selection = self.catalog.select(site, self.state.begun, copy_ids)
        if not selection.servers and not request.all_volumes:
            raise next(iter(selection.errors.values()))
        servers = [self.state.step_for(each, creates=request.create_server) for each in selection.servers]
        if self.may_lag:
            servers = self._compared_with_bank(servers)
        members = self._plan_members(servers)
        all_ids = {volume_id for _, volume_id in site_volumes if request.all_volumes}
        remaining_ids = all_ids - self._volumes_kept_by(servers)
        copied_ids = remaining_ids.intersection(self.state.restored_among(all_ids))
        singles = self._plan_remaining(site, sorted(remaining_ids - copied_ids), servers)
        servers = [self._checked(each, members) for each in servers]
        volumes = _in_order(servers, members, singles)
        require_one_volume([each.backup_id for each in volumes], request)

        problems = self._server_problems(site, selection, servers)
        problems |= {each.planned.label: each.problem for each in (*members.values(), *singles) if each.problem}
        table = self._table(servers, volumes, problems)
        if copied_ids:
            names = format_names(sorted(copied_ids))
            note = f"the backups of {names} are left out, because a restore has created these volumes here; restore them by ID"
            table = replace(table, warnings=[*table.warnings, note])
        return ProjectPlan(servers, volumes, table, self.state.command)

    def _server_problems(
        self, site: str, selection: ServerSelection, servers: Sequence[ServerStep]
    ) -> dict[str, ObjectProblem]:
        causes = {f"server {name}": error.message for name, error in selection.errors.items()}
        causes |= {each.label: each.message for each in servers if each.action is ServerAction.NOT_POSSIBLE}
        for point in self.catalog.unreadable_volumes(site):
            causes[point.key.volume_id] = f"{point}, may be of a matching server, but {point.problem}"
        return {label: explain_reason(SERVER_NOT_RESTORED, cause) for label, cause in causes.items()}

    def _compared_with_bank(self, servers: Sequence[ServerStep]) -> list[ServerStep]:
        first = {each.label: each.server_set.members[0] for each in servers if each.needs_volumes}
        specs = {label: newest_spec(self.backend, self.request, it.site, it.volume_id) for label, it in first.items()}
        readable_ids = {each.key.backup_id for each in self.points if not each.unreadable}
        steps = {each.label: each for each in servers}
        for newest in self._dry_runs(specs):
            step = steps[newest.label]
            try:
                steps[step.label] = replace(step, server_set=with_catalog_lag(step.server_set, newest, readable_ids))
            except InvalidSpec as error:
                steps[step.label] = step.refused(error.message)
        return list(steps.values())

    def _dry_runs(self, specs: dict[str, Raw]) -> Sequence[PlannedRestore]:
        return self.backend.plan(specs) if specs else ()

    def _backup_spec(self, site: str, backup_id: str) -> Raw:
        source = backup_source(self.backend.bank_name, site, backup_id)
        return restore_spec(self.request, source, self.backend.credentials)

    def _plan_members(self, servers: Sequence[ServerStep]) -> dict[str, VolumeStep]:
        """Plan the volumes of the servers, by backup ID. A multi-attach volume has one backup for all its servers."""
        users: dict[str, list[ServerStep]] = {}
        for step in servers:
            for member in self._wanted_members(step, servers):
                users.setdefault(member.backup_id, []).append(step)
        specs = {backup_id: self._backup_spec(own[0].server_set.site, backup_id) for backup_id, own in users.items()}
        found = {}
        for planned in self._dry_runs(specs):
            own = users[planned.label]
            earlier = self.state.earlier_work(
                planned.label,
                _source_of(planned),
                is_named=any(each.is_named for each in own),
                sharers=self.state.sharers_of(own[0].server_set),
            )
            warnings: list[RunWarning] = []
            for step in own:
                warnings += step.server_set.of_choice
            is_last = all(each.action is ServerAction.OUTDATED for each in own)
            found[planned.label] = VolumeStep(planned.label, planned.noting(warnings), earlier, is_last)
        return found

    def _wanted_members(self, step: ServerStep, servers: Sequence[ServerStep]) -> Sequence[ServerMember]:
        if not step.needs_volumes:
            return ()
        if step.action is not ServerAction.OUTDATED:
            return step.server_set.members
        # A volume that has outlived its server has newer backups. If this command covers those, one copy is enough.
        moved = {each.volume_id for each in step.server_set.members} - self.catalog.volumes_kept_by(step.server_set)
        if moved and not self.request.all_volumes:
            moved &= self._volumes_kept_by(servers)
        return [each for each in step.server_set.members if each.volume_id not in moved]

    def _volumes_kept_by(self, servers: Sequence[ServerStep]) -> set[str]:
        """Return the volumes that share the fate of a server, even if that is skipped or refused."""
        kept: set[str] = set()
        for step in servers:
            own = self.catalog.volumes_kept_by(step.server_set)
            if step.action is ServerAction.ORIGINAL_EXISTS:
                # The server needs no restore, but a volume that it has lost does.
                own.difference_update(self.state.lost_volume_ids(step.server_set))
            kept |= own
        return kept

    def _plan_remaining(self, site: str, volume_ids: Sequence[str], servers: Sequence[ServerStep]) -> list[VolumeStep]:
        """Plan what --all-volumes adds."""
        specs = {it: newest_spec(self.backend, self.request, site, it) for it in volume_ids}
        begun = self._begun_singly(site, servers)
        for volume_id in begun.keys() & specs.keys():
            specs[volume_id] = self._backup_spec(site, begun[volume_id].key.backup_id)
        options = {each.name: getattr(self.request, each.name) for each in fields(AllVolumesRequest)}
        dry_request = replace(AllVolumesRequest(**options), dry_run=True)
        steps = []
        for planned in plan_site_volumes(self.backend, dry_request, specs).dry_runs:
            newest = self.catalog.newest_backups.get(planned.volume)
            is_behind = planned.label in begun and begun[planned.label] != newest
            backup_id = planned.resolved.backup_id
            earlier = self.state.earlier_work(backup_id, _source_of(planned)) if backup_id else EarlierWork()
            steps.append(VolumeStep(backup_id, planned.noting([KEEPS_BACKUPS] if is_behind else []), earlier))
        return steps

    def _begun_singly(self, site: str, servers: Sequence[ServerStep]) -> dict[str, Point]:
        """Return the backups outside of the sets that an interrupted run of this command has chosen, by volume ID."""
        backup_ids = set(self.state.begun)
        for step in servers:
            if step.action is not ServerAction.ORIGINAL_EXISTS:  # its lost volumes are restored singly
                backup_ids -= {each.backup_id for each in step.server_set.members}
        return {it.key.volume_id: it for it in self.points if it.key.site == site and it.key.backup_id in backup_ids}

    def _checked(self, step: ServerStep, members: Mapping[str, VolumeStep]) -> ServerStep:
        """Refuse a server that could not be completed, so that its volumes do not take the quota of the others."""
        if step.action not in (ServerAction.CREATE, ServerAction.VOLUMES_ONLY):
            return step
        own = [members[each.backup_id] for each in step.server_set.members]
        causes = [f"backup {each.backup_id} cannot be restored ({each.problem.reason})" for each in own if each.problem]
        if self.request.image and step.server_set.has_boot_volume and not step.is_named:
            # The option is the remedy for another server, which lacks its root disk. This one would boot a blank system.
            causes.append("--image would replace its own boot disk; repeat this without --image, or name the server")
        if step.action is ServerAction.CREATE:
            sharers = self.state.sharers_of(step.server_set)
            for each in own:
                volume = each.earlier.volume
                if volume and volume.is_attached and sharers.isdisjoint(volume.server_ids):
                    causes.append(f"its restored volume {volume.id} is in use; detach it, or name the server")
            causes += self.creation_problems(step.server_set)
        if not causes:
            return step
        # Another set may be the remedy, such as one with the root disk.
        return step.refused(*causes, *(each.message for each in step.server_set.of_choice))

    def _table(
        self, servers: Sequence[ServerStep], volumes: Sequence[VolumeStep], problems: Mapping[str, ObjectProblem]
    ) -> RestorePlan:
        table = plan_from_dry_runs([each.planned for each in volumes if each.is_new], allow_partial=True)
        gaps = [each.message for each in self.backend.gaps()]
        warnings = [
            *gaps,
            *table.warnings,
            *_earlier_choice_warnings(servers, volumes),
            *self._duplicate_warnings(servers, volumes),
            *_multi_attach_warnings(servers),
        ]
        return replace(table, warnings=list(dict.fromkeys(warnings)), problems=problems)

    def _duplicate_warnings(self, servers: Sequence[ServerStep], volumes: Sequence[VolumeStep]) -> Iterator[str]:
        restores_by_source = Counter(_source_of(each.planned).id for each in volumes)
        for volume_id, count in restores_by_source.items():
            if volume_id and count > 1:
                yield f"volume {volume_id} gets {count} separate copies, because a server gets only its own set's backup"
        source_ids = {_source_of(each.planned).id for each in volumes if each.is_new}
        backup_ids = {each.backup_id for each in volumes}
        copies = [each for each in self.state.volumes if each.metadata.get(RESTORED_FROM) in source_ids]
        if unused := [each.id for each in copies if each.metadata.get(RESTORED_BACKUP_ID) not in backup_ids]:
            yield f"this neither uses nor deletes {format_count(len(unused), 'volume')} from other backups: {format_names(unused)}"
        new_names = [each.server_set.server.name for each in servers if each.action is ServerAction.CREATE]
        counts = Counter([*new_names, *(each.name for each in self.state.servers)])
        for name in new_names:
            if counts[name] > 1:
                yield f"the project will have {counts[name]} servers named {name}"


def _earlier_choice_warnings(servers: Sequence[ServerStep], volumes: Sequence[VolumeStep]) -> list[str]:
    """A repeat that has nothing left to restore must still say that it has not used the newest backups."""
    messages = []
    for volume in volumes:
        if not volume.is_new:
            messages += [each.message for each in volume.planned.choice_warnings]
    for step in servers:
        if step.action is ServerAction.ALREADY_RESTORED:
            messages += [each.message for each in step.server_set.of_choice]
    return messages


def _multi_attach_warnings(servers: Sequence[ServerStep]) -> Iterator[str]:
    users: Counter[tuple[str, str]] = Counter()
    for step in servers:
        if step.action is ServerAction.CREATE:
            users.update((each.volume_id, each.backup_id) for each in step.server_set.members)
    for (volume_id, _), count in users.items():
        if count > 1:
            yield f"{count} servers share volume {volume_id}, so its type needs multiattach; --map-type selects another"


def _source_of(planned: PlannedRestore) -> SourceVolume:
    return or_empty(planned.restore.status.source, SourceVolume)


def _in_order(
    servers: Sequence[ServerStep], members: Mapping[str, VolumeStep], singles: Sequence[VolumeStep]
) -> list[VolumeStep]:
    """Return each possible restore once: server by server, then the remaining volumes, then the outdated ones."""
    found: dict[str, VolumeStep] = {}
    for step in servers:
        if step.needs_volumes:
            found |= {it.backup_id: members[it.backup_id] for it in step.server_set.members if it.backup_id in members}
    for each in singles:
        found.setdefault(each.backup_id, each)
    return sorted((each for each in found.values() if not each.problem), key=lambda each: each.is_last)
