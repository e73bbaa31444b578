"""Tells a new VolumeBackup from one that was applied again without its status, and gives backups the tags for that.

| the object | the bank has | it |
|---|---|---|
| is of a policy's run | a backup of its name | stands for it |
| | none, and the run is over | fails: RunIsOver |
| has a generated name | | takes a snapshot |
| is the first of its name in a new namespace | a backup that such an object made before, of the same source | stands for it |
| | one that may be that, or the object came a day late | fails: EarlierBackupExists |
| any other | | takes a snapshot |
"""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime, timedelta

from cinderbank import lineage
from cinderbank.api.view import AnyKind, VolumeBackup, VolumeBackupPolicy
from cinderbank.backup.steps import BackupRequest, Earlier
from cinderbank.bank import layout, owners
from cinderbank.bank.bank import StoredBank
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import CinderbankError, Forbidden, InvalidSpec
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, Raw
from cinderbank.kube.paths import namespace_path, object_path
from cinderbank.kube.summaries import child_of
from cinderbank.policy.adoption import Home, group_of, predecessor
from cinderbank.policy.volume_selection import CREATED_ANNOTATION, POLICY_LABEL, Child, read_run_label, run_label

PROMPT = timedelta(minutes=10)
"""An object that is created this soon after the time in its name, or in CREATED_ANNOTATION, needs no word of its policy."""
REBUILD = timedelta(days=1)
"""An object that is created later than this after its namespace may be no part of the rebuild."""
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


def home_of(context: Context, namespace: str) -> Home | None:
    """None if the operator may not read the namespace."""
    with suppress(Forbidden):
        found = AnyKind(context.api.get(namespace_path(namespace))).metadata
        if layout.is_uuid(found.uid) and found.creation_timestamp is not None:
            return Home(namespace, found.uid, found.creation_timestamp)
    return None


def maker_tags(raw: Raw, home: Home | None) -> dict[str, str]:
    backup, child = VolumeBackup(raw), child_of(raw)
    metadata = backup.metadata
    tags = {lineage.OBJECT_TAG: f"{metadata.namespace}/{metadata.name}"}
    if home is not None:
        tags[lineage.NAMESPACE_UID_TAG] = home.uid
    if child is not None:
        tags[lineage.RUN_TAG] = run_label(child.run_at) if child.attempt is None else child.attempt.to_label()
    if backup.spec.set:
        tags[lineage.SET_SIZE_TAG] = str(backup.spec.set.size)
    return tags | lineage.run_tags(metadata.annotations)


def earlier_of(
    context: Context, bank: StoredBank, raw: Raw, request: BackupRequest, home: Home | None
) -> Earlier | None:
    """For an object that has not begun. None if it is to take a snapshot. Raises what the bank and the API server raise."""
    backup = VolumeBackup(raw)
    if (child := child_of(raw)) is not None:
        return _of_run(context, bank, backup, child, home)
    # A given snapshot has the old data.
    if home is None or request.snapshot_id is not None or _has_new_name(backup):
        return None
    return _of_name(context, bank, backup, request, home)


def _has_new_name(backup: VolumeBackup) -> bool:
    """True if the name was generated for this object. An exported one still has generateName, but is applied."""
    managers = backup.raw["metadata"].get("managedFields") or ()
    is_applied = LAST_APPLIED in backup.metadata.annotations or any(it.get("operation") == "Apply" for it in managers)
    return bool(backup.metadata.generate_name) and not is_applied


def _of_run(
    context: Context, bank: StoredBank, backup: VolumeBackup, child: Child, home: Home | None
) -> Earlier | None:
    metadata = backup.metadata
    created_at = metadata.creation_timestamp or child.run_at
    meant_at = read_run_label(metadata.annotations.get(CREATED_ANNOTATION, "")) or child.run_at
    is_due = created_at - meant_at <= PROMPT or _is_asked_for(context, backup, child, created_at)
    try:
        for made in owners.made_since(bank, child.volume_id, child.run_at) if layout.is_uuid(child.volume_id) else ():
            # Without a namespace it may be the backup of the same run by a policy of the same name next door.
            is_ours = made.namespace == metadata.namespace if made.namespace else made.begun_at < created_at
            if made.name == child.name and is_ours and not (is_due and home and home.lives_beside(made)):
                return Earlier(made.backup_id)
    except CinderbankError:
        if not is_due:  # otherwise a store that is down must not delay the snapshots of a run
            raise
    if is_due:
        return None
    message = (
        f"this VolumeBackup belongs to the run of {child.run_at:%FT%TZ}, which is over, and no backup of that name was"
        " found in the bank. A snapshot would have later data, so none is taken. Delete it; for a backup now, change"
        " spec.trigger of the policy"
    )
    return Earlier(refusal=InvalidSpec(message, reason="RunIsOver"))


def _is_asked_for(context: Context, backup: VolumeBackup, child: Child, created_at: datetime) -> bool:
    """True if the run of the object is the last one of its policy, or was when the object was created."""
    path = object_path(VOLUME_BACKUP_POLICY, backup.metadata.namespace, backup.metadata.labels[POLICY_LABEL])
    policy = VolumeBackupPolicy(context.api.get(path))
    last_at, since = policy.status.last_run_at, policy.metadata.creation_timestamp
    if last_at is None or since is None:
        return False
    return last_at <= child.run_at or (since <= child.run_at and created_at <= last_at)


def _of_name(
    context: Context, bank: StoredBank, backup: VolumeBackup, request: BackupRequest, home: Home
) -> Earlier | None:
    metadata, now = backup.metadata, context.clock.now()
    if not owners.has_any_before(bank, home.created_at):
        return None
    groups, found = {group_of(metadata.name), group_of(request.backup_name)}, None
    # An old survey rules a predecessor out. Only a new one shows that this namespace has made no backup since.
    for since in (home.created_at, metadata.creation_timestamp or home.created_at):
        seen = context.surveys.of(bank, context.inventory, now, since)
        if not seen.is_recent:
            return Earlier()
        found = predecessor(home, metadata.name, request, (each for it in groups for each in seen.survey.group(it)))
        if found is None:
            return None
    assert found is not None
    made = found.made
    if not owners.take_name(bank, home.uid, made.name, metadata.uid):
        return None
    if not found.is_certain:
        doubt = "does not show that it belongs to the same object and source"
    elif (metadata.creation_timestamp or now) - home.created_at > REBUILD:
        doubt = "this object was created more than a day after the namespace, and may be meant to back up current data"
    else:
        return Earlier(made.backup_id)
    message = (
        f"backup {made.backup_id} of volume {made.volume_id}, of {made.snapshot_at:%FT%TZ}, has the name of this"
        f" object and is older than its namespace, but {doubt}. For a new backup, delete this object and apply it"
        f" again. To adopt the old one, also set spec.backupID: {made.backup_id}"
    )
    return Earlier(refusal=InvalidSpec(message, reason="EarlierBackupExists"))
