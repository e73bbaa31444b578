"""`cinderbank init --cluster --now`: runs all policies of the cluster's bank."""

import time
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from enum import Enum, auto

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.cluster_backup_bank import CLUSTER_BANK_LABEL, ClusterBackupBankSpec
from cinderbank.api.suspension import reports_suspension
from cinderbank.api.view import ClusterBackupBank, VolumeBackup, VolumeBackupPolicy
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.init.failover import START_TIMEOUT_SECONDS
from cinderbank.cli.output.formats import say
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.protection import pvc_verdicts
from cinderbank.errors import InvalidSpec, format_names
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP, VOLUME_BACKUP_POLICY, Raw
from cinderbank.policy.volume_selection import TRIGGER_LABEL, VOLUME_LABEL, trigger_digest
from cinderbank.text.mappings import deep_merge


class _RunState(Enum):
    """What has become of the trigger in one namespace."""

    STARTED = auto()
    NOTHING_TO_DO = auto()
    WAITING = auto()
    SUSPENDED = auto()
    HELD_BACK = auto()


_NOT_STARTED = {
    _RunState.WAITING: "No run has started yet in these namespaces: {}. `cinderbank get -A --problems` shows why.",
    _RunState.SUSPENDED: (
        "No run has started in these suspended namespaces: {}. If their PVCs have the current data, run `cinderbank"
        " resume -n NAMESPACE` (docs/suspend.md)."
    ),
    _RunState.HELD_BACK: (
        "No run has started in these namespaces, because they have earlier backups and their PVCs may still be empty:"
        " {}. Restore them if necessary (docs/disaster-recovery.md), then run `cinderbank init --cluster --now`."
    ),
}


def with_new_trigger(cluster: Cluster, name: str, spec: Raw) -> Raw:
    """Return the spec of the ClusterBackupBank `name` with a trigger. Raises InvalidSpec if no run should start."""
    parent = ClusterBackupBankSpec.read(spec, "spec")
    if is_read_only(parent.bank):
        raise InvalidSpec("--now starts backups, but this bank is read-only; omit --now")
    if parent.policy is None:
        raise InvalidSpec("--now runs the default policy, but spec.policy is not set; omit --now")
    if recreated := _recreated_pvcs(cluster, name):
        # The backup of an empty volume would become the newest one of that name, which restores choose by default.
        raise InvalidSpec(
            f"--now would back up PVCs that may have been recreated empty: {format_names(recreated)}. `cinderbank get"
            " cbank` shows how to restore them first. If their data is right, set a new trigger instead of --now:"
            " --set policy.trigger=TEXT. Nothing was changed"
        )
    return deep_merge(spec, {"policy": {"trigger": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}})


def _recreated_pvcs(cluster: Cluster, name: str) -> list[str]:
    banks = cluster.all(BACKUP_BANK, f"{CLUSTER_BANK_LABEL}={name}", everywhere=True)
    return [each.label for each in pvc_verdicts(banks) if each.pvc.has_earlier_backups]


def report_run(cluster: Cluster, raw: Raw) -> int:
    """Wait until the run of this ready ClusterBackupBank has created its backups. Say where it has started and what it
    has left out, and return the exit code."""
    parent = ClusterBackupBank(raw)
    trigger = (parent.spec.policy.trigger if parent.spec.policy else None) or ""
    name = parent.metadata.name
    policies = _await_runs(cluster, trigger, lambda each: _is_default(each, name), f"{CLUSTER_BANK_LABEL}={name}")
    policies += _run_policies_of_teams(cluster, name, trigger, defaults=policies)
    namespaces: dict[_RunState, list[str]] = {state: [] for state in _RunState}
    for state, namespace in dict.fromkeys((_run_state(each, trigger), each.metadata.namespace) for each in policies):
        namespaces[state].append(namespace)
    # A namespace has no default policy if, for example, an object of the team has its name.
    with_problem = {each.namespace for each in parent.status.problems or ()}
    namespaces[_RunState.WAITING] += sorted(with_problem - {each.metadata.namespace for each in policies})
    if started := namespaces[_RunState.STARTED]:
        say(
            f"A run has started in these namespaces: {format_names(started)}. `kubectl wait {title(raw)}"
            " --for=condition=Protected --timeout=6h` waits until all PVCs have a recent backup."
        )
    problems = [
        text.format(format_names(namespaces[state])) for state, text in _NOT_STARTED.items() if namespaces[state]
    ]
    if skipped := _skipped_volumes(cluster, policies, trigger):
        problems.append(
            f"The run has skipped these volumes: {format_names(skipped)}. Usually an earlier backup is still running."
            " `cinderbank get backups -A` shows it; when it has ended, run `cinderbank init --cluster --now` again."
        )
    for problem in problems:
        say(problem)
    if problems:
        return FAILED
    if not started:
        say("No selected namespace has a PVC for this policy yet. The run starts in each when it gets its first one.")
    return OK


def _run_state(policy: VolumeBackupPolicy, trigger: str) -> _RunState:
    if reports_suspension(policy):
        return _RunState.SUSPENDED
    if policy.spec.trigger != trigger:
        # The operator passes no trigger to the new policy of a namespace that already has a bank, as at a recovery site.
        return _RunState.HELD_BACK
    if policy.status.last_trigger == trigger:
        return _RunState.STARTED
    is_current = policy.status.observed_generation == policy.metadata.generation
    if is_current and policy.holds("Ready") and not policy.status.volumes_selected:
        return _RunState.NOTHING_TO_DO
    return _RunState.WAITING


def _is_default(policy: VolumeBackupPolicy, cluster_bank: str) -> bool:
    return policy.metadata.name == cluster_bank


def _run_policies_of_teams(
    cluster: Cluster, name: str, trigger: str, defaults: Sequence[VolumeBackupPolicy]
) -> list[VolumeBackupPolicy]:
    """Trigger the policies to which a default policy leaves PVCs, and return them once their runs have started."""
    # In the other namespaces, the PVCs may be empty or outdated.
    may_run = (_RunState.STARTED, _RunState.NOTHING_TO_DO)
    namespaces = {each.metadata.namespace for each in defaults if _run_state(each, trigger) in may_run}
    triggered = set()
    for raw in list(cluster.all(VOLUME_BACKUP_POLICY, everywhere=True)):
        policy = VolumeBackupPolicy(raw)
        if policy.metadata.namespace in namespaces and _protects_pvcs(raw, name):
            cluster.api.merge_patch(cluster.path(raw), {"spec": {"trigger": trigger}})
            triggered.add(policy.metadata.uid)
    return _await_runs(cluster, trigger, lambda each: each.metadata.uid in triggered) if triggered else []


def _protects_pvcs(raw: Raw, cluster_bank: str) -> bool:
    """Return True for a team's policy on which the default policy relies. It covers the PVCs of any other itself."""
    policy = VolumeBackupPolicy(raw)
    if _is_default(policy, cluster_bank) or policy.spec.suspend or not policy.status.volumes_selected:
        return False
    try:
        return VolumeBackupPolicySpec.read(raw.get("spec"), "spec").writes_to_cluster_bank(cluster_bank)
    except InvalidSpec:
        return False


def _await_runs(
    cluster: Cluster, trigger: str, is_wanted: Callable[[VolumeBackupPolicy], bool], labels: str = ""
) -> list[VolumeBackupPolicy]:
    """Return the wanted policies once none waits for its run, or none has started one for some time. The operator
    starts the runs of a large cluster one after another."""
    fewest_waiting, deadline = None, 0.0
    while True:
        listed = cluster.all(VOLUME_BACKUP_POLICY, labels, everywhere=True)
        policies = [each for each in map(VolumeBackupPolicy, listed) if is_wanted(each)]
        waiting = sum(_run_state(each, trigger) is _RunState.WAITING for each in policies)
        if waiting and fewest_waiting is None:
            say("Waiting for the operator to create the backups. It continues if you interrupt this command.")
        if fewest_waiting is None or waiting < fewest_waiting:
            fewest_waiting, deadline = waiting, time.monotonic() + START_TIMEOUT_SECONDS
        if not waiting or time.monotonic() > deadline:
            return policies
        cluster.pause()


def _skipped_volumes(cluster: Cluster, policies: Sequence[VolumeBackupPolicy], trigger: str) -> list[str]:
    """Describe each selected volume for which a started run has created no VolumeBackup."""
    backups = cluster.all(VOLUME_BACKUP, f"{TRIGGER_LABEL}={trigger_digest(trigger)}", everywhere=True)
    included = {VolumeBackup(raw).metadata.labels.get(VOLUME_LABEL) for raw in backups}
    skipped = []
    for policy in policies:
        if _run_state(policy, trigger) is not _RunState.STARTED:
            continue
        names = {each.volume_id: each.name for each in policy.status.volumes}
        for volume_id in policy.status.selected_volume_ids or names:
            if volume_id not in included:
                skipped.append(f"{names.get(volume_id) or volume_id} in namespace {policy.metadata.namespace}")
    return skipped
