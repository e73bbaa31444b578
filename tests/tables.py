"""Runs a test once for each row of a table."""

import inspect

import pytest


def for_each_row(table):
    """A key of `table` names a rule, and its value has all arguments of the test."""

    def parametrize(test):
        return pytest.mark.parametrize([*inspect.signature(test).parameters], table.values(), ids=[*table])(test)

    return parametrize
