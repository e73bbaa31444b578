"""Runs the scenes of standby.py."""

import pytest

from tests.life.processes import scenes_of


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(
    "scene", scenes_of("standby", nightly="^killed", sweep="^(more|a_copy|a_stuck|an_ad|an_emp|a_roll|deletion)")
)
def test_with_a_warm_standby(play, scene):
    play(scene)
