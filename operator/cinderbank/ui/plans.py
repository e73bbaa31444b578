"""The safeguards of every change in the web UI: a permission check, a plan first, and one start for each plan."""

import secrets
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from cinderbank.api.kinds import PLURALS
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.cluster import Cluster, credentials_of, format_credentials, title
from cinderbank.errors import Forbidden, InvalidSpec, format_names
from cinderbank.kube.objects import VOLUME_BACKUP, Raw
from cinderbank.model import GROUP, ApiModel, ObjectName
from cinderbank.ui.lists import Lists

KindPermission = tuple[str, str]
"""A verb, and one of our kinds."""


@dataclass(frozen=True, slots=True)
class MutationPlan:
    lines: Mapping[str, object]
    """By label: a text, a time, or a list of these. The page leaves out what is empty."""
    effect: str
    start: Callable[[], Raw]
    """Executes the plan and returns a `done_response`. It may be called again after an error, and repeats no effect."""
    warnings: Sequence[str] = ()


def done_response(text: str, view: str = "", search: str = "") -> Raw:
    """Return the response to a confirmed plan: a message, and the list to show next."""
    return {"done": text, "view": view, "search": search}


def created_response(runs: Sequence[Raw]) -> Raw:
    search = runs[0]["metadata"]["name"] if len(runs) == 1 else ""
    return done_response(f"Created {format_names([title(each) for each in runs])}.", "activity", search)


class Mutation(ApiModel):
    """A change that the browser requests. Its form fields have defaults, because they are still missing when the
    required `permissions` are checked."""

    namespace: ObjectName

    def permissions(self) -> Sequence[KindPermission]:
        raise NotImplementedError

    def suggestions(self, cluster: Cluster, lists: Lists) -> Raw:
        """Return the initial values of the form."""
        return {}

    def plan(self, cluster: Cluster, lists: Lists) -> MutationPlan | ObjectProblem:
        """Plan the change, without lasting effects. Raises InvalidSpec, SourceGone, and what KubeApi raises."""
        raise NotImplementedError


def is_allowed(cluster: Cluster, attributes: Mapping[str, str]) -> bool:
    """Ask the API server whether the user may make a request. Without a namespace, it means all of them."""
    review = cluster.api.create(
        "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", {"spec": {"resourceAttributes": attributes}}
    )
    return bool(review["status"]["allowed"])


def missing_permission(cluster: Cluster, permissions: Iterable[KindPermission]) -> str:
    """Return a message about the first of these permissions that the user lacks in the namespace; empty if none."""
    for verb, kind in permissions:
        attributes = {"group": GROUP, "resource": PLURALS[kind], "verb": verb, "namespace": cluster.namespace}
        if not is_allowed(cluster, attributes):
            return (
                f"You may not {verb} {PLURALS[kind]} in namespace {cluster.namespace}. Ask for the ClusterRole"
                " `cinderbank-edit` there."
            )
    return ""


def suggested_credentials(cluster: Cluster, bank: str, backup: str) -> str:
    """Return the cloud credentials of this VolumeBackup, else the default ones; empty if the user must choose."""
    with suppress(InvalidSpec, Forbidden):
        own = credentials_of(cluster.get(VOLUME_BACKUP, backup) or {})
        return own or format_credentials(cluster.credentials(cluster.bank(bank)))
    return ""


@dataclass(slots=True)
class _StoredPlan:
    start: Callable[[], Raw]
    response: Raw | None = None
    lock: threading.Lock = field(default_factory=threading.Lock)


class Plans:
    """The plans that were shown. Thread-safe."""

    def __init__(self) -> None:
        self._plans: dict[str, _StoredPlan] = {}

    def keep(self, start: Callable[[], Raw], plan_id: str = "") -> str:
        plan_id = plan_id or secrets.token_hex(16)
        self._plans[plan_id] = _StoredPlan(start)
        return plan_id

    def start(self, plan_id: str) -> Raw:
        """Execute a plan. After a success, only repeat its response. Raises InvalidSpec for an unknown ID."""
        if (plan := self._plans.get(plan_id)) is None:
            raise InvalidSpec(f"there is no plan {plan_id!r}; show the plan first")
        with plan.lock:
            if plan.response is None:
                plan.response = plan.start()
            return plan.response
