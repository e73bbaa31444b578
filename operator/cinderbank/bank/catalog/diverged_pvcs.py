"""Finds the PVCs for which a restore by name must ask which site is meant. Pure functions."""

from collections.abc import Iterable

from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.name_resolution import Namesake
from cinderbank.bank.catalog.selector import diverged_volumes, group_by_volume


def group_by_pvc(points: Iterable[Backup], namespace: str) -> dict[str, list[Backup]]:
    """Return the readable backups of each PVC of a namespace. A copy under another name is another PVC."""
    found: dict[str, list[Backup]] = {}
    for own in group_by_volume(points).values():
        pvc_namespace, name = own[0].last_pvc or ("", "")
        if pvc_namespace == namespace:
            found.setdefault(name, []).extend(own)
    return found


def diverged_sides(points: Iterable[Backup], site: str) -> list[Namesake]:
    """Return the diverged volumes among the backups of one PVC, if `site` has one of them."""
    for rivals in diverged_volumes(points):
        if any(each.site == site for each in rivals):
            return rivals
    return []
