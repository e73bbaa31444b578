"""Runs the scenes of taken_bank.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("taken_bank", sweep=["an_outage*", "the_team_holds*", "*_a_drill"]))
def test_a_team_blocks_its_own_backups(play, scene):
    play(scene)
