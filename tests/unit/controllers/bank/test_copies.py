"""Tests BackupBank.spec.copyTo: what is copied, when, and which copies are deleted."""

import os
import re
from copy import deepcopy
from datetime import datetime, timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.bank import layout
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.records import VOID_RECORD, Tombstone, TombstoneCause
from cinderbank.bank.metadata import damage_reports, state
from cinderbank.bank.metadata.copy_ids import newest_copy
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.controllers.bank.copies import KEPT_AFTER_DELETION, CopyReconciler, copy_ids
from cinderbank.errors import CinderbankError, Forbidden, InvalidSpec, Unavailable
from cinderbank.facts import (
    BackupId,
    JobAbsent,
    JobFailed,
    JobRunning,
    TransferFacts,
    TransferProgress,
    TransferSucceeded,
)
from cinderbank.kube.objects import BACKUP_BANK, Raw, key_of
from cinderbank.kube.summaries import summarize
from cinderbank.ports.jobs import CopyTransfer, Transfer
from tests.fakes.backups import SITE, VOLUME, back_up, sample
from tests.fakes.clock import FakeClock
from tests.fakes.context import FakeContext
from tests.fakes.copies import Pair, read_all
from tests.unit.bank.test_golden_banks import FIRST_TOMBSTONE

CONTENT = sample("trz")
OLD, MIDDLE, NEW = (BackupId(f"01KAPZ5J3VQ6Z0C4M8T2R7W9X{digit}") for digit in "ABC")
DONE = TransferSucceeded(TransferProgress(100, 100), "ab")
READY = {
    "type": "Ready",
    "status": "True",
    "reason": "Ready",
    "message": "",
    "lastTransitionTime": "2026-11-22T12:00:00Z",
}
AWAY = Unavailable("no answer", reason="BankUnavailable")


class CopyingBank:
    """Site A with bank `main`, whose backups go to bank `far`; its transfers end when `finish` is called."""

    def __init__(self, *backups: BackupId) -> None:
        self.banks = Pair()
        self.clock = FakeClock(self.banks.source.now)
        self.refusal: CinderbankError | None = None
        self.facts: TransferFacts = JobAbsent()
        self.started: list[CopyTransfer] = []
        self.said: list[str] = []
        self.source_options: dict[str, Any] = {}
        self.target_options: dict[str, Any] = {}
        self.raw: Raw = {
            "kind": BACKUP_BANK,
            "metadata": {"namespace": "team", "name": "main", "uid": "u-1", "generation": 1},
            "spec": {
                "s3": {
                    "endpoint": "https://s3.example.org",
                    "bucket": "backups",
                    "credentialsSecretRef": {"name": "keys"},
                },
                "site": SITE,
                "copyTo": {"name": "far"},
            },
            "status": {"conditions": [READY]},
        }
        for each in backups:
            self.back_up(each)
        self.restart()

    def restart(self) -> None:
        """The operator's memory and its child processes are gone."""
        self.facts = JobAbsent()
        self.context = FakeContext(
            api=SimpleNamespace(get=lambda path: deepcopy(self.raw)),
            clock=self.clock,
            open_bank=self.open_bank,
            transfers=SimpleNamespace(of=lambda key, access: self, forget=lambda key: self.forget()),
            write_if_worth_it=lambda raw, status: self.raw.update(status=status),
            say=lambda raw, reason, message, warning: self.said.append(reason),
        )
        self.runs = CopyReconciler(self.context, lambda key, raw: None)

    def back_up(self, backup_id: BackupId) -> None:
        back_up(self.banks.source, CONTENT, backup_id=backup_id)

    def open_bank(self, namespace: str, name: str) -> Any:
        if self.refusal is not None:
            raise self.refusal
        options = {"now": self.clock.now}
        spec = BackupBankSpec.read(self.raw["spec"], "spec")
        if name == "main":
            return SimpleNamespace(bank=self.banks.bank_a(**options, **self.source_options), spec=spec)
        assert name == self.raw["spec"]["copyTo"]["name"]
        return SimpleNamespace(
            bank=self.banks.bank_b(**options, **self.target_options), spec=spec.model_copy(update={"copy_to": None})
        )

    # ports.Jobs

    def observe(self) -> TransferFacts:
        return self.facts

    def start(self, transfer: Transfer) -> None:
        assert isinstance(transfer, CopyTransfer) and isinstance(self.facts, JobAbsent)
        self.started.append(transfer)
        self.facts = JobRunning(None)

    def forget(self) -> None:
        self.facts = JobAbsent()

    # What happens.

    def run(self) -> float | None:
        return self.runs.reconcile(key_of(self.raw), deepcopy(self.raw))

    def finish(self) -> None:
        """The transfer that runs does its work."""
        asked = self.started[-1]
        ids = {"backup_id": asked.backup_id, "copy_id": asked.copy_id}
        try:
            self.banks.copy(asked.size_bytes, **ids, allow_plain=asked.allow_plain)
            self.facts = DONE
        except CinderbankError as error:
            self.facts = JobFailed(error.reason, error.message, retryable=False)

    def settle(self) -> None:
        """All that can be done now is done."""
        for _ in range(50):
            seconds = self.run()
            if isinstance(self.facts, JobRunning):
                self.finish()
            elif seconds is None or seconds > 1:
                return
        raise AssertionError("there is always more to do")

    def pass_time(self, time: timedelta) -> None:
        self.clock.advance(time.total_seconds())
        self.banks.source.now = self.banks.target.now = self.clock.now()

    def delete(self, backup_id: BackupId) -> None:
        assert self.banks.bank_a().delete(SITE, backup_id)

    def copies(self) -> set[BackupId]:
        store = self.banks.target
        rows = (layout.parse_commit_key(key) for key in store.objects)
        ids = {row.backup_id for row in rows if row is not None}
        return {each for each in ids if state.read_live_commit(store, SITE, each, VOLUME)}

    def told(self) -> tuple[int | None, str | None, str | None]:
        found = self.raw["status"]["copies"]
        return found.get("missing"), found.get("oldestMissingID"), found.get("reason")

    def copied(self) -> tuple[str, str] | None:
        conditions = self.raw["status"]["conditions"]
        found = [each for each in conditions if each["type"] == "Copied"]
        assert READY in conditions
        return (found[0]["status"], found[0]["reason"]) if found else None


def test_every_backup_gets_a_copy_the_newest_first_one_at_a_time() -> None:
    house = CopyingBank(OLD, MIDDLE, NEW)
    house.run()
    house.run()
    assert [each.backup_id for each in house.started] == [NEW]
    assert house.told() == (3, OLD, None)
    assert house.copied() == ("False", "Copying")
    house.settle()
    assert [each.backup_id for each in house.started] == [NEW, MIDDLE, OLD]
    assert house.copies() == {OLD, MIDDLE, NEW}
    assert house.told() == (0, None, None)
    assert house.copied() == ("True", "Copied")
    assert house.raw["status"]["copies"]["lastSuccessTime"]
    house.banks.source.objects.clear()
    assert read_all(house.banks.bank_b(), OLD) == CONTENT


def test_a_new_backup_is_found_within_minutes() -> None:
    house = CopyingBank(OLD)
    house.settle()
    house.back_up(NEW)
    seconds = house.run()
    assert seconds is not None and 1 < seconds <= 300
    house.pass_time(timedelta(seconds=seconds))
    house.settle()
    assert house.copies() == {OLD, NEW}


def test_only_what_our_site_wrote_is_copied() -> None:
    house = CopyingBank(OLD)
    back_up(house.banks.source, CONTENT, backup_id=NEW, site="site-b")
    house.settle()
    assert [each.backup_id for each in house.started] == [OLD]
    assert house.told() == (0, None, None)


def test_a_restart_in_the_middle_goes_on() -> None:
    house = CopyingBank(OLD, NEW)
    house.run()
    house.restart()
    house.settle()
    assert [each.backup_id for each in house.started] == [NEW, NEW, OLD]
    assert house.copies() == {OLD, NEW}


def test_a_copy_that_outlives_its_operator_is_not_made_twice() -> None:
    """As a Kubernetes Job does."""
    house = CopyingBank(OLD, NEW)
    house.run()
    house.restart()
    house.facts = JobRunning(None, house.clock.now())
    house.run()
    assert isinstance(house.facts, JobRunning)
    house.settle()
    assert [each.backup_id for each in house.started] == [NEW, OLD]
    assert house.copies() == {OLD, NEW}


def test_a_hanging_copy_of_an_earlier_operator_is_ended() -> None:
    house = CopyingBank(OLD)
    house.run()
    house.restart()
    house.facts = JobRunning(None, house.clock.now())
    house.pass_time(timedelta(minutes=16))
    house.settle()
    assert len(house.started) == 2
    assert house.copies() == {OLD}


def test_a_copy_of_an_earlier_operator_ends_with_copy_to() -> None:
    house = CopyingBank(OLD)
    house.run()
    house.restart()
    house.facts = JobRunning(None, house.clock.now())
    del house.raw["spec"]["copyTo"]
    assert house.run() is None
    assert isinstance(house.facts, JobAbsent)


def test_a_bank_that_is_read_only_here_is_copied_too() -> None:
    house = CopyingBank(OLD)
    house.source_options = {"read_only": True}
    house.settle()
    assert house.copies() == {OLD}


# Failures.


def test_a_target_that_is_away_is_tried_ever_more_slowly_and_told_once() -> None:
    house = CopyingBank(OLD, NEW)
    pauses = []
    for _ in range(3):
        house.banks.target.fail_next("LIST", AWAY)
        pauses.append(house.run() or 0)
        assert house.copied() == ("False", "BankUnavailable")
        assert house.run() == pytest.approx(pauses[-1]), "not before its time"
        house.pass_time(timedelta(seconds=pauses[-1] + 1))
    assert pauses == sorted(pauses) and pauses[-1] > 2 * pauses[0]
    assert house.said == ["BankUnavailable"]
    house.settle()
    assert house.copied() == ("True", "Copied")


def test_a_transfer_that_fails_by_itself_pauses_all_copies() -> None:
    house = CopyingBank(OLD, NEW)
    house.run()
    house.facts = JobFailed("StoreFull", "no room", retryable=True)
    seconds = house.run()
    assert seconds is not None and seconds >= 10
    assert len(house.started) == 1
    assert house.told() == (2, OLD, "StoreFull")


def test_one_that_a_person_must_mend_holds_up_no_other() -> None:
    house = CopyingBank(OLD, MIDDLE, NEW)
    house.run()
    house.facts = JobFailed("DataCorrupt", "a chunk is damaged", retryable=False)
    house.settle()
    assert house.copies() == {OLD, MIDDLE}
    assert house.told() == (1, NEW, "DataCorrupt")
    assert house.copied() == ("False", "DataCorrupt")
    house.pass_time(timedelta(hours=7))
    house.settle()
    assert house.copied() == ("True", "Copied")


def test_one_that_was_deleted_meanwhile_is_no_failure() -> None:
    house = CopyingBank(OLD)
    house.run()
    house.delete(OLD)
    house.facts = JobFailed("BackupNotFound", "it was deleted", retryable=False)
    house.run()
    assert house.told() == (0, None, None)
    assert house.said == []


def test_one_that_moves_nothing_is_ended_and_begun_anew() -> None:
    house = CopyingBank(OLD)
    house.run()
    house.facts = JobRunning(None, house.clock.now())
    house.run()
    assert isinstance(house.facts, JobRunning)
    house.pass_time(timedelta(minutes=16))
    house.run()
    assert house.told() == (1, OLD, "NoProgress")
    house.pass_time(timedelta(minutes=1))
    house.settle()
    assert house.copies() == {OLD}


def test_a_bank_that_comes_later_is_used_at_once() -> None:
    house = CopyingBank(OLD)
    house.refusal = InvalidSpec("not there", reason="BankNotFound")
    assert house.run() == 60
    assert house.copied() == ("False", "BankNotFound")
    house.refusal = None
    house.settle()
    assert house.copied() == ("True", "Copied")
    assert (BACKUP_BANK, "far") in summarize(house.raw).references, "it wakes the first one"


def test_a_bank_that_is_not_ready_has_no_copies_made() -> None:
    house = CopyingBank(OLD)
    house.raw["status"]["conditions"] = [{**READY, "status": "False", "reason": "BankUnavailable"}]
    assert house.run() is None
    assert "copies" not in house.raw["status"]


# What the other bank has ended or lost.


@pytest.mark.parametrize("how", ["void", "deleted"])
def test_a_copy_that_the_other_bank_has_ended_is_made_anew_under_another_id(how: str) -> None:
    house = CopyingBank(OLD)
    if how == "void":
        house.banks.bank_b().open()
        house.banks.target.put(layout.commit_record(SITE, OLD, VOLUME), VOID_RECORD.dump())
    else:
        house.settle()
        house.banks.bank_b().delete(SITE, OLD)
    house.pass_time(timedelta(minutes=6))
    house.settle()
    own, second, *_ = copy_ids(OLD)
    assert house.copies() == {second}
    assert [newest_copy(each, SITE, OLD) for each in (house.banks.source, house.banks.target)] == [OLD, second]
    assert (own, second[:10], layout.is_backup_id(second)) == (OLD, OLD[:10], True)
    assert house.copied() == ("True", "Copied")
    house.pass_time(timedelta(days=40))
    house.banks.target.objects.pop(layout.tombstone(SITE, OLD), None)
    house.settle()
    assert house.copies() == {second}, "the first id is free again, and one copy is enough"


def test_a_dead_session_of_the_first_bank_is_no_backup() -> None:
    house = CopyingBank(OLD)
    house.banks.source.put(layout.commit_record(SITE, NEW, VOLUME), VOID_RECORD.dump())
    house.settle()
    assert house.copies() == {OLD}
    assert house.copied() == ("True", "Copied")


# Deleting.


def test_a_copy_goes_a_week_after_its_backup_was_deleted() -> None:
    house = CopyingBank(OLD, NEW)
    house.settle()
    house.delete(OLD)
    house.pass_time(KEPT_AFTER_DELETION - timedelta(minutes=1))
    house.settle()
    assert house.copies() == {OLD, NEW}
    house.pass_time(timedelta(minutes=6))
    house.settle()
    assert house.copies() == {NEW}


def test_a_copy_stays_until_newer_backups_of_its_volume_are_copied() -> None:
    house = CopyingBank(OLD)
    house.settle()
    house.back_up(NEW)
    house.delete(OLD)
    house.pass_time(KEPT_AFTER_DELETION * 2)
    house.run()
    house.facts = JobFailed("DataCorrupt", "damaged", retryable=False)
    house.settle()
    assert house.copies() == {OLD}, "nothing else of this volume is there"
    house.pass_time(timedelta(hours=7))
    house.settle()
    house.pass_time(timedelta(minutes=6))
    house.settle()
    assert house.copies() == {NEW}


@pytest.mark.parametrize("left", ["nothing", "an empty bank", "a discarded session", "a damaged tomb"])
def test_no_copy_goes_because_its_backup_is_absent(left: str) -> None:
    house = CopyingBank(OLD)
    house.settle()
    header = house.banks.source.objects["bank.json"]
    house.banks.source.objects.clear()
    if left != "nothing":
        house.banks.source.put("bank.json", header)
    if left == "a discarded session":
        house.banks.source.put(layout.tombstone(SITE, OLD), Tombstone(VOLUME, TombstoneCause.DISCARDED).dump())
    if left == "a damaged tomb":
        house.banks.source.put(layout.tombstone(SITE, OLD), b"x")
    house.pass_time(KEPT_AFTER_DELETION * 2)
    house.settle()
    assert house.copies() == {OLD}


@pytest.mark.parametrize("left", ["a tomb without a cause", "a VOID seal", "a VOID and a second seal"])
def test_no_copy_goes_by_a_tombstone_that_the_first_release_may_have_written_for_a_lost_commit_record(
    left: str,
) -> None:
    house = CopyingBank(OLD)
    house.settle()
    store, commit_record = house.banks.source, layout.commit_record(SITE, OLD, VOLUME)
    if left != "a VOID and a second seal":
        store.delete_many([commit_record, layout.second_copy(commit_record)])
    if left == "a tomb without a cause":
        store.put(layout.tombstone(SITE, OLD), FIRST_TOMBSTONE.read_bytes())
    else:
        store.put(commit_record, VOID_RECORD.dump())
        store.put(
            layout.tombstone(SITE, OLD), Tombstone(VOLUME, TombstoneCause.DELETED).dump()
        )  # as maintenance rewrites it
    house.pass_time(KEPT_AFTER_DELETION * 2)
    house.settle()
    assert house.copies() == {OLD}


def test_a_bank_that_can_not_delete_still_gets_copies() -> None:
    house = CopyingBank(OLD)
    house.settle()
    house.delete(OLD)
    house.pass_time(KEPT_AFTER_DELETION * 2)
    house.banks.target.fail_next("PUT", Forbidden("denied", reason="BankAccessDenied"))
    house.settle()
    assert house.copied() == ("False", "BankAccessDenied")
    house.back_up(NEW)
    house.pass_time(timedelta(minutes=6))
    house.settle()
    assert NEW in house.copies()


# Changes of the spec.


def test_without_copy_to_nothing_is_told_and_copies_stay() -> None:
    house = CopyingBank(OLD, NEW)
    house.run()
    house.finish()
    house.run()
    del house.raw["spec"]["copyTo"]
    assert house.run() is None
    assert isinstance(house.facts, JobAbsent), "the transfer was ended"
    assert (house.copied(), "copies" in house.raw["status"]) == (None, False)
    assert house.copies() == {NEW}


def test_another_target_begins_anew() -> None:
    house = CopyingBank(OLD)
    house.settle()
    house.banks.target.objects.clear()
    house.raw["spec"]["copyTo"] = {"name": "vault"}
    house.refusal = InvalidSpec("not there", reason="BankNotFound")
    house.run()
    assert house.told() == (None, None, "BankNotFound"), "nothing of the other one"
    house.refusal = None
    house.settle()
    assert house.copies() == {OLD}


def test_plain_copies_are_made_only_if_allowed() -> None:
    house = CopyingBank(OLD)
    house.run()
    house.raw["spec"]["copyTo"]["plainCopy"] = "Allowed"
    house.run()
    assert [each.allow_plain for each in house.started] == [False, True]


def test_in_a_bank_with_a_key_a_plain_backup_is_no_copy() -> None:
    house = CopyingBank(OLD, NEW)
    house.settle()
    house.banks.target_keks = [KeyEncryptionKey(os.urandom(32))]
    later = BackupId(f"{NEW[:-1]}D")
    house.back_up(later)
    house.restart()
    house.settle()
    assert house.copied() == ("False", "BankPlainBackup")
    assert house.told()[:2] == (2, OLD), "the later one is copied, with the key"
    assert read_all(house.banks.bank_b(), later) == CONTENT
    house.raw["spec"]["copyTo"]["plainCopy"] = "Allowed"
    house.target_options = {"accepts_plain": True}
    house.settle()
    assert house.copied() == ("True", "Copied")


def test_copies_into_the_same_bank_are_refused() -> None:
    house = CopyingBank(OLD)
    house.banks.target = house.banks.source
    house.run()
    assert house.copied() == ("False", "CopyToItself")
    assert house.started == []


def test_the_lag_is_known_for_the_metric() -> None:
    house = CopyingBank(OLD)
    assert summarize(house.raw).uncopied_since is None
    house.run()
    since = summarize(house.raw).uncopied_since
    assert since is not None and datetime.fromtimestamp(since, house.clock.now().tzinfo).year == 2025
    house.settle()
    assert summarize(house.raw).uncopied_since == float("inf")
    house.pass_time(timedelta(hours=1))
    house.refusal, failing_since = AWAY, house.clock.now().timestamp()
    for _ in range(2):
        house.run()
        assert summarize(house.raw).uncopied_since == failing_since, "nobody knows whether a copy is missing"
        house.pass_time(timedelta(days=1))


def test_a_copy_that_was_found_damaged_is_made_again() -> None:
    house = CopyingBank(OLD)
    house.settle()
    del house.banks.target.objects[min(key for key in house.banks.target.objects if "/chunks/" in key)]
    Checker(house.banks.bank_b(), CheckPlan(Level.EXISTENCE), lambda verdict: None).run()
    house.restart()
    house.settle()
    first, second = (house.banks.bank_b().find_chunks(SITE, each.copy_id) for each in house.started)
    assert (first.is_intact, second.is_intact) == (False, True)


@pytest.mark.parametrize("is_copied_first", [True, False])
def test_the_copy_of_an_outdated_backup_is_marked_once_and_not_made_again(is_copied_first: bool) -> None:
    house = CopyingBank(OLD, NEW)
    if is_copied_first:
        house.settle()
    damage_reports.report_outdated(house.banks.source, SITE, VOLUME, [OLD], house.clock.now())
    if not is_copied_first:
        house.settle()
        assert [each.backup_id for each in damage_reports.damaged_keys(house.banks.target, "site-b")] == [OLD]
    for _ in range(2):
        house.restart()
        house.settle()
    assert [each.backup_id for each in damage_reports.damaged_keys(house.banks.target, "site-b")] == [OLD]
    assert len(house.started) == 2


def test_the_status_says_why_the_pod_of_a_copy_does_not_start() -> None:
    house = CopyingBank(OLD)
    house.run()
    house.facts = JobRunning(None, waiting="exceeded quota")
    house.run()
    assert re.search(r"not started.*exceeded quota", house.raw["status"]["copies"]["message"])
    house.facts = JobRunning(None)
    house.run()
    assert "reason" not in house.raw["status"]["copies"]
