"""Runs the scenes of read_back.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("read_back", sweep=["zero_days_*", "an_empty_bank_*"]))
def test_silent_losses(play, scene):
    play(scene)
