"""Tests when a bank is collected and checked."""

import re
from dataclasses import dataclass, field
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from cinderbank.api.backup_bank import BackupBankSpec, ScheduledCheck
from cinderbank.api.bank_check import BankCheckSpec, CheckLevel
from cinderbank.api.bank_status import BackupBankStatus
from cinderbank.controllers.bank.reconciler import KEPT_CHECKS, create_scheduled_check, maintain_bank
from cinderbank.errors import Unavailable
from cinderbank.facts import JobAbsent, JobFailed, JobRunning
from cinderbank.kube.objects import BACKUP_BANK, Key, Raw
from cinderbank.ports.jobs import GcEnded, GcFacts, GcRequest
from tests.fakes.clock import START, FakeClock
from tests.fakes.context import FakeContext
from tests.fakes.kube import FakeKube

KEY = Key(BACKUP_BANK, "team", "main", "uid-1")
CHECKS = "/apis/cinderbank.io/v1alpha1/namespaces/team/bankchecks"
ENDED = GcEnded(12, 3400, 1, complete=True)
REFUSED = JobFailed("DeleteShareExceeded", "too much", retryable=False)


@dataclass
class FakeCollections:
    facts: GcFacts = field(default_factory=JobAbsent)
    started: list[GcRequest] = field(default_factory=list)
    error: Exception | None = None

    def observe(self) -> GcFacts:
        return self.facts

    def start(self, request: GcRequest) -> None:
        if self.error is not None:
            raise self.error
        self.started.append(request)
        self.facts = JobRunning(None)

    def forget(self) -> None:
        self.facts = JobAbsent()


class MaintainedBank:
    def __init__(self, **maintenance: object) -> None:
        self.collections = FakeCollections()
        self.clock = FakeClock()
        later = self.clock.now() + timedelta(hours=168)
        self.status: dict[str, Any] = {"nextCheckTime": later.isoformat()}
        self.spec = spec(maintenance)
        self.context = FakeContext(
            clock=self.clock,
            collections=SimpleNamespace(of=lambda key, access: self.collections),
            open_bank=lambda namespace, name: None,
            write_if_worth_it=lambda raw, status: self.status.update(status),
        )

    @property
    def said(self) -> list[str]:
        return [reason for reason, _ in self.context.said]

    @property
    def checks(self) -> list[Raw]:
        """What the BankChecks that are there ask for."""
        return [raw["spec"] for raw in self.context.api.list_all(CHECKS)]

    def end_checks(self) -> None:
        end_checks(self.context.api)  # type: ignore[arg-type]

    def run(self) -> float | None:
        return maintain_bank(self.context, KEY, {}, self.spec, self.before())

    def before(self) -> BackupBankStatus:
        return BackupBankStatus.read(self.status, "status")


def spec(maintenance: dict[str, object], access: str = "ReadWrite") -> BackupBankSpec:
    return BackupBankSpec.read(
        {
            "s3": {"endpoint": "https://s3.example.org", "bucket": "backups", "credentialsSecretRef": {"name": "keys"}},
            "site": "site-a",
            "accessMode": access,
            "maintenance": maintenance,
        },
        "spec",
    )


def test_a_new_bank_is_collected_and_then_once_in_an_interval() -> None:
    house = MaintainedBank(interval="6h", maxDeletePercent=30)
    house.run()
    assert house.collections.started == [GcRequest(30)]
    house.run()
    house.collections.facts = ENDED
    house.run()
    told = house.status["maintenance"]
    assert (told["freedObjects"], told["freedBytes"], told["refusedDeletes"]) == (12, 3400, 1)
    assert "refusedReason" not in told
    assert house.run() == pytest.approx(6 * 3600, abs=1)
    assert len(house.collections.started) == 1
    house.clock.advance(6 * 3600)
    house.run()
    assert len(house.collections.started) == 2


def test_a_refusal_is_told_once_and_tried_again_within_the_hour() -> None:
    house = MaintainedBank()
    for _ in range(2):
        house.run()
        house.collections.facts = REFUSED
        house.run()
        assert house.status["maintenance"]["refusedReason"] == "DeleteShareExceeded"
        assert house.status["maintenance"]["refusedMessage"] == "too much"
        assert house.run() == pytest.approx(3600, abs=1)
        house.clock.advance(3600)
    assert house.said == ["DeleteShareExceeded"]
    assert len(house.collections.started) == 2


def test_a_run_that_left_something_goes_on_within_the_hour() -> None:
    house = MaintainedBank()
    house.run()
    house.collections.facts = GcEnded(1, 1, 0, complete=False)
    house.run()
    assert house.run() == pytest.approx(3600, abs=1)


def test_volumes_that_keep_their_space_are_told_once_with_the_way_out() -> None:
    house = MaintainedBank()
    for _ in range(2):
        house.run()
        house.collections.facts = GcEnded(0, 0, 0, True, 2, "run `cinderbank bank repair`")
        house.run()
        assert house.status["maintenance"]["keptVolumes"] == 2
        assert house.status["maintenance"]["keptMessage"] == "run `cinderbank bank repair`"
        house.clock.advance(24 * 3600)
    assert house.said == ["VolumesKept"]


@pytest.mark.parametrize("wish", [{"suspend": True}, None])
def test_nothing_runs_when_it_is_suspended_or_the_bank_is_read_only(wish: Any) -> None:
    house = MaintainedBank()
    house.spec = spec({}, "ReadOnly") if wish is None else spec(wish)
    house.status.clear()
    assert house.run() is None
    assert not house.collections.started and not house.status


def test_a_bank_waits_for_its_turn() -> None:
    house = MaintainedBank()
    house.collections.error = Unavailable("another", reason="NoCollectionSlot")
    assert house.run() == 60.0
    house.collections.error = Unavailable("no process", reason="Unavailable")
    with pytest.raises(Unavailable, match="no process"):
        house.run()


def test_a_bank_is_checked_once_in_an_interval_and_first_after_one() -> None:
    house = MaintainedBank(check={"interval": "12h", "level": "Sample", "samplePercent": 10})
    house.status.clear()
    house.run()
    assert house.checks == [], "a new bank has nothing to check"
    for day in range(1, 4):
        house.run()
        house.clock.advance(12 * 3600)
        house.run()
        assert len(house.checks) == day
        house.end_checks()
    assert [spec["samplePercent"] for spec in house.checks] == [10, 10, 10]


def test_a_shorter_interval_of_checks_holds_at_once() -> None:
    house = MaintainedBank()
    house.run()
    house.spec = spec({"check": {"interval": "1h"}})
    house.run()
    assert house.checks == []
    house.clock.advance(3600)
    house.run()
    assert len(house.checks) == 1


def end_checks(kube: FakeKube) -> None:
    for raw in kube.list_all(CHECKS):
        kube.put(f"{CHECKS}/{raw['metadata']['name']}", {**raw, "status": {"phase": "Completed"}})


def test_checks_of_a_bank_read_one_part_after_the_other_and_the_newest_stay() -> None:
    kube = FakeKube()
    by_hand = {"kind": "BankCheck", "metadata": {"name": "mine"}, "spec": {}}
    kube.put(f"{CHECKS}/mine", by_hand)
    wish = ScheduledCheck(level=CheckLevel.SAMPLE, sample_percent=10)
    for week in range(5):
        for _ in range(2):  # the second time as after a crash
            create_scheduled_check(kube, KEY, wish, START + timedelta(weeks=week))
        end_checks(kube)
    made = [raw for raw in kube.list_all(CHECKS) if raw["metadata"]["name"] != "mine"]
    specs = [BankCheckSpec.read(raw["spec"], "spec") for raw in made]
    assert [spec.seed for spec in specs] == [2, 3, 4] and len(made) == KEPT_CHECKS
    assert {(spec.bank_ref.name, spec.sample_percent) for spec in specs} == {("main", 10)}
    assert all(raw["metadata"]["ownerReferences"][0]["uid"] == KEY.uid for raw in made)
    assert kube.get(f"{CHECKS}/mine") is not None


def test_a_check_that_is_at_work_is_not_overtaken() -> None:
    kube = FakeKube()
    for week in range(3):
        create_scheduled_check(kube, KEY, ScheduledCheck(), START + timedelta(weeks=week))
    assert len(kube.names(CHECKS)) == 1


def test_the_status_says_why_the_pod_of_a_gc_does_not_start() -> None:
    house = MaintainedBank()
    house.collections.facts = JobRunning(None, waiting="exceeded quota")
    house.run()
    assert re.search(r"not started.*exceeded quota", house.status["maintenance"]["refusedMessage"])
    house.collections.facts = JobRunning(None)
    house.run()
    assert "refusedReason" not in house.status["maintenance"]


def test_the_status_says_why_the_job_of_a_gc_is_refused() -> None:
    house = MaintainedBank()
    house.collections.error = Unavailable("exceeded quota: count/jobs.batch", reason="JobRefused")
    with pytest.raises(Unavailable):
        house.run()
    assert house.status["maintenance"]["refusedMessage"] == "exceeded quota: count/jobs.batch"
    house.collections.error = None
    house.run()
    assert len(house.collections.started) == 1
