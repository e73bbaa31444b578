"""Runs the scenes of cluster_commands.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("cluster_commands", sweep=["init_*", "a_team_rolls*", "a_team_keeps*"]))
def test_commands_with_a_cluster_bank(play, scene):
    play(scene)
