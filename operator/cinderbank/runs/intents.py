"""Intents: the record of what was begun, and the tags and names by which it is found again.

An intent is written into the object's status before an effect. If the response to a create was lost, the resource may
still appear. Within SETTLE_SECONDS of the intent "not found" therefore means wait; after that, the create did not
take effect. The clean-up waits for the same time, so that it also deletes a resource that appears late.

An overloaded service may carry out a request much later still. So each unanswered create has an intent of its own
(`LOST`), which outlives the run: its result is looked for and deleted until LATE_SECONDS have passed.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any

from cinderbank.facts import BackupId, VolumeFacts
from cinderbank.lineage import CSI_PVC_NAME
from cinderbank.runs.pvc.temporary import is_files_pvc_name
from cinderbank.runs.state import RunState, StepIntent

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
COMMIT = "seal"
TRANSFER = "transfer"
PIN = "pin"
BUSY = "busy"
"""Not an effect: when the source volume became busy."""

TRANSFER_ERRORS = "transfer-errors"
"""Not an effect: `tries` counts the failed transfers, up to `retry_limit`."""

TRANSFER_OUTAGES = "transfer-outages"
"""Not an effect: `tries` counts the transfers in a row that an outage ended. It only lengthens the back-off."""

DISCARD = "discard"
DELETE_BACKUP = "free"
UNPIN = "unpin"
BOOTABLE = "bootable"
SECRET = "secret"  # noqa: S105  the name of a step
PERSISTENT_VOLUME = "persistent-volume"
PVC = "claim"
IMAGE_METADATA = "image-metadata"
SET_IMAGE_METADATA = "set-image-metadata"
SET_METADATA = "set-metadata"
MARK_UNWRITTEN = "mark-unwritten"
AVAILABLE = "available"
"""Since when the new volume has been available without its proof; see restore/unwritten.py."""
DRILL_IMAGE = "drill-image"
DELTA_SNAPSHOT = "delta-snapshot"
"""The snapshot that a delta restore starts from. This intent outlives the run, until the snapshot is gone."""
MADE_IN_CLOUD = (SNAPSHOT, VOLUME, IMAGE, DRILL_IMAGE, DELTA_SNAPSHOT)
COMPARE = "compare"
REPORT = "report"
DEVICE = "device"
MOVE = "volume-transfer"
WRITTEN = "written"
"""Not an effect: `resource_id` is the volume that a Job has written completely; `seen` once it is not attached."""
MEMBER_BACK_OFF = "member-back-off"
"""Not an effect: since when the leader of a set has seen a member in back-off."""
EXTENSION = "extension"
"""The extension of a backup's temporary volume; `seen` once it is larger. See backup/image_proof.py."""
SHORT_PROOF = "short-proof"
"""Not an effect: the backup tries to prove its VDI image with a single upload."""
MEASURED = "measured"
"""Not an effect: a VDI image of the snapshot's data had exactly the size of the volume. `resource_id` is that image."""
RAW_REFUSED = "raw-refused"
"""Not an effect: the backup has changed from a raw image to VDI."""
_OUTSIDE_CLOUD = (BUSY, MEMBER_BACK_OFF, SESSION, DISCARD, PIN, UNPIN, SHORT_PROOF)


def find(state: RunState, step: str) -> StepIntent | None:
    return next((intent for intent in state.intents if intent.step == step), None)


def may_hold_pin(state: RunState) -> bool:
    """Return True if a restore has begun to pin its backup, and has not unpinned it. One from a standby never pins."""
    return find(state, PIN) is not None and not is_done(state, UNPIN)


def put[M: RunState](state: M, intent: StepIntent) -> M:
    """Return the state with `intent` added or replaced. Keep the order, so that an unchanged status stays equal."""
    old = find(state, intent.step)
    if old is None:
        return replace(state, intents=(*state.intents, intent))
    if intent == old:
        return state  # most reconciliations change no intent, and a copy of the state is slow
    return replace(state, intents=tuple(intent if i is old else i for i in state.intents))


def drop[M: RunState](state: M, step: str) -> M:
    if find(state, step) is None:
        return state
    return replace(state, intents=tuple(i for i in state.intents if i.step != step))


def mark_begun[M: RunState](state: M, step: str, now: datetime, *, creates: bool) -> M:
    """Return the state with a new intent for `step`. A repeated create counts as another try only if the previous one
    is known to have created something: a request that never arrived cost nothing and proves nothing about the cloud."""
    old = find(state, step)
    tries = 1
    if old is not None:
        made_something = old.seen or bool(old.resource_id) or not creates
        tries = old.tries + (1 if made_something else 0)
    if creates and step in MADE_IN_CLOUD:
        state = _count_lost(state, step, 1, now)
    return put(state, StepIntent(step=step, at=now, tries=tries))


def track_since[M: RunState](state: M, step: str, now: datetime, *, holds: bool) -> M:
    """Return the state in which the intent `step` records since when a condition `holds`. Drop it when that ends."""
    if not holds:
        return drop(state, step)
    return state if find(state, step) else mark_begun(state, step, now, creates=False)


def mark_ended[M: RunState](state: M, step: str, now: datetime, *, is_known: bool) -> M:
    """Record the end of the request of `step`. Unless its result `is_known`, it stays lost, and settles from `now`."""
    return _count_lost(state, step, -1) if is_known else _update(state, step, at=now)


def _count_lost[M: RunState](state: M, step: str, delta: int, now: datetime | None = None) -> M:
    """Return the state with `delta` added to the number of unanswered create requests of `step`."""
    old = find(state, LOST + step)
    count = delta if old is None else old.tries + delta
    if count <= 0:
        return drop(state, LOST + step)
    at = now or (None if old is None else old.at)
    return state if at is None else put(state, StepIntent(LOST + step, at, count))


def has_lost(state: RunState) -> bool:
    """Return True if a create request got no response, however long ago."""
    return any(each.step.startswith(LOST) for each in state.intents)


def lost_requests(state: RunState, now: datetime) -> tuple[StepIntent, ...]:
    """Return the intents of unanswered requests that may still take effect."""
    return tuple(it for it in state.intents if it.step.startswith(LOST) and age_seconds(it, now) < LATE_SECONDS)


def has_delta_snapshot(state: RunState) -> bool:
    return find(state, DELTA_SNAPSHOT) is not None


def has_cleaned_up(state: RunState) -> bool:
    """Return True if the run has ended, and no temporary resource is known to remain."""
    return state.is_final and not has_delta_snapshot(state)


def outlives_run(step: str) -> bool:
    """Return True if a run that has ended still has work in the cloud while it has this intent."""
    return step.startswith(LOST) or step == DELTA_SNAPSHOT


def _update[M: RunState](state: M, step: str, **changes: Any) -> M:
    intent = find(state, step)
    return state if intent is None else put(state, replace(intent, **changes))


def record_id[M: RunState](state: M, step: str, resource_id: str) -> M:
    """Return the state with the ID that the cloud returned. It is saved before anything waits for the resource."""
    return _update(state, step, resource_id=resource_id)


def mark_done[M: RunState](state: M, step: str) -> M:
    return _update(state, step, seen=True)


def is_for(state: RunState, step: str, resource_id: str | None) -> bool:
    intent = find(state, step)
    return intent is not None and intent.resource_id == resource_id


def is_done(state: RunState, step: str) -> bool:
    intent = find(state, step)
    return intent is not None and intent.seen


def record_listing[M: RunState](state: M, step: str, ids: Iterable[str]) -> M:
    """Confirm the intent of `step` if a listing shows its resource. `ids` are the listed resources, oldest first."""
    found = list(ids)
    intent = find(state, step)
    if intent is None or not found:
        return state
    if intent.resource_id and intent.resource_id not in found:
        return state  # these are from earlier tries; the latest resource has not appeared yet
    if not intent.resource_id:
        state = _count_lost(state, step, -1)
    return put(state, replace(intent, resource_id=intent.resource_id or found[-1], seen=True))


def unsettled_seconds(state: RunState, step: str, now: datetime) -> float:
    """Return how much longer the effect of `step` may take to appear, or 0 if it is confirmed or never began."""
    intent = find(state, step)
    if intent is None or intent.seen:
        return 0.0
    return max(0.0, SETTLE_SECONDS - age_seconds(intent, now))


def age_seconds(intent: StepIntent, now: datetime) -> float:
    """Return the age of the intent, but at least 0: a clock that was set back must not cause an endless wait."""
    return max(0.0, (now - intent.at).total_seconds())


def clamp_future_times[M: RunState](state: M, now: datetime) -> M:
    """Return the state with future times, which a wrong clock wrote, set to `now`. A back-off from then is ended."""
    error, begun_at = state.last_error, state.started_at
    if error is not None and error.at > now:
        state = replace(state, next_try_at=None)
    if begun_at is not None and begun_at > now:
        state = replace(state, started_at=now)
    if all(intent.at <= now for intent in state.intents):
        return state
    return replace(state, intents=tuple(replace(each, at=min(each.at, now)) for each in state.intents))


def count_tries(state: RunState, step: str) -> int:
    intent = find(state, step)
    return 0 if intent is None else intent.tries


def made_something(state: RunState, step: str) -> bool:
    """Return True if the latest try of `step` is known to have created a resource, even if that is gone now."""
    intent = find(state, step)
    return intent is not None and (intent.seen or bool(intent.resource_id))


def has_created(state: RunState) -> bool:
    """Return True if the run has, or may have, created something in the cloud."""
    return has_lost(state) or any(made_something(state, step) for step in MADE_IN_CLOUD)


def has_nothing_in_cloud(state: RunState) -> bool:
    """Return True if the state proves that the run has created nothing in the cloud or the cluster: it has only waited,
    written a session or pin to the bank, or had its first create refused."""
    return not has_created(state) and all(
        each.step in _OUTSIDE_CLOUD
        or each.step.startswith("quota-")
        or (each.step in MADE_IN_CLOUD and each.tries == 1)
        for each in state.intents
    )


def reset_tries[M: RunState](state: M, step: str) -> M:
    return _update(state, step, tries=0)


def mark_delete_begun[M: RunState](state: M, step: str, resource_id: str, now: datetime) -> M:
    """Return the state with an intent to delete this resource. Repeated deletes of the same resource are counted."""
    repeats = count_tries(state, step) if is_for(state, step, resource_id) else 0
    return put(state, StepIntent(step=step, at=now, tries=repeats + 1, resource_id=resource_id))


# The names and tags of cloud resources depend only on the backup's ID or the restore's UID. They identify a resource
# after a lost response or a restart, so they must never change while an object is in progress. A tag is a metadata
# entry. An image from upload-to-image cannot have one, so its name serves as the tag.

BACKUP_TAG = "cinderbank.io/backup-id"
"""On the snapshot and the temporary volume of a backup."""

TEMPORARY = {"cinderbank.io/temporary": "true"}
"""On the same resources, so that one request lists those of all backups."""

OWNER_TAG = "cinderbank.io/owner"
"""On the same resources of a backup without Kubernetes: its site and its bank. See local/leftovers.py."""

OWNER_PROPERTY = "owner_specified.cinderbank.owner"
"""The same on the image of a root disk. Nova refuses a slash, and clouds leave this prefix to their users."""

CREATOR_TAG = "cinderbank.io/backup-uid"
"""On a snapshot that may be read from Ceph. The value is the uid of its VolumeBackup, which no status can change."""

RESTORE_TAG = "cinderbank.io/restore-uid"
"""On the volume that a restore creates, and as a label on its PersistentVolume and PVC. It stays as provenance.
Also on the snapshot of a delta restore."""

PARENT_TAG = "cinderbank.io/parent-volume"
"""On a restored volume that was created from a snapshot: the ID of the snapshot's volume. Cinder no longer shows that
once the snapshot is deleted, but the two volumes may still share data."""

DRILL_TAG = "cinderbank.io/drill"
"""On a drill's scratch volume, with `RESTORE_TAG`. The drill deletes that volume. The value is the backup's ID."""

UNFINISHED = "cinderbank.io/unfinished"
"""On the volume of a restore that is written as a device, until it is complete."""

STANDBY_TAG = "cinderbank.io/standby"
"""On the volumes and snapshots of a VolumeStandby: its NAMESPACE/NAME. Its other tags begin with this one."""
STANDBY_OWNER_TAG = f"{STANDBY_TAG}-owner"
"""Volume metadata: the uid of the VolumeStandby."""
STANDBY_RETAINED_TAG = f"{STANDBY_TAG}-retained"
"""Cinder's `updated_at` when the owner gave up the volume. If it has changed since, the volume may be in use."""

TAG_PREFIX = "cinderbank.io/"
_DELTA_SNAPSHOT_PREFIX = "cinderbank-delta-"


def is_standby(volume: VolumeFacts) -> bool:
    """Return True for the volume of a VolumeStandby, and for one that was retained and has not been used since."""
    tags = volume.metadata
    if STANDBY_TAG not in tags:
        return False
    if tags.get(STANDBY_OWNER_TAG):
        return True  # no standby has given it up
    # Once it has been attached or changed, it may have data that is in no backup.
    return volume.status == "available" and tags.get(STANDBY_RETAINED_TAG) == volume.updated_at


def is_temporary(volume: VolumeFacts) -> bool:
    """Return True for a backup's temporary volume, a drill's scratch volume, an unfinished restore, a standby, or the
    volume from which `cinderbank files` reads."""
    tags = volume.metadata
    if BACKUP_TAG in tags or UNFINISHED in tags or is_standby(volume):
        return True
    return RESTORE_TAG in tags and (DRILL_TAG in tags or is_files_pvc_name(tags.get(CSI_PVC_NAME, "")))


def snapshot_name(backup_id: BackupId) -> str:
    return f"cinderbank-{backup_id}-snapshot"


def volume_name(backup_id: BackupId) -> str:
    return f"cinderbank-{backup_id}-volume"


def image_name(backup_id: BackupId) -> str:
    return f"cinderbank-{backup_id}-image"


def root_image_name(backup_id: BackupId) -> str:
    return f"cinderbank-{backup_id}-root"


def backup_id_in(name: str, name_of: Callable[[BackupId], str]) -> BackupId | None:
    """Return the ID of the backup for which `name_of` gives this name, or None."""
    found = re.search("[0-7][0-9A-HJKMNP-TV-Z]{25}", name)
    if found is None or name_of(BackupId(found[0])) != name:
        return None
    return BackupId(found[0])


def restore_image_name(uid: str) -> str:
    return f"cinderbank-restore-{uid}"


def delta_snapshot_name(owner: str) -> str:
    """Name the snapshot of an old volume. `owner` ends in the UID of the VolumeRestore or VolumeStandby."""
    return _DELTA_SNAPSHOT_PREFIX + owner


def is_delta_snapshot_name(name: str) -> bool:
    return name.startswith(_DELTA_SNAPSHOT_PREFIX)


def drill_volume_name(uid: str) -> str:
    """Return the name of a drill's scratch volume. A drill deletes only volumes with this name and both tags."""
    return f"cinderbank-drill-{uid}-volume"


def drill_image_name(uid: str) -> str:
    """Return the name of the image through which the scratch volume is read back."""
    return f"cinderbank-drill-{uid}-image"


def persistent_volume_name(uid: str) -> str:
    return f"restored-{uid}"


def only_tags(metadata: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in metadata.items() if key.startswith(TAG_PREFIX)}


def without_tags(metadata: Mapping[str, str]) -> dict[str, str]:
    """Return the metadata without cinderbank's keys, so that a new volume does not inherit its source's tags."""
    return {key: value for key, value in metadata.items() if not key.startswith(TAG_PREFIX)}
