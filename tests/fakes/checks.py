"""A fake of the job that checks a bank. The test decides how it ends."""

from types import SimpleNamespace
from typing import Any

from cinderbank.errors import CinderbankError
from cinderbank.facts import JobAbsent, JobRunning
from cinderbank.kube.objects import Key, Raw
from cinderbank.ports.jobs import CheckFacts, CheckRequest
from tests.fakes.context import FakeContext


class FakeChecks:
    """`ports.Checks` of one object."""

    def __init__(self) -> None:
        self.facts: CheckFacts = JobAbsent()
        self.started: list[CheckRequest] = []
        self.refusal: CinderbankError | None = None

    def observe(self) -> CheckFacts:
        return self.facts

    def start(self, request: CheckRequest) -> None:
        if self.refusal is not None:
            raise self.refusal
        self.started.append(request)
        self.facts = JobRunning(None)

    def forget(self) -> None:
        self.facts = JobAbsent()


class FakeCheckContext(FakeContext):
    """A bank that may be missing, and the check of one object."""

    def __init__(self, **given: Any) -> None:
        super().__init__(**given)
        self.door = FakeChecks()
        self.missing: CinderbankError | None = None
        self.statuses: list[dict[str, Any]] = []
        self.forgotten: list[Key] = []
        self.checks = SimpleNamespace(  # type: ignore[assignment]
            of=lambda key, access: self.door, forget=self.forgotten.append
        )

    def open_bank(self, namespace: str, name: str) -> Any:
        if self.missing is not None:
            raise self.missing
        return SimpleNamespace(bank=None)

    def write_if_worth_it(self, raw: Raw, status: dict[str, Any]) -> None:
        self.statuses.append(status)
        super().write_if_worth_it(raw, status)
