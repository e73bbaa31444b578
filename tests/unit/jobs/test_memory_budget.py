"""Tests how a Job's resources become its memory budget and its number of threads."""

import os
import subprocess
import sys

import pytest

from cinderbank.bank.store import resources
from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.errors import InvalidSpec
from cinderbank.facts import MIB
from cinderbank.jobs.memory_budget import LIMIT_VARIABLE, REQUEST_VARIABLE, read_budget_bytes
from cinderbank.jobs.processes import job_environment
from cinderbank.transfer.pipeline import limits_for
from tests.fakes.s3_server import serving
from tests.unit.jobs.test_job_command import check_of


@pytest.mark.parametrize(
    ("request_mib", "limit_mib", "budget_mib"),
    [(256, 512, 400), (1024, 2048, 1024), (1000, 1000, 800), (0, 64000, 400), (100, 300, 240), (600, 0, 600)],
)
def test_the_budget_is_the_request_and_below_the_limit(request_mib, limit_mib, budget_mib):
    environment = {REQUEST_VARIABLE: str(request_mib * MIB), LIMIT_VARIABLE: str(limit_mib * MIB)}
    assert read_budget_bytes(environment) == budget_mib * MIB


def test_a_child_process_keeps_the_default(monkeypatch, tmp_path):
    monkeypatch.setenv(REQUEST_VARIABLE, str(4096 * MIB))
    assert read_budget_bytes(job_environment(tmp_path)) == 400 * MIB


def test_a_value_that_is_no_number_is_refused():
    with pytest.raises(InvalidSpec, match=f"{LIMIT_VARIABLE} is '1Gi'"):
        read_budget_bytes({LIMIT_VARIABLE: "1Gi"})


@pytest.mark.parametrize(
    ("budget_mib", "chunks", "threads"), [(200, 24, 6), (400, 48, 6), (1024, 152, 19), (8192, 256, 32)]
)
def test_a_larger_budget_allows_more_chunks_and_threads_but_starts_alike(request, budget_mib, chunks, threads):
    request.addfinalizer(lambda: resources.set_budget(resources.DEFAULT_BUDGET_BYTES))
    resources.set_budget(budget_mib * MIB)
    limits = limits_for(4 * MIB, cores=32)
    assert (limits.computing, limits.in_flight) == (threads, 6)
    assert resources.max_chunks_in_memory(4 * MIB, 0) == chunks < RequestLimiter().state.maximum
    assert RequestLimiter(5).state.maximum == 5


@pytest.mark.parametrize(
    ("files", "cores"),
    [
        ({}, 8),
        ({"cpu.max": "max 100000\n"}, 8),
        ({"cpu.max": "250000 100000\n"}, 3),
        ({"cpu.max": "20000 100000\n"}, 1),
        ({"cpu.max": "1600000 100000\n"}, 8),
        ({"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n"}, 8),
        ({"cpu/cpu.cfs_quota_us": "200000\n", "cpu/cpu.cfs_period_us": "100000\n"}, 2),
    ],
)
def test_the_cores_follow_the_affinity_and_the_cpu_limit(monkeypatch, tmp_path, files, cores):
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: set(range(8)))
    (tmp_path / "cpu").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert resources.usable_cores(tmp_path) == cores


RESERVE_AT_EXIT = """
import os, sys
from cinderbank.cli import job, main
os._exit = lambda code: (bytes(900 << 20), sys.exit(0))
main(["job", *sys.argv[1:]])
"""


@pytest.mark.parametrize(("request_mib", "fits"), [(256, False), (1024, True)])
def test_a_job_can_reserve_as_much_as_it_has_requested(tmp_path, request_mib, fits):
    environment = {**job_environment(tmp_path), REQUEST_VARIABLE: str(request_mib * MIB)}
    with serving() as server:
        command = [sys.executable, "-c", RESERVE_AT_EXIT, check_of(tmp_path, server.url)]
        ended = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300)
    assert ended.returncode == 0 if fits else "MemoryError" in ended.stderr
