"""Runs the scenes of isolation.py."""

import pytest

from tests.life.discovery import scenes_of

SWEEPS = ["every*", "each*", "copies*", "own*", "simultaneous*", "a_[psv]*", "a_tiny*", "a_team_can_[df]*"]


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("scene", scenes_of("isolation", sweep=SWEEPS))
def test_a_team_reaches_only_its_own_data(play, scene):
    play(scene)
