"""Runs the scenes of other_controllers.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("other_controllers"))
def test_swaps_beside_other_controllers(play, scene):
    play(scene)
