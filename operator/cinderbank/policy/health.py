"""Computes a policy's conditions about its last backups and the volumes that it misses. Pure functions."""

from collections import defaultdict
from collections.abc import Collection, Iterable
from datetime import datetime

from cinderbank.errors import format_names
from cinderbank.facts import Condition, VolumeId
from cinderbank.policy.coverage import Coverage
from cinderbank.policy.volume_selection import (
    PolicyBackup,
    PolicyBackupState,
    Selection,
    last_by_volume,
    newest_good_backups,
)
from cinderbank.text.time_format import format_time

MAX_NAMES_SHOWN = 3
SERVERS_UNREACHABLE = "ServersUnreachable"
ROOT_DISKS_LEFT_OUT = "RootDisksLeftOut"
EPHEMERAL_DISKS_LEFT_OUT = "EphemeralDisksLeftOut"


def coverage_problem(selection: Selection, coverage: Coverage) -> tuple[str, str] | None:
    """Return reason and message if the policy does not back up a volume that it should."""
    if selection.unseen:
        names = _format_list(f"{pvc} ({volume_id})" for volume_id, pvc in selection.unseen.items())
        return "ClaimsNotInProject", (
            f"selected PVCs are not backed up, because the project does not have their volumes: {names}. Use"
            " credentials of their project in spec.template.spec.cloudCredentialsRef, or add them to"
            " spec.selector.exclude"
        )
    if selection.unreachable_servers:  # their disks are among the lost volumes, but the selector is not at fault
        return SERVERS_UNREACHABLE, (
            "servers that spec.selector may match are not backed up, because their cell in Nova is down:"
            f" {_format_list(selection.unreachable_servers)}. Tell the cloud's administrator"
        )
    if coverage.lost:
        names = _format_list(f"{each.id} ({coverage.pvcs.get(each.id, each.name[:100])})" for each in coverage.lost)
        return "VolumesLost", (
            f"volumes still exist, but spec.selector no longer matches them: {names}. Restore their labels, name or"
            " server, or select them; if they need no backups, add them to spec.selector.exclude.volumeIDs"
        )
    return None


def left_out_disks_problem(selection: Selection) -> tuple[str, str] | None:
    """Return reason and message if the sets of servers lack disks, and the user has not chosen that."""
    messages = {}
    if names := selection.root_disks_left_out:
        messages[ROOT_DISKS_LEFT_OUT] = (
            f"the root disks of {len(names)} servers are not volumes, and are NOT backed up: {_format_list(names)}. Set"
            " spec.selector.servers.rootDisks to true to include them (docs/servers.md), or to false to accept that"
        )
    if names := selection.ephemeral_disks_left_out:
        messages[EPHEMERAL_DISKS_LEFT_OUT] = (
            f"the ephemeral disks of {len(names)} servers are NOT backed up, because Nova cannot copy them:"
            f" {_format_list(names)}. Move their data to volumes, and set spec.selector.servers.skipEphemeralDisks"
        )
    if not messages:
        return None
    return next(iter(messages)), "; ".join(messages.values())


def missed_servers_condition(server_ids: Collection[str]) -> Condition:
    """Return BackupsMade for a run without these servers. It outlasts the outage, as the gap in their backups does."""
    message = (
        f"the last run left out servers whose cell in Nova was down: {_format_list(server_ids)}. When `openstack server"
        " show` finds them again, set a new spec.trigger"
    )
    return Condition("BackupsMade", "False", SERVERS_UNREACHABLE, message)


def backups_succeeded_condition(
    children: Iterable[PolicyBackup], selected: Collection[VolumeId], repeat_at: datetime | None
) -> tuple[Condition, bool]:
    """Return the BackupsSucceeded condition, and whether a user must act: a backup is Stalled or has failed again."""
    backups = sorted((each for each in children if each.volume_id in selected), key=lambda each: each.run_order)
    if stuck := [each for each in backups if each.state is PolicyBackupState.WORKING and each.reason]:
        message = (
            f"VolumeBackups cannot continue: {_format_backups(stuck)}; their Stalled condition explains what to do"
        )
        return Condition("BackupsSucceeded", "False", "BackupsStalled", message), True
    ended: dict[VolumeId, list[PolicyBackup]] = defaultdict(list)
    for each in backups:
        if each.state not in (PolicyBackupState.WORKING, PolicyBackupState.LEAVING) and not each.is_canceled:
            ended[each.volume_id].append(each)
    if failed := [runs for runs in ended.values() if runs[-1].state is PolicyBackupState.FAILED]:
        recurs = any(
            runs[-1].attempt or (len(runs) > 1 and runs[-2].state is PolicyBackupState.FAILED) for runs in failed
        )
        advice = (
            "a new spec.trigger runs the policy now" if repeat_at is None else f"next retry at {format_time(repeat_at)}"
        )
        message = (
            f"the last backup of {len(failed)} volumes failed: {_format_backups(runs[-1] for runs in failed)}; {advice}"
        )
        return Condition("BackupsSucceeded", "False", "BackupsFailed", message), recurs
    if lost := [runs[-1] for runs in ended.values() if runs[-1].state is PolicyBackupState.LOST]:
        message = (
            f"the last backup of {len(lost)} volumes is missing from the bank or damaged: {_format_backups(lost)}; a new"
            " spec.trigger runs the policy now"
        )
        return Condition("BackupsSucceeded", "False", "BackupLost", message), False
    if unreadable := [runs[-1] for runs in ended.values() if runs[-1].state is PolicyBackupState.UNREADABLE]:
        return unreadable_condition("BackupsSucceeded", unreadable), False
    if canceled := [each for each in last_by_volume(backups).values() if each.is_canceled]:
        return Condition("BackupsSucceeded", "Unknown", "Canceled", f"canceled: {_format_backups(canceled)}"), False
    if not ended or len(ended) < len(selected):
        return Condition("BackupsSucceeded", "Unknown", "NoBackupYet", "not every volume has a backup yet"), False
    return Condition("BackupsSucceeded", "True", "Completed", "the last backup of every volume is good"), False


def unreadable_condition(type_: str, backups: Collection[PolicyBackup]) -> Condition:
    """Return a False condition with the reason why these backups cannot be read."""
    reason = min(each.reason for each in backups)
    message = f"backups cannot be read now: {_format_backups(backups)}. They may be intact, so keep them"
    return Condition(type_, "False", reason, message)


def consistent_condition(children: Iterable[PolicyBackup], selected: Collection[VolumeId]) -> Condition:
    """Return the condition Consistent of a policy with hooks. Runs that have not ended do not count."""
    backups = [each for each in children if each.volume_id in selected]
    running = {each.run_at for each in backups if each.state is PolicyBackupState.WORKING}
    ended = newest_good_backups(each for each in backups if each.run_at not in running)
    newest = [each for each in ended.values() if each.has_hooks]
    if failed := [each for each in newest if not each.is_consistent]:
        message = f"the hooks did not hold for {_format_backups(failed)}; their Consistent condition explains why"
        return Condition("Consistent", "False", "HooksFailed", message)
    if len({(each.run_at, each.set_name) for each in newest}) > 1 or any(each.is_apart for each in newest):
        message = (
            "the newest backups are from different freezes: a volume was skipped or failed, or one set cannot hold all"
        )
        return Condition("Consistent", "False", "SetPartial", message)
    if not newest or len(newest) < len(selected):
        return Condition("Consistent", "Unknown", "NoBackupYet", "not every volume has a backup with hooks yet")
    return Condition("Consistent", "True", "HooksHeld", "the newest backups of all volumes are from the same freeze")


def _format_backups(children: Iterable[PolicyBackup]) -> str:
    return _format_list(f"{each.name} ({each.reason[:64]})" if each.reason else each.name for each in children)


def _format_list(texts: Iterable[str]) -> str:
    return format_names(sorted(texts), maximum=MAX_NAMES_SHOWN)
