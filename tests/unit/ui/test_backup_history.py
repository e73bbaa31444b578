"""Tests that the days of a volume say what the objects prove, and never more."""

import pytest

from cinderbank.lineage import CONSISTENT_TAG
from tests.fixtures.namespace import Object
from tests.ui.samples import MAIN, NOW, backup, bank, check, condition, drill, made, point, running
from tests.unit.ui.test_lists import lists


def days(*objects: Object, count: int = 1) -> list[Object]:
    """Those of the volume db. The last one is the last 24 hours."""
    found = lists(*objects)
    [row] = [each for each in found.rows["volumes"] if each["volume"] == "db"]
    return found.days(row, NOW.timestamp() - 86400, count)


def with_status(found: Object, **status: object) -> Object:
    return found | {"status": found["status"] | status}


def elsewhere(found: Object) -> Object:
    return found | {"metadata": found["metadata"] | {"namespace": "other"}}


PLAIN, FROZEN, EARLIER = made("db", 5), made("db", 5, consistent=True), made("db", 9)
FAILED, OTHER = backup("db", 3, fault="VolumeBusy"), made("logs", 5)
TAGGED = backup("db", 5)
TAGGED["spec"]["tags"] = {CONSISTENT_TAG: "true"}
UNJUDGED = with_status(
    check(2), conditions=[condition("Intact", "NotAllJudged", "", holds=False) | {"status": "Unknown"}]
)

CASES = {
    "made": ("good - - -", PLAIN),
    "all four": ("good good good good", FROZEN, check(2), drill(FROZEN)),
    "failed": ("bad - - -", FAILED),
    "one of two failed": ("partly - - -", PLAIN, FAILED),
    "running": ("running - - -", running("db", 5)),
    "canceled": ("- - - -", backup("db", 3, fault="Canceled", phase="Canceled")),
    "of another site": ("- - - -", bank(), made("db", 30), point("db", 5, site="oslo")),
    "hook failed": ("good bad - -", made("db", 5, consistent=False)),
    "a user's tag is no hook": ("good - - -", TAGGED),
    "only in the bank": ("good good - -", with_status(point("db", 5), tags={CONSISTENT_TAG: "true"})),
    "damaged since": ("bad - - -", FROZEN, check(2), drill(FROZEN), point("db", 5, fault="DamageFound")),
    "chunks exist": ("good - partly -", PLAIN, check(2, "Existence")),
    "only manifests": ("good - - -", PLAIN, check(2, "Manifest")),
    "checked before it was there": ("good - - -", PLAIN, check(4.99)),
    "checked by its id": ("good - good -", PLAIN, check(2, backupID=PLAIN["status"]["backupID"])),
    "another was checked": ("good - - -", PLAIN, check(2, backupID=OTHER["status"]["backupID"])),
    "another bank was checked": ("good - - -", PLAIN, check(2, bankRef=MAIN | {"name": "copy"})),
    "another namespace": ("good - - -", PLAIN, elsewhere(check(2)), elsewhere(drill(PLAIN))),
    "the check runs": ("good - - -", PLAIN, with_status(check(2), phase="Running")),
    "the check could not judge all": ("good - - -", PLAIN, UNJUDGED),
    "the check found other damage": ("good - - -", PLAIN, check(2, damaged=[OTHER])),
    "the check found damage": ("good - bad -", PLAIN, check(3), check(2, damaged=[PLAIN]), check(1, "Existence")),
    "the check names only some damage": (
        "good - - -",
        PLAIN,
        check(3),
        with_status(check(2, damaged=[OTHER]), progress={"damaged": 30}),
    ),
    "a full check has cleared it": ("good - good -", PLAIN, check(2, damaged=[PLAIN]), check(1)),
    "the drill found a difference": ("good - - bad", PLAIN, drill(PLAIN, is_equal=False), drill(PLAIN)),
    "the drill could not run": ("good - - -", PLAIN, with_status(drill(PLAIN), phase="Failed", conditions=[])),
    "another was drilled": ("good - - -", PLAIN, drill(OTHER)),
    "two do not add up": ("good good - -", FROZEN, EARLIER, drill(EARLIER)),
    "one does not hide the other": ("good good - bad", FROZEN, drill(FROZEN), EARLIER, drill(EARLIER, is_equal=False)),
}


@pytest.mark.parametrize("case", CASES)
def test_the_marks_of_a_day(case: str) -> None:
    expected, *objects = CASES[case]
    [day] = days(*objects)
    assert " ".join(day[each] or "-" for each in ("made", "consistent", "checked", "drilled")) == expected


def test_each_day_has_the_bytes_that_its_backups_have_stored() -> None:
    of_the_bank = with_status(point("db", 30), storedBytes=7)
    objects = made("db", 1, 2), made("db", 23, 3), made("db", 30, 1), of_the_bank, made("db", 73, 9), backup("db", 74)
    found = days(*objects, made("db", -5, 1), made("db", 99, 1), count=4)
    assert [(each["backups"], each["storedBytes"]) for each in found] == [(2, None), (0, None), (1, 7), (2, 5 << 20)]


def test_a_copy_in_another_bank_is_the_same_backup() -> None:
    own = with_status(point("db", 5), storedBytes=7)
    copy = own | {"metadata": own["metadata"] | {"name": "copy"}, "spec": own["spec"] | {"bankRef": {"name": "copy"}}}
    [day] = days(own, copy)
    assert (day["backups"], day["storedBytes"]) == (1, 7)
