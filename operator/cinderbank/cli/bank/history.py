"""The command `cinderbank bank history`."""

from __future__ import annotations

import argparse
from typing import Any

from cinderbank.bank.bank import find_header
from cinderbank.bank.history import Fate, History, Life, best_time, first_damage
from cinderbank.bank.keyring import Keyring
from cinderbank.bank.past import Originals, shown
from cinderbank.cli import answers
from cinderbank.cli.bank.arguments import FILTER
from cinderbank.cli.bank_file import open_store
from cinderbank.cli.command import BANK_AND_OUTPUT, options
from cinderbank.cli.exit_codes import DAMAGED, OK
from cinderbank.errors import InvalidSpec


@options(FILTER[0], *BANK_AND_OUTPUT)
def history(arguments: argparse.Namespace) -> int:
    """Show which backups were deleted or damaged, when the damage began, and the time to give to --at.

    It reads the versions that the bucket has kept, so it also works on a bank that was emptied or overwritten. It writes
    nothing. STATE is one of
      Deleted  as retention and `bank delete` do it, and a thief can
      Damaged  an object that it needs was deleted or overwritten, which cinderbank never does
      Lost     an object that it needs has no version any more
    AT is a time at which that backup was whole. Exit code 1 when a backup is Damaged or Lost.
    """
    with answers.Bar() as bar, open_store(arguments.bank) as (file, store):
        originals = Originals(store)
        if (header := find_header(originals)) is None:
            raise InvalidSpec(
                f"{store.where()} has no version of a bank: correct endpoint, bucket and prefix. If they are right, the"
                " bucket has kept no versions, and only a copy in another bank can help",
                reason="BankNotFound",
            )
        keks = file.keks()
        # Each backup counts here, whether or not it may be restored.
        found = History(originals, Keyring(originals, header.bank_id, keks, accepts_plain=True) if keks else None)
        backups, lives = [key for key in found.backups() if arguments.site in (None, key.site)], list[Life]()
        for life in found.lives(backups):
            lives.append(life)
            bar.tell(100 * len(lives) / len(backups), f"{len(lives)} backups")
    hit = sorted((life for life in lives if life.fate is not Fate.WHOLE), key=lambda life: life.key.backup_id)
    damage, at = first_damage(lives), best_time(lives)
    summary = {
        "damageBegan": damage and damage.ended_at and shown(damage.ended_at),
        "firstObject": damage and damage.object_key,
        "wholeNow": len(lives) - len(hit),
        "at": at and shown(at),
        "wholeThen": at and sum(life.is_whole_at(at) for life in lives),
        "wholeAtOtherTimes": sum(bool(life.whole_at and not (at and life.is_whole_at(at))) for life in hit),
    }
    if arguments.output == "json":
        answers.print_json({"backups": [_row(life) for life in hit], **summary})
    else:
        if answers.print_table("backupID site volumeID sealed lockedUntil state since at", map(_row, hit)):
            print()
        _print_summary(summary)
    return DAMAGED if any(life.fate in (Fate.DAMAGED, Fate.LOST) for life in hit) else OK


def _row(life: Life) -> dict[str, Any]:
    return {
        "backupID": life.key.backup_id,
        "site": life.key.site,
        "volumeID": life.key.volume_id,
        "sealed": life.sealed_at,
        "lockedUntil": life.locked_until,
        "state": life.fate.value,
        "since": life.ended_at,
        "object": life.object_key or None,
        "at": life.whole_at and shown(life.whole_at),
    }


def _print_summary(summary: dict[str, Any]) -> None:
    if summary["damageBegan"]:
        print(answers.clean("The damage began at {damageBegan}, with {firstObject}.".format(**summary)))
    else:
        print("No version shows that an object of a backup was overwritten, or deleted before the backup was.")
    print("Backups that are whole now: {wholeNow}.".format(**summary))
    if summary["at"]:
        print("Backups that are whole with --at {at}: {wholeThen}.".format(**summary))
    if summary["wholeAtOtherTimes"]:
        print("Backups that need the time in their column AT: {wholeAtOtherTimes}.".format(**summary))
