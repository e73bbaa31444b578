"""Reads what the default policy of a ClusterBackupBank needs to know about the policies of the team."""

from collections.abc import Iterable, Mapping

from cinderbank.api.view import AnyKind
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.policy.sets import group_dependent_volumes
from cinderbank.controllers.policy.status import ValidPolicy
from cinderbank.facts import VolumeId
from cinderbank.policy.clock_jumps import with_plausible_times
from cinderbank.policy.floor import DefaultPolicy, TeamPolicy, decide_floor
from cinderbank.policy.objective import is_in_cluster_bank
from cinderbank.policy.pod_groups import last_pod_groups
from cinderbank.policy.volume_selection import Floor, PolicyBackup, Selection


def read_floor(
    context: Context,
    default: ValidPolicy,
    working: Iterable[tuple[ValidPolicy, Selection]],
    pvcs: Mapping[VolumeId, str],
) -> Floor:
    """Return the floor under the `working` policies."""
    inventory = context.inventory
    namespace = default.key.namespace
    bank = default.key.name

    def counts(backup: PolicyBackup) -> bool:
        return is_in_cluster_bank(backup, bank) and inventory.accepts_backups(namespace, bank)

    policies = []
    for policy, selection in working:
        own = [*filter(counts, with_plausible_times(inventory.children(namespace, policy.key.name), default.now))]
        groups = group_dependent_volumes(
            [each.id for each in selection.volumes],
            selection.servers,
            has_hooks=policy.spec.is_one_unit,
            pod_groups=last_pod_groups(own),
        )
        policies.append(
            TeamPolicy(
                name=policy.key.name,
                created_at=AnyKind(policy.raw).metadata.creation_timestamp or default.now,
                volumes=selection.volumes,
                groups=groups,
                backups=own,
                uses_cluster_bank=policy.spec.writes_to_cluster_bank(bank),
                is_one_group=policy.spec.is_one_unit,
            )
        )
    backups = [*filter(counts, with_plausible_times(inventory.policy_backups(namespace), default.now))]
    objective = default.spec.to_objective(default.key.uid)
    restorable = inventory.restorable(namespace, bank)
    own_view = DefaultPolicy(objective, default.since, pvcs, default.children, restorable, default.before.resume_time)
    return decide_floor(own_view, policies, backups, default.now)
