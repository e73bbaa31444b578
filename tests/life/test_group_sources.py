"""Runs the scenes of group_sources.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("group_sources"))
def test_a_group_that_has_changed_is_populated_from_one_run(play, scene):
    play(scene)
