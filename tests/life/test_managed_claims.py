"""Runs the scenes of managed_claims.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize(
    "scene", scenes_of("managed_claims", sweep=["*repeated*", "*earlier*", "*mapped*"], nightly=["*at_every_request"])
)
def test_the_runbook_with_pvcs_of_controllers(play, scene):
    play(scene)
