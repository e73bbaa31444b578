"""Recognizes and describes the root disks of servers that boot from an image. Cinder does not know their volume IDs."""

from __future__ import annotations

from cinderbank.api.view import RecoveryPoint, VolumeBackup, VolumeBackupPolicy
from cinderbank.lineage import SERVER_ID_TAG, is_root_disk_id, root_disk_id

ROOT_DISK_COST = (
    "For each backup of a root disk, Nova copies the whole disk into a temporary image, which needs Glance quota."
    " Meanwhile the server cannot be stopped or rebooted, and some clouds suspend it (docs/servers.md)."
)


def is_root_disk(volume_id: str, name: str) -> bool:
    """Recognize a root disk whose server is unknown, by its name and the UUID version of `root_disk_id`."""
    return is_root_disk_id(volume_id) and name.endswith("-root")


def server_of_root_disk(backup: VolumeBackup | RecoveryPoint) -> str:
    """Return the ID of the server, or "" if this is not the backup of a root disk."""
    if isinstance(backup, VolumeBackup):
        return backup.spec.source.root_disk_of or ""
    server_id = backup.status.server.id if backup.status.server else backup.status.tags.get(SERVER_ID_TAG)
    return server_id if server_id and root_disk_id(server_id) == backup.spec.volume_id else ""


def left_out_warning(policy: VolumeBackupPolicy) -> str:
    """Return which root disks the policy leaves out and what to do, or "" if there are none."""
    if not (found := policy.status.root_disks_left_out):
        return ""
    name, shown = policy.metadata.name, found.servers[:10]
    servers = ", ".join(shown)
    if found.count > len(shown):
        servers += f" and {found.count - len(shown)} more"
    return (
        f"Policy {name} does not back up the root disks of these servers: {servers}. `cinderbank schedule --name {name}"
        f" -n {policy.metadata.namespace} --root-disk` includes them, and `--no-root-disk` ends this warning."
    )
