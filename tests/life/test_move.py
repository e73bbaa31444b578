"""Runs the scenes of move.py."""

import pytest

from tests.life.discovery import scenes_of

SLOW = [
    "killed_at_some*",
    "a_failure_before*",
    "*may_descend*",
    "a_second_move*",
    "*obstacles*",
    "*detachment*",
    "*an_hour*",
    "writes_at*",
    "*too_early*",
    "a_lost_reservation*",
    "unchecked*",
    "*only_reserved*",
    "*without_marks*",
    "a_plan_does_not_grant*",
    "*_until_a_grant",
]


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("scene", scenes_of("move", sweep=SLOW, nightly=["killed_at_every*"]))
def test_a_move(play, scene):
    play(scene)
