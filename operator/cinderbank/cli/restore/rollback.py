"""The command `cinderbank rollback`."""

import argparse
from dataclasses import dataclass, replace
from functools import partial
from typing import Self

from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.select import ALLOW_INCOMPLETE, TIMEOUT, WAIT, request_of
from cinderbank.cli.bank_config.location import is_path_or_url
from cinderbank.cli.cluster import BANK_NAME, CREDENTIALS, SET, cluster_of
from cinderbank.cli.command import CLUSTER, CONFIRMATION, OUTPUT, Option, list_option, not_empty, options
from cinderbank.cli.restore.granting import grant_before_planning
from cinderbank.cli.restore.in_place import run_plan
from cinderbank.cli.restore.shared_options import (
    BACKUP_OPTIONS,
    MAPPING_OPTIONS,
    VOLUME_OPTIONS,
    NewVolumeOptions,
    refuse_combination,
    refuse_planned_fields,
    refuse_two_new_names,
    refuse_volume_names,
)
from cinderbank.client.cluster import split_kind_name
from cinderbank.client.pvc.rollback_target import plan_rollback, plan_undo
from cinderbank.client.restore.requests import RollbackRequest, UndoRequest
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import VOLUME_RESTORE

_PVC_SELECTORS = "--pvc NAME, --statefulset NAME or --selector LABELS"


@dataclass(frozen=True, kw_only=True)
class RollbackOptions(NewVolumeOptions):
    restores: list[str]
    statefulset: str | None
    selector: str | None
    undo: bool

    @property
    def has_pvcs(self) -> bool:
        return bool(self.pvc or self.statefulset or self.selector)

    def checked(self) -> Self:
        if self.statefulset:
            refuse_combination(
                "--statefulset", {"--pvc": self.pvc, "--selector": self.selector, "--to-pvc": self.to_pvc}
            )
        if self.selector:
            refuse_combination("--selector", {"--pvc": self.pvc, "--to-pvc": self.to_pvc})
        action = "--undo" if self.undo else "a rollback"
        if self.undo:
            self._check_undo()
        else:
            refuse_two_new_names(self.mapping_flags)
            refuse_volume_names(action, self.restores)
            if not self.has_pvcs:
                raise InvalidSpec(f"a rollback needs {_PVC_SELECTORS}")
        refuse_planned_fields(action, self.set)
        if is_path_or_url(self.bank or ""):
            raise InvalidSpec(f"{action} needs a cluster, and cannot be used with a bank configuration file")
        return self

    def _check_undo(self) -> None:
        for_new_volumes = {  # an undo reads no backup, and creates no volume
            "--as-of": self.as_of,
            "--site": self.site,
            "--tag": self.tag,
            "--mixed-runs": self.mixed_runs,
            "--name": self.name,
            "--to-pvc": self.to_pvc,
            "--volume-type": self.volume_type,
            "--availability-zone": self.availability_zone,
            "--size-gib": self.size_gib,
            "--standby": self.standby,
            **self.mapping_flags,
            "--delta": self.delta,
            "--delta-from": self.delta_from,
        }
        refuse_combination("--undo", for_new_volumes)
        names_one_restore = len(self.restores) == 1 and split_kind_name(self.restores[0])[0] in (None, VOLUME_RESTORE)
        is_clear = not self.restores if self.has_pvcs else names_one_restore
        if not is_clear:
            raise InvalidSpec(f"--undo needs either one restore/NAME, or {_PVC_SELECTORS}")


@options(
    RollbackOptions,
    Option(
        "restores", nargs="*", metavar="RESTORE", help="with --undo: one VolumeRestore of the rollback, as restore/NAME"
    ),
    list_option("--pvc", "roll back this PVC", "[NAMESPACE/]NAME"),
    Option("--statefulset", metavar="NAME", help="roll back all PVCs of this StatefulSet"),
    Option("-l", "--selector", metavar="LABELS", help="roll back the PVCs with these labels, such as app=db"),
    Option("--undo", action="store_true", help="undo a rollback: bind the PVCs to their retained volumes again"),
    *BACKUP_OPTIONS,
    Option("--mixed-runs", action="store_true", help="use the newest backup of each PVC, even from different runs"),
    Option("--to-pvc", type=not_empty, metavar="NAME", help="replace the volume of this PVC, from a backup of --pvc"),
    *VOLUME_OPTIONS,
    ALLOW_INCOMPLETE,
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
def rollback(arguments: RollbackOptions) -> int:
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
    cluster = cluster_of(arguments)
    backend = OperatorBackend(cluster, arguments)
    if arguments.undo:
        undo = replace(request_of(UndoRequest, arguments), volumes=arguments.restores)
        return run_plan(cluster, arguments, partial(plan_undo, backend, undo))
    if (code := grant_before_planning(cluster, arguments)) is not None:
        return code
    return run_plan(cluster, arguments, partial(plan_rollback, backend, request_of(RollbackRequest, arguments)))
