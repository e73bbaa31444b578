"""Decides what a move takes over from an interrupted one, and whether a completed one forbids it."""

from datetime import datetime

from cinderbank.client.advice import is_reserved
from cinderbank.client.move import backups
from cinderbank.client.move.model import NamespacePlan
from cinderbank.client.move.record import Attempt, MoveRecord, is_untouched
from cinderbank.client.move.restores import restored_volume_id
from cinderbank.errors import format_names


def is_settled(plan: NamespacePlan, record: MoveRecord) -> bool:
    """Return True if a completed move of these PVCs still holds, so that no option may repeat it."""
    settled_ids = record.moved.keys() - (record.attempt.volumes if record.attempt else ())
    moved = {name: record.moved[it.volume.id] for name, it in plan.pvcs.items() if it.volume.id in settled_ids}
    arrived = [name for name, each in moved.items() if _has_arrived(plan, name, each.snapshot_at)]
    if not arrived:
        return False  # the source has other volumes after a failover or a move back, or the target has undone it
    intact = [name for name in arrived if is_untouched(plan.pvcs[name].volume, moved[name].updated_at)]
    if len(intact) == len(plan.pvcs):
        plan.has_moved = not plan.problems
        return True
    if not plan.source.is_suspended:
        return False  # the user has made the source the live site again
    causes = []
    for name in plan.pvcs:
        if name not in moved:
            causes.append(f"the volume of {name} was not part of it")
        elif name not in arrived:
            causes.append(f"the target no longer has the data of {name}")
        elif name not in intact:
            causes.append(f"{name} may have been attached at the source since")
    message = f"it has already moved to {plan.target.site}, but {format_names(causes, '; ')}"
    plan.refuse(f"namespace {plan.namespace}", "AlreadyMoved", message)
    return True


def _has_arrived(plan: NamespacePlan, name: str, final_at: datetime) -> bool:
    """Return True if the target continues the final backup, and not an earlier one, as a rehearsal's copy does."""
    source_id = plan.pvcs[name].volume.id
    if volume_name := plan.target.volume_name(name):
        fork = plan.ancestry.ancestors(plan.target.cinder_id(volume_name)).get(source_id)
        return fork is not None and fork.at >= final_at
    own = filter(plan.state.is_own, plan.target.history.into(name))
    restores = [each for each in own if restored_volume_id(each) == source_id]
    if any(is_reserved(each.raw) for each in restores):
        return True
    # The user has deleted the PVC at its new site. It comes back only if the source is live again.
    return plan.source.is_suspended and any(each.is_completed for each in restores)


def find_earlier_work(plan: NamespacePlan, attempt: Attempt) -> None:
    volume_ids = {each.volume.id for each in plan.pvcs.values()}
    if attempt.bank != plan.source.bank.name or attempt.volumes.keys() != volume_ids:
        return  # a run has exactly the PVCs that move
    if plan.is_outdated or not all(attempt.volumes.values()):
        return  # an application may have run in between, so all volumes need a new backup
    final_backups = backups.read_run(plan.source.cluster, attempt.run)
    if not any(map(backups.is_unusable, final_backups.values())):
        plan.reuses_run = True
        plan.underway = plan.state.restores_of(final_backups)
