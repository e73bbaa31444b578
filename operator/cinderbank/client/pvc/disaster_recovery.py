"""Decides which claims of a bank get a reserved volume in a rebuilt cluster, and what the plan points out. Pure
functions."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from cinderbank.bank.catalog.name_resolution import ORIGINAL_ENDED
from cinderbank.bank.catalog.selector import Point, by_volume
from cinderbank.client.advice import Problem
from cinderbank.client.pvc.swaps import ClaimRestore, History, inheriting, named
from cinderbank.client.restore.dry_run import Planned
from cinderbank.client.spec_overrides import merged
from cinderbank.facts import Warned
from cinderbank.kube.objects import Raw
from cinderbank.restore.pvc_state import ClaimMode
from cinderbank.runs.intents import persistent_volume_name
from cinderbank.runs.pvc.interface import is_object_name


@dataclass(frozen=True, slots=True)
class Contents:
    """What a bank has."""

    claims: Mapping[str, Mapping[str, Sequence[str]]]
    """By namespace here and name: the namespaces that had this claim. More than one is a conflict."""
    without_claim: Sequence[Point]
    """The newest backup of each volume that never had a claim."""
    unreadable: Sequence[Point]
    """A backup of each volume of which none can be read. It may have had any claim."""


def contents_of(points: Sequence[Point], namespaces: Mapping[str, str]) -> Contents:
    """`namespaces` maps old names to new ones. A mapped claim takes the place of one that had the new name all along."""
    had: dict[tuple[str, str], set[str]] = defaultdict(set)
    volumes, without_claim = by_volume(points), []
    for own in volumes.values():
        claims = {it for each in own if (it := each.last_claim) and all(map(is_object_name, it))}
        for namespace, name in claims:
            had[namespaces.get(namespace, namespace), name].add(namespace)
        if not claims:
            without_claim.append(own[0])
    found: dict[str, dict[str, Sequence[str]]] = defaultdict(dict)
    for (namespace, name), sources in sorted(had.items()):
        found[namespace][name] = sorted(sources & namespaces.keys() or sources)
    unreadable = {each.volume: each for each in points if each.volume not in volumes}
    return Contents(dict(found), without_claim, [*unreadable.values()])


def only_left(points: Iterable[Point]) -> set[tuple[str, str]]:
    """The claims of which the points only show that a volume has left them."""
    readable = [each for each in points if not each.unreadable]
    return {each.last_claim for each in readable if each.last_claim} - {each.claim for each in readable}


def given_up(points: Sequence[Point]) -> set[tuple[str, str]]:
    """The claims that have missed the last two nightly runs of each site that had them."""
    readable = [each for each in points if not each.unreadable]
    last_at = last_backups(readable, None)
    recent = {each.last_claim for each in readable if last_at[each.key.site] - each.at <= ORIGINAL_ENDED}
    return {each.last_claim for each in readable if each.last_claim} - recent


def maker_of(history: History, claim: str, volume: str) -> ClaimRestore | None:
    """The restore that has created this PersistentVolume for the claim."""
    found = (it for it in reversed(history.into(claim)) if history.new_volume(it) == volume and not it.undoes)
    return next(found, None)


def is_restored(history: History, claim: str, volume: str) -> bool:
    """True if this PersistentVolume of the claim has data from a backup, or is about to."""
    maker = maker_of(history, claim, volume)
    return not maker.view.status.is_empty if maker else volume.startswith(persistent_volume_name(""))


def other_volume(volume: str, replace_command: str, waiting: ClaimRestore | None) -> Problem:
    first = f"Cancel {waiting.title}. Then " if waiting else ""
    return Problem(
        "ClaimHasOtherVolume",
        f"the PVC is bound to PersistentVolume {volume}, which has no restored data",
        "The PVC was created before a volume was reserved for it. Its volume may be empty.",
        f"{first}{replace_command} replaces the volume and retains the current one. If the current volume already has"
        " backups, add --as-of with a time before the PVC was created.",
    )


def reserving(spec: Raw, claim: str) -> Raw:
    """Returns the spec with the mode Reserve."""
    target = {"persistentVolumeClaim": {"name": claim, "mode": ClaimMode.RESERVE.value}}
    return merged(inheriting(spec), {"target": target})


def reservation(history: History, planned: Planned) -> Raw:
    """The VolumeRestore to create. Two commands that see the same restores give it the same name."""
    claim = planned.row["claim"]
    return named(claim, [each.view.metadata.uid for each in history.into(claim)], planned.body["spec"])


def with_source_warnings(plans: Sequence[Planned], last_at: Mapping[str, datetime]) -> list[Planned]:
    """Warns of old backups and of several sites. `last_at` has the time of the last backup of each site."""
    possible = [each for each in plans if not each.problem]
    newest = max((each.resolved.snapshot_at for each in possible), default=None)
    warnings: dict[str, list[Warned]] = defaultdict(list)
    for each in possible:
        assert newest is not None
        behind = max(newest, last_at.get(each.resolved.site, newest)) - each.resolved.snapshot_at
        if behind > ORIGINAL_ENDED:
            message = (
                f"the last backup of PVC {each.label} is {behind.total_seconds() / 3600:.0f} hours older than that of"
                " others. If the PVC was deleted on purpose, delete its VolumeRestore"
            )
            warnings[each.label].append(Warned("ClaimMayBeGone", message))
    if len(sites := sorted({each.resolved.site for each in possible})) > 1:
        several = Warned("SeveralSites", f"the PVCs are from the sites {', '.join(sites)}; --site selects one of them")
        for each in possible:
            warnings[each.label].append(several)
    return [each.noting(warnings[each.label]) for each in plans]


def last_backups(points: Iterable[Point], as_of: datetime | None) -> dict[str, datetime]:
    """Returns the time of the last backup of each site."""
    found = (each for each in points if not each.unreadable and (as_of is None or each.at <= as_of))
    return {each.key.site: each.at for each in sorted(found, key=lambda each: each.at)}
