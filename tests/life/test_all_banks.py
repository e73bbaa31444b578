"""Runs the scenes of all_banks.py."""

import shutil

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("all_banks", nightly=["a_move_to_another_bucket_*"]))
def test_all_banks_of_a_cluster(play, scene):
    if ".a_move_" in scene and not shutil.which("jq"):
        pytest.skip("the commands of the manual need jq")
    play(scene)
