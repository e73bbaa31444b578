"""Tests which volumes a policy selects, and the names of its backups."""

import re
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cinderbank.facts import VolumeId
from cinderbank.policy.volume_selection import (
    POLICY_LABEL,
    RUN_LABEL,
    VOLUME_LABEL,
    Pattern,
    child_labels,
    child_name,
    is_child,
    is_reserved_label,
    limit_volumes,
    protectable_ids,
    select_volumes,
)
from cinderbank.runs.intents import BACKUP_TAG, RESTORE_TAG, STANDBY_OWNER_TAG, STANDBY_RETAINED_TAG, STANDBY_TAG
from tests.fakes.clock import START
from tests.unit.policy.children import volume, volume_id

DB1, DB2 = volume(1, "db-1", metadata={"tier": "gold", "app": "db"}), volume(2, "db-2")
WEB = volume(3, "web", metadata={"tier": "gold"})
TEMPORARY = volume(4, "db-copy", metadata={BACKUP_TAG: "01J"})
RESTORED = volume(5, "db-restored", metadata={RESTORE_TAG: "uid"})
LEAVING = volume(6, "db-old", status="deleting")
ALL = [WEB, TEMPORARY, LEAVING, DB2, RESTORED, DB1]


@pytest.mark.parametrize(
    ("include", "exclude", "expected"),
    [
        (Pattern(), Pattern(), []),
        (Pattern(ids=frozenset({WEB.id})), Pattern(), [WEB]),
        (Pattern(names=("db-*",)), Pattern(), [DB1, DB2, RESTORED]),
        (Pattern(names=("db-?",)), Pattern(), [DB1, DB2]),
        (Pattern(names=("DB-*",)), Pattern(), []),
        (Pattern(metadata={"tier": "gold"}), Pattern(), [DB1, WEB]),
        (Pattern(metadata={"tier": "gold", "app": "db"}), Pattern(), [DB1]),
        (Pattern(names=("web",), metadata={"app": "db"}), Pattern(), [DB1, WEB]),
        (Pattern(names=("*",)), Pattern(metadata={"tier": "gold"}), [DB2, RESTORED]),
        (Pattern(names=("*",)), Pattern(names=("db-*",)), [WEB]),
        (Pattern(names=("db-*",)), Pattern(ids=frozenset({DB1.id})), [DB2, RESTORED]),
    ],
)
def test_select(include: Pattern, exclude: Pattern, expected: list[object]) -> None:
    assert list(select_volumes(ALL, include, exclude).volumes) == expected


some_volumes = st.frozensets(st.integers(0, 30))


@given(some_volumes, some_volumes, st.integers(1, 20), st.integers(0, 10))
def test_what_is_backed_up_already_is_never_given_up_for_what_is_new(
    there: frozenset[int], appearing: frozenset[int], maximum: int, runs: int
) -> None:
    """Volumes come, run after run; `maximum` of them are backed up, and these stay the same ones."""
    known: set[VolumeId] = set()
    before: tuple[VolumeId, ...] = ()
    for run in range(runs + 1):
        volumes = [volume(n) for n in sorted(there | (appearing if run else frozenset()))]
        chosen = limit_volumes(volumes, maximum, known)
        assert len(chosen) == min(maximum, len(volumes))
        assert set(before) <= set(chosen) <= {each.id for each in volumes}
        assert list(chosen) == sorted(chosen)
        known.update(chosen)
        before = chosen


def test_ids_that_are_not_there_are_told() -> None:
    found = select_volumes(ALL, Pattern(frozenset({DB1.id, volume_id(9), LEAVING.id})), Pattern())
    assert (found.volumes, found.absent) == ((DB1,), (volume_id(9),))


def test_our_temporaries_are_no_volumes_to_protect() -> None:
    assert protectable_ids(ALL) == {DB1.id, DB2.id, WEB.id, RESTORED.id}


def test_names() -> None:
    assert child_name("nightly", DB1.id, START) == "nightly-00000001-0000-20261122120000"
    long = child_name("a" * 63, DB1.id, START)
    assert len(long) <= 63
    assert long != child_name("a" * 62 + "b", DB1.id, START)
    assert child_name("a.b", DB1.id, START) != child_name("a-b", DB1.id, START)


policies = st.from_regex(re.compile(r"[a-z0-9]([a-z0-9.-]{0,60}[a-z0-9])?"), fullmatch=True)


@given(policies, st.integers(0, 2**32 - 1))
def test_every_name_is_a_label_that_is_known_again(policy: str, number: int) -> None:
    name = child_name(policy, volume_id(number), START)
    assert re.fullmatch("[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", name)
    labels = child_labels(policy, volume_id(number), START)
    assert is_child(name, labels)
    assert all(len(value) <= 63 for value in labels.values())
    assert not is_child(name + "x", labels)


def test_a_label_alone_makes_no_child() -> None:
    labels = child_labels("nightly", DB1.id, START)
    name = child_name("nightly", DB1.id, START)
    assert not is_child("mine", labels)
    assert not is_child(name, {})
    for label in (POLICY_LABEL, VOLUME_LABEL, RUN_LABEL):
        assert not is_child(name, {key: v for key, v in labels.items() if key != label})
        assert not is_child(name, {**labels, label: "99999999999999"})


@pytest.mark.parametrize(
    ("key", "foreign"),
    [
        ("argocd.argoproj.io/instance", True),
        ("app.kubernetes.io/instance", True),
        ("kustomize.toolkit.fluxcd.io/name", True),
        ("helm.toolkit.fluxcd.io/namespace", True),
        ("cinderbank.io/policy", True),
        ("app.kubernetes.io/name", False),
        ("team", False),
    ],
)
def test_labels_of_gitops_tools_are_not_given_on(key: str, foreign: bool) -> None:
    assert is_reserved_label(key) is foreign


@pytest.mark.parametrize(
    ("owner", "status", "updated_at", "is_selected"),
    [
        pytest.param("uid", "in-use", "later", False, id="its standby writes it as a device"),
        pytest.param("", "available", "then", False, id="retained and unused"),
        pytest.param("", "in-use", "then", True, id="retained and attached"),
        pytest.param("", "available", "later", True, id="retained and changed"),
    ],
)
def test_a_retained_standby_volume_is_backed_up_once_it_is_used(owner, status, updated_at, is_selected):
    tags = {STANDBY_TAG: "team/standby", STANDBY_OWNER_TAG: owner, STANDBY_RETAINED_TAG: "then"}
    found = replace(volume(7, "db", metadata=tags), status=status, updated_at=updated_at)
    assert bool(select_volumes([found], Pattern(names=("*",)), Pattern()).volumes) is is_selected
    assert bool(protectable_ids([found])) is is_selected
