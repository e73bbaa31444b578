"""The command `cinderbank bank history`."""

from dataclasses import dataclass
from datetime import datetime
from typing import Any

from cinderbank.bank.history.losses import (
    BackupHistory,
    BackupIntegrity,
    BankHistory,
    best_recovery_time,
    first_damaged_backup,
)
from cinderbank.bank.history.point_in_time import FirstVersionView, format_exact_time
from cinderbank.bank.store.versions import as_versioned, require_versions
from cinderbank.cli.bank.arguments import FILTER
from cinderbank.cli.bank_config.file import open_store
from cinderbank.cli.bank_config.location import BankOptions
from cinderbank.cli.command import BANK_AND_OUTPUT, options
from cinderbank.cli.exit_codes import DAMAGED, OK, UNCHECKED
from cinderbank.cli.option_types import OutputOptions
from cinderbank.cli.output import formats
from cinderbank.cli.output.sanitize import to_printable
from cinderbank.errors import InvalidSpec
from cinderbank.text.time_format import format_time


@dataclass(frozen=True, kw_only=True)
class HistoryOptions(BankOptions, OutputOptions):
    site: str | None


@options(HistoryOptions, FILTER[0], *BANK_AND_OUTPUT)
def history(arguments: HistoryOptions) -> int:
    """Show which backups were deleted or damaged, and when the damage began.

    The command suggests a time for --bucket-time. It reads the object versions of a
    versioned bucket, so it also works on a bank that was emptied or overwritten. It
    writes nothing.

    The AT column has a time at which the backup can be restored. STATE is one of:

      Deleted     The backup was deleted by retention, a user or an attacker.
      Damaged     An object that the backup needs was deleted or overwritten,
                  which cinderbank never does.
      Lost        An object that the backup needs has no remaining version.
      Unreadable  The backup needs another encryption key or a newer cinderbank.

    The exit code is 1 if a backup is Damaged or Lost. Otherwise, it is 2 if a
    backup is Unreadable.

    Examples:
      cinderbank bank history --bank bank.yaml
    """
    with formats.ProgressBar() as bar, open_store(arguments.bank) as (file, store):
        scan = BankHistory(FirstVersionView(as_versioned(store)), file.keks())
        if not scan.bank_ids:
            raise InvalidSpec(
                f"{store.where()} has no version of a bank: correct endpoint, bucket and prefix. If they are right, the"
                " bucket has kept no versions, and only a copy in another bank can help",
                reason="BankNotFound",
            )
        require_versions(as_versioned(store))
        all_backups, histories = scan.backups(), list[BackupHistory]()
        keys = [key for key in all_backups if arguments.site in (None, key.site)]
        if all_backups and not keys:
            sites = ", ".join(sorted({key.site for key in all_backups}))
            raise InvalidSpec(
                f"--site {arguments.site}: no backup of that site has a version here; give one of {sites}"
            )
        for it in scan.lives(keys):
            histories.append(it)
            bar.tell(100 * len(histories) / len(keys), f"{len(histories)} backups")
        omitted = scan.left_out(histories, at := best_recovery_time(histories))
    affected = sorted((it for it in histories if it.fate is not BackupIntegrity.WHOLE), key=lambda it: it.key.backup_id)
    damage = first_damaged_backup(histories)
    began = damage.hit_at if damage else None
    earlier = best_recovery_time(histories, began) if began else None
    summary = {
        "damageBegan": began and format_exact_time(began),
        "firstObject": damage and damage.object_key,
        "wholeNow": len(histories) - len(affected),
        "at": at and format_exact_time(at),
        "wholeThen": at and sum(it.is_intact_at(at) for it in histories),
        "beforeDamage": earlier and format_exact_time(earlier),
        "wholeAtOtherTimes": sum(bool(it.whole_at and not (at and it.is_intact_at(at))) for it in affected),
        "newestAtOtherTimes": [_history_row(it) for it in omitted],
        "newerUnreadable": sum(bool(it.problem and at and it.committed_at > at) for it in affected),
    }
    if problems := [it.problem for it in affected if it.problem]:
        formats.say(f"{len(problems)} backups could not be read: {problems[0]}")
    if arguments.output == "json":
        formats.print_json({"backups": [_history_row(it) for it in affected], **summary})
    else:
        if formats.print_table("backupID site volumeID sealed lockedUntil state since at", map(_history_row, affected)):
            print()
        _print_summary(summary, began)
    return (
        DAMAGED
        if any(it.fate in (BackupIntegrity.DAMAGED, BackupIntegrity.LOST) for it in affected)
        else UNCHECKED
        if problems
        else OK
    )


def _history_row(backup: BackupHistory) -> dict[str, Any]:
    return {
        "backupID": backup.key.backup_id,
        "site": backup.key.site,
        "volumeID": backup.key.volume_id,
        "sealed": backup.committed_at,
        "lockedUntil": backup.locked_until,
        "state": backup.fate.value,
        "since": backup.hit_at,
        "object": backup.object_key or None,
        "problem": backup.problem or None,
        "at": backup.whole_at and format_exact_time(backup.whole_at),
    }


def _print_summary(facts: dict[str, Any], damage_began: datetime | None) -> None:
    if damage_began:
        print(to_printable(f"The damage began at {format_time(damage_began)}, with {facts['firstObject']}."))
    else:
        print("No version shows that an object of a backup was overwritten, or deleted before the backup was.")
    if facts["beforeDamage"] not in (None, facts["at"]):
        print(
            "Backups were still made after that. For earlier backups, use --bucket-time {beforeDamage}.".format(**facts)
        )
    print("Backups that are intact now: {wholeNow}.".format(**facts))
    if facts["at"]:
        rest = "including the newest one"
        if count := facts["newerUnreadable"]:
            rest = f"but NOT the {count} newer ones that are Unreadable: try the bank's current key first"
        print(f"Backups that are intact with --bucket-time {facts['at']}: {facts['wholeThen']}, {rest}.")
    if facts["wholeAtOtherTimes"]:
        print("Backups that need the time in their AT column: {wholeAtOtherTimes}.".format(**facts))
    if newest := facts["newestAtOtherTimes"]:
        print(
            "\nEach of these is the newest backup of its volume, and `restore --all-volumes` misses it unless you use"
            " the time in its AT column:"
        )
        formats.print_table("backupID site volumeID state since at", newest)
