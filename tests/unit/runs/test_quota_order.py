"""Which waiting run gets quota first. The first letter of a key is its team, and the digit its age."""

import pytest

from cinderbank.facts import FreeQuota
from cinderbank.runs.quota import Allocation, QuotaNeed
from cinderbank.runs.quota_order import MAX_OVERTAKES, Candidate, QuotaOrder, team_shares

GROUPS = {"-begun": (False, True), "-restore": (True, False), "": (True, True)}


def sort(order, keys, **shares):
    candidates = [Candidate(key, key[0], GROUPS[key[2:]], (key[1], 0)) for key in keys.split()]
    return " ".join(order.sort(candidates, shares))


@pytest.mark.parametrize(
    ("keys", "shares", "expected"),
    [
        ("a3 a1 a2", {"a": 1}, "a1 a2 a3"),
        ("a1 a2 b3", {"a": 0.5, "b": 0.1}, "b3 a1 a2"),
        ("a1 a2 b3", {}, "a1 b3 a2"),
        ("b1 a2-restore a3-begun", {"a": 1}, "a3-begun a2-restore b1"),
        ("a1-restore a2-restore b3-restore", {"a": 0.5}, "b3-restore a1-restore a2-restore"),
    ],
)
def test_the_order(keys, shares, expected):
    assert sort(QuotaOrder(), keys, **shares) == expected


def test_teams_that_hold_the_same_alternate():
    order = QuotaOrder()
    assert sort(order, "a1 a2 b3").startswith("a1")
    order.record_grant("a1", {"a2", "b3"})
    assert sort(order, "a2 b3") == "b3 a2"


def test_an_older_run_goes_before_the_first_of_its_team():
    order = QuotaOrder()
    sort(order, "a2")
    assert sort(order, "a2 a1") == "a1 a2"


@pytest.mark.parametrize(("rivals", "expected"), [({"a1"}, "a1 b3 a2"), (set(), "b3 a1 a2")])
def test_a_run_is_overtaken_only_so_often_for_the_quota_that_it_lacks(rivals, expected):
    order = QuotaOrder()
    for _ in range(MAX_OVERTAKES):
        assert sort(order, "a1 a2 b3", a=0.5).startswith("b3")
        order.record_grant("b3", rivals)
    assert sort(order, "a1 a2 b3", a=0.5) == expected


def test_waiting_for_earlier_runs_is_no_overtaking():
    order = QuotaOrder()
    teams = [f"{letter}1" for letter in "bcdefghijk"]
    sort(order, " ".join([*teams, "a2"]))
    for each in teams:
        order.record_grant(each, {"a2"})
    assert sort(order, "a2 z3", a=0.5) == "z3 a2"


@pytest.mark.parametrize(("free", "minimum"), [(FreeQuota(0, 100_000), "large"), (FreeQuota(100, 0), "many")])
def test_the_scarce_quota_decides_who_holds_the_least(free, minimum):
    large = QuotaNeed(400, snapshot=Allocation.HELD, volume=Allocation.HELD)
    shares = team_shares({"large": [large], "many": [QuotaNeed(1)] * 3}, free)
    assert min(shares, key=shares.get) == minimum
