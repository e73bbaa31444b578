"""Reads what a ClusterBackupBank needs to know about every namespace, with one list request for each kind."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.cluster_backup_bank import ClusterBackupBankSpec
from cinderbank.api.view import EPOCH, AnyKind, BackupBank
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.controllers.cluster_bank.children import is_child
from cinderbank.controllers.cluster_bank.protection import ActivePolicy, BoundPvc, Objective
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import InvalidSpec
from cinderbank.facts import VolumeId
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP_POLICY, Raw, key_of
from cinderbank.kube.paths import kind_path
from cinderbank.model import parse_duration
from cinderbank.policy.volume_selection import last_by_volume, newest_good_backups

NAMESPACES_PATH = "/api/v1/namespaces"


@dataclass(slots=True)
class NamespaceState:
    is_selected: bool
    pvcs: list[BoundPvc] = field(default_factory=list)
    needs_bank: bool = False
    """True if it has a Cinder PVC, or an unbound one, which may wait for a restore."""
    is_stored: bool = False
    """True if the prefix has its bank."""
    banks: dict[str, Raw] = field(default_factory=dict)
    policies: dict[str, Raw] = field(default_factory=dict)


def read_namespaces(context: Context, spec: ClusterBackupBankSpec) -> dict[str, NamespaceState]:
    """Return all namespaces, except the operator's and those that are being deleted. Raises API errors."""
    api, access, exclude = context.api, context.cluster_access, spec.policy.exclude if spec.policy else None
    found = {
        raw["metadata"]["name"]: NamespaceState(access.selects(spec, raw))
        for raw in api.list_all(NAMESPACES_PATH)
        if not AnyKind(raw).is_deleting and raw["metadata"]["name"] != access.secrets_namespace
    }
    bound = []
    for raw in api.list_all("/api/v1/persistentvolumeclaims"):
        metadata = AnyKind(raw).metadata
        if (state := found.get(metadata.namespace)) is None:
            continue
        if (raw.get("status") or {}).get("phase") == "Bound":
            is_excluded = exclude is not None and exclude.match_labels.items() <= metadata.labels.items()
            bound.append((state, metadata.uid, BoundPvc(metadata.name, None, EPOCH, is_excluded)))
        else:
            state.needs_bank = True
    # The PersistentVolumes are listed after the PVCs, so that none of a bound PVC is missing.
    owners = access.owners.by_volume(is_fresh=True)
    volumes = {it.pvc_uid: (VolumeId(handle), it.created_at) for handle, each in owners.items() for it in each}
    for state, uid, pvc in bound:
        volume_id, bound_at = volumes.get(uid, (None, EPOCH))
        state.pvcs.append(replace(pvc, volume_id=volume_id, bound_at=bound_at))
        state.needs_bank |= volume_id is not None
    for kind in (BACKUP_BANK, VOLUME_BACKUP_POLICY):
        for raw in api.list_all(kind_path(kind, None)):
            if state := found.get(raw["metadata"]["namespace"]):
                (state.banks if kind == BACKUP_BANK else state.policies)[raw["metadata"]["name"]] = raw
    return found


def objective_of(spec: VolumeBackupPolicySpec, uid: str) -> Objective:
    """Raises InvalidSpec for an invalid schedule or duration."""
    return Objective(None if spec.rpo is None else parse_duration(spec.rpo, "spec.rpo"), spec.to_rules(uid))


def active_policies(
    context: Context, state: NamespaceState, default: VolumeBackupPolicySpec | None
) -> Iterator[ActivePolicy]:
    """Yield the namespace's working policies. The objective of the `default` policy also applies to those of teams."""
    for raw in state.policies.values():
        with suppress(InvalidSpec):  # the policy reports that, and protects nothing
            key, spec = key_of(raw), VolumeBackupPolicySpec.read(raw.get("spec"), "spec")
            if spec.suspend or AnyKind(raw).is_deleting:
                continue
            objective = objective_of(spec, key.uid)
            bank = BackupBank(state.banks.get(bank_name := spec.template.spec.bank_ref.name))
            in_bank = (each for each in context.inventory.policy_backups(key.namespace) if each.bank == bank_name)
            backups = context.inventory.children(key.namespace, key.name)
            last, selected = last_by_volume(backups), context.inventory.selection_of(key)
            yield ActivePolicy(
                objective_of(default, key.uid) if default and state.is_selected else objective,
                is_default=is_child(raw),
                is_bank_ready=bool(bank.raw)
                and not (bank.is_deleting or is_read_only(bank.spec) or bank.holds("Ready") is False),
                selected=last if selected is None else selected,
                newest_good=newest_good_backups(in_bank),
                last=last,
            )
