"""Runs the scenes of run_choice.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("run_choice"))
def test_a_failover_gives_the_right_run_or_says_so(play, scene):
    play(scene)
