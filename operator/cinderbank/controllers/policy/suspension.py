"""Finds out whether a policy's namespace is suspended, and whether its volumes are in use all the same."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime

from cinderbank.api.suspension import SUSPENDED, annotated_site, sites_of
from cinderbank.api.volume_backup_policy import VolumeBackupPolicyStatus
from cinderbank.controllers.policy.objects import PolicyObjects
from cinderbank.controllers.policy.status import PolicyState
from cinderbank.errors import Forbidden, SourceGone
from cinderbank.facts import VolumeFacts
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, Raw
from cinderbank.kube.paths import kind_path, namespace_path
from cinderbank.model import find_condition
from cinderbank.policy.clock_jumps import is_in_future
from cinderbank.policy.volume_selection import Selection


def read_suspension(api: KubeApi, state: PolicyState) -> str | None:
    """Return this site's name if the policy must rest, else None. Uses no cache. Raises if the API server fails."""
    run = state.before.run
    if run is not None and any(each.run_at == run.at for each in state.children):
        return None  # it first creates the rest of its backups, for which the members of a set wait
    try:
        namespace = api.get(namespace_path(state.key.namespace))
    except Forbidden:
        return None  # a custom Role must not end all backups; the status then shows no suspension
    site = annotated_site(namespace)
    if site is None:
        return None
    parents: list[Raw] = []
    with suppress(Forbidden, SourceGone):  # an installation without ClusterBackupBanks
        parents += api.list_all(kind_path(CLUSTER_BACKUP_BANK, None))
    banks = api.list_all(kind_path(BACKUP_BANK, state.key.namespace))
    return site if site in sites_of(namespace, parents, banks) else None


def with_resume_time(
    status: VolumeBackupPolicyStatus, suspended_site: str | None, now: datetime
) -> VolumeBackupPolicyStatus:
    """Record the end of a suspension, so that the write that removes its condition also stores the time."""
    has_ended = suspended_site is None and find_condition(status.conditions, SUSPENDED) is not None
    was_clock_ahead = status.resume_time is not None and is_in_future(status.resume_time, now)
    return status.model_copy(update={"resume_time": now}) if has_ended or was_clock_ahead else status


def find_attached(
    objects: PolicyObjects, namespace: str, volumes: Sequence[VolumeFacts], selection: Selection
) -> list[str]:
    """Return the names of the attached `volumes` that the policy selects, or that any PVC of the namespace has."""
    names = {each.id: each.name[:100] or each.id for each in selection.volumes}
    with suppress(Forbidden):  # an installation without permission to read PVCs
        names.update(objects.claimed(namespace, {}).names)
    return sorted(names[each.id] for each in volumes if each.is_attached and each.id in names)
