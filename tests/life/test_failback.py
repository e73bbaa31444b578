"""Runs the scenes of failback.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize(
    "scene", scenes_of("failback", sweep=["every_restore*", "both_*", "*one_site_name*", "*exercise*", "*rollback"])
)
def test_between_two_sites(play, scene):
    play(scene)
