"""Plans `--all-pvcs` and `--reserve`, which restore volumes and reserve them for PVCs that come later. `--all-pvcs`
also creates the PVCs that a controller must find (operator_managed.py). Each namespace restores with its own BackupBank
and credentials. One that cannot does not hold back the others."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial

from cinderbank.api.view import BackupBank
from cinderbank.bank.catalog.retirement import PvcActivity, activity_of_pvcs
from cinderbank.bank.catalog.run_choice import RunChoice, choose_backups
from cinderbank.bank.catalog.selector import Point, divergence_warnings, has_tags, is_in_time
from cinderbank.bank.store.interface import map_parallel
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.pvc import disaster_recovery, existing_data, operator_managed, recovery_order
from cinderbank.client.pvc.lookup import owners_of_pvcs, volumes_of_pvcs
from cinderbank.client.pvc.moved_pvcs import belongs_to_site, newer_final_backup
from cinderbank.client.pvc.recreated_pvcs import find_recreated_pvc
from cinderbank.client.pvc.rollbacks import PvcRestore, RestoreHistory
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.choice import (
    NO_COMMON_RUN,
    apply_choice,
    as_of_option,
    choice_mode_of,
    histories_of,
    with_refusals,
    with_warnings,
)
from cinderbank.client.restore.dry_run import PlannedRestore
from cinderbank.client.restore.missing_backups import advise_pvcs_without_backup, pvc_command
from cinderbank.client.restore.plan import RestorePlan, reminders_of
from cinderbank.client.restore.requests import AllPvcsRequest, ReserveRequest, require_one_volume
from cinderbank.client.run_specs import pvc_spec, requested_pvcs
from cinderbank.errors import CinderbankError, InvalidSpec, format_names
from cinderbank.facts import BackupSelector, RunWarning
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_RESTORE, Raw
from cinderbank.kube.standby_backups import recovery_points
from cinderbank.mappings import deep_merge
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.restore.standby_state import AHEAD_OF_BANK
from cinderbank.time_format import format_time

COLUMNS = "namespace claim site snapshotAt backupID type zone sizeBytes transferBytes mode"
_ONLY_RESERVE = ("target.persistentVolumeClaim.mode", "Reserve")


@dataclass(slots=True)
class _NamespacePlan:
    backend: ClusterBackend
    history: RestoreHistory
    sources: Mapping[str, tuple[str, str]]
    other_banks: Mapping[str, str]
    existing: dict[str, existing_data.ExistingData] = field(default_factory=dict)
    """The PVCs that are bound, or have a running restore."""
    lookups: Mapping[str, PlannedRestore] = field(default_factory=dict)
    """The dry runs that find the backups for the `existing` PVCs. They never become restores."""
    choice: RunChoice = field(default_factory=lambda: RunChoice({}))
    plans: list[PlannedRestore] = field(default_factory=list)
    restores: dict[str, Raw] = field(default_factory=dict)
    """The restores that are already running, and that the command waits for."""
    created: list[Raw] = field(default_factory=list)
    """The restores that have ended, and have created their PVCs."""
    activity: Mapping[str, PvcActivity] = field(default_factory=dict)
    left_out: Sequence[str] = ()
    finals: dict[str, Point] = field(default_factory=dict)
    """The PVCs that get the final backup of a move, whichever site the request names."""
    kept_notes: dict[str, str] = field(default_factory=dict)

    def keep(self, label: str, data: existing_data.ExistingData) -> str:
        """Accept what the PVC has, and return the note for the plan."""
        if data.running:
            self.restores[label] = data.running.raw
            taken = f", from the snapshot of {format_time(data.snapshot_at)}" if data.site else ""
            return f"{label} already has {data.running.title}{taken}; to choose another backup, cancel that restore"
        restore = disaster_recovery.find_creating_restore(self.history, label.partition("/")[2], data.volume)
        self.created += [restore.raw] if restore and restore.target.mode is PvcMode.CREATE else []
        return f"{label} is skipped: it is bound to the restored volume {data.volume}, and may have been written since"

    def hold_groups(self, conflicts: Collection[str]) -> None:
        """Refuse the plans in the consistency groups of the conflicting PVCs, because the user may keep their run."""
        refusals: dict[str, ObjectProblem] = {}
        for group in self.choice.groups:
            if others := [each for each in group if each in conflicts]:
                message = f"it needs the same run as {format_names(others)}, which has another backup"
                problem = replace(
                    explain_reason(existing_data.OTHER_BACKUP, message), action="Decide about that PVC first."
                )
                refusals |= dict.fromkeys(group, problem)
        self.plans = [replace(each, refusal=each.refusal or refusals.get(each.label)) for each in self.plans]

    def command(self, request: ReserveRequest, start: Sequence[str], labels: Sequence[str], option: str) -> str:
        """Return a command for these PVCs, with the options of the request and `option`."""
        pvcs, args = [each.partition("/")[2] for each in labels], [*start]
        for namespace, name in (self.sources[each] for each in pvcs):
            args += ["--pvc", name if namespace == self.backend.namespace else f"{namespace}/{name}"]
        bank = self.other_banks.get(pvcs[0]) or request.bank
        bank_option = [f"--bank={bank}"] if bank else []
        return self.backend.suggest(*args, *request.options(option), *bank_option)

    def with_advice_for_missing(self, request: ReserveRequest, plans: list[PlannedRestore]) -> list[PlannedRestore]:
        """If only some PVCs lack a matching backup, as after a scale-up, say how to go on without them."""
        others = [self.sources[each.label.partition("/")[2]] for each in plans if not each.problem]
        if not others and not self.existing:
            return plans
        action = "If the PVC did not exist then, let it be created empty. Otherwise restore it alone, with --pvc."
        if request.pvc and others:  # named PVCs are restored all or none
            command = pvc_command(self.backend, request, ["restore", "--reserve", "--wait"], others)
            action = f"To restore only the other PVCs, run {command}."
        return advise_pvcs_without_backup(plans, request, action)

    def to_plan(self) -> RestorePlan:
        possible = [each for each in self.plans if not each.problem]
        rows = [
            {"namespace": self.backend.namespace, **each.row, "mode": str(PvcRestore(each.dry_run).target.mode)}
            for each in possible
        ]
        objects = {each.label: disaster_recovery.build_reservation(self.history, each) for each in possible}
        warnings = []
        if shortage := recovery_order.resource_quota_warning(self.backend, possible):
            warnings.append(shortage)
        if retired := [label for label, each in self.activity.items() if each.is_retired and label in objects]:
            warnings.append(
                "these PVCs are retired, because later complete runs of their policy lack them. They are restored"
                f" last, and --skip-retired leaves them out: {format_names(retired)}"
            )
        return RestorePlan(
            COLUMNS,
            rows,
            warnings,
            objects=objects,
            dry_runs=self.plans,
            existing=self.restores,
            completed=self.created,
            activity=self.activity,
            exceeds_resource_quota=bool(shortage),
            left_out=self.left_out,
            kept_notes=self.kept_notes,
            originals=[label for label, each in self.existing.items() if each.is_original],
        )


@dataclass(slots=True)
class _ReservationPlanner:
    """Collects the plans of all namespaces. The label of a plan or a problem is NAMESPACE/PVC."""

    request: ReserveRequest
    parts: list[_NamespacePlan] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    problems: dict[str, ObjectProblem] = field(default_factory=dict)
    in_banks: dict[str, set[str]] = field(default_factory=dict)
    """The PVCs that any bank has, by their namespace here."""
    seen: set[str] = field(default_factory=set)
    """The namespaces whose own banks have PVCs for them, or have a problem."""
    in_own_banks: dict[str, set[str]] = field(default_factory=dict)
    """The PVCs that each namespace's own banks have for it."""
    catalog: dict[tuple[str, tuple[str, str] | None], list[Point]] = field(default_factory=dict)
    """The backups of each source PVC in the catalogs of a namespace."""

    def merge(self, other: _ReservationPlanner) -> None:
        """Add the results for another namespace."""
        self.parts += other.parts
        self.notes += other.notes
        self.problems |= other.problems
        self.seen |= other.seen
        self.in_own_banks |= other.in_own_banks
        for namespace, pvcs in other.in_banks.items():
            self.in_banks.setdefault(namespace, set()).update(pvcs)

    def add_bank(self, backend: ClusterBackend, *, may_be_empty: bool = False) -> None:
        request, namespace = self.request, backend.namespace
        every = backend.history()
        points = [each for each in every if belongs_to_site(each, request.site)]
        may_be_empty |= self._report_standby_only(backend, points)
        if points or backend.gaps() or not may_be_empty:
            # Called only to refuse a catalog that may lack volumes, and a site that the bank does not have.
            backend.volumes(request.site or min((each.key.site for each in every), default=None))
        self._index_catalog(backend, points)
        found = disaster_recovery.find_bank_pvcs(points, dict(request.map_namespace))
        for each, pvcs in found.claims.items():
            self.in_banks.setdefault(each, set()).update(pvcs)
        if names := [f"{each.key.volume_id} ({each.name})" for each in found.without_claim]:
            self.notes.append(
                "these volumes had no PVC, and are not restored; `cinderbank restore ID` restores one:"
                f" {format_names(names)}"
            )
        for point in found.unreadable:
            assert point.unreadable is not None
            message = f"it is not known whether it had a PVC: {point.problem}"
            self.problems[f"volume {point.key.volume_id}"] = explain_reason(point.unreadable.reason, message)
        own, sources, other_banks = dict(found.claims.get(namespace, {})), {}, {}
        for bank, pvcs in self._pvcs_in_other_banks(backend, own):
            for name in sorted(pvcs.keys() - own.keys()):
                own[name], other_banks[name] = pvcs[name], bank
        for name, old in own.items():
            self.seen.add(namespace)
            self.in_own_banks.setdefault(namespace, set()).add(name)
            if len(old) == 1:
                sources[name] = old[0], name
            else:
                message = f"--map-namespace gives this name to PVCs of the namespaces {', '.join(old)}"
                self.problems[f"{namespace}/{name}"] = explain_reason("NamespacesCollide", message)
        self.notes += [each.message for each in backend.gaps()]
        forks = divergence_warnings(each for each in every if request.site and each.at <= (request.as_of or each.at))
        self.notes += [each.message for (site, _), each in forks.items() if site == request.site]
        if sources:
            self._add_found_pvcs(backend, sources, points, other_banks)

    def _add_found_pvcs(
        self,
        backend: ClusterBackend,
        sources: Mapping[str, tuple[str, str]],
        points: Sequence[Point],
        other_banks: Mapping[str, str],
    ) -> None:
        """Plan the PVCs that the bank has. The user has named none of them, so those that are gone may be left out."""
        request = self.request
        wanted = BackupSelector(tags=dict(request.tag), as_of=request.as_of)
        allowed = [each for each in points if is_in_time(each, wanted) and has_tags(each, wanted)]
        by_label = {f"{backend.namespace}/{name}": source for name, source in sources.items()}
        # A Pod that came and went after --as-of has no allowed backup, and its PVC is not missing either.
        ended = {pvc: it for pvc, it in activity_of_pvcs(points).items() if recovery_order.has_ended_with_pod(it)}
        known = ended | activity_of_pvcs(allowed)
        activity = {label: known[source] for label, source in by_label.items() if source in known}
        left_out = self._leave_out(activity)
        remaining = {name: it for name, it in sources.items() if f"{backend.namespace}/{name}" not in left_out}
        self.add_pvcs(backend, remaining, disaster_recovery.last_backup_by_site(points, request.as_of), other_banks)
        part = self.parts[-1]
        part.activity = activity
        part.left_out = left_out
        unbound = disaster_recovery.pvcs_never_seen_bound(points)
        self._drop_gone(part, {label for label, source in by_label.items() if source in unbound})
        if _checks_creators(request):
            self._create_for_controllers(part, allowed)

    def _leave_out(self, activity: Mapping[str, PvcActivity]) -> list[str]:
        """Return the labels of the PVCs that are not restored, and note them. Their backups stay in the bank."""
        ephemeral = [label for label, each in activity.items() if recovery_order.has_ended_with_pod(each)]
        retired = []
        if isinstance(self.request, AllPvcsRequest) and self.request.skip_retired:
            retired = [label for label, each in activity.items() if each.is_retired and label not in ephemeral]
        for labels, cause in ((ephemeral, "Pods owned them, and later runs lack them"), (retired, "they are retired")):
            if labels:
                self.notes.append(
                    f"these PVCs are not restored, because {cause}; --pvc NAME restores one: {format_names(labels)}"
                )
        return [*ephemeral, *retired]

    def _create_for_controllers(self, part: _NamespacePlan, allowed: Sequence[Point]) -> None:
        """Change the plans of the PVCs that must exist before their controller starts."""
        if not any(map(operator_managed.must_create_pvc, part.plans)):
            return
        owners, plans = owners_of_pvcs(part.backend.cluster), []
        for each in part.plans:
            if not operator_managed.must_create_pvc(each):
                plans.append(each)
            elif problem := operator_managed.creation_problem(each, allowed, owners):
                self.problems[each.label] = problem
            else:
                plans.append(operator_managed.with_create_mode(each))
        part.plans = plans

    def _pvcs_in_other_banks(
        self, backend: ClusterBackend, own: Collection[str]
    ) -> Iterator[tuple[str, Mapping[str, Sequence[str]]]]:
        """Yield each other BackupBank of the namespace with its PVCs, unless the user has chosen the bank. Copies
        outlive their originals, so a PVC that is no longer backed up and has only copies left gets just a note. That
        does not apply if the main bank has none of the namespace's PVCs (`own`): it may have been lost."""
        request = self.request
        banks = {it.metadata.name: it for it in map(BackupBank, backend.cluster.all(BACKUP_BANK))}
        chosen = banks.pop(backend.bank_name, None)
        copy_to = chosen and chosen.spec.copy_to
        # A point-in-time view has PVCs that were abandoned since.
        present = [name for name, bank in banks.items() if bank.spec.at is None]
        for name in () if request.bank else present:
            other = backend.for_bank(backend.namespace, name)
            self.notes += [each.message for each in other.gaps()]
            points = [each for each in other.history() if request.site in (None, each.key.site)]
            self._index_catalog(other, [each for each in points if each.last_claim and each.last_claim[1] not in own])
            pvcs = disaster_recovery.find_bank_pvcs(points, dict(request.map_namespace)).claims.get(
                backend.namespace, {}
            )
            ended = disaster_recovery.abandoned_pvcs(points) if own and copy_to and copy_to.name == name else set()
            expired = [it for it, old in pvcs.items() if it not in own and all((ns, it) in ended for ns in old)]
            if expired:
                self.notes.append(
                    f"these PVCs of namespace {backend.namespace} are not restored, because they are no longer backed"
                    f" up, and only the copies in BackupBank {name} are left; --bank {name} restores them:"
                    f" {format_names(expired)}"
                )
            yield name, {pvc: old for pvc, old in pvcs.items() if pvc not in expired}

    def _drop_gone(self, part: _NamespacePlan, labels: set[str]) -> None:
        """Drop the plans of `labels` that found no backup. The GitOps sync does not need a PVC that was deleted before
        the oldest remaining backup of its volume."""
        gone = [
            it.label for it in part.plans if it.label in labels and it.problem and it.problem.reason == "NoBackupFits"
        ]
        part.plans = [each for each in part.plans if each.label not in gone]
        if gone:
            self.notes.append(
                "these PVCs are not restored, because their volumes were only backed up after the PVCs were gone:"
                f" {format_names(gone)}"
            )

    def add_pvcs(
        self,
        backend: ClusterBackend,
        sources: Mapping[str, tuple[str, str]],
        last_at: Mapping[str, datetime],
        other_banks: Mapping[str, str],
    ) -> None:
        """Plan those of the PVCs that need it. `sources` has the old namespace and name of each, and `other_banks`
        the BackupBank of those that the bank of `backend` lacks."""
        # Read in this order, so that a restore that ends in between is seen as running, or its PVC as bound.
        history, volumes = RestoreHistory(backend.cluster.all(VOLUME_RESTORE)), volumes_of_pvcs(backend.cluster)
        part, specs, request = _NamespacePlan(backend, history, sources, other_banks), {}, self.request
        warnings: dict[str, list[RunWarning]] = {}
        for pvc, source in sources.items():
            label, bank = f"{backend.namespace}/{pvc}", other_banks.get(pvc)
            spec = pvc_spec(request, bank or backend.bank_name, backend.credentials, source)
            listed = self.catalog.get((backend.namespace, source), ())
            if recreated := find_recreated_pvc(backend.cluster, source, listed, request):
                spec = deep_merge(spec, {"source": {"bank": {"selector": {"volumeID": recreated.last.key.volume_id}}}})
                warnings[label] = [recreated.warning(label)]
            if data := existing_data.read_existing(backend.cluster, history, pvc, volumes.get(pvc, ""), listed):
                part.existing[label] = data
                if existing_data.needs_dry_run(data, request) or backend.gaps():
                    # This dry run only finds the backup, so it must not fail because the PVC exists.
                    standby = "AsIs" if spec.get("standby") == "AsIs" else "Never"
                    specs[label] = deep_merge(spec, {"target": {"persistentVolumeClaim": None}, "standby": standby})
            elif bank:
                reason = f"BackupBank {bank} has this PVC, and {backend.bank_name} does not"
                self.problems[label] = explain_reason("ClaimInOtherBank", reason)
            else:
                specs[label] = disaster_recovery.with_reserve_mode(spec, pvc)
        plans = self._with_final_backups(part, specs, backend.plan(specs) if specs else [])
        managed = {it.label for it in plans if _checks_creators(request) and operator_managed.must_create_pvc(it)}

        def command(labels: Sequence[str], option: str) -> str:
            if any(it in part.existing and part.existing[it].volume for it in labels):
                return part.command(request, ["rollback"], labels, option)
            reserve = ["--reserve"] if managed.isdisjoint(labels) else []
            return part.command(request, ["restore", *reserve, "--wait"], labels, option)

        histories = histories_of(plans)
        named = {label: histories.pop(label)[0] for label in part.finals.keys() & histories.keys()}
        choice = choose_backups(histories, choice_mode_of(request))
        choice = replace(choice, backups={**choice.backups, **named})
        plans, part.choice = with_refusals(plans, choice, command), choice
        part.lookups = {it.label: it for it in with_warnings(plans, choice, request) if it.label in part.existing}
        new = backend.with_lost([it for it in plans if it.label not in part.existing])
        new = [each.noting(warnings.get(each.label, [])) for each in apply_choice(backend, request, new, choice)]
        part.plans = part.with_advice_for_missing(request, disaster_recovery.with_source_warnings(new, last_at))
        self.parts.append(part)

    def _with_final_backups(
        self, part: _NamespacePlan, specs: Mapping[str, Raw], plans: list[PlannedRestore]
    ) -> list[PlannedRestore]:
        """Plan again where the choice would go back behind a move."""
        backend = part.backend
        chosen = choose_backups(histories_of(plans), choice_mode_of(self.request)).backups
        by_id = {}
        for label, spec in specs.items():
            listed = self.catalog.get((backend.namespace, part.sources[label.partition("/")[2]]), ())
            if final := newer_final_backup(listed, chosen.get(label), self.request):
                part.finals[label] = final
                source = {"selector": None, "site": final.key.site, "backupID": final.key.backup_id}
                by_id[label] = deep_merge(spec, {"source": {"bank": source}})
        if not by_id:
            return plans
        self.notes.append(
            "the final backup of a move is chosen for these PVCs, because their new site has no later one to restore:"
            f" {format_names(by_id)}"
        )
        again = {each.label: each for each in backend.plan(by_id)}
        return [again.get(each.label, each) for each in plans]

    def check_existing(self, part: _NamespacePlan) -> None:
        """Report each PVC that has other data than a first run of the command would give it. Call it after all
        namespaces are planned, because one --as-of has to keep the data of all."""
        conflicts, notes = {}, []
        for label, data in part.existing.items():
            final = part.finals.get(label)
            request = replace(self.request, site=None) if final else self.request
            if final and final.key.volume_id == data.volume_id and not data.running:
                notes.append(f"{label} is skipped: it still has the volume that was moved")
            elif problem := existing_data.find_conflict(
                data, request, part.lookups.get(label), part.choice.backups.get(label)
            ):
                conflicts[label] = problem
            else:
                part.kept_notes[label] = part.keep(label, data)
                notes.append(part.kept_notes[label])
        self.notes[:0] = notes
        rollback = partial(part.command, self.request, ["rollback"])
        bound = {label: it for label, it in part.lookups.items() if label in conflicts and part.existing[label].volume}
        rollbacks = dict(existing_data.rollback_commands(bound, part.choice.backups, rollback))
        moved = sorted(part.finals.keys() & bound.keys())
        for label in moved:
            from_source = replace(self.request, site=part.finals[label].key.site)
            rollbacks[label] = part.command(
                from_source, ["rollback"], moved, as_of_option(max(part.finals[it].at for it in moved))
            )
        times = [it.snapshot_at for each in self.parts for it in each.existing.values()] if conflicts else []
        mixed = " --mixed-runs" if existing_data.has_mixed_runs(part.existing, part.lookups, part.choice) else ""
        for label, problem in conflicts.items():
            data, command = part.existing[label], rollbacks.get(label) or rollback([label], "")
            options = existing_data.options_to_keep(data, self.request, part.choice.backups.get(label), times)
            keep, action = f"repeat this command with {options}{mixed} to keep it", problem.action
            if not data.is_restored:
                action = existing_data.unrestored_problem(data, command).action
            elif problem.reason == existing_data.OTHER_BACKUP:
                cancel = part.backend.suggest("cancel", data.running.title) if data.running else ""
                action = existing_data.conflict_advice(data, keep, cancel, command)
            elif problem.reason == NO_COMMON_RUN:
                action = f"If the PVC has the right data, {keep}. {action}"
            if site := existing_data.continuing_site(data):
                action = f"{existing_data.move_advice(site, part.backend.namespace)} {action}"
            self.problems[label] = replace(problem, action=action)
        part.hold_groups([label for label, each in conflicts.items() if each.reason == existing_data.OTHER_BACKUP])

    def _report_standby_only(self, backend: ClusterBackend, points: Iterable[Point]) -> bool:
        """Report the PVCs of which a standby has data, and the bank has none. Returns True if there are any."""
        held = map(Point.of, recovery_points(backend.cluster.api, backend.namespace, backend.bank_name))
        lost = {it.claim for it in held if it.claim and self.request.site in (None, it.key.site)}
        lost -= {each.last_claim for each in points}
        mapping = dict(self.request.map_namespace)
        own = sorted(it for it in lost if mapping.get(it[0], it[0]) == backend.namespace)
        args = [*(f"--pvc={'/'.join(each)}" for each in own), *replace(self.request, standby="as-is").options()]
        for _, name in own:
            self.seen.add(backend.namespace)
            self.problems[f"{backend.namespace}/{name}"] = replace(
                explain_reason(AHEAD_OF_BANK, "the catalog has no backup of this PVC, but a standby has its data"),
                action=f"To take that data, run {backend.suggest('restore', '--reserve', '--wait', *args)}. If the PVC"
                " was retired, exclude it from the standby.",
            )
        return bool(own)

    def _index_catalog(self, backend: ClusterBackend, points: Sequence[Point]) -> None:
        for each in points:
            self.catalog.setdefault((backend.namespace, each.last_claim), []).append(each)


def plan_reservations(backend: ClusterBackend, request: ReserveRequest) -> RestorePlan:
    """Plan the restores that reserve volumes. Omit the problems of `assess_readiness`: they prevent no restore."""
    planner = _ReservationPlanner(request)
    if not isinstance(request, AllPvcsRequest):
        sources = requested_pvcs(request, backend.namespace)
        require_one_volume(sources, request)
        planner.add_pvcs(backend, sources, {}, {})
    elif request.all_namespaces:
        _plan_cluster(backend, planner)
    else:
        _plan_namespace(backend, planner)
    for each in planner.parts:
        planner.check_existing(each)
    parts = {each.backend.namespace: each.to_plan() for each in planner.parts}
    rows = [row for part in parts.values() for row in part.rows]
    dry_runs = [each for part in parts.values() for each in part.dry_runs]
    notes = [*dict.fromkeys(planner.notes), *assess_readiness(parts, request).notes()]
    for part in parts.values():
        notes += part.warnings
    plan = RestorePlan.of(COLUMNS, rows, dry_runs, notes, planner.problems)
    lookups = [each for part in planner.parts for each in part.lookups.values()]
    warnings = [*dict.fromkeys([*plan.warnings, *reminders_of(lookups)])]
    plan = replace(plan, warnings=warnings, reminders=reminders_of([*dry_runs, *lookups]))
    objects = {label: body for part in parts.values() for label, body in part.objects.items()}
    # Named PVCs are restored all or none, apart from consistency groups for which the user has to choose.
    if request.pvc and any(each.reason != NO_COMMON_RUN for each in plan.problems.values()):
        objects = {}
    return replace(plan, objects=objects, dry_runs=dry_runs, keeps_new_volumes=bool(rows), namespaces=parts)


def _checks_creators(request: ReserveRequest) -> bool:
    """Return False if the user has requested only reserved volumes, so that no PVC is created for a controller."""
    return not request.pvc and _ONLY_RESERVE not in [(name.removeprefix("spec."), it) for name, it in request.set]


def assess_readiness(parts: Mapping[str, RestorePlan], request: ReserveRequest) -> operator_managed.SyncReadiness:
    readiness = operator_managed.SyncReadiness()
    for namespace, part in parts.items() if _checks_creators(request) else ():
        planned = (each.dry_run for each in part.dry_runs if not each.problem)
        restores = map(PvcRestore, (*part.completed, *part.existing.values(), *planned))
        for pvc, restore in {each.claim: each for each in restores}.items():
            readiness.add(f"{namespace}/{pvc}", restore)
    return readiness


def with_readiness_problems(plan: RestorePlan, request: ReserveRequest) -> RestorePlan:
    """Return the plan as the user sees it: also with the problems that prevent no restore."""
    return replace(plan, problems={**plan.problems, **assess_readiness(plan.namespaces, request).problems})


def _plan_namespace(backend: ClusterBackend, planner: _ReservationPlanner) -> None:
    planner.add_bank(backend)
    others = sorted(planner.in_banks.keys() - {backend.namespace})
    if backend.namespace not in planner.seen and not planner.problems:
        raise InvalidSpec(
            f"the bank has no PVC of namespace {backend.namespace}; it has PVCs of: {format_names(others) or 'none'}."
            f" Use --namespace, --all-namespaces, or --map-namespace OLD={backend.namespace}"
        )
    if others:
        planner.notes.append(
            f"the PVCs of these namespaces are not restored without --all-namespaces: {format_names(others)}"
        )


def _plan_own_bank(backend: ClusterBackend, request: ReserveRequest, namespace: str) -> _ReservationPlanner:
    planner = _ReservationPlanner(request)
    try:
        planner.add_bank(backend.for_bank(namespace, request.bank), may_be_empty=True)
    except CinderbankError as error:
        planner.seen.add(namespace)
        planner.problems[f"namespace {namespace}"] = explain_reason(error.reason, error.message)
    return planner


def _plan_cluster(backend: ClusterBackend, planner: _ReservationPlanner) -> None:
    banks = backend.cluster.all(BACKUP_BANK, everywhere=True)
    namespaces = sorted({BackupBank(raw).metadata.namespace for raw in banks})
    # Each namespace mostly waits for the operator, and no restore starts before the last one is planned.
    for each in map_parallel(partial(_plan_own_bank, backend, planner.request), namespaces):
        planner.merge(each)
    for namespace in sorted(planner.in_banks.keys() - planner.seen):
        cause = "its own BackupBank does not list them" if namespace in namespaces else "it has no BackupBank here"
        planner.problems[f"namespace {namespace}"] = ObjectProblem(
            "BankNotFound",
            f"a bank has its PVCs {format_names(sorted(planner.in_banks[namespace]))}, but {cause}",
            "Each namespace restores with its own BackupBank and credentials. Secrets are never copied.",
            f"Create the namespace, and in it the Secrets and the BackupBank (`cinderbank init -n {namespace}`). Then run"
            f" this command again. Or add --map-namespace {namespace}=NEW.",
        )
    for namespace, own in planner.in_own_banks.items():
        if missed := sorted(planner.in_banks.get(namespace, set()) - own):
            planner.notes.append(
                f"these PVCs of namespace {namespace} are not restored, because only a BackupBank of another namespace"
                f" lists them: {format_names(missed)}"
            )
    if not planner.seen and not planner.problems:
        of_site = f" of site {planner.request.site}" if planner.request.site else ""
        raise InvalidSpec(
            f"no BackupBank of this cluster lists a PVC{of_site}; `cinderbank get points -A` shows what they have, and"
            " `cinderbank init` creates one"
        )
