"""Runs the scenes of pod_groups.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("pod_groups"))
def test_pvcs_that_share_a_pod(play, scene):
    play(scene)
