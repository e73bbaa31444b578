"""Reads what the default policy of a ClusterBackupBank needs to know about the policies of the team."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from cinderbank.api.view import AnyKind
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.policy.sets import group_dependent_volumes
from cinderbank.controllers.policy.status import ValidPolicy
from cinderbank.errors import CinderbankError
from cinderbank.facts import VolumeId
from cinderbank.kube.inventory import ProjectKey
from cinderbank.policy.floor import DefaultPolicy, TeamPolicy, decide_floor
from cinderbank.policy.objective import ClusterCloud, Objective
from cinderbank.policy.pod_groups import last_pod_groups
from cinderbank.policy.volume_selection import Child, Floor, Selection


def read_floor(
    context: Context,
    default: ValidPolicy,
    working: Iterable[tuple[ValidPolicy, Selection]],
    pvcs: Mapping[VolumeId, str],
) -> Floor:
    """Return the floor under the `working` policies. Raises CinderbankError if the cluster's cloud cannot be opened."""
    inventory = context.inventory
    namespace = default.key.namespace
    # Only the project's ID is needed here. Listing the volumes checks that the namespace is selected.
    cloud = ClusterCloud(context.open_cloud(default.project, has_begun=True).project, context.csi_auth_urls)

    def counts(backup: Child) -> bool:
        return cloud.is_source_of(backup) and inventory.accepts_backups(namespace, backup.bank)

    policies = []
    for policy, selection in working:
        volume_ids = [each.id for each in selection.volumes]
        pod_groups = last_pod_groups(inventory.children(namespace, policy.key.name))
        policies.append(
            TeamPolicy(
                name=policy.key.name,
                created_at=AnyKind(policy.raw).metadata.creation_timestamp or default.now,
                volumes=selection.volumes,
                groups=group_dependent_volumes(
                    volume_ids, selection.servers, has_hooks=policy.spec.is_one_unit, pod_groups=pod_groups
                ),
                backups=[*filter(counts, inventory.children(namespace, policy.key.name))],
                uses_cluster_cloud=_uses_cloud(context, policy.project, cloud),
                is_one_group=policy.spec.is_one_unit,
            )
        )
    backups = [*filter(counts, inventory.policy_backups(namespace))]
    objective = Objective(default.rpo, default.spec.to_rules(default.key.uid))
    return decide_floor(DefaultPolicy(objective, default.since, pvcs, default.children), policies, backups, default.now)


def _uses_cloud(context: Context, project: ProjectKey, cloud: ClusterCloud) -> bool:
    if project.cluster_bank:
        return True
    try:
        own = context.open_cloud(project)
    except CinderbankError:
        return False
    return cloud.is_project(own.project) and not own.has_endpoint_overrides
