"""Decides what a restore with patterns still has to do, from what the target project has. Pure functions.

Only a mark proves that something is restored, never a name. Nothing here leads to a deletion.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cached_property

from cinderbank.api.run_status import SourceVolume
from cinderbank.api.view import VolumeRestore, or_empty
from cinderbank.api.volume_restore import BankSource
from cinderbank.client.advice import ObjectProblem, explain_reason, is_ready
from cinderbank.client.restore.plan import COMMAND_ANNOTATION
from cinderbank.client.restore.requests import ServerRequest
from cinderbank.client.server.addresses import AddressChange
from cinderbank.client.server.plan import restored_from
from cinderbank.client.server.selection import SelectedServer
from cinderbank.client.server.sets import ServerSet
from cinderbank.facts import ServerFacts, VolumeFacts
from cinderbank.kube.objects import Raw
from cinderbank.lineage import RESTORE_UID, RESTORED_BACKUP_ID, RESTORED_FROM, root_disk_id
from cinderbank.restore.standby_state import StandbyMode
from cinderbank.restore.steps import CREATING_STATUSES
from cinderbank.restore.unwritten import is_unwritten
from cinderbank.runs.intents import is_temporary
from cinderbank.runs.rules import UNUSABLE_VOLUME
from cinderbank.runs.state import Phase

SERVER_NOT_RESTORED = "ServerNotRestored"
RESTORE_UNFINISHED = "RestoreUnfinished"


class ServerAction(StrEnum):
    CREATE = "Create"
    VOLUMES_ONLY = "VolumesOnly"
    STOPPED = "Stopped"
    OUTDATED = "Outdated"
    ALREADY_RESTORED = "AlreadyRestored"
    ORIGINAL_EXISTS = "OriginalExists"
    NOT_POSSIBLE = "NotPossible"


@dataclass(frozen=True, slots=True)
class ServerStep:
    """What the command does about one server."""

    server_set: ServerSet
    action: ServerAction
    message: str = ""
    is_named: bool = False
    restored_id: str | None = None
    """The server that an earlier command has created from this set."""
    needs_choice: bool = False
    """True if the server is left out, and neither the bank nor an option shows that this is right."""
    changed_addresses: Sequence[AddressChange] = ()

    @property
    def is_left_out(self) -> bool:
        """True if the command restores its volumes, but neither creates it nor prints how to."""
        return self.action in (ServerAction.STOPPED, ServerAction.OUTDATED)

    @property
    def needs_volumes(self) -> bool:
        return self.is_left_out or self.action in (ServerAction.CREATE, ServerAction.VOLUMES_ONLY)

    @property
    def is_problem(self) -> bool:
        return self.needs_choice or self.action is ServerAction.NOT_POSSIBLE

    @property
    def label(self) -> str:
        return f"server {self.server_set.server.name} ({self.server_set.server.id})"

    def refused(self, *causes: str) -> ServerStep:
        return replace(self, action=ServerAction.NOT_POSSIBLE, message="; ".join(causes))


@dataclass(frozen=True, slots=True)
class VolumeNeed:
    """What the servers of a command need of one backup. The default is for a volume without a server."""

    is_named: bool = False
    is_shared: bool = False
    """True if several servers had the volume."""
    peer_copies: Sequence[ServerFacts] = ()
    """The restored copies of those of them that this command does not restore."""
    own_copies: Sequence[ServerFacts] = ()
    """The earlier copies of those that it does."""

    @property
    def is_for_copy(self) -> bool:
        """The user who names a server asks for new volumes, but a volume of several servers must stay one."""
        return self.is_named and not self.is_shared

    def can_share(self, volume: VolumeFacts) -> bool:
        """A second copy of a server must not write to the volume of the first."""
        return _has_volume(self.peer_copies, volume) and not _has_volume(self.own_copies, volume)


@dataclass(frozen=True, slots=True)
class EarlierWork:
    """What exists of the restore of one backup. With no field set, it has to be restored."""

    run: Raw | None = None
    volume: VolumeFacts | None = None
    problem: ObjectProblem | None = None


def backup_id_of(raw: Raw) -> str:
    run = VolumeRestore(raw)
    return or_empty(run.spec.source.bank, BankSource).backup_id or run.status.backup_id or ""


def has_outcome(raw: Raw) -> bool:
    return VolumeRestore(raw).status.outcome is not None


def _is_given_up(raw: Raw) -> bool:
    run = VolumeRestore(raw)
    if outcome := run.status.outcome:
        return outcome.phase != Phase.COMPLETED.value
    return run.spec.cancel or run.is_deleting


def _delivers_plain_volume(raw: Raw) -> bool:
    spec = VolumeRestore(raw).spec
    has_other_purpose = spec.dry_run or spec.drill or spec.standby is StandbyMode.UPDATE
    return not (has_other_purpose or spec.salvage or spec.target.persistent_volume_claim or _is_given_up(raw))


@dataclass(frozen=True)
class ProjectState:
    servers: Sequence[ServerFacts] = ()
    unreachable_ids: Collection[str] = ()
    """The servers in a cell that is down."""
    volumes: Sequence[VolumeFacts] = ()
    runs: Sequence[Raw] = ()
    """The VolumeRestores of this namespace or machine. They must have been read before `volumes`."""
    command: str = ""
    """This command's value of `COMMAND_ANNOTATION`."""

    def is_own(self, raw: Raw) -> bool:
        return VolumeRestore(raw).metadata.annotations.get(COMMAND_ANNOTATION) == self.command

    @cached_property
    def _volumes_by_id(self) -> dict[str | None, VolumeFacts]:
        return {each.id: each for each in self.volumes if each.status not in UNUSABLE_VOLUME}

    def _volume_of(self, raw: Raw) -> VolumeFacts | None:
        return self._volumes_by_id.get(VolumeRestore(raw).status.created_volume_id)

    def has_lost_volume(self, raw: Raw) -> bool:
        """Return True for a completed restore whose volume somebody has deleted since, or may have used and detached."""
        if not is_ready(raw):
            return False
        volume = self._volume_of(raw)
        return volume is None or not (is_in_use(volume) or is_unwritten(volume))

    @cached_property
    def begun(self) -> dict[str, Raw]:
        """The restores that an interrupted run of this command has left, even completed ones, by backup ID."""
        own = filter(self.is_own, self.runs)
        return {backup_id_of(raw): raw for raw in own if not _is_given_up(raw) and not self.has_lost_volume(raw)}

    @cached_property
    def _running(self) -> dict[str, Raw]:
        return {backup_id_of(raw): raw for raw in self.runs if _delivers_plain_volume(raw) and not has_outcome(raw)}

    @cached_property
    def _marked_volumes(self) -> dict[str, list[VolumeFacts]]:
        """The volumes by the ID of their backup, without those that the clean-up of a failed restore will delete."""
        given_up = {VolumeRestore(raw).metadata.uid for raw in self.runs if _is_given_up(raw)}
        found: dict[str, list[VolumeFacts]] = {}
        for each in self._volumes_by_id.values():
            if RESTORED_BACKUP_ID in each.metadata and each.metadata.get(RESTORE_UID) not in given_up:
                found.setdefault(each.metadata[RESTORED_BACKUP_ID], []).append(each)
        return found

    def restore_of(self, backup_id: str, need: VolumeNeed) -> EarlierWork | None:
        """Return the VolumeRestore of this backup that the command continues, if any."""
        if run := self.begun.get(backup_id):
            return EarlierWork(run, self._volume_of(run) if is_ready(run) else None)
        if not need.is_for_copy and (run := self._running.get(backup_id)):
            return EarlierWork(run)
        return None

    def earlier_work(self, backup_id: str, source: SourceVolume, need: VolumeNeed) -> EarlierWork:
        """Return what replaces a new restore of this backup."""
        if continued := self.restore_of(backup_id, need):
            return continued
        if need.is_for_copy:
            return EarlierWork()
        marked = self._marked_volumes.get(backup_id, [])
        finished = [each for each in marked if _is_finished(each, source)]
        if shared := next(filter(need.can_share, finished), None):
            # Servers that shared a volume must get the same copy, with all that their peers have written since.
            return EarlierWork(volume=shared)
        if unwritten := next(filter(is_unwritten, finished), None):
            return EarlierWork(volume=unwritten)
        in_use = next(filter(is_in_use, finished), None)
        if in_use and not need.is_named:
            # The user has put it to work. That completes a volume's restore, but no other server can get it.
            return EarlierWork(volume=in_use)
        if unfinished := next((each for each in marked if each not in finished), None):
            # Another machine may still be writing it, so it is not deleted. A second restore would leave it behind.
            message = f"volume {unfinished.id} is from a restore of backup {backup_id} that has not finished"
            return EarlierWork(problem=explain_reason(RESTORE_UNFINISHED, message))
        # Any other copy may have what a guest has written in a rehearsal, or in production. It stays as it is.
        return EarlierWork()

    def maybe_written(self, backup_id: str) -> list[VolumeFacts]:
        """Return the volumes from this backup that may have been written since."""
        return [each for each in self._marked_volumes.get(backup_id, ()) if not is_unwritten(each)]

    def need_of(self, volume_id: str, users: Sequence[ServerStep]) -> VolumeNeed:
        """Return what these servers need of the backup that their sets have of this volume."""
        peer_ids: set[str] = set()
        for step in users:
            peer_ids.update(each.id for each in step.server_set.peers.get(volume_id, ()))
        user_ids = {each.server_set.server.id for each in users}
        return VolumeNeed(
            is_named=any(each.is_named for each in users),
            is_shared=bool(peer_ids),
            peer_copies=self._copies_of(peer_ids - user_ids),
            own_copies=self._copies_of(user_ids),
        )

    def _copies_of(self, original_ids: Collection[str]) -> list[ServerFacts]:
        return [each for each in self.servers if (mark := restored_from(each)) and mark[0] in original_ids]

    def restored_among(self, volume_ids: Collection[str]) -> list[str]:
        """Return those of a site's volumes that are here, as restored copies of others of them. That happens if this
        project has begun to back up under the lost site's name."""
        copies = (each for each in self.volumes if each.id in volume_ids and RESTORED_BACKUP_ID in each.metadata)
        return [each.id for each in copies if each.metadata.get(RESTORED_FROM) in volume_ids]

    def lost_volume_ids(self, server_set: ServerSet) -> list[str]:
        """Return the original volumes of the set that are deleted or unusable."""
        in_cinder = {each.volume_id for each in server_set.members} - {root_disk_id(server_set.server.id)}
        return sorted(in_cinder.difference(self._volumes_by_id))

    def step_for(self, selected: SelectedServer, request: ServerRequest) -> ServerStep:
        """Decide about a server."""
        creates = request.create_server
        original = selected.server_set.server
        action = ServerAction.CREATE if creates else ServerAction.VOLUMES_ONLY
        step = ServerStep(selected.server_set, action, is_named=selected.is_named)
        copies = self._copies_of([original.id])
        of_this_set = [each for each in copies if restored_from(each) == (original.id, original.set_id)]
        if selected.is_named:
            # It is restored again, unless this very command was interrupted after it had created the server.
            begun_ids = {VolumeRestore(raw).status.created_volume_id for raw in self.begun.values()}
            created = [each for each in of_this_set if begun_ids.intersection(each.volume_ids)]
            return self._already_restored(step, created) if created else step
        if existing := next((each for each in self.servers if each.id == original.id), None):
            message = f"skipped, because it still exists ({existing.status}); name it to get a copy"
            if lost_ids := self.lost_volume_ids(selected.server_set):
                message += f". --all-volumes restores its lost volumes, but does not attach them: {', '.join(lost_ids)}"
            return replace(step, action=ServerAction.ORIGINAL_EXISTS, message=message)
        if of_this_set:
            return self._already_restored(step, of_this_set)
        if original.id in self.unreachable_ids:
            return step.refused("it is in a cell that is down, and may still be running; name it to get a copy")
        if selected.error:
            return step.refused(selected.error.message)
        if selected.outdated:
            return _outdated(step, selected, request)
        if copies and creates:
            # The copy may be left from a rehearsal, or be in production while the old site backs up outdated data.
            # It must neither count as this restore nor get a running twin, so the user decides.
            return step.refused(
                f"server {copies[0].id} was restored from another set of it. Delete that server, select its set with"
                f" --as-of, or get a second one with --server {original.id}"
            )
        if creates and original.was_stopped and not request.start_stopped:
            # Nova boots every new server, and this one may have been switched off for its successor.
            return _stopped(step, request)
        return step

    def _already_restored(self, step: ServerStep, copies: Sequence[ServerFacts]) -> ServerStep:
        working = next((each for each in copies if each.status != "ERROR" and each.task_state != "deleting"), None)
        if working is None:
            return step.refused(
                f"its restored server {copies[0].id} is in ERROR or being deleted; delete it, and repeat this"
            )
        message = f"server {working.id} is restored from this set"
        # The server may be in use by now, and its owner may have deleted or replaced a volume on purpose.
        if missing := [it.backup_id for it in step.server_set.members if it.backup_id not in self._marked_volumes]:
            message += (
                f", but no volume is marked as restored from {', '.join(missing)}; if one is lost, restore that backup"
            )
        return replace(step, action=ServerAction.ALREADY_RESTORED, message=message, restored_id=working.id)


def is_in_use(volume: VolumeFacts) -> bool:
    """Nova reserves the volumes of a server that it is building, before Cinder shows an attachment."""
    return volume.is_attached or volume.status in ("reserved", "attaching")


def _has_volume(servers: Sequence[ServerFacts], volume: VolumeFacts) -> bool:
    return any(each.id in volume.server_ids or volume.id in each.volume_ids for each in servers)


def _outdated(step: ServerStep, selected: SelectedServer, request: ServerRequest) -> ServerStep:
    needs_choice = not (selected.is_retired or request.skip_outdated)
    message = f"{selected.outdated}; name it to create it"
    if needs_choice:
        message = (
            f"{selected.outdated}, but no later run proves that it was deleted. Create it with --server"
            f" {step.server_set.server.id}, or leave it out with --skip-outdated"
        )
    return replace(step, action=ServerAction.OUTDATED, message=message, needs_choice=needs_choice)


def _stopped(step: ServerStep, request: ServerRequest) -> ServerStep:
    message = (
        f"it was {step.server_set.server.state}, so it gets only its volumes; --start-stopped creates and starts it"
    )
    if not request.skip_stopped:
        message += ", and --skip-stopped accepts that it is left out"
    return replace(step, action=ServerAction.STOPPED, message=message, needs_choice=not request.skip_stopped)


def _is_finished(volume: VolumeFacts, source: SourceVolume) -> bool:
    """A volume has its mark from its creation on. Its data follows, and then what a guest needs to boot from it."""
    if is_temporary(volume) or volume.status in CREATING_STATUSES:
        return False
    hardware_keys = {key for key in source.image_metadata if key.startswith("hw_")}
    lacks_properties = bool(hardware_keys) and hardware_keys.isdisjoint(volume.image_metadata)
    lacks_boot_flag = source.bootable and not volume.bootable
    return volume.is_attached or not (lacks_properties or lacks_boot_flag)
