"""The command `cinderbank bank repair`."""

import re
import sys
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime

from cinderbank.bank.bank import rebuild_header
from cinderbank.bank.maintenance.defects import Defect, DefectKind
from cinderbank.bank.maintenance.repair import Repair
from cinderbank.bank.maintenance.second_copies import CopyComparer
from cinderbank.bank.metadata.state import REPAIR
from cinderbank.bank.store.interface import read_clock
from cinderbank.bank.verify.store_check import require_consistent_store
from cinderbank.cli.bank.arguments import LISTINGS_ARE_CURRENT, RUN_OR_NOT, MaintenanceOptions, open_for_maintenance
from cinderbank.cli.bank.check import defect_document
from cinderbank.cli.bank_config.file import open_bank, open_store
from cinderbank.cli.bank_config.location import BankPlace
from cinderbank.cli.command import BANK_AND_OUTPUT, options
from cinderbank.cli.exit_codes import DAMAGED, OK, UNCHECKED
from cinderbank.cli.output import formats
from cinderbank.cli.output.sanitize import to_printable
from cinderbank.errors import InvalidSpec

_ADVICE = re.compile(rf"(?:, and |; (?:(?!, and )[^;])*){re.escape(REPAIR)}[^;]*$")
"""The last clause of a defect's text, if it recommends this command."""


@dataclass(frozen=True, kw_only=True)
class RepairOptions(MaintenanceOptions):
    dry_run: bool
    run: bool


@options(RepairOptions, RUN_OR_NOT, LISTINGS_ARE_CURRENT, *BANK_AND_OUTPUT)
def repair(arguments: RepairOptions) -> int:
    """Find and repair lost or damaged metadata in a bank.

    The command restores a lost or damaged copy of a metadata object from its second
    copy, and commits complete backups that have no commit record. It also rewrites
    lost deletion records and a lost bank.json. If it cannot repair something, it
    suggests a command. It never deletes backups or chunks. To verify chunks, use
    `cinderbank bank check`.

    Without --run, nothing is written. Do not use --run while the bank is still
    being copied, because objects that have not arrived yet appear to be lost.

    The exit code is 1 if something cannot be repaired or, without --run, if there
    is something to repair.

    Examples:
      cinderbank bank repair --bank bank.yaml
      cinderbank bank repair --bank bank.yaml --run
    """
    runs, as_json = arguments.run, arguments.output == "json"
    if (rebuilt := _rebuild_header(arguments.bank, runs=runs)) is False:
        return DAMAGED
    if rebuilt and not as_json:
        print("repaired: bank.json was rebuilt from the other objects")
    found: list[Defect] = []
    earlier = _find_header_defects(arguments.bank) if runs else []
    with formats.ProgressBar() as bar, open_for_maintenance(arguments, writes=runs) as bank:
        now = datetime.now(UTC)
        if runs:
            bank.require_writable()
            require_consistent_store(bank)
            now = read_clock(bank.store, bank.site)
        bar.tell(0, "comparing objects")
        for defect in _merge_defects(Repair(bank.store, bank.keys, now, mends=runs, lock=bank.lock).run(), earlier):
            found.append(defect)
            if not as_json:
                bar.clear()
                verb = "not repaired" if not defect.mendable else "repaired" if runs else "to repair"
                problem = _ADVICE.sub("", defect.problem) if runs and defect.mendable else defect.problem
                print(to_printable(f"{verb}: {problem}"))
    repairable = sum(defect.mendable for defect in found) + bool(rebuilt)
    remaining = len(found) + bool(rebuilt) - repairable
    if as_json:
        defects = [defect_document(defect) for defect in found]
        formats.print_json({"ran": runs, "headerRebuilt": bool(rebuilt), "flaws": defects})
    else:
        if repairable or remaining:
            print()
        print(f"{repairable} {'repaired' if runs else 'to repair'}, {remaining} cannot be repaired")
    if not runs and repairable:
        print("nothing was written; add --run to do it", file=sys.stderr)
        return DAMAGED
    if any(not defect.mendable and defect.kind is not DefectKind.UNCHECKED for defect in found):
        return DAMAGED
    return UNCHECKED if remaining else OK


def _find_header_defects(place: BankPlace) -> list[Defect]:
    """Return the defects of the copies of bank.json. Call this first: opening the bank for writing repairs them."""
    with open_bank(place) as bank:
        return list(CopyComparer(bank.store, reads_all=True).compare_header())


def _merge_defects(defects: Iterable[Defect], earlier: list[Defect]) -> Iterator[Defect]:
    remaining = {defect.key: defect for defect in earlier}
    for defect in defects:
        remaining.pop(defect.key, None)
        yield defect
    yield from remaining.values()


def _rebuild_header(place: BankPlace, *, runs: bool) -> bool | None:
    """Rebuild a lost bank.json if `runs` (--run). Return None if a copy exists, else whether it was rebuilt."""
    try:
        with open_bank(place):
            return None
    except InvalidSpec as error:
        if error.reason != "BankHeaderLost":
            raise
        if not runs:
            print(f"to repair: {error.message}")
            print("nothing was written; add --run to do it", file=sys.stderr)
            return False
    with open_store(place) as (bank_file, store):
        if bank_file.at is not None:
            raise InvalidSpec("a bank with `at` can only be read; choose an earlier time", reason="BankReadOnly")
        rebuild_header(store, datetime.now(UTC), bank_file.bank_id)
    return True
