"""Records the objective of a ClusterBackupBank in the backups that policies make there."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime

from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.controllers.policy.status import ValidPolicy
from cinderbank.errors import InvalidSpec
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, key_of
from cinderbank.kube.paths import object_path
from cinderbank.kube.summaries import is_default_policy
from cinderbank.lineage import protects_until_tags
from cinderbank.model import parse_duration
from cinderbank.policy.objective import Objective


def objective_of(spec: VolumeBackupPolicySpec, uid: str) -> Objective:
    """Raises InvalidSpec for an invalid schedule or duration."""
    return Objective(None if spec.rpo is None else parse_duration(spec.rpo, "spec.rpo"), spec.to_rules(uid))


def objective_tags(api: KubeApi, state: ValidPolicy, run_at: datetime) -> dict[str, str]:
    """Return the tag for the backups of this run, or none if they are not made in a ClusterBackupBank."""
    cluster_bank = state.project.cluster_bank
    if not cluster_bank:
        return {}
    objective = objective_of(state.spec, state.key.uid)
    if not is_default_policy(state.raw):
        default = api.get(object_path(VOLUME_BACKUP_POLICY, state.key.namespace, cluster_bank))
        if default is not None and is_default_policy(default):
            with suppress(InvalidSpec):  # the ClusterBackupBank is about to repair it
                objective = objective_of(VolumeBackupPolicySpec.read(default.get("spec"), "spec"), key_of(default).uid)
    return protects_until_tags(objective.deadline(run_at))
