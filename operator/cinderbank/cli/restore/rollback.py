"""The command `cinderbank rollback`, which is `restore --replace` and `restore --undo` with only their options."""

from __future__ import annotations

import argparse

from cinderbank.cli.backends.select import TIMEOUT, WAIT
from cinderbank.cli.cluster import BANK_NAME, CREDENTIALS, SET
from cinderbank.cli.command import CLUSTER, CONFIRMATION, OUTPUT, Option, list_option, options, parse
from cinderbank.cli.restore.command import BACKUP_OPTIONS, VOLUME_OPTIONS, restore
from cinderbank.cli.restore.pvc_options import MAPPING_OPTIONS


@options(
    Option(
        "restores", nargs="*", metavar="RESTORE", help="with --undo: one VolumeRestore of the rollback, as restore/NAME"
    ),
    list_option("--pvc", "roll back this PVC", "[NAMESPACE/]NAME", was="--claim"),
    Option("--statefulset", metavar="NAME", help="roll back all PVCs of this StatefulSet"),
    Option("-l", "--selector", metavar="LABELS", help="roll back the PVCs with these labels, such as app=db"),
    Option("--undo", action="store_true", help="undo a rollback: bind the PVCs to their retained volumes again"),
    *BACKUP_OPTIONS,
    Option("--mixed-runs", action="store_true", help="use the newest backup of each PVC, even from different runs"),
    Option("--to-pvc", was="--to-claim", metavar="NAME", help="replace the volume of this PVC, from a backup of --pvc"),
    *VOLUME_OPTIONS,
    *MAPPING_OPTIONS,
    CONFIRMATION,
    SET,
    Option(*WAIT.names, action="store_true", help=argparse.SUPPRESS),  # a rollback always waits
    TIMEOUT,
    BANK_NAME,
    CREDENTIALS,
    *CLUSTER,
    OUTPUT,
)
def rollback(arguments: argparse.Namespace) -> int:
    """Roll PVCs back to a backup (an in-place restore).

    The command shows a plan and asks for confirmation. It then restores new
    volumes, binds the PVCs to them, restarts their Pods, and waits. The previous
    volumes are retained, so you can undo the rollback. If the command is
    interrupted, run it again to continue. See docs/rollback.md.

    Examples:
      cinderbank rollback --statefulset db --as-of "2 hours ago"
      cinderbank rollback --pvc data --delta --tag before=upgrade --dry-run
      cinderbank rollback --statefulset db --undo
    """
    defaults = vars(parse("restore", restore, []))
    implied = {"volumes": arguments.restores, "replace": not arguments.undo}
    return restore(argparse.Namespace(**defaults | vars(arguments) | implied))
