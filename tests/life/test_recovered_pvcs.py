"""Runs the scenes of recovered_pvcs.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("recovered_pvcs", sweep=["an_extension_without_*", "no_pvc_gets_*"]))
def test_a_pvc_comes_back_as_it_was(play, scene):
    play(scene)
