"""Runs the scenes of recent_reads.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("recent_reads"))
def test_a_backup_reads_only_what_matters(play, scene):
    play(scene)
