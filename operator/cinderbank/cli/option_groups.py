"""Sorts the options of a command into the groups that its help shows."""

from collections.abc import Sequence

GENERAL = "Options"

MAX_UNGROUPED = 10
"""A command with more options than this has groups."""

_RETENTION = "--keep-last --keep-hourly --keep-daily --keep-weekly --keep-monthly --keep-yearly --keep-within"
_MAPPINGS = "--map-namespace --map-class --map-type --map-zone"
_NEW_VOLUMES = "--to-pvc --name --volume-type --availability-zone --size-gib --standby --delta --delta-from"

COMMAND_GROUPS = {
    "backup": {
        "What to back up": "--pvc --selector --server --root-disk --no-root-disk --skip-ephemeral-disks"
        " --all-volumes --exclude",
        "New backups": "--tag --description --full --allow-incomplete",
    },
    "restore": {
        "What to restore": "--pvc --server --all-volumes --all-pvcs --all-namespaces --exclude-namespace"
        " --skip-retired",
        "Which backups": "--as-of --site --tag --same-run --mixed-runs --allow-incomplete --bucket-time",
        "New volumes": f"{_NEW_VOLUMES} --reserve",
        "New servers": "--create-server --start-stopped --skip-stopped --skip-outdated --flavor --image --key-name --network --security-group",
        "Names at this site": f"{_MAPPINGS} --map-flavor --map-network --map-security-group",
    },
    "rollback": {
        "What to roll back": "--pvc --statefulset --selector --undo",
        "Which backups": "--as-of --site --tag --mixed-runs",
        "New volumes": f"{_NEW_VOLUMES} --allow-incomplete",
        "Names at this site": _MAPPINGS,
    },
    "schedule": {
        "What to back up": "--selector --statefulset --server --root-disk --no-root-disk --skip-ephemeral-disks"
        " --property --all-volumes --exclude",
        "Policy": "--name --daily-at --cron --time-zone --rpo --now",
        "Retention": _RETENTION,
    },
    "standby": {
        "What to follow": "--pvc --all-pvcs --all-volumes --exclude --site --tag --accept-new-volumes",
        "Standby": "--name --volume-type --availability-zone --delta --max-lag",
        "Names at this site": _MAPPINGS,
    },
    "move": {
        "What to move": "--from --to --namespace --all-namespaces --exclude-namespace --exclude-pvc --force-pvc",
        "New volumes": "--map-class --map-type --map-zone --standby --no-delta --allow-incomplete",
    },
    "drill": {
        "What to test": "--pvc --all-namespaces --exclude",
        "Temporary volumes": "--parallel --volume-type --availability-zone",
    },
    "init": {
        "Bank": "--site --bank --key-file --read-only --lock --lock-days --bucket-time",
        "Object store": "--endpoint --bucket --prefix --region --access-key-id-file --secret-access-key-file"
        " --session-token-file --ca-file",
        "Whole cluster": "--cluster --namespace-selector --now",
        "After a failover": "--failover-from --all-namespaces --allow-incomplete",
    },
    "files get": {"Destination": "--to --tar --allow-incomplete"},
    "bank check": {"Which backups": "--site --volume --since --until --bucket-time"},
    "bank import": {
        "Input": "--format --size --allow-incomplete",
        "New backup": "--name --bootable --image-property --reset-boot-settings --tag --description --owner --full --related-to",
    },
    "bank prune": {
        "Retention": f"{_RETENTION} --time-zone --max-deletes",
        "Which backups": "--volume --tag --adopt --imported-by",
    },
}
"""The long names of the options under each heading. These take precedence over `_COMMON_GROUPS`."""

_COMMON_GROUPS = {
    "Bank and cluster": "--bank --cluster-bank --namespace --all-namespaces --context --kubeconfig",
    "Cloud access": "--credentials --clouds-file --os-cloud --nodes-cloud --store-password --ceph --ceph-keyring"
    " --ceph-conf --ceph-pool --glance-pool",
}


def headings_of(command: str) -> list[str]:
    """Return the headings that the help of a command can have, in their order."""
    return [*COMMAND_GROUPS.get(command, {}), GENERAL, *_COMMON_GROUPS]


def heading_of(command: str, names: Sequence[str]) -> str:
    """Return the heading of the option with these names, in a command that has groups."""
    groups = COMMAND_GROUPS.get(command, {}) | _COMMON_GROUPS
    for heading, members in groups.items():
        if not set(names).isdisjoint(members.split()):
            return heading
    return GENERAL
