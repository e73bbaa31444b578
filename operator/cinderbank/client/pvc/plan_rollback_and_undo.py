"""Plans rollbacks and undos, which replace the volumes of PVCs in place. The operator does the replacement.
`RestoreHistory` lets a repeated command find what an earlier one has begun."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import count
from typing import Any

from cinderbank.api.view import raw_json
from cinderbank.bank.catalog.run_choice import RunChoiceMode, choose_backups, last_snapshot_at
from cinderbank.client.cluster import Cluster, split_kind_name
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
from cinderbank.client.restore import dry_run
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.choice import NO_COMMON_RUN, apply_choice, consistency_warnings, histories_of
from cinderbank.client.restore.dry_run import PlannedRestore
from cinderbank.client.restore.missing_backups import advise_pvcs_without_backup, pvc_command
from cinderbank.client.restore.plan import EarlierRollback, RestorePlan
from cinderbank.client.restore.requests import InPlaceRequest, RollbackRequest, UndoRequest, require_one_volume
from cinderbank.client.run_specs import old_namespace, pvc_spec, requested_pvcs
from cinderbank.client.spec_overrides import with_fields
from cinderbank.errors import InvalidSpec, format_names
from cinderbank.facts import GIB, RunWarning
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.lineage import without_leader
from cinderbank.mappings import deep_merge
from cinderbank.restore.pvc_state import MAX_SET_MEMBERS
from cinderbank.time_format import format_time

COLUMNS = "claim oldVolume site snapshotAt backupID type zone sizeBytes transferBytes"
_MAX_SEARCHES = 16
_MAX_SNAPSHOT_SPREAD = timedelta(hours=1)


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


Proposer = Callable[[NamespaceState], RollbackProposal | RestorePlan]
"""Returns a finished plan if nothing is left to do."""


def plan_rollback(backend: ClusterBackend, request: RollbackRequest) -> RestorePlan:
    """Plan the rollback of PVCs to the newest run that has a backup of each."""
    return plan_replacement(backend.cluster, request, partial(_propose_rollback, backend, request))


def plan_undo(backend: ClusterBackend, request: UndoRequest) -> RestorePlan:
    return plan_replacement(backend.cluster, request, partial(_propose_undo, backend, request))


def plan_rollback_to_backup(
    cluster: Cluster, backup_id: str, specs: Mapping[str, Raw], warnings: Sequence[RunWarning]
) -> RestorePlan:
    """Plan the rollback of the first PVC of `specs` to this backup, and of the others to the same run. Search no other
    run, and continue no earlier rollback. `warnings` are about the backup."""
    state = _read_state(cluster)
    state.history.require_free(specs, None)
    plans = dry_run.plan_restores(
        cluster, {it: with_replace_mode(spec, it, state.volumes.get(it, "")) for it, spec in specs.items()}
    )
    if not any(each.problem for each in plans):
        # The first backup is named, so its dry run reports neither the namespace of a policy nor the leader of a set.
        newest = {name: own[0] for name, own in histories_of(plans).items()}
        histories = {name: [replace(it, policy="", run=without_leader(it.run))] for name, it in newest.items()}
        chosen = choose_backups(histories, RunChoiceMode.ONE_RUN).backups
        if not chosen:
            apart = [name for name, own in histories.items() if own[0].run != plans[0].history[0].run]
            raise InvalidSpec(
                f"the run of this backup has no usable backup of {format_names(apart)}. Choose another backup, or fewer"
                " PVCs",
                reason=NO_COMMON_RUN,
            )
        warnings = [*warnings, *consistency_warnings(chosen, "Choose another backup")]
    proposal = _to_proposal([plans[0].noting(warnings), *plans[1:]], state)
    return _plan_set(cluster, state.history, digest(sorted(specs), backup_id), proposal)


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


def plan_replacement(cluster: Cluster, request: InPlaceRequest, propose: Proposer) -> RestorePlan:
    """Find the rollback or undo that the same request has begun, or plan a new one with `propose`."""
    request_id = _identity_of(request)
    state = _read_state(cluster)
    begun = state.history.unfinished(request_id)
    if begun and begun.is_at_work:
        return _plan_for_earlier(EarlierRollback.RUNNING, begun.members)
    if not begun and (done := state.history.unreported(request_id, state.volumes, datetime.now(UTC))):
        return _plan_for_earlier(EarlierRollback.COMPLETED, done.members)
    if begun is None or not begun.is_failing or request.dry_run:
        first_failed_at = state.history.first_failed_at(request_id, datetime.now(UTC))
        proposal = propose(replace(state, taken=begun.claims if begun else (), first_failed_at=first_failed_at))
        if isinstance(proposal, RestorePlan):
            return proposal
        if begun is None or request.dry_run or begun.agrees_with(proposal.specs):
            return _plan_set(cluster, state.history, request_id, proposal, begun, is_undo=request.undo)
    return _plan_for_earlier(EarlierRollback.STUCK, begun.members)


def require_still_free(cluster: Cluster, pvcs: Collection[str], member: Raw) -> None:
    """Raise InvalidSpec if a restore outside the set of `member` has taken one of the PVCs since the plan was made."""
    history = RestoreHistory(cluster.all(VOLUME_RESTORE))
    history.require_free(pvcs, history.swap_of(member["metadata"]["name"]))


def _read_state(cluster: Cluster) -> NamespaceState:
    return NamespaceState(RestoreHistory(cluster.all(VOLUME_RESTORE)), lookup.volumes_of_pvcs(cluster))


def _plan_for_earlier(progress: EarlierRollback, restores: Sequence[PvcRestore]) -> RestorePlan:
    return RestorePlan("", [], [], earlier=progress, existing={each.name: each.raw for each in restores})


def _plan_set(
    cluster: Cluster,
    history: RestoreHistory,
    request_id: str,
    proposal: RollbackProposal,
    begun: RollbackRestores | None = None,
    *,
    is_undo: bool = False,
) -> RestorePlan:
    history.require_free(proposal.specs, begun)
    objects = build_set_members(
        begun.name if begun else history.new_set_name(request_id, proposal.specs), request_id, proposal.specs
    )
    pods, notes = lookup.find_pods_using(cluster, objects) if objects else [], [*proposal.notes]
    if is_undo and (unmanaged := [each.name for each in pods if not each.returns]):  # other dry runs report this
        notes.append(f"no controller recreates these Pods after they are deleted: {', '.join(unmanaged)}")
    return replace(
        RestorePlan.of(proposal.columns, proposal.rows, proposal.plans, notes),
        objects=objects,
        dry_runs=proposal.plans,
        keeps_new_volumes=bool(objects) and not is_undo,
        pods=[each.name for each in pods],
    )


def _propose_rollback(backend: ClusterBackend, request: RollbackRequest, state: NamespaceState) -> RollbackProposal:
    notes = []
    if state.first_failed_at and request.as_of is None:
        # A later backup has the data that the user wants to discard. Damage that the failure has reported starts one.
        request = replace(request, as_of=state.first_failed_at)
        notes.append(
            f"this rollback has failed before, so backups after its first attempt at {format_time(state.first_failed_at)}"
            " are left out; --as-of selects another time"
        )
    found = select_pvcs(backend.cluster, request, state.volumes)
    sources = requested_pvcs(request, backend.namespace) or {
        name: (old_namespace(request, backend.namespace), name) for name in found.names
    }
    require_one_volume(sources, request)
    require_one_set(sources)

    def planner(times: Mapping[str, datetime | None]) -> list[PlannedRestore]:
        specs = {}
        for pvc, until in times.items():
            spec = pvc_spec(request, backend.bank_name, backend.credentials, sources[pvc], until)
            without_pvc = deep_merge(spec, {"target": {"persistentVolumeClaim": None}})
            specs[pvc] = without_pvc if pvc in state.taken else with_replace_mode(spec, pvc, state.volumes.get(pvc, ""))
        return backend.plan(specs)

    newest = backend.with_lost(planner(dict.fromkeys(sources)))
    # The PVC of a scaled-down replica may be skipped for lack of a backup, but not for another problem.
    idle = [it for it in newest if it.label in found.idle and (not it.problem or it.problem.reason == "NoBackupFits")]
    plans = [each for each in newest if each not in idle]
    if not any(each.problem for each in plans):
        plans = _choose_run(backend, request, plans, [each for each in idle if not each.problem], planner)
    # Also if some PVC has a problem: the advice may be to go on with --pvc, which knows no template.
    require_template_size(found, {each.label: each.row["sizeBytes"] // GIB for each in plans if not each.problem})
    planned = {each.label for each in plans}
    skipped = [each.label for each in idle if each.label not in planned]
    if skipped and not any(each.problem for each in plans):
        notes.append(
            f"these PVCs of scaled-down replicas have no matching backup, and are not changed: {format_names(skipped)}"
        )
    return _to_proposal(_with_advice_to_narrow(backend, request, plans, sources), state, notes)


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


def _choose_run(
    backend: ClusterBackend,
    request: RollbackRequest,
    plans: Sequence[PlannedRestore],
    idle: Sequence[PlannedRestore],
    planner: Callable[[Mapping[str, datetime | None]], list[PlannedRestore]],
) -> list[PlannedRestore]:
    """Return the plans for one run, and for those `idle` PVCs that it includes. Raises InvalidSpec (NoCommonRun)."""
    histories, labels = histories_of([*plans, *idle]), [each.label for each in plans]
    failures: dict[str, str] = {}

    def read_older(names: Collection[str], until: datetime) -> bool:
        """Extend the histories, as a dry run reports only recent backups. Return False if there are no older ones."""
        ends = {name: histories[name][-1].snapshot_at - timedelta(microseconds=1) for name in names}
        older = planner({name: min(end, until + _MAX_SNAPSHOT_SPREAD) for name, end in ends.items()})
        for each in older:
            histories[each.label] += each.history
            if each.problem and not each.history and each.problem.reason != "NoBackupFits":
                failures[each.label] = f". The search for older backups of {each.label} failed: {each.problem.message}"
        return any(each.history for each in older)

    mode = RunChoiceMode.MIXED if request.mixed_runs else RunChoiceMode.ONE_RUN
    for searches in count():
        if (choice := choose_backups({name: histories[name] for name in labels}, mode)).backups:
            break
        if searches == _MAX_SEARCHES or not read_older(labels, min(histories[it][0].snapshot_at for it in labels)):
            raise InvalidSpec(
                f"{choice.held_back[0].message}{next(iter(failures.values()), '')}. Add --mixed-runs to use the newest"
                " backup of each PVC, although they may not be consistent; name fewer PVCs with --pvc; or search older"
                " backups with --as-of",
                reason=NO_COMMON_RUN,
            )
    run, until = choice.backups[labels[0]].run_key, last_snapshot_at(choice.backups.values())
    if later := [each.label for each in idle if histories[each.label][-1].snapshot_at > until]:
        read_older(later, until)
    labels += [it.label for it in idle if request.mixed_runs or any(run == one.run_key for one in histories[it.label])]
    choice = replace(choose_backups({name: histories[name] for name in labels}, mode), related=[labels])
    chosen = [each for each in (*plans, *idle) if each.label in labels]
    return apply_choice(backend, replace(request, same_run=True), chosen, choice)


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
) -> RollbackProposal | RestorePlan:
    if request.volumes:
        found = undoing.select_for_restore(state.history, split_kind_name(request.volumes[0])[1], state.volumes)
    else:
        found = undoing.select_for_pvcs(
            state.history, select_pvcs(backend.cluster, request, state.volumes).names, state.volumes
        )
    if not found.restores:
        return _plan_for_earlier(EarlierRollback.UNDONE, found.already)
    specs = {each.claim: _undo_spec(request, each, state.volumes.get(each.claim, "")) for each in found.restores}
    require_one_set(specs)
    plans = backend.plan({pvc: spec for pvc, spec in specs.items() if pvc not in state.taken})
    rows = [
        {
            "claim": each.claim,
            "oldVolume": state.volumes.get(each.claim) or "(none)",
            "newVolume": each.swap.old_volume,
            "keptAt": each.swap.at,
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
    return with_replace_mode(with_fields(VOLUME_RESTORE, spec, request.set), undone.claim, volume)


def select_pvcs(cluster: Cluster, arguments: InPlaceRequest, existing: Collection[str]) -> SelectedPvcs:
    if arguments.statefulset:
        return lookup.select_by_stateful_set(cluster, arguments.statefulset, existing)
    if arguments.selector:
        return lookup.select_by_labels(cluster, arguments.selector)
    return SelectedPvcs(sorted({each.rpartition("/")[2] for each in arguments.pvc}))


def require_one_set(claims: Collection[str]) -> None:
    if len(claims) > MAX_SET_MEMBERS:
        raise InvalidSpec(
            f"{len(claims)} PVCs are selected, but one rollback replaces at most {MAX_SET_MEMBERS}; select fewer"
        )
