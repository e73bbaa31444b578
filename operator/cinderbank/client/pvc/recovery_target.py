"""The target of `--all-pvcs` and `--reserve` in one namespace: volumes that are reserved for PVCs that come later.
`--all-pvcs` also creates the PVCs that a controller must find (operator_managed.py). A label is NAMESPACE/PVC."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial

from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.run_choice import NO_COMMON_RUN, RunChoice
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.pvc import disaster_recovery, existing_data, operator_managed, recovery_order
from cinderbank.client.pvc.existing_data import OTHER_BACKUP, ExistingData
from cinderbank.client.pvc.lookup import owners_of_pvcs, volumes_of_pvcs
from cinderbank.client.pvc.recovery_plan import NamespacePlan, checks_creators
from cinderbank.client.pvc.recreated_pvcs import find_recreated_pvc
from cinderbank.client.pvc.rollbacks import RestoreHistory
from cinderbank.client.pvc.selection import SelectedPvcs, allowed_by
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.choose import Chosen, Selection
from cinderbank.client.restore.missing_backups import NO_BACKUP, advise_pvcs_without_backup, pvc_command
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.restore.requests import ReserveRequest
from cinderbank.client.restore.run_messages import as_of_option, with_run_commands
from cinderbank.client.run_specs import pvc_spec
from cinderbank.errors import format_names
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.text.mappings import deep_merge
from cinderbank.text.time_format import format_time


class RecoveryTarget:
    """Reads the namespace when it is created. Use it for one plan."""

    def __init__(self, backend: ClusterBackend, request: ReserveRequest, selected: SelectedPvcs) -> None:
        self._backend = backend
        self._request = request
        self._selected = selected
        # Read in this order, so that a restore that ends in between is seen as running, or its PVC as bound.
        self._history = RestoreHistory(backend.cluster.all(VOLUME_RESTORE))
        volumes = volumes_of_pvcs(backend.cluster)
        self._existing: dict[str, ExistingData] = {}
        """The PVCs that are bound, or have a running restore."""
        for label in selected.sources:
            name = _name_of(label)
            listed = selected.backups_of(label)
            if data := existing_data.read_existing(backend.cluster, self._history, name, volumes.get(name, ""), listed):
                self._existing[label] = data
        self.existing_times: Sequence[datetime] = [each.snapshot_at for each in self._existing.values()]
        """The times of the data that one --as-of has to keep. Set it to those of all namespaces of the command."""
        self._recreated: dict[str, RunWarning] = {}
        self._notes = list(selected.notes)
        self._problems = dict(selected.problems)

    def select(self) -> Selection:
        specs = {}
        for label in self._selected.sources:
            if spec := self._spec_for(label):
                specs[label] = spec
        with_moves = {label: self._usable_backups(label) for label in specs}
        return Selection(self._request, specs, compared=self._existing, with_moves=with_moves)

    def _spec_for(self, label: str) -> Raw | None:
        backend = self._backend
        source = self._selected.sources[label]
        other_bank = self._selected.other_banks.get(label)
        spec = pvc_spec(self._request, other_bank or backend.bank_name, backend.credentials, source)
        if recreated := find_recreated_pvc(backend, source, self._selected.backups_of(label), self._request):
            spec = deep_merge(spec, {"source": {"bank": {"selector": {"volumeID": recreated.last.volume_id}}}})
            self._recreated[label] = recreated.warning(label)
        if data := self._existing.get(label):
            if not existing_data.needs_history(data, self._request) and not backend.source.gaps():
                return None
            # Only its backup is looked up, and that must not fail because the PVC exists.
            standby = "AsIs" if spec.get("standby") == "AsIs" else "Never"
            return deep_merge(spec, {"target": {"persistentVolumeClaim": None}, "standby": standby})
        if other_bank:
            reason = f"BackupBank {other_bank} has this PVC, and {backend.bank_name} does not"
            self._problems[label] = explain_reason("ClaimInOtherBank", reason)
            return None
        return disaster_recovery.with_reserve_mode(spec, _name_of(label))

    def _usable_backups(self, label: str) -> list[Backup]:
        if self._request.standby == "as-is":
            return []  # the bank cannot be read
        return [each for each in allowed_by(self._request, self._selected.backups_of(label)) if not each.problem]

    def is_back(self, restore: PlannedRestore) -> bool:
        return restore.label in self._existing

    def to_plan(self, chosen: Chosen) -> NamespacePlan:
        choice = chosen.choice
        if choice.moved:
            self._notes.append(
                "the final backup of a move is chosen for these PVCs, because their new site has no later one to restore:"
                f" {format_names(choice.moved)}"
            )
        restores = with_run_commands(chosen.restores, choice, partial(self._command_for_run, chosen.restores))
        compared = {each.label: each for each in restores if self.is_back(each)}
        new = self._with_own_refusals([each for each in restores if not self.is_back(each)])
        conflicts = self._find_conflicts(compared, choice)
        kept = {label: data for label, data in self._existing.items() if label not in conflicts}
        self._problems |= self._with_conflict_advice(conflicts, compared, choice)
        new = _hold_groups(new, choice, [label for label, each in conflicts.items() if each.reason == OTHER_BACKUP])
        return self._build_plan(new, list(compared.values()), kept, choice)

    # The new restores

    def _with_own_refusals(self, restores: Sequence[PlannedRestore]) -> list[PlannedRestore]:
        backups = self._selected.backups
        noted = [each.noting(filter(None, [self._recreated.get(each.label)])) for each in restores]
        last_at = disaster_recovery.last_backup_by_site(backups, self._request.as_of)
        advised = self._with_advice_for_missing(disaster_recovery.with_source_warnings(noted, last_at))
        wanted = self._without_gone(advised)
        return self._with_pvcs_for_controllers(wanted) if checks_creators(self._request) else wanted

    def _with_advice_for_missing(self, restores: list[PlannedRestore]) -> list[PlannedRestore]:
        """If only some PVCs lack a matching backup, as after a scale-up, say how to go on without them."""
        others = [self._selected.sources[each.label] for each in restores if not each.problem]
        if not others and not self._existing:
            return restores
        action = "If the PVC did not exist then, let it be created empty. Otherwise restore it alone, with --pvc."
        if self._request.pvc and others:  # named PVCs are restored all or none
            command = pvc_command(self._backend, self._request, ["restore", "--reserve", "--wait"], others)
            action = f"To restore only the other PVCs, run {command}."
        return advise_pvcs_without_backup(restores, self._request, action)

    def _without_gone(self, restores: Sequence[PlannedRestore]) -> list[PlannedRestore]:
        """The GitOps sync does not need a PVC that was deleted before the oldest remaining backup of its volume."""
        never_bound = disaster_recovery.pvcs_never_seen_bound(self._selected.backups)
        without_backup = (each.label for each in restores if each.problem and each.problem.reason == NO_BACKUP)
        gone = [label for label in without_backup if self._selected.sources[label] in never_bound]
        if gone:
            self._notes.append(
                "these PVCs are not restored, because their volumes were only backed up after the PVCs were gone:"
                f" {format_names(gone)}"
            )
        return [each for each in restores if each.label not in gone]

    def _with_pvcs_for_controllers(self, restores: list[PlannedRestore]) -> list[PlannedRestore]:
        """Change the restores of the PVCs that must exist before their controller starts."""
        if not any(map(operator_managed.must_create_pvc, restores)):
            return restores
        owners = owners_of_pvcs(self._backend.cluster)
        allowed = allowed_by(self._request, self._selected.backups)
        changed = []
        for each in restores:
            if not operator_managed.must_create_pvc(each):
                changed.append(each)
            elif problem := operator_managed.creation_problem(each, allowed, owners):
                self._problems[each.label] = problem
            else:
                changed.append(operator_managed.with_create_mode(each))
        return changed

    # The PVCs that have data

    def _find_conflicts(self, compared: dict[str, PlannedRestore], choice: RunChoice) -> dict[str, ObjectProblem]:
        """Return a problem for each PVC that has other data than a first run of the command would give it."""
        conflicts = {}
        for label, data in self._existing.items():
            if _has_moved_volume(label, data, choice):
                continue
            # The final backup of a move is of another site than the request names.
            request = replace(self._request, site=None) if label in choice.moved else self._request
            if problem := existing_data.find_conflict(data, request, compared.get(label), choice.backups.get(label)):
                conflicts[label] = problem
        return conflicts

    def _with_conflict_advice(
        self, conflicts: dict[str, ObjectProblem], compared: dict[str, PlannedRestore], choice: RunChoice
    ) -> dict[str, ObjectProblem]:
        rollback = partial(self._command, self._request, ["rollback"])
        bound = {label: each for label, each in compared.items() if label in conflicts and self._existing[label].volume}
        rollbacks = dict(existing_data.rollback_commands(bound, choice.backups, rollback))
        moved = sorted(bound.keys() & choice.moved)
        for label in moved:
            from_source = replace(self._request, site=choice.backups[label].site)
            as_of = as_of_option(max(choice.backups[each].at for each in moved))
            rollbacks[label] = self._command(from_source, ["rollback"], moved, as_of)
        mixed = " --mixed-runs" if existing_data.has_mixed_runs(self._existing, compared, choice) else ""
        advised = {}
        for label, problem in conflicts.items():
            data = self._existing[label]
            command = rollbacks.get(label) or rollback([label], "")
            options = existing_data.options_to_keep(data, self._request, choice.backups.get(label), self.existing_times)
            keep = f"repeat this command with {options}{mixed} to keep it"
            advised[label] = replace(problem, action=self._conflict_action(problem, data, keep, command))
        return advised

    def _conflict_action(self, problem: ObjectProblem, data: ExistingData, keep: str, rollback: str) -> str:
        action = problem.action
        if not data.is_restored:
            action = existing_data.unrestored_problem(data, rollback).action
        elif problem.reason == OTHER_BACKUP:
            cancel = self._backend.suggest("cancel", data.running.title) if data.running else ""
            action = existing_data.conflict_advice(data, keep, cancel, rollback)
        elif problem.reason == NO_COMMON_RUN:
            action = f"If the PVC has the right data, {keep}. {action}"
        if site := existing_data.continuing_site(data):
            return f"{existing_data.move_advice(site, self._backend.namespace)} {action}"
        return action

    # The result

    def _build_plan(
        self,
        new: list[PlannedRestore],
        compared: list[PlannedRestore],
        kept: dict[str, ExistingData],
        choice: RunChoice,
    ) -> NamespacePlan:
        possible = [each for each in new if not each.problem]
        objects = {each.label: disaster_recovery.build_reservation(self._history, each) for each in possible}
        shortage = recovery_order.resource_quota_warning(self._backend, possible)
        warning = shortage or recovery_order.pvc_quota_warning(self._backend, possible)
        warnings = [warning] if warning else []
        if retired := [label for label, it in self._selected.activity.items() if it.is_retired and label in objects]:
            warnings.append(
                "these PVCs are retired, because later complete runs of their policy lack them. They are restored"
                f" last, and --skip-retired leaves them out: {format_names(retired)}"
            )
        notes = {label: _kept_note(label, data, choice) for label, data in kept.items()}
        restored = {label: data for label, data in kept.items() if not _has_moved_volume(label, data, choice)}
        return NamespacePlan(
            rows=[{"namespace": self._backend.namespace, **each.row, "mode": each.pvc_mode} for each in possible],
            restores=new,
            objects=objects,
            compared=compared,
            running={label: data.running.raw for label, data in restored.items() if data.running},
            completed=self._restores_that_created_pvcs(restored),
            kept_notes={label: notes[label] for label in restored},
            originals=[label for label, each in self._existing.items() if each.is_original],
            activity=self._selected.activity,
            left_out=self._selected.left_out,
            exceeds_resource_quota=bool(shortage),
            notes=[*notes.values(), *self._notes],
            warnings=warnings,
            problems=self._problems,
        )

    def _restores_that_created_pvcs(self, restored: dict[str, ExistingData]) -> list[Raw]:
        found = []
        for label, data in restored.items():
            restore = disaster_recovery.find_creating_restore(self._history, _name_of(label), data.volume)
            if not data.running and restore and restore.target.mode is PvcMode.CREATE:
                found.append(restore.raw)
        return found

    def _command_for_run(self, restores: Sequence[PlannedRestore], labels: Sequence[str], option: str) -> str:
        if any(each in self._existing and self._existing[each].volume for each in labels):
            return self._command(self._request, ["rollback"], labels, option)
        named = [each for each in restores if each.label in labels]
        must_create = checks_creators(self._request) and any(map(operator_managed.is_of_controller, named))
        start = ["restore", "--wait"] if must_create else ["restore", "--reserve", "--wait"]
        return self._command(self._request, start, labels, option)

    def _command(self, request: ReserveRequest, start: Sequence[str], labels: Sequence[str], option: str) -> str:
        """Return a command for these PVCs, with the options of the request and `option`."""
        words = [*start]
        for namespace, name in (self._selected.sources[each] for each in labels):
            words += ["--pvc", name if namespace == self._backend.namespace else f"{namespace}/{name}"]
        bank = self._selected.other_banks.get(labels[0]) or request.bank
        bank_option = [f"--bank={bank}"] if bank else []
        return self._backend.suggest(*words, *request.options(option), *bank_option)


def _name_of(label: str) -> str:
    return label.partition("/")[2]


def _has_moved_volume(label: str, data: ExistingData, choice: RunChoice) -> bool:
    """Return True at the source of a move, whose PVC still has the volume of the final backup."""
    return label in choice.moved and choice.backups[label].volume_id == data.volume_id and not data.running


def _kept_note(label: str, data: ExistingData, choice: RunChoice) -> str:
    if _has_moved_volume(label, data, choice):
        return f"{label} is skipped: it still has the volume that was moved"
    if data.running:
        taken = f", from the snapshot of {format_time(data.snapshot_at)}" if data.site else ""
        return f"{label} already has {data.running.title}{taken}; to choose another backup, cancel that restore"
    return f"{label} is skipped: it is bound to the restored volume {data.volume}, and may have been written since"


def _hold_groups(
    restores: Sequence[PlannedRestore], choice: RunChoice, conflicts: Collection[str]
) -> list[PlannedRestore]:
    """Refuse the restores in the consistency groups of the conflicting PVCs, because the user may keep their run."""
    refusals: dict[str, ObjectProblem] = {}
    for group in choice.groups:
        if others := [each for each in group if each in conflicts]:
            message = f"it needs the same run as {format_names(others)}, which has another backup"
            problem = replace(explain_reason(OTHER_BACKUP, message), action="Decide about that PVC first.")
            refusals |= dict.fromkeys(group, problem)
    return [replace(each, refusal=each.refusal or refusals.get(each.label)) for each in restores]
