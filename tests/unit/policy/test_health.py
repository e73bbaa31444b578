"""Neither the status nor the metrics of a policy are better than the facts."""

from datetime import timedelta
from types import SimpleNamespace

import pytest

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.crypto import parse_kek
from cinderbank.controllers.policy.objects import MAX_BANK_LOOKUPS
from cinderbank.errors import Forbidden, InvalidSpec, Unavailable
from cinderbank.policy.drills import drilled_condition
from tests.fakes.backups import back_up, bank_on
from tests.fakes.object_store import MemoryStore
from tests.unit.controllers.policy.test_reconciler import HOUR, POLICIES, PolicyOperator
from tests.unit.policy.children import child, volume, volume_id
from tests.unit.policy.failing_runs import later, run_daily, running


@pytest.fixture
def house():
    found = PolicyOperator(rpo="26h")
    run_daily(found, 1)
    assert found.condition("RPOMet")[0] == found.condition("Ready")[0] == "True"
    return found


def gauge(house, name):
    house.inventory.see(house.policy())
    return house.inventory.policies(house.clock.now())[f"policy_{name}"]["team", "nightly"]


@pytest.mark.parametrize("old", [{"retention": {"kept": 3}}, {"scheduledUntil": "never", "volumes": [{}]}])
def test_a_status_of_another_release_stops_nothing(house, old):
    house.kube.objects[f"{POLICIES}/nightly"]["status"] |= old
    later(house, 24 * HOUR)
    assert len(running(house)) == 3


def test_an_unexpected_error_is_shown_until_a_reconciliation_succeeds(house):
    house.clouds.error = KeyError("s3cret")
    for hours, met in ((1, "Unknown"), (26, "False")):
        with pytest.raises(KeyError):
            later(house, hours * HOUR)
        assert (house.condition("Ready"), house.condition("RPOMet")[0]) == (("False", "InternalError"), met)
    assert "s3cret" not in str(house.status)
    house.clouds.error = None
    house.settle()
    assert gauge(house, "ready")


def test_the_metrics_tell_what_a_refused_status_cannot(house):
    assert gauge(house, "ready") and gauge(house, "rpo_met")
    house.kube.failing["status"] = Forbidden("a webhook refuses", status_code=403)
    with pytest.raises(Unavailable):
        later(house, 27 * HOUR)
    assert (gauge(house, "ready"), gauge(house, "rpo_met"), gauge(house, "rpo_seconds")) == (0, 0, 26 * HOUR)
    point_at = house.clock.now() - timedelta(hours=27)
    assert gauge(house, "oldest_recovery_point_timestamp_seconds") == point_at.timestamp()


def test_a_stalled_backup_stalls_its_policy(house):
    later(house, 24 * HOUR)
    running(house)[1]["status"] = {"conditions": [{"type": "Stalled", "status": "True", "reason": "PodNotStarted"}]}
    house.settle()
    assert house.condition("Stalled") == ("True", "BackupsStalled")
    assert "PodNotStarted" in str(house.status) and gauge(house, "backups_failing")


def test_a_backup_that_says_that_it_is_gone_does_not_count():
    house = PolicyOperator(rpo="26h", trigger="now")
    house.settle()
    house.end(conditions=[{"type": "Banked", "status": "False"}])
    house.settle()
    assert house.condition("RPOMet") == ("False", "BackupLost")


def test_a_backup_that_was_deleted_from_the_bank_does_not_count(house):
    house.not_held.add(house.children()[0]["status"]["backupID"])
    later(house, 600)
    assert (house.condition("RPOMet"), house.status["volumesCovered"]) == (("False", "BackupLost"), 2)


@pytest.mark.parametrize(("error", "met"), [(Unavailable("away"), "True"), (InvalidSpec("another bank"), "False")])
def test_a_policy_is_not_ready_while_its_bank_cannot_be_read(house, error, met):
    house.bank_error = error
    later(house, 600)
    assert (house.condition("Ready"), house.condition("RPOMet")[0]) == (("False", error.reason), met)
    house.bank_error = None
    later(house, 60)
    assert house.condition("RPOMet")[0] == house.condition("Ready")[0] == "True"


def test_plain_backups_count_only_while_the_bank_reads_them():
    house, store, backup_id = PolicyOperator(rpo="26h", trigger="now"), MemoryStore(), f"01JD{1:022}"
    bank_on(store, "a").open()
    back_up(store, b"x" * 4096, backup_id=backup_id, site="a")
    house.settle()
    house.end(backupID=backup_id)
    keks, told = [parse_kek(bytes(range(32)), "key")], []
    for generation, how in enumerate([{}, {"keks": keks}, {"keks": keks, "accepts_plain": True}]):
        house.context.open_bank = lambda *_, how=how: SimpleNamespace(bank=StoredBank(store, "a", **how))
        metadata = {"namespace": "team", "name": "main", "uid": "u", "generation": generation}
        woken = house.inventory.see({"kind": "BackupBank", "metadata": metadata}).wakes
        assert "nightly" in [each.name for each in woken]
        house.reconcile()
        told.append(house.condition("RPOMet"))
    assert [status for status, _ in told] == ["True", "False", "True"] and told[1][1] == "BankPlainBackup"


def test_many_backups_are_confirmed_in_parts_and_once():
    house = PolicyOperator(rpo="26h")
    house.clouds.found = [volume(n) for n in range(MAX_BANK_LOOKUPS + 5)]
    for number in range(MAX_BANK_LOOKUPS + 5):
        house.put_child(number, house.clock.now(), "G")
    house.reconcile()
    assert house.condition("RPOMet") == ("Unknown", "NotConfirmed")
    later(house, 400)
    assert (house.condition("RPOMet")[0], len(house.asked)) == ("True", MAX_BANK_LOOKUPS + 5)


def test_drilled_waits_for_every_volume():
    found = drilled_condition([child(1)], {volume_id(1), volume_id(2)}, 0)
    assert found.status == "Unknown" and volume_id(2) in found.message
