"""Resolves the selector of a policy to volumes, through the PVCs, servers and other policies that it depends on."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from cinderbank.api.cluster_backup_bank import CLUSTER_BANK_LABEL
from cinderbank.api.view import VolumeBackupPolicy
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec, VolumePattern
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.policy.compat_volume_group import with_members
from cinderbank.controllers.policy.objects import PolicyObjects
from cinderbank.controllers.policy.status import ValidPolicy
from cinderbank.errors import CinderbankError
from cinderbank.facts import ServerFacts, VolumeFacts, VolumeId
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, Raw, key_of
from cinderbank.kube.paths import kind_path
from cinderbank.policy.volume_selection import Pattern, PvcVolumes, Selection, select_volumes


class PolicySelector:
    """Selects volumes from cached lists. Every method may raise CinderbankError."""

    def __init__(self, context: Context, objects: PolicyObjects) -> None:
        self._context, self._objects = context, objects

    def select(self, state: ValidPolicy, *, is_fresh: bool = False) -> tuple[Sequence[VolumeFacts], Selection]:
        """Return all volumes of the project, and the selected ones. With `is_fresh`, the PVCs are listed again."""
        selector = state.spec.volumes
        include, included = self._resolve_pattern(state, selector, is_fresh)
        exclude, excluded = self._resolve_pattern(state, selector.exclude, is_fresh)
        if selector.remaining_pvcs:
            included = self._objects.claimed(state.key.namespace, {}, now=is_fresh)
            include = replace(include, ids=include.ids | (included.volumes - self._taken_by_others(state, is_fresh)))
        volumes = self._objects.volumes(state.project, frozenset(map(VolumeId, include.ids)))
        selection = select_volumes(volumes, include, exclude, claims_cut=included.cut or excluded.cut)
        if selector.remaining_pvcs:  # a volume that has left its PVC, or moved to another policy, is not lost
            others = (each.id for each in volumes if not include.matches(each))
            selection = replace(selection, excluded=selection.excluded.union(others))
        servers = self._select_servers(state, selector)
        absent = (set(selector.servers.ids if selector.servers else ()) - {it.id for it in servers}).union(
            selection.absent
        )
        unseen = {each: pvc for each, pvc in included.names.items() if each in absent and each not in exclude.ids}
        return volumes, replace(selection, servers=servers, absent=tuple(sorted(absent)), unseen=unseen)

    def pvcs_changed(self, state: ValidPolicy, selection: Selection) -> bool:
        """Read the PVCs again, and return True if that changes the selection. With a cached list, a run would miss a
        new PVC, or back up the volume that a PVC had before a rollback."""
        selector = state.spec.volumes
        has_pvcs = selector.remaining_pvcs or any(
            it and it.persistent_volume_claims for it in (selector, selector.exclude)
        )
        return has_pvcs and self.select(state, is_fresh=True)[1] != selection

    def _taken_by_others(self, state: ValidPolicy, is_fresh: bool) -> set[VolumeId]:
        """Return the volumes of the working policies that take precedence. In doubt, a volume is backed up twice."""
        context, namespace, taken = self._context, state.key.namespace, set[VolumeId]()
        for raw in context.api.list_all(kind_path(VOLUME_BACKUP_POLICY, namespace)):
            policy, key = VolumeBackupPolicy(raw), key_of(raw)
            if _precedence(raw) >= _precedence(state.raw) or policy.spec.suspend or policy.is_deleting:
                continue
            with suppress(CinderbankError):
                spec = VolumeBackupPolicySpec.read(raw.get("spec"), "spec")
                spec.to_rules(key.uid)
                template = spec.template.spec
                project = ProjectKey.of(namespace, template.cloud_credentials_ref)
                if context.inventory.accepts_backups(namespace, template.bank_ref.name):
                    other = replace(state, key=key, raw=raw, spec=with_members(context, key, spec), project=project)
                    volumes = self.select(other, is_fresh=is_fresh)[1].volumes
                    taken.update(each.id for each in volumes if len(volumes) <= spec.max_volumes)
        return taken

    def _select_servers(self, state: ValidPolicy, spec: VolumePattern) -> tuple[ServerFacts, ...]:
        if spec.servers is None:
            return ()
        return tuple(filter(spec.servers.to(Pattern).matches, self._objects.servers(state.project)))

    def _resolve_pattern(
        self, state: ValidPolicy, spec: VolumePattern | None, is_fresh: bool
    ) -> tuple[Pattern, PvcVolumes]:
        """Return the pattern with its PVCs and servers resolved to volume ids, and the matching PVCs."""
        if spec is None:
            return Pattern(), PvcVolumes()
        selector, pvcs = spec.persistent_volume_claims, PvcVolumes()
        if selector is not None:
            pvcs = self._objects.claimed(state.key.namespace, selector.match_labels, now=is_fresh)
        ids = pvcs.volumes.union(
            map(VolumeId, spec.volume_ids), *(each.volume_ids for each in self._select_servers(state, spec))
        )
        return Pattern(ids, spec.volume_names, spec.metadata), pvcs


def _precedence(raw: Raw) -> int:
    """Return 0 for an explicit selector, 1 for a team's remainingPVCs, and 2 for a default policy."""
    policy = VolumeBackupPolicy(raw)
    if policy.spec.selector is None or not policy.spec.selector.remaining_pvcs:
        return 0
    return 2 if policy.metadata.labels.get(CLUSTER_BANK_LABEL) == policy.metadata.name else 1
