"""The target of restores into new volumes: by name, of a whole site, or of the members of sets."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial

from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.selector import divergence_warnings, superseded_warnings
from cinderbank.client.catalog.source import outdated_list_problems
from cinderbank.client.restore.backend import PlanningBackend
from cinderbank.client.restore.choose import Chosen, Selection
from cinderbank.client.restore.missing_backups import advise_pvcs_without_backup, run_option
from cinderbank.client.restore.plan import RestorePlan
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.restore.requests import AllVolumesRequest, require_one_volume
from cinderbank.client.restore.run_messages import with_run_commands
from cinderbank.client.run_specs import UserRestoreRequest, restore_spec, restore_specs, selector_source
from cinderbank.errors import InvalidSpec
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import Raw


@dataclass(frozen=True, slots=True, kw_only=True)
class VolumePlan(RestorePlan):
    begun: Mapping[str, Raw] = field(default_factory=dict)
    """The restores of an interrupted command without a cluster, which this one continues."""
    requested: Mapping[str, Raw] = field(default_factory=dict)
    """The specs before backups were chosen, by label. They identify such a restore."""


@dataclass
class VolumeTarget:
    backend: PlanningBackend
    request: UserRestoreRequest
    specs: Mapping[str, Raw]
    set_warnings: Mapping[str, Sequence[RunWarning]] = field(default_factory=dict)
    """The labels that are members of a chosen set, each with the warnings about that choice."""

    @classmethod
    def of_names(cls, backend: PlanningBackend, request: UserRestoreRequest) -> VolumeTarget:
        return cls(backend, request, restore_specs(request, backend.bank_name, backend.credentials, backend.namespace))

    @classmethod
    def of_site(
        cls, backend: PlanningBackend, request: AllVolumesRequest, warn: Callable[[Iterable[RunWarning]], None]
    ) -> VolumeTarget:
        """If the user must choose the site, `warn` of divergence and raise InvalidSpec."""
        try:
            volumes = backend.source.volumes(request.site)
        except InvalidSpec:
            if not request.site:
                warn(dict.fromkeys(divergence_warnings(_sample_as_of(backend, request)).values()))
            raise
        specs = {volume_id: newest_spec(backend, request, site, volume_id) for site, volume_id in volumes}
        return cls(backend, request, specs)

    @cached_property
    def _begun(self) -> dict[str, Raw]:
        if self.request.dry_run:
            return {}
        return {label: raw for label, spec in self.specs.items() if (raw := self.backend.unfinished(spec))}

    def select(self) -> Selection:
        require_one_volume(self.specs.keys() - self._begun.keys(), self.request)
        # A restore that has begun keeps its backup, even if the bank has a newer one by now.
        settled = {label: it for label, it in self.specs.items() if label in self._begun or label in self.set_warnings}
        return Selection(self.request, {label: it for label, it in self.specs.items() if label not in settled}, settled)

    def is_back(self, restore: PlannedRestore) -> bool:
        return restore.label in self._begun

    def to_plan(self, chosen: Chosen) -> VolumePlan:
        request = self.request
        command = partial(volume_command, self.backend, request)
        restores = [each.noting(self.set_warnings.get(each.label, ())) for each in chosen.restores]
        restores = with_run_commands([each for each in restores if not self.is_back(each)], chosen.choice, command)
        is_all_volumes = isinstance(request, AllVolumesRequest)
        if is_all_volumes:
            restores = with_site_warnings(self.backend, request, restores)
        possible = [each.label for each in restores if not each.problem]
        if request.pvc and not request.volumes and possible:
            action = f"To restore only the other PVCs, run {command(possible, run_option(request))}."
            restores = advise_pvcs_without_backup(restores, request, action)
        # After the loss of a site, one volume without a good backup must not hold back the others.
        plan = plan_volumes(restores, allow_partial=is_all_volumes)
        if isinstance(request, AllVolumesRequest):
            outdated = outdated_list_problems(self.backend.source, "catalog", is_accepted=request.allow_incomplete)
            plan = replace(plan, problems={**plan.problems, **outdated})
        return replace(plan, begun=self._begun, requested=self.specs)


def plan_volumes(restores: Sequence[PlannedRestore], *, allow_partial: bool) -> VolumePlan:
    """Without `allow_partial`, any problem but a refused consistency group prevents all restores."""
    possible = [each for each in restores if each.problem is None]
    rows = [each.row for each in possible]
    pvcs = "claim" if any(row["claim"] for row in rows) else ""
    columns = f"volume site snapshotAt backupID target {pvcs} type zone sizeBytes transferBytes"
    may_start = allow_partial or all(each.refusal for each in restores if each.problem)
    return replace(
        VolumePlan.of(columns, rows, restores),
        objects={each.label: each.body for each in possible} if may_start else {},
        keeps_new_volumes=any(not each.spec.get("drill") for each in possible),
    )


def volume_command(backend: PlanningBackend, request: UserRestoreRequest, labels: Sequence[str], option: str) -> str:
    pvcs = {f"claim/{each}": f"--pvc={each}" for each in request.pvc}
    return backend.suggest("restore", *(pvcs.get(each, each) for each in labels), *request.options(option), "--wait")


def newest_spec(backend: PlanningBackend, request: UserRestoreRequest, site: str, volume_id: str) -> Raw:
    source = selector_source(request, backend.bank_name, {"site": site, "volumeID": volume_id})
    return restore_spec(request, source, backend.credentials)


def with_site_warnings(
    backend: PlanningBackend, request: UserRestoreRequest, restores: Sequence[PlannedRestore]
) -> list[PlannedRestore]:
    """Warn of each volume that a restored one had replaced by --as-of or had diverged from, and of gaps in the list."""
    if not restores:
        return []
    backups = _sample_as_of(backend, request)
    of_volume = superseded_warnings(backups) | divergence_warnings(backups)
    gaps = backend.source.gaps()
    noted = []
    for each in restores:
        own = of_volume.get(each.backup.volume) if each.backup else None
        noted.append(each.noting([own, *gaps] if own else gaps))
    return noted


def _sample_as_of(backend: PlanningBackend, request: UserRestoreRequest) -> list[Backup]:
    return [each for each in backend.source.sample() if not request.as_of or each.at <= request.as_of]
