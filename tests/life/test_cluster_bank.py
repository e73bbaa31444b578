"""Runs the scenes of cluster_bank.py."""

import pytest

from tests.life.discovery import scenes_of

SLOW = [
    "outages*",
    "new_*",
    "the_pvcs*",
    "a_weaker*",
    "namespaces_share*",
    "copies*",
    "a_changed*",
    "an_idle*",
    "runs_that*",
]


@pytest.mark.parametrize("scene", scenes_of("cluster_bank", sweep=SLOW))
def test_a_cluster_bank(play, scene):
    play(scene)
