"""Runs the scenes of vanished_runs.py."""

import pytest

from tests.life.discovery import scenes_of

VARIANTS = ["another_finalizer*", "a_drill*", "a_run_that*", "a_refused*", "a_failed*", "the_record*"]


@pytest.mark.parametrize("scene", scenes_of("vanished_runs", sweep=VARIANTS))
def test_runs_that_vanish(play, scene):
    play(scene)
