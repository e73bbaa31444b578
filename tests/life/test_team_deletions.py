"""Runs the scenes of team_deletions.py."""

import pytest

from tests.life.discovery import scenes_of

SWEEPS = ["every*", "retention*", "copies*", "the_*", "a_team_[cs]*", "a_copy*", "a_forged*", "a_hold*", "downtime*"]


@pytest.mark.parametrize("scene", scenes_of("team_deletions", sweep=SWEEPS))
def test_a_team_destroys_only_its_own_backups(play, scene):
    play(scene)
