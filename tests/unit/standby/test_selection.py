"""Tests which sources a standby selects. tests/unit/bank/catalog/test_run_choice.py tests their runs."""

import pytest

from cinderbank import lineage
from cinderbank.api.volume_standby import StandbySelector
from cinderbank.standby.observed import selects
from tests.unit.bank.catalog.test_run_choice import BankWithRuns, run


def test_a_pvc_is_followed_to_its_next_volume():
    pvc = {lineage.PVC_NAMESPACE_TAG: "shop", lineage.PVC_NAME_TAG: "data"}
    targets = BankWithRuns(run(1, "a", 1, pvc) + run(2, "b", 1, pvc)).scan([]).targets
    assert {source: each.volume_name for source, each in targets.items()} == {"shop/data": "b"}


@pytest.mark.parametrize(
    ("selector", "expected"),
    [
        ({}, "abc"),
        ({"volumes": ["a", "name-c"]}, "ac"),
        ({"pvcs": ["data"]}, "a"),
        ({"pvcs": ["blog/data", "c"]}, "b"),
        ({"namespaces": ["blog"], "volumes": ["c"]}, "bc"),
        ({"exclude": ["data", "name-c"]}, "b"),
        ({"namespaces": ["shop", "blog"], "exclude": ["blog/data"]}, "a"),
        ({"volumes": ["name-c"], "exclude": ["c"]}, ""),
    ],
)
def test_the_selector(selector, expected):
    sources, parsed = {"a": "shop/data", "b": "blog/data", "c": "c"}, StandbySelector.read(selector, "selector")
    assert [it for it, source in sources.items() if selects(parsed, "shop", source, it, f"name-{it}")] == [*expected]
