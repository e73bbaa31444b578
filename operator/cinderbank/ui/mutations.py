"""Takes each thing that the page can change, other than by a restore, through three steps: offer, plan, start."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import asdict, replace

from cinderbank.client.advice import Problem
from cinderbank.client.cluster import Cluster
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.kube.objects import Raw
from cinderbank.model import ApiModel, shown
from cinderbank.ui.lists import Lists
from cinderbank.ui.objects import Cancel, Delete, Retry
from cinderbank.ui.plans import Mutation, Plans, refusal
from cinderbank.ui.policies import Edit, Resume, RunNow, Suspend
from cinderbank.ui.protection import BackUp, Protect
from cinderbank.ui.rollback import RollBack

DEEDS: Mapping[str, type[Mutation]] = {
    "backup": BackUp,
    "protect": Protect,
    "retry": Retry,
    "cancel": Cancel,
    "delete": Delete,
    "rollback": RollBack,
    "run": RunNow,
    "suspend": Suspend,
    "resume": Resume,
    "edit": Edit,
}


class _Asked(ApiModel):
    deed: str


class _Confirmed(ApiModel):
    plan: str


class Mutations:
    """Each method takes the JSON of a request. It raises InvalidSpec, SourceGone, and what KubeApi raises. Thread-safe."""

    def __init__(self, cluster: Cluster, lists: Callable[[], Lists]) -> None:
        self._cluster, self._lists, self._plans = cluster, lists, Plans()

    def offer(self, request: object) -> Raw:
        """Says which right the user lacks, or suggests the values of the form."""
        deed, cluster = self._read(request)
        if refused := refusal(cluster, deed.rights()):
            return {"refusal": refused}
        return {"values": deed.suggestions(cluster, self._lists())}

    def propose(self, request: object) -> Raw:
        """Returns what would happen. If that is possible, the answer has an id for `confirm`."""
        deed, cluster = self._read(request)
        if refused := refusal(cluster, deed.rights()):  # a deletion with half of its rights would stop halfway
            raise Forbidden(refused)
        plan = deed.plan(cluster, self._lists())
        if isinstance(plan, Problem):
            return {"problem": asdict(plan)}
        shows = {"lines": dict(plan.lines), "effect": plan.effect, "warnings": list(dict.fromkeys(plan.warnings))}
        return {"plan": self._plans.keep(plan.start), **shows}

    def confirm(self, request: object) -> Raw:
        return self._plans.start(_Confirmed.read(request, "request").plan)

    def _read(self, request: object) -> tuple[Mutation, Cluster]:
        name = _Asked.read(request, "request").deed
        if name not in DEEDS:
            raise InvalidSpec(f"request.deed is {shown(name)}; there are: {', '.join(DEEDS)}")
        deed = DEEDS[name].read(request, "request")
        return deed, replace(self._cluster, namespace=deed.namespace)
