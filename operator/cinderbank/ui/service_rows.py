"""Builds the rows of what works continuously: policies, standbys and banks. Pure functions."""

from collections import Counter
from datetime import UTC, datetime
from typing import Any

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.bank_status import CatalogStatus
from cinderbank.api.suspension import reports_suspension
from cinderbank.api.view import BackupBank, VolumeBackupPolicy, VolumeStandby, or_empty, raw_json
from cinderbank.client.advice import find_problems
from cinderbank.client.catalog.sync import can_request_sync
from cinderbank.client.cluster import format_credentials
from cinderbank.client.object_lock import format_lock_setting
from cinderbank.client.policy.descriptions import retention_in_words, schedule_in_words, selection_in_words
from cinderbank.client.policy.updates import is_default_policy, manager_of
from cinderbank.client.root_disks import left_out_warning
from cinderbank.client.volumes.backups import LATE_SECONDS
from cinderbank.client.volumes.health import Health
from cinderbank.client.volumes.objects import CachedObject, unix_time
from cinderbank.client.volumes.open_requests import awaits_sync
from cinderbank.client.volumes.overview import Overview
from cinderbank.client.volumes.summaries import protecting
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, Name, Raw
from cinderbank.ui.states import READY, State, ready_unless


def policy_rows(overview: Overview, now: float) -> list[Raw]:
    """Return the rows of the policies, first those that are not Ready."""
    backed_up: Counter[Name] = Counter()
    for volume in overview.volumes:
        if protecting(volume.backups, now):
            backed_up.update((policy.namespace, policy.name) for policy in volume.policies)
    items = overview.objects[VOLUME_BACKUP_POLICY]
    rows = [_policy_row(item, overview.health, backed_up[item.namespace, item.name], now) for item in items]
    return sorted(rows, key=_policy_order)


def _policy_state(item: CachedObject, health: Health, now: float) -> State:
    policy = VolumeBackupPolicy(item.raw)
    problems = find_problems(item.raw or {}, datetime.fromtimestamp(now, UTC))
    if fault := next((each for each in problems if not each.passes), None):
        return ready_unless(fault)
    if reports_suspension(policy):
        return State("Namespace suspended", "warning")
    if policy.spec.suspend:
        return State("Suspended", "warning")
    if problem := health.policy_problem(policy):
        return ready_unless(problem)
    if not item.ready:
        return State(item.reason, "neutral")
    if policy.status.observed_generation != policy.metadata.generation:
        return State("Pending", "neutral")
    return State("Late", "bad") if unix_time(policy.status.next_run_time) < now - LATE_SECONDS else READY


def _policy_row(item: CachedObject, health: Health, backed_up: int, now: float) -> Raw:
    policy = VolumeBackupPolicy(item.raw)
    spec, status = policy.spec, policy.status
    is_current = status.observed_generation == policy.metadata.generation
    next_run = unix_time(status.next_run_time) if is_current and not spec.suspend else 0
    names_all_volumes = len(status.selected_volume_ids or status.volumes) == status.volumes_selected
    return {
        "namespace": item.namespace,
        "name": item.name,
        **_policy_state(item, health, now)._asdict(),
        "schedule": spec.schedule,
        "timeZone": spec.time_zone,
        "bank": spec.template.spec.bank_ref.name,
        "nextRun": next_run,
        "selected": status.volumes_selected,
        # The status counts only the policy's own backups, but the list of volumes counts all.
        "covered": backed_up if names_all_volumes else status.volumes_covered,
        "suspended": spec.suspend,
        "runs": schedule_in_words(spec.schedule),
        "selects": selection_in_words(spec),
        "warning": left_out_warning(policy),
        "keeps": retention_in_words(spec.retention),
        "isDefault": is_default_policy(item.raw or {}),
        "manager": manager_of(item.raw or {}),
    }


def _policy_order(row: Raw) -> tuple[Any, ...]:
    return row["severity"] == "good", row["nextRun"], row["namespace"], row["name"]


def standby_row(item: CachedObject, health: Health) -> Raw:
    standby = VolumeStandby(item.raw)
    problem = (
        health.operator_problem(item.namespace)
        or health.bank_problem(item.namespace, standby.spec.bank_ref.name)
        or health.cloud_problem(item.namespace, format_credentials(raw_json(standby.spec.cloud_credentials_ref)))
    )
    state = ready_unless(problem) if item.ready else State(item.reason, "bad")
    return {
        "namespace": item.namespace,
        "name": item.name,
        "site": standby.spec.site,
        **state._asdict(),
        "message": problem.message if item.ready and problem else standby.condition("Ready").message,
        "volumes": standby.status.volume_count,
        "readyVolumes": standby.status.ready_count,
        "oldestSnapshotAt": unix_time(standby.status.oldest_snapshot_at),
    }


def bank_row(item: CachedObject, health: Health) -> Raw:
    bank = BackupBank(item.raw)
    size = bank.status.size
    problem = health.bank_problem(item.namespace, item.name) or health.operator_problem(item.namespace)
    state = ready_unless(problem) if item.ready else State(item.reason, "bad")
    counts, copy_to, copies = bank.status.counts, bank.spec.copy_to, bank.status.copies
    return {
        "namespace": item.namespace,
        "name": item.name,
        "site": item.site,
        "clusterBank": bank.spec.cluster_bank,
        "readOnly": is_read_only(bank.spec),
        "lock": format_lock_setting(bank.spec),
        "at": unix_time(bank.spec.at) or None,
        **state._asdict(),
        "size": size.current if size else None,
        "sizeAt": unix_time(size.measured_time) if size else None,
        "backups": counts.backups if counts else None,
        "stored": counts.stored if counts else None,
        "copyTo": copy_to.name if copy_to else None,
        "uncopied": copies.missing if copies else None,
        "syncedAt": unix_time(or_empty(bank.status.catalog, CatalogStatus).last_sync_time),
        "canSync": can_request_sync(item.raw or {}),
        "isSyncing": awaits_sync(bank),
    }
