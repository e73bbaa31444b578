"""Runs the scenes of whole_project.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("whole_project", sweep=["retention*"]))
def test_a_whole_project(play, scene):
    play(scene)
