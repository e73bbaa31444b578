"""Runs the scenes of smoke.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("smoke"))
def test_the_main_workflows(play, scene):
    play(scene)
