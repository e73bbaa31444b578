"""Runs the scenes of standby.py, standby_safety.py and delta.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(
    "scene",
    scenes_of(
        "standby",
        nightly=["killed*", "a_refused_rbd*"],
        sweep=["more*", "a_copy*", "a_stuck*", "an_adoption*", "an_emptied*", "a_rollback*", "deletion*"],
    ),
)
def test_with_a_warm_standby(play, scene):
    play(scene)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(
    "scene",
    scenes_of("standby_safety", nightly=["killed*"], sweep=["no_kind*", "a_recreated_standby*", "independent*"]),
)
def test_a_standby_keeps_its_data_and_reports_it(play, scene):
    play(scene)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("scene", scenes_of("delta", nightly=["killed*"], sweep=["a_deleted*", "a_standby_clones*"]))
def test_a_rollback_or_a_standby_starts_from_a_clone(play, scene):
    play(scene)
