"""One custom resource in memory, with the status that a reconciliation reads and writes."""

from dataclasses import dataclass, field, replace
from typing import Any

from cinderbank.errors import Conflict, SourceGone
from cinderbank.runs.state import Record, RunReport, RunState
from tests.fakes.faults import Faults


@dataclass
class FakeObject:
    """The object as the API server has it."""

    record: Any
    """A Record; its request and memory are a backup's or a restore's."""
    faults: Faults
    report: RunReport | None = None
    version: int = 0
    gone: bool = False
    events: list[tuple[str, str, bool]] = field(default_factory=list)
    reports: list[RunReport] = field(default_factory=list)

    def open(self) -> FakeRecords:
        return FakeRecords(self, self.version)

    def change(self, record: Record) -> None:
        """Simulate an edit by a user."""
        self.record = record
        self.version += 1

    def delete(self) -> None:
        """kubectl delete: at once without a finalizer."""
        self.change(replace(self.record, identity=replace(self.record.identity, deleting=True)))
        self.gone = not self.record.identity.has_finalizer


@dataclass
class FakeRecords:
    stored: FakeObject
    version: int

    def remember(self, state: RunState, report: RunReport) -> None:
        with self.stored.faults.effect("remember"):
            self._write(state, report)

    def publish(self, state: RunState, report: RunReport) -> None:
        if state == self.stored.record.state and self._kept(report) == self.stored.report:
            return
        with self.stored.faults.effect("publish"):
            self._write(state, report)

    def _write(self, state: RunState, report: RunReport) -> None:
        self._check()
        self.stored.change(replace(self.stored.record, state=state))
        self.stored.report = self._kept(report)
        self.stored.reports.append(self.stored.report)
        self.version = self.stored.version

    def _kept(self, report: RunReport) -> RunReport:
        """The status as displayed. A report without progress keeps the previous progress."""
        last = None if self.stored.report is None else self.stored.report.progress
        return report if report.progress is not None else replace(report, progress=last)

    def _check(self) -> None:
        if self.stored.gone:
            raise SourceGone("the object is gone", reason="ObjectGone")
        if self.version != self.stored.version:
            raise Conflict("the object was changed")

    def add_finalizer(self) -> None:
        with self.stored.faults.effect("add_finalizer"):
            self._check()
            self._finalizer(True)

    def remove_finalizer(self) -> None:
        with self.stored.faults.effect("remove_finalizer"):
            self._finalizer(False)
            self.stored.gone = self.stored.record.identity.deleting

    def _finalizer(self, there: bool) -> None:
        identity = replace(self.stored.record.identity, has_finalizer=there)
        self.stored.change(replace(self.stored.record, identity=identity))
        self.version = self.stored.version

    def event(self, reason: str, message: str, *, warning: bool = False) -> None:
        self.stored.events.append((reason, message, warning))
