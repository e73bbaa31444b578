"""Reads the retention of the ClusterBackupBanks in whose banks a policy has backups."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime

from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.policy.status import ValidPolicy
from cinderbank.errors import InvalidSpec
from cinderbank.facts import VolumeId
from cinderbank.policy.cluster_rules import ClusterRules
from cinderbank.policy.deleted_volumes import expired_volumes


def read_cluster_rules(
    context: Context, state: ValidPolicy, gone_since: Mapping[VolumeId, datetime]
) -> list[ClusterRules]:
    """Return the rules that apply besides the policy's own. They come from the ClusterBackupBank itself, because a team
    can edit or delete its default policy. Raises CinderbankError if they are unknown, so that nothing is deleted."""
    if not state.spec.retention.has_rules:
        return []  # the policy deletes no good backup
    # Only the cluster's cloud can be used with the cluster's bank. Older backups may be from another template.
    banks = {each.bank for each in state.children if each.cluster_bank}
    if state.project.cluster_bank:
        banks.add(state.spec.template.spec.bank_ref.name)
    found = []
    for name in sorted(banks):
        try:
            parent = context.cluster_access.find_spec(name)
            default = None if parent is None else parent.policy_for(name)
            if default is not None and not _is_unedited_default(state, name, default):
                found.append(_to_rules(name, default, gone_since, state.now))
        except InvalidSpec as error:
            message = (
                f"nothing is deleted until an administrator has corrected ClusterBackupBank {name}: {error.message}"
            )
            raise InvalidSpec(message, reason=error.reason) from error
    return found


def _is_unedited_default(state: ValidPolicy, name: str, default: VolumeBackupPolicySpec) -> bool:
    """Return True if the policy's own rules are the cluster's. The operator reverts an edit, but not at once."""
    has_same_rules = (state.spec.retention, state.spec.time_zone) == (default.retention, default.time_zone)
    return state.key.name == name and has_same_rules


def _to_rules(
    name: str, default: VolumeBackupPolicySpec, gone_since: Mapping[VolumeId, datetime], now: datetime
) -> ClusterRules:
    retention = default.retention
    expired = expired_volumes(gone_since, retention.to_expiry(), now)
    rules = replace(retention.to_domain(), now=now, expired=expired)
    return ClusterRules(name, rules, default.to_rules("").timetable.zone, bool(retention.include_replaced))
