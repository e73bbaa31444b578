"""Runs the scenes of claim_commands.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("claim_commands", nightly=["*at_every_request"]))
def test_rollbacks_undos_and_reservations(play, scene):
    play(scene)
