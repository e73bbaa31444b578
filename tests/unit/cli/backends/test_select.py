"""Typed options become requests."""

from dataclasses import fields

import pytest

from cinderbank.cli import registry
from cinderbank.client.move.request import MoveRequest
from cinderbank.client.restore.requests import AllPvcsRequest, RollbackRequest, ServerRequest, UndoRequest
from cinderbank.client.run_specs import UserBackupRequest, UserRestoreRequest
from cinderbank.client.standby import StandbyRequest


def names_in(kind):
    return {each.name for each in fields(kind)}


@pytest.mark.parametrize(
    ("command", "kind", "without_option"),
    [
        ("backup", UserBackupRequest, set()),
        ("restore", ServerRequest, set()),
        ("restore", AllPvcsRequest, set()),
        ("rollback", RollbackRequest, {"volumes", "same_run"}),
        ("rollback", UndoRequest, {"volumes"}),
        (
            "standby",
            StandbyRequest,
            {"as_of", "as_of_text", "to_pvc", "size_gib", "standby", "delta_from", "same_run", "mixed_runs"},
        ),
        (
            "move",
            MoveRequest,
            {"given_options"}
            | names_in(UserRestoreRequest)
            - {"set", "bank", "dry_run", "standby", "map_namespace", "map_class", "map_type", "map_zone"},
        ),
    ],
)
def test_every_field_of_a_request_is_filled_from_an_option(command, kind, without_option):
    """A field whose option was renamed would silently keep its default."""
    assert names_in(kind) - names_in(registry.load(command).kind) == without_option
