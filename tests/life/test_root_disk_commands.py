"""Runs the scenes of root_disk_commands.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("root_disk_commands", sweep=["a_restore*", "the_name*"]))
def test_commands_with_root_disks(play, scene):
    play(scene)
