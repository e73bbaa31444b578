"""Warns if one command restores volumes that need each other from different runs of their policy. Pure functions.

Each name means its own newest backup. After a run in which one volume has failed, these are not of one freeze.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from cinderbank.api.view import VolumeBackup
from cinderbank.bank.catalog.run_choice import RUNS_DIFFER
from cinderbank.client.restore.dry_run import PlannedRestore
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import Raw
from cinderbank.kube.summaries import child_of
from cinderbank.policy.consistency_groups import INTERDEPENDENT_KINDS, complete_groups
from cinderbank.policy.volume_selection import POLICY_LABEL, Child


def with_runs_apart(plans: Sequence[PlannedRestore], backups: Iterable[Raw]) -> list[PlannedRestore]:
    """Adds the warning to each plan that it concerns. `backups` are the VolumeBackups of the namespace."""
    policies: dict[str, list[Child]] = defaultdict(list)
    for raw in backups:
        if child := child_of(raw):
            policies[VolumeBackup(raw).metadata.labels[POLICY_LABEL]].append(child)
    stored = [(each.resolved.site, each.resolved.backup_id) for each in plans]
    wanted, warnings = set(stored), dict[object, RunWarning]()
    for policy, children in policies.items():
        for unit in _units([each for each in children if each.stored in wanted]):
            if _are_apart(unit, children):
                warnings |= dict.fromkeys((each.stored for each in unit), _warning(policy, unit, children))
    return [each.noting([warnings[key]]) if key in warnings else each for each, key in zip(plans, stored, strict=True)]


def _units(planned: Sequence[Child]) -> Iterator[list[Child]]:
    yield [each for each in planned if each.has_hooks]
    for server_id in {each.server_id for each in planned} - {""}:
        yield [each for each in planned if each.server_id == server_id and not each.has_hooks]


def _are_apart(unit: Sequence[Child], children: Iterable[Child]) -> bool:
    """Return True if the run of one backup included a volume whose chosen backup is from another run."""
    taken, runs = {each.volume_id: each.run_at for each in unit}, {each.run_at for each in unit}
    return any(each.run_at in runs and taken.get(each.volume_id, each.run_at) != each.run_at for each in children)


def _warning(policy: str, unit: Sequence[Child], children: Sequence[Child]) -> RunWarning:
    volumes, oldest = {each.volume_id for each in unit}, min(unit, key=lambda each: each.run_at)
    message = (
        f"policy {policy} backs these volumes up together, but their backups are from different runs, so their data"
        f" may not be consistent: the backup of volume {oldest.volume_id} is the oldest"
    )
    for group in complete_groups((each for each in children if each.run_at <= oldest.run_at), {}):
        if group.kind in INTERDEPENDENT_KINDS and volumes <= {each.volume_id for each in group.members}:
            last = max(each.point_at for each in group.members)
            return RunWarning(RUNS_DIFFER, f"{message}. For the last complete run, use --as-of {last.isoformat()}")
    return RunWarning(RUNS_DIFFER, message)
