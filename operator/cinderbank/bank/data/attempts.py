"""Gives each process that writes a backup its own attempt number (rule W3 in docs/adr/bank-format.md).

The counter in a backup's status cannot guarantee that: Kubernetes may start the Pod of a Job twice, and a restore or a
clone of etcd sets the counter back. Two processes with one number would overwrite each other's chunks and index.
"""

from cinderbank.bank import layout
from cinderbank.bank.format.records import to_json
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.errors import Conflict, SourceGone

RESERVATION_NAME = "cinderbank-attempt"


def reserve_attempt(store: ObjectStore, backup: CommitKey, lowest: int) -> int:
    """Reserve and return the first attempt number from `lowest` on that no other process has used.

    Raises Conflict if another process has written the manifest, which can then be committed, and SourceGone
    (SessionBroken) if the session has ended or has no free number.
    """
    number = _take_free_number(store, backup.session, lowest)
    try:
        _require_unfinished(store, backup)
    except Conflict, SourceGone:
        # Nothing was written under this number, and the journal's clean-up may be over already.
        store.delete_many([layout.attempt_reservation(*backup.session, number)])
        raise
    return number


def _take_free_number(store: ObjectStore, session: SessionRef, lowest: int) -> int:
    body = to_json({}, RESERVATION_NAME)
    for number in range(lowest, layout.MAX_ATTEMPT + 1):
        key = layout.attempt_reservation(*session, number)
        # A store that ignores If-None-Match would accept the PUT.
        if store.head(key) is not None:
            continue
        # A refusal may be due to our own first request, whose response was lost. That only skips a number.
        if store.put(key, body, if_absent=True):
            return number
    raise SourceGone(
        f"session {session.backup_id} has no free attempt number; make a new backup", reason="SessionBroken"
    )


def _require_unfinished(store: ObjectStore, backup: CommitKey) -> None:
    """A process that has written the manifest deletes all reservations, so that used numbers look free."""
    if store.head(layout.manifest(*backup)) is not None:
        raise Conflict(f"another process has just stored backup {backup.backup_id}")
    # A deleted backup has no manifest either, but newer ones may reuse its chunks. It loses its intent first.
    state.require_running(store, backup)
