"""The bank, the check of the data and the figures of benchmark part `recovery`."""

from dataclasses import replace

import numpy as np
import pytest

from cinderbank.facts import GIB
from cinderbank.transfer.image_writer import Qcow2Layout
from tests.bench import names, recovery_bank, report
from tests.bench.cluster_site import Case
from tests.bench.figures import figures
from tests.bench.measurement import Measurement
from tests.bench.recovery import verify_volumes
from tests.fakes.disk_images import MIB
from tests.fakes.object_store import MemoryStore
from tests.unit.bench.test_report import part

PVCS = Case("two", namespaces=2, pvcs_per_namespace=1).pvcs()
FIRST, SECOND = PVCS.values()
STAGES = {names.CONFIRMED: 30, names.FIRST_JOB: 42}
ROWS = [
    Measurement(action, tool, f"{size} namespaces", 0, seconds, cpu, stages=STAGES, counts=counts)
    for action, tool, size, seconds, cpu, counts in (
        (names.RECOVERY, names.LAST_RELEASE, 20, 400, 99, {names.KUBERNETES: 900, names.KUBERNETES_FROM_CLI: 100}),
        (
            names.RECOVERY,
            names.OWN,
            20,
            200,
            52,
            {names.KUBERNETES: 300, names.KUBERNETES_FROM_CLI: 200, "Cinder": 900},
        ),
        (names.AT_REST, names.OWN, 20, 600, 6, {names.KUBERNETES: 1200}),
        (names.RECOVERY, names.OWN, 200, 2000, 650, {}),
        (names.AT_REST, names.OWN, 200, 600, 45, {}),
    )
]


def test_the_figures():
    results = {"recovery": part("recovery", *ROWS)}
    values, _ = figures(results)
    assert {name: value for name, value in values.items() if value is not None} == {
        "recovery_vs_0_6_0": 2,
        "recovery_kubernetes_requests_times_0_6_0": 0.5,
        "recovery_idle_kubernetes_requests_per_pvc": 12,
        "recovery_cinder_requests_per_pvc": 9,
        "recovery_total_cpu_200_times_20": 12.5,
        "recovery_cpu_200_times_20": 10,
        "recovery_first_job_seconds": 12,
    }
    text = report.markdown(results)
    assert "| 20 namespaces | 200.0 |" in text
    assert "version 0.6.0 takes **2.00** times as long" in text
    assert "the CPU time grows by a factor of **10.00**" in text


def test_a_failure_of_the_large_cluster_leaves_the_figures_of_the_small_one():
    values, missing = figures({"recovery": part("recovery", *ROWS[:3], replace(ROWS[3], error="wrong data"))})
    assert values["recovery_vs_0_6_0"] == 2
    assert "wrong data" in missing["recovery_cpu_200_times_20"]


def test_each_pvc_gets_a_committed_backup_in_the_bank_of_its_namespace():
    bucket = MemoryStore()
    recovery_bank.fill(bucket, PVCS)
    for volume_id, pvc in PVCS.items():
        [commit_record] = bucket.list_keys(f"production/{pvc.namespace}/sites/site-a/seals/")
        assert commit_record.key.endswith(volume_id)


def qcow2_of(content):
    """Each MiB in `content` must be the first of a chunk of 4 MiB."""
    allocations = np.zeros(256, np.uint64)
    allocations[[number // 4 for number in content]] = 1
    layout = Qcow2Layout(GIB, 4 * MIB, allocations)
    clusters = [data.ljust(64 << 10, b"\0") for data in content.values()]
    return b"".join([*layout.metadata(), *clusters, bytes(layout.padding_bytes)])


def verify(*reservations):
    images = {
        "first": qcow2_of(recovery_bank.content_of(FIRST)),
        "second": qcow2_of(recovery_bank.content_of(SECOND)),
        "second and more": qcow2_of({**recovery_bank.content_of(SECOND), 800: b"more"}),
    }
    pvs = [{"spec": {"claimRef": pvc._asdict(), "csi": {"volumeHandle": volume}}} for pvc, volume in reservations]
    verify_volumes([FIRST, SECOND], pvs, images)


@pytest.mark.parametrize(
    "wrong", [(SECOND, "first"), (SECOND, "second and more"), (SECOND, "deleted"), (FIRST, "first")]
)
def test_each_pvc_needs_a_volume_with_exactly_its_data(wrong):
    verify((FIRST, "first"), (SECOND, "second"))
    with pytest.raises(ValueError, match=r"its data|do not match"):
        verify((FIRST, "first"), wrong)
