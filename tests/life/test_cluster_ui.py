"""Runs the scenes of cluster_ui.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("cluster_ui"))
def test_the_web_ui_with_a_cluster_bank(play, scene):
    play(scene)
