"""Distinguishes a new VolumeBackup from one that was applied again without its status, and tags backups for that.

docs/gitops.md#rebuilt-clusters-and-namespaces describes when it adopts a backup or fails.
"""

from contextlib import suppress
from datetime import datetime, timedelta

from cinderbank import lineage
from cinderbank.api.view import AnyKind, VolumeBackup, VolumeBackupPolicy
from cinderbank.backup.steps import AdoptionRequest, BackupRequest
from cinderbank.bank import layout, owners
from cinderbank.bank.bank import StoredBank
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import CinderbankError, Forbidden, InvalidSpec
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, Raw
from cinderbank.kube.paths import namespace_path, object_path
from cinderbank.kube.summaries import child_of
from cinderbank.policy.adoption import NamespaceIdentity, find_predecessor, name_prefix_of
from cinderbank.policy.volume_selection import CREATED_ANNOTATION, POLICY_LABEL, PolicyBackup, read_run_label, run_label
from cinderbank.text.time_format import format_time

MAX_CREATION_DELAY = timedelta(minutes=10)
"""A VolumeBackup created this soon after its run's time, or after `CREATED_ANNOTATION`, is due without more checks."""
MAX_REBUILD_DURATION = timedelta(days=1)
"""An object that is created later than this after its namespace may not be part of a cluster rebuild."""
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


def read_namespace(context: Context, namespace: str) -> NamespaceIdentity | None:
    """Return the identity of a namespace; None if it is missing or the operator may not read it."""
    with suppress(Forbidden):
        metadata = AnyKind(context.api.get(namespace_path(namespace))).metadata
        if layout.is_uuid(metadata.uid) and metadata.creation_timestamp is not None:
            return NamespaceIdentity(namespace, metadata.uid, metadata.creation_timestamp)
    return None


def origin_tags(raw: Raw, home: NamespaceIdentity | None) -> dict[str, str]:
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


def find_earlier_backup(
    context: Context, bank: StoredBank, raw: Raw, request: BackupRequest, home: NamespaceIdentity | None
) -> AdoptionRequest | None:
    """Return the backup that a VolumeBackup adopts instead of starting, or why it must fail or wait. Return None if it
    should take a snapshot. `home` is its namespace. Raises the errors of the bank and the API server."""
    backup = VolumeBackup(raw)
    if (child := child_of(raw)) is not None:
        return _find_by_run(context, bank, backup, child, home)
    # A snapshot that the spec names still has the old data.
    if home is None or request.snapshot_id is not None or _has_generated_name(backup):
        return None
    return _find_by_name(context, bank, backup, request, home)


def _has_generated_name(backup: VolumeBackup) -> bool:
    """Return True if the name was generated for this object, and not for one that was exported and applied again."""
    managers = backup.raw["metadata"].get("managedFields") or ()
    is_applied = LAST_APPLIED in backup.metadata.annotations or any(it.get("operation") == "Apply" for it in managers)
    return bool(backup.metadata.generate_name) and not is_applied


def _find_by_run(
    context: Context, bank: StoredBank, backup: VolumeBackup, child: PolicyBackup, namespace: NamespaceIdentity | None
) -> AdoptionRequest | None:
    metadata = backup.metadata
    created_at = metadata.creation_timestamp or child.run_at
    expected_at = read_run_label(metadata.annotations.get(CREATED_ANNOTATION, "")) or child.run_at
    is_due = created_at - expected_at <= MAX_CREATION_DELAY or _is_current_run(context, backup, child, created_at)
    try:
        for stored in (
            owners.list_backups_since(bank, child.volume_id, child.run_at) if layout.is_uuid(child.volume_id) else ()
        ):
            # A backup that records no namespace may come from a policy of the same name in another namespace.
            is_ours = stored.namespace == metadata.namespace if stored.namespace else stored.begun_at < created_at
            if (
                stored.name == child.name
                and is_ours
                and not (is_due and namespace and namespace.has_concurrent_writer(stored))
            ):
                return AdoptionRequest(stored.backup_id)
    except CinderbankError:
        if not is_due:  # a store outage must not delay the snapshots of a run that is due
            raise
    if is_due:
        return None
    message = (
        f"this VolumeBackup belongs to the run of {format_time(child.run_at)}, which is over, and no backup of that name was"
        " found in the bank. A snapshot would have later data, so none is taken. Delete it; for a backup now, change"
        " spec.trigger of the policy"
    )
    return AdoptionRequest(refusal=InvalidSpec(message, reason="RunIsOver"))


def _is_current_run(context: Context, backup: VolumeBackup, child: PolicyBackup, created_at: datetime) -> bool:
    """Return True if the backup's run is the latest of its policy, or was when the object was created."""
    path = object_path(VOLUME_BACKUP_POLICY, backup.metadata.namespace, backup.metadata.labels[POLICY_LABEL])
    policy = VolumeBackupPolicy(context.api.get(path))
    last_run_at, policy_created_at = policy.status.last_run_at, policy.metadata.creation_timestamp
    if last_run_at is None or policy_created_at is None:
        return False
    return last_run_at <= child.run_at or (policy_created_at <= child.run_at and created_at <= last_run_at)


def _find_by_name(
    context: Context, bank: StoredBank, backup: VolumeBackup, request: BackupRequest, own_ns: NamespaceIdentity
) -> AdoptionRequest | None:
    metadata, now = backup.metadata, context.clock.now()
    if not owners.has_any_before(bank, own_ns.created_at):
        return None
    groups, found = {name_prefix_of(metadata.name), name_prefix_of(request.backup_name)}, None
    # An old scan can rule out a predecessor. Only a new one shows that this namespace has made no backup since.
    for since in (own_ns.created_at, metadata.creation_timestamp or own_ns.created_at):
        scan = context.owner_cache.of(bank, context.inventory, now, since)
        if not scan.is_recent:
            return AdoptionRequest()
        found = find_predecessor(
            own_ns, metadata.name, request, (each for it in groups for each in scan.survey.group(it))
        )
        if found is None:
            return None
    assert found is not None
    stored = found.made
    if not owners.take_name(bank, own_ns.uid, stored.name, metadata.uid):
        return None
    if not found.is_certain:
        doubt = "does not show that it belongs to the same object and source"
    elif (metadata.creation_timestamp or now) - own_ns.created_at > MAX_REBUILD_DURATION:
        doubt = "this object was created more than a day after the namespace, and may be meant to back up current data"
    else:
        return AdoptionRequest(stored.backup_id)
    message = (
        f"backup {stored.backup_id} of volume {stored.volume_id}, of {format_time(stored.snapshot_at)}, has the name of this"
        f" object and is older than its namespace, but {doubt}. For a new backup, delete this object and apply it"
        f" again. To adopt the old one, also set spec.backupID: {stored.backup_id}"
    )
    return AdoptionRequest(refusal=InvalidSpec(message, reason="EarlierBackupExists"))
