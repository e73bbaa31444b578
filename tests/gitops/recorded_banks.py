"""Records BackupBanks in every situation."""

from collections.abc import Iterator
from typing import Any

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.bank_conditions import BankValidation
from cinderbank.api.bank_status import EncryptionStatus
from cinderbank.bank.verify.store_check import OtherWriters
from cinderbank.controllers.bank.reconciler import BankReconciler
from cinderbank.errors import AuthRefused, Forbidden, InvalidSpec, Unavailable
from cinderbank.facts import StoreCapabilities
from cinderbank.kube.objects import BACKUP_BANK, Key, Raw
from tests.fakes.clock import FakeClock
from tests.fakes.context import FakeContext
from tests.gitops.kstatus import CURRENT, FAILED, IN_PROGRESS, TERMINATING
from tests.gitops.recorded import Recorded, an_object, unseen

KEY = Key(BACKUP_BANK, "shop", "db", "uid-1")
SPEC = {
    "site": "site-a",
    "maintenance": {"suspend": True},
    "catalog": {"suspend": True},
    "s3": {"endpoint": "https://s3.example.org", "bucket": "backups", "credentialsSecretRef": {"name": "bank"}},
}
GOOD = BankValidation(bank_id="one")
ANOTHER = BankValidation(bank_id="two")
LIAR = StoreCapabilities(True, False, True, True)

LOOKS: list[tuple[str, BankValidation | Exception, str]] = [
    ("good", GOOD, CURRENT),
    ("away", Unavailable("x", reason="BankUnavailable"), IN_PROGRESS),
    ("keys are refused", AuthRefused("x", reason="BankCredentialsRefused"), FAILED),
    ("a bug of ours", ZeroDivisionError("oops"), IN_PROGRESS),
    ("rights are missing", Forbidden("x", reason="BankAccessDenied"), FAILED),
    ("no Secret", InvalidSpec("x", reason="SecretNotFound"), FAILED),
    ("shared by mistake", BankValidation("one", others=OtherWriters(("somebody",))), CURRENT),
    ("another bank", ANOTHER, FAILED),
    ("a store that lies", BankValidation("one", capabilities=LIAR, problems=("not listed",)), FAILED),
]


class RecordedBank:
    """One BackupBank, looked at as often as a test likes."""

    def __init__(self) -> None:
        self.clock = FakeClock()
        self.raw: Raw = an_object(BACKUP_BANK, {}, spec=SPEC)
        self.answer: BankValidation | Exception = GOOD

    def validate(
        self,
        namespace: str,
        spec: BackupBankSpec,
        bank_id: str | None,
        writer: str,
        known: EncryptionStatus | None,
        proven: StoreCapabilities | None,
    ) -> BankValidation:
        if isinstance(self.answer, Exception):
            raise self.answer
        return self.answer

    def run(self, answer: BankValidation | Exception) -> dict[str, Any]:
        """The object after a look that finds this."""
        self.answer = answer
        self.clock.advance(3600)
        context = FakeContext(clock=self.clock, banks=self, write_if_worth_it=self._write)
        checks = BankReconciler(context)
        checks.reconcile(KEY, self.raw)
        return {**self.raw}

    def _write(self, raw: Raw, status: dict[str, Any]) -> None:
        self.raw = {**self.raw, "status": status}


def record_banks() -> Iterator[Recorded]:
    yield unseen(BACKUP_BANK)
    for situation, answer, expected in LOOKS:
        if answer is not ANOTHER:
            yield Recorded(f"{situation}, at the first look", RecordedBank().run(answer), expected)
        bank = RecordedBank()
        bank.run(GOOD)
        found = bank.run(answer)
        yield Recorded(f"{situation}, after a good look", found, expected)
        edited = {**found, "metadata": {**found["metadata"], "generation": 2}}
        yield Recorded(f"{situation}, and edited since", edited, IN_PROGRESS)
        yield Recorded(f"{situation}, good again", bank.run(GOOD), CURRENT)
        deleted = {**found, "metadata": {**found["metadata"], "deletionTimestamp": "2026"}}
        yield Recorded(f"{situation}, being deleted", deleted, TERMINATING)
