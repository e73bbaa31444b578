"""Records the objective of a ClusterBackupBank in the backups that policies make there."""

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


def objective_tags(api: KubeApi, state: ValidPolicy, run_at: datetime) -> dict[str, str]:
    """Return the tag for the backups of this run, or none if they are not made in a ClusterBackupBank."""
    cluster_bank = state.spec.template.spec.bank_ref.name
    if not state.spec.writes_to_cluster_bank(cluster_bank):
        return {}
    objective = state.spec.to_objective(state.key.uid)
    if not is_default_policy(state.raw):
        default = api.get(object_path(VOLUME_BACKUP_POLICY, state.key.namespace, cluster_bank))
        if default is not None and is_default_policy(default):
            with suppress(InvalidSpec):  # the ClusterBackupBank is about to repair it
                objective = VolumeBackupPolicySpec.read(default.get("spec"), "spec").to_objective(key_of(default).uid)
    return protects_until_tags(objective.deadline(run_at))
