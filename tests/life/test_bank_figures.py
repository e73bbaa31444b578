"""Runs the scenes of bank_figures.py."""

import pytest

from tests.life.discovery import scenes_of

SLOW = ["a_count_is*", "a_run_is*", "a_garbage*"]


@pytest.mark.parametrize("scene", scenes_of("bank_figures", sweep=SLOW))
def test_the_figures_of_a_bank(play, scene):
    play(scene)
