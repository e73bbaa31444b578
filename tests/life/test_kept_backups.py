"""Runs the scenes of kept_backups.py, clock_jumps.py and hooked_rollbacks.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("kept_backups", sweep=["a_new*", "a_req*", "*_undo_*", "the_r*_[adlow]*"]))
def test_no_backup_is_displaced(play, scene):
    play(scene)


@pytest.mark.parametrize("scene", scenes_of("clock_jumps", sweep=["a_backup*", "*_during_*", "the_*"]))
def test_a_clock_that_was_ahead(play, scene):
    play(scene)


@pytest.mark.parametrize("scene", scenes_of("hooked_rollbacks", sweep=["*_its_hooks", "*_a_new_decision"]))
def test_a_rollback_with_hooks(play, scene):
    play(scene)
