"""Runs the scenes of root_disks.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize(
    "scene",
    scenes_of("root_disks", sweep=["a_server*", "a_failed*", "a_full*", "only_nova*", "a_backup*", "an_unsupported*"]),
)
def test_servers_that_boot_from_an_image(play, scene):
    play(scene)
