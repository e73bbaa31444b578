"""Tests how volume type and availability zone of a restored volume are chosen."""

from typing import Any

import pytest

from cinderbank.errors import InvalidSpec
from cinderbank.facts import VolumeTypeFacts
from cinderbank.restore.placement import PlacementOptions, PlacementReason, PlacementRequest, choose_placement
from tests.builders import volume

NVME = VolumeTypeFacts("id-1", "nvme")
SSD = VolumeTypeFacts("id-2", "ssd")
BOUND = VolumeTypeFacts("id-3", "bound", ("az2",))
SOURCE = volume(volume_type="ssd", availability_zone="az1")


def offered(*types: VolumeTypeFacts, zones: list[str] | None = None) -> PlacementOptions:
    return PlacementOptions(types, ["az1", "az2"] if zones is None else zones)


ROWS: list[tuple[str, PlacementRequest, PlacementOptions, tuple[Any, ...]]] = [
    ("same names", PlacementRequest(), offered(NVME, SSD), ("ssd", PlacementReason.SAME_NAME, "az1", PlacementReason.SAME_NAME)),
    ("asked for", PlacementRequest("nvme", "az2"), offered(NVME, SSD), ("nvme", PlacementReason.REQUESTED, "az2", PlacementReason.REQUESTED)),
    ("asked for by id", PlacementRequest("id-1"), offered(NVME), ("id-1", PlacementReason.REQUESTED, "az1", PlacementReason.SAME_NAME)),
    ("mapped", PlacementRequest(None, None, {"ssd": "nvme"}, {"az1": "az2"}), offered(NVME, SSD), ("nvme", PlacementReason.MAPPED, "az2", PlacementReason.MAPPED)),
    ("asked for goes first", PlacementRequest("ssd", "az1", {"ssd": "nvme"}, {"az1": "az2"}), offered(NVME, SSD), ("ssd", PlacementReason.REQUESTED, "az1", PlacementReason.REQUESTED)),
    ("mapping of others", PlacementRequest(None, None, {"hdd": "x"}, {"az9": "x"}), offered(SSD), ("ssd", PlacementReason.SAME_NAME, "az1", PlacementReason.SAME_NAME)),
    ("not here", PlacementRequest(), offered(NVME, zones=["nova"]), (None, PlacementReason.DEFAULT, None, PlacementReason.DEFAULT)),
    ("zones are not told", PlacementRequest(None, "az7"), PlacementOptions((SSD,), None), ("ssd", PlacementReason.SAME_NAME, "az7", PlacementReason.REQUESTED)),
    ("the type is kept out of the zone", PlacementRequest("bound"), offered(BOUND), ("bound", PlacementReason.REQUESTED, None, PlacementReason.DEFAULT)),
]  # fmt: skip


@pytest.mark.parametrize(("wanted", "offers", "expected"), [row[1:] for row in ROWS], ids=[row[0] for row in ROWS])
def test_choice(wanted: PlacementRequest, offers: PlacementOptions, expected: tuple[Any, ...]) -> None:
    found = choose_placement(wanted, SOURCE, offers)
    assert expected == (found.volume_type, found.volume_type_why, found.availability_zone, found.availability_zone_why)


def test_a_default_is_told() -> None:
    found = choose_placement(PlacementRequest(), SOURCE, offered(NVME, zones=["nova"]))
    assert [each.reason for each in found.warnings] == ["VolumeTypeSubstituted", "AvailabilityZoneSubstituted"]
    assert '"ssd"' in found.warnings[0].message
    assert '"az1"' in found.warnings[1].message


def test_what_the_volume_never_had_is_not_missed() -> None:
    found = choose_placement(PlacementRequest(), volume(volume_type="", availability_zone=""), offered(NVME))
    assert found.warnings == ()
    assert choose_placement(PlacementRequest(), SOURCE, PlacementOptions((SSD,), None)).warnings == ()


@pytest.mark.parametrize(
    ("wanted", "reason", "says"),
    [
        (PlacementRequest("gold"), "VolumeTypeNotFound", 'spec.target.volumeType names the volume type "gold"'),
        (PlacementRequest(volume_types={"ssd": "gold"}), "VolumeTypeNotFound", "spec.mappings.volumeType"),
        (PlacementRequest(availability_zone="x"), "AvailabilityZoneNotFound", "it has az1, az2"),
        (PlacementRequest(availability_zones={"az1": "x"}), "AvailabilityZoneNotFound", "spec.mappings."),
    ],
)
def test_what_was_asked_for_and_is_not_here(wanted: PlacementRequest, reason: str, says: str) -> None:
    with pytest.raises(InvalidSpec, match=says) as refused:
        choose_placement(wanted, SOURCE, offered(NVME, SSD))
    assert refused.value.reason == reason


def test_a_message_stays_short() -> None:
    many = [VolumeTypeFacts(f"id-{n}", f"type-{n}") for n in range(1000)]
    with pytest.raises(InvalidSpec, match="and 970 more"):
        choose_placement(PlacementRequest("gold"), SOURCE, PlacementOptions(many, []))
