"""Runs the scenes of a recovery's order, advice and speed."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("retired_pvcs", sweep=["a_*", "retired*", "nothing*"]))
def test_live_pvcs_come_first(play, scene):
    play(scene)


@pytest.mark.parametrize("scene", scenes_of("recovery_advice", sweep=["an_outdated*", "unbound*", "slow*"]))
def test_the_advice_fits_the_cause(play, scene):
    play(scene)


@pytest.mark.parametrize("scene", scenes_of("recovery_speed", sweep=["a*"], nightly=["many*"]))
def test_a_recovery_starts_early_and_reads_little(play, scene):
    play(scene)


@pytest.mark.parametrize("scene", scenes_of("recreated_pvcs"))
def test_a_recreated_pvc(play, scene):
    play(scene)
