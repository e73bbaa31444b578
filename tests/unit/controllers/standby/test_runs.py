"""Tests which sources a standby selects, and which run each of them gets (docs/reference/standby.md)."""

import random
from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank import lineage
from cinderbank.api.volume_standby import StandbySelector
from cinderbank.controllers.standby.runs import newest_complete, selects
from tests.fakes.backups import NOW, describe


def backups(hour, volumes, name="manual", tags=None):
    """One for each letter of `volumes`. Its ID is the letter and the hour."""
    about = replace(describe(b""), backup_name=name, snapshot_at=NOW + timedelta(hours=hour), tags=tags or {})
    return [replace(about, backup_id=f"{each}{hour}", volume_id=each) for each in volumes]


def name_at(hour, policy="nightly"):
    return f"{policy}-11111111-2222-20261122{hour:02}0000"


def run(hour, volumes, policy="nightly"):
    return backups(hour, volumes, name_at(hour, policy), {lineage.RUN_TAG: name_at(hour)[-14:]})


def repeat(hour, volumes, of):
    return backups(hour, volumes, name_at(hour), {lineage.RUN_TAG: f"{name_at(of)[-14:]}-1"})


def set_of(size, hour, volumes):
    return backups(hour, volumes, name_at(hour), {lineage.SET_TAG: name_at(hour), lineage.SET_SIZE_TAG: str(size)})


def command(hour, volumes):
    return backups(hour, volumes, tags={lineage.BATCH_TAG: str(hour)})


# The backups in the bank, the selected volumes, and the backups that these get.
CASES = {
    "no backup": ([], "ab", ""),
    "a complete run": (run(1, "ab") + run(2, "ab"), "ab", "a2 b2"),
    "an incomplete run": (run(1, "ab") + run(2, "a"), "ab", "a1 b1"),
    "the missing volume is not selected": (run(1, "ab") + run(2, "a"), "a", "a2"),
    "a new volume": (run(1, "a") + run(2, "ab"), "ab", "a2 b2"),
    "a new volume in an incomplete run": (run(1, "ab") + run(2, "ac"), "abc", "a1 b1"),
    "a repeat completes its run": (run(1, "ab") + run(2, "a") + repeat(3, "b", of=2), "ab", "a2 b3"),
    "a volume misses two runs": (run(1, "ab") + run(2, "a") + run(3, "a"), "ab", "a1 b1"),
    "the run after those two": (run(1, "ab") + run(2, "a") + run(3, "a") + run(4, "a"), "ab", "a4 b1"),
    "the volumes fail in turn": (run(1, "ab") + run(2, "a") + run(3, "b"), "ab", "a1 b1"),
    "a second policy": (run(1, "ab") + run(2, "a", "hourly"), "ab", "a2 b1"),
    "a complete set": (set_of(2, 1, "ab") + set_of(2, 2, "ab"), "ab", "a2 b2"),
    "the first set is incomplete": (set_of(2, 1, "a"), "ab", ""),
    "a member misses two sets": (set_of(2, 1, "ab") + set_of(2, 2, "a") + set_of(2, 3, "a"), "ab", "a1 b1"),
    "the missing member is not selected": (set_of(2, 1, "ab") + set_of(2, 2, "a"), "a", "a1"),
    "a command for all volumes of a run": (run(1, "ab") + command(2, "ab"), "ab", "a2 b2"),
    "commands for a part of a run": (run(1, "ab") + command(2, "a") + backups(3, "a"), "ab", "a1 b1"),
    "separate commands": (run(1, "ab") + command(2, "a") + command(3, "b"), "ab", "a1 b1"),
    "an incomplete command": (command(1, "ab") + command(2, "a"), "ab", "a1 b1"),
    "unrelated volumes": (backups(1, "ab") + backups(2, "a"), "ab", "a2 b1"),
}


@pytest.mark.parametrize("case", CASES)
def test_each_volume_gets_its_newest_complete_run(case):
    found, sources, expected = CASES[case]
    for seed in range(5):
        chosen = newest_complete(random.Random(seed).sample(found, len(found)), set(sources))
        assert {source: each.backup_id for source, each in chosen.items()} == {it[0]: it for it in expected.split()}


def test_a_pvc_is_followed_to_its_next_volume():
    claim = {lineage.CLAIM_NAMESPACE_TAG: "shop", lineage.CLAIM_NAME_TAG: "data"}
    found = [replace(each, tags=each.tags | claim) for each in run(1, "a") + run(2, "b")]
    assert newest_complete(found, {"shop/data"}) == {"shop/data": found[1]}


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
