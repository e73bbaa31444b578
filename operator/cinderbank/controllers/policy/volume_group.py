"""Selects the volumes of a policy's spec.group, and deletes the group snapshots that version 0.1.0 has left."""

import re

from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.clouds import CloudClients
from cinderbank.errors import CinderbankError, Conflict, InvalidSpec
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import Key, Raw
from cinderbank.kube.status_writer import remove_finalizer
from cinderbank.model import FINALIZER
from cinderbank.policy.volume_selection import PolicyBackupState
from cinderbank.runs.intents import BACKUP_TAG

LEFT = "GroupSnapshotLeft"


def with_members(context: Context, key: Key, spec: VolumeBackupPolicySpec) -> VolumeBackupPolicySpec:
    """Return `spec` with a selector of its group's current volumes. One that leaves is released, as by an edit."""
    if spec.group is None:
        return spec
    members = _cloud(context, key, spec).groups.members(spec.group.group_id)
    return spec.with_group_members(members)


def holds_snapshot(raw: Raw) -> bool:
    """True if an earlier release has taken a group snapshot for this policy. Only then does a policy have a finalizer."""
    return FINALIZER in (raw["metadata"].get("finalizers") or ())


def release(context: Context, key: Key, raw: Raw) -> Raw:
    """Take one step towards deleting the group snapshots of a policy and then its finalizer. Return the policy as it
    is now. An error is reported in an Event and stops no backup."""
    command = f"`openstack volume group snapshot delete` deletes those named cinderbank-{key.uid}-*"
    try:
        try:
            if not _are_deleted(context, key, VolumeBackupPolicySpec.read(raw.get("spec"), "spec")):
                return raw
        except InvalidSpec as error:
            if "deletionTimestamp" not in raw["metadata"]:
                raise
            # Its Secret may have been deleted with the namespace, which must not wait for ever.
            context.events.say(raw, LEFT, f"a group snapshot may be left: {error.message}. {command}", warning=True)
        return remove_finalizer(context.api, raw)
    except Conflict:
        return raw
    except CinderbankError as error:
        message = f"the finalizer {FINALIZER} stays until its group snapshots are deleted: {error.message}. {command}"
        context.events.say(raw, LEFT, message, warning=True)
        return raw


def _are_deleted(context: Context, key: Key, spec: VolumeBackupPolicySpec) -> bool:
    if spec.template.spec.cloud_credentials_ref.cluster_bank:
        return True  # it cannot have any
    children = context.inventory.children(key.namespace, key.name)
    if any(each.state is PolicyBackupState.WORKING for each in children):
        return False
    cloud, name = _cloud(context, key, spec), re.compile(f"cinderbank-{re.escape(key.uid)}-[0-9]{{14}}-group")
    ours = [snapshot_id for snapshot_id, called in cloud.groups.snapshots().items() if name.fullmatch(called)]
    backups = {each.stored[1] for each in children if each.stored}
    if ours and not any(each.metadata.get(BACKUP_TAG) in backups for each in cloud.cinder.volumes()):
        for snapshot_id in ours:
            cloud.groups.delete_snapshot(snapshot_id)
    return not ours


def _cloud(context: Context, key: Key, spec: VolumeBackupPolicySpec) -> CloudClients:
    return context.open_cloud(ProjectKey.of(key.namespace, spec.template.spec.cloud_credentials_ref))
