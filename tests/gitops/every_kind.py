"""Records custom resources of every kind in every situation, to test what GitOps tools show for them.

A kind that is not in RECORDERS fails tests/unit/gitops/test_health.py. To add one: a module beside recorded_banks.py
that runs the reconciler of the kind on fakes and returns a Recorded for each situation, a line here, and the entries of
the kind in deploy/gitops. Statuses must come from our code.
"""

from collections.abc import Callable, Iterator
from functools import cache

from tests.gitops.recorded import Recorded
from tests.gitops.recorded_banks import record_banks
from tests.gitops.recorded_checks import record_checks
from tests.gitops.recorded_cluster_banks import record_cluster_banks
from tests.gitops.recorded_points import record_points
from tests.gitops.recorded_policies import record_policies
from tests.gitops.recorded_runs import record_backups, record_restores
from tests.gitops.recorded_standbys import record_standbys

RECORDERS: dict[str, Callable[[], Iterator[Recorded]]] = {
    "VolumeBackup": record_backups,
    "VolumeRestore": record_restores,
    "VolumeBackupPolicy": record_policies,
    "BackupBank": record_banks,
    "BankCheck": record_checks,
    "RecoveryPoint": record_points,
    "VolumeStandby": record_standbys,
    "ClusterBackupBank": record_cluster_banks,
}

NEVER = {"VolumeBackup": {"CreatingVolume", "Comparing"}, "VolumeRestore": {"Snapshotting", "Cloning", "Committing"}}
"""Phases that the schema allows, as two kinds share it, and that the kind never has."""


@cache
def recorded(kind: str) -> tuple[Recorded, ...]:
    """Empty for a kind that is not in RECORDERS."""
    recorder = RECORDERS.get(kind)
    return () if recorder is None else tuple(recorder())
