"""Backups and restores of PersistentVolumeClaims are interrupted at every effect."""

from dataclasses import replace
from typing import Any

import pytest

from cinderbank.errors import Conflict, OutcomeUnknown
from cinderbank.facts import GIB
from cinderbank.restore.steps import OnDelete, PvcRequest
from cinderbank.runs.intents import RESTORE_TAG, persistent_volume_name
from cinderbank.runs.pvc.interface import NewPersistentVolume, NewPvc, PvcVolume, ReclaimPolicy, VolumeMode, pvc_to_tags
from cinderbank.runs.pvc.storage_class import StorageClassFacts
from cinderbank.runs.state import Phase
from tests.builders import BACKUP_ID
from tests.crash.simulation import OLD, BackupSimulation, RestoreSimulation, Simulation, crash_points, run
from tests.crash.test_failures import conditions_of
from tests.crash.test_restore import assert_nothing_left
from tests.fakes.bank import EXT4_START
from tests.sweeps import sample_and_all, sampled

VOLUME_ID = "0f6cb9ac-5f5e-4b63-8c0e-6cbd1d3c3a01"
PERSISTENT_VOLUME = persistent_volume_name("uid-1")
PVC = PvcRequest("data")


def simulated(pvc: PvcRequest = PVC, **request: Any) -> RestoreSimulation:
    return RestoreSimulation(pvc=pvc, **request)


def effects_of_a_clean_run() -> int:
    simulation = simulated()
    run(simulation)
    return simulation.faults.begun


EFFECTS = effects_of_a_clean_run()
POINTS = [(n, when) for n in range(EFFECTS) for when in ("before", "after")]


def assert_claimed(simulation: RestoreSimulation, *, ours: bool = True) -> None:
    state = simulation.stored.record.state
    assert state.outcome is not None and state.outcome.phase is Phase.COMPLETED
    assert state.outcome.final
    (volume,) = simulation.cloud.volumes.values()
    assert (volume.content, volume.name) == ("data", PERSISTENT_VOLUME)
    pvc = simulation.pvcs.pvcs["data"]
    persistent = simulation.pvcs.volumes[PERSISTENT_VOLUME]
    assert (pvc.phase, pvc.volume_name) == ("Bound", PERSISTENT_VOLUME)
    assert (persistent.volume_handle, persistent.pvc_uid) == (volume.id, pvc.uid)
    assert pvc.restore_uid == ("uid-1" if ours else "")
    assert list(simulation.pvcs.volumes) == [PERSISTENT_VOLUME]
    assert simulation.cloud.images == {}
    assert simulation.bank.pins == set()


def assert_gone(simulation: RestoreSimulation) -> None:
    assert_nothing_left(simulation)
    assert simulation.pvcs.pvcs == {}
    assert simulation.pvcs.volumes == {}
    assert simulation.pvcs.strange_deletes == []


def outcome_of(simulation: Simulation) -> tuple[Phase, str]:
    outcome = simulation.stored.record.state.outcome
    assert outcome is not None and outcome.final
    return outcome.phase, outcome.reason


# Into a PVC.


def test_a_pvc_is_made_and_bound() -> None:
    simulation = simulated(PvcRequest("data", "fast", ("ReadWriteMany",), reclaim_policy=ReclaimPolicy.DELETE))
    run(simulation)
    assert_claimed(simulation)
    persistent, pvc = simulation.pvcs.made
    assert isinstance(persistent, NewPersistentVolume) and isinstance(pvc, NewPvc)
    assert persistent.pvc == pvc.pvc == simulation.stored.record.state.pvc
    assert (pvc.pvc.storage_class, pvc.pvc.access_modes) == ("fast", ("ReadWriteMany",))
    assert (persistent.reclaim_policy, persistent.zone) == (ReclaimPolicy.DELETE, "")
    (volume,) = simulation.cloud.volumes.values()
    assert volume.metadata == {
        "app": "shop",
        "csi.storage.k8s.io/pvc/namespace": "shop",
        "csi.storage.k8s.io/pvc/name": "data",
        "csi.storage.k8s.io/pv/name": PERSISTENT_VOLUME,
        RESTORE_TAG: "uid-1",
        "cinderbank.io/restored-from": OLD.id,
        "cinderbank.io/restored-from-backup": BACKUP_ID,
        "cinderbank.io/origin": OLD.id,
        "cinderbank.io/restored-at": f"{volume.created_at:%Y-%m-%dT%H:%M:%SZ}",
    }


def test_only_nodes_of_its_zone_where_the_driver_knows_the_zone() -> None:
    simulation = simulated()
    simulation.pvcs.zones = {"nova"}
    run(simulation)
    assert_claimed(simulation)
    assert isinstance(simulation.pvcs.made[0], NewPersistentVolume)
    assert simulation.pvcs.made[0].zone == "nova"


@pytest.mark.parametrize("point", sampled(POINTS, 7), ids=str)
def test_one_crash(point: tuple[int, str]) -> None:
    simulation = simulated()
    simulation.faults.crashes = {point}
    run(simulation)
    assert simulation.crashes == 1
    assert_claimed(simulation)


@pytest.mark.parametrize("verb", ["create_persistent_volume", "create_pvc"])
@pytest.mark.parametrize("when", ["before", "after"])
def test_lost_answer(verb: str, when: str) -> None:
    simulation = simulated()
    simulation.faults.fail_next(verb, OutcomeUnknown("no answer"), when=when)
    run(simulation)
    assert_claimed(simulation)
    assert len(simulation.pvcs.made) == 2


@pytest.mark.parametrize("stage", ["CreateVolume", "CreatePersistentVolume", "CreateClaim"])
@pytest.mark.parametrize(("how", "policy"), [("cancel", ReclaimPolicy.RETAIN), ("delete", ReclaimPolicy.DELETE)])
@pytest.mark.parametrize("stride", sample_and_all(13, 1))
def test_leaving_at_every_stage_with_a_crash_everywhere(
    stage: str, how: str, policy: ReclaimPolicy, stride: int
) -> None:
    def left() -> RestoreSimulation:
        simulation = simulated(PvcRequest("data", reclaim_policy=policy))
        run(simulation, until=lambda s: s.steps[-1:] == [stage])
        if how == "cancel":
            simulation.request(cancel=True)
        else:
            simulation.stored.delete()
        return simulation

    clean = left()
    before = clean.faults.begun
    run(clean)
    assert_gone(clean)
    for point in crash_points(range(before, clean.faults.begun), stride):
        simulation = left()
        simulation.faults.crashes = {point}
        run(simulation)
        assert_gone(simulation)
        assert simulation.stored.gone == (how == "delete")


@pytest.mark.parametrize("policy", list(ReclaimPolicy))
@pytest.mark.parametrize("on_delete", list(OnDelete))
def test_deleting_a_completed_restore(on_delete: OnDelete, policy: ReclaimPolicy) -> None:
    simulation = simulated(PvcRequest("data", reclaim_policy=policy), on_delete=on_delete)
    run(simulation)
    simulation.stored.delete()
    run(simulation)
    assert simulation.stored.gone
    if on_delete is OnDelete.DELETE:
        assert_gone(simulation)
    else:
        assert_claimed(simulation)


def test_what_was_made_and_is_gone_is_made_again() -> None:
    simulation = simulated()
    run(simulation, until=lambda s: s.steps[-1:] == ["CreatePersistentVolume"])
    simulation.pvcs.volumes.clear()
    run(simulation)
    assert_claimed(simulation)


# A PVC that is there already.


def test_an_unbound_pvc_that_fits_is_used_and_kept() -> None:
    simulation = simulated(on_delete=OnDelete.DELETE)
    simulation.pvcs.add_pvc("data", storage_class="fast", requested_bytes=GIB)
    run(simulation)
    assert_claimed(simulation, ours=False)
    assert simulation.stored.record.state.pvc is not None
    assert simulation.stored.record.state.pvc.storage_class == "fast"

    simulation.stored.delete()
    run(simulation, until=lambda s: s.steps[-1] == "Wait")
    assert not simulation.stored.gone
    assert conditions_of(simulation)["Stalled"] == ("True", "Held")
    assert_claimed(simulation, ours=False)

    simulation.pvcs.delete_pvc("data", simulation.pvcs.pvcs["data"].uid)
    simulation.pvcs.strange_deletes.clear()  # by its owner
    run(simulation)
    assert_gone(simulation)


# A persistent volume that somebody has given to another PVC.

REHOMED: list[tuple[dict[str, Any], dict[str, Any] | None]] = [
    ({"pvc_name": "other", "pvc_uid": "another-uid"}, None),
    ({"pvc_namespace": "bank", "pvc_uid": "another-uid"}, None),
    ({"pvc_name": "other", "pvc_uid": "", "phase": "Available"}, None),
    ({"pvc_name": "other", "pvc_uid": "another-uid", "restore_uid": ""}, None),
    ({"pvc_uid": "", "phase": "Available"}, {}),
    ({"pvc_uid": "", "phase": "Available"}, {"volume_name": PERSISTENT_VOLUME}),
    ({"pvc_uid": "another-uid"}, {"uid": "another-uid", "volume_name": PERSISTENT_VOLUME}),
]


@pytest.mark.parametrize(("change", "there"), REHOMED, ids=str)
def test_a_persistent_volume_of_another_pvc_is_held(change: dict[str, Any], there: dict[str, Any] | None) -> None:
    simulation = simulated(on_delete=OnDelete.DELETE)
    run(simulation)
    del simulation.pvcs.pvcs["data"]
    if there is not None:
        simulation.pvcs.add_pvc("data", **there)
    moved = replace(simulation.pvcs.volumes[PERSISTENT_VOLUME], **change)
    simulation.pvcs.volumes[PERSISTENT_VOLUME] = moved
    simulation.pvcs.bind_seconds = 1e9

    simulation.stored.delete()
    run(simulation, until=lambda s: s.steps[-1] == "Wait")
    assert conditions_of(simulation)["Stalled"] == ("True", "Held")
    assert simulation.pvcs.volumes == {PERSISTENT_VOLUME: moved}
    assert len(simulation.cloud.volumes) == 1
    told = simulation.results[-1].report.conditions
    assert not any("bank" in each.message for each in told), "that is another namespace's"

    simulation.request(on_delete=OnDelete.DETACH)
    run(simulation)
    assert simulation.stored.gone
    assert simulation.pvcs.volumes == {PERSISTENT_VOLUME: moved}


def test_a_released_persistent_volume_goes_though_another_pvc_has_the_name() -> None:
    simulation = simulated(on_delete=OnDelete.DELETE)
    run(simulation)
    simulation.pvcs.delete_pvc("data", simulation.pvcs.pvcs["data"].uid)
    other = simulation.pvcs.add_pvc("data", phase="Bound", volume_name="pvc-1")
    simulation.stored.delete()
    run(simulation)
    assert simulation.stored.gone
    assert simulation.pvcs.pvcs == {"data": other} and simulation.pvcs.volumes == {}
    assert_nothing_left(simulation)


def backed_up_as(mode: VolumeMode, pvc: PvcRequest) -> RestoreSimulation:
    simulation = simulated(pvc)
    source = PvcVolume("db", "", "", ("ReadWriteOnce",), mode)
    simulation.bank.sessions[BACKUP_ID].tags = pvc_to_tags(source, "shop")
    simulation.pvcs.add_pvc("data")
    return simulation


def test_raw_data_never_gets_into_a_pvc_with_a_file_system_unasked() -> None:
    """The driver makes a file system where it finds no signature of one."""
    simulation = backed_up_as(VolumeMode.BLOCK, PVC)
    run(simulation)
    assert outcome_of(simulation) == (Phase.FAILED, "ClaimIncompatible")
    assert "create_image" not in simulation.faults.effects
    assert_nothing_left(simulation)


@pytest.mark.parametrize(
    ("start", "fs_type"),
    [(EXT4_START, "ext4"), (b"XFSB", "xfs"), (bytes(0x10040) + b"_BHRfS_M", "btrfs"), (b"LUKS", None), (b"", None)],
    ids=["ext4", "xfs", "btrfs", "luks", "zeros"],
)
def test_a_backup_without_a_pvc_is_mounted_only_with_a_file_system(start: bytes, fs_type: str | None) -> None:
    simulation = simulated()
    simulation.bank.sessions[BACKUP_ID].start = start
    run(simulation)
    if fs_type is None:
        assert outcome_of(simulation) == (Phase.FAILED, "ClaimIncompatible")
        assert_gone(simulation)
    else:
        assert simulation.pvcs.volumes[PERSISTENT_VOLUME].fs_type == fs_type


def test_raw_data_gets_a_pvc_with_the_mode_block() -> None:
    simulation = simulated(PvcRequest("data", volume_mode=VolumeMode.BLOCK))
    simulation.bank.sessions[BACKUP_ID].start = b"raw"
    run(simulation)
    assert_claimed(simulation)


def test_a_salvaged_volume_without_its_superblock_is_not_mounted() -> None:
    simulation = simulated(salvage=True)
    simulation.bank.sessions[BACKUP_ID].tags = pvc_to_tags(PvcVolume("data", ""), "shop")
    simulation.bank.sessions[BACKUP_ID].start = b""
    run(simulation)
    assert outcome_of(simulation) == (Phase.FAILED, "ClaimIncompatible")


@pytest.mark.parametrize(
    ("recorded", "expected"),
    [
        (PvcVolume("data", ""), ("1Gi", 1, "Retain")),
        (PvcVolume("other", ""), ("1Gi", 1, "Delete")),
        (PvcVolume("data", "", request="500Mi", reclaim_policy=ReclaimPolicy.DELETE), ("500Mi", 1, "Delete")),
        (PvcVolume("data", "", request="5G", reclaim_policy=ReclaimPolicy.RETAIN), ("5G", 5, "Retain")),
        (PvcVolume("other", "", request="-1Gi", reclaim_policy=ReclaimPolicy.RETAIN), ("1Gi", 1, "Delete")),
    ],
    ids=["older backup", "its copy", "recorded", "expansion was pending", "copy with a bad request"],
)
def test_the_request_and_the_policy_come_back(recorded: PvcVolume, expected: tuple[str, int, str]) -> None:
    simulation = simulated(PvcRequest("data", "fast", reclaim_policy=ReclaimPolicy.INHERIT))
    simulation.pvcs.classes = {"fast": StorageClassFacts("fast", deletes=True)}
    simulation.bank.sessions[BACKUP_ID].tags = pvc_to_tags(recorded, "shop")
    run(simulation)
    volume = simulation.pvcs.volumes[PERSISTENT_VOLUME]
    assert (simulation.pvcs.pvcs["data"].request, volume.size_gib, volume.reclaim_policy) == expected


@pytest.mark.parametrize(("mode", "asked"), [(VolumeMode.BLOCK, VolumeMode.FILESYSTEM), (VolumeMode.FILESYSTEM, None)])
def test_a_file_system_does(mode: VolumeMode, asked: VolumeMode | None) -> None:
    simulation = backed_up_as(mode, PvcRequest("data", volume_mode=asked))
    run(simulation)
    assert_claimed(simulation, ours=False)


@pytest.mark.parametrize(
    ("there", "reason"), [({"volume_name": "pvc-1"}, "ClaimBound"), ({"storage_class": "slow"}, "ClaimIncompatible")]
)
def test_a_dry_run_tells_what_would_fail(there: dict[str, Any], reason: str) -> None:
    simulation = simulated(PvcRequest("data", ""), dry_run=True)
    simulation.pvcs.add_pvc("data", **there)
    run(simulation)
    assert outcome_of(simulation) == (Phase.FAILED, reason)
    assert set(simulation.faults.effects) == {"publish"}


def test_a_dry_run_plans_the_pvc_and_makes_nothing() -> None:
    simulation = simulated(PvcRequest("data", "fast"), dry_run=True, on_delete=OnDelete.DELETE)
    run(simulation)
    assert outcome_of(simulation) == (Phase.COMPLETED, "DryRun")
    plan = simulation.stored.record.state.pvc
    assert plan is not None and (plan.name, plan.storage_class) == ("data", "fast")
    assert set(simulation.faults.effects) == {"publish"}
    assert simulation.pvcs.made == []


@pytest.mark.parametrize(
    ("there", "reason"),
    [
        ({"phase": "Bound", "volume_name": "pvc-1"}, "ClaimBound"),
        ({"volume_name": "pvc-1"}, "ClaimBound"),
        ({"storage_class": "slow"}, "ClaimIncompatible"),
        ({"access_modes": ("ReadWriteMany",)}, "ClaimIncompatible"),
        ({"requested_bytes": GIB + 1}, "ClaimIncompatible"),
        ({"wants_other_data": True}, "ClaimIncompatible"),
    ],
)
@pytest.mark.parametrize("late", [False, True])
def test_a_pvc_that_can_not_have_it(there: dict[str, Any], reason: str, late: bool) -> None:
    """At best nothing was made; one that appears while the data moves is left alone all the same."""
    simulation = simulated(PvcRequest("data", "", ("ReadWriteOnce",)))
    if late:
        run(simulation, until=lambda s: s.steps[-1:] == ["StartTransfer"])
    pvc = simulation.pvcs.add_pvc("data", **there)
    run(simulation)
    assert outcome_of(simulation) == (Phase.FAILED, reason)
    assert simulation.pvcs.pvcs == {"data": pvc}
    assert simulation.pvcs.volumes == {} and simulation.pvcs.strange_deletes == []
    assert_nothing_left(simulation)
    assert late or "create_image" not in simulation.faults.effects


def test_a_pvc_that_goes_away_is_waited_for() -> None:
    simulation = simulated()
    simulation.pvcs.add_pvc("data", deleting=True, volume_name="pvc-1")
    run(simulation, until=lambda s: bool(s.results) and s.results[-1].error is not None)
    assert conditions_of(simulation)["Reconciling"] == ("True", "ClaimDeleting")
    simulation.pvcs.pvcs.clear()
    run(simulation)
    assert_claimed(simulation)


@pytest.mark.parametrize("late", [False, True])
def test_a_persistent_volume_of_somebody_else_is_left_alone(late: bool) -> None:
    simulation = simulated()
    if late:
        run(simulation, until=lambda s: s.steps[-1:] == ["StartTransfer"])
    simulation.pvcs.add_bound_pvc("other", VOLUME_ID)
    strange = simulation.pvcs.volumes.pop("pvc-other")
    simulation.pvcs.volumes[PERSISTENT_VOLUME] = strange
    simulation.pvcs.pvcs.clear()
    run(simulation)
    assert outcome_of(simulation) == (Phase.FAILED, "PersistentVolumeTaken")
    assert simulation.pvcs.volumes == {PERSISTENT_VOLUME: strange}
    assert_nothing_left(simulation)
    assert late or "create_image" not in simulation.faults.effects


def test_a_pvc_that_is_deleted_before_it_is_bound() -> None:
    simulation = simulated()
    run(simulation, until=lambda s: s.steps[-1:] == ["CreateClaim"])
    simulation.pvcs.find_pvc("data")
    simulation.clock.advance(60)
    bound = simulation.pvcs.find_pvc("data")
    assert bound is not None and bound.phase == "Bound"
    simulation.pvcs.delete_pvc("data", bound.uid)
    run(simulation)
    assert outcome_of(simulation) == (Phase.FAILED, "ClaimLost")
    assert_gone(simulation)


def test_a_cloud_that_is_not_the_drivers_makes_no_persistent_volume() -> None:
    simulation = simulated()
    simulation.pvcs.allowed = False
    run(simulation, until=lambda s: bool(s.results) and s.results[-1].error is not None)
    assert conditions_of(simulation)["Stalled"] == ("True", "ClaimsNotAllowed")
    assert simulation.faults.effects.count("create_image") == 0
    simulation.pvcs.allowed = True
    run(simulation)
    assert_claimed(simulation)


# Of a PVC.


def claimed_backup() -> BackupSimulation:
    simulation = BackupSimulation(volume_id=None, pvc_name="db", tags={"app": "shop"})
    simulation.cloud.add_volume(VOLUME_ID, status="in-use")
    return simulation


def assert_of_the_pvc(simulation: BackupSimulation) -> None:
    assert outcome_of(simulation) == (Phase.COMPLETED, "Committed")
    state = simulation.stored.record.state
    assert state.source is not None and state.source.id == VOLUME_ID
    (session,) = simulation.bank.sessions.values()
    assert session.tags == {
        "app": "shop",
        "cinderbank.io/pvc-namespace": "shop",
        "cinderbank.io/pvc-name": "db",
        "cinderbank.io/pvc-storage-class": "fast",
        "cinderbank.io/pvc-access-modes": "ReadWriteOnce",
        "cinderbank.io/pvc-volume-mode": "Filesystem",
        "cinderbank.io/pvc-reclaim-policy": "Retain",
        "cinderbank.io/pvc-fs-type": "xfs",
        "cinderbank.io/pvc-metadata-0": "{}",
    }


def test_a_pvc_is_backed_up_and_comes_back_as_it_was() -> None:
    simulation = claimed_backup()
    simulation.pvcs.add_bound_pvc("db", VOLUME_ID, storage_class="fast")
    run(simulation)
    assert_of_the_pvc(simulation)

    back = simulated()
    (session,) = simulation.bank.sessions.values()
    back.bank.sessions[BACKUP_ID].tags = session.tags
    run(back)
    assert_claimed(back)
    plan = back.stored.record.state.pvc
    assert plan is not None
    assert (plan.storage_class, plan.fs_type, plan.name) == ("fast", "xfs", "data")


def test_what_the_pvc_says_is_pinned_with_the_volume() -> None:
    simulation = claimed_backup()
    simulation.pvcs.add_bound_pvc("db", VOLUME_ID, storage_class="fast")
    run(simulation, until=lambda s: s.steps[-1:] == ["PinSource"])
    simulation.pvcs.pvcs.clear()
    simulation.pvcs.volumes.clear()
    run(simulation)
    assert_of_the_pvc(simulation)


def test_a_pvc_that_is_bound_later_is_waited_for() -> None:
    simulation = claimed_backup()

    def failing(s: Simulation) -> bool:
        return bool(s.results) and s.results[-1].error is not None

    run(simulation, until=failing)
    assert conditions_of(simulation)["Accepted"] == ("False", "ClaimNotFound")
    simulation.pvcs.add_pvc("db", storage_class="fast")
    simulation.results.clear()
    simulation.clock.advance(3600)
    run(simulation, until=failing)
    assert conditions_of(simulation)["Accepted"] == ("False", "ClaimNotBound")
    simulation.pvcs.add_bound_pvc("db", VOLUME_ID, storage_class="fast")
    run(simulation)
    assert_of_the_pvc(simulation)


def test_an_outage_of_kubernetes_is_waited_for() -> None:
    simulation = claimed_backup()
    simulation.pvcs.add_bound_pvc("db", VOLUME_ID, storage_class="fast")
    simulation.faults.fail_next("find_persistent_volume", Conflict("busy"), times=3)
    run(simulation)
    assert_of_the_pvc(simulation)
