"""Tests that data in the bank is kept when a whole namespace or CRD is deleted.

The fake answers are those of a real API server; see tests/integration/test_gitops.py.
"""

from datetime import timedelta
from typing import Any, cast

import pytest

from cinderbank.errors import CinderbankError, Conflict, Forbidden, Unavailable
from cinderbank.kube.client import DISCOVERY_LAG_SECONDS, KubeApi, is_torn_down
from cinderbank.kube.paths import GROUP_VERSION_PATH, crd_path, namespace_path

HERE: dict[str, Any] = {"metadata": {"name": "x"}}
LEAVING: dict[str, Any] = {"metadata": {"name": "x", "deletionTimestamp": "2026-11-22T20:00:00Z"}}
NO_RIGHT = Forbidden("403")


def served(*verbs: str) -> dict[str, Any]:
    other = {"name": "volumebackups/status", "verbs": ["create"]}
    return {"resources": [other, {"name": "volumebackups", "verbs": list(verbs)}]}


class Answers:
    """An API server that knows a namespace, a CRD and what it serves."""

    def __init__(self, namespace: Any, crd: Any, group: Any = None) -> None:
        self.known = {namespace_path("shop"): namespace, crd_path("VolumeBackup"): crd, GROUP_VERSION_PATH: group}

    def get(self, path: str) -> dict[str, Any] | None:
        answer = self.known[path]
        if isinstance(answer, CinderbankError):
            raise answer
        return cast("dict[str, Any] | None", answer)


def torn_down(answers: Answers, seconds: float = DISCOVERY_LAG_SECONDS) -> bool:
    deleting_for = timedelta(seconds=seconds)
    return is_torn_down(cast("KubeApi", answers), "VolumeBackup", "shop", deleting_for)


@pytest.mark.parametrize(
    ("answers", "expected"),
    [
        (Answers(HERE, HERE), False),
        (Answers(LEAVING, HERE), True),
        (Answers(None, HERE), True),
        (Answers(HERE, LEAVING), True),
        (Answers(HERE, None), True),
        (Answers(HERE, NO_RIGHT, served("delete", "get", "create")), False),
        (Answers(HERE, NO_RIGHT, served("delete", "get")), True),
        (Answers(HERE, NO_RIGHT, {"resources": []}), True),
        (Answers(HERE, NO_RIGHT, None), True),
        (Answers(LEAVING, NO_RIGHT, served("create")), True),
    ],
)
def test_who_is_leaving(answers: Answers, expected: bool) -> None:
    assert torn_down(answers) is expected


@pytest.mark.parametrize(
    "answers",
    [
        Answers(NO_RIGHT, HERE),
        Answers(Unavailable("away"), HERE),
        Answers(HERE, Unavailable("away")),
        Answers(HERE, NO_RIGHT, Unavailable("away")),
    ],
)
def test_who_does_not_know_does_nothing(answers: Answers) -> None:
    with pytest.raises(CinderbankError):
        torn_down(answers)


def test_discovery_is_asked_when_it_has_caught_up() -> None:
    """Right after the first object is deleted it may still say what was true before."""
    late = Answers(HERE, NO_RIGHT, served("create"))
    for age, left in ((0.0, 15.0), (14.0, 1.0), (-3600.0, 15.0)):
        with pytest.raises(Conflict) as early:
            torn_down(late, age)
        assert early.value.retry_after_seconds == left
    late.known[GROUP_VERSION_PATH] = served("delete")
    assert torn_down(late)


@pytest.mark.parametrize(
    ("answers", "expected"),
    [(Answers(HERE, HERE), False), (Answers(HERE, LEAVING), True), (Answers(LEAVING, NO_RIGHT), True)],
)
def test_what_is_known_at_once_is_not_waited_for(answers: Answers, expected: bool) -> None:
    assert torn_down(answers, 0.0) is expected
