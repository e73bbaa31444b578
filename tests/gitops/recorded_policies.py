"""Records VolumeBackupPolicies in every situation."""

from collections.abc import Callable, Iterator
from typing import Any

from cinderbank.controllers.policy.reconciler import BATCH_SIZE
from cinderbank.errors import Unavailable
from cinderbank.facts import VolumeId
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY
from tests.gitops.kstatus import CURRENT, FAILED, IN_PROGRESS, TERMINATING
from tests.gitops.recorded import DELETED_AT, Recorded, unseen
from tests.unit.controllers.policy.test_drills import DRILLED, end_drills
from tests.unit.controllers.policy.test_reconciler import HOUR, PolicyOperator
from tests.unit.policy.children import volume

ABSENT = VolumeId("ffffffff-0000-4000-8000-000000000000")


def rests(house: PolicyOperator) -> None:
    house.settle()


def runs(house: PolicyOperator) -> None:
    house.clouds.found = [volume(n) for n in range(BATCH_SIZE + 5)]
    house.clock.advance(24 * HOUR)
    house.reconcile()
    assert "run" in house.status


def cloud_is_away(house: PolicyOperator) -> None:
    house.clouds.error = Unavailable("away")
    house.reconcile()


def away_too_long(house: PolicyOperator) -> None:
    house.days(1)
    house.clouds.error = Unavailable("away")
    house.clock.advance(27 * HOUR)
    house.reconcile()
    assert house.condition("RPOMet") == ("False", "TooOld")


def a_day(house: PolicyOperator) -> None:
    house.days(1)


def too_late(house: PolicyOperator) -> None:
    house.days(1)
    house.change(suspend=True)
    house.clock.advance(48 * HOUR)
    house.settle()


def last_failed(house: PolicyOperator) -> None:
    house.days(3)
    house.days(1, "Failed")


def lost(house: PolicyOperator) -> None:
    house.not_in_bank.add("main")
    house.days(3)


def changed(house: PolicyOperator) -> None:
    house.settle()
    house.change(suspend=True)


def drills_pass(house: PolicyOperator) -> None:
    house.days(2)
    end_drills(house)


def drill_differs(house: PolicyOperator) -> None:
    house.days(2)
    end_drills(house, different=True)


COURSES: list[tuple[str, dict[str, Any], Callable[[PolicyOperator], None], str, bool]] = [
    ("on schedule", {}, rests, CURRENT, False),
    ("suspended", {"suspend": True}, rests, CURRENT, False),
    ("a run is under way", {}, runs, CURRENT, False),
    ("covered", {"rpo": "26h", "retention": {"keepLast": 1}}, a_day, CURRENT, False),
    ("backups are too old", {"rpo": "26h"}, too_late, CURRENT, True),
    ("the last backups failed", {"retention": {"keepLast": 1}}, last_failed, CURRENT, False),
    ("backups are lost", {"retention": {"keepLast": 1}}, lost, CURRENT, False),
    ("dry run", {"retention": {"keepLast": 1, "dryRun": True}}, last_failed, CURRENT, False),
    ("retention keeps nothing", {"retention": {"keepLast": 0}}, a_day, CURRENT, False),
    ("drills pass", DRILLED, drills_pass, CURRENT, False),
    ("no drill yet", DRILLED, rests, CURRENT, False),
    ("a drill found a difference", DRILLED, drill_differs, CURRENT, True),
    ("the cloud is away", {}, cloud_is_away, IN_PROGRESS, False),
    ("the cloud is away for too long", {"rpo": "26h"}, away_too_long, IN_PROGRESS, False),
    ("changed, and not looked at yet", {}, changed, IN_PROGRESS, False),
    ("no such time", {"schedule": "61 * * * *"}, rests, FAILED, False),
    ("nothing is selected", {"selector": {"volumeIDs": [ABSENT]}}, rests, FAILED, False),
    ("too much is selected", {"maxVolumes": 2, "rpo": "26h"}, rests, FAILED, False),
]


def record_policies() -> Iterator[Recorded]:
    yield unseen(VOLUME_BACKUP_POLICY)
    for situation, spec, course, expected, unsound in COURSES:
        house = PolicyOperator(**spec)
        course(house)
        found = house.policy()
        yield Recorded(situation, found, expected, unsound)
        deleted = {**found, "metadata": {**found["metadata"], "deletionTimestamp": DELETED_AT}}
        yield Recorded(f"{situation}, being deleted", deleted, TERMINATING)
