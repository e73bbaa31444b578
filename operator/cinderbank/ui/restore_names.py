"""Keeps the names of restored volumes and PVCs apart. Pure functions."""

from collections.abc import Container
from itertools import count

from cinderbank.client.volumes.verdicts import ONLY_IN_BANK
from cinderbank.errors import SourceGone
from cinderbank.ui.file_browser import BackupLocation
from cinderbank.ui.lists import Lists

_MAX_BASE_CHARACTERS = 230
"""Leaves space for the suffix in the name of a PVC, which is the shorter one."""


def suggested_names(lists: Lists, location: BackupLocation) -> dict[str, str]:
    """Return unused names for the volume and the PVC that get this backup. Without a name, the original's is used."""
    try:
        backup = lists.backup(location.namespace, location.bank, location.site, location.backup_id)
    except SourceGone:  # the plan says so, or takes a newer backup
        return {"name": "", "claim": ""}
    taken = volume_names(lists)
    # A volume of another site keeps its name, unless it was restored here before.
    needs_new_name = backup["volume"] and (backup["own"] or backup["volume"] in taken)
    pvc = backup["claim"].partition("/")[2]
    return {
        "name": _unused_name(backup["volume"], taken) if needs_new_name else "",
        "claim": _unused_name(pvc, _pvc_names(lists, location.namespace)) if pvc else "",
    }


def _unused_name(original: str, taken: Container[str]) -> str:
    """Return NAME-restored, or else NAME-restored-2, and so on."""
    base = original[:_MAX_BASE_CHARACTERS].rstrip(".") + "-restored"
    candidates = (base if number == 1 else f"{base}-{number}" for number in count(1))
    return next(each for each in candidates if each not in taken)


def volume_names(lists: Lists) -> set[str]:
    """Return the names that volumes of this site have, or get from a restore. Namespaces may share a project."""
    existing = (each for each in lists.overview.volumes if each.is_own and each.verdict.reason != ONLY_IN_BANK)
    names = {each.summary.cinder_name or each.name for each in existing}
    return (names | {row.get("newVolume", "") for row in lists.rows["activity"]}) - {""}


def _pvc_names(lists: Lists, namespace: str) -> set[str]:
    labels = (row["claim"].partition("/") for row in lists.rows["volumes"] if row["own"])
    names = {name for own, _, name in labels if own == namespace}
    return names | {row.get("newPVC", "") for row in lists.rows["activity"] if row["namespace"] == namespace}
