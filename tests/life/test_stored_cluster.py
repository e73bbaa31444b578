"""Runs the scenes of stored_cluster.py and stored_stand_ins.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("stored_cluster", sweep=["the_next*", "a_team*"]))
def test_the_cluster_of_an_earlier_release(play, scene):
    play(scene)


@pytest.mark.parametrize("scene", scenes_of("stored_stand_ins", sweep=["a_server*"]))
def test_the_cluster_of_the_last_release(play, scene):
    play(scene)
