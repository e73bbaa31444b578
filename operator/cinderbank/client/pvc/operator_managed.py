"""Decides which PVCs need more than a reserved volume, and what to report before the GitOps sync. Pure functions."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from cinderbank import lineage
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.name_resolution import MAX_ORIGINAL_LAG
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.dry_runs import pvc_creator_of
from cinderbank.client.pvc.rollbacks import PvcRestore
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.errors import format_names
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.runs.pvc.creator import Creator, CreatorKind, recorded_owner
from cinderbank.runs.state import required
from cinderbank.text.mappings import deep_merge


def must_create_pvc(planned: PlannedRestore) -> bool:
    return not planned.problem and is_of_controller(planned)


def is_of_controller(planned: PlannedRestore) -> bool:
    """Return True if the check has found that a controller looks for this PVC, even if the restore is refused."""
    creator = planned.check.pvc_creator if planned.check and not planned.check.problem else None
    return creator is not None and creator.kind is CreatorKind.CONTROLLER


def with_create_mode(planned: PlannedRestore) -> PlannedRestore:
    """Return the plan in the mode Create. The modes plan alike as long as the PVC does not exist."""
    target = {"persistentVolumeClaim": {"mode": PvcMode.CREATE.value}}
    return replace(planned, spec=deep_merge(planned.spec, {"target": target}))


def creation_problem(
    planned: PlannedRestore, points: Iterable[Backup], owners: Mapping[str, str]
) -> ObjectProblem | None:
    """Return why this PVC must not be created for its controller automatically, or None. `points` are the backups that
    the user's options allow, and `owners` has the owner of each PVC that exists in the namespace."""
    pvc = planned.pvc
    resolved = required(planned.backup)
    of_site = [it for it in points if it.key.site == resolved.site]
    own = next((it for it in of_site if it.key.backup_id == resolved.backup_id), None)
    owner = recorded_owner(own.tags) if own else ""
    if early := sorted(name for name, other in owners.items() if name == pvc or (owner and other == owner)):
        return explain_reason("ControllerStarted", f"its controller already has these PVCs here: {format_names(early)}")
    in_runs = (it for it in of_site if own and it.pvc == own.pvc and it.at <= own.at and any(_policy_and_run(it)))
    last = max(in_runs, key=lambda it: it.at, default=own)
    if later := sorted({it.pvc[1] for it in of_site if own and last and it.pvc and _outlives(it, own, last)}):
        return explain_reason(
            "ClaimOutdated", f"these PVCs were backed up again after its last backup: {format_names(later)}"
        )
    return None


def _outlives(other: Backup, own: Backup, last: Backup) -> bool:
    """Return True for a later run's backup of a PVC that may be of the same application. `last` is the last backup that
    a policy made of the PVC of `own`, or else `own`."""
    if other.at <= own.at or not other.pvc or not own.pvc or other.pvc == own.pvc:
        return False
    (policy, run), (own_policy, own_run) = _policy_and_run(other), _policy_and_run(last)
    owner = recorded_owner(own.tags)
    if (other.pvc[0], policy) != (own.pvc[0], own_policy) or (owner and owner != recorded_owner(other.tags)):
        return False
    return run > own_run if policy else other.at - own.at > MAX_ORIGINAL_LAG


def _policy_and_run(point: Backup) -> tuple[str, str]:
    """Return a backup's policy and run, or two empty strings. The retry of a failed backup counts for its original
    run."""
    run = lineage.run_from_tags(point.tags, point.backup_name)
    if run is None or not run.first_attempt:
        return "", ""
    return run.maker, run.first_attempt


@dataclass(slots=True)
class SyncReadiness:
    """Whether the applications will find their data after the GitOps sync. A label is NAMESPACE/PVC."""

    problems: dict[str, ObjectProblem] = field(default_factory=dict)
    doubtful: list[str] = field(default_factory=list)
    has_controllers: bool = False
    _notes: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))

    def add(self, label: str, restore: PvcRestore | PlannedRestore) -> None:
        """Record any problem or note for a restore whose PVC the application has not taken yet."""
        if isinstance(restore, PlannedRestore):
            self._add(label, required(restore.check).pvc_creator, restore.pvc_mode, "its restore")
        else:
            self._add(label, pvc_creator_of(restore.view), restore.target.mode, restore.title)

    def _add(self, label: str, creator: Creator | None, mode: str | None, title: str) -> None:
        if creator is None:
            return
        is_reserved = mode == PvcMode.RESERVE
        basis = creator.evidence
        if creator.kind is CreatorKind.UNKNOWN:
            self.problems[label] = explain_reason(
                "ClaimCreatorUnknown", f"it is not known what created this PVC: {basis}"
            )
        elif creator.kind is CreatorKind.CONTROLLER and is_reserved:
            text = f"{title} only reserves the volume, but the PVC appears to belong to a controller ({basis})"
            self.problems[label] = explain_reason("ClaimOnlyReserved", text)
        elif creator.kind is CreatorKind.POD:
            self._notes["these PVCs were ephemeral, so only a Pod of the same name gets their data"].append(label)
        elif creator.guessed:
            done = "their volumes are only reserved" if is_reserved else "they are created with their labels"
            self._notes[f"it is not known whether a controller looks for these PVCs ({basis}); {done}"].append(label)
            self.doubtful.append(label)
        elif creator.kind is CreatorKind.CONTROLLER:
            self._notes[f"these PVCs are created with their labels, for their controller to adopt ({basis})"].append(
                label
            )
            self.has_controllers = True

    def notes(self) -> Iterator[str]:
        return (f"{text}: {', '.join(labels)}" for text, labels in self._notes.items())

    def verdict(self) -> str:
        """Return the message on whether the sync may begin once every volume is restored."""
        if unknown := sorted({*self.problems, *self.doubtful}):
            return (
                f"But it is not known whether the applications of these PVCs will find their data: {format_names(unknown)}."
                " Check them as docs/databases.md describes before you sync."
            )
        if self.has_controllers:
            return "The sync may begin, after any step that a controller needs to adopt its PVCs (docs/databases.md)."
        return "The sync may begin."
