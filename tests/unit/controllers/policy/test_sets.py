"""How a run is divided into sets."""

from types import SimpleNamespace

import pytest

from cinderbank.controllers.policy.sets import build_set_specs, divide_into_sets
from cinderbank.facts import VolumeId
from tests.fakes.clock import START

VOLUMES = [VolumeId(f"{number:08}-2222-4333-8444-555555555555") for number in range(10_000)]


@pytest.mark.parametrize(
    ("volumes", "servers", "has_hooks", "sizes"),
    [
        (10_000, [], False, [64] * 156 + [16]),
        (8, [(0, 3), (2, 5), (5, 6)], False, [3, 2, 3]),
        (8, [(0, 3), (2, 5), (5, 6)], True, [8]),
        (66, [(62, 66)], True, [62, 4]),
        (70, [(0, 70)], True, [64, 6]),
    ],
)
def test_a_server_stays_in_one_set(
    volumes: int, servers: list[tuple[int, int]], has_hooks: bool, sizes: list[int]
) -> None:
    found = [SimpleNamespace(id=f"server-{first}", volume_ids=VOLUMES[first:end]) for first, end in servers]
    divided = divide_into_sets(VOLUMES[:volumes], found, has_hooks=has_hooks)
    assert [len(each) for each in divided] == sizes
    sets = build_set_specs("nightly", START, divided, ())
    assert (sorted(sets), len({each.name for each in sets.values()})) == (VOLUMES[:volumes], len(sizes))


def test_no_set_waits_for_a_volume_that_the_run_skips() -> None:
    assert [each.size for each in build_set_specs("nightly", START, [VOLUMES[:3]], VOLUMES[:1]).values()] == [2, 2]
    assert build_set_specs("nightly", START, [VOLUMES[:2]], VOLUMES[:1]) == {VOLUMES[1]: None}
