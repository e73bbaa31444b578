"""Runs the scenes of scale_up.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("scale_up", sweep=["*scaling_down", "labeled_*", "named_*", "all_*"]))
def test_a_restore_to_before_a_scale_up(play, scene):
    play(scene)
