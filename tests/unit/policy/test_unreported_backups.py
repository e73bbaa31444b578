"""A policy counts the backups that it has created before the watch reports them."""

import threading
from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.controllers.policy.selector import PolicySelector
from cinderbank.errors import Unavailable
from cinderbank.kube.objects import VOLUME_BACKUP, key_of
from cinderbank.kube.watch import Resync
from cinderbank.policy.volume_selection import Floor
from tests.unit.controllers.policy.test_reconciler import BACKUPS, HOUR, PolicyOperator
from tests.unit.policy.children import volume_id
from tests.unit.policy.failing_runs import HOOKED, run_daily, running

with_and_without_hooks = pytest.mark.parametrize("spec", [{}, {"template": HOOKED}])


def reconcile_before_the_watch_reports(house):
    """Return the names of the backups that this creates."""
    before = {each["metadata"]["name"] for each in house.children()}
    house.clock.advance(1)
    policy = house.policy()
    house.runs.reconcile(key_of(policy), policy)
    return {each["metadata"]["name"] for each in house.children()} - before


def set_floor(monkeypatch, floor):
    """Give the policy a floor, as the default policy of a ClusterBackupBank has."""
    select = PolicySelector.select

    def select_with_floor(*arguments, **options):
        volumes, selection = select(*arguments, **options)
        return volumes, replace(selection, floor=floor)

    monkeypatch.setattr(PolicySelector, "select", select_with_floor)


@with_and_without_hooks
def test_a_late_run_replaces_an_overdue_repeat(spec):
    house = PolicyOperator(**spec)
    run_daily(house, 1, {2})
    house.clock.advance(24 * HOUR + 1800)  # the operator was down
    house.reconcile()
    assert running(house).keys() == {1, 2, 3}
    assert not reconcile_before_the_watch_reports(house)
    assert "BackupsRepeated" not in house.said


@pytest.mark.parametrize(("failing", "due_in_seconds"), [((), 24 * HOUR), ({2}, HOUR)], ids=["run", "repeat"])
def test_a_late_run_does_not_begin_beside_a_resumed_one(failing, due_in_seconds):
    house = PolicyOperator(template=HOOKED)
    run_daily(house, 1, failing)
    house.kube.failing["create"] = Unavailable("down")
    house.clock.advance(due_in_seconds)
    house.reconcile()
    house.kube.failing.clear()
    house.clock.advance(24 * HOUR + 1800)
    house.reconcile()
    assert running(house).keys() == {1, 2, 3}
    assert not reconcile_before_the_watch_reports(house)
    assert "VolumesLeftOut" in house.said


@with_and_without_hooks
def test_a_trigger_begins_no_run_beside_a_scheduled_one(spec):
    house = PolicyOperator(**spec)
    house.clock.advance(24 * HOUR)
    house.reconcile()
    house.change(trigger="now")
    assert not reconcile_before_the_watch_reports(house)
    assert "VolumesLeftOut" in house.said


def test_a_late_run_replaces_the_catch_up_of_a_volume_that_became_overdue_after_its_time(monkeypatch):
    house = PolicyOperator()
    run_daily(house, 1)
    house.clock.advance(24 * HOUR + 1800)  # the operator was down
    set_floor(monkeypatch, Floor(overdue_at={volume_id(2): house.clock.now() - timedelta(minutes=10)}))
    house.reconcile()
    assert running(house).keys() == {1, 2, 3}
    assert not reconcile_before_the_watch_reports(house)
    assert "VolumesLeftOut" not in house.said


def test_the_periodic_list_finds_a_deletion_although_the_creation_was_never_reported():
    house = PolicyOperator()
    house.clock.advance(24 * HOUR)
    house.reconcile()
    deleted, *others = house.children()
    del house.kube.objects[f"{BACKUPS}/{deleted['metadata']['name']}"]
    listed = {VOLUME_BACKUP: others, house.policy()["kind"]: [house.policy()]}
    Resync(
        lambda kind: listed.get(kind, []),
        house.inventory,
        on_seen=house.inventory.see,
        on_missing=house.inventory.forget,
        interval_seconds=600,
        stop=threading.Event(),
    ).run_once()
    known = {each.name for each in house.inventory.children("team", "nightly")}
    assert known == {each["metadata"]["name"] for each in others}
    assert not house.inventory.unreported_keys()
