"""Runs the scenes of fairness.py."""

import pytest

from tests.life.discovery import scenes_of

VARIANTS = [
    "a_backlog_of_*",
    "a_blocked_*",
    "a_failed_*",
    "a_hook_*",
    "a_set_that_*",
    "a_waiting_*",
    "hung_*",
    "restores_*",
    "sets_*",
    "two_*",
    "without_*",
]


@pytest.mark.parametrize("scene", scenes_of("fairness", sweep=VARIANTS))
def test_teams_share_quota_and_jobs(play, scene):
    play(scene)
