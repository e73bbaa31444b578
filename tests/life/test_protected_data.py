"""Runs the scenes of protected_data.py."""

import pytest

from tests.life.discovery import scenes_of

SLOW = ["the_group_of_*", "a_manual_set_*", "a_manifest_*", "an_archived_*", "a_protected_group_*"]


@pytest.mark.parametrize("scene", scenes_of("protected_data", sweep=SLOW))
def test_the_runbook_returns_what_is_protected(play, scene):
    play(scene)
