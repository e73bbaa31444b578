"""The backups of a move: the final run at the source, and the first run at the target."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from cinderbank import lineage
from cinderbank.api.view import AnyKind, VolumeBackup, VolumeBackupPolicy, raw_json
from cinderbank.api.volume_backup_policy import VolumePattern
from cinderbank.client.advice import has_failed
from cinderbank.client.cluster import Cluster, new_object
from cinderbank.client.creation import create_once
from cinderbank.client.policy.specs import pattern_of
from cinderbank.client.pvc.rollbacks import digest
from cinderbank.client.run_specs import UserBackupRequest, backup_spec
from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_BACKUP_POLICY, Raw
from cinderbank.restore.pvc_state import ORDER_LABEL


def build_run(
    pvcs: Collection[str], run: str, bank: str, credentials: Raw, request: UserBackupRequest
) -> dict[str, Raw]:
    """Return the VolumeBackups of one run, by PVC. Their names follow from `run`, so none can be created twice."""
    request = replace(request, tag=[*request.tag, (lineage.BATCH_TAG, run)])
    bodies = {}
    for pvc in pvcs:
        spec = backup_spec(request, {"persistentVolumeClaim": {"name": pvc}}, bank, credentials)
        body = new_object(VOLUME_BACKUP, pvc, spec)
        body["metadata"] = {
            "name": body["metadata"]["generateName"] + digest(pvc, run)[:10],
            "labels": {ORDER_LABEL: run},
            "annotations": {lineage.RUN_SIZE_TAG: str(len(pvcs))},
        }
        bodies[pvc] = body
    return bodies


def read_run(cluster: Cluster, run: str) -> dict[str, Raw]:
    """Return the VolumeBackups of a run that exist, by PVC."""
    return run_among(cluster.all(VOLUME_BACKUP, f"{ORDER_LABEL}={run}"), run)


def run_among(backups: Iterable[Raw], run: str) -> dict[str, Raw]:
    found = {}
    for raw in backups:
        backup = VolumeBackup(raw)
        pvc = backup.spec.source.persistent_volume_claim
        if pvc and backup.metadata.labels.get(ORDER_LABEL) == run:
            found[pvc.name] = raw
    return found


def is_unusable(raw: Raw) -> bool:
    """Return True for a backup that has failed or is lost, or is going to."""
    backup = VolumeBackup(raw)
    if has_failed(raw) or backup.spec.cancel or backup.is_deleting:
        return True
    outcome = backup.status.outcome
    return outcome is not None and (outcome.phase != "Completed" or backup.holds("Banked") is False)


def selecting_policies(
    policies: Iterable[VolumeBackupPolicy], pvc: Raw, original: VolumeFacts
) -> list[VolumeBackupPolicy]:
    """Return the active policies that will select the PVC once it has a volume that is restored from `original`."""
    about = AnyKind(pvc).metadata
    metadata = {**original.metadata, lineage.CSI_PVC_NAMESPACE: about.namespace, lineage.CSI_PVC_NAME: about.name}
    restored = replace(original, id=VolumeId(""), name="", metadata=metadata)  # both will be generated

    def matches(pattern: VolumePattern | None) -> bool:
        by_labels = pattern.persistent_volume_claims if pattern else None
        if by_labels and by_labels.match_labels.items() <= about.labels.items():
            return True
        return pattern_of(pattern).matches(restored)

    directly = []
    as_remaining = []
    for policy in policies:
        selector = policy.spec.selector
        if policy.spec.suspend or policy.is_deleting or not selector or matches(selector.exclude):
            continue
        if matches(selector):
            directly.append(policy)
        elif selector.remaining_pvcs:
            as_remaining.append(policy)
    return directly or as_remaining


def start_first_run(cluster: Cluster, run: str, bound: Mapping[str, Raw], originals: Mapping[str, VolumeFacts]) -> None:
    """Back up the `bound` PVCs at the target, as far as its policies select them. Idempotent."""
    policies = {each.metadata.name: each for each in map(VolumeBackupPolicy, cluster.all(VOLUME_BACKUP_POLICY))}
    selected: dict[str, list[str]] = {}
    for name, pvc in bound.items():
        for policy in selecting_policies(policies.values(), pvc, originals[name]):
            selected.setdefault(policy.metadata.name, []).append(name)
    for name, pvcs in selected.items():
        template = policies[name].spec.template.spec
        if not template.hooks:
            # The policy's own run counts for its RPO, and expires with its retention.
            patch = {"spec": {"trigger": f"move-{run}"}}
            cluster.api.merge_patch(cluster.path(dict(policies[name].raw)), patch)
            continue
        # Hooks fail without Pods, and a stopped application needs none.
        credentials = dict(raw_json(template.cloud_credentials_ref))
        request = UserBackupRequest(description="First backup after a move")
        for body in build_run(pvcs, digest(run, name), template.bank_ref.name, credentials, request).values():
            create_once(cluster, body)
