"""Builds the ClusterBackupBank "cluster", and its children in the namespace "shop"."""

from cinderbank.api.cluster_backup_bank import CLUSTER_BANK_LABEL, ClusterBackupBankSpec
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP_POLICY
from tests.unit.controllers.cluster_bank.test_selector_check import SPEC

NAME = "cluster"
DELETING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def parent(**bank_fields):
    fields = {"bank": SPEC["bank"] | bank_fields, "policy": {"schedule": "@daily"}}
    return ClusterBackupBankSpec.read(SPEC | fields, "spec")


def _child(kind, spec, metadata):
    labels = {CLUSTER_BANK_LABEL: NAME, "velero.io/exclude-from-backup": "true"}
    usual = {"name": NAME, "namespace": "shop", "uid": kind, "labels": labels}
    fields = {name: value for name, value in spec.items() if value is not None}
    return {"kind": kind, "metadata": usual | (metadata or {}), "spec": fields}


def bank(metadata=None, **fields):
    return _child(BACKUP_BANK, parent().bank_for(NAME, "shop").dump() | fields, metadata)


def policy(metadata=None, **fields):
    return _child(VOLUME_BACKUP_POLICY, parent().policy_for(NAME).dump() | fields, metadata)


def with_conditions(raw, **statuses):
    found = [{"type": name, "status": status, "reason": "Cause"} for name, status in statuses.items()]
    return raw | {"status": {"conditions": found}}
