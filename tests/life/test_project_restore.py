"""Runs the scenes of project_restore.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("project_restore", sweep=["a_kill*", "a_repeat_needs*", "a_set*"]))
def test_the_restore_of_a_project(play, scene):
    play(scene)
