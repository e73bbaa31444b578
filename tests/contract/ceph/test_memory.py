"""Tests that the memory of a job does not depend on the size of the image."""

import os
import re
import time
from pathlib import Path

import pytest

from cinderbank.facts import GIB, MIB
from cinderbank.ports.jobs import Transfer
from tests.contract.ceph.backups import CephBackups, events
from tests.contract.ceph.images import Pools

SIZE_BYTES = int(os.environ.get("CINDERBANK_EMPTY_IMAGE_GIB", "4096")) * GIB


def peak_mib(backups: CephBackups, transfer: Transfer) -> int:
    """Reads the peak at each event, because the one that wait4 reports includes the memory of the parent."""
    began, peaks_kib, last = time.monotonic(), [], {}
    with backups.job(transfer) as process:
        for event in events(process):
            last = event
            peaks_kib += re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
    assert last["event"] == "result" and last["progress"]["bytes_zero"] == SIZE_BYTES, last
    peak = int(peaks_kib[-1]) // 1024
    print(f"{transfer.kind}: {peak} MiB, {time.monotonic() - began:.1f} s")
    return peak


@pytest.mark.nightly
@pytest.mark.timeout(3600)
def test_a_job_for_a_huge_empty_image_takes_less_than_400_mib(backups: CephBackups, pools: Pools) -> None:
    backups.chunk_bytes = 4 * MIB
    snapshot = pools.create(SIZE_BYTES, order=22).snapshot()
    for _ in ("full", "incremental"):
        assert peak_mib(backups, backups.begin(snapshot)) < 400
        backups.commit()
    assert peak_mib(backups, backups.restoring(pools.create(SIZE_BYTES, order=22).target())) < 400
