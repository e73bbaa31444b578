"""Runs the scenes of admin_tasks.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("admin_tasks", sweep=["*"]))
def test_a_task_of_an_administrator(play, scene):
    play(scene)
