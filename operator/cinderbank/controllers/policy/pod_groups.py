"""Reads the Pods and PVCs from which `policy.pod_groups` forms the groups of a run."""

from collections import Counter
from collections.abc import Callable, Collection
from contextlib import suppress

from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.policy.objects import EVICT_SECONDS, PolicyObjects
from cinderbank.controllers.policy.status import ValidPolicy
from cinderbank.errors import Forbidden
from cinderbank.facts import VolumeId
from cinderbank.kube.pvc.mounts import list_mounts
from cinderbank.lineage import source_pvc
from cinderbank.policy.clock_jumps import with_plausible_times
from cinderbank.policy.pod_groups import PodGroups, decide_pod_groups, last_pod_groups
from cinderbank.policy.schedule import Run
from cinderbank.policy.volume_selection import PolicyBackup, Selection
from cinderbank.runs.pvc.interface import is_object_name
from cinderbank.system.cache import TtlCache

PODS_NOT_LISTED = "PodsNotListed"


class PodGroupReader:
    """Lists Pods once for each run, so that all batches of the run get the same groups."""

    def __init__(self, context: Context, objects: PolicyObjects, clock: Callable[[], float]) -> None:
        self._context = context
        self._objects = objects
        self._runs: TtlCache[tuple[object, ...], PodGroups] = TtlCache(EVICT_SECONDS, EVICT_SECONDS, clock)

    def groups_in(self, run: Run, state: ValidPolicy, selection: Selection, chosen: Collection[VolumeId]) -> PodGroups:
        """Return the groups of the `chosen` volumes in this run. Raises CinderbankError, but never Forbidden."""
        earlier = [each for each in state.children if each.run_at != run.at]
        candidates = _without_other_groups(state, selection, chosen)
        if run.repeat:
            return {each: group for each, group in last_pod_groups(earlier).items() if each in candidates}
        if len(candidates) < 2:
            return {}
        key = state.key, run.at, candidates
        return self._runs.get(key, lambda _: self._read(state, selection, candidates, earlier))

    def _read(
        self,
        state: ValidPolicy,
        selection: Selection,
        candidates: Collection[VolumeId],
        earlier: Collection[PolicyBackup],
    ) -> PodGroups:
        own_names = {each.name for each in state.children}
        all_backups = with_plausible_times(self._context.inventory.policy_backups(state.key.namespace), state.now)
        others = [each for each in all_backups if each.name not in own_names]
        had_groups = any(each.pod_group for each in all_backups)
        pvcs: dict[VolumeId, str] = {}
        mounts: list[Collection[str]] = []
        for namespace in _namespaces_of_pvcs(state, selection):
            pods = self._list_mounts(state, namespace)
            if pods is None or not (had_groups or any(len(each) > 1 for each in pods)):
                continue
            mounts += pods
            with suppress(Forbidden):  # an operator that may not read PersistentVolumes knows no PVCs
                found = self._objects.claimed(namespace, {}, now=True)
                pvcs |= {each: name for each, name in found.names.items() if each in candidates}
        return decide_pod_groups(pvcs, mounts, earlier, others)

    def _list_mounts(self, state: ValidPolicy, namespace: str) -> list[Collection[str]] | None:
        """Return the PVCs of each Pod as NAMESPACE/NAME, or None without permission to list Pods."""
        try:
            pods = list_mounts(self._context.api, namespace)
        except Forbidden:
            selector = state.spec.volumes
            if namespace == state.key.namespace and (selector.remaining_pvcs or selector.persistent_volume_claims):
                message = (
                    "the operator may not list the Pods of this namespace, so PVCs that share a Pod are backed up"
                    " ungrouped. Apply deploy/persistent-volumes.yaml of this release, or upgrade the chart"
                )
                self._context.events.say(state.raw, PODS_NOT_LISTED, message, warning=True)
            return None
        return [{f"{namespace}/{name}" for name in names} for names in pods.values()]


def _without_other_groups(
    state: ValidPolicy, selection: Selection, chosen: Collection[VolumeId]
) -> frozenset[VolumeId]:
    """Return the volumes that are in no wider group already: that of hooks, of a team's hooks, or of a selected server.
    A PVC whose volume is gone from Cinder counts, because the others are of little use without it."""
    if state.spec.is_one_unit:
        return frozenset()
    of_servers = (each.volume_ids for each in selection.servers)
    return frozenset(chosen).union(selection.unseen).difference(*selection.floor.groups.values(), *of_servers)


def _namespaces_of_pvcs(state: ValidPolicy, selection: Selection) -> list[str]:
    """Return the namespaces in which a Pod may mount two selected volumes. A policy with its own credentials can select
    the volumes of the whole project, whose metadata gives a hint to their PVCs."""
    namespaces = {state.key.namespace}
    if not state.project.cluster_bank:
        counts = Counter(pvc[0] for each in selection.volumes if (pvc := source_pvc({}, each.metadata)))
        namespaces.update(name for name, count in counts.items() if count > 1 and is_object_name(name))
    return sorted(namespaces)
