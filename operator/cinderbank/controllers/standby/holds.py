"""Finds the standby volumes that may have the only copy of their data, and puts them on hold. Pure functions."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from cinderbank.api.volume_standby import Hold, StandbyVolume
from cinderbank.controllers.runs.standby_protection import is_unrelated, only_copy_message
from cinderbank.controllers.standby.state import changed
from cinderbank.controllers.standby.survey import Survey
from cinderbank.restore.standby_state import AHEAD_OF_BANK, SOURCE_REPLACED, StandbyMode


def with_holds(entries: Sequence[StandbyVolume], survey: Survey, accepted_ids: Collection[str]) -> list[StandbyVolume]:
    """A hold extends to the other volumes of the run, because a part of a consistency group is of no use."""
    kept = [it for it in entries if not it.handover and (not it.lease or it.lease.mode == StandbyMode.UPDATE)]
    ahead = {it.source: hold for it in kept if (hold := _ahead_of_bank(it, survey))}
    replaced = {it.source: hold for it in kept if (hold := _replaced(it, survey, accepted_ids))}
    lost_runs = {it.target.run: ahead[it.source] for it in kept if it.source in ahead and it.target}
    unrelated_runs = {survey.runs[source]: hold for source, hold in replaced.items() if source in survey.runs}

    def hold_of_run(entry: StandbyVolume) -> Hold | None:
        old, new = entry.target, survey.targets.get(entry.source)
        if old and not (new and new.snapshot_at.replace(microsecond=0) > old.snapshot_at) and old.run in lost_runs:
            return lost_runs[old.run]
        return unrelated_runs.get(survey.runs.get(entry.source, ""))

    holds = {it.source: hold_of_run(it) for it in kept if it.content or it.recovery_point} | replaced | ahead
    return [changed(each, hold=holds.get(each.source)) for each in entries]


def _ahead_of_bank(entry: StandbyVolume, survey: Survey) -> Hold | None:
    """The recovery point needs a complete run that is as new. The result of an unfinished update needs any backup."""
    updated = entry.content if entry.content and entry.content.restore else None
    for held, in_bank in ((entry.recovery_point, survey.targets), (updated, survey.newest)):
        if held and (entry.source not in in_bank or held.snapshot_at > in_bank[entry.source].snapshot_at):
            return Hold(reason=AHEAD_OF_BANK, message=only_copy_message(entry, held))
    return None


def _replaced(entry: StandbyVolume, survey: Survey, accepted_ids: Collection[str]) -> Hold | None:
    backup = survey.targets.get(entry.source) or survey.newest.get(entry.source)
    if backup is None or backup.volume_id in accepted_ids or not is_unrelated(entry, backup):
        return None
    message = (
        f"PVC {entry.source} now has volume {backup.volume_id}, which is unrelated to volume {entry.source_volume_id}"
        " and may be empty, so the standby keeps its data. To take that data, restore with --standby as-is. To overwrite"
        " it, run `cinderbank standby --accept-new-volumes`"
    )
    return Hold(reason=SOURCE_REPLACED, message=message, new_volume_id=backup.volume_id)
