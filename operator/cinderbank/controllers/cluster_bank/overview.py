"""Builds what a ClusterBackupBank reports about the PVCs: for each namespace, and for the whole cluster."""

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
    BankContents,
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
from cinderbank.policy.clock_jumps import with_plausible_times
from cinderbank.policy.objective import is_in_cluster_bank
from cinderbank.policy.volume_selection import last_by_volume, newest_good_backups


@dataclass(frozen=True, slots=True)
class Requirements:
    """What one ClusterBackupBank requires of the backups."""

    name: str
    default_policy: VolumeBackupPolicySpec | None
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


def judge_namespace(
    context: Context, required: Requirements, state: NamespaceState, attached: Collection[VolumeId] = ()
) -> NamespaceVerdicts:
    """Judge the PVCs of a namespace. The `attached` volumes matter only if it is suspended."""
    if not state.is_selected:
        # Whatever its own policies do, the cluster's bank gets no backups of this namespace.
        found = [PvcProtection(name=it.name, volume_id=it.volume_id, reason=NOT_SELECTED) for it in state.pvcs]
    elif state.is_suspended:
        found = [*(judge_suspended_pvc(pvc, attached) for pvc in state.pvcs), *state.pvcs_without_volume]
    else:
        policies = [*_active_policies(context, required, state)]
        bank = _read_bank(context, required.name, state.name)
        now = context.clock.now()
        verdicts = {pvc: judge_pvc(pvc, policies, bank, required.since, now) for pvc in state.pvcs}
        found = [*_with_earlier_backups(context, required.name, state, verdicts), *state.pvcs_without_volume]
    found.sort(key=lambda each: (rank_of(each.reason), each.name))
    retained = sorted(state.retained_volumes, key=lambda each: (each.pvc, each.persistent_volume))
    return NamespaceVerdicts(found, retained)


def _read_bank(context: Context, bank: str, namespace: str) -> BankContents:
    of_policies = with_plausible_times(context.inventory.policy_backups(namespace), context.clock.now())
    backups = (each for each in of_policies if is_in_cluster_bank(each, bank))
    return BankContents(newest_good_backups(backups), context.inventory.restorable(namespace, bank))


def _active_policies(context: Context, required: Requirements, state: NamespaceState) -> Iterator[ActivePolicy]:
    inventory = context.inventory
    now = context.clock.now()
    for raw in state.policies.values():
        key = key_of(raw)
        try:
            spec = VolumeBackupPolicySpec.read(raw.get("spec"), "spec")
            objective = spec.to_objective(key.uid)
        except InvalidSpec:
            continue  # the policy reports that, and protects nothing
        if spec.suspend or AnyKind(raw).is_deleting or not spec.writes_to_cluster_bank(required.name):
            continue
        if required.default_policy is not None:
            # The cluster's objective also applies to the team's policies, with the jitter of the default policy.
            default_uid = AnyKind(state.policies.get(required.name, raw)).metadata.uid
            objective = required.default_policy.to_objective(default_uid)
        children = with_plausible_times(inventory.children(state.name, key.name), now)
        last = last_by_volume(each for each in children if is_in_cluster_bank(each, required.name))
        selected = inventory.selection_of(key)
        yield ActivePolicy(
            objective,
            is_default=is_default_policy(raw),
            is_bank_ready=_accepts_backups(BackupBank(state.banks.get(required.name))),
            selected=last if selected is None else selected,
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
            volumes_by_pvc.setdefault(point.status.pvc or "", set()).add(VolumeId(point.spec.volume_id))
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
    retained: list[RetainedVolume] = []
    for name, verdicts in sorted(namespaces.items()):
        retained += verdicts.retained_volumes
        for pvc in verdicts.pvcs:
            entry = PvcEntry(
                namespace=name, name=pvc.name, reason=pvc.reason or "", has_earlier_backups=pvc.has_earlier_backups
            )
            entries.append(entry)
    counts, not_protected, protected = summarize_protection(entries)
    changes = {
        "pvcs": counts,
        "not_protected": tuple(not_protected[:MAX_LISTED_ENTRIES]) or None,
        "retained_volume_count": len(retained),
        "retained_volumes": tuple(retained[:MAX_LISTED_ENTRIES]) or None,
    }
    return status.model_copy(update=changes), protected
