"""Reads volumes and PVCs for a policy, and creates and deletes its VolumeBackups and drills."""

import time
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cache
from typing import Any

from cinderbank.api.volume_backup import VOLUME_NAME_ANNOTATION, BackupSet
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.bank.bank import StoredBank
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.clouds import CloudClients
from cinderbank.controllers.context.cluster_access import NamespaceCloud, unrestricted
from cinderbank.controllers.policy.backup_presence import LOST, PRESENT, BackupPresence, Presence, require_live
from cinderbank.errors import CinderbankError, Conflict, DataCorrupt, InvalidSpec, SourceGone, Unsupported
from cinderbank.facts import BackupId, FreeQuota, ServerFacts, ServerList, VolumeFacts, VolumeId
from cinderbank.kube.client import create_object, spec_patch
from cinderbank.kube.drill_records import PVC_ANNOTATION
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Key, Raw, key_of
from cinderbank.kube.paths import kind_path, object_path, pvc_path
from cinderbank.kube.pvc.client import KubePvcs
from cinderbank.kube.summaries import child_of
from cinderbank.lineage import GROUP_TAG, root_disk_id
from cinderbank.policy.clock_jumps import with_plausible_times
from cinderbank.policy.consistency_groups import Lineages, recovery_points
from cinderbank.policy.histories import newest_in_groups
from cinderbank.policy.schedule import Run
from cinderbank.policy.volume_selection import (
    CREATED_ANNOTATION,
    MAX_SELECTED_PVCS,
    POLICY_LABEL,
    REPEAT_LABEL,
    RUN_LABEL,
    SELECTOR_LABEL,
    TRIGGER_LABEL,
    VOLUME_LABEL,
    PolicyBackup,
    PolicyBackupState,
    PvcVolumes,
    RetryAttempt,
    child_labels,
    child_name,
    drill_name,
    newest_good_backups,
    run_label,
    trigger_digest,
)
from cinderbank.runs.intents import UNFINISHED, is_standby
from cinderbank.runs.pvc.creator import creator_tags, is_owned_by_pod
from cinderbank.runs.pvc.interface import CSI_DRIVER, PersistentVolumeFacts
from cinderbank.runs.pvc.temporary import is_files_pvc
from cinderbank.runs.transport.traits import traits_of
from cinderbank.system.cache import TtlCache

MAX_AGE_SECONDS = 60.0
"""How long a list of volumes or PVCs is reused, so that 500 policies of a project list its volumes once a minute."""
DAMAGE_MAX_AGE_SECONDS = 300.0
"""How long the status of policies reuses the list of a bank's damaged backups. A deletion always reads it again."""
EVICT_SECONDS = 1500.0
"""How long an unused cache entry is kept. An idle policy uses its entries every ten minutes."""
MAX_BANK_LOOKUPS = 200
"""Maximum number of backups that one reconciliation looks up in the bank for the status."""
LATE_CREATION_DELAY = timedelta(minutes=5)
"""A VolumeBackup that is created later than this after the time of its run gets `CREATED_ANNOTATION`."""
_MAX_SELECTOR_VALUES = 50
"""Keeps the URL of a list short."""
MAX_SPEC_TAGS = 32

DamagedBackups = frozenset[tuple[str, BackupId]]
"""Site and id of backups."""
PvcVersion = tuple[str, str]
"""uid and resourceVersion of a PVC."""


@dataclass(frozen=True, slots=True)
class _CachedPvcs:
    volume_ids: Mapping[PvcVersion, VolumeId | None]
    selection: PvcVolumes


@dataclass(frozen=True, slots=True)
class _CachedVolumes:
    found: tuple[VolumeFacts, ...]
    missing: frozenset[VolumeId]


def _is_in_the_making(volume: VolumeFacts) -> bool:
    """No policy selects a volume that is listed like this, although a PVC or a server may have it by now."""
    return volume.status == "creating" or UNFINISHED in volume.metadata or is_standby(volume)


@dataclass(frozen=True, slots=True)
class _CachedServers:
    found: ServerList
    missing: frozenset[str]


@dataclass(frozen=True, slots=True)
class _BankState:
    version: str
    damaged: DamagedBackups
    error: CinderbankError | None = None
    retry_at: float = float("inf")


@dataclass(frozen=True, slots=True)
class VerifiedBackups:
    """The backups of a policy, as far as their banks confirm them."""

    children: Sequence[PolicyBackup]
    points: Mapping[VolumeId, PolicyBackup]
    """The newest recovery point of each volume, as `recovery_points` returns it."""
    is_proven: bool = False
    """True if the banks have confirmed all of `points`."""
    error: CinderbankError | None = None
    """Why a bank cannot be read."""


def open_cloud(context: Context, project: ProjectKey) -> CloudClients:
    return context.open_cloud(project)


class PolicyObjects:
    """The objects of policies in Kubernetes, the cloud and the bank. Every method may raise CinderbankError."""

    def __init__(self, context: Context, clock: Callable[[], float] = time.monotonic) -> None:
        self._context = context
        self._api = context.api
        self._volumes: TtlCache[str, _CachedVolumes] = TtlCache(MAX_AGE_SECONDS, 2 * MAX_AGE_SECONDS, clock)
        self._servers: TtlCache[str, _CachedServers] = TtlCache(MAX_AGE_SECONDS, 2 * MAX_AGE_SECONDS, clock)
        self._specs: TtlCache[tuple[str, ...], ServerDescription] = TtlCache(MAX_AGE_SECONDS, MAX_AGE_SECONDS, clock)
        self._pvcs: TtlCache[tuple[str, str], _CachedPvcs] = TtlCache(MAX_AGE_SECONDS, EVICT_SECONDS, clock)
        self._root_disks: TtlCache[tuple[str, str], bool] = TtlCache(EVICT_SECONDS, EVICT_SECONDS, clock)
        self._clock = clock
        self._presence = BackupPresence(context, clock)
        self._banks: TtlCache[tuple[str, str], _BankState] = TtlCache(DAMAGE_MAX_AGE_SECONDS, EVICT_SECONDS, clock)

    def volumes(self, project: ProjectKey, expected: frozenset[VolumeId] = frozenset()) -> Sequence[VolumeFacts]:
        """Return the project's volumes. The list is cached for a minute, unless it lacks a newly `expected` volume."""
        # opened each time, so that a changed or deleted Secret takes effect at once
        cloud = open_cloud(self._context, project)

        def read(last: _CachedVolumes | None) -> _CachedVolumes:
            found = tuple(unrestricted(cloud).cinder.volumes())
            wanted = expected if last is None else expected | last.missing
            return _CachedVolumes(found, wanted.difference(each.id for each in found))

        def lacks_expected(last: _CachedVolumes) -> bool:
            finished = (each.id for each in last.found if not _is_in_the_making(each))
            return bool(expected and expected.difference(last.missing, finished))

        volumes = self._volumes.get(unrestricted(cloud).origin, read, lacks_expected).found
        if not isinstance(cloud, NamespaceCloud):
            return volumes
        bound = cloud.volumes.pvcs.bound_volumes()  # a team can back up no others
        return [each for each in volumes if each.id in bound]

    def expire_lists(self, project: ProjectKey, max_age_seconds: float) -> None:
        """Drop the project's lists of volumes and servers if they are older than this."""
        origin = unrestricted(open_cloud(self._context, project)).origin
        self._volumes.expire(origin, max_age_seconds)
        self._servers.expire(origin, max_age_seconds)

    def quota_left(self, project: ProjectKey) -> FreeQuota | None:
        """Return the free Cinder quota of the project; None if it cannot be read."""
        with suppress(CinderbankError):
            return open_cloud(self._context, project).cinder.quota_left()
        return None

    def servers(self, project: ProjectKey) -> Sequence[ServerFacts]:
        """Return the servers of the project that Nova describes; may be a minute old."""
        return self.list_servers(project).servers

    def list_servers(self, project: ProjectKey, expected_ids: frozenset[str] = frozenset()) -> ServerList:
        """Return `Nova.list_servers`; may be a minute old. The policies of a project share one list."""
        cloud = open_cloud(self._context, project)

        def read(last: _CachedServers | None) -> _CachedServers:
            wanted = expected_ids if last is None else expected_ids | last.missing
            found = cloud.nova.list_servers(wanted)
            return _CachedServers(found, wanted.difference(each.id for each in found.servers))

        def lacks_expected(last: _CachedServers) -> bool:
            return bool(expected_ids.difference(last.missing, (each.id for each in last.found.servers)))

        return self._servers.get(cloud.origin, read, lacks_expected).found

    def has_root_disk(self, project: ProjectKey, server: ServerFacts) -> bool:
        cloud = open_cloud(self._context, project)
        try:
            return self._root_disks.get((cloud.origin, server.id), lambda _: cloud.nova.has_root_disk(server))
        except CinderbankError:
            return True  # its backup asks again, so that one server does not block the policy

    def described(self, key: Key, project: ProjectKey, server: ServerFacts, run: Run) -> ServerDescription:
        """Return the description of a server for the backups of this run."""
        cloud = open_cloud(self._context, project)
        # Another policy may back up the same server at the same time.
        set_id = f"{run_label(run.at)}-{trigger_digest(f'{key.namespace}/{key.name}')[:8]}"
        found = self._specs.get((cloud.origin, server.id, set_id), lambda _: cloud.nova.describe(server, set_id))
        return found.with_root_disk() if root_disk_id(server.id) in server.volume_ids else found

    def claimed(self, namespace: str, labels: Mapping[str, str], *, now: bool = False) -> PvcVolumes:
        """Return the volumes of the PVCs with these labels; without `now` they may be a minute old.

        A PVC may name any volume, so it counts only if it is bound and its PV refers back to it. A PV is read once per
        resourceVersion of its PVC: a bound PV cannot be deleted, be replaced or change its source, and its forced
        removal sets the PVC to Lost.
        """
        selector = ",".join(f"{key}={value}" for key, value in sorted(labels.items()))

        def read(last: _CachedPvcs | None) -> _CachedPvcs:
            cached = {} if last is None else last.volume_ids
            volume_ids, is_truncated = dict[PvcVersion, VolumeId | None](), False
            names: dict[VolumeId, str] = {}
            ephemeral: set[VolumeId] = set()
            for number, pvc in enumerate(self._api.list_all(pvc_path(namespace), selector)):
                if number == MAX_SELECTED_PVCS:
                    is_truncated = True
                    break
                if is_files_pvc(pvc):
                    continue
                version = pvc["metadata"]["uid"], pvc["metadata"]["resourceVersion"]
                if version in cached:
                    volume_ids[version] = cached[version]
                elif (found := self._find_bound_pv(namespace, pvc)) is not None:
                    if found.driver != CSI_DRIVER:
                        volume_ids[version] = None
                    elif found.pvc_uid == pvc["metadata"]["uid"] and found.volume_handle:
                        volume_ids[version] = VolumeId(found.volume_handle)
                if (volume_id := volume_ids.get(version)) is not None:
                    names[volume_id] = f"{namespace}/{pvc['metadata']['name']}"
                    if is_owned_by_pod(creator_tags(pvc["metadata"])):
                        ephemeral.add(volume_id)
            return _CachedPvcs(volume_ids, PvcVolumes(frozenset(names), is_truncated, names, frozenset(ephemeral)))

        return self._pvcs.get((namespace, selector), read, lambda _: now).selection

    def _find_bound_pv(self, namespace: str, pvc: Mapping[str, Any]) -> PersistentVolumeFacts | None:
        name = (pvc.get("spec") or {}).get("volumeName")
        if not name or (pvc.get("status") or {}).get("phase") != "Bound":
            return None
        return KubePvcs(self._api, namespace, None).find_persistent_volume(name)

    def children(self, key: Key) -> tuple[PolicyBackup, ...]:
        """Return the policy's backups from the inventory. Those in a bank's cached damage list have the state LOST."""
        damaged_in = cache(lambda bank: self._bank_state(key.namespace, bank).damaged)
        recorded = self._context.inventory.children(key.namespace, key.name)
        return tuple(
            replace(child, state=PolicyBackupState.LOST)
            if child.state is PolicyBackupState.GOOD and child.stored in damaged_in(child.bank)
            else child
            for child in with_plausible_times(recorded, self._context.clock.now())
            if self._counts_for(key, child)
        )

    def with_current_states(
        self, key: Key, children: Sequence[PolicyBackup], volumes: Sequence[VolumeId]
    ) -> list[PolicyBackup]:
        """Return `children`, with the running backups of `volumes` as the API server has them now, if it still does."""
        wanted = set(volumes)
        running = [each for each in children if each.state is PolicyBackupState.WORKING and each.volume_id in wanted]
        by_name = {each.name: each for each in children}
        for each in running:
            del by_name[each.name]
        for first in range(0, len(running), _MAX_SELECTOR_VALUES):
            batch = running[first : first + _MAX_SELECTOR_VALUES]
            ids = ",".join(sorted({each.volume_id for each in batch}))
            runs = ",".join(sorted({run_label(each.run_at) for each in batch}))
            labels = f"{POLICY_LABEL}={key.name},{VOLUME_LABEL} in ({ids}),{RUN_LABEL} in ({runs})"
            for raw in self._api.list_all(kind_path(VOLUME_BACKUP, key.namespace), labels):
                child = child_of(raw)
                if child is not None and self._counts_for(key, child):
                    by_name[child.name] = child
        return list(by_name.values())

    def _counts_for(self, key: Key, child: PolicyBackup) -> bool:
        """Return True if a backup with the policy's name and labels counts for its runs, its RPO and its retention."""
        if self._context.inventory.is_default_policy(key):
            # A team's own cloud can have any data under the volume's ID, and its own bank can pretend to hold it.
            return child.cluster_bank == child.bank == key.name
        return True

    def _bank_state(self, namespace: str, bank: str) -> _BankState:
        """Return a bank's damaged backups from a cache; if the bank is unreadable, the last list and the error."""
        version = self._context.inventory.bank_version(namespace, bank)

        def read(last: _BankState | None) -> _BankState:
            damaged = frozenset() if last is None else last.damaged
            try:
                with suppress(DataCorrupt, Unsupported):  # a BankCheck reports an unreadable damage report
                    damaged = require_live(self._context.open_bank(namespace, bank).bank).damaged_backups()
            except CinderbankError as error:
                return _BankState(version, damaged, error, self._clock() + MAX_AGE_SECONDS)
            return _BankState(version, damaged)

        return self._banks.get(
            (namespace, bank), read, lambda it: it.version != version or self._clock() >= it.retry_at
        )

    def _bank_opener(self, namespace: str) -> Callable[[str], StoredBank]:
        return cache(lambda name: require_live(self._context.open_bank(namespace, name).bank))

    def verified_backups(self, key: Key, children: Sequence[PolicyBackup], lineages: Lineages) -> VerifiedBackups:
        """Look up the newest backups of the volumes in their banks. Mark one that is LOST or UNREADABLE, and look up
        the one before it. In an outage the cached results apply. `lineages` are the lineages."""
        by_name, bank_of = {each.name: each for each in children}, self._bank_opener(key.namespace)
        presence: dict[str, Presence | None] = {}
        errors: dict[str, CinderbankError] = {}
        lookups_left = MAX_BANK_LOOKUPS
        while True:
            points = recovery_points(by_name.values(), lineages)
            counted = {each.name: each for each in (*points.values(), *newest_good_backups(by_name.values()).values())}
            new = [c for c in counted.values() if c.name not in presence and lineages.get(c.volume_id) == c.volume_id]
            unusable: dict[str, PolicyBackup] = {}
            for child in new:
                found, is_recent = self._presence.last(key.namespace, child)
                if (failure := self._bank_state(key.namespace, child.bank).error) is not None:
                    errors[child.bank] = failure
                if lookups_left and not is_recent and child.bank not in errors:
                    lookups_left -= 1
                    try:
                        found = self._presence.ask(key.namespace, child, bank_of(child.bank))
                    except CinderbankError as error:
                        errors[child.bank] = error
                if isinstance(refusal := errors.get(child.bank), InvalidSpec):
                    # Unlike an outage, this lasts until somebody acts. It says nothing about the backup itself.
                    found = Presence(PolicyBackupState.UNREADABLE, refusal.reason)
                presence[child.name] = found
                if found is not None and found != PRESENT:
                    unusable[child.name] = found.applied_to(child)
            if not unusable:
                break
            by_name |= unusable
        if not errors:
            # So the ClusterBackupBank stops counting them too. It knows by itself of a bank that cannot be read.
            bad = (
                each
                for each in by_name.values()
                if each.state in (PolicyBackupState.LOST, PolicyBackupState.UNREADABLE)
            )
            self._context.inventory.set_unusable(key, {each.stored for each in bad if each.stored})
        is_proven = None not in presence.values()
        return VerifiedBackups(tuple(by_name.values()), points, is_proven, next(iter(errors.values()), None))

    def verified_children(
        self,
        key: Key,
        volumes: frozenset[VolumeId],
        min_good: int,
        others: Sequence[PolicyBackup] = (),
        lineages: Lineages | None = None,
    ) -> tuple[PolicyBackup, ...]:
        """Return the backups of `volumes` as the API server has them now, and those of other volumes among `others`.

        Checks in the bank that the newest `min_good` good backups of each volume exist, and all members of its newest
        groups; the others have the state LOST or UNREADABLE. With 0 the bank is not read.
        """
        path = kind_path(VOLUME_BACKUP, key.namespace)
        found = {child.name: child for child in others if child.volume_id not in volumes}
        labels = f"{POLICY_LABEL}={key.name},{VOLUME_LABEL} in ({','.join(sorted(volumes))})"
        # the items of a list have no kind, which is not needed here
        listed = [
            child
            for raw in self._api.list_all(path, labels)
            if (child := child_of(raw)) is not None and self._counts_for(key, child)
        ]
        listed = list(with_plausible_times(listed, self._context.clock.now()))
        found |= {child.name: child for child in listed}
        if not min_good:
            return tuple(found.values())
        bank_of = self._bank_opener(key.namespace)
        damaged_in = cache(lambda name: bank_of(name).damaged_backups())

        def by_reports(child: PolicyBackup) -> Presence:
            return LOST if child.stored is None or child.stored in damaged_in(child.bank) else PRESENT

        @cache
        def by_lookup(child: PolicyBackup) -> Presence:
            if by_reports(child) == LOST:
                return LOST
            # Each batch of a large run relies on the whole run: for other volumes a recent result is enough.
            if child.volume_id not in volumes and self._presence.last(key.namespace, child) == (PRESENT, True):
                return PRESENT
            return self._presence.ask(key.namespace, child, bank_of(child.bank))

        # Retention counts the scheduled backups among themselves, so the newest of them must exist too.
        verified_runs: dict[tuple[VolumeId, bool], set[datetime]] = defaultdict(set)
        good = (child for child in listed if child.state is PolicyBackupState.GOOD)
        for child in sorted(good, key=lambda child: (child.point_at, child.name), reverse=True):
            runs = verified_runs[child.volume_id, child.is_unscheduled]
            presence = by_lookup(child) if len(runs) < min_good else by_reports(child)
            if presence == PRESENT:
                runs.add(child.first_run_at)
            else:
                found[child.name] = presence.applied_to(child)
        while True:
            relied_on = newest_in_groups(found.values(), lineages or {}, volumes)
            unusable = {it.name: by_lookup(it).applied_to(it) for it in relied_on if by_lookup(it) != PRESENT}
            if not unusable:
                return tuple(found.values())
            found |= unusable

    def is_unchanged(self, raw: Raw) -> bool:
        """Return True if the policy still exists, is not being deleted, and has the same spec as in `raw`."""
        key = key_of(raw)
        existing = self._api.get(object_path(VOLUME_BACKUP_POLICY, key.namespace, key.name))
        new, old = {} if existing is None else existing["metadata"], raw["metadata"]
        return "deletionTimestamp" not in new and all(new.get(each) == old.get(each) for each in ("uid", "generation"))

    def create_child(
        self,
        key: Key,
        spec: VolumeBackupPolicySpec,
        volume_id: VolumeId,
        run: Run,
        server: ServerDescription | None = None,
        in_set: BackupSet | None = None,
        attempt: RetryAttempt | None = None,
        volume_name: str = "",
        annotations: Mapping[str, str] | None = None,
    ) -> None:
        """Create the VolumeBackup of one volume for a run. Idempotent. Raises InvalidSpec if another object has its
        name (ChildNameTaken) or the API server rejects the template. It gets no owner reference and none of the
        policy's own labels or annotations, so it stays when the policy is deleted, also by a GitOps tool."""
        name = child_name(key.name, volume_id, run.at)
        extra_labels = {**spec.template.to_labels(), SELECTOR_LABEL: spec.volumes.digest()}
        if run.trigger:
            extra_labels = {**extra_labels, TRIGGER_LABEL: trigger_digest(run.trigger)}
        if attempt is not None:
            extra_labels = {**extra_labels, REPEAT_LABEL: attempt.to_label()}
        labels = child_labels(key.name, volume_id, run.at)
        body = {"source": {"volumeID": volume_id}, **spec.template.spec.dump()}
        if server is not None:
            body["server"] = server.dump()
            if volume_id == root_disk_id(server.id):
                body["source"] = {"rootDiskOf": server.id}
                if traits_of(body["transport"]).opens_storage:
                    body["transport"] = "Auto"
        if in_set is not None:
            body["set"] = in_set.dump()
        if spec.group is not None and len(body["tags"]) < MAX_SPEC_TAGS:
            body["tags"][GROUP_TAG] = spec.group.group_id
        now = self._context.clock.now()
        generated = {CREATED_ANNOTATION: run_label(now)} if now - run.at > LATE_CREATION_DELAY else {}
        if volume_name:
            generated[VOLUME_NAME_ANNOTATION] = volume_name
        self.create(VOLUME_BACKUP, key, name, extra_labels, labels, body, {**generated, **(annotations or {})})

    def cancel_child(self, key: Key, child: PolicyBackup) -> None:
        patch = {"metadata": {"uid": child.uid}, "spec": {"cancel": True}}
        with suppress(Conflict, SourceGone):
            self._api.merge_patch(object_path(VOLUME_BACKUP, key.namespace, child.name), patch)

    def create(
        self,
        kind: str,
        key: Key,
        name: str,
        others: Mapping[str, str],
        labels: Mapping[str, str],
        spec: Mapping[str, Any],
        annotations: Mapping[str, str] | None = None,
    ) -> Raw | None:
        """Create an object with the policy's identifying `labels` and the extra labels `others`. Return it, or the one
        that the policy has created before. Raises InvalidSpec (ChildNameTaken) if another object has its name."""
        extra = {"annotations": dict(annotations)} if annotations else {}
        created: Raw | None
        try:
            created = create_object(self._api, kind, key.namespace, name, spec, labels={**others, **labels}, **extra)
        except Conflict:
            created = self._find_own(kind, key, name, labels)
        if created is not None:
            self._context.inventory.add_created(created)
        return created

    def _find_own(self, kind: str, key: Key, name: str, labels: Mapping[str, str]) -> Raw | None:
        existing = self._api.get(object_path(kind, key.namespace, name))
        if existing is None:
            return None
        has_labels = labels.items() <= (existing["metadata"].get("labels") or {}).items()
        if has_labels and not (kind == VOLUME_BACKUP and self._is_imitation(key, existing)):
            return existing
        raise InvalidSpec(
            f"{kind} {key.namespace}/{name} exists already and does not belong to this policy; rename or delete it",
            reason="ChildNameTaken",
        )

    def _is_imitation(self, key: Key, backup: Raw) -> bool:
        child = child_of(backup)
        return child is None or not self._counts_for(key, child)

    def delete_child(self, key: Key, child: PolicyBackup) -> bool:
        """Delete a VolumeBackup and its data in the bank, even if an earlier owner created the backup. Return False,
        and delete nothing, if the object has changed since retention selected it."""
        path = object_path(VOLUME_BACKUP, key.namespace, child.name)
        raw = self._api.get(path)
        if raw is None or child.hold or child_of(raw) != child.as_recorded:
            return False
        if raw["metadata"]["labels"][POLICY_LABEL] != key.name:
            return False  # by its labels it now belongs to another policy
        try:
            if child.state is PolicyBackupState.GOOD:
                raw = self._api.merge_patch(path, spec_patch(raw, deletionPolicy="Delete"))
            metadata = raw["metadata"]
            self._api.delete(path, metadata["uid"], metadata["resourceVersion"])
        except Conflict, SourceGone:
            return False  # it was changed in the meantime: retention decides again
        return True

    def create_drill(self, key: Key, spec: VolumeBackupPolicySpec, child: PolicyBackup) -> None:
        """Create the drill of a backup, without an owner reference. Idempotent. Raises InvalidSpec if another object
        has its name (ChildNameTaken), or if the CRD lacks spec.drill (CRDOutdated; the new object is deleted)."""
        assert spec.drill is not None
        placement = {"volumeType": spec.drill.volume_type, "availabilityZone": spec.drill.availability_zone}
        target = {name: value for name, value in placement.items() if value is not None}
        name = drill_name(child.name)
        labels = child_labels(key.name, child.volume_id, child.run_at)
        body = {
            "source": {"backupRef": {"name": child.name}},
            "cloudCredentialsRef": spec.template.spec.cloud_credentials_ref.dump(),
            "drill": True,
            **({"target": target} if target else {}),
        }
        _, _, pvc = (child.identity.pvc if child.identity else "").partition("/")
        annotations = {PVC_ANNOTATION: pvc} if pvc else {}
        existing = self.create(VOLUME_RESTORE, key, name, spec.template.to_labels(), labels, body, annotations)
        if existing is None or (existing.get("spec") or {}).get("drill") is True:
            return
        # An old CustomResourceDefinition drops the unknown field spec.drill, which leaves an ordinary restore.
        if "deletionTimestamp" not in existing["metadata"]:
            self.delete_drill(key.namespace, name, existing["metadata"]["uid"])
        raise InvalidSpec(
            "the CustomResourceDefinition volumerestores.cinderbank.io of this cluster does not know"
            f" spec.drill, so VolumeRestore {key.namespace}/{name} would have been a restore that keeps its volume;"
            " it was deleted. Install the CustomResourceDefinitions of this release",
            reason="CRDOutdated",
        )

    def delete_drill(self, namespace: str, name: str, uid: str) -> None:
        with suppress(Conflict, SourceGone):
            self._api.delete(object_path(VOLUME_RESTORE, namespace, name), uid)
