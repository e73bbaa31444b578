"""Intents: the record of what was begun, and the tags and names by which it is found again.

An intent is written into the object's status before an effect. If the answer to a create was lost, the resource may
still appear. Within SETTLE_SECONDS of the intent "not found" therefore means wait; after that, the create did not
take effect. The clean-up waits for the same time, so that it also deletes a resource that appears late.

An overloaded service may carry out a request much later still. So each unanswered create has an intent of its own
(`LOST`), which outlives the run: its result is looked for and deleted until LATE_SECONDS have passed.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any

from cinderbank.facts import BackupId, VolumeFacts
from cinderbank.runs.state import Intent, M, Memory

SETTLE_SECONDS = 30.0
"""Longer than the lag of a read replica, counted from the moment when a request was given up."""

LATE_SECONDS = 3600.0
"""How long an unanswered request may still take effect: it can wait in queues of proxies and of an overloaded service."""

LOST = "lost-"
"""Prefix of an intent that counts in `tries` the unanswered requests of a step; `at` is the time of the last one."""

SNAPSHOT = "snapshot"
VOLUME = "volume"
IMAGE = "image"
SESSION = "session"
SEAL = "seal"
TRANSFER = "transfer"
PIN = "pin"
BUSY = "busy"
"""Not an effect: when the source volume became busy."""

TRANSFER_ERRORS = "transfer-errors"
"""Not an effect: `tries` counts the failed transfers, up to `retry_limit`."""

TRANSFER_OUTAGES = "transfer-outages"
"""Not an effect: `tries` counts the transfers in a row that an outage ended. It only lengthens the back-off."""

DISCARD = "discard"
FREE = "free"
UNPIN = "unpin"
BOOTABLE = "bootable"
SECRET = "secret"  # noqa: S105  the name of a step
PERSISTENT_VOLUME = "persistent-volume"
CLAIM = "claim"
IMAGE_METADATA = "image-metadata"
SET_IMAGE_METADATA = "set-image-metadata"
SET_METADATA = "set-metadata"
DRILL_IMAGE = "drill-image"
MADE_IN_CLOUD = (SNAPSHOT, VOLUME, IMAGE, DRILL_IMAGE)
COMPARE = "compare"
REPORT = "report"
DEVICE = "device"
MOVE = "volume-transfer"
WRITTEN = "written"
"""Not an effect: `resource_id` is the volume that a Job has written completely; `seen` once it is not attached."""
_OUTSIDE_CLOUD = (BUSY, SESSION, DISCARD, PIN, UNPIN)


def find(memory: Memory, step: str) -> Intent | None:
    return next((intent for intent in memory.intents if intent.step == step), None)


def put(memory: M, intent: Intent) -> M:
    """Memory with this intent in place of the one for the same step. The order is kept, so that an unchanged status
    stays equal."""
    old = find(memory, intent.step)
    if old is None:
        return replace(memory, intents=(*memory.intents, intent))
    return replace(memory, intents=tuple(intent if i is old else i for i in memory.intents))


def drop(memory: M, step: str) -> M:
    return replace(memory, intents=tuple(i for i in memory.intents if i.step != step))


def begun(memory: M, step: str, now: datetime, *, creates: bool) -> M:
    """Memory after `step` began.

    A repeated create counts as a further try only if an earlier one is known to have created something. A request that
    never arrived cost nothing and says nothing about the cloud.
    """
    old = find(memory, step)
    tries = 1
    if old is not None:
        made_something = old.seen or bool(old.resource_id) or not creates
        tries = old.tries + (1 if made_something else 0)
    if creates and step in MADE_IN_CLOUD:
        memory = _with_lost(memory, step, 1, now)
    return put(memory, Intent(step=step, at=now, tries=tries))


def track_since(memory: M, step: str, now: datetime, *, holds: bool) -> M:
    """Memory in which the intent `step` says since when a condition holds. It is removed when the condition ends."""
    if not holds:
        return drop(memory, step)
    return memory if find(memory, step) else begun(memory, step, now, creates=False)


def ended(memory: M, step: str, now: datetime, *, is_known: bool) -> M:
    """Memory after the request of `step` returned or failed. `is_known` is true if its result is known."""
    return _with_lost(memory, step, -1) if is_known else _changed(memory, step, at=now)


def _with_lost(memory: M, step: str, more: int, now: datetime | None = None) -> M:
    old = find(memory, LOST + step)
    count = more if old is None else old.tries + more
    if count <= 0:
        return drop(memory, LOST + step)
    at = now or (None if old is None else old.at)
    return memory if at is None else put(memory, Intent(LOST + step, at, count))


def has_lost(memory: Memory) -> bool:
    """True if the memory has an unanswered create, however old."""
    return any(each.step.startswith(LOST) for each in memory.intents)


def lost(memory: Memory, now: datetime) -> tuple[Intent, ...]:
    """Unanswered requests that may still take effect."""
    return tuple(
        each for each in memory.intents if each.step.startswith(LOST) and age_seconds(each, now) < LATE_SECONDS
    )


def _changed(memory: M, step: str, **changes: Any) -> M:
    intent = find(memory, step)
    return memory if intent is None else put(memory, replace(intent, **changes))


def answered(memory: M, step: str, resource_id: str) -> M:
    """Memory with the id that the cloud returned. It is saved before anything waits for the resource."""
    return _changed(memory, step, resource_id=resource_id)


def done(memory: M, step: str) -> M:
    """Memory after the effect of `step` was confirmed."""
    return _changed(memory, step, seen=True)


def is_for(memory: Memory, step: str, resource_id: str | None) -> bool:
    """True if the latest intent of `step` names this resource."""
    intent = find(memory, step)
    return intent is not None and intent.resource_id == resource_id


def is_done(memory: Memory, step: str) -> bool:
    intent = find(memory, step)
    return intent is not None and intent.seen


def listed(memory: M, step: str, ids: Iterable[str]) -> M:
    """Memory after a listing that returned the resources `ids` of `step`, oldest first."""
    found = list(ids)
    intent = find(memory, step)
    if intent is None or not found:
        return memory
    if intent.resource_id and intent.resource_id not in found:
        return memory  # an older one; the one whose id was returned has not appeared yet
    if not intent.resource_id:
        memory = _with_lost(memory, step, -1)
    return put(memory, replace(intent, resource_id=intent.resource_id or found[-1], seen=True))


def unsettled_seconds(memory: Memory, step: str, now: datetime) -> float:
    """How much longer the effect of `step` may still appear. 0 if it was seen, or never begun."""
    intent = find(memory, step)
    if intent is None or intent.seen:
        return 0.0
    return max(0.0, SETTLE_SECONDS - age_seconds(intent, now))


def age_seconds(intent: Intent, now: datetime) -> float:
    """Seconds since the intent. Never negative: a clock that was set back must not cause an endless wait."""
    return max(0.0, (now - intent.at).total_seconds())


def without_future(memory: M, now: datetime) -> M:
    """Memory without times in the future, which were written while the clock was wrong. An intent from the future counts
    as begun now, and its back-off as over."""
    error, begun_at = memory.last_error, memory.started_at
    if error is not None and error.at > now:
        memory = replace(memory, next_try_at=None)
    if begun_at is not None and begun_at > now:
        memory = replace(memory, started_at=now)
    if all(intent.at <= now for intent in memory.intents):
        return memory
    return replace(memory, intents=tuple(replace(each, at=min(each.at, now)) for each in memory.intents))


def tries(memory: Memory, step: str) -> int:
    intent = find(memory, step)
    return 0 if intent is None else intent.tries


def made_something(memory: Memory, step: str) -> bool:
    """True if the latest try of this step is known to have created something, whether or not it still exists."""
    intent = find(memory, step)
    return intent is not None and (intent.seen or bool(intent.resource_id))


def has_created(memory: Memory) -> bool:
    """True if the run has, or may have, created something in the cloud."""
    return has_lost(memory) or any(made_something(memory, step) for step in MADE_IN_CLOUD)


def has_nothing_in_cloud(memory: Memory) -> bool:
    """True if the memory proves that the run has created nothing in the cloud or in the cluster: it has only waited,
    announced itself in the bank, or had its first create refused."""
    return not has_created(memory) and all(
        each.step in _OUTSIDE_CLOUD
        or each.step.startswith("quota-")
        or (each.step in MADE_IN_CLOUD and each.tries == 1)
        for each in memory.intents
    )


def tries_reset(memory: M, step: str) -> M:
    """Memory with the tries of `step` reset to 0, and otherwise unchanged."""
    return _changed(memory, step, tries=0)


def delete_begun(memory: M, step: str, resource_id: str, now: datetime) -> M:
    """Memory after the delete of this resource began. Repeated deletes of the same resource are counted."""
    repeats = tries(memory, step) if is_for(memory, step, resource_id) else 0
    return put(memory, Intent(step=step, at=now, tries=repeats + 1, resource_id=resource_id))


# Names and tags of the resources that are created in a cloud. They depend only on the backup's id or the
# restore's uid.
#
# They find a resource after a lost answer or a restart, so they MUST never change while an object is in
# progress. A tag is a metadata entry. An image made by upload-to-image cannot have one, so its name serves
# as the tag.

BACKUP_TAG = "cinderbank.io/backup-id"
"""On the snapshot and the temporary volume of a backup."""

TEMPORARY = {"cinderbank.io/temporary": "true"}
"""On the same resources, so that one request lists those of all backups."""

CREATOR_TAG = "cinderbank.io/backup-uid"
"""On a snapshot that may be read from Ceph. The value is the uid of its VolumeBackup, which no status can change."""

RESTORE_TAG = "cinderbank.io/restore-uid"
"""On the volume that a restore creates, and as a label on its PersistentVolume and claim. It stays there and shows where
    they came from."""

DRILL_TAG = "cinderbank.io/drill"
"""On the scratch volume of a restore drill, in addition to RESTORE_TAG. It marks a volume that is deleted automatically.
    The value is the backup's id."""

UNFINISHED = "cinderbank.io/unfinished"
"""On the volume of a restore that is written as a device, until it is complete."""

STANDBY_TAG = "cinderbank.io/standby"
"""On the volumes and snapshots of a VolumeStandby: its NAMESPACE/NAME. Its other tags begin with this one."""

TAG_PREFIX = "cinderbank.io/"


def is_temporary(volume: VolumeFacts) -> bool:
    """True for the temporary volume of a backup, the scratch volume of a drill, an unfinished restore and a standby."""
    has = volume.metadata
    return BACKUP_TAG in has or UNFINISHED in has or STANDBY_TAG in has or (DRILL_TAG in has and RESTORE_TAG in has)


def snapshot_name(backup_id: BackupId) -> str:
    return f"cinderbank-{backup_id}-snapshot"


def volume_name(backup_id: BackupId) -> str:
    return f"cinderbank-{backup_id}-volume"


def image_name(backup_id: BackupId) -> str:
    return f"cinderbank-{backup_id}-image"


def restore_image_name(uid: str) -> str:
    return f"cinderbank-restore-{uid}"


def drill_volume_name(uid: str) -> str:
    """Name of a drill's scratch volume. A drill deletes only volumes with this name and both tags."""
    return f"cinderbank-drill-{uid}-volume"


def drill_image_name(uid: str) -> str:
    """Name of the image through which the scratch volume is read back."""
    return f"cinderbank-drill-{uid}-image"


def persistent_volume_name(uid: str) -> str:
    """Name of the PersistentVolume that a restore creates."""
    return f"restored-{uid}"


def only_tags(metadata: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in metadata.items() if key.startswith(TAG_PREFIX)}


def without_tags(metadata: Mapping[str, str]) -> dict[str, str]:
    """Metadata without cinderbank's own keys, so that a new volume does not inherit the tags of its source."""
    return {key: value for key, value in metadata.items() if not key.startswith(TAG_PREFIX)}
