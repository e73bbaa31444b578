"""Recognizes and describes the root disks and ephemeral disks of servers. They are not volumes in Cinder."""

from cinderbank.api.view import RecoveryPoint, VolumeBackup, VolumeBackupPolicy
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.facts import ServerFacts
from cinderbank.lineage import SERVER_ID_TAG, is_root_disk_id, root_disk_id
from cinderbank.policy.health import EPHEMERAL_DISKS_LEFT_OUT, ROOT_DISKS_LEFT_OUT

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


def root_disk_problem(server: ServerFacts) -> dict[str, ObjectProblem]:
    """Return the problem of a command that leaves out this server's root disk, by its name in the report."""
    message = (
        f"the root disk of {server.name} is not backed up. Add --root-disk to include it, for which some clouds suspend"
        " the guest, or --no-root-disk to accept that"
    )
    return {f"root-disk/{server.id}": explain_reason(ROOT_DISKS_LEFT_OUT, message)}


def ephemeral_disk_problem(server: ServerFacts) -> dict[str, ObjectProblem]:
    """Like `root_disk_problem`, but empty for a server without ephemeral disks."""
    if not server.ephemeral_gib:
        return {}
    message = (
        f"the ephemeral disk of {server.name} ({server.ephemeral_gib} GiB) is not backed up, because Nova cannot copy"
        " it. Move its data to a volume, and add --skip-ephemeral-disks"
    )
    return {f"ephemeral-disk/{server.id}": explain_reason(EPHEMERAL_DISKS_LEFT_OUT, message)}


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
        f" -n {policy.metadata.namespace} --root-disk` includes them, and `--no-root-disk` accepts that."
    )
