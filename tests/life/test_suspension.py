"""Runs the scenes of suspension.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("suspension", sweep=["a_large_run_*", "retention_*", "a_failed_*"]))
def test_a_suspended_namespace(play, scene):
    play(scene)
