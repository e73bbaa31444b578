"""Tests how long a command without --timeout waits for a silent operator."""

import time

import pytest

from cinderbank.cli.backends.in_cluster import FollowOptions, has_waited_enough


@pytest.mark.parametrize(
    ("status", "gives_up"),
    [
        pytest.param({"phase": "Pending", "conditions": [{"type": "Ready", "status": "Unknown"}]}, True, id="default"),
        pytest.param({"phase": "Pending", "observedGeneration": 1}, False, id="written"),
    ],
)
def test_only_a_status_from_the_operator_is_worth_more_than_a_quarter_of_an_hour(status, gives_up):
    an_hour_ago = time.monotonic() - 3600
    assert has_waited_enough([{"status": status}], FollowOptions(), an_hour_ago, an_hour_ago) is gives_up
