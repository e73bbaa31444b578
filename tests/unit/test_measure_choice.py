"""The choice of the test files of `make test`."""

import pytest

from tests.measure.choice import Measurement, choose_files

FILES = {
    name: Measurement(seconds, frozenset(("source.py", number) for number in lines))
    for name, seconds, lines in (
        ("wide", 2, range(100)),
        ("overlapping", 2, range(90)),
        ("narrow", 2, range(100, 110)),
        ("slow", 50, range(200)),
    )
}


@pytest.mark.parametrize(
    ("required", "budget_seconds", "expected"),
    [([], 5, {"wide", "narrow"}), (["wide"], 4, {"wide", "narrow"}), (["slow"], 4, {"slow"}), ([], 56, {*FILES})],
)
def test_new_lines_per_second_decide_within_the_budget(required, budget_seconds, expected):
    assert choose_files(FILES, required, budget_seconds) == expected
