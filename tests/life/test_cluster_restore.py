"""Runs the scenes of cluster_restore.py."""

import pytest

from tests.life.discovery import scenes_of

SLOW = ["a_failure*", "an_interrupted*", "deleted*", "the_*", "a_rehearsal*", "a_backup*", "one_*", "pvcs*", "a_name*"]


@pytest.mark.parametrize("scene", scenes_of("cluster_restore", sweep=SLOW))
def test_a_restore_of_all_namespaces(play, scene):
    play(scene)


@pytest.mark.parametrize("scene", scenes_of("retired_pvcs", sweep=["a_*", "retired*", "nothing*"]))
def test_live_pvcs_come_first(play, scene):
    play(scene)


@pytest.mark.parametrize("scene", scenes_of("recovery_advice", sweep=["an_outdated*", "unbound*", "slow*"]))
def test_the_advice_fits_the_cause(play, scene):
    play(scene)


@pytest.mark.parametrize("scene", scenes_of("recovery_speed", sweep=["a*"], nightly=["many*"]))
def test_a_recovery_starts_early_and_reads_little(play, scene):
    play(scene)
