"""Finds the tested backups that a recovery would not use. A drill of these says nothing about the recovery."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.run_choice import choose_backups
from cinderbank.bank.catalog.run_members import histories_among
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.volumes.backups import BackupRow
from cinderbank.client.volumes.overview import Overview
from cinderbank.errors import format_names


def recovery_gaps(overview: Overview, tested: Iterable[BackupRow]) -> list[ObjectProblem]:
    """Return a problem for each bank in which a consistency group goes back to an older run than `tested`."""
    by_place: dict[tuple[str, str, str], list[BackupRow]] = defaultdict(list)
    for row in tested:
        by_place[row["namespace"], row["bank"], row["site"]].append(row)
    problems = []
    for (namespace, bank, site), rows in sorted(by_place.items()):
        in_bank = overview.by_bank.get((namespace, bank), [])
        usable = [each for each in in_bank if each.site == site and not each.fault]
        if names := _held_back(rows, usable):
            message = (
                f"a recovery would not use the tested backups of {format_names(names)}, because the newest run of their"
                " group is incomplete. Repeat the drill after a complete run"
            )
            problems.append(explain_reason("SetIncomplete", message))
    return problems


def _held_back(tested: Sequence[BackupRow], usable: Sequence[Backup]) -> list[str]:
    """Return the names of the volumes for which a restore chooses another backup, or none."""
    own: dict[str, list[Backup]] = defaultdict(list)
    for each in sorted(usable, key=lambda it: it.rank, reverse=True):
        own[each.volume_id].append(each)
    rows = {row["volumeID"]: row for row in tested if row["volumeID"] in own}
    choice = choose_backups(histories_among({volume_id: own[volume_id] for volume_id in rows}, usable))
    names = []
    for volume_id, row in rows.items():
        chosen = choice.backups.get(volume_id)
        if chosen is None or chosen.backup_id != row["backupID"]:
            names.append(row["claim"] or row["volume"] or volume_id)
    return sorted(names)
