"""Builds what a ClusterBackupBank reports about the PVCs: for each namespace, and for the whole cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.cluster_backup_bank import MAX_LISTED_ENTRIES, ClusterBackupBankStatus, PvcEntry
from cinderbank.api.protection_status import (
    MAX_LISTED_PVCS,
    MAX_LISTED_RETAINED_VOLUMES,
    NamespaceProtection,
    PvcProtection,
    RetainedVolume,
)
from cinderbank.api.recovery_point import BANK_LABEL
from cinderbank.api.view import AnyKind, BackupBank, RecoveryPoint
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.controllers.cluster_bank.namespaces import NamespaceState
from cinderbank.controllers.cluster_bank.protection import (
    NOT_SELECTED,
    ActivePolicy,
    BoundPvc,
    judge_pvc,
    judge_suspended_pvc,
    rank_of,
    summarize_protection,
)
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.facts import Condition, VolumeId
from cinderbank.kube.objects import RECOVERY_POINT, key_of
from cinderbank.kube.paths import kind_path
from cinderbank.kube.summaries import is_default_policy
from cinderbank.model import parse_duration
from cinderbank.policy.clock_jumps import with_plausible_times
from cinderbank.policy.objective import ClusterCloud, Objective
from cinderbank.policy.volume_selection import last_by_volume, newest_good_backups

OWN_BANK_ONLY = "OwnBankOnly"


@dataclass(frozen=True, slots=True)
class Requirements:
    """What one ClusterBackupBank requires of the backups."""

    name: str
    default_policy: VolumeBackupPolicySpec | None
    cloud: ClusterCloud
    since: datetime
    """When the ClusterBackupBank was created."""


@dataclass(frozen=True, slots=True)
class NamespaceVerdicts:
    pvcs: Sequence[PvcProtection]
    """The least protected first."""
    retained_volumes: Sequence[RetainedVolume]

    def to_status(self) -> NamespaceProtection:
        return NamespaceProtection(
            pvc_count=len(self.pvcs),
            pvcs=tuple(self.pvcs[:MAX_LISTED_PVCS]),
            retained_volume_count=len(self.retained_volumes),
            retained_volumes=tuple(self.retained_volumes[:MAX_LISTED_RETAINED_VOLUMES]),
        )


def objective_of(spec: VolumeBackupPolicySpec, uid: str) -> Objective:
    """Raises InvalidSpec for an invalid schedule or duration."""
    return Objective(None if spec.rpo is None else parse_duration(spec.rpo, "spec.rpo"), spec.to_rules(uid))


def judge_namespace(
    context: Context, required: Requirements, state: NamespaceState, attached: Collection[VolumeId] = ()
) -> NamespaceVerdicts:
    """Judge the PVCs of a namespace. The `attached` volumes matter only if it is suspended."""
    if state.is_suspended:
        verdicts = {pvc: judge_suspended_pvc(pvc, attached) for pvc in state.pvcs}
    else:
        policies = [*_active_policies(context, required, state)]
        now = context.clock.now()
        verdicts = {pvc: judge_pvc(pvc, policies, required.since, now) for pvc in state.pvcs}
    if state.is_selected:
        found = [*_with_earlier_backups(context, required.name, state, verdicts), *state.pvcs_without_volume]
    else:
        # Only its own policies can protect this namespace, and their failures are no problem of the cluster.
        found = [it.model_copy(update={"reason": NOT_SELECTED}) if it.reason else it for it in verdicts.values()]
    found.sort(key=lambda each: (rank_of(each.reason), each.name))
    retained = sorted(state.retained_volumes, key=lambda each: (each.pvc, each.persistent_volume))
    return NamespaceVerdicts(found, retained)


def _active_policies(context: Context, required: Requirements, state: NamespaceState) -> Iterator[ActivePolicy]:
    inventory = context.inventory
    now = context.clock.now()
    backups = [*filter(required.cloud.is_source_of, with_plausible_times(inventory.policy_backups(state.name), now))]
    for raw in state.policies.values():
        key = key_of(raw)
        try:
            spec = VolumeBackupPolicySpec.read(raw.get("spec"), "spec")
            objective = objective_of(spec, key.uid)
        except InvalidSpec:
            continue  # the policy reports that, and protects nothing
        if spec.suspend or AnyKind(raw).is_deleting:
            continue
        if required.default_policy is not None and state.is_selected:
            # The cluster's objective also applies to the team's policies, with the jitter of the default policy.
            default_uid = AnyKind(state.policies.get(required.name, raw)).metadata.uid
            objective = objective_of(required.default_policy, default_uid)
        bank_name = spec.template.spec.bank_ref.name
        own_backups = with_plausible_times(inventory.children(state.name, key.name), now)
        last = last_by_volume(filter(required.cloud.is_source_of, own_backups))
        selected = inventory.selection_of(key)
        yield ActivePolicy(
            objective,
            is_default=is_default_policy(raw),
            is_bank_ready=_accepts_backups(BackupBank(state.banks.get(bank_name))),
            selected=last if selected is None else selected,
            newest_good=newest_good_backups(each for each in backups if each.bank == bank_name),
            last=last,
        )


def _accepts_backups(bank: BackupBank) -> bool:
    if not bank.raw or bank.is_deleting or is_read_only(bank.spec):
        return False
    return bank.holds("Ready") is not False


def _with_earlier_backups(
    context: Context, bank: str, state: NamespaceState, verdicts: Mapping[BoundPvc, PvcProtection]
) -> list[PvcProtection]:
    """Mark the PVCs that look recreated: their volume is new and was not restored, but their name has backups."""
    new = {pvc for pvc, verdict in verdicts.items() if verdict.reason == "NoBackupYet" and not pvc.is_restored}
    catalog = BackupBank(state.banks.get(bank)).status.catalog
    if not new or catalog is None or not catalog.recovery_points:
        return [*verdicts.values()]
    volumes_by_pvc: dict[str, set[VolumeId]] = {}
    with suppress(CinderbankError):  # the mark is only a hint
        for raw in context.api.list_all(kind_path(RECOVERY_POINT, state.name), f"{BANK_LABEL}={bank}"):
            point = RecoveryPoint(raw)
            volumes_by_pvc.setdefault(point.status.claim or "", set()).add(VolumeId(point.spec.volume_id))
    found = dict(verdicts)
    for pvc in new:
        volumes = volumes_by_pvc.get(f"{state.name}/{pvc.name}", set())
        if volumes and pvc.volume_id not in volumes:
            found[pvc] = verdicts[pvc].model_copy(update={"has_earlier_backups": True})
    return [*found.values()]


def with_overview(
    status: ClusterBackupBankStatus, namespaces: Mapping[str, NamespaceVerdicts]
) -> tuple[ClusterBackupBankStatus, Condition]:
    """Return the status with the counts and lists of all namespaces, and the condition Protected."""
    entries: list[PvcEntry] = []
    own_bank_only: list[PvcEntry] = []
    retained: list[RetainedVolume] = []
    for name, verdicts in sorted(namespaces.items()):
        retained += verdicts.retained_volumes
        for pvc in verdicts.pvcs:
            entry = PvcEntry(
                namespace=name, name=pvc.name, reason=pvc.reason or "", has_earlier_backups=pvc.has_earlier_backups
            )
            entries.append(entry)
            if pvc.own_bank_only:
                own_bank_only.append(entry.model_copy(update={"reason": OWN_BANK_ONLY}))
    counts, not_protected, protected = summarize_protection(entries)
    changes = {
        "pvcs": counts.model_copy(update={"own_bank_only": len(own_bank_only)}),
        "not_protected": tuple(not_protected[:MAX_LISTED_ENTRIES]) or None,
        "own_bank_only": tuple(own_bank_only[:MAX_LISTED_ENTRIES]) or None,
        "retained_volume_count": len(retained),
        "retained_volumes": tuple(retained[:MAX_LISTED_ENTRIES]) or None,
    }
    return status.model_copy(update=changes), protected
