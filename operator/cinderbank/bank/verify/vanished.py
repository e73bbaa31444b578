"""Finds the signs that backups have vanished without being deleted, when the bank has no object of them left.

Such a bank is consistent in itself, so only two things can show the loss: a record of the backups outside the bank,
and the fact that there is nothing to check.
"""

from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.catalog.listing import BackupFilter, list_backup_keys
from cinderbank.bank.format.records import TombstoneCause
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.maintenance.defects import Defect, DefectKind
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import ObjectStore, map_parallel
from cinderbank.bank.store.versions import HISTORY_ADVICE
from cinderbank.errors import DataCorrupt


def find_vanished(store: ObjectStore, unlisted: Iterable[SessionRef]) -> Defect | None:
    """Return a defect if one of these backups, which VolumeBackups describe, neither exists nor was deleted."""
    # They come from the status of objects, which others may edit.
    sessions = sorted(each for each in unlisted if layout.is_site(each.site) and layout.is_backup_id(each.backup_id))
    answers = map_parallel(partial(_has_vanished, store), sessions)
    vanished = [session for session, has_vanished in zip(sessions, answers, strict=True) if has_vanished]
    if not vanished:
        return None
    site, backup_id = vanished[-1]
    problem = (
        f"{len(vanished)} backups that have a VolumeBackup are missing from the bank without a record of their deletion,"
        f" such as {backup_id} of site {site}. Recover them, or make new backups and delete these VolumeBackups."
        f" {HISTORY_ADVICE}"
    )
    return Defect(DefectKind.UNKNOWN, layout.commit_record_prefix(site, backup_id), problem, mendable=False)


def _has_vanished(store: ObjectStore, session: SessionRef) -> bool:
    try:
        # In this order, because a deletion writes the tombstone before it removes the commit record.
        return state.find_backup(store, *session) is None and not state.has_tombstone(store, *session)
    except DataCorrupt:
        return False  # its commit record exists, and the check reports the damage


def find_unexplained_emptiness(store: ObjectStore, wanted: BackupFilter) -> Defect | None:
    """Return a defect if the selected site and volume have no backup, and no tombstone explains that. The bank cannot
    show whether they never had one, or have lost all."""
    at_any_time = replace(wanted, since=None, until=None)
    if next(list_backup_keys(store, at_any_time), None) is not None or _has_deleted_backup(store, wanted):
        return None
    of_volume = f" of volume {wanted.volume_id}" if wanted.volume_id else ""
    of_site = f" of site {wanted.site}" if wanted.site else ""
    problem = (
        f"nothing was checked: {store.where()} holds no backup{of_volume}{of_site}, and no record that one was deleted."
        f" If there should be backups, they have vanished, or this is the wrong bank. {HISTORY_ADVICE}"
    )
    return Defect(DefectKind.UNCHECKED, layout.SITES, problem, mendable=False)


def _has_deleted_backup(store: ObjectStore, wanted: BackupFilter) -> bool:
    for site in [wanted.site] if wanted.site else state.list_sites(store):
        for backup_id, _ in state.list_tombstones(store, site):
            try:
                tombstone = state.read_tombstone(store, site, backup_id)
            except DataCorrupt:
                continue
            # A failed backup also leaves a tombstone, which says nothing about the backups before it.
            if tombstone is None or tombstone.cause is TombstoneCause.DISCARDED:
                continue
            if wanted.volume_id in (None, tombstone.volume_id):
                return True
    return False
