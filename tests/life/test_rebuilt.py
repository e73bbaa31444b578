"""Runs the scenes of rebuilt.py and owners.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("rebuilt"))
def test_in_a_rebuilt_cluster(play, scene):
    play(scene)


@pytest.mark.parametrize("scene", scenes_of("owners"))
def test_beside_another_owner(play, scene):
    play(scene)
