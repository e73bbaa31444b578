"""The mutants of tests/life run only at night. This notices at once when a row no longer fits the source."""

import ast

import pytest

from tests.life import test_life, test_three_teams
from tests.life.mutants import SOURCE, mutated

ROWS = test_life.MUTANTS | test_life.STALE_MUTANTS | test_three_teams.MUTANTS


@pytest.mark.parametrize("name", ROWS)
def test_a_mutant_changes_an_existing_function(name):
    file, function, result, *_ = ROWS[name]
    assert mutated(file, function, result) != ast.unparse(ast.parse((SOURCE / file).read_text()))
