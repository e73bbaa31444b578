"""Tests that the memory of a transfer does not depend on the size of the volume."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from cinderbank.jobs.processes import MALLOC_ENV
from tests.sweeps import sample_and_all

PROGRAM = Path(__file__).with_name("virtual_backup.py")
COPY_PROGRAM = Path(__file__).with_name("virtual_copy.py")
INDEX_PROGRAM = Path(__file__).with_name("virtual_index.py")
MIB = 1 << 20
STATED_MIB = 64
"""transfer.pipeline says how much it adds to an idle process, on two cores."""


def measured(program: Path, *arguments: str, seconds: float = 280) -> dict[str, float]:
    path = os.pathsep.join(entry for entry in sys.path if entry)
    # As the operator starts its children.
    environment = {"PYTHONPATH": path, "PATH": "", **MALLOC_ENV}
    cores = ",".join(map(str, sorted(os.sched_getaffinity(0))[:2]))
    done = subprocess.run(
        [shutil.which("taskset"), "-c", cores, sys.executable, str(program), *arguments],
        env=environment,
        capture_output=True,
        check=True,
        timeout=seconds,
    )
    return dict(json.loads(done.stdout))


@pytest.mark.timeout(600)  # two processes, on a machine that may be busy
@pytest.mark.parametrize("kind", ["zero", "pattern", "pattern restore", "pattern incremental"])
@pytest.mark.parametrize("mib", sample_and_all("256", "1024"))
def test_a_volume_of_any_size_takes_what_is_stated(kind: str, mib: str) -> None:
    found = measured(PROGRAM, mib, *kind.split())
    assert found["rss_mib"] < found["idle_mib"] + STATED_MIB


@pytest.mark.timeout(600)
def test_a_copy_takes_what_is_stated() -> None:
    found = measured(COPY_PROGRAM, "512")
    assert found["rss_mib"] < found["idle_mib"] + STATED_MIB


@pytest.mark.timeout(600)
def test_all_that_may_be_in_flight_to_a_slow_bank_keeps_the_stated_bound() -> None:
    found = measured(PROGRAM, "768", "pattern", "slow-sink")
    assert found["rss_mib"] < found["idle_mib"] + STATED_MIB


@pytest.mark.timeout(600)
def test_a_slow_source_takes_no_memory() -> None:
    found = measured(PROGRAM, "512", "pattern", "slow-source")
    assert found["rss_mib"] < found["idle_mib"] + STATED_MIB


@pytest.mark.nightly
@pytest.mark.parametrize("chunk_mib", ["1", "4", "16"])
def test_a_job_with_a_device_takes_at_most_200_mib(tmp_path: Path, chunk_mib: str) -> None:
    """Measured: 132, 169 and 188 MiB. The index parts of a very large volume add up to 12."""
    found = measured(PROGRAM.with_name("virtual_device.py"), str(tmp_path), chunk_mib)
    print(found)
    assert found["rss_mib"] < 200


@pytest.mark.nightly
@pytest.mark.timeout(3600)
@pytest.mark.parametrize(
    ("chunk_mib", "budget_mib", "fewest"), [("1", 400, 60), ("4", 400, 36), ("16", 400, 6), ("4", 1024, 100)]
)
def test_a_job_with_a_distant_bank_stays_within_its_budget(
    tmp_path: Path, chunk_mib: str, budget_mib: int, fewest: int
) -> None:
    found = measured(PROGRAM.with_name("virtual_far.py"), str(tmp_path), chunk_mib, str(budget_mib), seconds=3600)
    print(found)
    assert (found["layers"], found["max_requests"] >= fewest) == (8, True)
    assert found["rss_mib"] < budget_mib


def test_an_unchanged_volume_sends_nothing() -> None:
    found = measured(PROGRAM, "256", "pattern", "incremental")
    assert (found["reused_bytes"], found["stored_bytes"], found["requests"]) == (256 * MIB, 0, 2)


@pytest.mark.timeout(600)
@pytest.mark.parametrize("kind", ["zero", "data"])
@pytest.mark.parametrize("tib", sample_and_all(0.25, 1))
def test_the_index_streams(kind: str, tib: float) -> None:
    small = measured(INDEX_PROGRAM, str(tib / 4), kind)["rss_mib"]
    large = measured(INDEX_PROGRAM, str(tib), kind)["rss_mib"]
    assert large < small * 1.2


@pytest.mark.nightly
@pytest.mark.timeout(3600)
def test_the_index_of_4_tib_streams() -> None:
    assert measured(INDEX_PROGRAM, "4", "data", seconds=3600)["rss_mib"] < 120


@pytest.mark.nightly
@pytest.mark.timeout(5 * 3600)
def test_1_tib_of_zeros_takes_constant_memory() -> None:
    """The hash of the image would take half an hour; the smaller volumes are measured with it."""
    found = measured(PROGRAM, str(1 << 20), "zero", "unhashed", seconds=5 * 3600)
    assert found["rss_mib"] < 120
    assert found["stored_bytes"] == 0
    assert found["requests"] == 8  # its four index parts, and their second copies
