"""The plan for one namespace, and the objects that follow from it. plan_namespace.py fills it in."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.move import backups, sides
from cinderbank.client.move.direction import Ancestry
from cinderbank.client.move.record import Attempt, MoveRecord, is_untouched
from cinderbank.client.move.request import MoveRequest, names_pvc
from cinderbank.client.move.restores import TargetState, order_of
from cinderbank.client.move.sides import Side
from cinderbank.client.pvc.disaster_recovery import with_reserve_mode
from cinderbank.client.pvc.rollbacks import PvcRestore, with_replace_mode
from cinderbank.client.run_specs import UserBackupRequest, backup_source, restore_spec
from cinderbank.facts import VolumeFacts
from cinderbank.kube.objects import Raw
from cinderbank.lineage import MOVED_TO_TAG
from cinderbank.runs.quota import QuotaNeed


@dataclass(frozen=True, slots=True)
class PvcMove:
    volume: VolumeFacts
    """The source's volume."""
    old_volume: str
    """The target's PersistentVolume that the plan has checked, and that alone may be replaced. Empty if there is none."""
    uses_delta: bool
    reservation: str = ""
    """The VolumeRestore that has reserved `volume` at the source, if it has not ended yet."""


@dataclass
class NamespacePlan:
    request: MoveRequest
    source: Side
    target: Side
    pvcs: dict[str, PvcMove] = field(default_factory=dict)
    has_moved: bool = False
    reuses_run: bool = False
    """True if the final run of `interrupted` still has the data of all source volumes."""
    underway: Mapping[str, PvcRestore] = field(default_factory=dict)
    """The restores of that run, by PVC."""
    rows: list[dict[str, Any]] = field(default_factory=list)
    quota_needs: list[QuotaNeed] = field(default_factory=list)
    warnings: list[tuple[str, str]] = field(default_factory=list)
    """The subject and the text of each. Many PVCs may share a text."""
    problems: dict[str, ObjectProblem] = field(default_factory=dict)

    @property
    def namespace(self) -> str:
        return self.source.cluster.namespace

    @cached_property
    def record(self) -> MoveRecord:
        """What earlier commands have recorded about this direction, without the volumes that no PVC has any more."""
        stored = self.source.record
        if stored is None or stored.target_site != self.target.site:
            return MoveRecord(source_site=self.source.site, target_site=self.target.site)
        bound = {self.source.cinder_id(self.source.volume_name(each)) for each in self.source.pvcs}
        return stored.model_copy(update={"moved": {key: it for key, it in stored.moved.items() if key in bound}})

    @property
    def interrupted(self) -> Attempt | None:
        return self.record.attempt

    @property
    def is_outdated(self) -> bool:
        """True if a source volume was used after an interrupted move had begun its final run."""
        attempt = self.interrupted
        if attempt is None:
            return False
        volumes = (each.volume for each in self.pvcs.values() if each.volume.id in attempt.volumes)
        return not all(is_untouched(each, attempt.volumes[each.id]) for each in volumes)

    @cached_property
    def ancestry(self) -> Ancestry:
        return sides.read_ancestry(self.source, self.target)

    @cached_property
    def origins_at_target(self) -> set[str]:
        return {self.ancestry.origin(each) for each in self.target.project.volumes}

    @cached_property
    def state(self) -> TargetState:
        volumes = {name: self.target.volume_name(name) for name in self.target.pvcs}
        return TargetState(order_of(self.source.site), self.target.history, volumes)

    def label(self, pvc: str) -> str:
        return f"{self.namespace}/{pvc}"

    def warn(self, label: str, *texts: str) -> None:
        self.warnings += [(label, each) for each in texts]

    def refuse(self, label: str, reason: str, message: str) -> None:
        self.problems.setdefault(label, explain_reason(reason, message))

    def selects(self, pvc: str) -> bool:
        return not names_pvc(self.request.exclude_pvc, self.namespace, pvc)

    def new_attempt(self, run: str, volumes: Mapping[str, VolumeFacts]) -> Attempt:
        is_own_suspension = self.interrupted is not None and not self.interrupted.was_suspended
        return Attempt(
            bank=self.source.bank.name,
            run=run,
            volumes={each.id: each.updated_at for each in volumes.values()},
            was_suspended=self.source.is_suspended and not is_own_suspension,
        )

    def final_backups(self, run: str) -> dict[str, Raw]:
        description = f"Final backup before the move to {self.target.site}"
        request = UserBackupRequest(tag=[(MOVED_TO_TAG, self.target.site)], description=description)
        return backups.build_run(self.pvcs, run, self.source.bank.name, self.source.bank.credentials, request)

    def restore_spec(self, pvc: str, site: str, backup_id: str) -> Raw:
        move = self.pvcs[pvc]
        named = backup_source(self.target.bank.name, site, backup_id)
        spec = restore_spec(replace(self.request, delta=move.uses_delta), named, self.target.bank.credentials)
        return with_replace_mode(spec, pvc, move.old_volume) if move.old_volume else with_reserve_mode(spec, pvc)
