"""Runs the scenes of stale_store.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize(
    "scene", scenes_of("stale_store", nightly=["space_is_freed*", "a_team*", "a_rollback*", "a_failover*"])
)
def test_with_stale_listings(play, scene):
    play(scene)
