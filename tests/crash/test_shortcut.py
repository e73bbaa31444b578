"""Transport Auto goes through Glance where that is faster than a device, and is never worse off for it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from cinderbank.errors import Forbidden, OutcomeUnknown, OverQuota, Unavailable
from cinderbank.facts import GIB, VolumeId
from cinderbank.restore.placement import Wanted
from cinderbank.runs.record import Phase, Transport
from tests.builders import BACKUP_ID
from tests.crash.simulation import run
from tests.crash.test_devices import assert_done, assert_failed, encrypted, site
from tests.fakes.bank import Session

KINDS = ("backup", "restore")
THROUGH_GLANCE = {"backup": Transport.VDI, "restore": Transport.QCOW2}
LITTLE = GIB // 20
LAST_NIGHT = "0" * 26


def known(kind: str, cluster: str = "same project", **request: Any) -> Any:
    """A volume of 1 GiB with little data."""
    return with_known(site(kind, cluster, **request), kind)


def with_known(simulation: Any, kind: str) -> Any:
    if kind == "backup":
        source = simulation.cloud.volumes["source"].facts()
        last = Session(VolumeId("source"), False, True, True, content="data", size_bytes=GIB, source=source)
        simulation.bank.sessions[LAST_NIGHT] = last
    backup_of(simulation).data_bytes = LITTLE
    return simulation


def backup_of(simulation: Any) -> Any:
    return simulation.bank.sessions.get(LAST_NIGHT) or simulation.bank.sessions[BACKUP_ID]


def done(kind: str, simulation: Any) -> Any:
    run(simulation)
    simulation.bank.sessions.pop(LAST_NIGHT, None)
    return assert_done(kind, simulation)


def said(simulation: Any, reason: str) -> str:
    [message] = [each[1] for each in simulation.stored.events if each[0] == reason]
    return str(message)


@pytest.mark.parametrize("kind", KINDS)
def test_a_nearly_empty_volume_goes_through_glance_and_the_status_says_why(kind: str) -> None:
    simulation = known(kind)
    memory = done(kind, simulation)
    assert (memory.transport, memory.no_device.reason) == (THROUGH_GLANCE[kind], "GlanceIsFaster")
    assert "0.05 of 1 GiB used, Glance is expected to be" in memory.no_device.message
    assert said(simulation, memory.transport_reason) == memory.no_device.message
    assert "CreateDevice" not in simulation.steps


def among_twelve(simulation: Any) -> None:
    alone = simulation.world
    simulation.world = lambda: replace(alone(), count_runs=lambda: 12)


FOR_A_DEVICE: dict[str, Callable[[Any], None]] = {
    "faster than Glance": lambda it: setattr(backup_of(it), "data_bytes", GIB),
    "not known": lambda it: setattr(backup_of(it), "data_bytes", None),
    "12 runs at once": among_twelve,
    "cannot be used: no role": lambda it: it.faults.fail_next("images_named", Forbidden("no role"), times=99),
    "cannot be used: down": lambda it: it.faults.fail_next("images_named", Unavailable("down"), times=99),
}


@pytest.mark.parametrize("words", FOR_A_DEVICE)
@pytest.mark.parametrize("kind", KINDS)
def test_otherwise_it_is_attached_and_an_event_says_why(kind: str, words: str) -> None:
    simulation = known(kind)
    FOR_A_DEVICE[words](simulation)
    memory = done(kind, simulation)
    assert (memory.transport, memory.no_device, memory.last_error) == (Transport.DEVICE, None, None)
    assert words in said(simulation, "DeviceAvailable")


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"size_bytes": GIB // 2}, "size has changed"),
        ({"data_bytes": 0}, "blank"),
        ({"content": "qcow2 of 1024 MiB: data"}, "qcow2 image"),
    ],
)
def test_a_last_backup_that_does_not_speak_for_the_volume(change: dict[str, Any], words: str) -> None:
    simulation = known("backup")
    simulation.bank.sessions[LAST_NIGHT] = replace(backup_of(simulation), **change)
    assert done("backup", simulation).transport is Transport.DEVICE
    assert words in said(simulation, "DeviceAvailable")


def test_what_only_a_device_does_right_is_attached_however_empty() -> None:
    image, luks = known("restore"), known("restore")
    backup_of(image).content, backup_of(luks).content = "vmdk of 512 MiB: data", "luks of 512 MiB: data"
    others = [known("drill"), *(with_known(encrypted(kind), kind) for kind in KINDS)]
    for simulation in (image, luks, *others, *(known(kind, transport=Transport.DEVICE) for kind in KINDS)):
        run(simulation)
        memory = simulation.stored.record.memory
        assert (memory.outcome.phase, memory.transport, memory.no_device) == (Phase.COMPLETED, Transport.DEVICE, None)


@pytest.mark.parametrize("kind", KINDS)
def test_a_recorded_choice_stays_whatever_is_known_later(kind: str) -> None:
    simulation = site(kind)
    run(simulation, until=lambda it: it.stored.record.memory.transport is not None)
    assert done(kind, with_known(simulation, kind)).transport is Transport.DEVICE


def refuse(error: Exception, when: Any = "before") -> Callable[[Any], None]:
    def fault(simulation: Any) -> None:
        for verb in ("upload_to_image", "create_image"):
            simulation.faults.fail_next(verb, error, when=when, times=99)

    return fault


def fail_conversion(simulation: Any) -> None:
    simulation.cloud.converts = False


TROUBLES: dict[str, Callable[[Any], None]] = {
    "forbidden": refuse(Forbidden("no role")),
    "quota": refuse(OverQuota("too many images")),
    "no answer": refuse(OutcomeUnknown("500")),
    "lost answer": refuse(OutcomeUnknown("timeout"), "after"),
    "format": lambda it: setattr(it.cloud, "disk_formats", ("raw",)),
    "conversion": fail_conversion,
    "the Job reaches no cloud": lambda it: it.transfers.fail_next("Unavailable"),
    "the Job fails for good": lambda it: it.transfers.fail_next("ImageDiffers", retryable=False),
}


@pytest.mark.parametrize("trouble", TROUBLES)
@pytest.mark.parametrize("kind", KINDS)
def test_at_the_first_trouble_it_continues_with_a_device(kind: str, trouble: str) -> None:
    simulation = known(kind, retry_limit=0)
    TROUBLES[trouble](simulation)
    memory = done(kind, simulation)
    assert (memory.transport, memory.transport_reason, memory.no_device) == (Transport.DEVICE, "GlanceFailed", None)
    assert sum(verb in ("upload_to_image", "create_image") for verb in simulation.faults.tried) == 1
    assert simulation.cloud.snapshots_made == (kind == "backup")
    assert memory.last_error.message in said(simulation, "GlanceFailed")
    assert not [each for each in simulation.stored.events if each[0] == "Failed" or "raw image" in each[1]]


@pytest.mark.parametrize("kind", KINDS)
def test_a_glance_that_goes_down_after_the_choice_holds_nothing_up(kind: str) -> None:
    simulation = known(kind)
    run(simulation, until=lambda it: it.stored.record.memory.transport is not None)
    refuse(Unavailable("down"))(simulation)
    simulation.faults.fail_next("images_named", Unavailable("down"), times=999)
    assert done(kind, simulation).transport is Transport.DEVICE


@pytest.mark.parametrize("kind", KINDS)
def test_an_image_that_appears_after_the_end_is_deleted(kind: str) -> None:
    simulation = known(kind)
    TROUBLES["lost answer"](simulation)
    simulation.cloud.appear_late("image", 900)
    assert done(kind, simulation).transport is Transport.DEVICE and not simulation.cloud.images


def test_a_volume_that_has_become_a_disk_image_since_is_backed_up_exactly() -> None:
    simulation = known("backup")
    simulation.cloud.volumes["source"].content = content = "qcow2 of 512 MiB: data"
    run(simulation)
    memory = simulation.stored.record.memory
    assert (memory.transport, simulation.bank.sessions[memory.backup_id].content) == (Transport.DEVICE, content)


def test_a_restore_into_an_encrypted_type_needs_no_larger_volume() -> None:
    simulation = known("restore", wanted=Wanted("luks"))
    simulation.cloud.volume_types.append("luks")
    memory = run(simulation).stored.record.memory
    assert (memory.outcome.reason, memory.transport) == ("Restored", Transport.DEVICE)
    assert [*simulation.cloud.volumes] == [memory.created_volume_id] and not simulation.cloud.images


@pytest.mark.parametrize("when", ["after", "later"])
def test_a_volume_that_may_have_its_data_is_not_given_up(when: str) -> None:
    simulation = known("restore")
    if when == "after":
        simulation.faults.fail_next("create_volume", OutcomeUnknown("no answer"), when="after")
    else:
        simulation.faults.fail_next("set_bootable", Unavailable("down"))
    memory = done("restore", simulation)
    assert memory.last_error and memory.transport is Transport.QCOW2 and "delete_volume" not in simulation.faults.tried


@pytest.mark.parametrize("kind", KINDS)
def test_if_both_ways_fail_each_is_left_once(kind: str) -> None:
    passing, lasting = known(kind, "no slot"), known(kind, "no slot")
    passing.transfers.fail_next("Unavailable")
    assert done(kind, passing).no_device.reason == "AttachFailed"
    lasting.transfers.fail_next("ImageDiffers", retryable=False, times=9)
    run(lasting)
    lasting.bank.sessions.pop(LAST_NIGHT, None)
    assert_failed(lasting, "ImageDiffers")
    for each in (passing, lasting):
        assert each.steps.count("GiveUpDevice") == 1 and said(each, "GlanceFailed")


@pytest.mark.parametrize("kind", KINDS)
def test_a_crash_or_a_cancel_at_every_effect_of_the_way_back(kind: str) -> None:
    def troubled(effect: int = -1) -> Any:
        simulation = known(kind)
        simulation.transfers.fail_next("Unavailable")
        simulation.faults.crashes = {(effect, "after")}
        return simulation

    clean = troubled()
    done(kind, clean)
    first, last = (clean.faults.tried.index(verb) for verb in ("transfer.cancel", "create_persistentvolume"))
    for effect in range(first, last):
        # If the failed Job is gone before its error is stored, nothing speaks against Glance.
        assert done(kind, troubled(effect)).transport is (THROUGH_GLANCE[kind] if effect == first else Transport.DEVICE)
        canceled = troubled(effect)
        run(canceled, until=lambda it: it.crashes > 0)
        canceled.request(cancel=True)
        canceled.bank.sessions.pop(LAST_NIGHT, None)
        assert_failed(canceled, "Canceled")
