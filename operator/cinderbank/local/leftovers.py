"""Deletes the temporary resources of commands whose records are lost, as in a container that was killed.

A command tags its snapshots, volumes and root images with `owner_tag`. A later one deletes those with its own tag, once the
bank proves that their backup needs them no more (docs/adr/0079-leftovers-of-lost-commands.md). Resources without the tag are never touched.
"""

import hashlib
import time
from collections import defaultdict
from collections.abc import Callable, Container
from dataclasses import dataclass, field
from datetime import UTC, datetime

from cinderbank.backup.rules import DELETABLE_SNAPSHOT
from cinderbank.backup.snapshot import is_busy
from cinderbank.bank.bank import StoredBank
from cinderbank.errors import CinderbankError
from cinderbank.facts import BackupId, ImageFacts, SnapshotFacts, VolumeFacts
from cinderbank.ports.cloud import Cinder, Glance
from cinderbank.runs import intents
from cinderbank.runs.rules import DELETABLE_VOLUME, existing_images

MAX_WAIT_SECONDS = 60.0
"""How long new backups wait for the quota of the leftovers. The next command deletes the rest."""
POLL_SECONDS = 2.0
_ANY_TIME = datetime(2020, 1, 1, tzinfo=UTC)


@dataclass
class _Leftovers:
    """The tagged resources of one backup."""

    snapshots: list[SnapshotFacts] = field(default_factory=list)
    volumes: list[VolumeFacts] = field(default_factory=list)
    root_images: list[ImageFacts] = field(default_factory=list)

    @property
    def created_at(self) -> datetime | None:
        """When the newest was created, by the cloud's clock. None if the cloud does not tell that of each."""
        times = [each.created_at for each in self.snapshots]
        times += [each.created_at for each in self.volumes]
        times += [each.created_at for each in self.root_images]
        known = [each for each in times if each is not None]
        return max(known) if len(known) == len(times) else None


def owner_tag(bank: StoredBank) -> str:
    """Return the value of `OWNER_TAG`. It includes the bank's location, because a copy of a bank has the same ID, but
    does not get the heartbeats of the original's backups."""
    location = hashlib.sha256(bank.store.where().encode(errors="backslashreplace")).hexdigest()[:16]
    return f"{bank.site}/{bank.open().bank_id}/{location}"


def delete_leftovers(
    cinder: Cinder, glance: Glance, bank: StoredBank, recorded_ids: Container[str | None], say: Callable[[str], None]
) -> None:
    """Delete what this site's lost backups into this bank have left. Those in `recorded_ids` still have their records,
    and clean up for themselves. Errors are only reported, because they must not cost a backup."""
    try:
        owner = owner_tag(bank)
        found = _list_tagged(cinder, glance, owner)
        lost_ids = set()
        for backup_id in sorted(found):
            if backup_id not in recorded_ids and _is_over(bank, backup_id, found[backup_id], say):
                say(f"Deleting the temporary resources that backup {backup_id} has left behind.")
                lost_ids.add(backup_id)
        deadline = time.monotonic() + MAX_WAIT_SECONDS
        while True:
            lost_ids = {each for each in lost_ids if _try_next_deletions(cinder, glance, each, found[each], say)}
            if not lost_ids or time.monotonic() > deadline:
                return
            time.sleep(POLL_SECONDS)
            found = _list_tagged(cinder, glance, owner)
            lost_ids &= found.keys()
    except CinderbankError as error:
        say(f"Warning: the cloud could not be searched for the leftovers of earlier commands: {error.message}.")


def _list_tagged(cinder: Cinder, glance: Glance, owner: str) -> dict[BackupId, _Leftovers]:
    """Return the resources that have the tag, and also the name that we gave them. A user's copy may inherit the tag,
    and a user who renames one wants to keep it."""
    found: dict[BackupId, _Leftovers] = defaultdict(_Leftovers)
    for snapshot in cinder.snapshots_tagged(intents.OWNER_TAG, owner):
        if backup_id := intents.backup_id_in(snapshot.name, intents.snapshot_name):
            found[backup_id].snapshots.append(snapshot)
    for volume in cinder.volumes_tagged(intents.OWNER_TAG, owner):
        if backup_id := intents.backup_id_in(volume.name, intents.volume_name):
            found[backup_id].volumes.append(volume)
    for image in existing_images(glance.images_since(_ANY_TIME)):
        backup_id = intents.backup_id_in(image.name, intents.root_image_name)
        if backup_id and image.properties.get(intents.OWNER_PROPERTY) == owner:
            found[backup_id].root_images.append(image)
    return dict(found)


def _is_over(bank: StoredBank, backup_id: BackupId, leftovers: _Leftovers, say: Callable[[str], None]) -> bool:
    try:
        return bank.is_session_over(backup_id, leftovers.created_at)
    except CinderbankError as error:
        say(f"Warning: the temporary resources of backup {backup_id} are kept: {error.message}.")
        return False


def _try_next_deletions(
    cinder: Cinder, glance: Glance, backup_id: BackupId, leftovers: _Leftovers, say: Callable[[str], None]
) -> bool:
    """Delete what nothing else of this backup depends on. Return True if it is worth looking again."""
    try:
        # The uploaded image cannot have a tag, so it goes first, while the tagged resources still lead to it.
        for image in existing_images(glance.images_named(intents.image_name(backup_id))):
            glance.delete_image(image.id)
        if leftovers.volumes:  # they may be clones of the snapshot or of the root image
            return _delete_volumes(cinder, leftovers.volumes, say)
        for image in leftovers.root_images:
            glance.delete_image(image.id)
        return _delete_snapshots(cinder, leftovers.snapshots, say)
    except CinderbankError as error:
        say(f"Warning: a later backup deletes the rest of what backup {backup_id} has left: {error.message}.")
        return False


def _delete_volumes(cinder: Cinder, volumes: list[VolumeFacts], say: Callable[[str], None]) -> bool:
    for volume in volumes:
        if volume.status in DELETABLE_VOLUME:
            cinder.delete_volume(volume.id)
        elif volume.status != "deleting":  # somebody has attached it, or Cinder is stuck
            say(f"Warning: the temporary volume {volume.id} is kept while it is {volume.status}.")
            return False
    return True


def _delete_snapshots(cinder: Cinder, snapshots: list[SnapshotFacts], say: Callable[[str], None]) -> bool:
    for snapshot in snapshots:
        source = cinder.find_volume(snapshot.volume_id)
        if source is not None and is_busy(source):  # NFS would leave the snapshot in error_deleting
            say(f"Warning: the temporary snapshot {snapshot.id} is kept while its volume is {source.status}.")
            return False
        if snapshot.status in DELETABLE_SNAPSHOT:
            cinder.delete_snapshot(snapshot.id)
        elif snapshot.status != "deleting":
            say(f"Warning: the temporary snapshot {snapshot.id} is kept while it is {snapshot.status}.")
            return False
    return bool(snapshots)
