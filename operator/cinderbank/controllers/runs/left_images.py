"""Hands the temporary image of a restore to `OrphanCleaner`, if the restore ends while its volume is a clone of it."""

from collections.abc import Callable
from dataclasses import dataclass

from cinderbank.api.view import VolumeRestore
from cinderbank.runs.state import RunReport, RunState
from cinderbank.runs.steps import IMAGE_IN_USE, Records


def is_image_in_use(state: RunState) -> bool:
    return state.last_error is not None and state.last_error.reason == IMAGE_IN_USE


@dataclass
class ImageLeavingRecords:
    """Implements `Records`. The image is recorded before the write after which the restore no longer looks for it."""

    records: Records
    restore: VolumeRestore
    leave_image: Callable[[], None]

    def remember(self, state: RunState, report: RunReport) -> None:
        self._leave_if_final(state, report)
        self.records.remember(state, report)

    def publish(self, state: RunState, report: RunReport) -> None:
        self._leave_if_final(state, report)
        self.records.publish(state, report)

    def add_finalizer(self) -> None:
        self.records.add_finalizer()

    def remove_finalizer(self) -> None:
        status = self.restore.status
        is_given_up = not (status.outcome and status.outcome.final)
        if is_given_up and any(each.kind == "image" for each in status.temporaries):
            self.leave_image()
        self.records.remove_finalizer()

    def event(self, reason: str, message: str, *, warning: bool = False) -> None:
        self.records.event(reason, message, warning=warning)

    def _leave_if_final(self, state: RunState, report: RunReport) -> None:
        if state.is_final and any(each.kind == "image" for each in report.temporaries):
            self.leave_image()
