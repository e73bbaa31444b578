"""Runs the scenes of team_volumes.py."""

import pytest

from tests.life.discovery import scenes_of

SWEEPS = ["every*", "an_undo*", "a_standby*", "a_crash*", "a_restore*", "a_backup_fails*"]


@pytest.mark.parametrize("scene", scenes_of("team_volumes", sweep=SWEEPS))
def test_a_team_uses_only_its_own_volumes_and_quota(play, scene):
    play(scene)
