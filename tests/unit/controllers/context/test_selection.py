"""When two observations prove that a namespace has not left the selector in between."""

from datetime import UTC, datetime

import pytest

from cinderbank.api.selection_status import SelectionStatus
from cinderbank.controllers.context.selection import is_uninterrupted

EARLIER = SelectionStatus(
    since_time=datetime(2026, 1, 1, tzinfo=UTC), cluster_bank_uid="a", cluster_bank_generation=5, namespace_version="7"
)


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, True),
        ({"cluster_bank_generation": 6}, True),
        ({"cluster_bank_generation": 7}, False),
        ({"cluster_bank_generation": 4}, False),
        ({"cluster_bank_uid": "b"}, False),
        ({"namespace_version": "8"}, False),
    ],
)
def test_leaving_and_returning_leaves_a_trace(changes, expected):
    assert is_uninterrupted(EARLIER, EARLIER.model_copy(update=changes)) is expected
