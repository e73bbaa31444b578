"""Finds the backups that a policy's rules would delete, but that its namespace does not own."""

from collections.abc import Iterable
from functools import cache, partial

from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.ownership import Ownership
from cinderbank.errors import CinderbankError
from cinderbank.policy.retention import RetentionVerdict
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState

MAX_PREFETCHED_MANIFESTS = 200
"""The limit for one reconciliation."""
MAX_MANIFEST_ERRORS = 5
"""After this many errors the store counts as down."""


class DeletionGuard:
    """Checks ownership in one reconciliation. With `adopts`, the policy takes over from an owner that is gone."""

    def __init__(self, context: Context, namespace: str, *, adopts: bool) -> None:
        self._ownership = cache(partial(Ownership, context, namespace))
        self._adopts = adopts
        self.reasons: dict[str, str] = {}
        """Why each backup must not be deleted, by the name of its VolumeBackup."""
        self.errors: dict[str, CinderbankError] = {}

    def allows(self, child: PolicyBackup) -> bool:
        """Return True if the backup may be deleted; False in doubt. A failed backup has no data to protect."""
        if child.state is not PolicyBackupState.GOOD or child.stored is None:
            return True
        if child.name in self.errors or len(self.errors) >= MAX_MANIFEST_ERRORS:
            return False
        try:
            object_at = None if child.is_adopted else child.created_at
            reason = self._ownership(child.bank).refusal(*child.stored, is_adopted=self._adopts, object_at=object_at)
        except CinderbankError as error:
            self.errors[child.name] = error
            return False
        if reason:
            self.reasons[child.name] = reason
        return not reason

    def read_ahead(self, verdicts: Iterable[RetentionVerdict]) -> None:
        """Check the candidates for deletion in advance, so that backups of other owners do not use up a run's limit."""
        manifests_left = MAX_PREFETCHED_MANIFESTS
        for child in (each.child for each in verdicts if each.is_due_for_deletion):
            is_cached = child.stored is None or self._ownership(child.bank).has_cached_origin(*child.stored)
            if is_cached:
                self.allows(child)
            elif manifests_left:
                manifests_left -= 1
                self.allows(child)
