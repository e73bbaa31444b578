"""Finds the backups that a policy's rules would delete, but that its namespace does not own."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache, partial

from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.ownership import Ownership
from cinderbank.errors import CinderbankError
from cinderbank.policy.retention import Verdict, Why
from cinderbank.policy.volume_selection import Child, ChildState

MOST_MANIFESTS = 200
"""Maximum number of manifests that one reconciliation reads ahead."""
MOST_ERRORS = 5
"""So many manifests may fail before the store counts as down."""


class Refusals:
    """For one reconciliation. `adopts` is true if the policy takes over the backups of an owner that is gone."""

    def __init__(self, context: Context, namespace: str, *, adopts: bool) -> None:
        self._ownership = cache(partial(Ownership, context, namespace))
        self._adopts = adopts
        self.found: dict[str, str] = {}
        """By the name of the VolumeBackup: why it stays."""
        self.errors: dict[str, CinderbankError] = {}

    def allows(self, child: Child) -> bool:
        """False also if that cannot be found out now. A failed backup has no data in the bank, so nothing is read for it."""
        if child.state is not ChildState.GOOD or child.stored is None:
            return True
        if child.name in self.errors or len(self.errors) >= MOST_ERRORS:
            return False
        try:
            object_at = None if child.is_adopted else child.created_at
            why = self._ownership(child.bank).refusal(*child.stored, is_adopted=self._adopts, object_at=object_at)
        except CinderbankError as error:
            self.errors[child.name] = error
            return False
        if why:
            self.found[child.name] = why
        return not why

    def read_ahead(self, verdicts: Iterable[Verdict]) -> None:
        """Asks about those that are to be deleted, so that the backups of others do not use up the limit of a run."""
        manifests_left = MOST_MANIFESTS
        for child in (each.child for each in verdicts if not each.kept or Why.DELETES_LIMITED in each.why):
            is_known = child.stored is None or self._ownership(child.bank).knows(*child.stored)
            if is_known or manifests_left:
                manifests_left -= not is_known
                self.allows(child)
