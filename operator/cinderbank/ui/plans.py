"""The guards of everything that the page changes: the user's rights, a plan first, and one start for each plan."""

from __future__ import annotations

import secrets
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from cinderbank.api.kinds import PLURALS
from cinderbank.client.advice import Problem
from cinderbank.client.cluster import Cluster, credentials_of, credentials_text, title
from cinderbank.errors import Forbidden, InvalidSpec, format_names
from cinderbank.kube.objects import VOLUME_BACKUP, Raw
from cinderbank.model import GROUP, ApiModel, ObjectName
from cinderbank.ui.lists import Lists

Right = tuple[str, str]
"""A verb, and one of our kinds."""


@dataclass(frozen=True, slots=True)
class Plan:
    lines: Mapping[str, object]
    """By label: a text, a time, or a list of these. The page leaves out what is empty."""
    effect: str
    start: Callable[[], Raw]
    """Does it, and returns what `done` returns. After an error it may be called again, and then does nothing twice."""
    warnings: Sequence[str] = ()


def done(text: str, view: str = "", search: str = "") -> Raw:
    """What the page says after a start, and the list that it shows then."""
    return {"done": text, "view": view, "search": search}


def started(runs: Sequence[Raw]) -> Raw:
    """The answer after these backups or restores were created."""
    search = runs[0]["metadata"]["name"] if len(runs) == 1 else ""
    return done(f"Created {format_names([title(each) for each in runs])}.", "activity", search)


class Mutation(ApiModel):
    """One thing that a user wants, as the browser has sent it. The fields of its form have defaults, as they are still
    missing when the rights are checked."""

    namespace: ObjectName

    def rights(self) -> Sequence[Right]:
        raise NotImplementedError

    def suggestions(self, cluster: Cluster, lists: Lists) -> Raw:
        """Returns the first values of the form."""
        return {}

    def plan(self, cluster: Cluster, lists: Lists) -> Plan | Problem:
        """Leaves nothing behind. Raises InvalidSpec, SourceGone, and what KubeApi raises."""
        raise NotImplementedError


def refusal(cluster: Cluster, rights: Iterable[Right]) -> str:
    """Names the first of these rights that the user lacks in the namespace; empty if there is none."""
    for verb, kind in rights:
        right = {"group": GROUP, "resource": PLURALS[kind], "verb": verb, "namespace": cluster.namespace}
        review = cluster.api.create(
            "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", {"spec": {"resourceAttributes": right}}
        )
        if not review["status"]["allowed"]:
            return (
                f"You may not {verb} {PLURALS[kind]} in namespace {cluster.namespace}. Ask for the ClusterRole"
                " `cinderbank-edit` there."
            )
    return ""


def suggested_credentials(cluster: Cluster, bank: str, backup: str) -> str:
    """Returns those of this VolumeBackup, else the default ones; nothing if the user has to choose."""
    with suppress(InvalidSpec, Forbidden):
        own = credentials_of(cluster.get(VOLUME_BACKUP, backup) or {})
        return own or credentials_text(cluster.credentials(cluster.bank(bank)))
    return ""


@dataclass(slots=True)
class _Kept:
    start: Callable[[], Raw]
    answer: Raw | None = None
    lock: threading.Lock = field(default_factory=threading.Lock)


class Plans:
    """The plans that were shown. Thread-safe."""

    def __init__(self) -> None:
        self._kept: dict[str, _Kept] = {}

    def keep(self, start: Callable[[], Raw], plan_id: str = "") -> str:
        """Returns the id that the start needs; by default a random one."""
        plan_id = plan_id or secrets.token_hex(16)
        self._kept[plan_id] = _Kept(start)
        return plan_id

    def start(self, plan_id: str) -> Raw:
        """Once a start has succeeded, each further one only repeats its answer. Raises InvalidSpec for an unknown id."""
        if (kept := self._kept.get(plan_id)) is None:
            raise InvalidSpec(f"there is no plan {plan_id!r}; show the plan first")
        with kept.lock:
            if kept.answer is None:
                kept.answer = kept.start()
            return kept.answer
