"""Decides which restores an undo takes back. Pure functions.

`volumes` always has the present PersistentVolume of each claim.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from cinderbank.client.pvc.swaps import ClaimRestore, History, Swap
from cinderbank.errors import InvalidSpec, SourceGone, format_names

NOTHING_TO_UNDO = "NothingToUndo"


@dataclass(slots=True)
class Undo:
    restores: list[ClaimRestore] = field(default_factory=list)
    """Each gives its claim the volume that it has kept."""
    already: list[ClaimRestore] = field(default_factory=list)
    """The undos that gave claims their present volumes."""
    notes: list[str] = field(default_factory=list)


def of_claims(history: History, claims: Sequence[str], volumes: Mapping[str, str]) -> Undo:
    """Takes back the rollback that is in force for each claim, and never an undo. Raises InvalidSpec."""
    found, swaps, others = Undo(), dict[str, Swap](), list[str]()
    for claim in claims:
        giver = history.giver(claim, volumes.get(claim, ""))
        if giver is None or (swap := history.swap_of(giver.name)) is None:
            others.append(claim)
        elif _is_way_back(history, giver):
            found.already.append(giver)
        else:
            swaps[swap.name] = swap
    if not swaps and not found.already:
        raise InvalidSpec(
            f"no completed VolumeRestore with the mode Replace gave {format_names(others)} the current volume;"
            " `cinderbank get restores` lists those that exist",
            reason=NOTHING_TO_UNDO,
        )
    for swap in swaps.values():
        members = _whole(swap)
        if left := [it.claim for it in members if it.claim not in claims or not _is_in_force(history, it, volumes)]:
            raise InvalidSpec(
                f"{members[0].title} rolled back {format_names(swap.claims)} together, but this would leave out"
                f" {format_names(left)}. To undo the whole set, use `--undo {members[0].title}` alone",
                reason="SetNotWhole",
            )
        _add(found, members)
    if unchanged := [*others, *(each.claim for each in found.already)]:
        found.notes.append(f"not changed, because they have no rollback to undo: {format_names(unchanged)}")
    return _checked(found)


def of_restore(history: History, name: str, volumes: Mapping[str, str]) -> Undo:
    """Takes back the set of this restore, which may be an undo. Raises SourceGone, InvalidSpec."""
    if (swap := history.swap_of(name)) is None:
        raise SourceGone(
            f"there is no VolumeRestore {name!r} with the mode Replace; `cinderbank get restores` lists all"
        )
    found, members = Undo(), _whole(swap)
    back = [each for each in members if each.swap.old_volume and volumes.get(each.claim) == each.swap.old_volume]
    found.already = [history.giver(each.claim, each.swap.old_volume) or each for each in back]
    _add(found, [_keeper(history, each) for each in members if each not in back])
    if changed := [each.claim for each in found.restores if not _is_in_force(history, each, volumes)]:
        found.notes.append(f"these PVCs were bound to other volumes since restore/{name}: {format_names(changed)}")
    return _checked(found)


def _keeper(history: History, restore: ClaimRestore) -> ClaimRestore:
    """The last restore that has kept the same volume. If the claim had it again in between, only that one can be undone."""
    same = (it for it in reversed(history.into(restore.claim)) if it.swap.old_volume == restore.swap.old_volume)
    return next(each for each in same if each.is_completed)


def _is_in_force(history: History, restore: ClaimRestore, volumes: Mapping[str, str]) -> bool:
    return volumes.get(restore.claim) == history.new_volume(restore)


def _is_way_back(history: History, restore: ClaimRestore) -> bool:
    """True for an undo, but not for the undo of an undo. In doubt it is one, so that a command never toggles."""
    is_back, current = False, restore
    for _ in history.by_name:
        if not current.undoes:
            return is_back
        if current.undoes not in history.by_name:
            break
        is_back, current = not is_back, history.by_name[current.undoes]
    return True


def _whole(swap: Swap) -> list[ClaimRestore]:
    """The members that have swapped their volumes. Raises InvalidSpec."""
    first = swap.members[0].title
    if not swap.has_ended:
        raise InvalidSpec(f"{first} has not finished; wait for it, or cancel it", reason=NOTHING_TO_UNDO)
    if not (completed := [each for each in swap.members if each.is_completed]):
        raise InvalidSpec(f"{first} was not completed, so it has retained no volume", reason=NOTHING_TO_UNDO)
    if len(swap.members) < swap.size:
        raise InvalidSpec(
            f"only {len(swap.members)} of the {swap.size} VolumeRestores of the set of {first} still exist. To undo"
            " part of a set, write VolumeRestores with source.undoRef (docs/rollback.md)",
            reason="SetNotWhole",
        )
    return completed


def _add(found: Undo, members: Iterable[ClaimRestore]) -> None:
    for each in members:
        if each.swap.old_volume:
            found.restores.append(each)
        else:
            found.notes.append(f"{each.claim} is not changed: it had no volume before {each.title}")


def _checked(found: Undo) -> Undo:
    if not found.restores and not found.already:
        raise InvalidSpec(f"no volume was retained: {'; '.join(found.notes)}", reason=NOTHING_TO_UNDO)
    return found
