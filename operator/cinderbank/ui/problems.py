"""Builds the list of problems. Pure functions."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import asdict
from datetime import datetime
from typing import Any

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.view import BackupBank, BankCheck, VolumeBackup, VolumeRestore
from cinderbank.client.advice import ObjectProblem, find_problems, kind_word
from cinderbank.client.cluster import KIND_WORDS
from cinderbank.client.volumes.objects import ByKind, CachedObject
from cinderbank.client.volumes.overview import Overview
from cinderbank.kube.objects import (
    BACKUP_BANK,
    BANK_CHECK,
    CLUSTER_BACKUP_BANK,
    RECOVERY_POINT,
    VOLUME_BACKUP,
    VOLUME_BACKUP_POLICY,
    VOLUME_RESTORE,
    VOLUME_STANDBY,
    Raw,
)
from cinderbank.runs.state import TERMINAL_PHASES
from cinderbank.ui.cluster_banks import cluster_bank_problems
from cinderbank.ui.wording import for_the_page

RUN_KINDS = (VOLUME_BACKUP, VOLUME_RESTORE, BANK_CHECK)
_NO_POLICY = ObjectProblem(
    "NoPolicy",
    "no policy makes backups in this namespace",
    "Nothing is backed up on a schedule.",
    "Choose Protect beside a volume, or Protect… to enter its name. `cinderbank schedule` can select many at once.",
)


def problem_rows(overview: Overview, now: datetime) -> list[Raw]:
    """Return the problems, first those of the operator and the banks, which cause others."""
    by_kind = overview.objects
    rows: list[Raw] = []
    for item in by_kind[CLUSTER_BACKUP_BANK]:
        rows += cluster_bank_problems(item, now)
    rows += _object_problems(by_kind, now)
    return [*_operator_problems(overview, rows), *rows, *_namespaces_without_policy(by_kind)]


def kind_label(item: CachedObject) -> str:
    return kind_word(VolumeRestore(item.raw)) if item.kind == VOLUME_RESTORE else KIND_WORDS[item.kind]


def _operator_problems(overview: Overview, reported: Iterable[Raw]) -> Iterator[Raw]:
    """Yield the signs of a stopped operator that no object's status shows, such as a Run now without a reaction."""
    explained = {row["namespace"] for row in reported if row["reason"] == "NotSeen"}
    if "" in explained:  # a ClusterBackupBank says it for all namespaces
        return
    for namespace in sorted({bank.namespace for bank in overview.objects[BACKUP_BANK]} - explained):
        if problem := overview.health.operator_problem(namespace):
            yield {"what": "namespace", "namespace": "", "name": namespace, **asdict(problem)}


def _namespaces_without_policy(by_kind: ByKind) -> Iterator[Raw]:
    """Yield a bank of each namespace that is set up for backups, and makes none. A standby's namespace need not."""
    covered = {each.namespace for each in (*by_kind[VOLUME_BACKUP_POLICY], *by_kind[VOLUME_STANDBY])}
    for item in by_kind[BACKUP_BANK]:
        spec = BackupBank(item.raw).spec
        if not (item.namespace in covered or spec.cluster_bank or is_read_only(spec)):
            covered.add(item.namespace)
            yield {"what": "bank", "namespace": item.namespace, "name": item.name, **asdict(_NO_POLICY)}


def _object_problems(by_kind: ByKind, now: datetime) -> Iterator[Raw]:
    """Omit runs that were canceled, only wait, or were retried successfully."""
    succeeded = (item for kind in RUN_KINDS for item in by_kind[kind] if item.ready)
    succeeded_at = {
        key: item.created_at for item in sorted(succeeded, key=lambda each: each.created_at) for key in _task_keys(item)
    }
    for kind in (
        BACKUP_BANK,
        VOLUME_RESTORE,
        VOLUME_BACKUP,
        BANK_CHECK,
        RECOVERY_POINT,
        VOLUME_BACKUP_POLICY,
        VOLUME_STANDBY,
    ):
        for item in sorted((each for each in by_kind[kind] if each.raw), key=lambda each: -each.created_at):
            has_ended = item.phase in TERMINAL_PHASES
            if item.phase == "Canceled" or (has_ended and succeeded_at.get(_task_keys(item)[0], 0) > item.created_at):
                continue
            for problem in find_problems(item.raw or {}, now):
                if not (problem.passes and kind in RUN_KINDS and item.phase != "Failed"):
                    subject = {"namespace": item.namespace, "name": item.name, "volume": item.volume_name}
                    subject["phase"] = item.phase if kind in RUN_KINDS else ""
                    yield {"what": kind_label(item), "time": item.ended_at, **subject, **asdict(for_the_page(problem))}


def _task_keys(item: CachedObject) -> list[tuple[Any, ...]]:
    """Return keys that identify what a run does, the most exact first. A retry has the same keys."""
    if item.kind == VOLUME_BACKUP:
        subjects: list[object] = [item.volume_id or VolumeBackup(item.raw).spec.source.volume_id, item.volume_name]
    elif item.kind == BANK_CHECK:
        subjects = [(item.backup_id, BankCheck(item.raw).spec.level)]
    else:  # an undo and an empty volume have no backup, but a PVC
        pvc = VolumeRestore(item.raw).spec.target.persistent_volume_claim
        subjects = [item.backup_id, pvc and pvc.mode and pvc.name]
    return [(item.namespace, kind_label(item), item.bank, it) for it in list(filter(None, subjects)) or [item.name]]


def group_problems(rows: Iterable[Raw], max_objects: int) -> list[Raw]:
    """Group problems by reason, so that a thousand backups that fail in the same way are one row."""
    groups: dict[tuple[str, str, str], list[Raw]] = defaultdict(list)
    for row in rows:
        groups[row["reason"], row["meaning"], row["action"]].append(row)
    return [
        {"reason": reason, "meaning": meaning, "action": action, "count": len(found), "objects": found[:max_objects]}
        for (reason, meaning, action), found in groups.items()
    ]
