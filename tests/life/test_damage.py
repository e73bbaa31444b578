"""Runs the scenes of damage.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("damage"))
def test_runs_that_meet_damage(play, scene):
    play(scene)
