"""An in-memory summary of all our custom resources, kept up to date by the watches.

It serves metrics, wakes objects that wait for others, and finds deletions that a watch has missed. It may be out of
date, so no irreversible decision relies on it: a tick reads its object again, and a policy reads its backups again
before it deletes one. Objects that a policy creates have names that follow from their purpose, so a late view creates
nothing twice.
"""

from __future__ import annotations

import math
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from cinderbank import moved
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupId, VolumeId
from cinderbank.kube.objects import (
    BACKUP_BANK,
    BANK_CHECK,
    RECOVERY_POINT,
    SECRET,
    VOLUME_BACKUP,
    VOLUME_BACKUP_POLICY,
    VOLUME_RESTORE,
    Key,
    Name,
    key_of,
    time_of,
)
from cinderbank.metrics import Gauges
from cinderbank.model import parse_duration
from cinderbank.policy.selection import (
    POLICY_LABEL,
    REPEAT_LABEL,
    RUN_LABEL,
    TRIGGER_LABEL,
    VOLUME_LABEL,
    Attempt,
    Child,
    ChildState,
    Identity,
    identity_of,
    is_child,
    read_run_label,
)
from cinderbank.runs.intents import LOST
from cinderbank.runs.record import Phase

RPO = "policy_rpo_seconds"
OLDEST_POINT = "policy_oldest_recovery_point_timestamp_seconds"


@dataclass(frozen=True, slots=True)
class Project:
    """An OpenStack project, identified by the credentials that a namespace has for it."""

    namespace: str
    secret_name: str
    cloud_name: str


@dataclass(frozen=True, slots=True)
class Known:
    """What the inventory stores of one object."""

    generation: int
    deleting: bool
    phase: str
    ready: bool
    finished: bool
    """True if the object is in a final state, cleaned up, and has not changed since: it needs no tick."""
    references: tuple[tuple[str, str], ...]
    """Kind and name of the objects in its namespace that it depends on."""
    policy: str = ""
    """Name of the policy that created it."""
    made: Child | None = None
    """The object as that policy sees it: one of its backups or drills."""
    figures: Mapping[str, float | None] = field(default_factory=dict)
    """Only for a VolumeBackupPolicy: the values of its metrics."""
    uncopied_since: float | None = None
    """Only for a BackupBank with spec.copyTo: Unix time of the oldest backup without a copy; infinite if every backup
    has one."""
    intact: tuple[str, bool] | None = None
    """Only for a completed BankCheck of a whole bank: the completion time, and whether it found no damage."""
    version: str = ""
    """Only for a BackupBank: changes with its spec and its keys."""
    committed: tuple[str, BackupId, str] | None = None
    """Only for a VolumeBackup that was committed and is not being deleted: site, id, and the reason of status.loss."""


@dataclass(frozen=True, slots=True)
class Seen:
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


class Inventory:
    """See the module; thread-safe."""

    def __init__(self) -> None:
        self._objects: dict[Key, Known] = {}
        self._needed_by: dict[tuple[str, str, str], set[Key]] = {}
        """The objects that depend on an object, by its namespace, kind and name."""
        self._made: dict[tuple[str, str, str], dict[str, Child]] = {}
        """The objects that a policy has created, by kind, namespace and policy, then by name."""
        self._policies: dict[Name, Key] = {}
        self._selected: dict[Key, tuple[Project | None, frozenset[VolumeId]]] = {}
        """The project and volumes that each policy selected at its last tick; empty after a start."""
        self._failing: set[Key] = set()
        """The policies whose last tick raised an error. Their status may not say so."""
        self._banks: dict[Name, Key] = {}
        self._unprotected: dict[Project, int] = {}
        self._lock = threading.RLock()

    def see(self, raw: Mapping[str, Any]) -> Seen:
        """Stores the current state of an object. Our own status writes return as events too, and do not cause another
        tick."""
        key, known = key_of(raw), known_of(raw)
        with self._lock:
            before = self._objects.get(key)
            self._objects[key] = known
            # Users change these two. The rest is written by the operator.
            changed = before is None or (before.generation, before.deleting) != (known.generation, known.deleting)
            must_run = changed and not known.finished
            changed = changed or (before is not None and (before.ready, before.version) != (known.ready, known.version))
            if before is None or before.references != known.references:
                self._unlink(key, before)
                for kind, name in known.references:
                    self._needed_by.setdefault((key.namespace, kind, name), set()).add(key)
            policy = self._take_made(key, before, known)
            if key.kind == VOLUME_BACKUP_POLICY:
                self._policies[key.namespace, key.name] = key
            elif key.kind == BACKUP_BANK:
                self._banks[key.namespace, key.name] = key
            wakes = self.waiting_for(key) if changed else ()
        secrets = () if known.finished else [name for kind, name in known.references if kind == SECRET]
        return Seen(
            key, must_run, wakes, policy,
            tuple(Key(SECRET, key.namespace, name, "") for name in secrets),
            time_of(_mapping(raw.get("status")).get("nextTryTime")) if before is None else None,
        )  # fmt: skip

    def forget(self, key: Key) -> tuple[Key, ...]:
        """Removes an object that is gone; returns the objects that depended on it."""
        with self._lock:
            known = self._objects.pop(key, None)
            if known is None:
                return ()
            self._unlink(key, known)
            self._drop_made(key, known)
            for named in (self._policies, self._banks):
                if named.get((key.namespace, key.name)) == key:
                    del named[key.namespace, key.name]
            self.deselect(key)
            self._failing.discard(key)
            # A policy repeats a drill that was deleted, and must not count a backup that went without a finalizer.
            is_news = key.kind == VOLUME_RESTORE or (known.made is not None and known.made.state is ChildState.GOOD)
            policy = self._policies.get((key.namespace, known.policy)) if is_news else None
            return self.waiting_for(key) + ((policy,) if policy else ())

    def waiting_for(self, on: Key) -> tuple[Key, ...]:
        """Returns the unfinished objects that refer to this one. Thousands of finished ones must not be processed when
        a bank is available again."""
        with self._lock:
            needed_by = self._needed_by.get((on.namespace, on.kind, on.name), ())
            return tuple(key for key in needed_by if not self._objects[key].finished)

    def committed_to(self, bank: Key) -> dict[Key, tuple[str, BackupId, str]]:
        """Returns `Known.committed` of the VolumeBackups of a BackupBank."""
        with self._lock:
            needed_by = self._needed_by.get((bank.namespace, bank.kind, bank.name), ())
            return {key: found for key in needed_by if (found := self._objects[key].committed)}

    def bank_version(self, namespace: str, name: str) -> str:
        """Returns a text that changes when a BackupBank may open other backups than before."""
        with self._lock:
            key = self._banks.get((namespace, name))
            return "" if key is None else self._objects[key].version

    def is_finished(self, key: Key) -> bool:
        with self._lock:
            known = self._objects.get(key)
            return known is not None and known.finished

    def keys(self) -> frozenset[Key]:
        with self._lock:
            return frozenset(self._objects)

    def missing(self, listed: Iterable[Key], kind: str, known_before: frozenset[Key]) -> list[Key]:
        """Returns keys of `kind` that were known before a full list began and are not in it."""
        present = set(listed)
        with self._lock:
            return [key for key in self._objects if key.kind == kind and key in known_before and key not in present]

    def _unlink(self, key: Key, known: Known | None) -> None:
        for kind, name in () if known is None else known.references:
            needed = key.namespace, kind, name
            self._needed_by[needed].discard(key)
            if not self._needed_by[needed]:
                del self._needed_by[needed]

    # What each policy has created and which volumes it selects.

    def _take_made(self, key: Key, before: Known | None, known: Known) -> Key | None:
        """Returns the policy that this change concerns, if any."""
        if before is not None and before.policy != known.policy:
            self._drop_made(key, before)  # somebody may have removed its labels
        if known.made is None:
            return None
        made = self._made.setdefault((key.kind, key.namespace, known.policy), {})
        changed = made.get(key.name) != known.made
        made[key.name] = known.made
        return self._policies.get((key.namespace, known.policy)) if changed else None

    def _drop_made(self, key: Key, known: Known) -> None:
        owner = key.kind, key.namespace, known.policy
        made = self._made.get(owner, {})
        # It may already be replaced by a newer object of the same name.
        if known.made is not None and made.get(key.name) is known.made:
            del made[key.name]
            if not made:
                del self._made[owner]

    def children(self, namespace: str, policy: str, kind: str = VOLUME_BACKUP) -> tuple[Child, ...]:
        """Returns the backups of a policy; with the kind VolumeRestore its drills."""
        with self._lock:
            return tuple(self._made.get((kind, namespace, policy), {}).values())

    def select(self, key: Key, project: Project, volumes: frozenset[VolumeId]) -> None:
        """Stores which volumes a policy selects."""
        with self._lock:
            self._selected[key] = (project, volumes)

    def keep_selection(self, key: Key) -> None:
        """Called when the volumes of a policy cannot be listed: its last selection stays valid."""
        with self._lock:
            self._selected.setdefault(key, (None, frozenset()))

    def deselect(self, key: Key) -> None:
        """Removes the selection of a policy that is being deleted."""
        with self._lock:
            if self._selected.pop(key, None) is not None:
                left = {project for project, _ in self._selected.values()}
                self._unprotected = {of: n for of, n in self._unprotected.items() if of in left}

    def unprotected(self, key: Key, project: Project, volumes: frozenset[VolumeId]) -> frozenset[VolumeId] | None:
        """Returns those of a project's `volumes` that no policy of the namespace selects. Returns None if the selection
        of a policy in the namespace is not known yet. Only the first policy of a project, by name, gets a result, so
        that it is reported once."""
        with self._lock:
            selections = {each: ids for each, (of, ids) in self._selected.items() if of == project}
            if key.name != min((each.name for each in selections), default=None):
                return None
            known = sum(each.namespace == project.namespace for each in self._selected)
            if known < sum(namespace == project.namespace for namespace, _ in self._policies):
                return None
            found = volumes.difference(*selections.values())
            self._unprotected[project] = len(found)
            return found

    # Values of metrics.

    def phases(self, kind: str) -> Counter[str]:
        """Returns the number of objects of a kind in each phase. An object without a phase counts as Pending."""
        found = Counter(known.phase or "Pending" for _, known in self._of_kind(kind))
        # a phase without objects is reported as 0, or an alert on it would never end
        return Counter({**dict.fromkeys(map(str, Phase), 0), **found})

    def banks(self) -> dict[Name, bool]:
        """Returns for each BackupBank whether it is Ready."""
        return {name: known.ready for name, known in self._of_kind(BACKUP_BANK)}

    def banks_intact(self) -> dict[Name, bool]:
        """Returns for each BackupBank that was checked whether the last check found no damage."""
        newest: dict[Name, tuple[str, bool]] = {}
        for (namespace, _), known in self._of_kind(BANK_CHECK):
            if known.intact is not None:
                for _, bank in known.references:
                    name = namespace, bank
                    newest[name] = max(known.intact, newest.get(name, known.intact))
        return {name: newest[name][1] for name in self.banks() if name in newest}  # a check may outlive its bank

    def copy_lags(self) -> dict[Name, float]:
        """Returns for each BackupBank with spec.copyTo the age in seconds of the oldest backup without a copy."""
        return {
            name: max(0.0, time.time() - known.uncopied_since)
            for name, known in self._of_kind(BACKUP_BANK)
            if known.uncopied_since is not None
        }

    def set_failing(self, key: Key, *, is_failing: bool) -> None:
        """Stores whether the last tick of a policy raised an error."""
        with self._lock:
            (self._failing.add if is_failing else self._failing.discard)(key)

    def policies(self, now: datetime | None = None) -> Gauges:
        """Returns the metrics of all VolumeBackupPolicies. They get worse with time even if no status is written."""
        found: dict[str, dict[Name, float | None]] = {}
        with self._lock:
            failing = {(key.namespace, key.name) for key in self._failing}
        for name, known in self._of_kind(VOLUME_BACKUP_POLICY):
            figures = {**known.figures, "policy_ready": known.ready and name not in failing}
            if _is_late(figures, now or datetime.now(UTC)):
                figures["policy_rpo_met"] = False
            for gauge, value in figures.items():
                found.setdefault(gauge, {})[name] = value
        return found

    def unprotected_counts(self) -> dict[tuple[str, str, str], int]:
        """Returns the number of unprotected volumes by namespace, Secret and cloud."""
        with self._lock:
            return {(of.namespace, of.secret_name, of.cloud_name): count for of, count in self._unprotected.items()}

    def _of_kind(self, kind: str) -> list[tuple[Name, Known]]:
        with self._lock:
            return [((key.namespace, key.name), known) for key, known in self._objects.items() if key.kind == kind]


# Reads custom resources. Anybody may have written their fields, so an unexpected value is ignored and never an error.


def known_of(raw: Mapping[str, Any]) -> Known:
    kind, metadata = raw["kind"], raw["metadata"]
    spec, status = _mapping(raw.get("spec")), _mapping(raw.get("status"))
    phase = status.get("phase")
    made = child_of(raw) if kind in (VOLUME_BACKUP, VOLUME_RESTORE) else None
    return Known(
        generation=metadata.get("generation", 0),
        deleting="deletionTimestamp" in metadata,
        phase=sys.intern(phase) if isinstance(phase, str) else "",
        ready=_is(status, "Ready") is True,
        finished=_has_ended(kind, status)
        and not any(str(_mapping(each).get("step")).startswith(LOST) for each in status.get("intents") or ())
        and status.get("observedGeneration") == metadata.get("generation", 0)
        and "deletionTimestamp" not in metadata,
        references=tuple(dict.fromkeys(_references(spec))),  # one Secret may be named twice
        policy="" if made is None else sys.intern(metadata["labels"][POLICY_LABEL]),
        made=made,
        figures=_figures(raw) if kind == VOLUME_BACKUP_POLICY else {},
        version=_bank_version(metadata, status) if kind == BACKUP_BANK else "",
        uncopied_since=_uncopied_since(status),
        committed=_committed(status) if kind == VOLUME_BACKUP and "deletionTimestamp" not in metadata else None,
        intact=(str(status.get("completedTime")), _is(status, "Intact") is True)
        if kind == BANK_CHECK and "backupID" not in spec and _has_ended(kind, status)
        else None,
    )


def _bank_version(metadata: Mapping[str, Any], status: Mapping[str, Any]) -> str:
    keys = _mapping(status.get("encryption"))
    about = metadata.get("uid"), metadata.get("generation"), status.get("bankID"), _is(status, "Stalled")
    return repr((*about, keys.get("keyIDs"), keys.get("removedKeyIDs")))


def _has_ended(kind: str, status: Mapping[str, Any]) -> bool:
    if kind == BANK_CHECK:
        return status.get("phase") in ("Completed", "Failed")
    return _mapping(status.get("outcome")).get("final") is True


def _committed(status: Mapping[str, Any]) -> tuple[str, BackupId, str] | None:
    site, backup_id = status.get("site"), status.get("backupID")
    if _mapping(status.get("outcome")).get("phase") != "Completed" or not (site and backup_id):
        return None
    return sys.intern(str(site)), BackupId(str(backup_id)), str(_mapping(status.get("loss")).get("reason", ""))


def _uncopied_since(status: Mapping[str, Any]) -> float | None:
    copies = _mapping(status.get("copies"))
    since = time_of(copies.get("oldestMissingTime"))
    if since is None and copies.get("reason"):  # while the banks cannot be compared, new backups are not counted
        since = time_of(_condition(status, "Copied").get("lastTransitionTime"))
    if since is not None:
        return since.timestamp()
    return math.inf if isinstance(copies.get("missing"), int) else None


def _references(spec: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    source = _mapping(spec.get("source"))
    in_bank = _mapping(source.get("bank"))
    of_template = _mapping(_mapping(spec.get("template")).get("spec"))
    for kind, reference in (
        (BACKUP_BANK, of_template.get("bankRef")),
        (BACKUP_BANK, spec.get("bankRef")),
        (BACKUP_BANK, in_bank.get("bankRef")),
        (BACKUP_BANK, spec.get("copyTo")),
        (VOLUME_BACKUP, source.get("backupRef")),
        (RECOVERY_POINT, source.get("recoveryPointRef")),
    ):
        name = _mapping(reference).get("name")
        if isinstance(name, str):
            yield kind, sys.intern(name)
    store = _mapping(spec.get("s3"))
    for reference, key in (
        (spec.get("cloudCredentialsRef"), "secretName"),
        (of_template.get("cloudCredentialsRef"), "secretName"),
        (store.get("credentialsSecretRef"), "name"),
        (store.get("caSecretRef"), "name"),
        (_mapping(spec.get("encryption")).get("keySecretRef"), "name"),
    ):
        name = _mapping(reference).get(key)
        if isinstance(name, str):
            yield SECRET, sys.intern(name)


def child_of(raw: Mapping[str, Any]) -> Child | None:
    """Reads a VolumeBackup or a restore drill that a policy has created; None for any other object."""
    metadata, spec, status = raw["metadata"], _mapping(raw.get("spec")), _mapping(raw.get("status"))
    labels = metadata.get("labels") or {}
    is_drill = raw.get("kind") == VOLUME_RESTORE  # backups in a list have no kind
    if POLICY_LABEL not in labels or (is_drill and spec.get("drill") is not True):
        return None
    if not is_child(metadata["name"], labels, drill=is_drill):
        return None
    run_at = read_run_label(labels[RUN_LABEL])
    assert run_at is not None  # is_child has read it
    # A clean-up that fails for days must not keep the volume from its next backups.
    outcome = _mapping(status.get("outcome"))
    is_left = "phase" in outcome and _condition(status, "CleanedUp").get("reason") == "CleanUpFailing"
    phase = outcome["phase"] if is_left else status.get("phase")
    state = ChildState.GOOD if phase == "Completed" else ChildState.FAILED
    if is_drill:
        verified = {True: ChildState.GOOD, False: ChildState.DIFFERENT, None: ChildState.FAILED}
        state = verified[_is(status, "Verified")]
    elif state is ChildState.GOOD and _is(status, "Banked") is False:
        state = ChildState.LOST
    if "deletionTimestamp" in metadata:
        state = ChildState.LEAVING
    elif not (is_left or _has_ended(VOLUME_BACKUP, status)):
        state = ChildState.WORKING
    failures = status.get("failures")
    has_reason = is_drill and (state is not ChildState.WORKING or (isinstance(failures, int) and failures > 0))
    is_stalled = state is ChildState.WORKING and _is(status, "Stalled") is True
    has_reason = has_reason or is_stalled or state is ChildState.FAILED
    told = _condition(status, "Ready") or _condition(status, "Stalled")
    in_set = _mapping(spec.get("set"))
    backup_id, site = status.get("backupID"), status.get("site")
    is_written = state is not ChildState.WORKING or bool(_condition(status, "Reconciling"))
    is_stored = isinstance(backup_id, str) and isinstance(site, str)
    server = _mapping(spec.get("server"))
    needed = (each["volumeID"] for each in server.get("volumes", ()) if not each.get("excluded"))
    return Child(
        name=metadata["name"],
        uid=metadata["uid"],
        volume_id=VolumeId(labels[VOLUME_LABEL]),
        run_at=run_at,
        state=state,
        point_at=_point_at(status, run_at),
        ended_at=time_of(status.get("completionTime") or (outcome.get("time") if is_left else None)),
        hold=spec.get("hold") is True,
        encrypted=_mapping(status.get("source")).get("encrypted") is True and status.get("transport") != "Device",
        bank=sys.intern(str(_mapping(spec.get("bankRef")).get("name", ""))),
        stored=(str(site), BackupId(str(backup_id))) if is_stored else None,
        reason=str(told.get("reason", "")) if has_reason else "",
        trigger=labels.get(TRIGGER_LABEL, ""),
        server_id=sys.intern(server.get("id", "")),
        server_volumes=tuple(VolumeId(sys.intern(each)) for each in needed),
        no_status_since=None if is_written else time_of(metadata.get("creationTimestamp")),
        set_name=sys.intern(str(in_set.get("name", ""))),
        set_size=size if isinstance(size := in_set.get("size"), int) else 1,
        has_hooks=bool(spec.get("hooks") or _condition(status, "Consistent")),
        is_consistent=_is_of_its_set(status, "Consistent") is True,
        is_apart=_is_of_its_set(status, "Together") is False,
        is_canceled=phase == "Canceled" or (spec.get("cancel") is True and state is ChildState.FAILED),
        attempt=Attempt.read(labels.get(REPEAT_LABEL, "")),
        identity=_identity(metadata.get("namespace", ""), labels[VOLUME_LABEL], status),
    )


def _is_of_its_set(status: Mapping[str, Any], type_: str) -> bool | None:
    """As `_is`, but only about the members that the set had."""
    return _condition(status, type_).get("reason") == "SetPartial" or _is(status, type_)


def _identity(namespace: str, volume_id: str, status: Mapping[str, Any]) -> Identity | None:
    source, claim = _mapping(status.get("source")), _mapping(status.get("persistentVolumeClaim")).get("name")
    if not source:
        return None
    metadata = {key: str(value) for key, value in _mapping(source.get("metadata")).items()}
    return identity_of(volume_id, str(source.get("name", "")), metadata, f"{namespace}/{claim}" if claim else "")


def _point_at(status: Mapping[str, Any], run_at: datetime) -> datetime:
    """The time of the data, limited to the operator's own start and end times. The snapshot time comes from the cloud's
    clock, which may be wrong: with a clock that is ahead, one backup would be the newest for a long time."""
    taken, ended = time_of(status.get("snapshotTime")), time_of(status.get("completionTime"))
    point_at = run_at if taken is None else max(taken, run_at)
    return point_at if ended is None else min(point_at, ended)


def is_late(policy: Mapping[str, Any], now: datetime) -> bool:
    """True if a recovery point in the status of a policy is older than its spec.rpo."""
    return _is_late(_figures(policy), now)


def _is_late(figures: Mapping[str, float | None], now: datetime) -> bool:
    rpo_seconds, oldest = figures[RPO], figures[OLDEST_POINT]
    return rpo_seconds is not None and oldest is not None and now.timestamp() - oldest > rpo_seconds


def _oldest_point(raw: Mapping[str, Any]) -> float | None:
    status, created = _mapping(raw.get("status")), time_of(raw["metadata"].get("creationTimestamp"))
    found = time_of(status.get("oldestRecoveryPoint"))
    if found is None and created is not None:  # no tick of this release has succeeded
        volumes = status.get("volumes")
        points = (
            time_of(each.get("recoveryPoint")) or max(created, time_of(each.get("createdTime")) or created)
            for each in map(_mapping, volumes if isinstance(volumes, list) else ())
        )
        found = min(points, default=created)
    return None if found is None else found.timestamp()


def _rpo_seconds(spec: Mapping[str, Any]) -> float | None:
    try:
        return parse_duration(str(spec.get("rpo", "")), "spec.rpo").total_seconds()
    except InvalidSpec:
        return None


def _figures(raw: Mapping[str, Any]) -> dict[str, float | None]:
    def count(value: object) -> int:
        return value if isinstance(value, int) and value >= 0 else 0

    status = _mapping(raw.get("status"))
    success = time_of(status.get("lastSuccessTime"))
    hooks_failed = _condition(status, "Consistent").get("reason") == "HooksFailed"
    return {
        RPO: _rpo_seconds(_mapping(raw.get("spec"))),
        OLDEST_POINT: _oldest_point(raw),
        "policy_backups_failing": _is(status, "BackupsSucceeded") is False or hooks_failed,
        "policy_rpo_met": _is(status, "RPOMet"),
        "policy_drilled": _is(status, "Drilled"),
        "policy_volumes_selected": count(status.get("volumesSelected")),
        "policy_volumes_covered": count(status.get("volumesCovered")),
        "policy_missed_runs": count(status.get("missedRuns")),
        "policy_last_success_timestamp_seconds": None if success is None else success.timestamp(),
    }


def _is(status: Mapping[str, Any], type_: str) -> bool | None:
    """The status of a condition as a boolean; None if it is Unknown or missing."""
    found = _condition(status, type_).get("status")
    return found == "True" if found in ("True", "False") else None


def _condition(status: Mapping[str, Any], type_: str) -> Mapping[str, Any]:
    """Returns the condition of this type; empty if there is none."""
    conditions = status.get("conditions")
    for each in conditions if isinstance(conditions, list) else ():
        if isinstance(each, Mapping) and each.get("type") == type_:
            return each
    return {}


def _mapping(value: object) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}


if not TYPE_CHECKING:
    __getattr__ = moved.names_of(__name__)
