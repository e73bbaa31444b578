"""Decides what a restore with patterns still has to do, from what the target project has. Pure functions.

Only a mark proves that something is restored, never a name. Nothing here leads to a deletion.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cached_property

from cinderbank.api.run_status import SourceVolume
from cinderbank.api.view import VolumeRestore, or_empty
from cinderbank.api.volume_restore import BankSource
from cinderbank.client.advice import ObjectProblem, explain_reason, is_ready
from cinderbank.client.restore.plan import COMMAND_ANNOTATION
from cinderbank.client.server.plan import restored_from
from cinderbank.client.server.selection import SelectedServer
from cinderbank.client.server.sets import ServerSet
from cinderbank.facts import ServerFacts, VolumeFacts
from cinderbank.kube.objects import Raw
from cinderbank.lineage import RESTORE_UID, RESTORED_BACKUP_ID, RESTORED_FROM, root_disk_id
from cinderbank.restore.standby_state import StandbyMode
from cinderbank.restore.steps import CREATING_STATUSES
from cinderbank.runs.intents import is_temporary
from cinderbank.runs.rules import UNUSABLE_VOLUME
from cinderbank.runs.state import Phase

SERVER_NOT_RESTORED = "ServerNotRestored"
RESTORE_UNFINISHED = "RestoreUnfinished"


class ServerAction(StrEnum):
    CREATE = "Create"
    VOLUMES_ONLY = "VolumesOnly"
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

    @property
    def needs_volumes(self) -> bool:
        return self.action in (ServerAction.CREATE, ServerAction.VOLUMES_ONLY, ServerAction.OUTDATED)

    @property
    def label(self) -> str:
        return f"server {self.server_set.server.name} ({self.server_set.server.id})"

    def refused(self, *causes: str) -> ServerStep:
        return replace(self, action=ServerAction.NOT_POSSIBLE, message="; ".join(causes))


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
        """Return True for a completed restore whose volume somebody has deleted since."""
        return is_ready(raw) and self._volume_of(raw) is None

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

    def restore_of(self, backup_id: str, *, is_named: bool = False) -> EarlierWork | None:
        """Return the VolumeRestore of this backup that the command continues, if any."""
        if run := self.begun.get(backup_id):
            return EarlierWork(run, self._volume_of(run) if is_ready(run) else None)
        if not is_named and (run := self._running.get(backup_id)):
            return EarlierWork(run)
        return None

    def earlier_work(
        self, backup_id: str, source: SourceVolume, *, is_named: bool = False, sharers: Collection[str] = ()
    ) -> EarlierWork:
        """Return what replaces a new restore of this backup. `sharers` is the result of `sharers_of`."""
        if continued := self.restore_of(backup_id, is_named=is_named):
            return continued
        if is_named:
            return EarlierWork()  # the user asks for another copy
        marked = self._marked_volumes.get(backup_id, [])
        if finished := [each for each in marked if _is_finished(each, source)]:
            # Servers that shared a volume must get the same copy. Any other server needs a free one.
            return EarlierWork(
                volume=min(finished, key=lambda it: (set(sharers).isdisjoint(it.server_ids), it.is_attached))
            )
        if marked:
            # Another machine may still be writing it, so it is not deleted. A second restore would leave it behind.
            message = f"volume {marked[0].id} is from a restore of backup {backup_id} that has not finished"
            return EarlierWork(problem=explain_reason(RESTORE_UNFINISHED, message))
        return EarlierWork()

    def restored_among(self, volume_ids: Collection[str]) -> list[str]:
        """Return those of a site's volumes that are here, as restored copies of others of them. That happens if this
        project has begun to back up under the lost site's name."""
        copies = (each for each in self.volumes if each.id in volume_ids and RESTORED_BACKUP_ID in each.metadata)
        return [each.id for each in copies if each.metadata.get(RESTORED_FROM) in volume_ids]

    def sharers_of(self, server_set: ServerSet) -> set[str]:
        """Return the servers that were restored from the same backup run, and so may have its multi-attach volumes."""
        marks = {each.id: restored_from(each) for each in self.servers}
        original = server_set.server
        return {key for key, mark in marks.items() if mark and mark[0] != original.id and mark[1] == original.set_id}

    def lost_volume_ids(self, server_set: ServerSet) -> list[str]:
        """Return the original volumes of the set that are deleted or unusable."""
        in_cinder = {each.volume_id for each in server_set.members} - {root_disk_id(server_set.server.id)}
        return sorted(in_cinder.difference(self._volumes_by_id))

    def step_for(self, selected: SelectedServer, *, creates: bool) -> ServerStep:
        """Decide about a server. `creates` is --create-server."""
        original = selected.server_set.server
        action = ServerAction.CREATE if creates else ServerAction.VOLUMES_ONLY
        step = ServerStep(selected.server_set, action, is_named=selected.is_named)
        copies = [each for each in self.servers if (mark := restored_from(each)) and mark[0] == original.id]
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
            return replace(step, action=ServerAction.OUTDATED, message=f"{selected.outdated}; name it to create it")
        if copies and creates:
            # The copy may be left from a rehearsal, or be in production while the old site backs up outdated data.
            # It must neither count as this restore nor get a running twin, so the user decides.
            return step.refused(
                f"server {copies[0].id} was restored from another set of it. Delete that server, select its set with"
                f" --as-of, or get a second one with --server {original.id}"
            )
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


def _is_finished(volume: VolumeFacts, source: SourceVolume) -> bool:
    """A volume has its mark from its creation on. Its data follows, and then what a guest needs to boot from it."""
    if is_temporary(volume) or volume.status in CREATING_STATUSES:
        return False
    hardware_keys = {key for key in source.image_metadata if key.startswith("hw_")}
    lacks_properties = bool(hardware_keys) and hardware_keys.isdisjoint(volume.image_metadata)
    lacks_boot_flag = source.bootable and not volume.bootable
    return volume.is_attached or not (lacks_properties or lacks_boot_flag)
