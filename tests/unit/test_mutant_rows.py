"""The mutants of tests/simulation run only at night. This notices at once when a row no longer fits the source."""

import ast

import pytest

from tests.simulation import test_random_events_of_one_team, test_random_events_of_three_teams
from tests.simulation.support.mutants import SOURCE, mutated

ROWS = (
    test_random_events_of_one_team.MUTANTS
    | test_random_events_of_one_team.STALE_MUTANTS
    | test_random_events_of_three_teams.MUTANTS
)


@pytest.mark.parametrize("name", ROWS)
def test_a_mutant_changes_an_existing_function(name):
    file, function, result, *_ = ROWS[name]
    assert mutated(file, function, result) != ast.unparse(ast.parse((SOURCE / file).read_text()))
