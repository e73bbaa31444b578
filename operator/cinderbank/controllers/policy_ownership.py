"""Finds the backups that a policy's rules would delete, but that its namespace does not own."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from functools import cache, partial

from cinderbank.controllers.context import Context
from cinderbank.controllers.ownership import Ownership
from cinderbank.errors import CinderbankError
from cinderbank.policy.retention import Verdict, Why
from cinderbank.policy.selection import Child, ChildState

MOST_MANIFESTS = 200
"""Maximum number of manifests that one reconciliation reads ahead."""


class Refusals:
    """For one reconciliation. `adopts` is true if the policy takes over the backups of an owner that is gone."""

    def __init__(self, context: Context, namespace: str, *, adopts: bool) -> None:
        self._ownership = cache(partial(Ownership, context, namespace))
        self._adopts = adopts
        self.found: dict[str, str] = {}
        """By the name of the VolumeBackup: why it stays."""

    def allows(self, child: Child) -> bool:
        """Raises CinderbankError. A failed backup has no data in the bank, so nothing is read for it."""
        if child.state is not ChildState.GOOD or child.stored is None:
            return True
        if why := self._ownership(child.bank).refusal(*child.stored, is_adopted=self._adopts):
            self.found[child.name] = why
        return not why

    def read_ahead(self, verdicts: Iterable[Verdict]) -> None:
        """Asks about those that are to be deleted, so that the backups of others do not use up the limit of a run. An
        error ends it: `allows` reports that before anything is deleted."""
        manifests_left = MOST_MANIFESTS
        with suppress(CinderbankError):
            for child in (each.child for each in verdicts if not each.kept or Why.DELETES_LIMITED in each.why):
                is_known = child.stored is None or self._ownership(child.bank).knows(*child.stored)
                if is_known or manifests_left:
                    manifests_left -= not is_known
                    self.allows(child)
