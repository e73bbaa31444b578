"""Plans rollbacks and undos, which swap the volumes of PVCs in place.

The operator does the swap. swaps.py says how a repeated command finds what an earlier one has begun.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from typing import Any

from cinderbank.api.view import stored
from cinderbank.client.cluster import Cluster, kind_and_name
from cinderbank.client.pvc import lookup
from cinderbank.client.pvc import revertible_restores as undoing
from cinderbank.client.pvc.lookup import Selected, require_room
from cinderbank.client.pvc.swaps import ClaimRestore, History, Swap, digest, members, replacing
from cinderbank.client.restore import common_run, dry_run
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.dry_run import Planned
from cinderbank.client.restore.plan import Earlier, RestorePlan
from cinderbank.client.restore.requests import RollbackRequest, SwapRequest, UndoRequest, require_one_volume
from cinderbank.client.run_specs import claim_spec, claims_named, old_namespace
from cinderbank.client.spec_overrides import merged, with_fields
from cinderbank.errors import InvalidSpec, format_names
from cinderbank.facts import GIB, Warned
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.restore.pvc_state import MOST_MEMBERS

COLUMNS = "claim oldVolume site snapshotAt backupID type zone sizeBytes transferBytes"
_OF_ORDER = (
    *("undo", "volumes", "statefulset", "selector", "to_claim", "as_of_text", "site", "tag", "mixed_runs"),
    *("bank", "credentials", "name", "type", "zone", "size_gib", "set"),
    *("map_namespace", "map_class", "map_type", "map_zone"),
)
"""The fields that say what is wanted, besides --claim. --as-of counts as it was typed: "1 hour ago" is the same order
a minute later."""


@dataclass(frozen=True, slots=True)
class Now:
    """What a proposal is made from."""

    history: History
    volumes: Mapping[str, str]
    """The PersistentVolume of each PVC."""
    taken: Collection[str] = ()
    """PVCs that an incomplete set of this order has. A dry run into them would warn of it."""


@dataclass(frozen=True, slots=True)
class Proposal:
    specs: Mapping[str, Raw]
    """By PVC, without the set. Empty if the swap is not possible."""
    columns: str
    rows: Sequence[Mapping[str, Any]]
    plans: Sequence[Planned]
    notes: Sequence[str] = ()


Proposer = Callable[[Now], Proposal | RestorePlan]
"""Returns a finished plan if nothing is left to do."""


def plan_rollback(backend: ClusterBackend, request: RollbackRequest) -> RestorePlan:
    """Takes PVCs back to the newest run that has a backup of each."""
    return plan_swap(backend.cluster, request, partial(_propose_rollback, backend, request))


def plan_undo(backend: ClusterBackend, request: UndoRequest) -> RestorePlan:
    return plan_swap(backend.cluster, request, partial(_propose_undo, backend, request))


def plan_rollback_to_backup(
    cluster: Cluster, backup_id: str, specs: Mapping[str, Raw], warnings: Sequence[Warned]
) -> RestorePlan:
    """Takes the first PVC of `specs` back to this backup, and the others to the same run. It searches no other run and
    continues no earlier swap. `warnings` are about the backup."""
    now = _read_state(cluster)
    now.history.require_free(specs, None)
    plans = dry_run.plan(cluster, {it: replacing(spec, it, now.volumes.get(it, "")) for it, spec in specs.items()})
    apart = [each.label for each in plans if common_run.run_of(each) != common_run.run_of(plans[0])]
    if apart and not any(each.problem for each in plans):
        raise InvalidSpec(
            f"the run of this backup has no usable backup of {format_names(apart)}. Choose another backup, or fewer"
            " PVCs",
            reason="NoCommonRun",
        )
    proposal = _rollback_to([plans[0].noting(warnings), *plans[1:]], now)
    return _plan_set(cluster, now.history, digest(sorted(specs), backup_id), proposal)


def plan_swap(cluster: Cluster, request: SwapRequest, propose: Proposer) -> RestorePlan:
    """Finds the swap that the same request has begun, or plans a new one."""
    order = digest(sorted(set(request.claim)), {name: it for name in _OF_ORDER if (it := vars(request).get(name))})
    now = _read_state(cluster)
    begun = now.history.unfinished(order)
    if begun and begun.is_at_work:
        return _earlier(Earlier.RUNNING, begun.members)
    if not begun and (done := now.history.unreported(order, now.volumes, datetime.now(UTC))):
        return _earlier(Earlier.COMPLETED, done.members)
    if begun is None or not begun.is_failing or request.dry_run:
        proposal = propose(replace(now, taken=begun.claims if begun else ()))
        if isinstance(proposal, RestorePlan):
            return proposal
        if begun is None or request.dry_run or begun.agrees_with(proposal.specs):
            return _plan_set(cluster, now.history, order, proposal, begun, is_undo=request.undo)
    return _earlier(Earlier.STUCK, begun.members)


def require_still_free(cluster: Cluster, claims: Collection[str], member: Raw) -> None:
    """Raises InvalidSpec if a restore outside the set of `member` has taken one of the PVCs since the plan was made."""
    history = History(cluster.all(VOLUME_RESTORE))
    history.require_free(claims, history.swap_of(member["metadata"]["name"]))


def _read_state(cluster: Cluster) -> Now:
    return Now(History(cluster.all(VOLUME_RESTORE)), lookup.volumes_of_claims(cluster))


def _earlier(state: Earlier, restores: Sequence[ClaimRestore]) -> RestorePlan:
    return RestorePlan("", [], [], earlier=state, existing={each.name: each.raw for each in restores})


def _plan_set(
    cluster: Cluster,
    history: History,
    order: str,
    proposal: Proposal,
    begun: Swap | None = None,
    *,
    is_undo: bool = False,
) -> RestorePlan:
    history.require_free(proposal.specs, begun)
    objects = members(begun.name if begun else history.new_set_name(order, proposal.specs), order, proposal.specs)
    pods, notes = lookup.users_of(cluster, objects) if objects else [], [*proposal.notes]
    if is_undo and (lone := [each.name for each in pods if not each.returns]):  # other dry runs say so themselves
        notes.append(f"no controller recreates these Pods after they are deleted: {', '.join(lone)}")
    return replace(
        RestorePlan.of(proposal.columns, proposal.rows, proposal.plans, notes),
        objects=objects,
        dry_runs=proposal.plans,
        keeps_new_volumes=bool(objects) and not is_undo,
        pods=[each.name for each in pods],
    )


def _propose_rollback(backend: ClusterBackend, request: RollbackRequest, now: Now) -> Proposal:
    found = selected(backend.cluster, request, now.volumes)
    sources = claims_named(request, backend.namespace) or {
        name: (old_namespace(request, backend.namespace), name) for name in found.names
    }
    require_one_volume(sources, request)
    require_one_set(sources)

    def planner(times: Mapping[str, datetime | None]) -> list[Planned]:
        specs = {}
        for claim, until in times.items():
            spec = claim_spec(request, backend.bank_name, backend.credentials, sources[claim], until)
            without_claim = merged(spec, {"target": {"persistentVolumeClaim": None}})
            specs[claim] = without_claim if claim in now.taken else replacing(spec, claim, now.volumes.get(claim, ""))
        return backend.plan(specs)

    newest = backend.with_lost(planner(dict.fromkeys(sources)))
    # Only the lack of a backup excuses the PVC of a replica that is scaled down.
    idle = [it for it in newest if it.label in found.idle and (not it.problem or it.problem.reason == "NoBackupFits")]
    plans, notes = [each for each in newest if each not in idle], []
    if not any(each.problem for each in plans):
        if request.mixed_runs:
            plans += [each for each in idle if not each.problem]
        else:
            plans = common_run.of_one_run(plans, planner)
            plans += common_run.in_same_run(plans, idle, planner)
        require_room(found, {each.label: each.row["sizeBytes"] // GIB for each in plans})
        if left := [each.label for each in idle if each.label not in {it.label for it in plans}]:
            notes.append(
                f"these PVCs of scaled-down replicas have no matching backup, and are not changed: {format_names(left)}"
            )
    return _rollback_to(plans, now, notes)


def _rollback_to(plans: Sequence[Planned], now: Now, notes: Sequence[str] = ()) -> Proposal:
    specs = {}
    if not any(each.problem for each in plans):
        warnings = common_run.apart(plans)
        plans = [each.noting(warnings) for each in plans]
        specs = {it.label: replacing(it.body["spec"], it.label, now.volumes.get(it.label, "")) for it in plans}
    rows = [
        each.row | {"claim": each.label, "oldVolume": now.volumes.get(each.label) or "(none)"}
        for each in plans
        if not each.problem
    ]
    return Proposal(specs, COLUMNS, rows, plans, notes)


def _propose_undo(backend: ClusterBackend, request: UndoRequest, now: Now) -> Proposal | RestorePlan:
    if request.volumes:
        found = undoing.of_restore(now.history, kind_and_name(request.volumes[0])[1], now.volumes)
    else:
        found = undoing.of_claims(now.history, selected(backend.cluster, request, now.volumes).names, now.volumes)
    if not found.restores:
        return _earlier(Earlier.UNDONE, found.already)
    specs = {each.claim: _undo_spec(request, each, now.volumes.get(each.claim, "")) for each in found.restores}
    require_one_set(specs)
    plans = backend.plan({claim: spec for claim, spec in specs.items() if claim not in now.taken})
    rows = [
        {
            "claim": each.claim,
            "oldVolume": now.volumes.get(each.claim) or "(none)",
            "newVolume": each.swap.old_volume,
            "keptAt": each.swap.at,
            "undoes": each.title,
        }
        for each in found.restores
    ]
    is_possible = not any(each.problem for each in plans)
    return Proposal(specs if is_possible else {}, "claim oldVolume newVolume keptAt undoes", rows, plans, found.notes)


def _undo_spec(request: UndoRequest, undone: ClaimRestore, volume: str) -> Raw:
    credentials = request.credentials or stored(undone.view.spec.cloud_credentials_ref)
    spec = {"source": {"undoRef": {"name": undone.name}}, "cloudCredentialsRef": dict(credentials)}
    return replacing(with_fields(VOLUME_RESTORE, spec, request.set), undone.claim, volume)


def selected(cluster: Cluster, arguments: SwapRequest, existing: Collection[str]) -> Selected:
    """The PVCs of --statefulset or --selector, else the names of --claim."""
    if arguments.statefulset:
        return lookup.by_stateful_set(cluster, arguments.statefulset, existing)
    if arguments.selector:
        return lookup.by_labels(cluster, arguments.selector)
    return Selected(sorted({each.rpartition("/")[2] for each in arguments.claim}))


def require_one_set(claims: Collection[str]) -> None:
    if len(claims) > MOST_MEMBERS:
        raise InvalidSpec(
            f"{len(claims)} PVCs are selected, but one rollback replaces at most {MOST_MEMBERS}; select fewer"
        )
