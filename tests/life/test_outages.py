"""Runs the scenes of a move and a recovery in an outage."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("scene", scenes_of("move_outages", sweep=["each*", "the_*"], nightly=["many*", "a_long*"]))
def test_a_move_waits_out_an_outage(play, scene):
    play(scene)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("scene", scenes_of("recovery_outages", sweep=["each*"], nightly=["many*", "a_long*"]))
def test_a_recovery_waits_out_an_outage(play, scene):
    play(scene)
