"""Plans the move of one namespace: which PVCs move, and what is in the way."""

from contextlib import suppress

from cinderbank.api.view import AnyKind
from cinderbank.client.cluster import Cluster
from cinderbank.client.move import backups, sides, workloads
from cinderbank.client.move.deleted_pvcs import NOT_MOVABLE, pvcs_of_last_run, scale_down_problems
from cinderbank.client.move.direction import why_not_replaceable
from cinderbank.client.move.earlier_moves import find_earlier_work, is_settled
from cinderbank.client.move.granting import check_grant
from cinderbank.client.move.marks import mark_unfinished
from cinderbank.client.move.model import NamespacePlan, PvcMove
from cinderbank.client.move.preview import add_preview
from cinderbank.client.move.projects import Projects
from cinderbank.client.move.record import is_untouched, write_record
from cinderbank.client.move.request import MoveRequest, names_pvc
from cinderbank.client.move.reservations import is_pending
from cinderbank.client.move.restores import is_ready_for_pods, restored_volume_id
from cinderbank.client.move.sides import Side
from cinderbank.client.pvc.rollback_target import require_one_set
from cinderbank.client.pvc.rollbacks import PvcRestore
from cinderbank.client.suspension import resume_backups, suspend_backups
from cinderbank.errors import SourceGone, format_names
from cinderbank.facts import VolumeFacts
from cinderbank.kube.objects import VOLUME_BACKUP, Raw
from cinderbank.kube.paths import kind_path, pvc_path
from cinderbank.runs.quota import QuotaNeed, find_shortage
from cinderbank.text.time_format import format_time

PVC_IN_USE = "ClaimInUse"
TARGET_MAY_BE_NEWER = "TargetMayBeNewer"


def plan_namespace(source: Cluster, target: Cluster, request: MoveRequest, projects: Projects) -> NamespacePlan:
    """Return the plan with all its problems. Raises CinderbankError if a bank, a cloud or a permission is missing."""
    source_choice, bank = sides.choose_source_bank(source, request.bank)
    target_choice = sides.choose_target_bank(target, bank)
    gaps = sides.sync_catalog(source, bank)
    plan = NamespacePlan(
        request,
        sides.read_side(source, source_choice, projects, is_source=True),
        sides.read_side(target, target_choice, projects, is_source=False),
        warnings=[(f"namespace {source.namespace}", each) for each in gaps],
    )
    _fill(plan)
    return plan


def _fill(plan: NamespacePlan) -> None:
    for name in filter(plan.selects, sorted({*plan.source.pvcs, *plan.source.only_reserved})):
        _add_pvc(plan, name)
    if is_settled(plan, plan.record):
        return
    if plan.interrupted:
        find_earlier_work(plan, plan.interrupted)
    for name in plan.pvcs:
        if name not in plan.underway:
            _check_target(plan, name)
            _check_roles(plan, name)
    require_one_set([name for name, each in plan.pvcs.items() if each.old_volume])
    _check_workloads(plan)
    _check_deleted_pvcs(plan)
    _check_permissions(plan)
    check_grant(plan)
    _check_snapshot_quota(plan)
    add_preview(plan)
    _warn_about_the_rest(plan)


def _refuse_until_stopped(plan: NamespacePlan, label: str, message: str) -> None:
    """A dry run comes before the downtime, so running applications do not fail it."""
    if plan.request.dry_run:
        plan.warn(label, message)
    else:
        plan.refuse(label, PVC_IN_USE, message)


def _add_pvc(plan: NamespacePlan, name: str) -> None:
    label = plan.label(name)
    owner = workloads.controller_of(plan.source.pvcs.get(name, {}))
    volume = plan.source.volume(name)
    running = plan.source.history.at_work(name)
    if owner and owner["kind"] == "Pod":
        _refuse_until_stopped(plan, label, f"it is deleted with pod/{owner['name']}, which must be gone for the move")
    elif running and not _has_reserved_its_volume(plan, running):
        plan.refuse(label, "ClaimTaken", f"{running.title} restores into it at the source")
    elif volume is None or AnyKind(plan.source.pvcs[name]).is_deleting:
        plan.refuse(label, NOT_MOVABLE, f"{_why_not_movable(plan, name)}. --exclude-pvc {label} leaves it out")
    else:
        old_volume = _old_volume(plan, name)
        reservation = running.name if running else ""
        plan.pvcs[name] = PvcMove(volume, old_volume, _can_clone(plan, volume, old_volume), reservation)


def _has_reserved_its_volume(plan: NamespacePlan, restore: PvcRestore) -> bool:
    """Return True if the restore only has to see its PVC bound, which exists or is created by the move."""
    volume_name = plan.source.volume_name(restore.pvc)
    return is_pending(restore) and bool(volume_name) and volume_name == plan.source.history.new_volume(restore)


def _why_not_movable(plan: NamespacePlan, name: str) -> str:
    if AnyKind(plan.source.pvcs[name]).is_deleting:
        return "it is Terminating at the source"
    if not (volume_name := plan.source.volume_name(name)):
        return "it has no volume at the source"
    if not (volume_id := plan.source.cinder_id(volume_name)):
        return f"its PersistentVolume {volume_name} is missing, or is not of the Cinder CSI driver"
    return f"its volume {volume_id} is not in {plan.source.project.name}"


def _old_volume(plan: NamespacePlan, name: str) -> str:
    earlier = plan.state.unfinished(name)
    if earlier and earlier.is_rollback:
        return earlier.target.old_volume or ""  # the PVC is missing for a moment, and gets this back if we cancel
    return plan.target.volume_name(name)


def _can_clone(plan: NamespacePlan, volume: VolumeFacts, old_volume: str) -> bool:
    if plan.request.no_delta:
        return False
    if volume.id in plan.target.project.volumes and not old_volume:
        return False  # both sites share a project, and the source's own volume must stay untouched
    return plan.ancestry.origin(volume.id) in plan.origins_at_target


def _check_target(plan: NamespacePlan, name: str) -> None:
    label = plan.label(name)
    move = plan.pvcs[name]
    running = plan.target.history.at_work(name)
    if running and not plan.state.is_own(running):
        plan.refuse(label, "ClaimTaken", f"{running.title} restores into it at the target")
    elif AnyKind(plan.target.pvcs.get(name)).is_deleting and not plan.state.unfinished(name):
        plan.refuse(label, NOT_MOVABLE, "it is Terminating at the target; wait until it is gone")
    elif move.old_volume and not plan.target.cinder_id(move.old_volume):
        message = f"its PersistentVolume {move.old_volume} at the target is missing, or is not of the Cinder CSI driver"
        plan.refuse(label, NOT_MOVABLE, message)
    elif move.old_volume:
        _check_direction(plan, name, move.volume.id, plan.target.cinder_id(move.old_volume))


def _check_roles(plan: NamespacePlan, name: str) -> None:
    """A database operator chooses its primary by the labels of PVCs, and the target's PVCs keep theirs."""
    owner = _operator_of(plan.source.pvcs[name])
    if not owner:
        return
    wanted = AnyKind(plan.source.pvcs[name]).metadata.labels
    present = AnyKind(plan.target.pvcs.get(name)).metadata.labels
    differences = [
        f"the label {key}={it} instead of {wanted[key]}" for key, it in present.items() if wanted.get(key, it) != it
    ]
    for other in sorted(plan.target.pvcs.keys() - plan.source.pvcs.keys()):
        if _operator_of(plan.target.pvcs[other]) == owner:
            differences.append(f"the outdated PVC {other}")
    if differences:
        plan.refuse(
            plan.label(name), "ClaimRolesDiffer", f"{owner} owns it, and the target has {format_names(differences)}"
        )


def _operator_of(pvc: Raw) -> str:
    """Return KIND/NAME of the custom resource that controls a PVC, or ""."""
    owner = workloads.controller_of(pvc)
    if owner is None or owner["kind"] in ("Pod", "StatefulSet"):
        return ""
    return f"{owner['kind'].lower()}/{owner['name']}"


def _check_direction(plan: NamespacePlan, name: str, source_id: str, target_id: str) -> None:
    doubt = why_not_replaceable(plan.ancestry, source_id, target_id) or _use_since_last_move(plan, target_id)
    if not doubt:
        return
    restore_that_provided = plan.target.history.restore_that_provided(name, plan.pvcs[name].old_volume)
    if (
        plan.interrupted
        and restore_that_provided
        and plan.state.is_own(restore_that_provided)
        and restored_volume_id(restore_that_provided) == source_id
    ):
        doubt = (
            "an unfinished move has already given the target a volume, but a new final run is needed. Replacing that"
            " volume again is safe if no application has used it"
        )
    label = plan.label(name)
    if names_pvc(plan.request.force_pvc, plan.namespace, name):
        plan.warn(label, f"--force-pvc replaces its volume, although {doubt}")
        return
    both = f"Source: {_describe(plan, plan.source, source_id)}. Target: {_describe(plan, plan.target, target_id)}"
    plan.refuse(label, TARGET_MAY_BE_NEWER, f"{doubt}. {both}")


def _use_since_last_move(plan: NamespacePlan, target_id: str) -> str:
    """A site that a move has left makes no backups, but its record shows whether a volume was used."""
    record = plan.target.record
    volume = plan.target.project.volumes.get(target_id)
    if record is None or volume is None or volume.id not in record.moved:
        return ""
    if is_untouched(volume, record.moved[volume.id].updated_at):
        return ""
    return f"the target's volume may have been attached since its move to {record.target_site}"


def _describe(plan: NamespacePlan, side: Side, volume_id: str) -> str:
    last_at = plan.ancestry.last_backup_at(volume_id)
    last = f"last backup {format_time(last_at)}" if last_at else "no backup"
    return f"{side.site}, volume {volume_id}, {last}{', suspended' if side.is_suspended else ''}"


def _check_workloads(plan: NamespacePlan) -> None:
    # If only the last steps are left, the user may already have started the applications at the target.
    done = [name for name, each in plan.underway.items() if is_ready_for_pods(each)]
    for side, pvcs in ((plan.source, set(plan.pvcs)), (plan.target, plan.pvcs.keys() - done)):
        where = f"namespace {plan.namespace} at {side.site}"
        if deleting := workloads.stateful_sets_that_delete_pvcs(side.cluster):
            message = f"persistentVolumeClaimRetentionPolicy.whenScaled is Delete in {', '.join(deleting)}"
            plan.refuse(where, "ScalingDeletesClaims", message)
        elif users := workloads.workloads_using(side.cluster, pvcs):
            _refuse_until_stopped(plan, where, f"these workloads must be stopped for the move: {', '.join(users)}")


def _check_permissions(plan: NamespacePlan) -> None:
    """Send the writes of the move as server-side dry runs. `_try_restores` covers the VolumeRestores."""
    source = plan.source.cluster
    suspend_backups(source, plan.source.site, dry_run=True)
    volumes = {name: each.volume for name, each in plan.pvcs.items()}
    write_record(source, plan.record.with_attempt(plan.new_attempt("plan", volumes)), dry_run=True)
    for body in [*plan.final_backups("plan").values()][:1]:
        source.api.create(f"{kind_path(VOLUME_BACKUP, plan.namespace)}?dryRun=All", body)
    for name in plan.pvcs.keys() & plan.source.only_reserved.keys():
        source.api.create(f"{pvc_path(plan.namespace)}?dryRun=All", plan.source.pvcs[name])
    mark_unfinished(plan, dry_run=True)
    target = plan.target.cluster
    with suppress(SourceGone):  # Kubernetes checks the permission before it looks for a new namespace
        resume_backups(target, dry_run=True)
    if plan.target.bank.exists:
        for policy in plan.target.policies[:1]:
            target.api.merge_patch(f"{target.path(dict(policy.raw))}?dryRun=All", {"spec": {"trigger": "plan"}})


def _check_snapshot_quota(plan: NamespacePlan) -> None:
    """Backups queue for quota, so it is enough that each fits alone. Only the operator knows their transport."""
    if plan.reuses_run:
        return
    for name, each in plan.pvcs.items():
        need = QuotaNeed(each.volume.size_gib, each.volume.volume_type)
        if shortage := find_shortage(plan.source.project.quota, [need], may_try=True):
            plan.warn(
                plan.label(name),
                f"its final backup may not fit at the source: {shortage.message}. Only the Ceph"
                " transport needs no temporary volume",
            )


def _deleted_pvcs(plan: NamespacePlan) -> list[str]:
    """Return the PVCs that have gone within the last run, as when a StatefulSet has deleted them on its scale-down."""
    listed = [each for each in plan.source.backups[plan.source.bank.name] if each.site == plan.source.site]
    return sorted(pvcs_of_last_run(listed, plan.namespace) - plan.source.pvcs.keys())


def _check_deleted_pvcs(plan: NamespacePlan) -> None:
    deleted = list(filter(plan.selects, _deleted_pvcs(plan)))
    plan.problems |= scale_down_problems(plan.source.cluster, deleted)


def _warn_about_the_rest(plan: NamespacePlan) -> None:
    unselected = []
    for name, move in plan.pvcs.items():
        # A replaced PVC keeps its labels. A new one presumably comes from the same manifest as the source's.
        pvc = plan.target.pvcs.get(name) or plan.source.pvcs[name]
        if not backups.selecting_policies(plan.target.policies, pvc, move.volume):
            unselected.append(name)
    staying = [name for name in plan.source.pvcs if not plan.selects(name) and plan.source.volume(name)]
    outdated = [name for name in staying if plan.target.volume(name)]
    findings = {
        "its volume is only reserved at the source, so the move creates the PVC there for its final backup": [
            name for name in plan.pvcs if name in plan.source.only_reserved
        ],
        "the last backups of the source have this PVC, but it was deleted since, and does not move": _deleted_pvcs(
            plan
        ),
        "no active policy at the target will select it": unselected,
        "it is left out, and gets no more scheduled backups at the source": staying,
        "the target keeps its own data in it, and its policies will back that up": outdated,
    }
    for text, names in findings.items():
        for name in names:
            plan.warn(plan.label(name), text)
