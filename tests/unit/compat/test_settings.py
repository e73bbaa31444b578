"""The deprecated settings and metrics do their jobs."""

import pytest

from cinderbank.config import load_settings
from cinderbank.kube.status_writer import StatusWriter, WriteLimit
from cinderbank.metrics import Metrics
from tests.fakes.kube import FakeKube

PATH = "/apis/cinderbank.io/v1alpha1/namespaces/team/volumebackups/db"


@pytest.mark.parametrize(
    ("name", "rate"), [("STATUS_WRITES_PER_SECOND", 2), ("STATUS_WRITE_BURST", 5), ("PROGRESS_INTERVAL_SECONDS", None)]
)
def test_a_deprecated_setting_gets_one_warning(name, rate):
    settings = load_settings({f"CINDERBANK_{name}": "2", "CINDERBANK_LOG_LEVEL": "info"})
    [warning] = settings.warnings()
    assert (warning.split()[0], settings.status_write_rate) == (f"CINDERBANK_{name}", rate)


@pytest.mark.parametrize(
    ("progress_seconds", "per_second", "expected"), [(10, None, 7), (60, None, 2), (1, None, 61), (1, 0.125, 9)]
)
def test_progress_is_written_as_often_as_interval_and_limit_allow(progress_seconds, per_second, expected):
    kube, now = FakeKube(), 0
    kube.put(PATH, {"kind": "VolumeBackup", "metadata": {"namespace": "team", "name": "db"}})
    limit = per_second and WriteLimit(per_second, 2, lambda: now)
    writer = StatusWriter(kube, None, clock=lambda: now, progress_seconds=progress_seconds, limit=limit)
    for now in range(61):
        writer.write_if_worth_it(kube.get(PATH), {"progress": {"percent": now}})
    assert len(kube.writes) == expected


def test_writes_beyond_the_burst_wait_in_turn():
    limit = WriteLimit(2, 2, lambda: 0.0)
    assert [limit.take(may_owe=True) for _ in range(4)] == [0, 0, 0.5, 1]


def test_deprecated_metrics_have_the_values_of_their_successors():
    metrics = Metrics()
    metrics.count_at_scrape(lambda: {"policy_missed_runs": {("team", "nightly"): 3}})
    metrics.bytes.labels("backup").inc(7)
    lines = metrics.render()[0].decode().splitlines()
    assert {
        'cinderbank_bytes_total{direction="backup"} 7.0',
        'cinderbank_processed_bytes_total{direction="backup"} 7.0',
        "# TYPE cinderbank_policy_missed_runs gauge",
        'cinderbank_policy_missed_runs{name="nightly",namespace="team"} 3.0',
        'cinderbank_policy_missed_runs_total{name="nightly",namespace="team"} 3.0',
    } <= set(lines)
