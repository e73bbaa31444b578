"""A set waits for a member in back-off while nothing is frozen, and otherwise says why the member was too late."""

import pytest

from cinderbank.errors import AuthRefused, Forbidden
from tests.crash.test_freeze import longest_freeze, work_for
from tests.crash.test_sets import OperatorWithHooks, hook
from tests.fixtures.namespace import condition

MEMBERS = pytest.mark.parametrize("number", [0, 1], ids=["leader", "follower"])


def refuse_snapshots(shop, number, error, seconds):
    """Cinder refuses the snapshot of one member for a while."""
    create, volume_id, began = shop.cinder.create_snapshot, shop.volume(number).id, shop.clock.now()

    def refusing(*given, **named):
        if volume_id in repr((given, named)) and (shop.clock.now() - began).total_seconds() < seconds:
            raise error
        return create(*given, **named)

    shop.cinder.create_snapshot = refusing


def block_once_begun(shop, number):
    """One member cannot open the bank from the moment that it has found its volume. Return what ends that."""
    blocked, open_bank, reconcile = [shop.keys[number]], shop.context.open_bank, shop.runs.reconcile

    def refuse(*given, **named):
        raise AuthRefused("the keys are refused", reason="BankCredentialsRefused")

    def reconcile_blocked(key, raw):
        is_blocked = key in blocked and "backupID" in (raw.get("status") or {})
        shop.context.open_bank = refuse if is_blocked else open_bank
        return reconcile(key, raw)

    shop.runs.reconcile = reconcile_blocked
    return blocked.clear


@MEMBERS
@pytest.mark.parametrize("seconds", [20, 60])
def test_a_short_refusal_does_not_tear_a_set_without_hooks(number, seconds):
    shop = OperatorWithHooks(2)
    refuse_snapshots(shop, number, AuthRefused("refused"), seconds)
    assert shop.work().check().reasons("Together") == ["TakenTogether"] * 2


@MEMBERS
@pytest.mark.parametrize("error", [AuthRefused("wrong password"), Forbidden("no role")], ids=["401", "403"])
def test_a_lasting_refusal_delays_the_other_member_by_two_minutes_and_is_named(number, error):
    shop = OperatorWithHooks(2)
    refuse_snapshots(shop, number, error, 400)
    work_for(shop, 110)
    assert shop.reasons("Together") == ["Pending"] * 2
    shop.restart()
    work_for(shop, 40)
    assert shop.reasons("Ready")[1 - number] == "Committed"
    shop.see(shop.keys[1 - number])
    assert shop.work(late_poll_seconds=5).check().reasons("Ready") == ["Committed"] * 2
    assert shop.reasons("Together")[1 - number] == "SetIncomplete"
    late = condition(shop.raw(shop.keys[number]), "Together")
    assert late["reason"] == "SnapshotTooLate" and error.message in late["message"]
    assert "timeouts" not in late["message"] and "maxFreeze" not in late["message"]


@pytest.mark.parametrize("hooks", [(), (hook(),)], ids=["plain", "hooks"])
def test_keys_that_are_refused_as_the_set_begins_do_not_tear_it(hooks):
    shop = OperatorWithHooks(2, *hooks)
    check, errors = shop.bank.try_writing, [Forbidden("the keys are refused")]

    def refuse_once(*given, **named):
        if errors:
            raise errors.pop()
        return check(*given, **named)

    shop.bank.try_writing = refuse_once
    assert shop.work().check().reasons("Together") == ["TakenTogether"] * 2 and not errors


@pytest.mark.parametrize("hooks", [(), (hook(),)], ids=["plain", "hooks"])
def test_nothing_begins_while_a_member_is_blocked(hooks):
    shop = OperatorWithHooks(2, *hooks)
    unblock = block_once_begun(shop, 0)
    work_for(shop, 20)
    assert (shop.creates(), shop.pods.freezes) == ("", {})
    assert shop.keys[0].name in condition(shop.raw(shop.keys[1]), "Ready")["message"]
    unblock()
    assert shop.work().check().reasons("Together") == ["TakenTogether"] * 2


def test_the_freeze_begins_without_a_member_that_stays_blocked():
    shop = OperatorWithHooks(2, hook())
    unblock = block_once_begun(shop, 0)
    work_for(shop, 150)
    assert shop.reasons("Ready")[1] == "Committed" and longest_freeze(shop, "db-0") < 10
    unblock()
    shop.see(shop.keys[1])
    late = condition(shop.work().raw(shop.keys[0]), "Ready")
    assert late["reason"] == "SnapshotTooLate" and "BankCredentialsRefused" in late["message"]


@pytest.mark.parametrize(
    ("hooks", "limit"), [((), "spec.timeouts.snapshot"), ((hook(maxFreeze="10s", onError="Continue"),), "maxFreeze")]
)
def test_a_slow_snapshot_names_its_limit(hooks, limit):
    shop = OperatorWithHooks(2, *hooks)
    shop.cloud.snapshot_seconds = 100
    for key in shop.keys:
        shop.raw(key)["spec"]["timeouts"] = {"snapshot": "1m"}
    late = condition(shop.work(until="Done").raw(shop.keys[0]), "Together")
    assert late["reason"] == "SnapshotTooLate" and limit in late["message"]
