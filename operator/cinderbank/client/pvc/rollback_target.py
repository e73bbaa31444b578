"""The targets of rollbacks and undos, which replace the volumes of PVCs in place. The operator does the replacement.

A rollback is all or nothing, so what is already back is a whole set. `find_or_plan` looks for that first.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import Enum, auto
from functools import partial
from typing import Any

from cinderbank.api.view import raw_json
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.run_choice import NO_COMMON_RUN, RunChoiceMode, choose_backups
from cinderbank.client.advice import explain_reason
from cinderbank.client.cluster import Cluster, split_kind_name
from cinderbank.client.dry_runs import check_with_operator
from cinderbank.client.pvc import lookup
from cinderbank.client.pvc import revertible_restores as undoing
from cinderbank.client.pvc.lookup import SelectedPvcs, require_template_size
from cinderbank.client.pvc.rollbacks import (
    PvcRestore,
    RestoreHistory,
    RollbackRestores,
    build_set_members,
    digest,
    with_replace_mode,
)
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.choose import Chosen, Selection, histories_of
from cinderbank.client.restore.missing_backups import NO_BACKUP, advise_pvcs_without_backup, pvc_command
from cinderbank.client.restore.plan import RestorePlan
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.restore.planner import check_named, make_plan
from cinderbank.client.restore.requests import InPlaceRequest, RollbackRequest, UndoRequest, require_one_volume
from cinderbank.client.restore.run_messages import consistency_warnings
from cinderbank.client.run_specs import old_namespace, pvc_spec, requested_pvcs
from cinderbank.client.spec_overrides import with_fields
from cinderbank.errors import InvalidSpec, format_names
from cinderbank.facts import GIB, RunWarning
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.lineage import without_leader
from cinderbank.restore.pvc_state import MAX_SET_MEMBERS
from cinderbank.text.mappings import deep_merge
from cinderbank.text.time_format import format_time

COLUMNS = "claim oldVolume site snapshotAt backupID type zone sizeBytes transferBytes"


@dataclass(frozen=True, slots=True, kw_only=True)
class RollbackPlan(RestorePlan):
    pods: Sequence[str] = ()
    """The Pods that it restarts."""


class RollbackState(Enum):
    RUNNING = auto()
    COMPLETED = auto()
    UNDONE = auto()
    STUCK = auto()
    """It must be canceled before the request is planned again."""


@dataclass(frozen=True, slots=True)
class EarlierRollback:
    """The rollback or undo that takes the place of a new one."""

    state: RollbackState
    restores: RollbackRestores


@dataclass(frozen=True, slots=True)
class NamespaceState:
    history: RestoreHistory
    volumes: Mapping[str, str]
    """The PersistentVolume of each PVC."""
    taken: Collection[str] = ()
    """The PVCs that an incomplete set of the same request already has. A dry run into them would warn of that set."""
    first_failed_at: datetime | None = None
    """When the same request was first made, if this is a repeat after its failure."""


@dataclass(frozen=True, slots=True)
class RollbackProposal:
    specs: Mapping[str, Raw]
    """The restore spec for each PVC, without the set. Empty if the rollback is not possible."""
    columns: str
    rows: Sequence[Mapping[str, Any]]
    plans: Sequence[PlannedRestore]
    notes: Sequence[str] = ()


Proposer = Callable[[NamespaceState], RollbackProposal | EarlierRollback]


def plan_rollback(backend: ClusterBackend, request: RollbackRequest) -> RollbackPlan | EarlierRollback:
    """Plan the rollback of PVCs to the newest run that has a backup of each."""
    return find_or_plan(
        backend.cluster, request, lambda state: make_plan(backend, _RollbackTarget(backend, request, state))
    )


def plan_undo(backend: ClusterBackend, request: UndoRequest) -> RollbackPlan | EarlierRollback:
    return find_or_plan(backend.cluster, request, partial(_propose_undo, backend, request))


def plan_rollback_to_backup(
    cluster: Cluster, backup_id: str, specs: Mapping[str, Raw], warnings: Sequence[RunWarning]
) -> RollbackPlan:
    """Plan the rollback of the first PVC of `specs` to this backup, and of the others to the same run. Search no other
    run, and continue no earlier rollback. `warnings` are about the backup."""
    state = _read_state(cluster)
    state.history.require_free(specs, None)
    replacing = {pvc: with_replace_mode(spec, pvc, state.volumes.get(pvc, "")) for pvc, spec in specs.items()}
    plans = check_named(partial(check_with_operator, cluster), replacing)
    if not any(each.problem for each in plans):
        # The first backup is named, so its dry run reports neither the namespace of a policy nor the leader of a set.
        newest = {name: own[0] for name, own in histories_of(plans).items()}
        histories = {name: [_in_bare_run(each)] for name, each in newest.items()}
        chosen = choose_backups(histories, RunChoiceMode.ONE_RUN).backups
        if not chosen:
            apart = [name for name, own in histories.items() if own[0].run.id != plans[0].history[0].run.id]
            raise InvalidSpec(
                f"the run of this backup has no usable backup of {format_names(apart)}. Choose another backup, or fewer"
                " PVCs",
                reason=NO_COMMON_RUN,
            )
        warnings = [*warnings, *consistency_warnings(chosen, "Choose another backup")]
    proposal = _to_proposal([plans[0].noting(warnings), *plans[1:]], state)
    return _plan_set(cluster, state.history, digest(sorted(specs), backup_id), proposal)


def _in_bare_run(backup: Backup) -> Backup:
    return replace(backup, run=replace(backup.run, policy="", id=without_leader(backup.run.id)))


def _identity_of(request: InPlaceRequest) -> str:
    """Return the label by which a repeated command finds the rollback that it has begun. The label is stored, so the
    keys here must never change. --as-of counts as typed, so "1 hour ago" stays the same."""
    given: dict[str, object] = {
        "undo": request.undo,
        "volumes": request.volumes,
        "statefulset": request.statefulset,
        "selector": request.selector,
        "tag": request.tag,
        "bank": request.bank,
        "credentials": request.credentials,
        "set": request.set,
    }
    if isinstance(request, RollbackRequest):
        given |= {
            "to_claim": request.to_pvc,
            "as_of_text": request.as_of_text,
            "site": request.site,
            "mixed_runs": request.mixed_runs,
            "name": request.name,
            "type": request.volume_type,
            "zone": request.availability_zone,
            "size_gib": request.size_gib,
            "map_namespace": request.map_namespace,
            "map_class": request.map_class,
            "map_type": request.map_type,
            "map_zone": request.map_zone,
        }
    return digest(sorted(set(request.pvc)), {key: value for key, value in given.items() if value})


def find_or_plan(cluster: Cluster, request: InPlaceRequest, propose: Proposer) -> RollbackPlan | EarlierRollback:
    """Find the rollback or undo that the same request has begun, or plan a new one with `propose`."""
    request_id = _identity_of(request)
    state = _read_state(cluster)
    begun = state.history.unfinished(request_id)
    if begun and begun.is_at_work:
        return EarlierRollback(RollbackState.RUNNING, begun)
    if not begun and (done := state.history.unreported(request_id, state.volumes, datetime.now(UTC))):
        return EarlierRollback(RollbackState.COMPLETED, done)
    if begun is None or not begun.is_failing or request.dry_run:
        first_failed_at = state.history.first_failed_at(request_id, datetime.now(UTC))
        proposal = propose(replace(state, taken=begun.pvcs if begun else (), first_failed_at=first_failed_at))
        if isinstance(proposal, EarlierRollback):
            return proposal
        if begun is None or request.dry_run or begun.agrees_with(proposal.specs):
            return _plan_set(cluster, state.history, request_id, proposal, begun, is_undo=request.undo)
    return EarlierRollback(RollbackState.STUCK, begun)


def require_still_free(cluster: Cluster, pvcs: Collection[str], member: Raw) -> None:
    """Raise InvalidSpec if a restore outside the set of `member` has taken one of the PVCs since the plan was made."""
    history = RestoreHistory(cluster.all(VOLUME_RESTORE))
    history.require_free(pvcs, history.rollback_of(member["metadata"]["name"]))


def _read_state(cluster: Cluster) -> NamespaceState:
    return NamespaceState(RestoreHistory(cluster.all(VOLUME_RESTORE)), lookup.volumes_of_pvcs(cluster))


def _plan_set(
    cluster: Cluster,
    history: RestoreHistory,
    request_id: str,
    proposal: RollbackProposal,
    begun: RollbackRestores | None = None,
    *,
    is_undo: bool = False,
) -> RollbackPlan:
    history.require_free(proposal.specs, begun)
    objects = build_set_members(
        begun.name if begun else history.new_set_name(request_id, proposal.specs), request_id, proposal.specs
    )
    pods, notes = lookup.find_pods_using(cluster, objects) if objects else [], [*proposal.notes]
    if is_undo and (unmanaged := [each.name for each in pods if not each.returns]):  # other dry runs report this
        notes.append(f"no controller recreates these Pods after they are deleted: {', '.join(unmanaged)}")
    return replace(
        RollbackPlan.of(proposal.columns, proposal.rows, proposal.plans, notes),
        objects=objects,
        keeps_new_volumes=bool(objects) and not is_undo,
        pods=[each.name for each in pods],
    )


class _RollbackTarget:
    def __init__(self, backend: ClusterBackend, request: RollbackRequest, state: NamespaceState) -> None:
        self._backend = backend
        self._state = state
        self._notes = []
        if state.first_failed_at and request.as_of is None:
            # A later backup has the data that the user wants to discard. Damage that the failure has reported starts one.
            request = replace(request, as_of=state.first_failed_at)
            self._notes.append(
                "this rollback has failed before, so backups after its first attempt at"
                f" {format_time(state.first_failed_at)} are left out; --as-of selects another time"
            )
        self._request = request
        self._pvcs = select_pvcs(backend.cluster, request, state.volumes)
        self._sources = requested_pvcs(request, backend.namespace) or {
            name: (old_namespace(request, backend.namespace), name) for name in self._pvcs.names
        }

    def select(self) -> Selection:
        require_one_volume(self._sources, self._request)
        require_one_set(self._sources)
        specs = {}
        for pvc, source in self._sources.items():
            spec = pvc_spec(self._request, self._backend.bank_name, self._backend.credentials, source)
            if pvc in self._state.taken:
                specs[pvc] = deep_merge(spec, {"target": {"persistentVolumeClaim": None}})
            else:
                specs[pvc] = with_replace_mode(spec, pvc, self._state.volumes.get(pvc, ""))
        return Selection(self._request, specs, optional=self._pvcs.idle)

    def is_back(self, restore: PlannedRestore) -> bool:
        """Return False, because the members of an incomplete set stay only if the whole new plan agrees with them."""
        return False

    def to_plan(self, chosen: Chosen) -> RollbackProposal:
        restores = chosen.restores
        # Also if some PVC has a problem: the advice may be to go on with --pvc, which knows no template.
        require_template_size(self._pvcs, {it.label: it.row["sizeBytes"] // GIB for it in restores if not it.problem})
        planned = {each.label for each in restores}
        skipped = [pvc for pvc in self._sources if pvc not in planned]
        if skipped and not any(each.problem for each in restores):
            # The next scale-up would bring back the data that the user wants to discard.
            with_data = [pvc for pvc in skipped if self._state.volumes.get(pvc)]
            missing = explain_reason(NO_BACKUP, "its replica is scaled down, and the chosen run has no backup of it")
            restores = [*restores, *(PlannedRestore(pvc, {}, search_problem=missing) for pvc in with_data)]
            if empty := [pvc for pvc in skipped if pvc not in with_data]:
                self._notes.append(
                    f"these PVCs of scaled-down replicas have no volume, and are not changed: {format_names(empty)}"
                )
        advised = _with_advice_to_narrow(self._backend, self._request, restores, self._sources)
        return _to_proposal(advised, self._state, self._notes)


def _with_advice_to_narrow(
    backend: ClusterBackend,
    request: RollbackRequest,
    plans: Sequence[PlannedRestore],
    sources: Mapping[str, tuple[str, str]],
) -> list[PlannedRestore]:
    """If only some PVCs lack a matching backup, as after a scale-up, name the command that rolls back the others."""
    others = [sources[each.label] for each in plans if not each.problem]
    if not others:
        return list(plans)
    command = pvc_command(backend, request, ["rollback"], others)
    action = (
        f"To roll back only the other PVCs, run {command}. This PVC then keeps its current data. If it belongs to a"
        " replica that was added later, scale the application down first."
    )
    return advise_pvcs_without_backup(plans, request, action)


def _to_proposal(plans: Sequence[PlannedRestore], state: NamespaceState, notes: Sequence[str] = ()) -> RollbackProposal:
    specs = {}
    if not any(each.problem for each in plans):
        specs = {
            it.label: with_replace_mode(it.body["spec"], it.label, state.volumes.get(it.label, "")) for it in plans
        }
    rows = [
        each.row | {"claim": each.label, "oldVolume": state.volumes.get(each.label) or "(none)"}
        for each in plans
        if not each.problem
    ]
    return RollbackProposal(specs, COLUMNS, rows, plans, notes)


def _propose_undo(
    backend: ClusterBackend, request: UndoRequest, state: NamespaceState
) -> RollbackProposal | EarlierRollback:
    if request.volumes:
        found = undoing.select_for_restore(state.history, split_kind_name(request.volumes[0])[1], state.volumes)
    else:
        found = undoing.select_for_pvcs(
            state.history, select_pvcs(backend.cluster, request, state.volumes).names, state.volumes
        )
    if not found.restores:
        return EarlierRollback(RollbackState.UNDONE, RollbackRestores(found.already))
    specs = {each.pvc: _undo_spec(request, each, state.volumes.get(each.pvc, "")) for each in found.restores}
    require_one_set(specs)
    plans = check_named(backend.check, {pvc: spec for pvc, spec in specs.items() if pvc not in state.taken})
    rows = [
        {
            "claim": each.pvc,
            "oldVolume": state.volumes.get(each.pvc) or "(none)",
            "newVolume": each.rollback.old_volume,
            "keptAt": each.rollback.at,
            "undoes": each.title,
        }
        for each in found.restores
    ]
    is_possible = not any(each.problem for each in plans)
    return RollbackProposal(
        specs if is_possible else {}, "claim oldVolume newVolume keptAt undoes", rows, plans, found.notes
    )


def _undo_spec(request: UndoRequest, undone: PvcRestore, volume: str) -> Raw:
    credentials = request.credentials or raw_json(undone.view.spec.cloud_credentials_ref)
    spec = {"source": {"undoRef": {"name": undone.name}}, "cloudCredentialsRef": dict(credentials)}
    return with_replace_mode(with_fields(VOLUME_RESTORE, spec, request.set), undone.pvc, volume)


def select_pvcs(cluster: Cluster, arguments: InPlaceRequest, existing: Collection[str]) -> SelectedPvcs:
    if arguments.statefulset:
        return lookup.select_by_stateful_set(cluster, arguments.statefulset, existing)
    if arguments.selector:
        return lookup.select_by_labels(cluster, arguments.selector)
    return SelectedPvcs(sorted({each.rpartition("/")[2] for each in arguments.pvc}))


def require_one_set(pvcs: Collection[str]) -> None:
    if len(pvcs) > MAX_SET_MEMBERS:
        raise InvalidSpec(
            f"{len(pvcs)} PVCs are selected, but one rollback replaces at most {MAX_SET_MEMBERS}; select fewer"
        )
