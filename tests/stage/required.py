"""Skips tests that need the rig if it is down. In CI they fail instead."""

import os
from typing import NoReturn

import pytest

from tests.rig.rig import Rig, RigIsDown


def missing(what: str) -> NoReturn:
    """Ends the test."""
    if os.environ.get("CINDERBANK_NO_SKIPS") == "1":
        pytest.fail(what)
    pytest.skip(what)


def required_rig() -> Rig:
    """The rig that is up."""
    try:
        return Rig.open()
    except RigIsDown as error:
        missing(str(error))
