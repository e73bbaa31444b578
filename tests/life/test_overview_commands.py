"""Runs the scenes of overview_commands.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("overview_commands", sweep=["a_re*", "diverged_*"]))
def test_the_overview_of_the_commands_and_the_web_ui(play, scene):
    play(scene)
