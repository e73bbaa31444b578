"""Runs the scenes of cluster_restore.py."""

import pytest

from tests.life.discovery import scenes_of

SLOW = ["a_failure*", "an_interrupted*", "deleted*", "the_*", "a_rehearsal*", "a_backup*", "one_*", "pvcs*", "a_name*"]


@pytest.mark.parametrize("scene", scenes_of("cluster_restore", sweep=SLOW))
def test_a_restore_of_all_namespaces(play, scene):
    play(scene)
