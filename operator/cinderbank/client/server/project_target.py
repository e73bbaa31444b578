"""The target of `restore --server` with patterns or with --all-volumes, which can be repeated until everything is back."""

import json
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from hashlib import sha256

from cinderbank.api.run_status import SourceVolume
from cinderbank.api.view import or_empty
from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.catalog.source import outdated_list_problems
from cinderbank.client.restore.backend import PlanningBackend
from cinderbank.client.restore.choose import Chosen, Selection
from cinderbank.client.restore.plan import COMMAND_ANNOTATION, RestorePlan
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.restore.requests import ServerRequest, require_one_volume
from cinderbank.client.restore.run_messages import with_run_commands
from cinderbank.client.restore.volume_target import newest_spec, plan_volumes, volume_command, with_site_warnings
from cinderbank.client.server.named_target import compare_with_bank, member_spec
from cinderbank.client.server.plan import restored_from
from cinderbank.client.server.project_state import (
    SERVER_NOT_RESTORED,
    EarlierWork,
    ProjectState,
    ServerAction,
    ServerStep,
    VolumeNeed,
    is_in_use,
)
from cinderbank.client.server.selection import KEEPS_BACKUPS, ServerCatalog, ServerSelection
from cinderbank.client.server.sets import ServerSet
from cinderbank.errors import InvalidSpec, format_count, format_names
from cinderbank.kube.objects import Raw
from cinderbank.lineage import RESTORED_BACKUP_ID, RESTORED_FROM
from cinderbank.text.mappings import deep_merge


@dataclass(frozen=True, slots=True)
class VolumeStep:
    """What the command does about one backup."""

    backup_id: str
    volume_id: str
    planned: PlannedRestore
    earlier: EarlierWork
    is_last: bool = False
    """True if only servers that are left out have it."""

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


class ProjectTarget:
    """The labels are backup IDs for the volumes of servers, and volume IDs for the others. Use it for one plan."""

    def __init__(
        self,
        backend: PlanningBackend,
        request: ServerRequest,
        state: ProjectState,
        creation_problems: Callable[[ServerSet], Sequence[str]],
    ) -> None:
        """Raises InvalidSpec if the site is not clear or the catalog may lack servers, SourceGone if nothing matches."""
        self.backend = backend
        self.request = request
        self.state = state
        self.creation_problems = creation_problems
        self.catalog = ServerCatalog(request, backend.source.all_backups())
        site_volumes = backend.source.volumes(
            request.site or (None if request.all_volumes else self.catalog.only_site())
        )
        self._site = site_volumes[0][0]
        self._all_ids = {volume_id for _, volume_id in site_volumes} if request.all_volumes else set()
        copy_ids = {each.id for each in state.servers if restored_from(each)}
        self._selection = self.catalog.select(self._site, state.begun, copy_ids)
        if not self._selection.servers and not request.all_volumes:
            raise next(iter(self._selection.errors.values()))
        steps = [state.step_for(each, request) for each in self._selection.servers]
        self._servers = self._compared_with_bank(steps)
        self._members: dict[str, Backup] = {}
        self._users: dict[str, list[ServerStep]] = {}
        """The servers of each member. A multi-attach volume has one backup for all its servers."""
        for step in self._servers:
            for member in self._wanted_members(step, self._servers):
                self._members[member.backup_id] = member
                self._users.setdefault(member.backup_id, []).append(step)
        self._remaining_ids = self._all_ids - self._volumes_kept_by(self._servers)
        self._copied_ids = self._remaining_ids.intersection(state.restored_among(self._all_ids))
        self._begun_singly = self._find_begun_singly()

    def select(self) -> Selection:
        singles = {}
        for volume_id in sorted(self._remaining_ids - self._copied_ids):
            if begun := self._begun_singly.get(volume_id):
                singles[volume_id] = member_spec(self.backend, self.request, begun)
            else:
                singles[volume_id] = newest_spec(self.backend, self.request, self._site, volume_id)
        members = {label: member_spec(self.backend, self.request, each) for label, each in self._members.items()}
        return Selection(self.request, singles, members)

    def is_back(self, restore: PlannedRestore) -> bool:
        """A volume without its VolumeRestore does not count yet. Only a check shows what it needs to be finished."""
        backup = self._members.get(restore.label) or restore.backup
        return bool(backup and self.state.restore_of(backup.backup_id, self._need(restore.label)))

    def _need(self, label: str) -> VolumeNeed:
        member = self._members.get(label)
        return self.state.need_of(member.volume_id, self._users[label]) if member else VolumeNeed()

    def to_plan(self, chosen: Chosen) -> ProjectPlan:
        restores = with_run_commands(
            chosen.restores, chosen.choice, partial(volume_command, self.backend, self.request)
        )
        members = {each.label: self._member_step(each) for each in restores if each.label in self._members}
        others = with_site_warnings(self.backend, self.request, [it for it in restores if it.label not in members])
        singles = list(map(self._single_step, others))
        servers = [self._checked(each, members) for each in self._servers]
        volumes = _in_order(servers, members, singles)
        require_one_volume([each.backup_id for each in volumes], self.request)
        problems = self._server_problems(self._site, self._selection, servers)
        problems |= {each.planned.label: each.problem for each in (*members.values(), *singles) if each.problem}
        if self.request.all_volumes or not all(each.is_named for each in servers):
            is_accepted = self.request.allow_incomplete
            problems |= outdated_list_problems(self.backend.source, "catalog", is_accepted=is_accepted)
        table = self._table(servers, volumes, problems)
        if self._copied_ids:
            names = format_names(sorted(self._copied_ids))
            note = f"the backups of {names} are left out, because a restore has created these volumes here; restore them by ID"
            table = replace(table, warnings=[*table.warnings, note])
        return ProjectPlan(servers, volumes, table, self.state.command)

    def _server_problems(
        self, site: str, selection: ServerSelection, servers: Sequence[ServerStep]
    ) -> dict[str, ObjectProblem]:
        causes = {f"server {name}": error.message for name, error in selection.errors.items()}
        causes |= {each.label: each.message for each in servers if each.is_problem}
        for point in self.catalog.unreadable_volumes(site):
            causes[point.key.volume_id] = f"{point}, may be of a matching server, but {point.problem}"
        return {label: explain_reason(SERVER_NOT_RESTORED, cause) for label, cause in causes.items()}

    def _compared_with_bank(self, servers: Sequence[ServerStep]) -> list[ServerStep]:
        steps = {each.label: each for each in servers}
        sets = {each.label: each.server_set for each in servers if each.needs_volumes}
        for label, compared in compare_with_bank(self.backend, self.request, sets).items():
            if isinstance(compared, InvalidSpec):
                steps[label] = steps[label].refused(compared.message)
            else:
                steps[label] = replace(steps[label], server_set=compared)
        return list(steps.values())

    def _member_step(self, restore: PlannedRestore) -> VolumeStep:
        users = self._users[restore.label]
        earlier = self.state.earlier_work(restore.label, _source_of(restore), self._need(restore.label))
        for step in users:
            restore = restore.noting(step.server_set.of_choice)
        is_last = all(each.is_left_out for each in users)
        return VolumeStep(restore.label, self._members[restore.label].volume_id, restore, earlier, is_last)

    def _wanted_members(self, step: ServerStep, servers: Sequence[ServerStep]) -> Sequence[Backup]:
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

    def _single_step(self, restore: PlannedRestore) -> VolumeStep:
        """Return the step for a volume that --all-volumes adds."""
        backup = restore.backup
        if backup is None:
            return VolumeStep("", "", restore, EarlierWork())
        begun = self._begun_singly.get(restore.label)
        if begun and begun != self.catalog.newest_backups.get(backup.volume):
            restore = restore.noting([KEEPS_BACKUPS])
        earlier = self.state.earlier_work(backup.backup_id, _source_of(restore), VolumeNeed())
        return VolumeStep(backup.backup_id, backup.volume_id, restore, earlier)

    def _find_begun_singly(self) -> dict[str, Backup]:
        """Return the backups outside of the sets that an interrupted run of this command has chosen, by volume ID."""
        backup_ids = set(self.state.begun)
        for step in self._servers:
            if step.action is not ServerAction.ORIGINAL_EXISTS:  # its lost volumes are restored singly
                backup_ids -= {each.backup_id for each in step.server_set.members}
        of_site = (each for each in self.backend.source.all_backups() if each.site == self._site)
        return {each.volume_id: each for each in of_site if each.backup_id in backup_ids}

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
            for each in own:
                volume = each.earlier.volume
                if volume and is_in_use(volume) and not self._need(each.backup_id).can_share(volume):
                    causes.append(f"its restored volume {volume.id} is in use; name the server to get new volumes")
            causes += self.creation_problems(step.server_set)
        if not causes:
            return step
        # Another set may be the remedy, such as one with the root disk.
        return step.refused(*causes, *(each.message for each in step.server_set.of_choice))

    def _table(
        self, servers: Sequence[ServerStep], volumes: Sequence[VolumeStep], problems: Mapping[str, ObjectProblem]
    ) -> RestorePlan:
        table = plan_volumes([each.planned for each in volumes if each.is_new], allow_partial=True)
        gaps = [each.message for each in self.backend.source.gaps()]
        warnings = [
            *gaps,
            *table.warnings,
            *_earlier_choice_warnings(servers, volumes),
            *self._duplicate_warnings(servers, volumes),
            *self._maybe_written_warnings(volumes),
            *_multi_attach_warnings(servers),
        ]
        return replace(table, warnings=list(dict.fromkeys(warnings)), problems=problems)

    def _maybe_written_warnings(self, volumes: Sequence[VolumeStep]) -> Iterator[str]:
        for step in volumes:
            earlier_ids = [each.id for each in self.state.maybe_written(step.backup_id)]
            if earlier_ids and step.is_new:
                yield (
                    f"backup {step.backup_id} is restored again. This neither uses nor deletes"
                    f" {format_names(earlier_ids)}, to which a server may have written"
                )

    def _duplicate_warnings(self, servers: Sequence[ServerStep], volumes: Sequence[VolumeStep]) -> Iterator[str]:
        restores_by_source = Counter(each.volume_id for each in volumes)
        for volume_id, count in restores_by_source.items():
            if volume_id and count > 1:
                yield f"volume {volume_id} gets {count} separate copies, because a server gets only its own set's backup"
        source_ids = {each.volume_id for each in volumes if each.is_new}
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
    return planned.check.source if planned.check else or_empty(None, SourceVolume)


def _in_order(
    servers: Sequence[ServerStep], members: Mapping[str, VolumeStep], singles: Sequence[VolumeStep]
) -> list[VolumeStep]:
    """Return each possible restore once: server by server, then the remaining volumes, then those of the servers
    that are left out."""
    found: dict[str, VolumeStep] = {}
    for step in servers:
        if step.needs_volumes:
            found |= {it.backup_id: members[it.backup_id] for it in step.server_set.members if it.backup_id in members}
    for each in singles:
        found.setdefault(each.backup_id, each)
    return sorted((each for each in found.values() if not each.problem), key=lambda each: each.is_last)
