"""Finds the operator that serves a namespace, and checks that it runs. Most users lack permission and get Forbidden."""

from datetime import UTC, datetime

from cinderbank.api.view import BackupBank
from cinderbank.client.advice import FIRST_STATUS_TIMEOUT
from cinderbank.client.cluster import Cluster
from cinderbank.kube.objects import BACKUP_BANK, Raw
from cinderbank.model import parse_duration
from cinderbank.text.mappings import value_at

APP_SELECTOR = "app.kubernetes.io/name=cinderbank"


def find_operators(cluster: Cluster) -> list[Raw]:
    """Return the Deployments of the operators that serve this namespace."""
    return [raw for raw in list_operators(cluster) if serves(raw, cluster.namespace)]


def list_operators(cluster: Cluster) -> list[Raw]:
    return list(cluster.api.list_all("/apis/apps/v1/deployments", APP_SELECTOR))


def serves(deployment: Raw, namespace: str) -> bool:
    return namespace in (read_setting(deployment, "NAMESPACES") or [namespace])


def read_setting(deployment: Raw, name: str) -> list[str]:
    """Return the comma-separated values of CINDERBANK_<name>."""
    containers = value_at(deployment, "spec.template.spec.containers")
    values = {each["name"]: each.get("value", "") for container in containers for each in container.get("env", ())}
    return [each.rstrip("/") for each in values.get(f"CINDERBANK_{name}", "").replace(",", " ").split()]


def operator_problem(cluster: Cluster) -> str | None:
    """Return why no Pod of the cluster serves this namespace, and what to do; None if one does."""
    found = find_operators(cluster)
    if not found:
        return f"No Deployment serves namespace {cluster.namespace}. Add it to the chart's value `namespaces`."
    return why_not_running(found)


def why_not_running(deployments: list[Raw]) -> str | None:
    """Return a message if the operator is installed in the cluster, but has no ready Pod."""
    if not deployments or any(value_at(raw, "status.readyReplicas") for raw in deployments):
        return None
    namespace = deployments[0]["metadata"]["namespace"]
    return f"No Pod of the operator is ready. `kubectl -n {namespace} describe deployments,pods` shows why."


def has_worked_lately(cluster: Cluster) -> bool:
    """Return True if a bank was validated in time. An operator outside of the cluster leaves no other trace."""
    return any(
        datetime.now(UTC) - last < parse_duration(bank.spec.validation.interval, "interval") + FIRST_STATUS_TIMEOUT
        for bank in map(BackupBank, cluster.all(BACKUP_BANK))
        if (last := bank.status.last_validation_time)
    )
