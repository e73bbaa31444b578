"""A backup through Glance has the bytes of the volume, and never those of a disk image inside it."""

from dataclasses import replace
from functools import partial

import pytest

from cinderbank.backup.quota import backup_quota_state
from cinderbank.backup.size import MAX_EXTENSION_GIB
from cinderbank.errors import Forbidden
from cinderbank.facts import GIB, FreeQuota
from cinderbank.runs.quota import Allocation, QuotaNeed, QuotaState, find_shortage
from cinderbank.runs.quota_reservations import Reservations
from cinderbank.runs.state import Phase
from tests.crash.simulation import BackupSimulation, crash_points, run
from tests.crash.test_backup import assert_no_leftovers
from tests.crash.test_image_format_fallback import EARLIER, assert_committed, state_of, with_earlier
from tests.sweeps import sample_and_all, sampled

INNER_MIB = [512, *range(1024, (MAX_EXTENSION_GIB + 2) * 1024 + 1, 1024)]
"""Smaller than the volume, its own size, each size that an extension can give it, and larger."""


def backup_of(content="data", *, is_first=True, backend="rbd", **request):
    # No failure is allowed, which shows that neither a doubt nor a fallback counts as one.
    simulation = BackupSimulation(retry_limit=0, **request)
    simulation.cloud.volumes["source"].content, simulation.cloud.backend = content, backend
    if not is_first:
        with_earlier(simulation, used=0.2)
    return simulation


def uploads(simulation):
    return simulation.faults.effects.count("upload_to_image")


def assert_stored(simulation, transport, reason):
    assert_committed(simulation, transport, reason)
    assert {each.size_bytes for each in simulation.bank.sessions.values()} == {GIB}
    assert state_of(simulation).size_bytes == GIB


@pytest.mark.parametrize("backend", ["rbd", "nfs"])
@pytest.mark.parametrize(("is_first", "reason", "count"), [(True, "FirstBackup", 2), (False, "MostlyEmpty", 1)])
def test_an_ordinary_volume_stays_sparse_and_keeps_its_size(backend, is_first, reason, count):
    simulation = run(backup_of(is_first=is_first, backend=backend))
    assert_stored(simulation, "Vdi", reason)
    assert uploads(simulation) == count
    phases = [list(Phase).index(report.phase) for report in simulation.stored.reports]
    assert phases == sorted(phases)


@pytest.mark.parametrize("is_first", [True, False])
@pytest.mark.parametrize("inner_mib", INNER_MIB)
def test_an_inner_disk_of_any_size_is_not_stored(inner_mib, is_first):
    simulation = run(backup_of(f"qcow2 of {inner_mib} MiB: other", is_first=is_first))
    assert_stored(simulation, "Raw", "ContentIsImage")


@pytest.mark.parametrize("inner_mib", [512, 1024, 2048])
def test_nor_if_only_the_job_sees_the_size(inner_mib):
    simulation = backup_of(f"vmdk of {inner_mib} MiB: other", is_first=False)
    simulation.cloud.inspects = False
    assert_stored(run(simulation), "Raw", "ImageUnproven")


@pytest.mark.parametrize("is_first", sampled([False, True], 1))
@pytest.mark.parametrize("inner_mib", [each for each in INNER_MIB if each != 1024])
def test_on_nfs_the_extension_does_not_hide_an_inner_disk(inner_mib, is_first):
    simulation = run(backup_of(f"qcow2 of {inner_mib} MiB: other", is_first=is_first, backend="nfs"))
    outcome = state_of(simulation).outcome
    assert (outcome.phase, outcome.reason) == (Phase.FAILED, "ImageSizeMismatch")
    assert simulation.bank.sessions.keys() <= {EARLIER}
    assert_no_leftovers(simulation)


def test_a_volume_that_was_rewritten_gets_the_full_proof():
    simulation = backup_of(is_first=False)
    simulation.transfers.is_volume_rewritten = True
    assert_stored(run(simulation), "Vdi", "MostlyEmpty")
    assert uploads(simulation) == 3


def without_gigabytes(simulation):
    simulation.cloud.quotas[""] = {"gigabytes": 3}


def without_gigabytes_of_the_type(simulation):
    simulation.cloud.quotas[""] = {"gigabytes_ssd": 3}


def at_the_largest_size(simulation):
    simulation.cloud.quotas[""] = {"per_volume_gigabytes": 1}


def with_a_hidden_quota(simulation):
    without_gigabytes(simulation)
    simulation.cloud.quota_left = None


def without_permission(simulation):
    simulation.faults.fail_next("extend_volume", Forbidden("Policy doesn't allow volume:extend"), times=9)


def with_a_driver_that_fails(simulation):
    simulation.cloud.turn_out("extension", "error_extending")


@pytest.mark.parametrize("is_first", sampled([False, True], 1))
@pytest.mark.parametrize(
    "obstacle",
    [
        without_gigabytes,
        without_gigabytes_of_the_type,
        at_the_largest_size,
        with_a_hidden_quota,
        without_permission,
        with_a_driver_that_fails,
    ],
)
def test_without_an_extension_the_backup_is_raw(obstacle, is_first):
    simulation = backup_of("qcow2 of 1024 MiB: other", is_first=is_first)
    obstacle(simulation)
    assert_stored(run(simulation), "Raw", "ImageUnproven")
    assert bool(simulation.cloud.over_quota) is (obstacle is with_a_hidden_quota)


@pytest.mark.parametrize("stride", sample_and_all(31, 1))
@pytest.mark.parametrize("is_first", [True, False])
@pytest.mark.parametrize("inner_mib", sampled(INNER_MIB[1:-1], 1))
def test_with_one_crash(inner_mib, is_first, stride):
    content = f"qcow2 of {inner_mib} MiB: other"
    clean = run(backup_of(content, is_first=is_first))
    for point in crash_points(range(clean.faults.begun), stride):
        simulation = backup_of(content, is_first=is_first)
        simulation.faults.crashes = {point}
        assert_stored(run(simulation), "Raw", "ContentIsImage")


@pytest.mark.parametrize(("gigabytes", "choice"), [(4, ("Raw", "ImageUnproven")), (5, ("Vdi", "FirstBackup"))])
def test_the_extension_takes_no_quota_that_another_run_has_reserved(gigabytes, choice):
    simulation, reservations = backup_of(), Reservations(wake=lambda key: None)
    simulation.cloud.quotas[""] = {"gigabytes": gigabytes}
    world = simulation.world
    simulation.world = lambda: replace(world(), ask_quota=partial(reservations.ask, "backup"))
    restore = QuotaState(QuotaNeed(1, snapshot=Allocation.NONE, stays=True), has_begun=True)
    reservations.see("restore", {world().project: restore}, simulation.clock.now())
    assert_stored(run(simulation), *choice)


def test_other_runs_count_on_the_release_of_the_extension():
    simulation = run(backup_of(), until=lambda it: "StartTransfer" in it.steps)
    record = simulation.stored.record
    need = backup_quota_state(record.request, record.state, simulation.clock.now()).need
    assert find_shortage(FreeQuota(None, 0), [QuotaNeed(3, snapshot=Allocation.NONE)], [need]).passes
