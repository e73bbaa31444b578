"""Creates and deletes the VolumeRestores of a policy's drills."""

from dataclasses import replace

from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.policy.objects import PolicyObjects
from cinderbank.controllers.policy.status import PolicyResult, ValidPolicy
from cinderbank.controllers.policy.unsupported_fields import deletion_refusal
from cinderbank.errors import CinderbankError, Conflict
from cinderbank.facts import Condition, VolumeId
from cinderbank.kube.objects import VOLUME_RESTORE
from cinderbank.model import parse_duration
from cinderbank.policy.clock_jumps import with_plausible_times
from cinderbank.policy.drills import RunInterval, drilled_condition, plan_drills
from cinderbank.policy.schedule import RunRules


def run_drills(
    context: Context,
    objects: PolicyObjects,
    state: ValidPolicy,
    rules: RunRules,
    selected: frozenset[VolumeId],
    outcome: PolicyResult,
) -> PolicyResult:
    """Create due drills and delete old ones; each is named after its backup, so none is created twice. Errors
    except Conflict are returned in the condition Drilled of `outcome`, so that they stop no backup."""
    spec = state.spec.drill
    if spec is None:
        return outcome
    recorded = context.inventory.children(state.key.namespace, state.key.name, VOLUME_RESTORE)
    drills = with_plausible_times(recorded, state.now)
    max_running = 0 if state.spec.suspend else spec.max_concurrent
    try:
        interval = parse_duration(spec.interval, "spec.drill.interval")
        spacing = interval if spec.every is None else RunInterval(spec.every, rules.timetable)
        plan = plan_drills(spacing, max_running, state.children, drills, selected, state.now, spec.to_history())
        for child in plan.start:
            objects.create_drill(state.key, state.spec, child)
        if deletion_refusal(state.spec) is None:
            for each in plan.delete:
                objects.delete_drill(state.key.namespace, each.name, each.uid)
    except Conflict:
        raise
    except CinderbankError as error:  # the next reconciliation tries again
        context.metrics.error(error.reason)
        return replace(outcome, drilled=Condition("Drilled", "False", error.reason, error.message))
    return replace(outcome, drilled=drilled_condition(drills, selected, plan.waiting))
