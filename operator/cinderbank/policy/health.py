"""What the status of a policy says about its last backups, and about volumes that it misses. Pure functions."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable
from datetime import datetime

from cinderbank.errors import format_names
from cinderbank.facts import Condition, VolumeId
from cinderbank.policy.coverage import Coverage
from cinderbank.policy.volume_selection import Child, ChildState, Selection, last_by_volume, newest_good

MOST_NAMED = 3


def not_covered(selection: Selection, coverage: Coverage) -> tuple[str, str] | None:
    """Returns reason and message if the policy does not back up a volume that it should."""
    if selection.unseen:
        names = _some(f"{claim} ({volume_id})" for volume_id, claim in selection.unseen.items())
        return "ClaimsNotInProject", (
            f"selected PVCs are not backed up, because the project does not have their volumes: {names}. Use"
            " credentials of their project in spec.template.spec.cloudCredentialsRef, or add them to"
            " spec.selector.exclude"
        )
    if coverage.lost:
        names = _some(f"{each.id} ({coverage.claims.get(each.id, each.name[:100])})" for each in coverage.lost)
        return "VolumesLost", (
            f"volumes still exist, but spec.selector no longer matches them: {names}. Restore their labels, name or"
            " server, or select them; if they need no backups, add them to spec.selector.exclude.volumeIDs"
        )
    return None


def backups_succeeded(
    children: Iterable[Child], selected: Collection[VolumeId], repeat_at: datetime | None
) -> tuple[Condition, bool]:
    """Returns the condition BackupsSucceeded, and whether a person must act: a backup is Stalled, or has failed again."""
    ours = sorted((each for each in children if each.volume_id in selected), key=lambda each: each.run_at)
    if stuck := [each for each in ours if each.state is ChildState.WORKING and each.reason]:
        message = f"VolumeBackups cannot continue: {_named(stuck)}; their Stalled condition explains what to do"
        return Condition("BackupsSucceeded", "False", "BackupsStalled", message), True
    ended: dict[VolumeId, list[Child]] = defaultdict(list)
    for each in ours:
        if each.state not in (ChildState.WORKING, ChildState.LEAVING) and not each.is_canceled:
            ended[each.volume_id].append(each)
    if failed := [of for of in ended.values() if of[-1].state is ChildState.FAILED]:
        is_again = any(of[-1].attempt or (len(of) > 1 and of[-2].state is ChildState.FAILED) for of in failed)
        advice = "a new spec.trigger runs the policy now" if repeat_at is None else f"next retry at {repeat_at:%FT%TZ}"
        message = f"the last backup of {len(failed)} volumes failed: {_named(of[-1] for of in failed)}; {advice}"
        return Condition("BackupsSucceeded", "False", "BackupsFailed", message), is_again
    if lost := [of[-1] for of in ended.values() if of[-1].state is ChildState.LOST]:
        message = (
            f"the last backup of {len(lost)} volumes is missing from the bank, damaged, or not readable with its keys:"
            f" {_named(lost)}; a new spec.trigger runs the policy now"
        )
        return Condition("BackupsSucceeded", "False", "BackupLost", message), False
    if canceled := [each for each in last_by_volume(ours).values() if each.is_canceled]:
        return Condition("BackupsSucceeded", "Unknown", "Canceled", f"canceled: {_named(canceled)}"), False
    if not ended or len(ended) < len(selected):
        return Condition("BackupsSucceeded", "Unknown", "NoBackupYet", "not every volume has a backup yet"), False
    return Condition("BackupsSucceeded", "True", "Completed", "the last backup of every volume is good"), False


def consistent(children: Iterable[Child], selected: Collection[VolumeId]) -> Condition:
    """Returns the condition Consistent of a policy with hooks. Runs that have not ended do not count."""
    ours = [each for each in children if each.volume_id in selected]
    running = {each.run_at for each in ours if each.state is ChildState.WORKING}
    ended = newest_good(each for each in ours if each.run_at not in running)
    newest = [each for each in ended.values() if each.has_hooks]
    if failed := [each for each in newest if not each.is_consistent]:
        message = f"the hooks failed for {_named(failed)}; their Consistent condition explains why"
        return Condition("Consistent", "False", "HooksFailed", message)
    if len({(each.run_at, each.set_name) for each in newest}) > 1 or any(each.is_apart for each in newest):
        message = (
            "the newest backups are from different freezes: a volume was skipped or failed, or one set cannot hold all"
        )
        return Condition("Consistent", "False", "SetPartial", message)
    if not newest or len(newest) < len(selected):
        return Condition("Consistent", "Unknown", "NoBackupYet", "not every volume has a backup with hooks yet")
    return Condition("Consistent", "True", "HooksHeld", "the newest backups of all volumes are from the same freeze")


def _named(children: Iterable[Child]) -> str:
    return _some(f"{each.name} ({each.reason[:64]})" if each.reason else each.name for each in children)


def _some(texts: Iterable[str]) -> str:
    return format_names(sorted(texts), most=MOST_NAMED)
