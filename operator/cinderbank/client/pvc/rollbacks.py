"""Makes the sets of VolumeRestores that replace the volumes of PVCs, and finds them again. Pure functions.

A command keeps nothing on the user's machine. Each restore has a digest of the user's request, the *order*, as a label.
So the same command finds what it has begun:

| the last set of the order | the same command |
|---|---|
| is running | follows it |
| lacks members | creates them if its plan agrees; else it cancels the set and begins anew |
| is failing | waits for its end, and begins anew |
| was completed within an hour, no command has reported that, and the PVCs still have its volumes | reports it |
| has ended otherwise | begins anew |
"""

import json
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from hashlib import blake2b

from cinderbank.api.run_status import PvcStatus
from cinderbank.api.view import EPOCH, VolumeRestore, or_empty, view_as
from cinderbank.api.volume_restore import BankSource, PvcTarget, RollbackStatus, VolumeRestoreSpec
from cinderbank.client.advice import is_ready
from cinderbank.client.cluster import title
from cinderbank.client.spec_overrides import with_fields
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.model import API_VERSION, GROUP
from cinderbank.restore.pvc_state import ORDER_LABEL, PvcMode, RollbackDecision, RollbackStage
from cinderbank.runs.state import TERMINAL_PHASES
from cinderbank.text.mappings import deep_merge

REPORTED_ANNOTATION = f"{GROUP}/reported"
"""On one member of a set: a command has shown its result."""
MAX_UNREPORTED_AGE = timedelta(hours=1)
MAX_REPEAT_DELAY = timedelta(days=1)
"""For so long, the same request is a repeat of a failed one, and not a new decision."""


def digest(*parts: object) -> str:
    return blake2b(json.dumps(parts, sort_keys=True).encode(), digest_size=8).hexdigest()


class PvcRestore:
    """A VolumeRestore into a PVC. `pvc` is the PVC's name, and `rollback` the status of the rollback or reservation."""

    def __init__(self, raw: Raw) -> None:
        self.raw, self.view = raw, VolumeRestore(raw)
        self.name, self.title = self.view.metadata.name, title(raw)
        self.target = or_empty(self.view.spec.target.persistent_volume_claim, PvcTarget)
        self.pvc = self.target.name
        self.rollback = or_empty(self.view.status.rollback, RollbackStatus)

    @property
    def undoes(self) -> str:
        named = self.view.spec.source.undo_ref
        return named.name if named else ""

    @property
    def is_rollback(self) -> bool:
        return self.target.mode is PvcMode.REPLACE and not self.view.spec.dry_run

    @property
    def is_completed(self) -> bool:
        return is_ready(self.raw)

    @property
    def has_ended(self) -> bool:
        return self.is_completed or self.view.status.phase in TERMINAL_PHASES

    @property
    def is_committed(self) -> bool:
        return self.rollback.stage in (RollbackStage.COMMITTED, RollbackStage.CLOSED, RollbackStage.STOPPED)

    @property
    def is_given_up(self) -> bool:
        """True if the restore has failed or was canceled, or is going to end that way."""
        outcome = self.view.status.outcome
        if outcome and outcome.phase:
            return outcome.phase != "Completed"
        if self.rollback.decision is RollbackDecision.REVERTING:
            return True
        return (self.view.spec.cancel or self.view.is_deleting) and not self.is_committed

    @property
    def age(self) -> tuple[datetime, datetime, str]:
        created_at = self.view.metadata.creation_timestamp or EPOCH
        return created_at, self.rollback.at if self.rollback.stage else created_at, self.name


@dataclass(frozen=True, slots=True)
class RollbackRestores:
    """The existing restores of one rollback or undo. A restore without a set counts as a set of one."""

    members: Sequence[PvcRestore]

    @property
    def name(self) -> str:
        first = self.members[0]
        return first.target.set.name if first.target.set else first.name

    @property
    def size(self) -> int:
        return max(each.target.set.size if each.target.set else 1 for each in self.members)

    @property
    def request_id(self) -> str:
        return self.members[0].view.metadata.labels.get(ORDER_LABEL, "")

    @property
    def pvcs(self) -> list[str]:
        return [each.pvc for each in self.members]

    @property
    def has_ended(self) -> bool:
        return all(each.has_ended for each in self.members)

    @property
    def is_at_work(self) -> bool:
        """True if the rollback is running, and the operator needs nothing more from a command."""
        if any(each.is_committed for each in self.members):
            return not self.has_ended
        return len(self.members) >= self.size and not self.has_ended and not self.is_failing

    @property
    def is_failing(self) -> bool:
        return any(each.is_given_up for each in self.members)

    def agrees_with(self, specs: Mapping[str, Raw]) -> bool:
        """Return True if the existing members fit the set that `specs` describes, which has a spec for each PVC."""
        wanted = {pvc: _match_key(view_as(VolumeRestoreSpec, spec)) for pvc, spec in specs.items()}
        return self.size == len(specs) and all(wanted.get(it.pvc) == _match_key(it.view.spec) for it in self.members)


def _match_key(spec: VolumeRestoreSpec) -> tuple[object, ...]:
    bank, undone = or_empty(spec.source.bank, BankSource), spec.source.undo_ref
    old_volume = or_empty(spec.target.persistent_volume_claim, PvcTarget).old_volume
    return bank.site, bank.backup_id, undone and undone.name, old_volume


class RestoreHistory:
    """The restores into the PVCs of one namespace, oldest first, without dry runs. `rollbacks` has the rollback sets."""

    def __init__(self, restores: Iterable[Raw]) -> None:
        found = (each for each in map(PvcRestore, restores) if each.pvc and not each.view.spec.dry_run)
        self.by_name = {each.name: each for each in sorted(found, key=lambda each: each.age)}
        self._by_pvc: dict[str, list[PvcRestore]] = defaultdict(list)
        sets: dict[tuple[bool, str], list[PvcRestore]] = defaultdict(list)
        for each in self.by_name.values():
            self._by_pvc[each.pvc].append(each)
            if each.is_rollback:
                sets[(True, each.target.set.name) if each.target.set else (False, each.name)].append(each)
        self.rollbacks = [RollbackRestores(sorted(members, key=lambda each: each.pvc)) for members in sets.values()]

    def into(self, pvc: str) -> Sequence[PvcRestore]:
        return self._by_pvc.get(pvc, ())

    def rollback_of(self, name: str) -> RollbackRestores | None:
        return next(
            (rollback for rollback in self.rollbacks if any(each.name == name for each in rollback.members)), None
        )

    def new_volume(self, restore: PvcRestore) -> str:
        """Return the PersistentVolume that the restore gives to its PVC."""
        if undone := self.by_name.get(restore.undoes):
            return undone.rollback.old_volume
        return or_empty(restore.view.status.pvc, PvcStatus).persistent_volume

    def restore_that_provided(self, pvc: str, volume: str) -> PvcRestore | None:
        """Return the last completed restore that gave the PVC this PersistentVolume."""
        found = (each for each in reversed(self.into(pvc)) if each.is_completed and self.new_volume(each) == volume)
        return next(found, None) if volume else None

    def at_work(self, pvc: str) -> PvcRestore | None:
        """Return the running restore that is going to give this PVC a volume."""
        return next((each for each in self.into(pvc) if not each.has_ended and not each.is_given_up), None)

    def require_free(self, pvcs: Iterable[str], own: RollbackRestores | None) -> None:
        """Raise InvalidSpec if a restore outside the set `own` is running for one of the PVCs."""
        if others := [it for pvc in pvcs if (it := self.at_work(pvc)) and not (own and it in own.members)]:
            namespace = others[0].view.metadata.namespace
            raise InvalidSpec(
                f"another restore is in progress for {', '.join(each.pvc for each in others)}. Wait for it, or"
                f" cancel it: `cinderbank cancel {' '.join(each.title for each in others)} -n {namespace}`",
                reason="ClaimTaken",
            )

    def unfinished(self, request_id: str) -> RollbackRestores | None:
        return next(
            (each for each in reversed(self.rollbacks) if each.request_id == request_id and not each.has_ended), None
        )

    def first_failed_at(self, request_id: str, now: datetime) -> datetime | None:
        """Return when the request with the digest `request_id` was first made, if it has only failed since."""
        first_at = None
        for rollback in reversed(self.rollbacks):
            created_at = min(each.age[0] for each in rollback.members)
            if now - created_at > MAX_REPEAT_DELAY:
                break
            if rollback.request_id != request_id:
                continue
            if not rollback.has_ended:
                continue  # this is the repeat itself, which was interrupted
            if not any(each.view.status.phase == "Failed" for each in rollback.members):
                break  # it was completed or canceled, so what follows is a new decision
            first_at = created_at
        return first_at

    def unreported(self, request_id: str, volumes: Mapping[str, str], now: datetime) -> RollbackRestores | None:
        """Return a recently completed rollback with the request digest `request_id` that is still in force, and that no
        command has reported. `volumes` has the present PersistentVolume of each PVC."""
        for rollback in (each for each in reversed(self.rollbacks) if each.request_id == request_id):
            ended_at = max(each.view.status.completed_at or now for each in rollback.members)
            is_reported = any(REPORTED_ANNOTATION in each.view.metadata.annotations for each in rollback.members)
            is_in_force = all(
                self.restore_that_provided(each.pvc, volumes.get(each.pvc, "")) is each for each in rollback.members
            )
            if is_in_force and not is_reported and now - ended_at <= MAX_UNREPORTED_AGE:
                return rollback
        return None

    def new_set_name(self, request_id: str, specs: Mapping[str, Raw]) -> str:
        """Return an unused set name. Equal commands that see the same sets get the same one, so only one set is
        created."""
        return f"swap-{digest(request_id, specs, [each.name for each in self.rollbacks])}"


def with_replace_mode(spec: Raw, pvc: str, old_volume: str) -> Raw:
    target = {"persistentVolumeClaim": {"name": pvc, "mode": PvcMode.REPLACE.value, "oldVolume": old_volume}}
    return deep_merge(with_reclaim_default(spec), {"target": target})


def with_reclaim_default(spec: Raw) -> Raw:
    return deep_merge({"target": {"persistentVolumeClaim": {"reclaimPolicy": "Inherit"}}}, spec)


def build_set_members(set_name: str, request_id: str, specs: Mapping[str, Raw]) -> dict[str, Raw]:
    in_set = {"target": {"persistentVolumeClaim": {"set": {"name": set_name, "size": len(specs)}}}}
    labels = {"metadata": {"labels": {ORDER_LABEL: request_id}}} if request_id else {}
    return {
        pvc: deep_merge(build_named_restore(pvc, set_name, deep_merge(spec, in_set)), labels)
        for pvc, spec in specs.items()
    }


def build_retry_sets(history: RestoreHistory, names: Collection[str], fields: Sequence[tuple[str, str]]) -> list[Raw]:
    """Return restores that retry the sets of the failed `names`. Only those named get `fields`. Raises InvalidSpec."""
    bodies: list[Raw] = []
    for rollback in (each for each in history.rollbacks if any(it.name in names for it in each.members)):
        first = rollback.members[0].title
        if not rollback.has_ended:
            raise InvalidSpec(
                f"the set of {first} can only be retried as a whole, and has not finished yet; try again later"
            )
        if len(rollback.members) < rollback.size:
            raise InvalidSpec(
                f"the set of {first} has only {len(rollback.members)} of its {rollback.size} VolumeRestores; run the"
                " `cinderbank rollback` command again instead"
            )
        specs = {
            it.pvc: with_fields(
                VOLUME_RESTORE, deep_merge(it.raw["spec"], {"cancel": None}), fields if it.name in names else ()
            )
            for it in rollback.members
            if not it.is_completed
        }
        bodies += build_set_members(
            history.new_set_name(rollback.request_id, specs), rollback.request_id, specs
        ).values()
    return bodies


def build_named_restore(pvc: str, occasion: object, spec: Raw) -> Raw:
    """Return a VolumeRestore whose name follows from the PVC and `occasion`, so that it cannot be created twice."""
    name = f"{re.sub('[^a-z0-9]+', '-', pvc)[:50].strip('-')}-{digest(pvc, occasion)[:10]}"
    return {"apiVersion": API_VERSION, "kind": VOLUME_RESTORE, "metadata": {"name": name}, "spec": spec}
