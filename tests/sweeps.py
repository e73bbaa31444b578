"""Splits an exhaustive sweep into a sample, which CI runs, and the rest, which the suite `sweeps` runs."""

from collections.abc import Iterable

import pytest

_Parameters = type(pytest.param())


def sampled(cases: Iterable[object], keep: int, *, unpack: bool = False) -> list[object]:
    """Return the cases for `parametrize`. All but `keep` of them, which are evenly spread, get the mark `sweep`.

    With `unpack` each case is a tuple with one value for each argument.
    """
    rows = [
        each if isinstance(each, _Parameters) else pytest.param(*each) if unpack else pytest.param(each)
        for each in cases
    ]
    kept = {(2 * n + 1) * len(rows) // (2 * keep) for n in range(keep)}
    return [
        row if n in kept else pytest.param(*row.values, id=row.id, marks=[*row.marks, pytest.mark.sweep])
        for n, row in enumerate(rows)
    ]


def sample_and_all(sample: object, whole: object) -> list[object]:
    """For a test that loops by itself: two values of its size or step, of which `whole` gets the mark `sweep`."""
    return [pytest.param(sample, id="sample"), pytest.param(whole, id="all", marks=pytest.mark.sweep)]
