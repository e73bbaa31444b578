"""Decides whether what a status says is a problem, a wait, or nothing to mention. The tables list only exceptions, so
an unknown reason, such as one of a newer operator, is a problem wherever a condition is not as it should be."""

from enum import IntEnum

from cinderbank.runs.state import Phase


class StatusVerdict(IntEnum):
    WELL = 0
    WAITS = 1
    PROBLEM = 2


BAD_IF_TRUE = frozenset({"Stalled", "SiteShared", "RolledBack"})
"""The condition types that should be False. All others should be True, except Reconciling, which repeats Ready."""

ORDINARY_REASONS = frozenset({
    *(each.value for each in Phase if each is not Phase.FAILED),
    "Attaching", "BackingOff", "BindingClaim", "Freezing", "JobSuspended", "Settling", "Starting", "Thawing", "WaitingForSet",
    "ExtendingVolume", "StoppingPods", "WaitingForClaim",
    "InUse", "NotCommitted", "NotCompared", "NotObserved", "RootDiskCopiedLater",
    "Checking", "Copying", "Filling", "HandingOver", "Updating", "WaitingForStandby",
    "DeletesLimited", "DryRun", "NewestFailed", "NoBackupYet",
    "AdoptedKept", "EarlierBackups", "NamespaceSuspended", "NoDrillYet", "SearchingBank", "Suspended",
    "VolumesNotSelected",
})  # fmt: skip
"""Work in progress, or what the spec requests."""

TRANSIENT_REASONS = frozenset({
    "NoCheckSlot", "NoCollectionSlot", "NoTransferSlot", "WaitingForQuota",
    "CheckRunning", "CollectionRunning", "TransferRunning", "PodEnding", "PodLost",
    "BackupNotCompleted",
    "Detaching", "ImageBusy", "ImageNotActive", "SwapBlocked", "VolumeBusy", "WaitingForHookPods",
    "Conflict", "KubernetesUnavailable", "NotConfirmed", "OutcomeUnknown", "TransientError",
})  # fmt: skip
"""Something holds the work up, and waiting is enough."""

FLAWED_SUCCESS = frozenset({"Salvaged", "DrillFoundDifference"})
"""A problem even though the work is done."""


def classify_reason(reason: str) -> StatusVerdict:
    return (
        StatusVerdict.WELL
        if reason in ORDINARY_REASONS
        else StatusVerdict.WAITS
        if reason in TRANSIENT_REASONS
        else StatusVerdict.PROBLEM
    )


def classify_condition(type_: str, status: str, reason: str) -> StatusVerdict:
    if type_ in BAD_IF_TRUE:
        return StatusVerdict.PROBLEM if status == "True" else StatusVerdict.WELL
    if type_ == "Reconciling" or (type_, reason) == ("Together", "SetPartial"):  # each large run has several sets
        return StatusVerdict.WELL
    if status == "True":
        return StatusVerdict.PROBLEM if reason in FLAWED_SUCCESS else StatusVerdict.WELL
    verdict = classify_reason(reason)
    is_settled = type_ in ("Consistent", "Together")  # no wait changes how a snapshot was taken
    return StatusVerdict.PROBLEM if is_settled and verdict else verdict


def classify_outcome(phase: str, reason: str) -> StatusVerdict:
    return StatusVerdict.PROBLEM if phase == Phase.FAILED or reason in FLAWED_SUCCESS else StatusVerdict.WELL
