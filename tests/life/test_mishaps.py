"""Runs the scenes of mishaps.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("mishaps", sweep=["*_any_step*", "*_any_trouble"]))
def test_banks_that_accept_no_backups_and_volumes_that_hang(play, scene):
    play(scene)
