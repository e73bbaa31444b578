"""Tests the number of a policy's run, from which a restore counts the runs that the bank no longer has."""

from dataclasses import replace

import pytest

from cinderbank.policy.volume_selection import run_number
from tests.fakes.clock import START
from tests.unit.policy.children import DAY, child

OWN = replace(child(0), run_number=8)
ADOPTED = replace(child(-9), run_number=51, is_adopted=True)
CASES = {
    "the first run": ([], 1),
    "the next run": ([OWN], 9),
    "adopted backups are continued": ([ADOPTED], 52),
    "a late adoption causes no jump": ([ADOPTED, OWN], 9),
}


@pytest.mark.parametrize(("children", "expected"), CASES.values(), ids=CASES)
def test_the_number_of_a_new_run(children, expected):
    assert run_number(children, START + DAY) == expected


def test_a_repeat_has_the_number_of_its_run():
    assert run_number([ADOPTED, OWN], OWN.run_at) == 8
