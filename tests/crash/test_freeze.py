"""Pods that cannot take part in a freeze never keep the others frozen, and never pass for frozen."""

from itertools import product

import pytest

from cinderbank.errors import AuthRefused, Forbidden, OutcomeUnknown, OverQuota, Unavailable
from tests.crash.test_sets import OperatorWithHooks, hook
from tests.fakes.pods import add_pod
from tests.fixtures.namespace import condition
from tests.sweeps import sampled
from tests.unit.controllers.runs.test_stalls import no_bank

CRASHING = [{"name": "db", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}]
INITIALIZING = {
    "phase": "Pending",
    "initContainerStatuses": [{"name": "clone", "state": {"running": {}}}],
    "containerStatuses": [{"name": "db", "state": {"waiting": {"reason": "PodInitializing"}}}],
}


def longest_freeze(shop, pod):
    return max((each.until - each.since).total_seconds() for (of, _), each in shop.pods.freezes.items() if of == pod)


def work_for(shop, seconds):
    for _ in range(seconds):
        while key := shop.queue.take_due():
            shop._reconcile(key)
        for key in shop.keys:
            shop.context.sets.see(key, shop.raw(key))
        shop.clock.advance(1)


@pytest.mark.parametrize(
    ("part", "change", "reason"),
    [
        ("status", {"containerStatuses": CRASHING}, "HookUnreachable"),
        ("status", INITIALIZING, "HookUnreachable"),
        ("metadata", {"deletionTimestamp": "2026-01-01T00:00:00Z"}, "HookInterrupted"),
        ("metadata", {"annotations": {}}, "HookNotAllowed"),
    ],
)
def test_nothing_is_frozen_if_a_pod_of_a_later_hook_cannot_take_part(part, change, reason):
    shop = OperatorWithHooks(2, hook("db"), hook("fs"))
    add_pod(shop.kube, "fs-1", "fs")[part].update(change)
    assert (shop.work().check().reasons("Ready"), shop.pods.freezes) == ([reason] * 2, {})


@pytest.mark.parametrize("phase", ["Running", "Unknown"])
def test_nothing_is_frozen_if_a_replica_does_not_answer(phase):
    shop = OperatorWithHooks(1, hook())
    add_pod(shop.kube, "db-1", "db")["status"]["phase"] = phase
    shop.pods.unreachable.add("db-1")
    assert (shop.work().reasons("Ready"), shop.pods.freezes) == (["HookUnreachable"], {})


def test_nothing_is_frozen_without_the_right_to_exec():
    shop = OperatorWithHooks(1, hook("db"), hook("fs"))
    shop.faults.fail_next("check", Forbidden("no"))
    assert (shop.work().reasons("Ready"), shop.pods.freezes) == (["HookNotAllowed"], {})


def test_each_member_names_the_crashing_replica_and_continues_when_it_runs():
    shop = OperatorWithHooks(2, hook())
    status = add_pod(shop.kube, "db-1", "db")["status"]
    status["containerStatuses"] = CRASHING
    work_for(shop, 30)
    for key in shop.keys:
        message = condition(shop.raw(key), "Ready")["message"]
        assert 'hook "db" in Pod db-1' in message and "CrashLoopBackOff" in message
    shop.restart()
    del status["containerStatuses"]
    assert shop.work().check().reasons("Consistent") == ["HooksHeld"] * 2


def test_continue_leaves_a_crashing_replica_out_and_says_so():
    shop = OperatorWithHooks(1, hook(onError="Continue"))
    add_pod(shop.kube, "db-1", "db")["status"]["containerStatuses"] = CRASHING
    shop.work().check()
    assert (shop.reasons("Ready"), shop.reasons("Consistent")) == (["Committed"], ["HookUnreachable"])
    assert longest_freeze(shop, "db-0") < 10


@pytest.mark.parametrize(("on_error", "ready"), [("Fail", "HookUnreachable"), ("Continue", "Committed")])
@pytest.mark.parametrize("lost", ["db-0", "fs-0"])
def test_a_pod_that_is_lost_after_the_check_is_given_up_soon(on_error, ready, lost):
    shop = OperatorWithHooks(1, hook("db", onError=on_error), hook("fs", onError=on_error))
    add_pod(shop.kube, "db-1", "db")
    shop.work(until="Freezing").pods.unreachable.add(lost)
    shop.work(late_poll_seconds=30).check()
    assert (shop.reasons("Ready"), shop.reasons("Consistent")) == ([ready], ["HookUnreachable"])
    assert longest_freeze(shop, "db-1") < 30


@pytest.mark.parametrize(("phase", "reason"), [("Pending", "HooksHeld"), ("Running", "HookInterrupted")])
def test_a_pending_pod_spoils_the_snapshots_only_if_it_starts(phase, reason):
    shop = OperatorWithHooks(1, hook())
    status = add_pod(shop.kube, "db-1", "db")["status"]
    status["phase"] = "Pending"
    shop.work(until="Snapshotting")
    status["phase"] = phase
    assert shop.work().check().reasons("Consistent") == [reason]


def test_nothing_is_frozen_until_a_pending_replica_has_started():
    shop = OperatorWithHooks(1, hook())
    status = add_pod(shop.kube, "db-1", "db")["status"]
    status["phase"] = "Pending"
    work_for(shop, 100)
    assert not shop.pods.freezes and "Pod db-1 is Pending" in condition(shop.raw(shop.keys[0]), "Ready")["message"]
    shop.restart()
    status["phase"] = "Running"
    assert shop.work().check().reasons("Consistent") == ["HooksHeld"]
    assert {pod for pod, _ in shop.pods.freezes} == {"db-0", "db-1"}


def test_two_sets_with_the_same_pods_alternate():
    shop = OperatorWithHooks(1, hook("db"), hook("fs"))
    shop.add("second", 1, hook("db"), hook("fs"))
    shop.cloud.snapshot_seconds = 60
    assert shop.work().check().reasons("Consistent") == ["HooksHeld"] * 2


REFUSALS = {
    401: AuthRefused("refused"),
    403: Forbidden("refused"),
    413: OverQuota("refused"),
    429: Unavailable("refused", retry_after_seconds=600),
    500: OutcomeUnknown("refused"),
    503: Unavailable("refused"),
}


@pytest.mark.parametrize(
    ("status", "verb", "size"),
    sampled(product(REFUSALS, ["create_snapshot", "snapshots_tagged", "find_volume"], [1, 2]), 7, unpack=True),
)
def test_the_application_does_not_wait_for_a_back_off(status, verb, size):
    shop = OperatorWithHooks(size, hook(maxFreeze="15m")).work(until="Snapshotting")
    shop.faults.fail_next(verb, REFUSALS[status], times=1000)
    work_for(shop, 60)
    assert shop.freeze_problems() == [""]
    assert longest_freeze(shop, "db-0") < {500: 40, 503: 25}.get(status, 10)
    assert all("refused" in condition(shop.raw(key), "Ready")["message"] for key in shop.keys)


@pytest.mark.parametrize("stage", ["Snapshotting", "Thawing"])
@pytest.mark.parametrize("trouble", ["bank", "secret", "cancel"])
def test_a_thaw_needs_neither_bank_nor_cloud(trouble, stage):
    shop = OperatorWithHooks(1, hook()).work(until=stage)
    if trouble == "bank":
        shop.context.open_bank = no_bank
    elif trouble == "secret":
        shop.has_secrets = False
    else:
        shop.raw(shop.keys[0])["spec"]["cancel"] = True
        shop.faults.fail_next("snapshots_tagged", Unavailable("503"), times=1000)
    work_for(shop, 10)
    assert shop.freeze_problems() == [""]


@pytest.mark.parametrize("busy", [0, 1])
def test_nothing_is_frozen_while_a_volume_is_busy(busy):
    shop = OperatorWithHooks(2, hook())
    shop.volume(busy).status = "backing-up"
    work_for(shop, 200)
    assert (shop.reasons("Ready")[busy], shop.pods.freezes) == ("VolumeBusy", {})
    shop.volume(busy).status = "in-use"
    assert shop.work().check().reasons("Together") == ["TakenTogether"] * 2
    assert longest_freeze(shop, "db-0") < 10


def test_a_volume_that_stays_busy_freezes_nothing():
    shop = OperatorWithHooks(1, hook())
    shop.volume(0).status = "maintenance"
    assert (shop.work().check().reasons("Ready"), shop.pods.freezes) == (["SnapshotTooLate"], {})
    assert "is maintenance" in condition(shop.raw(shop.keys[0]), "Ready")["message"]
