"""Decides which backup a selector means, and names the newer ones that it skips. Pure functions.

"Newest" means the latest snapshot. A volume has the name of its newest readable backup up to asOf. Of several volumes
that match, `bank.catalog.name_resolution` selects the current one.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from cinderbank import lineage
from cinderbank.bank.catalog.backup import Backup, VolumeKey, newest_first
from cinderbank.bank.catalog.divergence import describe_divergence
from cinderbank.bank.catalog.name_resolution import (
    DataState,
    Namesake,
    are_apart,
    are_related,
    build_namesake,
    current_namesake,
    have_diverged,
    is_successor,
    is_younger,
    link_lineages,
    share_pvc,
    without_replaced,
)
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupSelector, RunWarning
from cinderbank.text.time_format import format_time

NEWER_SKIPPED = "NewerBackupPassedOver"
RESTORED_FOLLOWED = "RestoredVolumeFollowed"
VOLUME_SUPERSEDED = "VolumeSuperseded"
DIVERGED = "VolumesDiverged"
NOT_ALL_SEARCHED = "NotAllSearched"

MAX_WARNINGS = 8


def is_in_time(point: Backup, wanted: BackupSelector) -> bool:
    return wanted.as_of is None or point.at <= wanted.as_of


def wanted_pvc(wanted: BackupSelector) -> tuple[str, str] | None:
    return lineage.source_pvc(wanted.tags, {})


def has_tags(point: Backup, wanted: BackupSelector, pvc: tuple[str, str] | None = None) -> bool:
    """Return True if the tags and backupName match. The backup counts as having the two tags of its PVC, even if only
    its volume's metadata names the PVC. `pvc` is a PVC to assume instead."""
    tags = dict(point.tags)
    if pvc := pvc or point.pvc:
        tags[lineage.PVC_NAMESPACE_TAG], tags[lineage.PVC_NAME_TAG] = pvc
    is_named = wanted.backup_name in (None, point.backup_name)
    return not point.unreadable and is_named and wanted.tags.items() <= tags.items()


def matches_volume(newest: Backup, wanted: BackupSelector) -> bool:
    """Return True if the volume with this newest backup has the wanted name, and has or had the wanted PVC."""
    return wanted.volume_name in (None, newest.name) and wanted_pvc(wanted) in (None, *newest.pvcs)


def group_by_volume(points: Iterable[Backup]) -> dict[VolumeKey, list[Backup]]:
    """Return the readable backups of each volume, the newest first. Unreadable ones are left out."""
    found: dict[VolumeKey, list[Backup]] = {}
    for point in newest_first(each for each in points if not each.unreadable):
        found.setdefault(point.volume, []).append(point)
    return found


@dataclass(frozen=True, slots=True)
class SelectorDecision:
    chosen: Backup | None = None
    rivals: tuple[Backup, ...] = ()
    """If a person must choose: the newest backup of each volume in question."""
    are_copies: bool = False
    """True if restores connect all rivals."""
    locked: Backup | None = None
    """A newer backup that may match, and that a key would open. Nothing may be restored then."""
    warnings: tuple[RunWarning, ...] = ()
    diverged: tuple[Namesake, ...] = ()
    """With `are_copies`: the rivals, with their histories."""


def choose(points: Iterable[Backup], wanted: BackupSelector) -> SelectorDecision:
    """Choose the backup that the selector means. All `points` must have the wanted site and volume ID."""
    points = _relevant_points([each for each in points if is_in_time(each, wanted)], wanted)
    volumes = group_by_volume(points)
    matching = group_by_volume(each for each in points if has_tags(each, wanted))
    candidates = {volume: _to_namesake(own, volumes[volume]) for volume, own in matching.items()}
    namesakes = link_lineages(
        each for volume, each in candidates.items() if wanted.volume_name in (None, volumes[volume][0].name)
    )
    if named := current_namesake(namesakes):
        namesakes = _with_successors(namesakes, named, candidates.values())
    remaining, damaged = list(namesakes), list[Backup]()
    while namesake := current_namesake(remaining):
        own = matching[namesake.site, namesake.id]
        if chosen := next((each for each in own if not each.fault), None):
            ours = {(each.site, each.id) for each in namesakes}
            skipped = [*damaged, *_newer_matches(points, chosen, ours, wanted)]
            # An unreadable backup may be of any volume that no readable one shows to be another.
            locked = (it for it in skipped if it.is_locked and (it.volume in ours or it.volume not in volumes))
            others = [own for volume, own in volumes.items() if volume not in ours]
            warnings = (
                *warn_if_followed(namesake, remaining, "volume", by_pvc=wanted_pvc(wanted) is not None),
                *_warn_if_superseded(namesake, [own for own in others if has_tags(own[0], wanted, wanted_pvc(wanted))]),
                *_warn_if_diverged(namesake, [own for own in volumes.values() if own[0].origin == chosen.origin]),
                *skip_warnings((each, _skip_reason(each, chosen, wanted)) for each in skipped),
            )
            newest_locked = max(locked, key=lambda it: it.rank, default=None)
            return SelectorDecision(chosen, locked=newest_locked, warnings=limit_warnings(warnings))
        damaged += own
        remaining = [each for each in remaining if are_related(namesake, each)]
    unreplaced = without_replaced(remaining)
    remaining = unreplaced if len(unreplaced) > 1 else remaining
    rivals = sorted((matching[each.site, each.id][0] for each in remaining), key=lambda each: each.rank, reverse=True)
    are_copies = all(are_related(remaining[0], each) for each in remaining[1:])
    return SelectorDecision(
        rivals=tuple(rivals), are_copies=are_copies, diverged=tuple(remaining) if are_copies else ()
    )


def _relevant_points(points: list[Backup], wanted: BackupSelector) -> list[Backup]:
    """Drop the volumes that can change neither the choice nor a warning, as they may be thousands. Keep those that have
    or had the name or the PVC, share a PVC or a lineage with such a volume, or have an unreadable backup."""
    pvc = wanted_pvc(wanted)
    if pvc is None and wanted.volume_name is None:
        return points
    near = [each for each in points if (pvc in each.pvcs if pvc else each.name == wanted.volume_name)]
    volumes = {each.volume for each in near}
    pvcs = {one for each in points if each.volume in volumes for one in each.pvcs} - {None}
    if pvcs != {pvc}:
        volumes |= {each.volume for each in points if not pvcs.isdisjoint(each.pvcs)}
    origins = {each.origin for each in points if each.volume in volumes}
    volumes |= {each.volume for each in points if each.unreadable or each.origin in origins}
    return [each for each in points if each.volume in volumes]


def _to_namesake(matching: Sequence[Backup], every: Sequence[Backup]) -> Namesake:
    newest = matching[0]
    times = [newest.at, min(each.at for each in every)]
    bound = (each.at for each in matching if lineage.PVC_NAME_TAG in each.tags and each.pvc == newest.last_pvc)
    found = build_namesake(*newest.volume, times, {newest.key.volume_id: newest.metadata})
    owners = tuple(dict.fromkeys(each.owner for each in every if each.owner))
    states = tuple(DataState(each.at, each.fingerprint) for each in every if each.rank <= newest.rank)
    return replace(found, pvc=newest.last_pvc, bound_at=next(bound, None), owners=owners, states=states)


def group_by_lineage(points: Iterable[Backup]) -> Iterator[list[Namesake]]:
    """Return the volumes of each lineage that has several, the oldest first."""
    lineages: dict[str, list[list[Backup]]] = {}
    for own in group_by_volume(points).values():
        lineages.setdefault(own[0].origin, []).append(own)
    return (link_lineages(_to_namesake(own, own) for own in group) for group in lineages.values() if len(group) > 1)


def diverged_volumes(points: Iterable[Backup]) -> Iterator[list[Namesake]]:
    """Yield the volumes of each lineage that have diverged from one in another place, whatever their names are."""
    for namesakes in group_by_lineage(points):
        heads = without_replaced(namesakes) if any(are_apart(namesakes[0], each) for each in namesakes) else []
        if rivals := [one for one in heads if any(have_diverged(one, other) for other in heads)]:
            yield rivals


def divergence_warnings(points: Iterable[Backup]) -> dict[VolumeKey, RunWarning]:
    """Return a warning for each of the `diverged_volumes`."""
    found: dict[VolumeKey, RunWarning] = {}
    for rivals in diverged_volumes(points):
        text = f"several volumes continue the same data. {describe_divergence(rivals, 'volume')}"
        found |= {(each.site, each.id): RunWarning(DIVERGED, text) for each in rivals}
    return found


def _warn_if_diverged(namesake: Namesake, related: Iterable[Sequence[Backup]]) -> list[RunWarning]:
    """Return a warning about a diverged volume that the selector does not match, such as one with another name."""
    found = divergence_warnings(each for own in related for each in own).get((namesake.site, namesake.id))
    return [found] if found else []


def _with_successors(namesakes: Sequence[Namesake], named: Namesake, candidates: Iterable[Namesake]) -> list[Namesake]:
    """Add the volumes that were restored into the PVC of `named`, and those that have that PVC in another
    place. They have other names, such as restored-UID."""
    known = {(each.site, each.id) for each in namesakes}
    others = [it for it in candidates if it.pvc == named.pvc and (it.site, it.id) not in known]
    if named.pvc is None or not others:
        return list(namesakes)
    every = link_lineages([*namesakes, *others])
    named = next(each for each in every if (each.site, each.id) == (named.site, named.id))
    if any(have_diverged(each, named) for each in every):
        return [each for each in every if (each.site, each.id) in known or are_related(each, named)]
    return [it for it in every if (it.site, it.id) in known or (are_related(it, named) and is_successor(it, named))]


def _newer_matches(
    points: Sequence[Backup], chosen: Backup, ours: set[VolumeKey], wanted: BackupSelector
) -> Iterator[Backup]:
    """Yield the backups that are newer than `chosen` and match, or might."""
    pvc = wanted_pvc(wanted)
    newest = {volume: own[0] for volume, own in group_by_volume(points).items()}
    for point in (each for each in points if each.is_newer_than(chosen)):
        if point.unreadable:
            other = newest.get(point.volume) if pvc and point.volume not in ours else None
            if other is None or other.last_pvc in (None, pvc):
                yield point
        elif point.volume in ours and has_tags(point, wanted):
            yield point
        elif pvc and has_tags(point, wanted, pvc):
            # The PVC's own volume, or a later one, after it has left the PVC. Not an earlier one that is retained.
            is_later = point.last_pvc == pvc and point.volume not in ours and not _is_ancestor(point, chosen)
            if point.volume == chosen.volume or is_later:
                yield point


def _is_ancestor(point: Backup, chosen: Backup) -> bool:
    old, new = _to_namesake([point], [point]), _to_namesake([chosen], [chosen])
    return are_related(new, old) and is_younger(new, old)


def _skip_reason(point: Backup, chosen: Backup, wanted: BackupSelector) -> str:
    if point.problem:
        return point.problem
    if not has_tags(point, wanted):
        return "it does not show that the PVC still had this volume"
    return f"volume {chosen.key.volume_id} has replaced that volume"


def warn_if_followed(
    holder: Namesake, line: Sequence[Namesake], kind: str, *, by_pvc: bool = False
) -> Iterator[RunWarning]:
    """Warn if the volume or server `holder` took its name from another of the namesakes in `line`. Only a selection by
    PVC (`by_pvc`) proves that a restore was no copy."""
    others = [
        it for it in line if it is not holder and not (by_pvc and share_pvc(holder, it) and are_related(holder, it))
    ]
    if holder.is_restored and others:
        other = max(others, key=lambda each: each.last_at)
        yield RunWarning(
            RESTORED_FOLLOWED,
            f"a restore created {kind} {holder.id} (site {holder.site}), and it is assumed to have replaced {kind}"
            f" {other.id} (site {other.site}), last backed up at {format_time(other.last_at)}. If you mean that one,"
            " give its id",
        )


def _warn_if_superseded(namesake: Namesake, others: Iterable[Sequence[Backup]]) -> Iterator[RunWarning]:
    """Yield a warning about the newest of `others` that may have replaced the volume under another name."""
    found = [own[0] for own in others if is_successor(_to_namesake(own, own), namesake)]
    if found:
        yield _superseded_warning(namesake, max(found, key=lambda each: each.rank))


def _superseded_warning(namesake: Namesake, by: Backup) -> RunWarning:
    return RunWarning(
        VOLUME_SUPERSEDED, f"volume {namesake.id} seems to have been replaced by a restored volume, which has {by}"
    )


def superseded_warnings(points: Iterable[Backup]) -> dict[VolumeKey, RunWarning]:
    volumes = group_by_volume(points)
    groups: dict[object, list[Namesake]] = {}
    for own in volumes.values():
        namesake = _to_namesake(own, own)
        for shared in filter(None, (namesake.origins, own[0].name, namesake.pvc)):
            groups.setdefault(shared, []).append(namesake)
    found = {}
    for group in map(link_lineages, groups.values()):
        restored = [each for each in reversed(group) if each.is_restored]
        for old in group:
            if new := next((each for each in restored if is_successor(each, old)), None):
                found[old.site, old.id] = _superseded_warning(old, volumes[new.site, new.id][0])
    return found


def skip_warnings(reasons: Iterable[tuple[Backup, str]]) -> list[RunWarning]:
    ordered = sorted(reasons, key=lambda each: each[0].rank, reverse=True)
    return [RunWarning(NEWER_SKIPPED, f"the newer {point}, is skipped: {reason}") for point, reason in ordered]


def is_reported_as_skipped(backup: Backup, warnings: Iterable[RunWarning]) -> bool:
    """Return True if one of the warnings is that of `skip_warnings` for this backup, with whichever cause. The status
    of a dry run has only their texts."""
    beginning = f"the newer backup {backup.backup_id} "
    return any(each.reason == NEWER_SKIPPED and each.message.startswith(beginning) for each in warnings)


def limit_warnings(warnings: Iterable[RunWarning]) -> tuple[RunWarning, ...]:
    """Return at most `MAX_WARNINGS` distinct warnings, to fit in a status. The last one counts any omitted ones."""
    found = tuple(dict.fromkeys(warnings))
    if len(found) <= MAX_WARNINGS:
        return found
    more = f"{len(found) - MAX_WARNINGS + 1} more newer backups are skipped; `cinderbank bank list` lists them"
    return (*found[: MAX_WARNINGS - 1], RunWarning(NEWER_SKIPPED, more))


def key_needed_error(locked: Backup, older: str) -> InvalidSpec:
    """Return the error for a newer backup that needs an encryption key. `older` says how to restore older data."""
    assert locked.unreadable is not None
    return InvalidSpec(
        f"the newer {locked}, may match, and needs an encryption key: {locked.unreadable.message}. To restore older"
        f" data without that key, {older}",
        reason=locked.unreadable.reason,
    )
