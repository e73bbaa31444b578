"""Resolves the selector of a policy to volumes, through the PVCs, servers and other policies that it depends on."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime

from cinderbank.api.view import VolumeBackupPolicy
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec, VolumePattern
from cinderbank.backup.root_disk import root_disk_of
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.policy.floor import read_floor
from cinderbank.controllers.policy.objects import PolicyObjects
from cinderbank.controllers.policy.status import ValidPolicy
from cinderbank.controllers.policy.volume_group import with_members
from cinderbank.errors import CinderbankError
from cinderbank.facts import ServerFacts, VolumeFacts, VolumeId
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, Raw, key_of
from cinderbank.kube.paths import kind_path
from cinderbank.kube.summaries import is_default_policy
from cinderbank.policy.volume_selection import TRANSIENT_STATUSES, Floor, Pattern, PvcVolumes, Selection, select_volumes


class PolicySelector:
    """Selects volumes from cached lists. Every method may raise CinderbankError."""

    def __init__(self, context: Context, objects: PolicyObjects) -> None:
        self._context, self._objects = context, objects

    def select(self, state: ValidPolicy, *, is_fresh: bool = False) -> tuple[Sequence[VolumeFacts], Selection]:
        """Return all volumes of the project, and the selected ones. With `is_fresh`, the PVCs are listed again."""
        selector = state.spec.volumes
        unreachable = self._unreachable_servers(state)  # first, because it may renew the list of servers
        include, included = self._resolve_pattern(state, selector, is_fresh)
        exclude, excluded = self._resolve_pattern(state, selector.exclude, is_fresh, self._wanted_by_servers(state))
        all_pvcs = PvcVolumes()
        if selector.remaining_pvcs or selector.exclude_ephemeral:
            all_pvcs = self._objects.claimed(state.key.namespace, {}, now=is_fresh)
        if selector.exclude_ephemeral:  # either list may be the newer one
            exclude = replace(exclude, ids=exclude.ids | all_pvcs.ephemeral | included.ephemeral)
        floor = Floor()
        if selector.remaining_pvcs:
            included = all_pvcs
            working = self._working_policies(state, is_fresh)
            if is_default_policy(state.raw) and not (state.spec.suspend or state.suspended_site):
                pvcs = {each: name for each, name in included.names.items() if each not in exclude.ids}
                floor = read_floor(self._context, state, working, pvcs)
            remaining = set(included.volumes)
            for _, taken in working:
                remaining.difference_update(each.id for each in taken.volumes)
            include = replace(include, ids=include.ids | remaining | floor.volumes)
        volumes = self._objects.volumes(state.project, frozenset(map(VolumeId, include.ids)))
        selection = select_volumes(volumes, include, exclude, pvcs_truncated=included.cut or excluded.cut)
        if selector.remaining_pvcs:  # a volume that has left its PVC, or moved to another policy, is not lost
            others = (each.id for each in volumes if not include.matches(each))
            selection = replace(selection, excluded=selection.excluded.union(others))
        servers = self._select_servers(state, selector)
        absent = (set(selector.servers.ids if selector.servers else ()) - {it.id for it in servers}).union(
            selection.absent
        )
        unseen = {each: pvc for each, pvc in included.names.items() if each in absent and each not in exclude.ids}
        selection = replace(selection, servers=servers, absent=tuple(sorted(absent)), unseen=unseen, floor=floor)
        selection = replace(selection, unreachable_servers=unreachable)
        volumes_and_disks, selection = self._with_root_disks(state, volumes, selection, exclude)
        if selector.servers and not selector.servers.skip_ephemeral_disks:
            names = tuple(each.name or each.id for each in selection.servers if each.ephemeral_gib)
            selection = replace(selection, ephemeral_disks_left_out=names)
        return volumes_and_disks, selection

    def _with_root_disks(
        self, state: ValidPolicy, volumes: Sequence[VolumeFacts], selection: Selection, exclude: Pattern
    ) -> tuple[Sequence[VolumeFacts], Selection]:
        """Add the root disks that are selected or have backups, as if they were volumes; or name those left out."""
        selector = state.spec.volumes
        if selector.servers is None:
            return volumes, selection
        choice, selected = selector.servers.root_disks, {each.id for each in selection.servers}
        unwanted = {each.id for each in self._select_servers(state, selector.exclude or VolumePattern())}
        backed_up, bootable = {it.volume_id for it in state.children}, {it.id for it in volumes if it.bootable}
        disks, wanted, excluded = [], {}, set(selection.excluded)
        with_image = [each for each in self._objects.servers(state.project) if each.has_image]
        # Their root disks still exist. Those with backups must count for the RPO, and must not expire.
        unreachable = [
            ServerFacts(id=each, name=each, project_id="", status="UNKNOWN") for each in selection.unreachable_servers
        ]
        for server in (*with_image, *unreachable):
            disk = root_disk_of(server)
            if choice is False or server.id in unwanted or exclude.matches(disk):
                excluded.add(disk.id)
            elif server.id in selected and disk.status not in TRANSIENT_STATUSES:
                is_certain = bootable.isdisjoint(server.volume_ids)
                if is_certain or self._objects.has_root_disk(state.project, server):
                    wanted[server.id] = disk
            if disk.id in backed_up or (choice and server.id in wanted):
                disks.append(disk)
        volumes = [*volumes, *disks]
        kept = tuple(each for each in selection.servers if each.id not in unwanted)
        selection = replace(selection, servers=kept, excluded=frozenset(excluded))
        if not choice:
            names = tuple(each.name or each.id for each in selection.servers if each.id in wanted)
            return volumes, replace(selection, root_disks_left_out=names)
        servers = (
            replace(it, volume_ids=(wanted[it.id].id, *it.volume_ids)) if it.id in wanted else it
            for it in selection.servers
        )
        chosen = sorted([*selection.volumes, *wanted.values()], key=lambda each: each.id)
        return volumes, replace(selection, volumes=tuple(chosen), servers=tuple(servers))

    def pvcs_changed(self, state: ValidPolicy, selection: Selection) -> bool:
        """Read the PVCs again, and return True if that changes the selection. With a cached list, a run would miss a
        new PVC, or back up the volume that a PVC had before a rollback."""
        selector = state.spec.volumes
        has_labels = any(it and it.persistent_volume_claims for it in (selector, selector.exclude))
        has_pvcs = selector.remaining_pvcs or selector.exclude_ephemeral or has_labels
        return has_pvcs and self.select(state, is_fresh=True)[1] != selection

    def cloud_changed(self, state: ValidPolicy, selection: Selection, since: datetime) -> bool:
        """Return True if lists from after `since` select other volumes. With older ones, a run would miss a volume
        that was just created or attached. Policies that are due at the same time share the new lists."""
        selector = state.spec.volumes
        if not (selector.volume_names or selector.metadata or selector.servers):
            return False  # a volume that is selected by its ID or its PVC renews a list that lacks it
        self._objects.expire_lists(state.project, (state.now - since).total_seconds())
        return _members_of(self.select(state)[1]) != _members_of(selection)

    def _working_policies(self, state: ValidPolicy, is_fresh: bool) -> list[tuple[ValidPolicy, Selection]]:
        """Return the working policies that take precedence, and what they select. In doubt, a policy is left out, and
        its volumes are backed up twice."""
        context = self._context
        namespace = state.key.namespace
        found = []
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
                    _, selection = self.select(other, is_fresh=is_fresh)
                    if len(selection.volumes) <= spec.max_volumes:
                        found.append((other, selection))
        return found

    def _unreachable_servers(self, state: ValidPolicy) -> tuple[str, ...]:
        """Return the servers of cells that are down, unless their ID alone shows that they are not selected."""
        wanted = state.spec.volumes.servers
        if wanted is None:
            return ()
        found = set(self._objects.list_servers(state.project, state.known_server_ids()).unreachable_ids)
        if not (wanted.names or wanted.metadata):
            found.intersection_update(wanted.ids)
        exclude = state.spec.volumes.exclude
        if exclude is not None and exclude.servers is not None:
            found.difference_update(exclude.servers.ids)
        return tuple(sorted(found))

    def _select_servers(self, state: ValidPolicy, spec: VolumePattern) -> tuple[ServerFacts, ...]:
        if spec.servers is None:
            return ()
        return tuple(filter(spec.servers.to(Pattern).matches, self._objects.servers(state.project)))

    def _wanted_by_servers(self, state: ValidPolicy) -> frozenset[VolumeId]:
        """Return the volumes of the servers that are selected and not excluded. Their sets need a multi-attach volume
        even if an excluded server has it too."""
        selector = state.spec.volumes
        unwanted = {each.id for each in self._select_servers(state, selector.exclude or VolumePattern())}
        wanted = [each for each in self._select_servers(state, selector) if each.id not in unwanted]
        return frozenset[VolumeId]().union(*(each.volume_ids for each in wanted))

    def _resolve_pattern(
        self, state: ValidPolicy, spec: VolumePattern | None, is_fresh: bool, shared: frozenset[VolumeId] = frozenset()
    ) -> tuple[Pattern, PvcVolumes]:
        """Return the pattern with its PVCs and servers resolved to volume ids, and the matching PVCs. A volume in
        `shared` does not match through a server."""
        if spec is None:
            return Pattern(), PvcVolumes()
        selector, pvcs = spec.persistent_volume_claims, PvcVolumes()
        if selector is not None:
            pvcs = self._objects.claimed(state.key.namespace, selector.match_labels, now=is_fresh)
        of_servers = set[VolumeId]().union(*(each.volume_ids for each in self._select_servers(state, spec)))
        ids = pvcs.volumes.union(map(VolumeId, spec.volume_ids), of_servers - shared)
        return Pattern(ids, spec.volume_names, spec.metadata), pvcs


def _members_of(selection: Selection) -> tuple[set[VolumeId], dict[str, set[VolumeId]]]:
    """Return only IDs, because other facts change all the time in a busy project, and must not delay a run."""
    volume_ids = {each.id for each in selection.volumes}
    volume_ids_by_server = {each.id: set(each.volume_ids) for each in selection.servers}
    return volume_ids, volume_ids_by_server


def _precedence(raw: Raw) -> int:
    """Return 0 for an explicit selector, 1 for a team's remainingPVCs, and 2 for a default policy."""
    policy = VolumeBackupPolicy(raw)
    if policy.spec.selector is None or not policy.spec.selector.remaining_pvcs:
        return 0
    return 2 if is_default_policy(raw) else 1
