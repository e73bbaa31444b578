"""What counts as a problem follows from the conditions, not from the page with the advice."""

import pytest

from cinderbank.client.advice import advice_for, find_problems
from cinderbank.client.reasons import FLAWED_SUCCESS, TRANSIENT_REASONS

NOTHING, WAITS, PROBLEM = [], [True], [False]


def passing(reason, conditions, message="text", **status):
    pairs = (each.split("=") for each in conditions.split())
    listed = [{"type": kind, "status": value, "reason": reason, "message": message} for kind, value in pairs]
    raw = {"kind": "VolumeBackup", "metadata": {}, "status": {"conditions": listed, **status}}
    return [each.passes for each in find_problems(raw)]


@pytest.mark.parametrize(
    ("reason", "conditions", "expected"),
    [
        ("WaitingForQuota", "Ready=False Reconciling=True Stalled=False", WAITS),
        ("WaitingForQuota", "Ready=False Stalled=True", PROBLEM),
        ("Attaching", "Ready=False Reconciling=True", NOTHING),
        ("Attaching", "Ready=False Stalled=True", PROBLEM),
        ("SetExceedsQuota", "Together=False", PROBLEM),
        ("KubernetesUnavailable", "Consistent=False", PROBLEM),
        ("Pending", "Consistent=Unknown", NOTHING),
        ("Salvaged", "Ready=True", PROBLEM),
        ("SiteNameShared", "SiteShared=True", PROBLEM),
        ("NeverHeardOf", "Ready=False Reconciling=True", PROBLEM),
        ("NeverHeardOf", "RPOMet=Unknown", PROBLEM),
        ("NeverHeardOf", "Ready=True Reconciling=False Stalled=False", NOTHING),
    ],
)
def test_conditions_decide(reason, conditions, expected):
    assert passing(reason, conditions) == passing(reason, conditions, message="") == expected


def test_no_wait_helps_a_run_that_has_failed_and_still_cleans_up():
    assert passing("CleaningUp", "Ready=False", outcome={"phase": "Failed", "reason": "PodLost"}) == PROBLEM


def test_the_page_has_advice_for_what_is_shown():
    assert [each for each in TRANSIENT_REASONS | FLAWED_SUCCESS if not advice_for(each)] == []
