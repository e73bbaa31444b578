"""Runs each change of the web UI, except a restore, in three steps: offer, propose, confirm."""

from collections.abc import Callable, Mapping
from dataclasses import asdict, replace

from pydantic import Field

from cinderbank.client.advice import ObjectProblem
from cinderbank.client.cluster import Cluster
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.kube.objects import Raw
from cinderbank.model import ApiModel, short_repr
from cinderbank.ui.drills import Drill
from cinderbank.ui.lists import Lists
from cinderbank.ui.objects import Cancel, DeleteObject, Retry
from cinderbank.ui.plans import Mutation, Plans, missing_permission
from cinderbank.ui.policies import Edit, Resume, RunNow, Suspend
from cinderbank.ui.protection import BackUp, Protect
from cinderbank.ui.rollback import RollBack
from cinderbank.ui.wording import for_the_page, with_buttons

MUTATIONS: Mapping[str, type[Mutation]] = {
    "backup": BackUp,
    "protect": Protect,
    "retry": Retry,
    "cancel": Cancel,
    "delete": DeleteObject,
    "rollback": RollBack,
    "drill": Drill,
    "run": RunNow,
    "suspend": Suspend,
    "resume": Resume,
    "edit": Edit,
}


class _MutationRequest(ApiModel):
    mutation: str = Field(alias="deed")


class _ConfirmRequest(ApiModel):
    plan: str


class Mutations:
    """Each method takes the JSON of a request. It raises InvalidSpec, SourceGone, and what KubeApi raises. Thread-safe."""

    def __init__(self, cluster: Cluster, lists: Callable[[], Lists]) -> None:
        self._cluster, self._lists, self._plans = cluster, lists, Plans()

    def offer(self, request: object) -> Raw:
        """Return the permission that the user lacks, or else suggested values for the form."""
        mutation, cluster = self._parse_request(request)
        if denial := missing_permission(cluster, mutation.permissions()):
            return {"refusal": denial}
        return {"values": mutation.suggestions(cluster, self._lists())}

    def propose(self, request: object) -> Raw:
        """Return the plan of a mutation. If it is possible, the response has an ID for `confirm`."""
        mutation, cluster = self._parse_request(request)
        if denial := missing_permission(cluster, mutation.permissions()):  # checked first, so no deletion stops halfway
            raise Forbidden(denial)
        try:
            plan = mutation.plan(cluster, self._lists())
        except InvalidSpec as error:
            error.message = with_buttons(error.message)
            raise
        if isinstance(plan, ObjectProblem):
            return {"problem": asdict(for_the_page(plan))}
        summary = {"lines": dict(plan.lines), "effect": plan.effect, "warnings": list(dict.fromkeys(plan.warnings))}
        return {"plan": self._plans.keep(plan.start), **summary}

    def confirm(self, request: object) -> Raw:
        return self._plans.start(_ConfirmRequest.read(request, "request").plan)

    def _parse_request(self, request: object) -> tuple[Mutation, Cluster]:
        name = _MutationRequest.read(request, "request").mutation
        if name not in MUTATIONS:
            raise InvalidSpec(f"request.deed is {short_repr(name)}; there are: {', '.join(MUTATIONS)}")
        mutation = MUTATIONS[name].read(request, "request")
        return mutation, replace(self._cluster, namespace=mutation.namespace)
