"""Decides which PVCs of a recovery get the quota first.

The operator serves restores in no fixed order, and a restored volume never gives its quota back. So a client starts the
restores in waves, each after the previous one has ended.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Set
from datetime import timedelta

from cinderbank.bank.catalog.retirement import PvcActivity
from cinderbank.client.pvc.lookup import volumes_of_pvcs
from cinderbank.client.pvc.recovery_plan import RecoveryPlan
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.plan import possible_checks, quota_warning
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.controllers.context.namespace_quota import read_storage_limits
from cinderbank.errors import CinderbankError
from cinderbank.facts import GIB, size_gib
from cinderbank.kube.pvc.quota import quota_usage, read_quotas, shortages
from cinderbank.runs.pvc.creator import is_owned_by_pod
from cinderbank.runs.pvc.interface import request_bytes

_AGE_STEP = timedelta(hours=12)
"""Separates a PVC that has missed one daily run from the others, in spite of the jitter."""
_NEEDS_NO_VOLUME = ("ClaimOutdated", "NoBackupFits")
"""The problems of PVCs that get no volume, however often the command is repeated."""


def has_ended_with_pod(activity: PvcActivity) -> bool:
    """Return True for the ephemeral PVC of a Pod that is gone. An incomplete run is evidence enough, because Pods that
    end during their backup may keep all runs incomplete."""
    return activity.has_missed_run and is_owned_by_pod(activity.last_backup.tags)


def retired_labels(plan: RecoveryPlan) -> set[str]:
    return {label for label, each in _activity(plan).items() if each.is_retired}


def original_labels(plan: RecoveryPlan) -> set[str]:
    return set[str]().union(*(part.originals for part in plan.namespaces.values()))


def unplanned_live_labels(plan: RecoveryPlan) -> set[str]:
    """Return the live PVCs and the namespaces that will need quota once their problem is solved."""
    unplanned = {label for label, it in plan.problems.items() if it.reason not in _NEEDS_NO_VOLUME}
    return unplanned - retired_labels(plan) - original_labels(plan)


def in_waves(plan: RecoveryPlan) -> list[set[str]]:
    """Group the labels of the new and the running restores. Retired PVCs are last, and never share a wave with others."""
    return _group(plan, is_short=_is_short(plan))


def first_wave(plan: RecoveryPlan) -> set[str]:
    """Return the labels that may start while `plan` still has the previews of other namespaces. No result of their
    checks puts a PVC before these. Call it before any of the restores has taken quota."""
    knows_quota = any(each.quota_left is not None for each in possible_checks(plan.restores))
    waves = _group(plan, is_short=_is_short(plan) or not knows_quota)
    return waves[0] - retired_labels(plan) if waves else set()


def may_start_early(checked: RecoveryPlan, first: Set[str]) -> set[str]:
    """Return the labels of a checked namespace that start at once. `first` is the `first_wave` of the cluster."""
    # The check may have found a ResourceQuota that came with the new namespace, or a later run.
    own_waves = in_waves(checked)
    return (own_waves[0] & first) - retired_labels(checked) if own_waves else set()


def _is_short(plan: RecoveryPlan) -> bool:
    return bool(quota_warning(plan.restores)) or any(each.exceeds_resource_quota for each in plan.namespaces.values())


def _group(plan: RecoveryPlan, *, is_short: bool) -> list[set[str]]:
    activity = _activity(plan)
    parts = plan.namespaces.values()
    newest_at = max((each.last_backup.at for each in activity.values()), default=None)

    def rank(label: str) -> tuple[bool, bool, int]:
        own = activity.get(label)
        if own is None or newest_at is None:
            return False, False, 0  # the user has named it, or nothing is known
        if not is_short:
            return own.is_retired, False, 0  # further waves would only take longer
        # A PVC that was deleted with its policy or namespace has no later runs. Only its age tells it from a live one.
        lag = newest_at - own.last_backup.at
        return own.is_retired, is_owned_by_pod(own.last_backup.tags), lag // _AGE_STEP

    waves = defaultdict(set)
    for part in parts:
        for label in (*part.running, *part.objects):
            waves[rank(label)].add(label)
    return [waves[each] for each in sorted(waves)]


def _activity(plan: RecoveryPlan) -> Mapping[str, PvcActivity]:
    found: dict[str, PvcActivity] = {}
    for part in plan.namespaces.values():
        found.update(part.activity)
    return found


def resource_quota_warning(backend: ClusterBackend, plans: Iterable[PlannedRestore]) -> str | None:
    """Return a warning if the restores together exceed a ResourceQuota. Each dry run checks only its own volume."""
    sizes_gib = [size_gib(each.row["sizeBytes"]) for each in plans if not each.problem]
    if not sizes_gib or "clusterBank" not in backend.credentials:
        return None  # with a team's own credentials, a reserved volume is not charged to the namespace
    try:
        limits = read_storage_limits(backend.cluster.api, backend.namespace)
    except CinderbankError:
        return None  # a team may lack this permission, and the operator enforces the quota anyway
    for name, needed, unit in (
        ("requests.storage", sum(sizes_gib), "GiB"),
        ("persistentvolumeclaims", len(sizes_gib), "volumes"),
    ):
        if needed > limits.get(name, needed):
            return (
                f"the restores of namespace {backend.namespace} need {needed} {unit}, and its ResourceQuota {name}"
                f" allows {limits[name]}; some fail unless it is raised"
            )
    return None


def pvc_quota_warning(backend: ClusterBackend, plans: Iterable[PlannedRestore]) -> str | None:
    """Return a warning if a ResourceQuota has no space for all PVCs that the plans have yet to get. Each dry run checks
    only its own."""
    checks = {each.pvc: each.check for each in plans if each.check}
    try:
        quotas = read_quotas(backend.cluster.api, backend.namespace) if len(checks) > 1 else []
        existing = volumes_of_pvcs(backend.cluster) if quotas else {}
    except CinderbankError:
        return None  # a team may lack this permission
    needed = Counter[str]()
    for pvc, check in checks.items():
        if pvc not in existing:
            needed += quota_usage(check.pvc_storage_class, request_bytes(check.pvc_request) or check.size_gib * GIB)
    shortage = next(shortages(quotas, needed, {}), None)
    if shortage is None:
        return None
    return (
        f"Kubernetes will refuse some PVCs of namespace {backend.namespace}: they are {needed['persistentvolumeclaims']}"
        f" and request {needed['requests.storage'] / GIB:.1f} GiB, but {shortage}. Raise it before the sync"
    )
