"""Plans restores into new volumes: by name, of a whole site, and of servers."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace

from cinderbank.api.view import VolumeRestore
from cinderbank.bank.catalog.run_choice import choose_backups
from cinderbank.bank.catalog.selector import KEY_REASONS, NEWER_SKIPPED, Point, divergence_warnings, superseded_warnings
from cinderbank.client.restore.backend import PlanningBackend
from cinderbank.client.restore.choice import apply_choice, choice_mode_of, histories_of, with_refusals
from cinderbank.client.restore.dry_run import PlannedRestore
from cinderbank.client.restore.missing_backups import advise_pvcs_without_backup, run_option
from cinderbank.client.restore.plan import RestorePlan
from cinderbank.client.restore.requests import AllVolumesRequest, ServerRequest, require_one_volume
from cinderbank.client.restore.servers import ServerMember, ServerSet, choose_server_set
from cinderbank.client.run_specs import UserRestoreRequest, restore_spec, restore_specs, selector_source
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupSelector, RunWarning
from cinderbank.kube.objects import Raw
from cinderbank.time_format import format_time


def plan_named(backend: PlanningBackend, request: UserRestoreRequest) -> RestorePlan:
    specs = restore_specs(request, backend.bank_name, backend.credentials, backend.namespace)
    return _build_plan(backend, request, specs, backend.with_known_backups)


def plan_all(
    backend: PlanningBackend, request: AllVolumesRequest, warn: Callable[[Iterable[RunWarning]], None]
) -> RestorePlan:
    """Plan a restore of a whole site. If the user must choose the site, `warn` of divergence and raise InvalidSpec."""
    try:
        volumes = backend.volumes(request.site)
    except InvalidSpec:
        if not request.site:
            warn(dict.fromkeys(divergence_warnings(_points_as_of(backend.history(), request)).values()))
        raise
    specs = {volume_id: newest_spec(backend, request, site, volume_id) for site, volume_id in volumes}
    return plan_site_volumes(backend, request, specs)


def plan_site_volumes(backend: PlanningBackend, request: AllVolumesRequest, specs: dict[str, Raw]) -> RestorePlan:
    def add_warnings(plans: list[PlannedRestore]) -> list[PlannedRestore]:
        plans = with_superseded(backend.with_known_backups(plans), backend.history(), request)
        return [each.noting(backend.gaps()) for each in plans]

    return _build_plan(backend, request, specs, add_warnings)


class ServerPlanner:
    def __init__(
        self,
        request: ServerRequest,
        members: Sequence[ServerMember],
        among: Sequence[Point],
        show: Callable[[ServerSet], None],
    ) -> None:
        """Choose the sets, and pass each to `show`. Raises SourceGone, InvalidSpec."""
        self._request = request
        self._readable_ids = {each.key.backup_id for each in among if not each.unreadable}
        wanted = BackupSelector(site=request.site, tags=dict(request.tag), as_of=request.as_of)
        self._sets: list[ServerSet] = []
        for name in request.server:
            found, _ = choose_server_set(members, name, wanted, incomplete=request.allow_incomplete, among=among)
            if all((each.server, each.members) != (found.server, found.members) for each in self._sets):
                self._sets.append(found)
                show(found)

    def plan(self, backend: PlanningBackend, gaps: Sequence[RunWarning], *, may_lag: bool) -> RestorePlan:
        """Plan the restores of the sets. `gaps` and `may_lag` describe the catalog from which they were chosen."""

        def plan_newest(member: ServerMember) -> PlannedRestore:
            return backend.plan({member.volume_id: newest_spec(backend, self._request, member.site, member.volume_id)})[
                0
            ]

        if may_lag:
            self.compare_with_bank(plan_newest)
        sources = self.sources(backend.bank_name)
        specs = {label: restore_spec(self._request, source, backend.credentials) for label, source in sources.items()}
        return _build_plan(backend, self._request, specs, lambda plans: [self.noted(it.noting(gaps)) for it in plans])

    def sources(self, bank: str) -> dict[str, Raw]:
        """Return the spec.source of each VolumeRestore."""
        return {
            each.backup_id: backup_source(bank, each.site, each.backup_id)
            for found in self._sets
            for each in found.members
        }

    def compare_with_bank(self, plan_newest: Callable[[ServerMember], PlannedRestore]) -> None:
        """Apply `with_catalog_lag` to each set."""
        self._sets = [with_catalog_lag(each, plan_newest(each.members[0]), self._readable_ids) for each in self._sets]

    def noted(self, planned: PlannedRestore) -> PlannedRestore:
        """Return the plan with the warnings about what was skipped when its set was chosen."""
        own = (found for found in self._sets if any(each.backup_id == planned.label for each in found.members))
        return planned.noting(each for found in own for each in found.of_choice)


def backup_source(bank: str, site: str, backup_id: str) -> Raw:
    return {"bank": {"bankRef": {"name": bank}, "backupID": backup_id, "site": site}}


def with_catalog_lag(found: ServerSet, newest: PlannedRestore, readable_ids: Collection[str]) -> ServerSet:
    """Add a warning if `newest`, the plan for the set's first volume, has a backup that the catalog does not list, as a
    catalog lags by minutes. Raises InvalidSpec if that backup needs an encryption key."""
    if newest.problem and newest.problem.reason in KEY_REASONS:
        raise InvalidSpec(newest.problem.message, reason=newest.problem.reason)
    if (resolved := VolumeRestore(newest.dry_run).status.resolved) is None:
        return found
    more = [RunWarning(each.reason, each.message) for each in resolved.warnings]
    if resolved.snapshot_at > found.snapshot_at and resolved.backup_id not in readable_ids:
        message = (
            f"the newer backup {resolved.backup_id} of volume {found.members[0].volume_id}, of"
            f" {format_time(resolved.snapshot_at)}, is skipped: the catalog does not have it. Wait for its next sync, or"
            " use a bank configuration file"
        )
        more.append(RunWarning(NEWER_SKIPPED, message))
    return replace(found, of_choice=(*more, *found.of_choice))


def _build_plan(
    backend: PlanningBackend,
    request: UserRestoreRequest,
    specs: dict[str, Raw],
    add_warnings: Callable[[list[PlannedRestore]], list[PlannedRestore]],
) -> RestorePlan:
    # A restore that has begun keeps its backup, even if the bank has a newer one by now.
    begun = {label: raw for label, spec in specs.items() if not request.dry_run and (raw := backend.unfinished(spec))}
    new = {label: spec for label, spec in specs.items() if label not in begun}
    require_one_volume(new, request)
    dry_runs = add_warnings(backend.plan(new)) if new else []

    def command(labels: Sequence[str], option: str) -> str:
        pvcs = {f"claim/{each}": f"--pvc={each}" for each in request.pvc}
        return backend.suggest("restore", *(pvcs.get(it, it) for it in labels), *request.options(option), "--wait")

    if not isinstance(request, ServerRequest):  # its sets are chosen before the dry runs
        choice = choose_backups(histories_of(dry_runs), choice_mode_of(request))
        dry_runs = apply_choice(backend, request, with_refusals(dry_runs, choice, command), choice)
    possible = [each.label for each in dry_runs if not each.problem]
    if request.pvc and not request.volumes and possible:
        action = f"To restore only the other PVCs, run {command(possible, run_option(request))}."
        dry_runs = advise_pvcs_without_backup(dry_runs, request, action)
    # After the loss of a site, one volume without a good backup must not hold back the others.
    plan = plan_from_dry_runs(dry_runs, allow_partial=isinstance(request, AllVolumesRequest))
    return replace(plan, existing=begun, requested=specs)


def plan_from_dry_runs(dry_runs: Sequence[PlannedRestore], *, allow_partial: bool = False) -> RestorePlan:
    """Build a plan. Without `allow_partial`, any problem but a refused consistency group prevents all restores."""
    possible = [each for each in dry_runs if each.problem is None]
    rows = [each.row for each in possible]
    pvcs = "claim" if any(row["claim"] for row in rows) else ""
    columns = f"volume site snapshotAt backupID target {pvcs} type zone sizeBytes transferBytes"
    plan = RestorePlan.of(columns, rows, dry_runs)
    may_start = allow_partial or all(each.refusal for each in dry_runs if each.problem)
    objects = {each.label: each.body for each in possible} if may_start else {}
    is_kept = any(not each.restore.spec.drill for each in possible)
    return replace(plan, objects=objects, dry_runs=dry_runs, keeps_new_volumes=is_kept)


def newest_spec(backend: PlanningBackend, request: UserRestoreRequest, site: str, volume_id: str) -> Raw:
    source = selector_source(request, backend.bank_name, {"site": site, "volumeID": volume_id})
    return restore_spec(request, source, backend.credentials)


def with_superseded(
    plans: Iterable[PlannedRestore], among: Iterable[Point], arguments: UserRestoreRequest
) -> list[PlannedRestore]:
    """Add a warning to the plan of each volume that a restored one had replaced by --as-of, or had diverged from."""
    points = _points_as_of(among, arguments)
    found = superseded_warnings(points) | divergence_warnings(points)
    return [each.noting([found[each.volume]]) if each.volume in found else each for each in plans]


def _points_as_of(points: Iterable[Point], request: UserRestoreRequest) -> list[Point]:
    return [each for each in points if not request.as_of or each.at <= request.as_of]
