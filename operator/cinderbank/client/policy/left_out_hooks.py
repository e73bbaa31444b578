"""Finds the manual backups that lack the hooks of their volume's policy. A command does not run these hooks, because
they may freeze an application, or kill its queries, outside the times that the policy's owner has chosen."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import cached_property

from cinderbank import lineage
from cinderbank.api.view import EPOCH, AnyKind, VolumeBackup, VolumeBackupPolicy, raw_json, view_as
from cinderbank.api.volume_backup import VolumeBackupSpec
from cinderbank.api.volume_backup_policy import VolumePattern, VolumeSelector
from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.client.catalog.from_cluster import source_pvc_of
from cinderbank.client.cluster import Cluster
from cinderbank.client.policy.specs import policies_by_volume
from cinderbank.client.pvc.lookup import find_pods_using
from cinderbank.errors import Forbidden
from cinderbank.facts import VolumeFacts
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_BACKUP_POLICY, Raw
from cinderbank.kube.paths import persistent_volume_path, pvc_path
from cinderbank.text.mappings import value_at


@dataclass(frozen=True, slots=True)
class LeftOutHooks:
    subject: str
    """What is backed up, such as `PVC data`."""
    policy: str
    """Empty if the user may not list policies."""
    is_certain: bool
    """False if it is unknown whether the policy selects the volume."""

    @property
    def message(self) -> str:
        if not self.policy:
            return f"the backup of {self.subject} may lack the hooks of a policy: you may not list VolumeBackupPolicies"
        if not self.is_certain:
            return (
                f"the backup of {self.subject} may lack the hooks of policy {self.policy}: it is unknown whether that"
                " policy selects it"
            )
        return f"the backup of {self.subject} lacks the hooks of policy {self.policy}, so it is only crash-consistent"

    @property
    def sentence(self) -> str:
        return f"{self.message[0].upper()}{self.message[1:]}."


def find_left_out_hooks(
    cluster: Cluster, specs: Mapping[str, Raw], volumes: Mapping[str, VolumeFacts]
) -> dict[str, LeftOutHooks]:
    """Return the VolumeBackup specs that lack hooks, by their labels. `volumes` has what Cinder says about some of
    them, by the same labels. A missing permission never hides one."""
    namespace = _Namespace(cluster)
    found = {}
    for label, spec in specs.items():
        if "hooks" in spec:
            continue  # the user has chosen the hooks, or accepted none with an empty list
        source = _source_of(spec, volumes.get(label), cluster.namespace)
        if source is None:
            continue
        left_out = namespace.left_out_hooks(source)
        if left_out and namespace.may_be_in_use(source):
            found[label] = left_out
    return found


@dataclass(frozen=True, slots=True, kw_only=True)
class _Source:
    """The volume of a backup. Each of its three names is empty if it is unknown."""

    volume_id: str = ""
    name: str = ""
    pvc: str = ""
    subject: str = ""
    credentials: Raw | None = None
    facts: VolumeFacts | None = None
    server: ServerDescription | None = None


def _source_of(raw: Raw, facts: VolumeFacts | None, namespace: str) -> _Source | None:
    """Return None for a backup in which no hook could run: it takes no snapshot of a volume."""
    spec = view_as(VolumeBackupSpec, raw)
    if spec.backup_id or spec.source.snapshot_id or spec.source.root_disk_of:
        return None
    source = _Source(credentials=dict(raw_json(spec.cloud_credentials_ref)), facts=facts)
    if named := spec.source.persistent_volume_claim:
        return replace(source, pvc=named.name, subject=f"PVC {named.name}")
    if facts:
        pvc_namespace, pvc = lineage.source_pvc({}, facts.metadata) or ("", "")
        own_pvc = pvc if pvc_namespace == namespace else ""
        return replace(source, volume_id=facts.id, pvc=own_pvc, subject=f"volume {facts.name or facts.id}")
    if name := spec.source.volume_name:
        return replace(source, name=name, subject=f"volume {name}")
    server = ServerDescription.read(raw["server"], "spec.server") if spec.server else None
    volume_id = (spec.source.volume_id or "").lower()
    subject = f"volume {volume_id} of server {server.name}" if server else f"volume {volume_id}"
    return replace(source, volume_id=volume_id, subject=subject, server=server)


class _Selected(Enum):
    YES = auto()
    NO = auto()
    UNKNOWN = auto()


class _Namespace:
    """Reads each list once, and only if it is needed."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def left_out_hooks(self, source: _Source) -> LeftOutHooks | None:
        if self._policies_with_hooks is None:
            return LeftOutHooks(source.subject, "", is_certain=False)
        doubtful = None
        for policy in self._policies_with_hooks:
            selected = self._selects(policy, source)
            if selected is _Selected.YES:
                return LeftOutHooks(source.subject, policy.metadata.name, is_certain=True)
            if selected is _Selected.UNKNOWN:
                doubtful = LeftOutHooks(source.subject, policy.metadata.name, is_certain=False)
        return doubtful

    def may_be_in_use(self, source: _Source) -> bool:
        """Return False only if the application is known to be stopped, and so needs no hooks."""
        if source.server:
            return not source.server.was_stopped
        if source.facts:
            return source.facts.is_attached
        pvc = source.pvc or self._pvcs_by_volume.get(source.volume_id)
        with suppress(Forbidden):
            return not pvc or bool(find_pods_using(self._cluster, [pvc]))
        return True

    def _selects(self, policy: VolumeBackupPolicy, source: _Source) -> _Selected:
        selector = policy.spec.selector
        if source.pvc and selector and _has_only_labels(selector) and self._pvcs is not None:
            # The labels are current, whereas the policy's status follows them with a delay.
            pvc = self._pvcs.get(source.pvc)
            if pvc and _has_labels(pvc, selector) and not _has_labels(pvc, selector.exclude):
                return _Selected.YES
            if not source.volume_id:
                return _Selected.NO
        if _matches_in_cinder(policy, source):
            return _Selected.YES
        return self._selects_by_status(policy, source)

    def _selects_by_status(self, policy: VolumeBackupPolicy, source: _Source) -> _Selected:
        """Only the operator can resolve every selector. The status has the result as volume IDs."""
        status = policy.status
        selected = set(status.selected_volume_ids or (each.volume_id for each in status.volumes))
        volume_id = source.volume_id or self._volume_id_of(source.pvc)
        if volume_id:
            known = {each: each for each in selected}
        elif source.pvc:
            known = self._pvcs_by_volume
        else:
            known = self._names_by_volume | {each.volume_id: each.name or "" for each in status.volumes}
        wanted = volume_id or source.pvc or source.name
        if any(known.get(each) == wanted for each in selected):
            return _Selected.YES
        is_resolved = _has_resolved_selector(policy) and len(selected) >= status.volumes_selected
        # A selected volume that has no backup yet may be the one with this name.
        return _Selected.NO if is_resolved and selected <= known.keys() else _Selected.UNKNOWN

    def _volume_id_of(self, pvc: str) -> str:
        """Return the ID of the PVC's volume; empty unless the user may read its PersistentVolume."""
        found = self._pvcs.get(pvc) if pvc and self._pvcs else None
        if name := found and value_at(found.raw, "spec.volumeName"):
            with suppress(Forbidden):
                return value_at(self._cluster.api.get(persistent_volume_path(name)), "spec.csi.volumeHandle") or ""
        return ""

    @cached_property
    def _policies_with_hooks(self) -> list[VolumeBackupPolicy] | None:
        """None if the user may not list policies."""
        try:
            policies = list(map(VolumeBackupPolicy, self._cluster.all(VOLUME_BACKUP_POLICY)))
        except Forbidden:
            return None
        return [each for each in policies if each.spec.template.spec.hooks and not each.is_deleting]

    @cached_property
    def _pvcs(self) -> dict[str, AnyKind] | None:
        """By name. None if the user may not list them, as with only cinderbank's own roles."""
        try:
            pvcs = list(map(AnyKind, self._cluster.api.list_all(pvc_path(self._cluster.namespace))))
        except Forbidden:
            return None
        return {each.metadata.name: each for each in pvcs}

    @cached_property
    def _backups_by_volume(self) -> dict[str, VolumeBackup]:
        """The VolumeBackup of each volume that was created last. Only these tell a team the ID of a PVC's volume."""
        found = {}
        with suppress(Forbidden):
            backups = map(VolumeBackup, self._cluster.all(VOLUME_BACKUP))
            for backup in sorted(backups, key=lambda each: each.metadata.creation_timestamp or EPOCH):
                if backup.status.source:
                    found[backup.status.source.id] = backup
        return found

    @cached_property
    def _pvcs_by_volume(self) -> dict[str, str]:
        """Empty for a volume that has no PVC in this namespace."""
        found = {}
        for volume_id, backup in self._backups_by_volume.items():
            namespace, _, pvc = source_pvc_of(dict(backup.raw)).partition("/")
            found[volume_id] = pvc if namespace == self._cluster.namespace else ""
        return found

    @cached_property
    def _names_by_volume(self) -> dict[str, str]:
        sources = (each.status.source for each in self._backups_by_volume.values())
        return {each.id: each.name or "" for each in sources if each}


def _has_resolved_selector(policy: VolumeBackupPolicy) -> bool:
    """Return False if the status lists no volume because the policy is new, or has stalled before its selection."""
    if policy.status.volumes_selected:
        return True
    if not policy.status.observed_generation:
        return False
    return not policy.holds("Stalled") or policy.condition("Stalled").reason == "NothingSelected"


def _has_only_labels(selector: VolumeSelector) -> bool:
    """Return True if the labels of PVCs alone decide what is selected and excluded."""
    others = {field for field, value in raw_json(selector).items() if value} - {"exclude"}
    if selector.exclude:
        others |= {field for field, value in raw_json(selector.exclude).items() if value}
    return others == {"persistentVolumeClaims"} and selector.persistent_volume_claims is not None


def _has_labels(pvc: AnyKind, pattern: VolumePattern | None) -> bool:
    if pattern is None or pattern.persistent_volume_claims is None:
        return False
    return pattern.persistent_volume_claims.match_labels.items() <= pvc.metadata.labels.items()


def _matches_in_cinder(policy: VolumeBackupPolicy, source: _Source) -> bool:
    """Return True if the selector matches what Cinder says now, even if the policy's status does not show that yet."""
    credentials = dict(raw_json(policy.spec.template.spec.cloud_credentials_ref))
    # With other credentials, its names and metadata may mean the volumes of another project.
    if source.facts is None or credentials != source.credentials:
        return False
    return bool(policies_by_volume([dict(policy.raw)], (), [source.facts]))
