"""The ids under which another bank holds the copies of a backup."""

from collections.abc import Iterator
from hashlib import sha256

from cinderbank.bank.layout import CROCKFORD
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.facts import BackupId

MAX_COPY_IDS = 8


def copy_ids(backup_id: BackupId) -> Iterator[BackupId]:
    """Yield the IDs that a copy can have, in the order of their use. A bank never accepts an ID twice, so after a
    deleted or voided copy the next is used. All start with the backup's time, and are the same for every operator."""
    yield backup_id
    for number in range(1, MAX_COPY_IDS):
        digest = sha256(f"{backup_id}/{number}".encode()).digest()
        yield BackupId(backup_id[:10] + "".join(CROCKFORD[byte & 31] for byte in digest[:16]))


def newest_copy(store: ObjectStore, site: str, backup_id: BackupId) -> BackupId:
    """Return the ID of the last copy made, as earlier ones were lost or damaged; `backup_id` if there is none."""
    return next((each for each in reversed([*copy_ids(backup_id)]) if state.find_backup(store, site, each)), backup_id)
