"""Gives each process that writes a backup its own attempt number (rule W3 in docs/adr/bank-format.md).

The counter in a backup's status cannot guarantee that: Kubernetes may start the Pod of a Job twice, and a restore or a
clone of etcd sets the counter back. Two processes with one number would overwrite each other's chunks and index.
"""

from cinderbank.bank import layout
from cinderbank.bank.format.records import to_json
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.errors import SourceGone

RESERVATION_NAME = "cinderbank-attempt"


def reserve_attempt(store: ObjectStore, session: SessionRef, lowest: int) -> int:
    """Reserve and return the first free attempt number from `lowest` on. Raises SourceGone (SessionBroken) if none is.

    Reservations are deleted with the journal once the manifest exists. So the caller must look for the manifest
    afterwards, and write nothing if it finds one.
    """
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
