"""Runs the scenes of reused_names.py."""

import pytest

from tests.life.discovery import scenes_of

SLOW = [
    "hidden*",
    "the_policy*",
    "lost*",
    "a_pvc_waits*",
    "*upgrade*",
    "backups_go*",
    "the_command*",
    "a_r*",
    "later*",
    "the_off*",
    "a_standby*",
    "*last_owner",
    "*without_backups",
    "*_the_earlier_owner",
    "a_grant*",
]


@pytest.mark.parametrize("scene", scenes_of("reused_names", sweep=SLOW))
def test_a_reused_name(play, scene):
    play(scene)
