"""Plans a move of one namespace or of all. It changes nothing, and works while the applications run."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from cinderbank.bank.store.interface import map_parallel
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.catalog.from_cluster import source_pvc_of
from cinderbank.client.cluster import Cluster
from cinderbank.client.move.deleted_pvcs import read_unmoved_pvcs, scale_down_problems
from cinderbank.client.move.model import NamespacePlan
from cinderbank.client.move.plan_namespace import plan_namespace
from cinderbank.client.move.projects import Projects
from cinderbank.client.move.request import MoveRequest, names_pvc
from cinderbank.client.move.reservations import is_pending
from cinderbank.client.pvc.all_namespaces import problem_of
from cinderbank.client.pvc.rollbacks import PvcRestore
from cinderbank.errors import CinderbankError, InvalidSpec, KubeAuthRefused, SourceGone, prefix_errors
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, VOLUME_RESTORE
from cinderbank.kube.paths import namespace_path, pvc_path
from cinderbank.runs.pvc.temporary import is_temporary_pvc
from cinderbank.runs.quota import QuotaNeed, find_shortage


@dataclass(slots=True)
class MovePlan:
    """A move starts only if its plan has no problem, because the applications of several namespaces may be one system."""

    namespaces: list[NamespacePlan] = field(default_factory=list)
    completed: list[NamespacePlan] = field(default_factory=list)
    """The namespaces that an earlier command has moved."""
    left_out: list[str] = field(default_factory=list)
    """NAMESPACE/NAME of the PVCs that the user has excluded."""
    only_at_target: list[str] = field(default_factory=list)
    problems: dict[str, ObjectProblem] = field(default_factory=dict)

    @property
    def already_moved(self) -> list[str]:
        return [each.namespace for each in self.completed]


def plan_move(source: Cluster, target: Cluster, request: MoveRequest, projects: Projects) -> MovePlan:
    """Return the plan. Raises InvalidSpec or SourceGone if the request selects nothing, or names what does not exist."""
    for cluster in (source, target):
        with prefix_errors(f"context {cluster.api.context}"):
            cluster.require_installed()
    plan = MovePlan()
    selected = []
    at_source = _find_pvcs(source, request)
    for namespace, pvcs in at_source.items():
        is_excluded = namespace in request.exclude_namespace
        left_out = [each for each in pvcs if is_excluded or names_pvc(request.exclude_pvc, namespace, each)]
        plan.left_out += [f"{namespace}/{each}" for each in left_out]
        if len(left_out) < len(pvcs):
            selected.append(namespace)
    if not selected:
        raise InvalidSpec("every PVC is excluded, so there is nothing to move")

    def attempt(namespace: str) -> NamespacePlan | CinderbankError:
        sides = Cluster(source.api, namespace), Cluster(target.api, namespace)
        try:
            return source.outages.repeat(partial(plan_namespace, *sides, request, projects))
        except KubeAuthRefused:
            raise  # it is no problem of one namespace
        except CinderbankError as error:
            return error

    for namespace, result in zip(selected, map_parallel(attempt, selected), strict=True):
        if isinstance(result, CinderbankError):
            plan.problems[f"namespace {namespace}"] = problem_of(result)
        elif result.has_moved:
            plan.completed.append(result)
        else:
            plan.namespaces.append(result)
            plan.problems |= result.problems
    plan.problems |= _quota_problems(plan.namespaces)
    if request.all_namespaces:
        plan.problems |= _problems_of_other_namespaces(source, request, selected, at_source)
    skipped = {*request.exclude_namespace, *plan.already_moved}
    at_target = sorted(each for each in _list_pvcs(target, request) if each[0] not in skipped)
    plan.only_at_target = [f"{it}/{name}" for it, name in at_target if name not in at_source.get(it, ())]
    return plan


def _problems_of_other_namespaces(
    source: Cluster, request: MoveRequest, selected: Sequence[str], at_source: Mapping[str, list[str]]
) -> dict[str, ObjectProblem]:
    """A namespace may have nothing to move only because a scale-down has deleted its PVCs."""
    backed_up = {namespace for namespace, _ in _list_backed_up_pvcs(source, request)}
    problems: dict[str, ObjectProblem] = {}
    for namespace in sorted(backed_up.difference(selected, request.exclude_namespace)):
        cluster = Cluster(source.api, namespace)
        deleted = read_unmoved_pvcs(cluster).difference(at_source.get(namespace, ()))
        wanted = [name for name in deleted if not names_pvc(request.exclude_pvc, namespace, name)]
        problems |= scale_down_problems(cluster, wanted)
    return problems


def _list_pvcs(cluster: Cluster, request: MoveRequest) -> Iterator[tuple[str, str]]:
    path = "/api/v1/persistentvolumeclaims" if request.all_namespaces else pvc_path(cluster.namespace)
    for pvc in cluster.api.list_all(path):
        if not is_temporary_pvc(pvc):
            yield pvc["metadata"]["namespace"], pvc["metadata"]["name"]


def _list_reserved_pvcs(cluster: Cluster, request: MoveRequest) -> Iterator[tuple[str, str]]:
    restores = map(PvcRestore, cluster.all(VOLUME_RESTORE, everywhere=request.all_namespaces))
    return ((each.view.metadata.namespace, each.pvc) for each in restores if is_pending(each))


def _list_backed_up_pvcs(cluster: Cluster, request: MoveRequest) -> set[tuple[str, str]]:
    found = set()
    for kind in (VOLUME_BACKUP, RECOVERY_POINT):
        for raw in cluster.all_if_served(kind, everywhere=request.all_namespaces):
            namespace, _, name = source_pvc_of(raw).partition("/")
            if namespace == raw["metadata"]["namespace"]:
                found.add((namespace, name))
    return found


def _find_pvcs(source: Cluster, request: MoveRequest) -> dict[str, list[str]]:
    found: dict[str, list[str]] = defaultdict(list)
    unmatched = list(request.exclude_pvc)
    for namespace, name in sorted({*_list_reserved_pvcs(source, request), *_list_pvcs(source, request)}):
        found[namespace].append(name)
        unmatched = [each for each in unmatched if not names_pvc([each], namespace, name)]
    if not found:
        where = "any namespace" if request.all_namespaces else f"namespace {source.namespace}"
        raise SourceGone(f"context {source.api.context} has no PVC in {where}; check --from and --namespace")
    # A misspelled exclusion would move what the user wants to stay.
    for namespace in request.exclude_namespace:
        if namespace not in found and source.api.get(namespace_path(namespace)) is None:
            raise InvalidSpec(f"--exclude-namespace {namespace}: the source has no such namespace")
    if unmatched:
        # A PVC that was deleted at the source has only its backups left.
        for namespace, name in _list_backed_up_pvcs(source, request):
            unmatched = [each for each in unmatched if not names_pvc([each], namespace, name)]
    if unmatched:
        raise InvalidSpec(f"--exclude-pvc {unmatched[0]}: no PVC of the source matches; write NAME or NAMESPACE/NAME")
    return dict(sorted(found.items()))


def _quota_problems(plans: Sequence[NamespacePlan]) -> dict[str, ObjectProblem]:
    """Check the new volumes of all namespaces together, because those usually share a project."""
    projects = {each.target.project.name: each.target.project for each in plans}
    needs: dict[str, list[QuotaNeed]] = defaultdict(list)
    for each in plans:
        needs[each.target.project.name] += each.quota_needs
    problems = {}
    for name, project in projects.items():
        if shortage := find_shortage(project.quota, needs[name]):
            message = f"the target keeps its old volumes, and needs quota for the new ones: {shortage.message}"
            problems[name] = explain_reason("QuotaTooSmall", message)
    return problems
