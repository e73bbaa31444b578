"""Reads volumes and claims for a policy, and creates and deletes its VolumeBackups and drills."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Hashable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, Generic, TypeVar

from cinderbank.backup.api import BackupSet
from cinderbank.backup.server import Server
from cinderbank.bank.bank import StoredBank
from cinderbank.errors import CinderbankError, Conflict, InvalidSpec, SourceGone
from cinderbank.facts import NOT_ENCRYPTED, BackupId, ServerFacts, VolumeFacts, VolumeId
from cinderbank.kube.claims import persistent_volume_facts
from cinderbank.kube.context import Context
from cinderbank.kube.inventory import (
    VOLUME_BACKUP,
    VOLUME_BACKUP_POLICY,
    VOLUME_RESTORE,
    Key,
    Project,
    Raw,
    child_of,
    key_of,
)
from cinderbank.kube.kinds import claim_path, collection_path, object_path, persistent_volume_path
from cinderbank.policy.api import VolumeBackupPolicySpec
from cinderbank.policy.schedule import Run
from cinderbank.policy.selection import (
    MOST_CLAIMS,
    POLICY_LABEL,
    TRIGGER_LABEL,
    VOLUME_LABEL,
    Child,
    ChildState,
    Claimed,
    child_name,
    drill_name,
    labels_of,
    run_label,
    trigger_digest,
)
from cinderbank.runs.claim import CSI_DRIVER
from cinderbank.runs.model import API_VERSION, FINALIZER

MAX_AGE_SECONDS = 60.0
"""How long a list of volumes or claims is reused: five hundred policies of one project then list its volumes once a
minute."""
DAMAGE_MAX_AGE_SECONDS = 300.0
"""How long a list of the damaged backups of a bank is reused for the status of policies. It is read again before a
backup is deleted."""
FORGOTTEN_SECONDS = 1500.0
"""When an unused answer is dropped. An idle policy asks every ten minutes."""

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


class Answers(Generic[K, V]):
    """A cache whose values are read again when they are older than `max_age_seconds`; thread-safe."""

    def __init__(self, max_age_seconds: float, forgotten_seconds: float, clock: Callable[[], float]) -> None:
        self._max_age_seconds = max_age_seconds
        self._forgotten_seconds = forgotten_seconds
        self._clock = clock
        self._answers: dict[K, _Answer[V]] = {}
        self._lock = threading.Lock()

    def get(self, key: K, read: Callable[[V | None], V]) -> V:
        """Returns the value of `key`. If it is too old it is read with `read`, which gets the previous value. Errors
        are not cached."""
        with self._lock:
            now = self._clock()
            answer = self._answers.setdefault(key, _Answer())
            answer.wanted_at = now
            for old in [each for each, of in self._answers.items() if of.wanted_at < now - self._forgotten_seconds]:
                del self._answers[old]
        with answer.lock:
            if answer.value is None or self._clock() - answer.read_at > self._max_age_seconds:
                answer.value = read(answer.value)
                answer.read_at = self._clock()
            return answer.value


@dataclass(frozen=True, slots=True)
class _Claims:
    behind: Mapping[ClaimState, VolumeId | None]
    claimed: Claimed


class PolicyObjects:
    """The objects of policies in Kubernetes, the cloud and the bank. Every method may raise CinderbankError."""

    def __init__(self, context: Context, clock: Callable[[], float] = time.monotonic) -> None:
        self._context = context
        self._api = context.api
        self._volumes: Answers[str, tuple[VolumeFacts, ...]] = Answers(MAX_AGE_SECONDS, 2 * MAX_AGE_SECONDS, clock)
        self._servers: Answers[str, Sequence[ServerFacts]] = Answers(MAX_AGE_SECONDS, 2 * MAX_AGE_SECONDS, clock)
        self._described: Answers[tuple[str, ...], Server] = Answers(MAX_AGE_SECONDS, MAX_AGE_SECONDS, clock)
        self._claims: Answers[tuple[str, str], _Claims] = Answers(MAX_AGE_SECONDS, FORGOTTEN_SECONDS, clock)
        self._damaged: Answers[tuple[str, str], Damaged] = Answers(DAMAGE_MAX_AGE_SECONDS, FORGOTTEN_SECONDS, clock)

    # Volumes.

    def volumes(self, project: Project) -> Sequence[VolumeFacts]:
        """Returns all volumes of the project; may be a minute old."""
        # opened each time, so that a changed or deleted Secret takes effect at once
        cloud = self._context.clouds.open(project.namespace, project.secret_name, project.cloud_name)
        return self._volumes.get(cloud.origin, lambda _: tuple(cloud.cinder.volumes()))

    def servers(self, project: Project) -> Sequence[ServerFacts]:
        """Returns all servers of the project; may be a minute old."""
        cloud = self._context.clouds.open(project.namespace, project.secret_name, project.cloud_name)
        return self._servers.get(cloud.origin, lambda _: cloud.nova.servers())

    def described(self, key: Key, project: Project, server: ServerFacts, run: Run) -> Server:
        """Returns the description of a server for the backups of this run."""
        cloud = self._context.clouds.open(project.namespace, project.secret_name, project.cloud_name)
        # Another policy may back up the same server at the same time.
        set_id = f"{run_label(run.at)}-{trigger_digest(f'{key.namespace}/{key.name}')[:8]}"
        return self._described.get((cloud.origin, server.id, set_id), lambda _: cloud.nova.describe(server, set_id))

    def claimed(self, namespace: str, labels: Mapping[str, str]) -> Claimed:
        """Returns the volumes of the PersistentVolumeClaims with these labels; may be a minute old. Only claims count
        that are bound and whose PersistentVolume refers back to them, as a claim may name any volume.

        A PersistentVolume is read once for each resourceVersion of its claim. That is enough: while a claim is bound,
        its PersistentVolume cannot be deleted or replaced, and its source cannot change. If it is removed by force,
        Kubernetes sets the claim to Lost, which changes the claim.
        """
        wanted = ",".join(f"{key}={value}" for key, value in sorted(labels.items()))

        def read(last: _Claims | None) -> _Claims:
            known = {} if last is None else last.behind
            behind, cut = dict[ClaimState, VolumeId | None](), False
            for number, claim in enumerate(self._api.list_all(claim_path(namespace), wanted)):
                if number == MOST_CLAIMS:
                    cut = True
                    break
                state = claim["metadata"]["uid"], claim["metadata"]["resourceVersion"]
                if state in known:
                    behind[state] = known[state]
                elif (volume := self._bound_to(claim)) is not None:
                    found = persistent_volume_facts(volume)
                    if found.driver != CSI_DRIVER:
                        behind[state] = None
                    elif found.claim_uid == claim["metadata"]["uid"] and found.volume_handle:
                        behind[state] = VolumeId(found.volume_handle)
            volumes = frozenset(each for each in behind.values() if each is not None)
            return _Claims(behind, Claimed(volumes, cut))

        return self._claims.get((namespace, wanted), read).claimed

    def _bound_to(self, claim: Mapping[str, Any]) -> Mapping[str, Any] | None:
        """Returns the PersistentVolume of a claim; None if the claim is not bound."""
        name = (claim.get("spec") or {}).get("volumeName")
        if not name or (claim.get("status") or {}).get("phase") != "Bound":
            return None
        return self._api.get(persistent_volume_path(name))

    # Backups.

    def children(self, key: Key) -> tuple[Child, ...]:
        """Returns the backups of the policy from the inventory. Backups that are damaged in the bank, as of some
        minutes ago, have the state LOST."""
        return tuple(
            replace(child, state=ChildState.LOST)
            if child.state is ChildState.GOOD and child.stored in self._damaged_in(key.namespace, child.bank)
            else child
            for child in self._context.inventory.children(key.namespace, key.name)
        )

    def _damaged_in(self, namespace: str, bank: str) -> Damaged:
        """Returns the damaged backups of a bank. If the bank cannot be read, the last answer is used."""

        def read(last: Damaged | None) -> Damaged:
            with suppress(CinderbankError):
                return self._context.open_bank(namespace, bank).bank.damaged_backups()
            return last or frozenset()

        return self._damaged.get((namespace, bank), read)

    def verified_children(self, key: Key, volumes: frozenset[VolumeId], min_good: int) -> tuple[Child, ...]:
        """Returns the backups of `volumes` as the API server has them now. Checks in the bank that the newest
        `min_good` good backups of each volume exist; those that are missing or damaged have the state LOST. With 0 the
        bank is not read."""
        path = collection_path(VOLUME_BACKUP, key.namespace)
        labels = f"{POLICY_LABEL}={key.name},{VOLUME_LABEL} in ({','.join(sorted(volumes))})"
        # the items of a list have no kind, which is not needed here
        listed = (child_of(raw) for raw in self._api.list_all(path, labels))
        found = {child.name: child for child in listed if child is not None}
        if not min_good:
            return tuple(found.values())
        good = [child for child in found.values() if child.state is ChildState.GOOD]
        good.sort(key=lambda child: (child.point_at, child.name), reverse=True)
        names = {child.bank for child in good}
        banks = {name: self._context.open_bank(key.namespace, name) for name in names}
        damaged = {name: bank.bank.damaged_backups() for name, bank in banks.items()}
        proven: dict[VolumeId, int] = {}
        for child in good:
            stored = child.stored
            whole = stored is not None and stored not in damaged[child.bank]
            if whole and stored is not None and proven.get(child.volume_id, 0) < min_good:
                whole = holds_backup(banks[child.bank].bank, *stored)
                proven[child.volume_id] = proven.get(child.volume_id, 0) + whole
            if not whole:
                found[child.name] = replace(child, state=ChildState.LOST)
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
    ) -> None:
        """Creates the VolumeBackup of one volume for a run. Idempotent. Raises InvalidSpec if another object has its
        name (ChildNameTaken) or the API server rejects the template.

        It has no owner reference, so it stays when the policy is deleted, also by a GitOps tool. It gets the labels of
        the template, but no label or annotation of the policy itself."""
        name = child_name(key.name, volume_id, run.at)
        others = spec.template.to_labels()
        if run.trigger:
            others = {**others, TRIGGER_LABEL: trigger_digest(run.trigger)}
        labels = labels_of(key.name, volume_id, run.at)
        body = {"source": {"volumeID": volume_id}, **spec.template.spec.dump()}
        if server is not None:
            body["server"] = server.dump()
        if in_set is not None:
            body["set"] = in_set.dump()
        self._create(VOLUME_BACKUP, key, name, others, labels, body)

    def _create(
        self,
        kind: str,
        key: Key,
        name: str,
        others: Mapping[str, str],
        labels: Mapping[str, str],
        spec: Mapping[str, Any],
    ) -> Raw | None:
        """Creates an object with `labels`, which prove that it is a child, and `others`. Returns it, or the existing one
        that this policy has created before. Raises InvalidSpec (ChildNameTaken) if another object has its name."""
        body = {
            "apiVersion": API_VERSION,
            "kind": kind,
            "metadata": {"namespace": key.namespace, "name": name, "labels": {**others, **labels}},
            "spec": spec,
        }
        try:
            return self._api.create(collection_path(kind, key.namespace), body)
        except Conflict:
            there = self._api.get(object_path(kind, key.namespace, name))
        if there is None or labels.items() <= (there["metadata"].get("labels") or {}).items():
            return there
        raise InvalidSpec(
            f"{kind} {key.namespace}/{name} exists already and does not belong to this policy; rename or delete it",
            reason="ChildNameTaken",
        )

    def delete_child(self, key: Key, child: Child) -> bool:
        """Deletes a VolumeBackup together with its data in the bank. Returns False, and deletes nothing, if it has
        changed since retention decided about it."""
        path = object_path(VOLUME_BACKUP, key.namespace, child.name)
        raw = self._api.get(path)
        if raw is None or child.hold or child_of(raw) != child:
            return False
        if raw["metadata"]["labels"][POLICY_LABEL] != key.name:
            return False  # by its labels it now belongs to another policy
        try:
            if child.state is ChildState.GOOD:
                raw = self._with_its_data(path, raw)
            metadata = raw["metadata"]
            self._api.delete(path, metadata["uid"], metadata["resourceVersion"])
        except (Conflict, SourceGone):
            return False  # it was changed in the meantime: retention decides again
        return True

    def _with_its_data(self, path: str, raw: Raw) -> Raw:
        """Sets deletionPolicy Delete and our finalizer in the same write. Without the finalizer the object would be
        gone at once and its data would stay in the bank."""
        metadata = raw["metadata"]
        finalizers = metadata.get("finalizers") or []
        if FINALIZER not in finalizers:
            finalizers = [*finalizers, FINALIZER]
        patch = {
            "metadata": {
                "uid": metadata["uid"],
                "resourceVersion": metadata["resourceVersion"],
                "finalizers": finalizers,
            },
            "spec": {"deletionPolicy": "Delete"},
        }
        return self._api.merge_patch(path, patch)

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
        there = self._create(VOLUME_RESTORE, key, name, spec.template.to_labels(), labels, body)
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
        """Deletes exactly this object. Idempotent."""
        with suppress(Conflict, SourceGone):
            self._api.delete(object_path(VOLUME_RESTORE, namespace, name), uid)


def holds_backup(bank: StoredBank, site: str, backup_id: BackupId) -> bool:
    """True if the bank has this backup: sealed, with the manifest that the seal names, ours, and not deleted. Raises
    CinderbankError if its manifest cannot be read here."""
    facts = bank.observe(site, backup_id)
    if facts.unreadable is not None and not facts.has_tombstone:
        raise facts.unreadable
    # If the bank accepts plain backups, those from before it got its key count as well.
    is_older = bank.accepts_plain and facts.not_ours_reason == NOT_ENCRYPTED
    is_ours = not facts.not_ours or is_older
    return facts.sealed and facts.manifest and not facts.has_tombstone and is_ours
