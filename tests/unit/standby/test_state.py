"""Tests how the state of a standby volume follows from its stored status, and how repeated steps are recognized."""

import re
from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.api.volume_standby import StandbyVolume
from cinderbank.backup.steps import CreateSnapshot
from cinderbank.runs.intents import SETTLE_SECONDS
from cinderbank.runs.steps import DeleteSnapshot, DeleteVolume
from cinderbank.standby import state
from cinderbank.standby.state import EntryState, state_of
from cinderbank.standby.steps import TagVolume
from cinderbank.standby.timing import StandbyTimers
from tests.fakes.backups import NOW, OTHER_BACKUP, VOLUME
from tests.gitops.recorded_standbys import CONTENT, seen_with

OLD = CONTENT.dump()
NEW = OLD | {"backupID": OTHER_BACKUP}
TESTED = {"volumeID": VOLUME, "supportsSnapshots": True}
FILLED = TESTED | {"content": OLD, "recoveryPoint": OLD}


def lease(mode, stage="Writing"):
    return {"lease": {"restore": "db", "uid": "uid-1", "mode": mode, "backupID": OTHER_BACKUP, "stage": stage}}


ROWS = [
    ("MISSING", {}),
    ("MISSING", {"obsoleteVolumeIDs": [VOLUME]}),
    ("UNTESTED", {"volumeID": VOLUME, "blank": True}),
    ("EMPTY", TESTED | {"blank": True}),
    ("UNKNOWN", TESTED),
    ("CONSISTENT", FILLED),
    ("CONSISTENT", FILLED | {"update": "db", "snapshotID": VOLUME}),
    ("CONSISTENT", FILLED | {"hold": {"reason": "StandbyAheadOfBank", "message": "only copy"}}),
    ("UPDATING", FILLED | lease("Update")),
    ("UPDATING", TESTED | {"blank": True} | lease("Update")),
    ("UPDATED", FILLED | {"content": NEW}),
    ("UPDATED", TESTED | {"content": NEW}),
    ("INTERRUPTED", TESTED | {"recoveryPoint": OLD, "snapshotID": VOLUME}),
    ("RESTORING", FILLED | lease("Auto")),
    ("RESTORING", FILLED | lease("AsIs")),
    ("RESTORED", FILLED | lease("Auto", "Written")),
    ("RELEASED", FILLED | lease("AsIs", "Released")),
    ("HANDED_OVER", {"handover": {"volumeID": VOLUME}, "recoveryPoint": OLD}),
]


@pytest.mark.parametrize(("expected", "fields"), ROWS)
def test_the_state_follows_from_the_status(expected, fields):
    assert state_of(StandbyVolume.read({"source": "shop/data", **fields}, "entry")) is EntryState[expected]


def test_every_state_is_documented_and_tested():
    documented = re.findall(r"^\| ([A-Z_]+) ", state.__doc__, re.MULTILINE)
    assert documented == [each.name for each in EntryState] == [*dict(ROWS)]


@pytest.mark.parametrize(
    ("sent", "other"),
    [
        (CreateSnapshot(VOLUME, labels={"name": "first"}), CreateSnapshot(VOLUME, labels={"name": "second"})),
        (TagVolume(VOLUME, {"lease": "first"}), TagVolume(VOLUME, {"lease": "second"})),
        (DeleteSnapshot(VOLUME), DeleteVolume(VOLUME)),
    ],
)
def test_only_an_equal_step_waits_before_it_is_repeated(sent, other):
    timers, observed, steps = StandbyTimers(NOW, sent_at={sent: NOW}), seen_with(), [replace(sent), other]
    assert timers.due_steps(steps, observed) == [other]
    assert timers.due_steps(steps, replace(observed, now=NOW + timedelta(seconds=SETTLE_SECONDS))) == steps
