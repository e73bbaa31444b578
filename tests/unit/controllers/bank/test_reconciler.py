"""Tests status and Events of a BackupBank after each validation."""

from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

import pytest

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.bank_conditions import BankValidation, bank_not_ready_error
from cinderbank.api.bank_status import BackupBankStatus, EncryptionStatus
from cinderbank.bank.metadata.keyring import KeyStatus
from cinderbank.bank.verify.store_check import OtherWriters
from cinderbank.controllers.bank import reconciler as work
from cinderbank.controllers.bank.reconciler import BankReconciler
from cinderbank.controllers.bank.recovery_points import CatalogSync
from cinderbank.errors import CinderbankError, Forbidden, Unavailable
from cinderbank.facts import BackupCount, BackupId, StoreCapabilities
from cinderbank.kube.objects import BACKUP_BANK, Key, Raw
from tests.fakes.backups import BACKUP
from tests.fakes.clock import FakeClock
from tests.fakes.context import FakeContext

KEY = Key(BACKUP_BANK, "team", "main", "5a1f0000-0000-4000-8000-000000000001")
OTHER = "7b1c0f7e-0000-4000-8000-000000000001"
TAKEN = datetime(2026, 11, 22, 19, 0, tzinfo=UTC)
FOUND = BankValidation("one", BackupCount(2, 3 << 20, BackupId(BACKUP), TAKEN), BackupCount(0, 0))


KEY_ONE = "01a285729e6ceb1c402796f5449db462"


@dataclass
class ValidatedBank:
    """A BackupBank that is never collected, and the bank that its looks find."""

    found: BankValidation | CinderbankError = FOUND
    clock: FakeClock = field(default_factory=FakeClock)
    status: dict[str, Any] = field(default_factory=dict)
    said: list[tuple[str, bool]] = field(default_factory=list)
    looks: list[str | None] = field(default_factory=list)
    signed: list[str] = field(default_factory=list)
    known: EncryptionStatus | None = None
    proven: list[StoreCapabilities | None] = field(default_factory=list)
    generation: int = 1

    def run(self, checks: BankReconciler | None = None) -> dict[str, Any]:
        """The status after a look that is due."""
        checks = checks or BankReconciler(self.context())
        raw = {"metadata": {"generation": self.generation}, "spec": self.spec(), "status": dict(self.status)}
        checks.reconcile(KEY, raw)
        self.clock.advance(300)
        return self.status

    def spec(self) -> dict[str, Any]:
        return {
            "s3": {"endpoint": "https://s3.example.org", "bucket": "backups", "credentialsSecretRef": {"name": "keys"}},
            "site": "site-a",
            "maintenance": {"suspend": True},
            "catalog": {"suspend": True},
        }

    def _drop(self, status: dict[str, Any]) -> None:
        for gone in self.status.keys() - status.keys():
            del self.status[gone]

    def context(self, **given: Any) -> FakeContext:
        return FakeContext(clock=self.clock, banks=self, write_if_worth_it=self._write, say=self._say, **given)

    def _write(self, raw: Raw, status: dict[str, Any]) -> None:
        self.status.update(status)
        self._drop(status)

    def _say(self, raw: Raw, reason: str, message: str, *, warning: bool) -> None:
        self.said.append((reason, warning))

    # kube.context.Banks

    def validate(
        self,
        namespace: str,
        spec: BackupBankSpec,
        bank_id: str | None,
        writer: str,
        known: EncryptionStatus | None,
        proven: StoreCapabilities | None,
    ) -> BankValidation:
        self.looks.append(bank_id)
        self.signed.append(writer)
        self.known = known
        self.proven.append(proven)
        if isinstance(self.found, CinderbankError):
            raise self.found
        return self.found

    def condition(self, type_: str) -> dict[str, Any] | None:
        return next((c for c in self.status["conditions"] if c["type"] == type_), None)


def test_what_is_in_the_bank_is_told_of_all_sites_and_of_ours() -> None:
    house = ValidatedBank()
    status = house.run()
    assert status["counts"] == {
        "backups": 2,
        "storedBytes": 3 << 20,
        "stored": "3.0 MiB",
        "newestBackupID": BACKUP,
        "newestSnapshotTime": "2026-11-22T19:00:00Z",
    }
    assert status["siteCounts"] == {"backups": 0, "storedBytes": 0, "stored": "0 B"}
    house.run()
    assert house.looks == [None, "one"], "the id is remembered"


def test_a_store_is_tried_once_for_each_spec_and_after_trouble() -> None:
    able = StoreCapabilities(True, True, True, False)
    good = replace(FOUND, capabilities=able)
    full = replace(good, full="PUT of x: the store is full")
    house = ValidatedBank()
    for found, generation, proven in (
        (good, 1, None),
        (good, 1, able),
        (full, 1, able),
        (full, 1, able),
        (good, 2, None),
        (good, 2, able),
        (Unavailable("gone", reason="BankUnavailable"), 2, able),
        (good, 2, None),
    ):
        house.found, house.generation = found, generation
        house.run()
        assert house.proven[-1] == proven


def test_a_full_store_is_told_and_its_id_is_known_at_the_first_look() -> None:
    house = ValidatedBank(replace(FOUND, full="PUT of x: the store is full; delete backups"))
    status = house.run()
    ready = house.condition("Ready")
    assert ready is not None
    assert (ready["status"], ready["reason"]) == ("False", "BankFull")
    assert "delete backups" in ready["message"]
    stalled = house.condition("Stalled")
    assert stalled is not None and stalled["status"] == "False"
    assert (status["bankID"], status["counts"]["backups"]) == ("one", 2)
    refused = bank_not_ready_error("ns/main", bank_id="one", not_ready=("BankFull", "x"), stalled=False, deleting=False)
    assert refused is None, "restores and deletions use it"


def test_figures_that_are_not_there_yet_stay_as_they_were() -> None:
    house = ValidatedBank()
    house.run()
    house.found = replace(FOUND, counts=BackupCount(5, None, BackupId(BACKUP)))
    counts = house.run()["counts"]
    assert (counts["backups"], counts["storedBytes"]) == (5, 3 << 20)
    assert "newestSnapshotTime" not in counts
    house.found = Unavailable("gone", reason="BankUnavailable")
    assert house.run()["counts"] == counts


def test_a_site_name_that_two_have_is_told_once_and_outlives_an_outage() -> None:
    house = ValidatedBank()
    house.run()
    assert house.condition("SiteShared") is None
    two = replace(FOUND, others=OtherWriters((OTHER,), (OTHER,)))
    for looked in (two, replace(two, others=OtherWriters((), (OTHER,)))):
        house.found = looked
        house.run()
        told = house.condition("SiteShared")
        assert told is not None
        assert (told["status"], told["reason"]) == ("True", "SiteNameShared")
        assert OTHER in told["message"]
    house.found = Unavailable("gone", reason="BankUnavailable")
    house.run()
    assert house.condition("SiteShared") == told
    assert house.said.count(("SiteNameShared", True)) == 1
    house.found = FOUND
    house.run()
    assert house.condition("SiteShared") is None


@pytest.mark.parametrize(
    ("answers", "signed"),
    [
        ([{"metadata": {"uid": OTHER}}], [OTHER, OTHER]),
        ([Forbidden("no")], [KEY.uid, KEY.uid]),
        ([Unavailable("away"), {"metadata": {"uid": OTHER}}], [OTHER]),
    ],
)
def test_we_sign_as_our_cluster_or_as_the_backup_bank(answers: list[Any], signed: list[str]) -> None:
    """The API server is asked until it answers: neither the cluster's id nor the right to read it changes under an
    operator."""

    class Api:
        def get(self, path: str) -> Any:
            if "/podtemplates/" in path:
                return None
            assert path == "/api/v1/namespaces/kube-system"
            answer = answers.pop(0)
            if isinstance(answer, Exception):
                raise answer
            return answer

    house = ValidatedBank()
    checks = BankReconciler(house.context(api=Api()))
    for _ in range(2):
        house.run(checks)
    assert (house.signed, answers) == (signed, [])


class ForEver(CatalogSync):
    """A catalogue that always has work, of which only its calls are counted."""

    def __init__(self, sequence: list[str], due: float | None) -> None:
        self._sequence, self._due = sequence, due

    def due_seconds(self, spec: BackupBankSpec, status: BackupBankStatus, generation: int, request="") -> float | None:
        return self._due

    def sync(self, key: Key, raw: Raw, spec: BackupBankSpec, status: BackupBankStatus) -> float | None:
        self._sequence.append("catalogue")
        return self._due


def test_a_look_keeps_what_is_told_of_copies() -> None:
    house = ValidatedBank()
    copied = {"type": "Copied", "status": "True", "reason": "Copied", "message": ""}
    copied["lastTransitionTime"] = "2026-11-22T12:00:00Z"
    told = {"bank": "far", "missing": 0}
    house.status = {"conditions": [copied], "copies": told}
    house.run()
    assert house.status["copies"] == told
    assert copied in house.status["conditions"]


def test_a_full_store_is_maintained() -> None:
    """That is what makes space."""
    house, taken = ValidatedBank(replace(FOUND, full="the store is full")), list[str]()
    house.run()
    house.clock.advance(-299)
    run_beside(house, taken, 0.0)
    assert "maintenance" in taken


@pytest.mark.parametrize(
    ("maintenance_due", "sequence"),
    [
        (0.0, ["catalogue", "maintenance", "catalogue", "maintenance"]),
        (3600.0, ["catalogue"] * 4),
        (None, ["catalogue"] * 4),
    ],
)
def test_a_catalog_that_never_ends_starves_no_maintenance(maintenance_due: float | None, sequence: list[str]) -> None:
    house, taken = ValidatedBank(), list[str]()
    house.run()
    house.clock.advance(-299)
    run_beside(house, taken, maintenance_due)
    assert taken == sequence


def run_beside(house: ValidatedBank, taken: list[str], maintenance_due: float | None) -> None:
    """Four runs of the time between two looks."""

    def maintain(*about: object) -> float:
        taken.append("maintenance")
        return 60.0

    context = house.context()
    context.write_if_worth_it = context.say = lambda *told, **more: None  # type: ignore[method-assign]
    checks = BankReconciler(context)
    checks._catalog = ForEver(taken, 0.0)
    raw = {"metadata": {"generation": 1}, "spec": house.spec(), "status": dict(house.status)}
    with pytest.MonkeyPatch.context() as given:
        given.setattr(work, "maintenance_due_seconds", lambda *about: maintenance_due)
        given.setattr(work, "maintain_bank", maintain)
        for _ in range(4):
            wanted = checks.reconcile(KEY, raw)
            assert wanted is not None and 0 <= wanted <= 1


def test_what_is_known_of_the_keys_is_remembered_and_given_to_the_next_look() -> None:
    house = ValidatedBank(replace(FOUND, keys=KeyStatus(True, (), data_key_id=KEY_ONE, removed_kek_ids=("a" * 16,))))
    house.run()
    house.found = Unavailable("the store is away", reason="BankUnavailable")
    for _ in range(2):
        house.run()
        assert house.known is not None
        assert house.known.newest_data_key_id == KEY_ONE
        assert house.known.removed_key_ids == ["a" * 16]


def test_a_bucket_that_was_rolled_back_is_told_for_a_week() -> None:
    house = ValidatedBank(replace(FOUND, keys=KeyStatus(True, (), lost_data_key_id=KEY_ONE)))
    house.run()
    told = house.condition("RolledBack")
    assert told is not None
    assert KEY_ONE in told["message"]
    ready = house.condition("Ready")
    assert ready is not None and ready["status"] == "True"
    assert ("DataKeyLost", True) in house.said
    # The next backup began a new data key: the look after it finds nothing.
    house.found = FOUND
    house.run()
    house.clock.advance(6 * 24 * 3600)
    house.run()
    assert house.condition("RolledBack") is not None
    house.clock.advance(2 * 24 * 3600)
    house.run()
    assert house.condition("RolledBack") is None
    assert [reason for reason, _ in house.said].count("DataKeyLost") == 1
