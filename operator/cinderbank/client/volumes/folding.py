"""Gives each PVC one entry, however many volumes it has had. Pure functions.

A volume that may still be in use is never folded or called replaced, because that would hide its lack of backups.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import replace

from cinderbank.client.protection import NOT_CONFIRMED, PROTECTED
from cinderbank.client.volumes.backups import Successions
from cinderbank.client.volumes.verdicts import Verdict
from cinderbank.client.volumes.volume import Volume


def fold_volumes(volumes: Sequence[Volume], successions: Successions, listed_projects: Collection[str]) -> list[Volume]:
    """Return the volumes with `is_replaced`, `is_folded` and `others`. `listed_projects` are the namespaces whose
    project is known to have no further volumes."""
    by_label: dict[str, list[Volume]] = defaultdict(list)
    for volume in volumes:
        by_label[volume.pvc_label].append(volume)
    found = []
    for volume in by_label.pop("", ()):
        # Only Cinder can tell the original from a restored copy of the same name that is used beside it.
        is_gone = volume.namespace in listed_projects and not volume.summary.is_in_project
        is_replaced = _has_successor(volume, successions) and (is_gone or not volume.is_own)
        found.append(replace(volume, is_replaced=is_replaced))
    for namesakes in by_label.values():
        found += _fold_pvc(namesakes, successions)
    return found


def _fold_pvc(namesakes: Sequence[Volume], successions: Successions) -> list[Volume]:
    """Fold the volumes that name one PVC."""
    bound = next((each for each in namesakes if each.pvc), None)
    apart: list[Volume] = []
    others: list[Volume] = []
    for volume in sorted((each for each in namesakes if each is not bound), key=_newest_time, reverse=True):
        if _is_in_use(volume):
            apart.append(_without_pvc(volume, bound) if bound else volume)
        elif _has_successor(volume, successions) or (bound and _has_taken_over(bound, volume)):
            others.append(replace(volume, is_replaced=True))
        elif bound:
            others.append(volume)
        else:
            apart.append(volume)  # without the PVC, either of two diverged volumes may have the current data
    if bound is None and not apart:
        return others
    first, *rest = [bound, *apart] if bound else apart
    others = [replace(each, is_folded=True) for each in others]
    return [replace(first, others=others), *rest, *others]


def _is_in_use(volume: Volume) -> bool:
    """Return True if the volume is attached, or a policy backs it up even without its PVC."""
    if volume.summary.facts and volume.summary.facts.is_attached:
        return True
    return any(not (each.is_suspended or each.suspension or each.selects_only_pvcs) for each in volume.policies)


def _without_pvc(volume: Volume, bound: Volume) -> Volume:
    """Return a volume whose backups name a PVC that has another one. Its verdict must not pass for that of the PVC."""
    if volume.verdict.reason == PROTECTED and bound.pvc and bound.pvc.report:
        return replace(
            volume, pvc_label="", verdict=Verdict.of(NOT_CONFIRMED, f"PVC {bound.pvc_label} has another volume")
        )
    return replace(volume, pvc_label="")


def _has_taken_over(bound: Volume, earlier: Volume) -> bool:
    """Return True if the PVC has left this volume for another, which is not suspected of being empty."""
    return earlier.is_own and bool(bound.volume_id) and not bound.recovery_command


def _has_successor(volume: Volume, successions: Successions) -> bool:
    """Return True if a bank with the volume's newest backup shows that a restored volume has taken its PVC or name."""
    backups = volume.backups
    newest = (row for row in backups if row["backupID"] == backups[0]["backupID"])
    return any((row["site"], row["volumeID"]) in successions.get((row["namespace"], row["bank"]), ()) for row in newest)


def _newest_time(volume: Volume) -> float:
    return volume.newest["time"] if volume.newest else 0
