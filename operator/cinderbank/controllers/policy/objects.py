"""Reads volumes and claims for a policy, and creates and deletes its VolumeBackups and drills."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import cache
from typing import Any, Generic, TypeVar

from cinderbank.api.compat import GROUP_TAG, owes_copies
from cinderbank.api.volume_backup import VOLUME_NAME_ANNOTATION, BackupSet
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.backup.server_metadata import Server
from cinderbank.bank.bank import StoredBank
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.clouds import Cloud
from cinderbank.controllers.policy.backup_presence import BackupPresence, present
from cinderbank.errors import CinderbankError, Conflict, DataCorrupt, InvalidSpec, SourceGone, Unsupported
from cinderbank.facts import BackupId, QuotaLeft, ServerFacts, VolumeFacts, VolumeId
from cinderbank.kube.client import create_object, spec_patch
from cinderbank.kube.inventory import Project
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Key, Raw, key_of
from cinderbank.kube.paths import claim_path, collection_path, object_path
from cinderbank.kube.pvc.client import KubeClaims
from cinderbank.kube.summaries import child_of
from cinderbank.policy.consistency_groups import Lines, recovery_points, relied_on
from cinderbank.policy.schedule import Run
from cinderbank.policy.volume_selection import (
    CREATED_ANNOTATION,
    MOST_CLAIMS,
    POLICY_LABEL,
    REPEAT_LABEL,
    SELECTOR_LABEL,
    TRIGGER_LABEL,
    VOLUME_LABEL,
    Attempt,
    Child,
    ChildState,
    Claimed,
    child_name,
    drill_name,
    labels_of,
    newest_good,
    run_label,
    trigger_digest,
)
from cinderbank.runs.pvc.interface import CSI_DRIVER, PersistentVolumeFacts

MAX_AGE_SECONDS = 60.0
"""How long a list of volumes or claims is reused: five hundred policies of one project then list its volumes once a
minute."""
DAMAGE_MAX_AGE_SECONDS = 300.0
"""How long a list of the damaged backups of a bank is reused for the status of policies. It is read again before a
backup is deleted."""
FORGOTTEN_SECONDS = 1500.0
"""When an unused answer is dropped. An idle policy asks every ten minutes."""
MOST_PROOFS = 200
"""Maximum number of backups that one tick looks up in the bank for its status."""
LATE = timedelta(minutes=5)
"""A backup that is created later than this after the time of its run says when."""
MOST_TAGS = 32
COPIES_MISSING = "CopiesMissing"

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")
Damaged = frozenset[tuple[str, BackupId]]
"""Site and id of backups."""
ClaimState = tuple[str, str]
"""uid and resourceVersion of a claim."""


@dataclass
class _Answer(Generic[V]):
    lock: threading.Lock = field(default_factory=threading.Lock)
    value: V | None = None
    read_at: float = float("-inf")
    wanted_at: float = 0.0


class TtlCache(Generic[K, V]):
    """A cache whose values are read again when they are older than `max_age_seconds`; thread-safe."""

    def __init__(self, max_age_seconds: float, forgotten_seconds: float, clock: Callable[[], float]) -> None:
        self._max_age_seconds = max_age_seconds
        self._forgotten_seconds = forgotten_seconds
        self._clock = clock
        self._answers: dict[K, _Answer[V]] = {}
        self._lock = threading.Lock()

    def get(self, key: K, read: Callable[[V | None], V], is_outdated: Callable[[V], bool] = lambda _: False) -> V:
        """Returns the value of `key`. If it is too old or outdated it is read with `read`, which gets the previous value.
        Errors are not cached."""
        with self._lock:
            now = self._clock()
            answer = self._answers.setdefault(key, _Answer())
            answer.wanted_at = now
            for old in [each for each, of in self._answers.items() if of.wanted_at < now - self._forgotten_seconds]:
                del self._answers[old]
        with answer.lock:
            if (
                answer.value is None
                or self._clock() - answer.read_at > self._max_age_seconds
                or is_outdated(answer.value)
            ):
                answer.value = read(answer.value)
                answer.read_at = self._clock()
            return answer.value


@dataclass(frozen=True, slots=True)
class _Claims:
    behind: Mapping[ClaimState, VolumeId | None]
    claimed: Claimed


@dataclass(frozen=True, slots=True)
class _Volumes:
    found: tuple[VolumeFacts, ...]
    looked_for: frozenset[VolumeId]


@dataclass(frozen=True, slots=True)
class _BankState:
    version: str
    damaged: Damaged
    error: CinderbankError | None = None
    retry_at: float = float("inf")


@dataclass(frozen=True, slots=True)
class Standing:
    """The backups of a policy, as far as their banks confirm them."""

    children: Sequence[Child]
    points: Mapping[VolumeId, Child]
    """The result of `recovery_points`."""
    is_proven: bool = False
    """True if the banks have confirmed all of `points`."""
    error: CinderbankError | None = None
    """Why a bank cannot be asked."""


def open_cloud(context: Context, project: Project) -> Cloud:
    return context.clouds.open(project.namespace, project.secret_name, project.cloud_name)


class PolicyObjects:
    """The objects of policies in Kubernetes, the cloud and the bank. Every method may raise CinderbankError."""

    def __init__(self, context: Context, clock: Callable[[], float] = time.monotonic) -> None:
        self._context = context
        self._api = context.api
        self._volumes: TtlCache[str, _Volumes] = TtlCache(MAX_AGE_SECONDS, 2 * MAX_AGE_SECONDS, clock)
        self._servers: TtlCache[str, Sequence[ServerFacts]] = TtlCache(MAX_AGE_SECONDS, 2 * MAX_AGE_SECONDS, clock)
        self._described: TtlCache[tuple[str, ...], Server] = TtlCache(MAX_AGE_SECONDS, MAX_AGE_SECONDS, clock)
        self._claims: TtlCache[tuple[str, str], _Claims] = TtlCache(MAX_AGE_SECONDS, FORGOTTEN_SECONDS, clock)
        self._clock = clock
        self._proofs = BackupPresence(context, clock)
        self._banks: TtlCache[tuple[str, str], _BankState] = TtlCache(DAMAGE_MAX_AGE_SECONDS, FORGOTTEN_SECONDS, clock)

    # Volumes.

    def volumes(self, project: Project, expected: frozenset[VolumeId] = frozenset()) -> Sequence[VolumeFacts]:
        """Returns all volumes of the project; may be a minute old, but not older than those that are `expected`."""
        # opened each time, so that a changed or deleted Secret takes effect at once
        cloud = open_cloud(self._context, project)

        def read(last: _Volumes | None) -> _Volumes:
            found = tuple(cloud.cinder.volumes())
            asked = expected if last is None else expected | last.looked_for
            return _Volumes(found, asked.difference(each.id for each in found))

        def lacks_one(last: _Volumes) -> bool:
            # A volume that is listed as `creating` is not selected, although it may be in use by now.
            created = (each.id for each in last.found if each.status != "creating")
            return bool(expected and expected.difference(last.looked_for, created))

        return self._volumes.get(cloud.origin, read, lacks_one).found

    def quota_left(self, project: Project) -> QuotaLeft | None:
        """Returns None if the quota cannot be read."""
        with suppress(CinderbankError):
            return open_cloud(self._context, project).cinder.quota_left()
        return None

    def servers(self, project: Project) -> Sequence[ServerFacts]:
        """Returns all servers of the project; may be a minute old."""
        cloud = open_cloud(self._context, project)
        return self._servers.get(cloud.origin, lambda _: cloud.nova.servers())

    def described(self, key: Key, project: Project, server: ServerFacts, run: Run) -> Server:
        """Returns the description of a server for the backups of this run."""
        cloud = open_cloud(self._context, project)
        # Another policy may back up the same server at the same time.
        set_id = f"{run_label(run.at)}-{trigger_digest(f'{key.namespace}/{key.name}')[:8]}"
        return self._described.get((cloud.origin, server.id, set_id), lambda _: cloud.nova.describe(server, set_id))

    def claimed(self, namespace: str, labels: Mapping[str, str], *, now: bool = False) -> Claimed:
        """Returns the volumes of the PersistentVolumeClaims with these labels; without `now` they may be a minute old.
        Only claims count that are bound and whose PersistentVolume refers back to them, as a claim may name any volume.

        A PersistentVolume is read once for each resourceVersion of its claim. That is enough: while a claim is bound,
        its PersistentVolume cannot be deleted or replaced, and its source cannot change. If it is removed by force,
        Kubernetes sets the claim to Lost, which changes the claim.
        """
        wanted = ",".join(f"{key}={value}" for key, value in sorted(labels.items()))

        def read(last: _Claims | None) -> _Claims:
            known = {} if last is None else last.behind
            behind, cut = dict[ClaimState, VolumeId | None](), False
            names: dict[VolumeId, str] = {}
            for number, claim in enumerate(self._api.list_all(claim_path(namespace), wanted)):
                if number == MOST_CLAIMS:
                    cut = True
                    break
                state = claim["metadata"]["uid"], claim["metadata"]["resourceVersion"]
                if state in known:
                    behind[state] = known[state]
                elif (found := self._bound_to(namespace, claim)) is not None:
                    if found.driver != CSI_DRIVER:
                        behind[state] = None
                    elif found.claim_uid == claim["metadata"]["uid"] and found.volume_handle:
                        behind[state] = VolumeId(found.volume_handle)
                if (volume_id := behind.get(state)) is not None:
                    names[volume_id] = f"{namespace}/{claim['metadata']['name']}"
            return _Claims(behind, Claimed(frozenset(names), cut, names))

        return self._claims.get((namespace, wanted), read, lambda _: now).claimed

    def _bound_to(self, namespace: str, claim: Mapping[str, Any]) -> PersistentVolumeFacts | None:
        """Returns the PersistentVolume of a claim; None if the claim is not bound."""
        name = (claim.get("spec") or {}).get("volumeName")
        if not name or (claim.get("status") or {}).get("phase") != "Bound":
            return None
        return KubeClaims(self._api, namespace, None).find_persistent_volume(name)

    # Backups.

    def children(self, key: Key) -> tuple[Child, ...]:
        """Returns the backups of the policy from the inventory. Backups that are damaged in the bank, as of some
        minutes ago, have the state LOST."""
        damaged_in = cache(lambda bank: self._state_of(key.namespace, bank).damaged)
        return tuple(
            replace(child, state=ChildState.LOST)
            if child.state is ChildState.GOOD and child.stored in damaged_in(child.bank)
            else child
            for child in self._context.inventory.children(key.namespace, key.name)
        )

    def _state_of(self, namespace: str, bank: str) -> _BankState:
        """If the bank cannot be read, the last list of its damaged backups is used."""
        version = self._context.inventory.bank_version(namespace, bank)

        def read(last: _BankState | None) -> _BankState:
            damaged = frozenset() if last is None else last.damaged
            try:
                with suppress(DataCorrupt, Unsupported):  # a BankCheck tells of a report that cannot be read
                    damaged = present(self._context.open_bank(namespace, bank).bank).damaged_backups()
            except CinderbankError as error:
                return _BankState(version, damaged, error, self._clock() + MAX_AGE_SECONDS)
            return _BankState(version, damaged)

        return self._banks.get(
            (namespace, bank), read, lambda of: of.version != version or self._clock() >= of.retry_at
        )

    def _opener(self, namespace: str) -> Callable[[str], StoredBank]:
        return cache(lambda name: present(self._context.open_bank(namespace, name).bank))

    def standing(self, key: Key, children: Sequence[Child], lines: Lines) -> Standing:
        """Looks up the newest backups of the volumes in their banks. One that is missing, or that the BackupBank cannot
        open as it is now, is LOST, and the one before it is looked up. In an outage the last answers hold."""
        found, bank_of = {each.name: each for each in children}, self._opener(key.namespace)
        answers: dict[str, bool | None] = {}
        errors: dict[str, CinderbankError] = {}
        room = MOST_PROOFS
        while True:
            points = recovery_points(found.values(), lines)
            counted = {each.name: each for each in (*points.values(), *newest_good(found.values()).values())}
            new = [c for c in counted.values() if c.name not in answers and lines.get(c.volume_id) == c.volume_id]
            for child in new:
                holds, is_recent = self._proofs.last(key.namespace, child)
                if (failure := self._state_of(key.namespace, child.bank).error) is not None:
                    errors[child.bank] = failure
                if room and not is_recent and child.bank not in errors:
                    room -= 1
                    try:
                        holds = self._proofs.ask(key.namespace, child, bank_of(child.bank))
                    except CinderbankError as error:
                        errors[child.bank] = error
                answers[child.name] = False if isinstance(errors.get(child.bank), InvalidSpec) else holds
            lost = [each for each in new if answers[each.name] is False]
            if not lost:
                is_proven = None not in answers.values()
                return Standing(tuple(found.values()), points, is_proven, next(iter(errors.values()), None))
            found |= {each.name: replace(each, state=ChildState.LOST) for each in lost}

    def verified_children(
        self,
        key: Key,
        volumes: frozenset[VolumeId],
        min_good: int,
        others: Sequence[Child] = (),
        lines: Lines | None = None,
    ) -> tuple[Child, ...]:
        """Returns the backups of `volumes` as the API server has them now, and those of other volumes among `others`.

        Checks in the bank that the newest `min_good` good backups of each volume exist, and all members of its newest
        groups; those that are missing, damaged or unreadable have the state LOST. With 0 the bank is not read.
        One that lacks a copy of its spec.copies is WORKING, with the reason COPIES_MISSING: the copies of an older
        backup go with it, and may be the only ones.
        """
        path = collection_path(VOLUME_BACKUP, key.namespace)
        found = {child.name: child for child in others if child.volume_id not in volumes}
        labels = f"{POLICY_LABEL}={key.name},{VOLUME_LABEL} in ({','.join(sorted(volumes))})"
        # the items of a list have no kind, which is not needed here
        listed = [
            replace(child, state=ChildState.WORKING, reason=COPIES_MISSING)
            if child.state is ChildState.GOOD and owes_copies(raw)
            else child
            for raw in self._api.list_all(path, labels)
            if (child := child_of(raw)) is not None
        ]
        found |= {child.name: child for child in listed}
        if not min_good:
            return tuple(found.values())
        bank_of = self._opener(key.namespace)
        damaged_in = cache(lambda name: bank_of(name).damaged_backups())

        def is_sound(child: Child) -> bool:
            return child.stored is not None and child.stored not in damaged_in(child.bank)

        @cache
        def is_held(child: Child) -> bool:
            # Each batch of a large run relies on the whole run: for other volumes a recent answer is enough.
            is_known = child.volume_id not in volumes and all(self._proofs.last(key.namespace, child))
            return is_sound(child) and (is_known or self._proofs.ask(key.namespace, child, bank_of(child.bank)))

        proven: dict[VolumeId, set[datetime]] = {each: set() for each in volumes}
        good = (child for child in listed if child.state is ChildState.GOOD)
        for child in sorted(good, key=lambda child: (child.point_at, child.name), reverse=True):
            runs = proven[child.volume_id]
            if is_held(child) if len(runs) < min_good else is_sound(child):
                runs.add(child.first_run_at)
            else:
                found[child.name] = replace(child, state=ChildState.LOST)
        while lost := [each for each in relied_on(found.values(), lines or {}, volumes) if not is_held(each)]:
            found |= {each.name: replace(each, state=ChildState.LOST) for each in lost}
        return tuple(found.values())

    def is_unchanged(self, raw: Raw) -> bool:
        """True if the policy still exists, is not being deleted, and has the same spec as in `raw`."""
        key = key_of(raw)
        there = self._api.get(object_path(VOLUME_BACKUP_POLICY, key.namespace, key.name))
        now, then = {} if there is None else there["metadata"], raw["metadata"]
        return "deletionTimestamp" not in now and all(now.get(each) == then.get(each) for each in ("uid", "generation"))

    def create_child(
        self,
        key: Key,
        spec: VolumeBackupPolicySpec,
        volume_id: VolumeId,
        run: Run,
        server: Server | None = None,
        in_set: BackupSet | None = None,
        attempt: Attempt | None = None,
        volume_name: str = "",
        annotations: Mapping[str, str] | None = None,
    ) -> None:
        """Creates the VolumeBackup of one volume for a run. Idempotent. Raises InvalidSpec if another object has its
        name (ChildNameTaken) or the API server rejects the template.

        It has no owner reference, so it stays when the policy is deleted, also by a GitOps tool. It gets the labels of
        the template, but no label or annotation of the policy itself."""
        name = child_name(key.name, volume_id, run.at)
        others = {**spec.template.to_labels(), SELECTOR_LABEL: spec.volumes.digest()}
        if run.trigger:
            others = {**others, TRIGGER_LABEL: trigger_digest(run.trigger)}
        if attempt is not None:
            others = {**others, REPEAT_LABEL: attempt.to_label()}
        labels = labels_of(key.name, volume_id, run.at)
        body = {"source": {"volumeID": volume_id}, **spec.template.spec.dump()}
        if server is not None:
            body["server"] = server.dump()
        if in_set is not None:
            body["set"] = in_set.dump()
        if spec.group is not None and len(body["tags"]) < MOST_TAGS:
            body["tags"][GROUP_TAG] = spec.group.group_id
        now = self._context.clock.now()
        notes = {CREATED_ANNOTATION: run_label(now)} if now - run.at > LATE else {}
        if volume_name:
            notes[VOLUME_NAME_ANNOTATION] = volume_name
        self.create(VOLUME_BACKUP, key, name, others, labels, body, {**notes, **(annotations or {})})

    def cancel_child(self, key: Key, child: Child) -> None:
        """Cancels exactly this VolumeBackup. Idempotent."""
        patch = {"metadata": {"uid": child.uid}, "spec": {"cancel": True}}
        with suppress(Conflict, SourceGone):
            self._api.merge_patch(object_path(VOLUME_BACKUP, key.namespace, child.name), patch)

    def labelled(self, kind: str, key: Key) -> Iterator[Raw]:
        """Yields the objects with the label of this policy. Only their names prove that it has created them."""
        return self._api.list_all(collection_path(kind, key.namespace), f"{POLICY_LABEL}={key.name}")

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
        """Creates an object with `labels`, which prove that it is a child, and `others`. Returns it, or the existing one
        that this policy has created before. Raises InvalidSpec (ChildNameTaken) if another object has its name."""
        noted = {"annotations": dict(annotations)} if annotations else {}
        try:
            return create_object(self._api, kind, key.namespace, name, spec, labels={**others, **labels}, **noted)
        except Conflict:
            there = self._api.get(object_path(kind, key.namespace, name))
        if there is None or labels.items() <= (there["metadata"].get("labels") or {}).items():
            return there
        raise InvalidSpec(
            f"{kind} {key.namespace}/{name} exists already and does not belong to this policy; rename or delete it",
            reason="ChildNameTaken",
        )

    def delete_child(self, key: Key, child: Child) -> bool:
        """Deletes a VolumeBackup together with its data in the bank, also if an owner that is gone has made that. Returns
        False, and deletes nothing, if it has changed since retention decided about it."""
        path = object_path(VOLUME_BACKUP, key.namespace, child.name)
        raw = self._api.get(path)
        if raw is None or child.hold or child_of(raw) != child:
            return False
        if raw["metadata"]["labels"][POLICY_LABEL] != key.name:
            return False  # by its labels it now belongs to another policy
        try:
            if child.state is ChildState.GOOD:
                raw = self._api.merge_patch(path, spec_patch(raw, deletionPolicy="Delete"))
            metadata = raw["metadata"]
            self._api.delete(path, metadata["uid"], metadata["resourceVersion"])
        except (Conflict, SourceGone):
            return False  # it was changed in the meantime: retention decides again
        return True

    # Drills.

    def create_drill(self, key: Key, spec: VolumeBackupPolicySpec, child: Child) -> None:
        """Creates the drill of a backup. Idempotent. Raises InvalidSpec if another object has its name
        (ChildNameTaken), or if the CRD does not know drills (CRDOutdated; the created object is deleted). Like backups,
        drills have no owner reference."""
        assert spec.drill is not None
        placed = {"volumeType": spec.drill.volume_type, "availabilityZone": spec.drill.availability_zone}
        target = {name: value for name, value in placed.items() if value is not None}
        name = drill_name(child.name)
        labels = labels_of(key.name, child.volume_id, child.run_at)
        body = {
            "source": {"backupRef": {"name": child.name}},
            "cloudCredentialsRef": spec.template.spec.cloud_credentials_ref.dump(),
            "drill": True,
            **({"target": target} if target else {}),
        }
        there = self.create(VOLUME_RESTORE, key, name, spec.template.to_labels(), labels, body)
        if there is None or (there.get("spec") or {}).get("drill") is True:
            return
        # An old CustomResourceDefinition drops the unknown field spec.drill, which leaves an ordinary restore.
        if "deletionTimestamp" not in there["metadata"]:
            self.delete_drill(key.namespace, name, there["metadata"]["uid"])
        raise InvalidSpec(
            "the CustomResourceDefinition volumerestores.cinderbank.io of this cluster does not know"
            f" spec.drill, so VolumeRestore {key.namespace}/{name} would have been a restore that keeps its volume;"
            " it was deleted. Install the CustomResourceDefinitions of this release",
            reason="CRDOutdated",
        )

    def delete_drill(self, namespace: str, name: str, uid: str) -> None:
        self.delete(VOLUME_RESTORE, namespace, name, uid)

    def delete(self, kind: str, namespace: str, name: str, uid: str) -> None:
        """Deletes exactly this object. Idempotent."""
        with suppress(Conflict, SourceGone):
            self._api.delete(object_path(kind, namespace, name), uid)
