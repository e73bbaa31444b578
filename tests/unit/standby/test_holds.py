"""Tests when a standby volume may have the only copy of its data, and which restores it is then denied to."""

from dataclasses import replace

from cinderbank import lineage
from cinderbank.restore.standby_state import AHEAD_OF_BANK, SOURCE_REPLACED
from cinderbank.standby.holds import why_protected, with_holds
from cinderbank.standby.state import copy_with
from tests.tables import for_each_row
from tests.unit.standby.situations import (
    AHEAD,
    BEHIND,
    CURRENT,
    EMPTY,
    HANDED_OVER,
    INTERRUPTED,
    REPLACED,
    RESTORING,
    SOURCE,
    UPDATED,
    backup,
    backup_id,
    content,
    peer,
    scan,
    time_of,
)


def scan_of(data, log=None):
    """The bank has these backups of the two PVCs, in one run."""
    backups = {source: each for source, each in {SOURCE: data, "shop/log": log}.items() if each}
    return scan(2, backups, newest=backups, targets=backups)


RECREATED = backup(2, "recreated")
ROLLED_BACK = backup(2, "restored", volume_metadata={lineage.RESTORED_FROM: "source"})
BOTH = [CURRENT, peer(CURRENT)]
HOLDS = {
    "the bank has the same run": ([CURRENT], scan(1), [None]),
    "the bank has caught up": ([copy_with(CURRENT, hold=AHEAD)], scan(2), [None]),
    "the bank has an older run": ([CURRENT], scan(0), [AHEAD_OF_BANK]),
    "the bank is empty": ([CURRENT], scan(1, ()), [AHEAD_OF_BANK]),
    "the run has become incomplete": ([CURRENT], scan(1, targets={}), [AHEAD_OF_BANK]),
    "the backup of an update is lost": ([UPDATED], scan(1), [AHEAD_OF_BANK]),
    "that backup needs no complete run": ([UPDATED], scan(2, targets=scan(1).targets), [None]),
    "a canceled failover wrote it": ([copy_with(UPDATED, content=content(2, restore=""))], scan(1), [None]),
    "no data": ([EMPTY], scan(1, ()), [None]),
    "a failover has the volume": ([RESTORING], scan(0), [None]),
    "a failover has taken it": ([HANDED_OVER], scan(0), [None]),
    "a recreated PVC": ([CURRENT], scan_of(RECREATED), [SOURCE_REPLACED]),
    "only the snapshot has data": ([INTERRUPTED], scan_of(RECREATED), [SOURCE_REPLACED]),
    "the first fill has data": ([copy_with(CURRENT, recovery_point=None)], scan_of(RECREATED), [SOURCE_REPLACED]),
    "recreated before the first fill": ([EMPTY], scan_of(RECREATED), [None]),
    "an accepted volume": ([CURRENT], scan_of(backup(2, "accepted")), [None]),
    "a rollback": ([CURRENT], scan_of(ROLLED_BACK), [None]),
    "an undone rollback": ([copy_with(CURRENT, source_volume_id="restored")], scan(2), [None]),
    "both causes": ([CURRENT], scan_of(backup(0, "recreated")), [AHEAD_OF_BANK]),
    "the rest of a lost run": (BOTH, scan_of(None, backup(1)), [AHEAD_OF_BANK, AHEAD_OF_BANK]),
    "the rest has a newer run": (BOTH, scan_of(None, backup(2)), [AHEAD_OF_BANK, None]),
    "a volume of another run": ([CURRENT, peer(BEHIND)], scan_of(None, backup(2)), [AHEAD_OF_BANK, None]),
    "the rest of an unrelated run": (BOTH, scan_of(RECREATED, backup(2)), [SOURCE_REPLACED, SOURCE_REPLACED]),
    "recreated, in an incomplete run": (
        [copy_with(CURRENT, recovery_point=None)],
        replace(scan_of(RECREATED), targets={}, runs={}),
        [SOURCE_REPLACED],
    ),
    "the complete run is still related": ([CURRENT], scan(1, newest={SOURCE: RECREATED}), [None]),
    "its own cause goes before that of its run": (
        BOTH,
        scan_of(None, backup(1, "recreated")),
        [AHEAD_OF_BANK, SOURCE_REPLACED],
    ),
    "the rest is in its first fill": (
        [CURRENT, peer(CURRENT, recovery_point=None)],
        replace(scan_of(None, backup(1)), targets={}),
        [AHEAD_OF_BANK, AHEAD_OF_BANK],
    ),
    "no targets": ([copy_with(each, target=None) for each in BOTH], scan_of(None, backup(1)), [AHEAD_OF_BANK, None]),
    "the rest has no data": ([CURRENT, peer(EMPTY)], scan_of(RECREATED, backup(2)), [SOURCE_REPLACED, None]),
}


@for_each_row(HOLDS)
def test_the_holds(entries, bank, reasons):
    assert [each.hold and each.hold.reason for each in with_holds(entries, bank, ["accepted"])] == reasons


RESTORES = {
    "no hold": ([UPDATED, peer(UPDATED)], 0, ""),
    "the only copy, even for its own backup": ([copy_with(CURRENT, hold=AHEAD)], 1, AHEAD.message),
    "the backup of the new PVC": ([copy_with(CURRENT, hold=REPLACED)], 2, REPLACED.message),
    "the backup of the old PVC": ([copy_with(CURRENT, hold=REPLACED)], 1, ""),
    "back past another's only copy": ([INTERRUPTED, peer(CURRENT, hold=AHEAD)], 0, AHEAD.message),
    "back to that copy": ([UPDATED, peer(CURRENT, hold=AHEAD)], 1, ""),
    "not back at all": ([CURRENT, peer(UPDATED, hold=AHEAD)], 1, ""),
    "back past data that the bank has": ([CURRENT, peer(CURRENT, hold=REPLACED)], 0, ""),
}


@for_each_row(RESTORES)
def test_whether_a_restore_may_overwrite_the_first_volume(entries, day, objection):
    assert why_protected(entries[0], entries, backup_id(day), time_of(day)) == objection
