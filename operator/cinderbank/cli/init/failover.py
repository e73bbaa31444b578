"""The second half of `cinderbank init --failover-from`: starts the backups of the recovery site."""

import time
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from cinderbank.api.suspension import reports_suspension
from cinderbank.api.view import VolumeBackup, VolumeBackupPolicy, VolumeRestore
from cinderbank.cli.backends.in_cluster import watch
from cinderbank.cli.cluster import suggest
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.init.options import InitOptions
from cinderbank.cli.output.formats import say
from cinderbank.cli.progress import report_results
from cinderbank.cli.restore.confirm import FIRST_BACKUP_MAY_BE_FULL
from cinderbank.client.advice import find_problems, has_succeeded, is_stalled
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.policy.specs import DAILY_SCHEDULE, default_rpo, policy_body, policy_spec
from cinderbank.client.pvc.rollbacks import PvcRestore, RestoreHistory
from cinderbank.client.restore.losses import lost_properties
from cinderbank.errors import InvalidSpec, format_names
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Raw
from cinderbank.lineage import CSI_PVC_NAMESPACE
from cinderbank.policy.volume_selection import POLICY_LABEL, TRIGGER_LABEL, VOLUME_LABEL, trigger_digest
from cinderbank.restore.standby_state import StandbyMode

MAX_POLICY_IDS = 256
START_TIMEOUT_SECONDS = 180.0


def restores_from(cluster: Cluster, bank: str, site: str, own_bank: str = "") -> list[Raw]:
    """Return the restores that created a volume from this BackupBank. Raises InvalidSpec if `site` is the lost site or
    a restore is unfinished. A second failover reads the other site's backups through `own_bank`, so those count too."""
    found, restores = [], list(cluster.all(VOLUME_RESTORE))
    restored_ids = {VolumeRestore(raw).status.created_volume_id for raw in restores}
    for raw in restores:
        spec, resolved = VolumeRestore(raw).spec, VolumeRestore(raw).status.resolved
        keeps_no_volume = spec.dry_run or spec.drill or spec.standby is StandbyMode.UPDATE
        if not resolved or keeps_no_volume or PvcRestore(raw).is_given_up:
            continue
        if resolved.bank_name != bank and (resolved.bank_name != own_bank or resolved.site == site):
            continue
        source = VolumeRestore(raw).status.source
        if resolved.site == site and not (source and source.id in restored_ids):
            raise InvalidSpec(
                f"--site {site} is the site that {title(raw)} was restored from; give this one a new name"
            )
        if not has_succeeded(raw):
            raise InvalidSpec(f"{title(raw)} has not finished; wait for it or cancel it, then run this command again")
        found.append(raw)
    return found


def run_policies(
    cluster: Cluster, bank: str, credentials: Raw, restores: Sequence[Raw], arguments: InitOptions
) -> tuple[list[Raw], bool]:
    """Start a run of each policy of the bank, or of a new policy if it has none. Return their VolumeBackups, and
    whether every policy has run and every restored volume is included."""
    trigger = datetime.now(UTC).isoformat()
    policies = [
        raw
        for raw in cluster.all(VOLUME_BACKUP_POLICY)
        if VolumeBackupPolicy(raw).spec.template.spec.bank_ref.name == bank
    ]
    for body in () if policies else _new_policies(restores, cluster.namespace, bank, credentials):
        policies.append(cluster.create(body))
        keep = suggest(arguments, "schedule", "--name", body["metadata"]["name"], "--keep-daily", "7")
        say(f"Created {title(body)}, which runs daily at 02:00 UTC and keeps all backups. {keep} limits them.")
    started = []
    for raw in policies:
        if (policy := VolumeBackupPolicy(raw)).spec.suspend:
            resume = suggest(arguments, "schedule", "--name", policy.metadata.name, "--set", "suspend=false")
            say(f"{title(raw)} is suspended, and is skipped. {resume} resumes it.")
        elif reports_suspension(policy):
            say(f"{title(raw)} is skipped, as its namespace is suspended. {suggest(arguments, 'resume')} resumes it.")
        else:
            started.append(cluster.api.merge_patch(cluster.path(raw), {"spec": {"trigger": trigger}}))
    stuck = _wait_for_runs_to_start(cluster, started, trigger)
    for raw in stuck:
        cause = next((f"{each.reason}: {each.message}" for each in find_problems(raw)), "the operator has not answered")
        say(f"{title(raw)} has not started a run: {cause}")
    backups = _backups_since_trigger(cluster, bank, trigger)
    if (missing := _unprotected_volumes(cluster, restores, backups)) or not backups:
        what = f"these restored volumes: {format_names(missing)}" if missing else f"a volume into bank/{bank}"
        say(
            f"No policy backs up {what}. Deploy the application, or add a policy with"
            f" {suggest(arguments, 'schedule')}. Then run this command again."
        )
    return backups, bool(backups) and not stuck and not missing


def wait_for_backups(
    runs: Sequence[tuple[Cluster, list[Raw], InitOptions]], failed: Sequence[str], arguments: InitOptions
) -> int:
    """Wait for the backups of each namespace and return the exit code. `failed` lists namespaces with a problem."""
    ended: list[Raw] = []
    if runs:
        say(f"Waiting for the backups; {FIRST_BACKUP_MAY_BE_FULL}. They continue if you interrupt this command.")
    for cluster, backups, options in runs:
        ended += watch(cluster, backups, options, lambda raw: has_succeeded(raw) or is_stalled(raw))
    losses = lost_properties(ended, is_accepted=arguments.allow_incomplete)
    if ended:
        report_results(ended, arguments.output, losses)
    if namespaces := {*failed, *(VolumeBackup(raw).metadata.namespace for raw in ended if not has_succeeded(raw))}:
        say(
            f"These namespaces are not fully protected: {format_names(sorted(namespaces))}."
            " Run the same command to retry."
        )
        return FAILED
    if losses:
        return FAILED
    say(
        "It would then run the policies, or create one." if arguments.dry_run else "The restored volumes are protected."
    )
    return OK


def _new_policies(restores: Sequence[Raw], namespace: str, bank: str, credentials: Raw) -> Iterator[Raw]:
    """Yield policies for the restored volumes. PVCs are selected by namespace, as a rollback changes volume IDs."""
    found = list(map(PvcRestore, restores))
    ids = [each.view.status.created_volume_id for each in found if not each.pvc]
    selectors: list[Raw] = [{"metadata": {CSI_PVC_NAMESPACE: namespace}}] if len(ids) < len(found) else []
    selectors += ({"volumeIDs": ids[at : at + MAX_POLICY_IDS]} for at in range(0, len(ids), MAX_POLICY_IDS))
    for number, selector in enumerate(selectors, 1):
        spec = policy_spec(selector, DAILY_SCHEDULE, "Etc/UTC", {}, bank, credentials)
        yield policy_body(f"restored-{number}" if number > 1 else "restored", spec | {"rpo": default_rpo(spec)})


def _wait_for_runs_to_start(cluster: Cluster, policies: list[Raw], trigger: str) -> list[Raw]:
    """Wait for the triggered runs to start, and return the policies whose run has not started in time."""
    deadline = time.monotonic() + START_TIMEOUT_SECONDS
    for current in cluster.follow(policies):
        waiting = [raw for raw in current if VolumeBackupPolicy(raw).status.last_trigger != trigger]
        if not waiting or time.monotonic() > deadline:
            break
    return waiting


def _backups_since_trigger(cluster: Cluster, bank: str, trigger: str) -> list[Raw]:
    """Return the backups of the triggered runs, and those that were already running, whose volumes a run skips."""
    began = datetime.fromisoformat(trigger).replace(microsecond=0)

    def is_relevant(backup: VolumeBackup) -> bool:
        is_ours = backup.metadata.labels.get(TRIGGER_LABEL) == trigger_digest(trigger)
        return is_ours or (backup.spec.bank_ref.name == bank and (backup.status.completed_at or began) >= began)

    return [raw for raw in cluster.all(VOLUME_BACKUP, POLICY_LABEL) if is_relevant(VolumeBackup(raw))]


def _unprotected_volumes(cluster: Cluster, restores: Sequence[Raw], backups: Sequence[Raw]) -> list[str]:
    """Describe each restored volume that has none of `backups`, unless another restored volume of its PVC has one."""
    included = {VolumeBackup(raw).metadata.labels.get(VOLUME_LABEL) for raw in backups}
    history = RestoreHistory(cluster.all(VOLUME_RESTORE))
    return [
        f"{each.view.status.created_volume_id} ({f'PVC {each.pvc}' if each.pvc else each.title})"
        for each in map(PvcRestore, restores)
        if included.isdisjoint(it.view.status.created_volume_id for it in (each, *history.into(each.pvc)))
    ]
