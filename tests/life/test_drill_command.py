"""Runs the scenes of drill_command.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize(
    "scene", scenes_of("drill_command", nightly=["*_at_every_request", "repeated_commands_*", "old_results_*"])
)
def test_the_drill_command(play, scene):
    play(scene)
