"""Populates the PVCs whose dataSourceRef names a VolumeBackupPolicy. restore/pvc/populator.py has the rules.

Only pending PVCs are tracked, and each reconciliation reads its objects again. A restore is named after the uid of its
PVC, so a stale view or a restart creates no second one. It has no labels, so that no policy or GitOps tool adopts it.
"""

from __future__ import annotations

import json
import logging
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import quote

from cinderbank.api.view import VolumeBackupPolicy, VolumeRestore, or_empty, stored
from cinderbank.api.volume_backup_policy import PolicyRestore
from cinderbank.bank.catalog.run_choice import RUNS_DIFFER, choose_backups, describe_mixed_runs
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import Conflict, Forbidden, InvalidSpec, SourceGone
from cinderbank.facts import Warned
from cinderbank.kube.client import create_object
from cinderbank.kube.objects import CLAIM, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Key, Raw, key_of
from cinderbank.kube.paths import claim_path, collection_path, object_path
from cinderbank.kube.pvc.client import claim_facts
from cinderbank.kube.pvc.driver_options import PROVISIONERS
from cinderbank.lineage import CLAIM_NAME_TAG, CLAIM_NAMESPACE_TAG
from cinderbank.model import GROUP, kubernetes_time
from cinderbank.policy.volume_selection import trigger_digest
from cinderbank.restore.pvc.populator import WATCHED_SECONDS, Claim, Filler, Observed, Provisioning, decide
from cinderbank.restore.pvc_state import ClaimMode
from cinderbank.runs import intents
from cinderbank.runs.pvc.interface import CSI_DRIVER, ReclaimPolicy
from cinderbank.runs.state import Phase
from cinderbank.runs.wait_limits import QUEUES

log = logging.getLogger(__name__)

CLAIM_LIST = f"{CLAIM}List"
"""The kind of the queue keys that `Populator.poll` handles."""
POLL_SECONDS = 120.0
CONFLICT_SECONDS = 1.0
ASKED = f"{GROUP}/fill-digest"
ATTEMPT = f"{GROUP}/fill-attempt"
PROVISIONER = "volume.kubernetes.io/storage-provisioner"
"""Kubernetes sets it on a PVC when it is time to provision."""


@dataclass(slots=True)
class _Waiting:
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
        self._waiting: dict[str, dict[Key, _Waiting]] = {}
        """By namespace, like `_policies`."""
        self._policies: dict[str, dict[Key, int]] = {}
        self._lock = threading.RLock()

    def see(self, raw: Raw) -> None:
        """Wake the PVCs that a changed or deleted PVC, restore or policy affects. Sends no request."""
        key = key_of(raw)
        with self._lock:
            if key.kind == CLAIM:
                self._see_claim(key, raw)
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
                for raw in self._context.api.list_all(claim_path(namespace)):
                    self.see({**raw, "kind": CLAIM})
            except (Forbidden, SourceGone) as error:
                log.debug("the PVCs of namespace %s cannot be listed: %s", namespace, error.message)
        return POLL_SECONDS

    def _see_claim(self, key: Key, raw: Raw) -> None:
        pvc = claim_of(raw)
        if pvc is None or not (pvc.waits or self._knows(key)):
            return
        pending, version = self._remember(key), raw["metadata"]["resourceVersion"]
        if pending.version != version:
            pending.policy, pending.version = pvc.policy, version
            self._wake(key)

    def _see_restore(self, key: Key, restore: VolumeRestore) -> None:
        pvc = _owner(key, restore)
        if pvc is not None and (self._knows(pvc) or restore.status.phase != Phase.COMPLETED):
            self._wake(pvc)

    def _see_policy(self, key: Key, generation: int) -> None:
        policies = self._policies.setdefault(key.namespace, {})
        if policies.get(key) == generation:
            return
        policies[key] = generation
        self._wake(Key(CLAIM_LIST, key.namespace, "", ""))
        for pvc, pending in self._waiting.get(key.namespace, {}).items():
            if pending.policy == key.name:
                self._wake(pvc)

    def _knows(self, key: Key) -> bool:
        return key in self._waiting.get(key.namespace, ())

    def _remember(self, key: Key) -> _Waiting:
        with self._lock:
            return self._waiting.setdefault(key.namespace, {}).setdefault(key, _Waiting())

    def reconcile(self, key: Key) -> float | None:
        """Create or delete the restore of one PVC; return the seconds until the next call. Raises API server errors."""
        api = self._context.api
        # The restores are read before the PVC: if one has completed, the PVC is seen with its volume.
        peers = self._context.claim_restores.of_claim(key.namespace, key.name).values()
        # A completed restore may clean up for years, because Glance keeps an image that has a clone.
        active = (each for each in peers if not each.is_final and each.outcome != Phase.COMPLETED)
        others = sorted(each.name for each in active if each.name != key.uid)
        restore = api.get(object_path(VOLUME_RESTORE, key.namespace, key.uid))
        raw = api.get(claim_path(key.namespace, key.name))
        pvc = claim_of(raw) if raw is not None and raw["metadata"]["uid"] == key.uid else None
        if raw is None or pvc is None:
            self.forget(key)  # Kubernetes deletes its restore
            return None
        pending = self._remember(key)
        pending.policy = pvc.policy
        facts = None if restore is None else _filler(key, VolumeRestore(restore))
        if facts and restore:
            facts = replace(facts, warnings=(*self._run_warnings(key, VolumeRestore(restore)), *facts.warnings))
        observed, spec = Observed(self._context.clock.now(), pvc, facts, others=tuple(others)), None
        if pvc.waits and (policy := api.get(object_path(VOLUME_BACKUP_POLICY, key.namespace, pvc.policy))):
            spec = restore_spec(key, VolumeBackupPolicy(policy))
            observed = replace(observed, asked=_digest(spec))
        if pvc.waits and facts is None:
            observed = replace(observed, provisioning=self._provisioning(pvc, raw))
        decision = decide(observed)
        for note in decision.notes:
            self._say(key, note.reason, note.message, warning=note.is_warning)
        try:
            if decision.creates and spec is not None:
                self._create(key, pvc, spec, pending.attempt)
            elif decision.deletes and restore is not None:
                # Delete only the version that was read: the restore may have begun to bind since.
                uid, version = restore["metadata"]["uid"], restore["metadata"]["resourceVersion"]
                api.delete(object_path(VOLUME_RESTORE, key.namespace, key.uid), uid, version)
                pending.attempt = decision.next_attempt
        except Conflict:
            return CONFLICT_SECONDS
        except (Forbidden, InvalidSpec, SourceGone) as error:  # a quota, a webhook, or a CRD of an earlier release
            message = f"the API server refuses a request for VolumeRestore {key.uid}; it is retried: {error.message}"
            self._say(key, "RestoreRefused", message, warning=True)
            return WATCHED_SECONDS
        if decision.seconds is None:
            self.forget(key)
        return decision.seconds

    def _run_warnings(self, key: Key, restore: VolumeRestore) -> Iterator[Warned]:
        """Yield warnings if a consistency group is restored from different runs, as each PVC gets its newest backup."""
        history, remedy = restore.run_history(), "`cinderbank rollback` with all of its PVCs restores one run"
        if history and history[0].group and (missing := history[0].missing):
            yield Warned(RUNS_DIFFER, f"the run of this backup lacks {missing} of the same consistency group; {remedy}")
        if restore.status.phase != Phase.COMPLETED or not any(each.group for each in history):
            return
        others = map(VolumeRestore, self._context.api.list_all(collection_path(VOLUME_RESTORE, key.namespace)))
        histories = {
            pvc.name: found
            for each in others
            if ASKED in each.metadata.annotations and (pvc := each.spec.target.persistent_volume_claim)
            if (found := each.run_history())
        }
        for group in choose_backups(histories).groups:
            if key.name in group and (text := describe_mixed_runs({name: histories[name][0] for name in group})):
                yield Warned(RUNS_DIFFER, f"{text}. They form a consistency group; {remedy}")

    def _provisioning(self, pvc: Claim, raw: Raw) -> Provisioning | None:
        if not pvc.storage_class:
            return Provisioning(CSI_DRIVER)
        path = f"/apis/storage.k8s.io/v1/storageclasses/{quote(pvc.storage_class, safe='')}"
        with suppress(Forbidden):  # the RBAC rules of an earlier release do not allow this
            found = self._context.api.get(path)
            if found is None:
                return None
            return Provisioning(_driver(found["provisioner"]), found.get("volumeBindingMode") == "WaitForFirstConsumer")
        return Provisioning(_driver(claim_facts(raw).annotations.get(PROVISIONER, "")))

    def _create(self, key: Key, pvc: Claim, spec: Raw, attempt: int) -> None:
        metadata = {
            "annotations": {ASKED: _digest(spec), ATTEMPT: str(attempt)},
            "ownerReferences": [{"apiVersion": "v1", "kind": CLAIM, "name": key.name, "uid": key.uid}],
        }
        create_object(self._context.api, VOLUME_RESTORE, key.namespace, key.uid, spec, **metadata)
        message = f"VolumeRestore {key.uid} populates the PVC, as VolumeBackupPolicy {pvc.policy} specifies"
        self._say(key, "Filling", message, warning=False)

    def _say(self, key: Key, reason: str, message: str, *, warning: bool) -> None:
        metadata = {"namespace": key.namespace, "name": key.name, "uid": key.uid}
        reference = {"apiVersion": "v1", "kind": CLAIM, "metadata": metadata}
        self._context.events.say(reference, reason, message, warning=warning)


def claim_of(raw: Mapping[str, Any]) -> Claim | None:
    """Parse a v1 PersistentVolumeClaim. Return None unless its dataSourceRef names a policy."""
    source = (raw.get("spec") or {}).get("dataSourceRef") or {}
    if (source.get("apiGroup"), source.get("kind")) != (GROUP, VOLUME_BACKUP_POLICY):
        return None
    found, namespace = claim_facts(raw), source.get("namespace") or ""
    return Claim(
        name=found.name,
        policy=source["name"],
        other_namespace="" if namespace == found.namespace else namespace,
        volume_name=found.volume_name,
        is_deleting=found.deleting,
        storage_class=found.storage_class,
        has_node=bool(found.selected_node),
    )


def restore_spec(claim: Key, policy: VolumeBackupPolicy) -> Raw:
    """Return the spec of the restore that populates a PVC. The rest of the policy need not be valid."""
    template, options = policy.spec.template.spec, or_empty(policy.spec.restore, PolicyRestore)
    tags = {CLAIM_NAMESPACE_TAG: claim.namespace, CLAIM_NAME_TAG: claim.name}
    bank = {
        "bankRef": {"name": (options.bank_ref or template.bank_ref).name},
        # Copy asOf unparsed: an unreadable time must not mean the present.
        "selector": _given(tags=tags, site=options.site, asOf=stored(options).get("asOf")),
    }
    target = {"name": claim.name, "mode": str(ClaimMode.RESERVE), "reclaimPolicy": str(ReclaimPolicy.INHERIT)}
    return _given(
        source={"bank": bank | _given(emptyIfNone=dict(stored(options.empty_if_none)))},
        cloudCredentialsRef=dict(stored(template.cloud_credentials_ref)),
        target={"persistentVolumeClaim": target},
        mappings=dict(stored(options.mappings)),
    )


def _driver(provisioner: str) -> str:
    return CSI_DRIVER if provisioner in PROVISIONERS else provisioner


def _given(**fields: object) -> Raw:
    return {name: value for name, value in fields.items() if value}


def _digest(spec: Raw) -> str:
    return trigger_digest(json.dumps(spec, sort_keys=True))


def _owner(key: Key, restore: VolumeRestore) -> Key | None:
    """Return the PVC for which the populator has created this restore; None for any other restore."""
    owners = stored(restore.metadata).get("ownerReferences") or ()
    name = next((each["name"] for each in owners if (each["kind"], each["uid"]) == (CLAIM, key.name)), None)
    return (
        None if name is None or ASKED not in restore.metadata.annotations else Key(CLAIM, key.namespace, name, key.name)
    )


def _filler(pvc: Key, restore: VolumeRestore) -> Filler:
    metadata, status, outcome = restore.metadata, restore.status, restore.status.outcome
    attempt, stalled = metadata.annotations.get(ATTEMPT, ""), restore.condition("Stalled")
    problem = None
    if restore.holds("Stalled"):
        problem = Warned(stalled.reason, stalled.message)
    elif outcome is None and status.failures and (error := status.last_error) and error.reason not in QUEUES:
        problem = Warned(error.reason, error.message)
    resolved = status.resolved
    warnings = (each for part in (resolved, status.placement) if part is not None for each in part.warnings)
    content = "an empty volume, because the bank has no backup of it" if status.is_empty else "its volume"
    if resolved is not None and not status.is_empty:
        content = (
            f"the data of {kubernetes_time(resolved.snapshot_at)}: backup {resolved.backup_id} of site {resolved.site}"
        )
    return Filler(
        name=metadata.name,
        is_ours=_owner(Key(VOLUME_RESTORE, pvc.namespace, metadata.name, metadata.uid), restore) == pvc,
        asked=metadata.annotations.get(ASKED, ""),
        attempt=int(attempt) if attempt.isdecimal() and len(attempt) < 10 else 1,
        persistent_volume=intents.persistent_volume_name(metadata.uid),
        is_binding=status.swap is not None or any(each.step == intents.PERSISTENT_VOLUME for each in status.intents),
        is_deleting=restore.is_deleting,
        outcome=outcome.phase if outcome else "",
        ended_at=outcome.at if outcome and outcome.final else None,
        problem=problem,
        warnings=tuple(Warned(each.reason, each.message) for each in warnings),
        content=content,
    )
