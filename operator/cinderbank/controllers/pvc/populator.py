"""Populates the PVCs whose dataSourceRef names a VolumeBackupPolicy. restore/pvc/populator.py has the rules.

Only pending PVCs are tracked, and each reconciliation reads its objects again. A restore is named after the uid of its
PVC, so a stale view or a restart creates no second one. It has no labels, so that no policy or GitOps tool adopts it.
"""

import json
import logging
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import dropwhile
from typing import Any
from urllib.parse import quote

from cinderbank.api.view import BackupBank, VolumeBackupPolicy, VolumeRestore, or_empty, raw_json
from cinderbank.api.volume_backup_policy import PolicyRestore
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.run_choice import RUNS_DIFFER, choose_backups, describe_mixed_runs
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import Conflict, Forbidden, InvalidSpec, SourceGone
from cinderbank.facts import RunWarning
from cinderbank.kube.backup_records import read_history
from cinderbank.kube.client import create_object
from cinderbank.kube.objects import BACKUP_BANK, PVC, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Key, Raw, key_of
from cinderbank.kube.paths import kind_path, object_path, pvc_path
from cinderbank.kube.pvc.client import pvc_facts
from cinderbank.kube.pvc.driver_options import PROVISIONERS
from cinderbank.lineage import PVC_NAME_TAG, PVC_NAMESPACE_TAG
from cinderbank.model import GROUP
from cinderbank.policy.volume_selection import trigger_digest
from cinderbank.restore.pvc.populator import (
    WATCHED_SECONDS,
    PopulatorObserved,
    PopulatorPvc,
    PopulatorRestore,
    Provisioning,
    decide,
)
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.runs import intents
from cinderbank.runs.pvc.interface import CSI_DRIVER, ReclaimPolicy
from cinderbank.runs.state import Phase
from cinderbank.runs.wait_limits import QUEUE_REASONS
from cinderbank.text.time_format import format_time

log = logging.getLogger(__name__)

PVC_LIST = f"{PVC}List"
"""The kind of the queue keys that `Populator.poll` handles."""
POLL_SECONDS = 120.0
CONFLICT_SECONDS = 1.0
GRANT_POLL_SECONDS = 60.0
DIGEST_ANNOTATION = f"{GROUP}/fill-digest"
ATTEMPT_ANNOTATION = f"{GROUP}/fill-attempt"
PROVISIONER_ANNOTATION = "volume.kubernetes.io/storage-provisioner"
"""Kubernetes sets it on a PVC when it is time to provision."""


@dataclass(slots=True)
class _PendingPvc:
    policy: str = ""
    version: str = ""
    attempt: int = 1
    """The number of its next restore. A restart between two restores only shortens the delays."""


class Populator:
    """Creates a VolumeRestore for each pending PVC. Thread-safe, without a thread of its own: `wake` queues a key.
    `is_watched` is true for a namespace whose PVCs reach `see` through a watch."""

    def __init__(self, context: Context, wake: Callable[[Key], None], is_watched: Callable[[str], bool]) -> None:
        self._context = context
        self._wake = wake
        self._is_watched = is_watched
        self._waiting: dict[str, dict[Key, _PendingPvc]] = {}
        """By namespace, like `_policies`."""
        self._policies: dict[str, dict[Key, int]] = {}
        self._lock = threading.RLock()

    def see(self, raw: Raw) -> None:
        """Wake the PVCs that a changed or deleted PVC, restore or policy affects. Sends no request."""
        key = key_of(raw)
        with self._lock:
            if key.kind == PVC:
                self._see_pvc(key, raw)
            elif key.kind == VOLUME_RESTORE:
                self._see_restore(key, VolumeRestore(raw))
            elif key.kind == VOLUME_BACKUP_POLICY:
                self._see_policy(key, VolumeBackupPolicy(raw).metadata.generation)

    def forget(self, key: Key) -> None:
        with self._lock:
            for index in (self._waiting, self._policies):
                if index.get(key.namespace, {}).pop(key, None) is not None and not index[key.namespace]:
                    del index[key.namespace]

    def poll(self, namespace: str) -> float | None:
        """List the PVCs of a namespace that has a policy and no watch. Return the seconds until the next call."""
        if namespace not in self._policies:
            return None
        if not self._is_watched(namespace):
            try:
                for raw in self._context.api.list_all(pvc_path(namespace)):
                    self.see({**raw, "kind": PVC})
            except (Forbidden, SourceGone) as error:
                log.debug("the PVCs of namespace %s cannot be listed: %s", namespace, error.message)
        return POLL_SECONDS

    def _see_pvc(self, key: Key, raw: Raw) -> None:
        pvc = parse_populator_pvc(raw)
        if pvc is None or not (pvc.waits or self._is_tracked(key)):
            return
        pending, version = self._track(key), raw["metadata"]["resourceVersion"]
        if pending.version != version:
            pending.policy, pending.version = pvc.policy, version
            self._wake(key)

    def _see_restore(self, key: Key, restore: VolumeRestore) -> None:
        pvc = populated_pvc(key, restore)
        if pvc is not None and (self._is_tracked(pvc) or restore.status.phase != Phase.COMPLETED):
            self._wake(pvc)

    def _see_policy(self, key: Key, generation: int) -> None:
        policies = self._policies.setdefault(key.namespace, {})
        if policies.get(key) == generation:
            return
        policies[key] = generation
        self._wake(Key(PVC_LIST, key.namespace, "", ""))
        for pvc, pending in self._waiting.get(key.namespace, {}).items():
            if pending.policy == key.name:
                self._wake(pvc)

    def _is_tracked(self, key: Key) -> bool:
        return key in self._waiting.get(key.namespace, ())

    def _track(self, key: Key) -> _PendingPvc:
        with self._lock:
            return self._waiting.setdefault(key.namespace, {}).setdefault(key, _PendingPvc())

    def reconcile(self, key: Key) -> float | None:
        """Create or delete the restore of one PVC; return the seconds until the next call. Raises API server errors."""
        api = self._context.api
        # The restores are read before the PVC: if one has completed, the PVC is seen with its volume.
        peers = self._context.pvc_restores.of_pvc(key.namespace, key.name).values()
        # A completed restore may clean up for years, because Glance keeps an image that has a clone.
        active = (each for each in peers if not each.is_final and each.outcome != Phase.COMPLETED)
        others = sorted(each.name for each in active if each.name != key.uid)
        restore = api.get(object_path(VOLUME_RESTORE, key.namespace, key.uid))
        raw = api.get(pvc_path(key.namespace, key.name))
        pvc = parse_populator_pvc(raw) if raw is not None and raw["metadata"]["uid"] == key.uid else None
        if raw is None or pvc is None:
            self.forget(key)  # Kubernetes deletes its restore
            return None
        pending = self._track(key)
        pending.policy = pvc.policy
        facts = None if restore is None else _restore_facts(key, VolumeRestore(restore))
        if facts and restore:
            facts = replace(facts, warnings=(*self._mixed_run_warnings(key, VolumeRestore(restore)), *facts.warnings))
        observed, spec = PopulatorObserved(self._context.clock.now(), pvc, facts, others=tuple(others)), None
        hidden_by: list[str] = []
        if pvc.waits and (policy := api.get(object_path(VOLUME_BACKUP_POLICY, key.namespace, pvc.policy))):
            spec = restore_spec(key, VolumeBackupPolicy(policy))
            hidden_by = self._hiding_successors(key, spec)
            observed = replace(observed, asked=_request_digest(spec, hidden_by))
        if pvc.waits and facts is None:
            observed = replace(observed, provisioning=self._read_provisioning(pvc, raw))
        decision = decide(observed)
        for note in decision.notes:
            self._emit_event(key, note.reason, note.message, warning=note.is_warning)
        try:
            if decision.creates and spec is not None:
                self._create_restore(key, pvc, spec, observed.asked or "", pending.attempt)
            elif decision.deletes and restore is not None:
                # Delete only the version that was read: the restore may have begun to bind since.
                uid, version = restore["metadata"]["uid"], restore["metadata"]["resourceVersion"]
                api.delete(object_path(VOLUME_RESTORE, key.namespace, key.uid), uid, version)
                pending.attempt = decision.next_attempt
        except Conflict:
            return CONFLICT_SECONDS
        except (Forbidden, InvalidSpec, SourceGone) as error:  # a quota, a webhook, or a CRD of an earlier release
            message = f"the API server refuses a request for VolumeRestore {key.uid}; it is retried: {error.message}"
            self._emit_event(key, "RestoreRefused", message, warning=True)
            return WATCHED_SECONDS
        if decision.seconds is None:
            self.forget(key)
            return None
        return min(decision.seconds, GRANT_POLL_SECONDS) if hidden_by else decision.seconds

    def _hiding_successors(self, key: Key, spec: Raw) -> list[str]:
        """Return the new owners of the namespace's name, because of which backups are hidden until a grant."""
        if "clusterBank" not in spec.get("cloudCredentialsRef", {}):
            return []
        path = object_path(BACKUP_BANK, key.namespace, spec["source"]["bank"]["bankRef"]["name"])
        visibility = BackupBank(self._context.api.get(path)).status.visibility
        return [each.namespace_uid for each in visibility.successions] if visibility else []

    def _mixed_run_warnings(self, key: Key, restore: VolumeRestore) -> Iterator[RunWarning]:
        """Yield warnings if a consistency group is restored from different runs, as it is beside live PVCs."""
        hint = "`cinderbank rollback` with all of its PVCs restores one run"
        history = _history_from_chosen(restore)
        if history and history[0].run.group and (names := history[0].run.missing):
            yield RunWarning(RUNS_DIFFER, f"the run of this backup lacks {names} of the same consistency group; {hint}")
        if restore.status.phase != Phase.COMPLETED or not any(each.run.group for each in history):
            return
        histories = {}
        for other in map(VolumeRestore, self._context.api.list_all(kind_path(VOLUME_RESTORE, key.namespace))):
            pvc = other.spec.target.persistent_volume_claim
            if pvc and DIGEST_ANNOTATION in other.metadata.annotations and (found := _history_from_chosen(other)):
                histories[pvc.name] = found
        for group in choose_backups(histories).groups:
            if key.name in group and (text := describe_mixed_runs({name: histories[name][0] for name in group})):
                yield RunWarning(RUNS_DIFFER, f"{text}. They form a consistency group; {hint}")

    def _read_provisioning(self, pvc: PopulatorPvc, raw: Raw) -> Provisioning | None:
        if not pvc.storage_class:
            return Provisioning(CSI_DRIVER)
        path = f"/apis/storage.k8s.io/v1/storageclasses/{quote(pvc.storage_class, safe='')}"
        with suppress(Forbidden):  # narrow RBAC rules may not allow this
            found = self._context.api.get(path)
            if found is None:
                return None
            return Provisioning(
                _driver_name(found["provisioner"]), found.get("volumeBindingMode") == "WaitForFirstConsumer"
            )
        return Provisioning(_driver_name(pvc_facts(raw).annotations.get(PROVISIONER_ANNOTATION, "")))

    def _create_restore(self, key: Key, pvc: PopulatorPvc, spec: Raw, digest: str, attempt: int) -> None:
        metadata = {
            "annotations": {DIGEST_ANNOTATION: digest, ATTEMPT_ANNOTATION: str(attempt)},
            "ownerReferences": [{"apiVersion": "v1", "kind": PVC, "name": key.name, "uid": key.uid}],
        }
        create_object(self._context.api, VOLUME_RESTORE, key.namespace, key.uid, spec, **metadata)
        message = f"VolumeRestore {key.uid} populates the PVC, as VolumeBackupPolicy {pvc.policy} specifies"
        self._emit_event(key, "Filling", message, warning=False)

    def _emit_event(self, key: Key, reason: str, message: str, *, warning: bool) -> None:
        metadata = {"namespace": key.namespace, "name": key.name, "uid": key.uid}
        reference = {"apiVersion": "v1", "kind": PVC, "metadata": metadata}
        self._context.events.say(reference, reason, message, warning=warning)


def _history_from_chosen(restore: VolumeRestore) -> list[Backup]:
    chosen_id = restore.status.resolved.backup_id if restore.status.resolved else ""
    return list(dropwhile(lambda each: each.backup_id != chosen_id, read_history(restore)))


def parse_populator_pvc(raw: Mapping[str, Any]) -> PopulatorPvc | None:
    """Parse a v1 PersistentVolumeClaim. Return None unless its dataSourceRef names a policy."""
    source = (raw.get("spec") or {}).get("dataSourceRef") or {}
    if (source.get("apiGroup"), source.get("kind")) != (GROUP, VOLUME_BACKUP_POLICY):
        return None
    found, namespace = pvc_facts(raw), source.get("namespace") or ""
    return PopulatorPvc(
        name=found.name,
        policy=source["name"],
        other_namespace="" if namespace == found.namespace else namespace,
        volume_name=found.volume_name,
        is_deleting=found.deleting,
        storage_class=found.storage_class,
        has_node=bool(found.selected_node),
    )


def restore_spec(pvc: Key, policy: VolumeBackupPolicy) -> Raw:
    """Return the spec of the restore that populates a PVC. The rest of the policy need not be valid."""
    template, options = policy.spec.template.spec, or_empty(policy.spec.restore, PolicyRestore)
    tags = {PVC_NAMESPACE_TAG: pvc.namespace, PVC_NAME_TAG: pvc.name}
    bank = {
        "bankRef": {"name": (options.bank_ref or template.bank_ref).name},
        # Copy asOf unparsed: an unreadable time must not mean the present.
        "selector": _omit_empty(tags=tags, site=options.site, asOf=raw_json(options).get("asOf")),
    }
    target = {"name": pvc.name, "mode": str(PvcMode.RESERVE), "reclaimPolicy": str(ReclaimPolicy.INHERIT)}
    return _omit_empty(
        source={"bank": bank | _omit_empty(emptyIfNone=dict(raw_json(options.empty_if_none)))},
        cloudCredentialsRef=dict(raw_json(template.cloud_credentials_ref)),
        target={"persistentVolumeClaim": target},
        mappings=dict(raw_json(options.mappings)),
    )


def _driver_name(provisioner: str) -> str:
    return CSI_DRIVER if provisioner in PROVISIONERS else provisioner


def _omit_empty(**fields: object) -> Raw:
    return {name: value for name, value in fields.items() if value}


def _request_digest(spec: Raw, hidden_by: Sequence[str]) -> str:
    """A grant changes the digest, so that a restore which has failed for lack of it is repeated without its back-off."""
    return trigger_digest(json.dumps(spec, sort_keys=True) + "".join(hidden_by))


def populated_pvc(key: Key, restore: VolumeRestore) -> Key | None:
    """Return the PVC for which the populator has created this restore; None for any other restore."""
    owners = raw_json(restore.metadata).get("ownerReferences") or ()
    name = next((each["name"] for each in owners if (each["kind"], each["uid"]) == (PVC, key.name)), None)
    return (
        None
        if name is None or DIGEST_ANNOTATION not in restore.metadata.annotations
        else Key(PVC, key.namespace, name, key.name)
    )


def _restore_facts(pvc: Key, restore: VolumeRestore) -> PopulatorRestore:
    metadata, status, outcome = restore.metadata, restore.status, restore.status.outcome
    attempt, stalled = metadata.annotations.get(ATTEMPT_ANNOTATION, ""), restore.condition("Stalled")
    problem = None
    if restore.holds("Stalled"):
        problem = RunWarning(stalled.reason, stalled.message)
    elif outcome is None and status.failures and (error := status.last_error) and error.reason not in QUEUE_REASONS:
        problem = RunWarning(error.reason, error.message)
    backup = status.resolved
    warnings = (each for part in (backup, status.placement) if part is not None for each in part.warnings)
    content = "an empty volume, because the bank has no backup of it" if status.is_empty else "its volume"
    if backup is not None and not status.is_empty:
        content = f"the data of {format_time(backup.snapshot_at)}: backup {backup.backup_id} of site {backup.site}"
    return PopulatorRestore(
        name=metadata.name,
        is_ours=populated_pvc(Key(VOLUME_RESTORE, pvc.namespace, metadata.name, metadata.uid), restore) == pvc,
        asked=metadata.annotations.get(DIGEST_ANNOTATION, ""),
        attempt=int(attempt) if attempt.isdecimal() and len(attempt) < 10 else 1,
        persistent_volume=intents.persistent_volume_name(metadata.uid),
        is_binding=status.rollback is not None
        or any(each.step == intents.PERSISTENT_VOLUME for each in status.intents),
        is_deleting=restore.is_deleting,
        outcome=outcome.phase if outcome else "",
        ended_at=outcome.at if outcome and outcome.final else None,
        problem=problem,
        warnings=tuple(RunWarning(each.reason, each.message) for each in warnings),
        content=content,
    )
