"""Decides which PVCs of a bank get a reserved volume in a rebuilt cluster, and with which warnings. Pure functions."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.name_resolution import MAX_ORIGINAL_LAG
from cinderbank.bank.catalog.selector import group_by_volume
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.pvc.rollbacks import PvcRestore, RestoreHistory, build_named_restore, with_reclaim_default
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import Raw
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.runs.intents import persistent_volume_name
from cinderbank.runs.pvc.interface import is_object_name
from cinderbank.text.mappings import deep_merge


@dataclass(frozen=True, slots=True)
class BankPvcs:
    pvcs: Mapping[str, Mapping[str, Sequence[str]]]
    """The source namespaces of each PVC, by target namespace and PVC name. More than one is a conflict."""
    without_pvc: Sequence[Backup]
    """The newest backup of each volume that never had a PVC."""
    unreadable: Sequence[Backup]
    """A backup of each volume of which none can be read. It may have had any PVC."""


def find_bank_pvcs(points: Sequence[Backup], namespaces: Mapping[str, str]) -> BankPvcs:
    """Find the PVCs of these backups. `namespaces` maps old names to new ones, and a mapped PVC takes the place of one
    that had the new name all along."""
    sources_of: dict[tuple[str, str], set[str]] = defaultdict(set)
    volumes, without_pvc = group_by_volume(points), []
    for own in volumes.values():
        pvcs = {it for each in own if (it := each.last_pvc) and all(map(is_object_name, it))}
        for namespace, name in pvcs:
            sources_of[namespaces.get(namespace, namespace), name].add(namespace)
        if not pvcs:
            without_pvc.append(own[0])
    found: dict[str, dict[str, Sequence[str]]] = defaultdict(dict)
    for (namespace, name), sources in sorted(sources_of.items()):
        found[namespace][name] = sorted(sources & namespaces.keys() or sources)
    unreadable = {each.volume: each for each in points if each.volume not in volumes}
    return BankPvcs(dict(found), without_pvc, [*unreadable.values()])


def pvcs_never_seen_bound(points: Iterable[Backup]) -> set[tuple[str, str]]:
    """Return the PVCs that appear only as the former PVC of a volume: no backup shows them bound."""
    readable = [each for each in points if not each.unreadable]
    return {each.last_pvc for each in readable if each.last_pvc} - {each.pvc for each in readable}


def abandoned_pvcs(points: Sequence[Backup]) -> set[tuple[str, str]]:
    """Return the PVCs that have missed the last two daily runs of each site that had them."""
    readable = [each for each in points if not each.unreadable]
    last_at = last_backup_by_site(readable, None)
    recent = {each.last_pvc for each in readable if last_at[each.key.site] - each.at <= MAX_ORIGINAL_LAG}
    return {each.last_pvc for each in readable if each.last_pvc} - recent


def find_creating_restore(history: RestoreHistory, pvc: str, volume: str) -> PvcRestore | None:
    found = (it for it in reversed(history.into(pvc)) if history.new_volume(it) == volume and not it.undoes)
    return next(found, None)


def is_restored(history: RestoreHistory, pvc: str, volume: str) -> bool:
    """Return True if this PersistentVolume of the PVC has data from a backup, or is about to."""
    restore = find_creating_restore(history, pvc, volume)
    return not restore.view.status.is_empty if restore else volume.startswith(persistent_volume_name(""))


def other_volume_problem(volume: str, replace_command: str, waiting: PvcRestore | None) -> ObjectProblem:
    first = f"Cancel {waiting.title}. Then " if waiting else ""
    return ObjectProblem(
        "ClaimHasOtherVolume",
        f"the PVC is bound to PersistentVolume {volume}, which has no restored data",
        "The PVC was created before a volume was reserved for it. Its volume may be empty.",
        f"{first}{replace_command} replaces the volume and retains the current one. If the current volume already has"
        " backups, add --as-of with a time before the PVC was created.",
    )


def with_reserve_mode(spec: Raw, pvc: str) -> Raw:
    target = {"persistentVolumeClaim": {"name": pvc, "mode": PvcMode.RESERVE.value}}
    return deep_merge(with_reclaim_default(spec), {"target": target})


def build_reservation(history: RestoreHistory, planned: PlannedRestore) -> Raw:
    """Return the VolumeRestore that reserves a volume. Commands that see the same restores give it the same name."""
    pvc = planned.pvc
    return build_named_restore(pvc, [each.view.metadata.uid for each in history.into(pvc)], planned.body["spec"])


def with_source_warnings(plans: Sequence[PlannedRestore], last_at: Mapping[str, datetime]) -> list[PlannedRestore]:
    """Add warnings about old backups and mixed sites to the plans. `last_at` has each site's last backup time."""
    possible = {each.label: each.backup for each in plans if each.backup and not each.problem}
    newest = max((each.at for each in possible.values()), default=None)
    warnings: dict[str, list[RunWarning]] = defaultdict(list)
    for label, backup in possible.items():
        assert newest is not None
        behind = max(newest, last_at.get(backup.site, newest)) - backup.at
        if behind > MAX_ORIGINAL_LAG:
            message = (
                f"the last backup of PVC {label} is {behind.total_seconds() / 3600:.0f} hours older than that of"
                " others. If the PVC was deleted on purpose, delete its VolumeRestore"
            )
            warnings[label].append(RunWarning("ClaimMayBeGone", message))
    if len(sites := sorted({each.site for each in possible.values()})) > 1:
        note = RunWarning("SeveralSites", f"the PVCs are from the sites {', '.join(sites)}; --site selects one of them")
        for label in possible:
            warnings[label].append(note)
    return [each.noting(warnings[each.label]) for each in plans]


def last_backup_by_site(points: Iterable[Backup], as_of: datetime | None) -> dict[str, datetime]:
    found = (each for each in points if not each.unreadable and (as_of is None or each.at <= as_of))
    return {each.key.site: each.at for each in sorted(found, key=lambda each: each.rank)}
