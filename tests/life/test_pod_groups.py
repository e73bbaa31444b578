"""Runs the scenes of pod_groups.py."""

import pytest

from tests.life.discovery import scenes_of

SLOW = ["a_group_outlives_*", "another_pods_*", "a_deleted_*", "a_policy_for_*", "a_failed_thaw_*", "the_default_*"]


@pytest.mark.parametrize("scene", scenes_of("pod_groups", sweep=SLOW))
def test_pvcs_that_share_a_pod(play, scene):
    play(scene)
