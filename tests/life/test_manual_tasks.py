"""Runs the scenes of manual_tasks.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("manual_tasks"))
def test_a_procedure_of_the_manual(play, scene):
    play(scene)
