"""Runs the scenes of team_files.py."""

import pytest

from tests.life.discovery import scenes_of

SWEEPS = ["a_kill_at_any*", "a_restore_may*", "an_empty*", "a_failed*", "the_*", "a_listing*"]


@pytest.mark.parametrize("scene", scenes_of("team_files", sweep=SWEEPS))
def test_a_team_gets_files_through_a_temporary_pod(play, scene):
    play(scene)
