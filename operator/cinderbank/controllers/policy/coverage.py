"""Finds the volumes that a policy no longer selects: released if an edit of its selector dropped them, else lost."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from cinderbank.api.volume_backup_policy import MAX_LISTED
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.policy.objects import PolicyObjects
from cinderbank.controllers.policy.status import ValidPolicy
from cinderbank.errors import Forbidden
from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.lineage import RESTORE_UID
from cinderbank.policy.coverage import Coverage, evaluate_coverage
from cinderbank.policy.volume_selection import PvcVolumes, Selection


def check_coverage(
    context: Context, objects: PolicyObjects, state: ValidPolicy, volumes: Sequence[VolumeFacts], selection: Selection
) -> Coverage:
    """Return the policy's coverage, and announce the volumes that an edit has just released."""
    before = state.before
    pvcs = PvcVolumes()
    if state.spec.volumes.persistent_volume_claims or any(c.identity and c.identity.pvc for c in state.children):
        with suppress(Forbidden):  # an installation without permission to read PVCs
            pvcs = objects.claimed(state.key.namespace, {})
    listed = {VolumeId(each.volume_id) for each in (*before.volumes, *(before.lost_volumes or ()))}
    # The bank does not record which volumes of an earlier cluster were dropped on purpose.
    inherited = {c.volume_id for c in state.children} - {c.volume_id for c in state.children if not c.is_adopted}
    released = frozenset(map(VolumeId, before.released_volume_ids or ())) | (inherited - listed)
    include_replaced = bool(state.spec.retention.include_replaced)
    coverage = evaluate_coverage(
        volumes, selection, state.children, pvcs.names, listed, released, include_replaced=include_replaced
    )
    dropped = _dropped_by_edit(state, coverage.lost, listed)
    if not dropped:
        return coverage
    message = f"{len(dropped)} volumes are no longer backed up: {', '.join(sorted(dropped)[:5])}"
    context.events.say(state.raw, "VolumesReleased", message)
    lost = tuple(each for each in coverage.lost if each.id not in dropped)
    return replace(coverage, lost=lost, released=coverage.released | dropped)


def _dropped_by_edit(state: ValidPolicy, lost: Sequence[VolumeFacts], listed: set[VolumeId]) -> set[VolumeId]:
    """Return the `lost` volumes that an edit of the selector has dropped. `listed` are those that the status names."""
    before = state.before
    digest = state.spec.volumes.digest()
    if before.observed_selector == digest:
        return set()
    lost_before_edit = before.lost_volumes or ()  # only `exclude` releases these
    dropped = {each.id for each in lost} - {each.volume_id for each in lost_before_edit}
    if len(lost_before_edit) >= MAX_LISTED:  # more may have been lost than the status names
        dropped &= listed
    if before.observed_selector is not None:
        return dropped
    # An earlier release wrote the status, or it was lost. So there may have been no edit.
    generation = state.raw["metadata"].get("generation")
    backed_up = {each.volume_id for each in state.children}
    if generation == before.observed_generation:
        dropped -= listed
        # No edit has dropped a restored volume that the policy never had: it came back without its labels.
        restored = {each.id for each in lost if RESTORE_UID in each.metadata}
        dropped -= restored - backed_up
    if generation == 1:  # never edited, but an earlier policy may have had this name
        backed_up_by_this_policy = {each.volume_id for each in state.children if each.run_at > state.since}
        dropped &= backed_up - backed_up_by_this_policy
    # If the policy was applied again, no edit has dropped a volume that this same selector has backed up.
    return dropped - {each.volume_id for each in state.children if each.selector == digest}
