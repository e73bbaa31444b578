"""Runs the scenes of policy_commands.py and catalog_commands.py."""

import pytest

from tests.life.discovery import scenes_of


@pytest.mark.parametrize("scene", scenes_of("policy_commands"))
def test_policies_are_created_changed_and_described(play, scene):
    play(scene)


@pytest.mark.parametrize("scene", scenes_of("catalog_commands"))
def test_plans_come_from_the_bank(play, scene):
    play(scene)
