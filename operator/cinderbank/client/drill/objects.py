"""Builds the VolumeRestore of a requested drill."""

from dataclasses import dataclass

from cinderbank.api.view import VolumeBackup, VolumeBackupPolicy, VolumeRestore, raw_json
from cinderbank.client.cluster import Cluster, new_object
from cinderbank.client.creation import with_name
from cinderbank.client.run_specs import backup_source
from cinderbank.kube.backup_records import backup_of
from cinderbank.kube.drill_records import PVC_ANNOTATION, drilled_pvc, drilled_volume_id
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Raw
from cinderbank.kube.summaries import child_of
from cinderbank.policy.volume_selection import (
    POLICY_LABEL,
    REQUESTED_DRILL_LABEL,
    RUN_LABEL,
    VOLUME_LABEL,
    is_reserved_label,
)
from cinderbank.text.mappings import deep_merge

_RUN_LABELS = (POLICY_LABEL, RUN_LABEL)
_MAX_NAME_PREFIX = 44
"""Leaves space for `-drill` within what `new_object` keeps of a name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DrillOrder:
    """The backup to test. The optional settings replace those of the volume's policy."""

    bank: str
    site: str
    backup_id: str
    volume_id: str
    pvc: str = ""
    """Name of the PVC, without its namespace."""
    volume_name: str = ""
    volume_type: str | None = None
    availability_zone: str | None = None
    credentials: Raw | None = None


@dataclass(frozen=True, slots=True)
class _PolicyRun:
    policy: VolumeBackupPolicy
    backup: VolumeBackup


def build_drill(cluster: Cluster, order: DrillOrder) -> Raw:
    """Return a named VolumeRestore for `create_once`, and change nothing. It has the settings and the labels of the
    drills of the volume's policy, so the policy counts it as the volume's last drill. Raises what Cluster raises."""
    labels = {REQUESTED_DRILL_LABEL: "true", VOLUME_LABEL: order.volume_id.lower()}
    volume_type = order.volume_type
    availability_zone = order.availability_zone
    credentials = order.credentials
    if run := _find_policy_run(cluster, order):
        spec = run.policy.spec
        labels |= {key: value for key, value in spec.template.metadata.labels.items() if not is_reserved_label(key)}
        labels |= {key: run.backup.metadata.labels[key] for key in _RUN_LABELS}
        credentials = credentials or dict(raw_json(spec.template.spec.cloud_credentials_ref))
        if spec.drill:
            volume_type = volume_type or spec.drill.volume_type
            availability_zone = availability_zone or spec.drill.availability_zone
    drill: Raw = {
        "source": backup_source(order.bank, order.site, order.backup_id),
        "cloudCredentialsRef": credentials or cluster.credentials(cluster.bank(order.bank)),
        "drill": True,
    }
    placement = {"volumeType": volume_type, "availabilityZone": availability_zone}
    if target := {field: value for field, value in placement.items() if value}:
        drill["target"] = target
    subject = order.pvc or order.volume_name or order.volume_id
    body = new_object(VOLUME_RESTORE, f"{subject[:_MAX_NAME_PREFIX]}-drill", drill)
    body["metadata"]["labels"] = labels
    body["metadata"]["annotations"] = {PVC_ANNOTATION: order.pvc} if order.pvc else {}
    return with_name(body)


def as_requested_drill(body: Raw, retried: Raw) -> Raw:
    """Return the retry of a drill with the label of a requested one, without which nothing would ever delete it."""
    original = VolumeRestore(retried)
    labels = {REQUESTED_DRILL_LABEL: "true"}
    annotations = {}
    if body["spec"].get("source") == retried["spec"].get("source"):
        # It tests the same backup, so it joins the history of that PVC, and counts for the same run of a policy.
        inherited = original.metadata.labels.items()
        labels |= {key: value for key, value in inherited if key in _RUN_LABELS or not is_reserved_label(key)}
        if volume_id := drilled_volume_id(original):
            labels[VOLUME_LABEL] = volume_id.lower()
        if pvc := drilled_pvc(original):
            annotations[PVC_ANNOTATION] = pvc
    return deep_merge(body, {"metadata": {"labels": labels, "annotations": annotations}})


def _find_policy_run(cluster: Cluster, order: DrillOrder) -> _PolicyRun | None:
    """Return the run for which the drill counts: the newest one that has backed up the volume into this bank, up to
    the tested backup. A policy that schedules drills is preferred, because only that has a condition to update."""
    policies = {each.metadata.name: each for each in map(VolumeBackupPolicy, cluster.all(VOLUME_BACKUP_POLICY))}
    runs = []
    for raw in cluster.all(VOLUME_BACKUP, f"{VOLUME_LABEL}={order.volume_id.lower()}"):
        backup = VolumeBackup(raw)
        policy = policies.get(backup.metadata.labels.get(POLICY_LABEL, ""))
        stored = backup_of(raw)
        if policy is None or stored is None or child_of(raw) is None:
            continue
        if backup.spec.bank_ref.name == order.bank and stored.backup_id <= order.backup_id:  # IDs sort by time
            runs.append(_PolicyRun(policy, backup))
    return max(runs, key=lambda it: (it.policy.spec.drill is not None, it.backup.status.backup_id), default=None)
