"""Lets a run finish its work in the cloud while its BackupBank cannot be opened."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import NoReturn

from cinderbank.backup.freeze_hooks import holds_freeze
from cinderbank.errors import CinderbankError
from cinderbank.restore.handover import is_data_transferred
from cinderbank.restore.steps import RestoreState
from cinderbank.runs.state import RunState


@dataclass(frozen=True, slots=True)
class UnavailableBank:
    """Stands in for a `ports.Bank` that cannot be opened: every method raises `error`."""

    error: CinderbankError

    def __getattr__(self, name: str) -> Callable[..., NoReturn]:
        def refuse(*args: object, **kwargs: object) -> NoReturn:
            raise self.error

        return refuse


def works_without_bank(state: RunState, *, is_ending: bool) -> bool:
    """Return True for a run that is ending or has an application to thaw, or a restore that has read all its data."""
    if is_ending or holds_freeze(state):
        return True
    return isinstance(state, RestoreState) and (is_data_transferred(state) or bool(state.is_empty))
