"""Runs the scenes of new_credentials.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("new_credentials"))
def test_a_waiting_backup_continues_within_a_minute(play, scene):
    play(scene)
