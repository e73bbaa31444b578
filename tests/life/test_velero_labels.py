"""Runs the scenes of velero_labels.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("velero_labels"))
def test_the_exclusion_label(play, scene):
    play(scene)
