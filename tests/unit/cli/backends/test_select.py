"""Parsed options become typed requests."""

from dataclasses import fields

import pytest

from cinderbank.cli.backends.select import request_of
from cinderbank.cli.backup import backup
from cinderbank.cli.command import parse
from cinderbank.cli.restore.command import restore
from cinderbank.client.restore.requests import AllPvcsRequest, RollbackRequest, ServerRequest, UndoRequest
from cinderbank.client.run_specs import UserBackupRequest


@pytest.mark.parametrize("kind", [UserBackupRequest, ServerRequest, RollbackRequest, UndoRequest, AllPvcsRequest])
def test_every_field_of_a_request_is_filled_from_an_option(kind):
    """A field whose option was renamed would silently keep its default."""
    line = ("backup", backup, []) if kind is UserBackupRequest else ("restore", restore, ["--as-of", "1 hour ago"])
    arguments = parse(*line)
    assert vars(request_of(kind, arguments)) == {each.name: vars(arguments)[each.name] for each in fields(kind)}
