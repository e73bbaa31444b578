"""Tests the races of a restore that begins to rest. tests/simulation/scenarios/test_recovery_speed.py has the usual cases."""

from cinderbank.controllers.runs.resting_restores import RestingRestores
from cinderbank.kube.objects import VOLUME_RESTORE, Key
from cinderbank.runs.pvc.interface import PvcVolume
from cinderbank.runs.state import RunIdentity

KEY = Key(VOLUME_RESTORE, "shop", "data", "uid-1")
IDENTITY = RunIdentity(namespace="shop", name="data", uid="uid-1", generation=1, deleting=False, has_finalizer=True)
PVC = PvcVolume("data", "restored-uid-1")


def test_a_change_during_the_reconciliation_prevents_the_rest():
    resting = RestingRestores(None, lambda namespace: True)
    resting.begin_reconciliation(KEY)
    resting.forget(KEY)
    assert not resting.rest(KEY, IDENTITY, PVC)
    assert not resting.still_rests(KEY, IDENTITY)


def test_a_broken_watch_wakes_its_restores_once_and_lets_none_rest():
    watched = {"shop"}
    resting = RestingRestores(None, watched.__contains__)
    resting.begin_reconciliation(KEY)
    assert resting.rest(KEY, IDENTITY, PVC)
    assert resting.end_unwatched() == []
    watched.clear()
    assert resting.end_unwatched() == [KEY]
    resting.begin_reconciliation(KEY)
    assert not resting.rest(KEY, IDENTITY, PVC)
    assert resting.end_unwatched() == []
