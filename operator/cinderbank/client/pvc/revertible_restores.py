"""Decides which restores an undo reverts. Pure functions; `volumes` has the present PersistentVolume of each PVC."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from cinderbank.client.pvc.rollbacks import PvcRestore, RestoreHistory, RollbackRestores
from cinderbank.errors import InvalidSpec, SourceGone, format_names

NOTHING_TO_UNDO = "NothingToUndo"


@dataclass(slots=True)
class UndoSelection:
    restores: list[PvcRestore] = field(default_factory=list)
    """The restores to undo. The PVC of each gets back the volume that the restore has retained."""
    already: list[PvcRestore] = field(default_factory=list)
    """The undos that gave PVCs their present volumes."""
    notes: list[str] = field(default_factory=list)


def select_for_pvcs(history: RestoreHistory, pvcs: Sequence[str], volumes: Mapping[str, str]) -> UndoSelection:
    """Select for an undo the rollback that is in force for each PVC, but never an undo. Raises InvalidSpec."""
    found, rollbacks, others = UndoSelection(), dict[str, RollbackRestores](), list[str]()
    for pvc in pvcs:
        restore = history.restore_that_provided(pvc, volumes.get(pvc, ""))
        if restore is None or (rollback := history.rollback_of(restore.name)) is None:
            others.append(pvc)
        elif _is_net_undo(history, restore):
            found.already.append(restore)
        else:
            rollbacks[rollback.name] = rollback
    if not rollbacks and not found.already:
        raise InvalidSpec(
            f"no completed VolumeRestore with the mode Replace gave {format_names(others)} the current volume;"
            " `cinderbank get restores` lists those that exist",
            reason=NOTHING_TO_UNDO,
        )
    for rollback in rollbacks.values():
        members = _completed_members(rollback)
        if omitted := [it.pvc for it in members if it.pvc not in pvcs or not _is_in_force(history, it, volumes)]:
            raise InvalidSpec(
                f"{members[0].title} rolled back {format_names(rollback.pvcs)} together, but this would leave out"
                f" {format_names(omitted)}. To undo the whole set, use `--undo {members[0].title}` alone",
                reason="SetNotWhole",
            )
        _add_restores(found, members)
    if unchanged := [*others, *(each.pvc for each in found.already)]:
        found.notes.append(f"not changed, because they have no rollback to undo: {format_names(unchanged)}")
    return _require_any(found)


def select_for_restore(history: RestoreHistory, name: str, volumes: Mapping[str, str]) -> UndoSelection:
    """Select for an undo the set of this restore, which may itself be an undo. Raises SourceGone, InvalidSpec."""
    if (rollback := history.rollback_of(name)) is None:
        raise SourceGone(
            f"there is no VolumeRestore {name!r} with the mode Replace; `cinderbank get restores` lists all"
        )
    found, members = UndoSelection(), _completed_members(rollback)
    reverted = [
        each for each in members if each.rollback.old_volume and volumes.get(each.pvc) == each.rollback.old_volume
    ]
    found.already = [history.restore_that_provided(each.pvc, each.rollback.old_volume) or each for each in reverted]
    _add_restores(found, [_last_to_retain(history, each) for each in members if each not in reverted])
    if changed := [each.pvc for each in found.restores if not _is_in_force(history, each, volumes)]:
        found.notes.append(f"these PVCs were bound to other volumes since restore/{name}: {format_names(changed)}")
    return _require_any(found)


def _last_to_retain(history: RestoreHistory, restore: PvcRestore) -> PvcRestore:
    """Return the last restore that retained the same volume. If the PVC had it again, only that one can be undone."""
    same = (it for it in reversed(history.into(restore.pvc)) if it.rollback.old_volume == restore.rollback.old_volume)
    return next(each for each in same if each.is_completed)


def _is_in_force(history: RestoreHistory, restore: PvcRestore, volumes: Mapping[str, str]) -> bool:
    return volumes.get(restore.pvc) == history.new_volume(restore)


def _is_net_undo(history: RestoreHistory, restore: PvcRestore) -> bool:
    """Return True for an undo, but not for the undo of an undo. In doubt True, so that a command never toggles."""
    is_back, current = False, restore
    for _ in history.by_name:
        if not current.undoes:
            return is_back
        if current.undoes not in history.by_name:
            break
        is_back, current = not is_back, history.by_name[current.undoes]
    return True


def _completed_members(rollback: RollbackRestores) -> list[PvcRestore]:
    first = rollback.members[0].title
    if not rollback.has_ended:
        raise InvalidSpec(f"{first} has not finished; wait for it, or cancel it", reason=NOTHING_TO_UNDO)
    if not (completed := [each for each in rollback.members if each.is_completed]):
        raise InvalidSpec(f"{first} was not completed, so it has retained no volume", reason=NOTHING_TO_UNDO)
    if len(rollback.members) < rollback.size:
        raise InvalidSpec(
            f"only {len(rollback.members)} of the {rollback.size} VolumeRestores of the set of {first} still exist. To undo"
            " part of a set, write VolumeRestores with source.undoRef (docs/rollback.md)",
            reason="SetNotWhole",
        )
    return completed


def _add_restores(found: UndoSelection, members: Iterable[PvcRestore]) -> None:
    for each in members:
        if each.rollback.old_volume:
            found.restores.append(each)
        else:
            found.notes.append(f"{each.pvc} is not changed: it had no volume before {each.title}")


def _require_any(found: UndoSelection) -> UndoSelection:
    if not found.restores and not found.already:
        raise InvalidSpec(f"no volume was retained: {'; '.join(found.notes)}", reason=NOTHING_TO_UNDO)
    return found
