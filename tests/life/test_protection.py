"""Runs the scenes of protection.py."""

import pytest

from tests.life.discovery import scenes_of

SLOW = ["creating_*", "a_suspended_*", "a_teams_own_*", "a_later_run_*", "a_failing_pvc_*", "a_restore_can_*"]


@pytest.mark.parametrize("scene", scenes_of("protection", sweep=SLOW))
def test_what_protected_means(play, scene):
    play(scene)
