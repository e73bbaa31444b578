"""The Prometheus metrics of the operator; no other module uses prometheus_client.

Gauges about custom resources are computed at each scrape, so they are right at once after a restart. The number of
label values is limited: only BackupBanks and policies appear by name.
"""

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from prometheus_client import (
    CONTENT_TYPE_LATEST,
    CollectorRegistry,
    Counter,
    Gauge,
    GCCollector,
    Histogram,
    PlatformCollector,
    ProcessCollector,
    disable_created_metrics,
    generate_latest,
)
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

DURATION_BUCKETS_SECONDS = (
    10, 30, 60, 120, 300, 600, 1200, 1800, 3600, 7200, 14_400, 28_800, 86_400,
)  # fmt: skip
RECONCILE_BUCKETS_SECONDS = (0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60)

MAX_ERROR_REASONS = 100
"""Limits the label's cardinality. Our own reasons are few, but a cloud could keep returning new ones."""

OTHER_REASON = "Other"

BY_OBJECT = ("namespace", "name")
GAUGES = {
    "backups": (("phase",), "VolumeBackups by phase."),
    "restores": (("phase",), "VolumeRestores by phase."),
    "bank_ready": (BY_OBJECT, "1 if the BackupBank is Ready, else 0."),
    "bank_intact": (BY_OBJECT, "1 if the last BankCheck of the whole bank found no damage, else 0."),
    "bank_diverged_pvcs": (BY_OBJECT, "PVCs of the namespace that have diverged between this site and another."),
    "bank_move_unfinished": (BY_OBJECT, "1 if a move of the namespace from or to this site has not finished, else 0."),
    "bank_size_bytes": (
        BY_OBJECT,
        (
            "Size of the bank's current objects at the last garbage collection. Old object versions are not counted."
            " Missing while the BackupBank has no status.size."
        ),
    ),
    "bank_size_timestamp_seconds": (BY_OBJECT, "Unix time at which cinderbank_bank_size_bytes was measured."),
    "bank_team_owned": (
        BY_OBJECT,
        "1 if a ClusterBackupBank selects the namespace, but does not maintain this BackupBank, else 0.",
    ),
    "bank_copy_lag_seconds": (
        BY_OBJECT,
        (
            "Age of the oldest backup without a copy in the bank of spec.copyTo. If there is no known"
            " one, it is the time for which copying has been failing, or 0."
        ),
    ),
    "cluster_bank_ready": (
        ("name",),
        "1 if the ClusterBackupBank is Ready and its last reconciliation succeeded, else 0.",
    ),
    "cluster_bank_pvcs": (("name", "state"), "Bound PVCs of the cluster: protected, pending, unprotected or skipped."),
    "cluster_bank_lost_pvcs": (("name",), "PVCs of selected namespaces that have the phase Lost."),
    "cluster_bank_suspended_pvcs": (("name",), "PVCs that are skipped because their namespace is suspended."),
    "cluster_bank_unbound_pvcs": (("name",), "PVCs of selected namespaces that have no volume yet."),
    "cluster_bank_own_bank_only_pvcs": (("name",), "Always 0: only backups in the cluster's bank protect a PVC."),
    "standby_ready": (BY_OBJECT, "1 if the VolumeStandby is Ready, else 0."),
    "standby_lag_seconds": (
        BY_OBJECT,
        "Age of the oldest recovery point of the VolumeStandby. Missing while it has none.",
    ),
    "standby_max_lag_seconds": (BY_OBJECT, "spec.maxLag of the VolumeStandby, or 26 hours if that is unset."),
    "policy_rpo_met": (
        BY_OBJECT,
        "1 if the newest good backup of every volume is younger than spec.rpo, else 0. Missing while that is unknown.",
    ),
    "policy_team_owned": (
        BY_OBJECT,
        "1 if a ClusterBackupBank selects the namespace, and this is not its default policy, else 0.",
    ),
    "policy_rpo_seconds": (BY_OBJECT, "spec.rpo of the policy."),
    "policy_oldest_recovery_point_timestamp_seconds": (
        BY_OBJECT,
        (
            "Unix time of the newest good backup of the least recently backed-up volume. For a volume without a backup,"
            " the creation time of the volume or the policy is used."
        ),
    ),
    "policy_ready": (BY_OBJECT, "1 if the policy is Ready and its last reconciliation succeeded, else 0."),
    "policy_backups_failing": (
        BY_OBJECT,
        "1 if the last backup of a volume, or its hook, failed, is Stalled or is lost, else 0.",
    ),
    "policy_namespace_suspended": (BY_OBJECT, "1 if the policy rests because its namespace is suspended, else 0."),
    "policy_suspended_in_use": (BY_OBJECT, "1 if its namespace is suspended although a volume is attached, else 0."),
    "policy_volumes_selected": (BY_OBJECT, "Number of volumes that the policy selects."),
    "policy_volumes_covered": (BY_OBJECT, "Number of selected volumes with a good backup."),
    "policy_missed_runs": (BY_OBJECT, "Number of missed runs since the policy was created."),
    "policy_last_success_timestamp_seconds": (BY_OBJECT, "Unix time at which the last good backup was completed."),
    "policy_drilled": (BY_OBJECT, "1 if the last restore drill of every volume restored identical data, else 0."),
    "unprotected_volumes": (
        ("namespace", "secret", "cloud"),
        "Number of volumes of the project that no policy of the namespace selects.",
    ),
    "namespace_served": (
        ("namespace",),
        "1 for each of CINDERBANK_NAMESPACES, or 0 if it is missing or the operator lacks permissions in it.",
    ),
    "queue_depth": ((), "Number of custom resources that are due and wait for a worker thread."),
    "loop_lag_seconds": ((), "Delay of the event loop that runs the watches."),
    "build_info": (("version",), "Always 1; the label has the version."),
}
"""Labels and description of each gauge."""
COMPUTED_COUNTERS = ("policy_missed_runs",)
"""These are computed like gauges, but for Prometheus they are counters."""

Gauges = Mapping[str, Mapping[Any, float | None]]
"""The values of gauges in GAUGES, by label value (a tuple if there are several). None is left out."""


class Metrics(Collector):
    """All metrics; thread-safe."""

    def __init__(self) -> None:
        disable_created_metrics()  # type: ignore[no-untyped-call]  # otherwise each counter has a second series with its creation time
        self.registry = CollectorRegistry()
        PlatformCollector(registry=self.registry)
        ProcessCollector(registry=self.registry)
        GCCollector(registry=self.registry)
        self._reasons: set[str] = set()
        self._lock = threading.Lock()
        self.labels: dict[str, Sequence[str]] = {name: labels for name, (labels, _) in GAUGES.items()}
        """Labels of every metric, by its name without prefix."""
        self.leader = self._gauge(
            "leader", "1 if this replica is the leader, or 0 on a standby replica, which omits most other metrics."
        )
        self.left_in_cloud = self._gauge(
            "left_in_cloud_objects",
            "Number of objects that were deleted before their clean-up and may have left temporary resources in a cloud.",
        )
        self.bytes = self._counter(
            "processed_bytes",
            "Bytes of volume data that transfers have processed, by direction (backup, restore).",
            "direction",
        )
        self.read_bytes = self._counter(
            "read_bytes",
            "Bytes of volume data that backups have read. The Ceph transport skips holes and unchanged data. With other"
            " transports the whole volume counts.",
        )
        self.stored_bytes = self._counter(
            "stored_bytes", "Bytes that backups have written into banks, after compression."
        )
        self.missed_changes = self._counter(
            "missed_changes", "Backups that found changed data which Ceph had reported as unchanged."
        )
        self.durations = {
            f"Volume{operation.capitalize()}": self._histogram(
                f"{operation}_duration_seconds",
                f"Seconds from start to end of a {operation}, by result (Completed, Failed, Canceled).",
                "result",
                DURATION_BUCKETS_SECONDS,
            )
            for operation in ("backup", "restore")
        }
        self._errors = self._counter(
            "errors", "Errors of custom resources by reason. A repeated error counts each time.", "reason"
        )
        self.reconciliations = self._counter(
            "ticks", "Reconciliations by kind and result (ok, retryable, failed).", "kind", "result"
        )
        self.reconciliation_seconds = self._histogram(
            "tick_duration_seconds", "Duration of a reconciliation by kind.", "kind", RECONCILE_BUCKETS_SECONDS
        )
        self.status_writes = self._counter(
            "status_writes",
            "Status updates by outcome: written, unchanged, held_back (only the progress changed, too soon after the last write),"
            " refused (by the API server; an Event names the object).",
            "outcome",
        )

        self.cloud_requests = self._counter(
            "cloud_requests",
            "Requests to OpenStack clouds by outcome: answered, refused (429, 503 or Retry-After), held_back (not sent, as"
            " the cloud asked to wait), shared (not sent, as the response to another request was reused).",
            "outcome",
        )
        # Prometheus sees no increase in the first value of a series, so these start at 0.
        for direction, histogram in zip(("backup", "restore"), self.durations.values(), strict=True):
            self.bytes.labels(direction)
            for result in ("Completed", "Failed", "Canceled"):
                histogram.labels(result)

    def _gauge(self, name: str, text: str) -> Gauge:
        self.labels[name] = ()
        return Gauge(f"cinderbank_{name}", text, registry=self.registry)

    def _counter(self, name: str, text: str, *labels: str) -> Counter:
        self.labels[name] = labels
        return Counter(f"cinderbank_{name}", text, labels, registry=self.registry)

    def _histogram(self, name: str, text: str, label: str, buckets: Sequence[float]) -> Histogram:
        self.labels[name] = (label,)
        return Histogram(f"cinderbank_{name}", text, (label,), registry=self.registry, buckets=buckets)

    def error(self, reason: str) -> None:
        with self._lock:
            if reason not in self._reasons and len(self._reasons) >= MAX_ERROR_REASONS:
                reason = OTHER_REASON
            self._reasons.add(reason)
        self._errors.labels(reason).inc()

    def count_at_scrape(self, count: Callable[[], Gauges]) -> None:
        self._compute_gauges = count
        self.registry.register(self)

    def render(self) -> tuple[bytes, str]:
        """Return the page for Prometheus and its content type."""
        return generate_latest(self.registry), CONTENT_TYPE_LATEST

    def collect(self) -> Iterator[Metric]:
        gauges = self._compute_gauges()
        for name, (labels, text) in GAUGES.items():
            family = CounterMetricFamily if name in COMPUTED_COUNTERS else GaugeMetricFamily
            yield _add_samples(family(f"cinderbank_{name}", text, labels=labels), gauges.get(name, {}))


def _add_samples(family: CounterMetricFamily | GaugeMetricFamily, values: Mapping[Any, float | None]) -> Metric:
    for labels, value in sorted(values.items()):
        if value is not None:
            family.add_metric(labels if isinstance(labels, tuple) else (labels,), value)
    return family


def render_metrics_reference() -> str:
    """Return the content of docs/reference/metrics.md, which `make crds` writes."""
    metrics = Metrics()
    metrics.count_at_scrape(dict)
    rows = []
    for metric in sorted(metrics.registry.collect(), key=lambda each: each.name):
        if metric.name.startswith("cinderbank_"):
            name = f"{metric.name}_total" if metric.type == "counter" else metric.name
            label = ", ".join(metrics.labels[metric.name.removeprefix("cinderbank_")])
            rows.append(f"| `{name}` | {metric.type} | {label} | {metric.documentation} |")
    return "\n".join(
        [
            "# Metrics",
            "",
            "The operator serves these metrics at `GET /metrics` in the Prometheus text format. Counters and",
            "histograms start at 0 when the operator restarts, except for the counter of missed runs.",
            "Gauges are computed at each scrape. The endpoint",
            "also serves the metrics `process_*` and `python_*` of prometheus_client.",
            "",
            "| Metric | Type | Labels | Description |",
            "|---|---|---|---|",
            *rows,
            "",
        ]
    )
