"""An in-memory summary of all our custom resources, kept up to date by the watches.

It serves metrics, wakes waiting objects, and finds missed deletions. It may be out of date, so no irreversible decision
relies on it: a reconciliation reads its object again, and a policy its backups before it deletes one. A policy gives
its objects deterministic names, so a late view creates nothing twice. They count from their creation on, so that it
begins no run beside one that the watch has not reported.
"""

import threading
import time
from collections import Counter
from collections.abc import Iterable, Mapping, Set
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from cinderbank.facts import BackupId, VolumeId
from cinderbank.kube.banked_backups import BankedBackups
from cinderbank.kube.objects import (
    BACKUP_BANK,
    BANK_CHECK,
    SECRET,
    VOLUME_BACKUP,
    VOLUME_BACKUP_POLICY,
    VOLUME_RESTORE,
    VOLUME_STANDBY,
    Key,
    Name,
    key_of,
)
from cinderbank.kube.summaries import ANY_NAME, ResourceSummary, exceeds_rpo, next_try_at, summarize
from cinderbank.metrics import Gauges
from cinderbank.model import CloudCredentialsRef
from cinderbank.policy.restorable import RestorablePoints
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState
from cinderbank.runs.state import Phase


@dataclass(frozen=True, slots=True)
class ProjectKey:
    """An OpenStack project, identified by the credentials that a namespace has for it."""

    namespace: str
    secret_name: str
    cloud_name: str
    cluster_bank: str | None = None
    """If set, the names of the Secret and the cloud are empty."""

    @classmethod
    def of(cls, namespace: str, reference: CloudCredentialsRef) -> ProjectKey:
        return cls(
            namespace, reference.secret_name or "", reference.cloud_name or "", cluster_bank=reference.cluster_bank
        )


@dataclass(frozen=True, slots=True)
class QueueUpdate:
    """What the work queue must do after an object was seen."""

    key: Key
    must_run: bool
    wakes: tuple[Key, ...]
    """Objects that depend on this one and may be waiting for it."""
    policy: Key | None = None
    """The policy that created the object, if the change concerns that policy."""
    secrets: tuple[Key, ...] = ()
    """The Secrets that the object needs until it is finished; without uid."""
    next_try_at: datetime | None = None
    """For an object that is seen for the first time: the end of its wait after an error."""
    may_be_held_up: bool = False
    """True if a change of its Secrets may let a backup or restore continue."""


def _may_be_held_up(key: Key, summary: ResourceSummary) -> bool:
    return key.kind in (VOLUME_BACKUP, VOLUME_RESTORE) or (key.kind == BACKUP_BANK and not summary.ready)


class ResourceInventory:
    """A summary of each of our custom resources, which may be out of date. Thread-safe."""

    def __init__(self) -> None:
        self._objects: dict[Key, ResourceSummary] = {}
        self._needed_by: dict[tuple[str, str, str], set[Key]] = {}
        """The objects that depend on an object, by its namespace, kind and name."""
        self._children: dict[tuple[str, str, str], dict[str, PolicyBackup]] = {}
        """The objects that a policy has created, by kind, namespace and policy, then by name."""
        self._unreported: dict[Key, ResourceSummary] = {}
        """The objects in `_children` that no watch or list has reported yet."""
        self._policies: dict[Name, Key] = {}
        self._selected: dict[Key, tuple[ProjectKey | None, frozenset[VolumeId]]] = {}
        """The project and volumes that each policy selected at its last reconciliation; empty after a start."""
        self._failing: set[Key] = set()
        """The policies whose last reconciliation raised an error. Their status may not say so."""
        self._banks: dict[Name, Key] = {}
        self._unprotected: dict[ProjectKey, int] = {}
        self._banked = BankedBackups()
        self._damage_findings: Counter[Key] = Counter()
        self._lock = threading.RLock()

    def see(self, raw: Mapping[str, Any]) -> QueueUpdate:
        """Store an object's state, and return the work that it causes. Our own status writes do not requeue it."""
        key, after = key_of(raw), summarize(raw)
        with self._lock:
            self._drop_unreported(key)
            before = self._objects.get(key)
            self._objects[key] = after
            # Users change the generation and request deletion. The operator writes the rest.
            changed = before is None or (before.generation, before.deleting) != (after.generation, after.deleting)
            wants_sync = before is not None and before.sync_request != after.sync_request
            must_run = (changed or wants_sync) and not after.finished
            changed = changed or (before is not None and (before.ready, before.version) != (after.ready, after.version))
            if before is None or before.references != after.references:
                self._drop_references(key, before)
                for kind, name in after.references:
                    self._needed_by.setdefault((key.namespace, kind, name), set()).add(key)
            policy = self._index_child(key, before, after)
            if key.kind == VOLUME_BACKUP_POLICY:
                self._policies[key.namespace, key.name] = key
            elif key.kind == BACKUP_BANK:
                self._banks[key.namespace, key.name] = key
            wakes = self.waiting_for(key) if changed else ()
            if after.committed and not (before and before.committed):
                wakes += self._banks_of(key, after)  # so that it counts its backups
            if key.kind == VOLUME_BACKUP:
                self._index_banked(key, after)
            if before is not None and after.damaged_bank != before.damaged_bank:
                wakes += self._count_damage_finding(key.namespace, after.damaged_bank)
        secrets = () if after.finished else [name for kind, name in after.references if kind == SECRET]
        return QueueUpdate(
            key, must_run, wakes, policy,
            tuple(Key(SECRET, key.namespace, name, "") for name in secrets),
            next_try_at(raw) if before is None else None,
            _may_be_held_up(key, after),
        )  # fmt: skip

    def _index_banked(self, key: Key, summary: ResourceSummary) -> None:
        if summary.banked is None:
            self._banked.forget(key)
        else:
            self._banked.put(key, dict(summary.references).get(BACKUP_BANK, ""), summary.banked)

    def _count_damage_finding(self, namespace: str, bank: str) -> tuple[Key, ...]:
        """Return the BackupBank, which must now read the damage reports of its bank."""
        key = self._banks.get((namespace, bank))
        if key is None:
            return ()
        self._damage_findings[key] += 1
        return (key,)

    def damage_findings(self, bank: Key) -> int:
        """Return how many restores, drills and checks have met damage in this bank since the operator started."""
        with self._lock:
            return self._damage_findings[bank]

    def restorable(self, namespace: str, cluster_bank: str) -> RestorablePoints:
        """Return what a restore from the bank of this ClusterBackupBank would give the namespace's volumes."""
        with self._lock:
            return self._banked.restorable(namespace, cluster_bank)

    def set_unusable(self, policy: Key, backups: Set[tuple[str, BackupId]]) -> None:
        """Record site and ID of the backups that a policy has found lost or unreadable in their bank."""
        with self._lock:
            self._banked.set_unusable(policy, backups)

    def add_created(self, raw: Mapping[str, Any]) -> None:
        """Count a new object among the children of its policy. The work that it causes is left to `see`."""
        key = key_of(raw)
        summary = summarize(raw)
        with self._lock:
            if key in self._objects:
                return  # the watch was faster, and may have a newer state
            self._unreported[key] = summary
            self._index_child(key, None, summary)

    def unreported_keys(self) -> frozenset[Key]:
        """Return the objects that only `add_created` has stored. `keys` lacks them."""
        with self._lock:
            return frozenset(self._unreported)

    def _drop_unreported(self, key: Key) -> None:
        if (summary := self._unreported.pop(key, None)) is not None:
            self._drop_child(key, summary)

    def forget(self, key: Key) -> tuple[Key, ...]:
        """Remove a deleted object, and return the objects that depended on it."""
        with self._lock:
            self._drop_unreported(key)
            summary = self._objects.pop(key, None)
            if summary is None:
                return ()
            self._drop_references(key, summary)
            self._drop_child(key, summary)
            for by_name in (self._policies, self._banks):
                if by_name.get((key.namespace, key.name)) == key:
                    del by_name[key.namespace, key.name]
            self.deselect(key)
            self._failing.discard(key)
            self._banked.forget(key)
            self._damage_findings.pop(key, None)
            # A policy repeats a drill that was deleted, and must not count a backup that vanished without a finalizer.
            wakes = key.kind == VOLUME_RESTORE or (
                summary.made is not None and summary.made.state is PolicyBackupState.GOOD
            )
            policy = self._policies.get((key.namespace, summary.policy)) if wakes else None
            banks = self._banks_of(key, summary) if key.kind == VOLUME_BACKUP else ()
            return self.waiting_for(key) + banks + ((policy,) if policy else ())

    def _banks_of(self, key: Key, summary: ResourceSummary) -> tuple[Key, ...]:
        names = [(key.namespace, name) for kind, name in summary.references if kind == BACKUP_BANK]
        return tuple(self._banks[name] for name in names if name in self._banks)

    def waiting_for(self, on: Key) -> tuple[Key, ...]:
        """Return the unfinished objects that refer to `on`. A recovered bank must not wake finished ones."""
        with self._lock:
            needed_by = (self._needed_by.get((on.namespace, on.kind, name), ()) for name in (on.name, ANY_NAME))
            return tuple(key for keys in needed_by for key in keys if key != on and not self._objects[key].finished)

    def may_hold_up_runs(self, secret: Key) -> bool:
        """Return True if an unfinished backup or restore refers to the Secret, or a BackupBank that is not ready."""
        with self._lock:
            return any(_may_be_held_up(key, self._objects[key]) for key in self.waiting_for(secret))

    def committed_to(self, bank: Key) -> dict[Key, tuple[str, BackupId, str]]:
        """Return `ResourceSummary.committed` of the VolumeBackups of a BackupBank."""
        with self._lock:
            needed_by = self._needed_by.get((bank.namespace, bank.kind, bank.name), ())
            return {key: found for key in needed_by if (found := self._objects[key].committed)}

    def committed(self, site: str) -> set[BackupId]:
        """Return the backups of a site that have a VolumeBackup in any namespace."""
        with self._lock:
            return {it[1] for summary in self._objects.values() if (it := summary.committed) and it[0] == site}

    def committed_outside(self, namespace: str) -> dict[tuple[str, BackupId], str]:
        """Map site and ID of each backup that has a VolumeBackup in another namespace to that namespace."""
        with self._lock:
            found = ((key.namespace, summary.committed) for key, summary in self._objects.items())
            return {(it[0], it[1]): other for other, it in found if it and other != namespace}

    def bank_uids(self) -> list[str]:
        with self._lock:
            return [key.uid for key in self._banks.values()]

    def count_banks(self) -> Counter[str]:
        """Return the number of BackupBanks in each namespace."""
        with self._lock:
            return Counter(namespace for namespace, _ in self._banks)

    def bank_version(self, namespace: str, name: str) -> str:
        """Return a text that changes when a BackupBank may open other backups than before."""
        with self._lock:
            key = self._banks.get((namespace, name))
            return "" if key is None else self._objects[key].version

    def is_bank_read_only(self, namespace: str, name: str) -> bool:
        with self._lock:
            key = self._banks.get((namespace, name))
            return key is not None and self._objects[key].is_read_only

    def accepts_backups(self, namespace: str, bank: str) -> bool:
        with self._lock:
            key = self._banks.get((namespace, bank))
            return key is not None and self._objects[key].ready and not self._objects[key].is_read_only

    def is_finished(self, key: Key) -> bool:
        with self._lock:
            summary = self._objects.get(key)
            return summary is not None and summary.finished

    def is_at_work(self, key: Key) -> bool:
        """Return True if the object was last seen unfinished, and nobody had deleted it."""
        with self._lock:
            summary = self._objects.get(key)
            return summary is not None and not (summary.finished or summary.deleting)

    def keys(self) -> frozenset[Key]:
        with self._lock:
            return frozenset(self._objects)

    def missing(self, listed: Iterable[Key], kind: str, known_before: frozenset[Key]) -> list[Key]:
        """Return keys of `kind` that were known before a full list began and are not in it."""
        present = set(listed)
        with self._lock:
            known = (*self._objects, *self._unreported)
            return [key for key in known if key.kind == kind and key in known_before and key not in present]

    def _drop_references(self, key: Key, summary: ResourceSummary | None) -> None:
        for kind, name in () if summary is None else summary.references:
            needed = key.namespace, kind, name
            self._needed_by[needed].discard(key)
            if not self._needed_by[needed]:
                del self._needed_by[needed]

    def _index_child(self, key: Key, before: ResourceSummary | None, summary: ResourceSummary) -> Key | None:
        """Index an object under the policy that created it. Return that policy if the entry has changed."""
        if before is not None and before.policy != summary.policy:
            self._drop_child(key, before)  # somebody may have removed its labels
        if summary.made is None:
            return None
        children = self._children.setdefault((key.kind, key.namespace, summary.policy), {})
        changed = children.get(key.name) != summary.made
        children[key.name] = summary.made
        return self._policies.get((key.namespace, summary.policy)) if changed else None

    def _drop_child(self, key: Key, summary: ResourceSummary) -> None:
        owner = key.kind, key.namespace, summary.policy
        children = self._children.get(owner, {})
        # It may already be replaced by a newer object of the same name.
        if summary.made is not None and children.get(key.name) is summary.made:
            del children[key.name]
            if not children:
                del self._children[owner]

    def children(self, namespace: str, policy: str, kind: str = VOLUME_BACKUP) -> tuple[PolicyBackup, ...]:
        """Return the backups of a policy, or its drills if `kind` is VolumeRestore."""
        with self._lock:
            return tuple(self._children.get((kind, namespace, policy), {}).values())

    def is_default_policy(self, key: Key) -> bool:
        with self._lock:
            summary = self._objects.get(key)
            return summary is not None and summary.is_default_policy

    def policy_backups(self, namespace: str) -> list[PolicyBackup]:
        """Return the backups of all policies of a namespace, also of deleted ones."""
        with self._lock:
            groups = (each for owner, each in self._children.items() if owner[:2] == (VOLUME_BACKUP, namespace))
            return [child for each in groups for child in each.values()]

    def select(self, key: Key, project: ProjectKey, volumes: frozenset[VolumeId]) -> None:
        with self._lock:
            self._selected[key] = (project, volumes)

    def selection_of(self, key: Key) -> frozenset[VolumeId] | None:
        """Return the volumes that a policy selected at its last reconciliation, or None if that is unknown."""
        with self._lock:
            project, volumes = self._selected.get(key, (None, frozenset()))
            return None if project is None else volumes

    def of_namesakes(self, key: Key) -> set[VolumeId] | None:
        """Return the volumes that same-named policies in other namespaces select; None until all have listed theirs."""
        with self._lock:
            others = {it for it in (*self._policies.values(), *self._selected) if it.name == key.name}
            found = [self._selected.get(it, (None, frozenset())) for it in others if it.namespace != key.namespace]
            if any(project is None and not volumes for project, volumes in found):
                return None
            return {volume_id for _, volumes in found for volume_id in volumes}

    def keep_selection(self, key: Key) -> None:
        """Keep the last selection of a policy whose volumes cannot be listed now."""
        with self._lock:
            self._selected.setdefault(key, (None, frozenset()))

    def deselect(self, key: Key) -> None:
        with self._lock:
            if self._selected.pop(key, None) is not None:
                remaining = {project for project, _ in self._selected.values()}
                self._unprotected = {owner: n for owner, n in self._unprotected.items() if owner in remaining}

    def unprotected(self, key: Key, project: ProjectKey, volumes: frozenset[VolumeId]) -> frozenset[VolumeId] | None:
        """Return those of a project's `volumes` that no policy of the namespace selects. Return None while a selection
        there is unknown, and for all but the project's first policy by name, so that the volumes are reported once."""
        with self._lock:
            selections = {each: ids for each, (owner, ids) in self._selected.items() if owner == project}
            if key.name != min((each.name for each in selections), default=None):
                return None
            listed_count = sum(each.namespace == project.namespace for each in self._selected)
            if listed_count < sum(namespace == project.namespace for namespace, _ in self._policies):
                return None
            found = volumes.difference(*selections.values())
            self._unprotected[project] = len(found)
            return found

    def phases(self, kind: str) -> Counter[str]:
        found = Counter(summary.phase or "Pending" for _, summary in self._summaries(kind))
        # a phase without objects is reported as 0, or an alert on it would never end
        return Counter({**dict.fromkeys(map(str, Phase), 0), **found})

    def banks(self) -> dict[Name, bool]:
        """Return for each BackupBank whether it is Ready."""
        return {name: summary.ready for name, summary in self._summaries(BACKUP_BANK)}

    def banks_intact(self) -> dict[Name, bool]:
        """Return for each BackupBank that was checked whether the last check found no damage."""
        newest: dict[Name, tuple[str, bool]] = {}
        for (namespace, _), summary in self._summaries(BANK_CHECK):
            if summary.intact is not None:
                for _, bank in summary.references:
                    name = namespace, bank
                    newest[name] = max(summary.intact, newest.get(name, summary.intact))
        return {name: newest[name][1] for name in self.banks() if name in newest}  # a check may outlive its bank

    def copy_lags(self) -> dict[Name, float]:
        """Return for each BackupBank with spec.copyTo the age in seconds of the oldest backup without a copy."""
        return {
            name: max(0.0, time.time() - summary.uncopied_since)
            for name, summary in self._summaries(BACKUP_BANK)
            if summary.uncopied_since is not None
        }

    def set_failing(self, key: Key, *, is_failing: bool) -> None:
        with self._lock:
            (self._failing.add if is_failing else self._failing.discard)(key)

    def policies(self, now: datetime | None = None) -> Gauges:
        """Return the metrics of all VolumeBackupPolicies. They get worse with time even if no status is written."""
        gauges: dict[str, dict[Name, float | None]] = {}
        with self._lock:
            failing = {(key.namespace, key.name) for key in self._failing}
        for name, summary in self._summaries(VOLUME_BACKUP_POLICY):
            metrics = {**summary.figures, "policy_ready": summary.ready and name not in failing}
            if exceeds_rpo(metrics, now or datetime.now(UTC)):
                metrics["policy_rpo_met"] = False
            for gauge, value in metrics.items():
                gauges.setdefault(gauge, {})[name] = value
        return gauges

    def standby_gauges(self) -> Gauges:
        """Return the metrics of all VolumeStandbys. The lag grows with time even if no status is written."""
        gauges: dict[str, dict[Name, float | None]] = {}
        for name, summary in self._summaries(VOLUME_STANDBY):
            metrics = {**summary.figures, "standby_ready": summary.ready}
            oldest = metrics.pop("oldest")
            metrics["standby_lag_seconds"] = None if oldest is None else max(0.0, time.time() - oldest)
            for gauge, value in metrics.items():
                gauges.setdefault(gauge, {})[name] = value
        return gauges

    def unprotected_counts(self) -> dict[tuple[str, str, str], int]:
        with self._lock:
            return {(key.namespace, key.secret_name, key.cloud_name): count for key, count in self._unprotected.items()}

    def _summaries(self, kind: str) -> list[tuple[Name, ResourceSummary]]:
        with self._lock:
            return [((key.namespace, key.name), summary) for key, summary in self._objects.items() if key.kind == kind]
