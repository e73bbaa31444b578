"""Makes one plan for each namespace of `--all-pvcs` and `--reserve`. Each restores with its own BackupBank and
credentials, and one that cannot does not hold back the others. cluster_recovery.py adds the namespaces that are missing."""

from collections.abc import Callable, Collection, Mapping
from datetime import datetime

from cinderbank.api.view import BackupBank
from cinderbank.bank.store.interface import map_parallel
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.pvc.recovery_plan import NamespacePlan, RecoveryPlan, combine_namespaces
from cinderbank.client.pvc.recovery_target import RecoveryTarget
from cinderbank.client.pvc.selection import SelectedPvcs, select_all, select_named
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.planner import make_plan
from cinderbank.client.restore.requests import AllPvcsRequest, ReserveRequest
from cinderbank.errors import CinderbankError, InvalidSpec, format_names
from cinderbank.kube.objects import BACKUP_BANK


def plan_recovery(backend: ClusterBackend, request: ReserveRequest) -> RecoveryPlan:
    """Raises InvalidSpec if the request selects nothing, and what `backend` raises."""
    if not isinstance(request, AllPvcsRequest):
        return _plan_selected(backend, request, select_named(backend, request))
    if request.all_namespaces:
        return _OwnBanks(backend, request).plan()
    selected = select_all(backend, request)
    others = sorted(selected.in_bank.keys() - {backend.namespace})
    if not selected.has_pvcs and not selected.problems:
        raise InvalidSpec(
            f"the bank has no PVC of namespace {backend.namespace}; it has PVCs of: {format_names(others) or 'none'}."
            f" Use --namespace, --all-namespaces, or --map-namespace OLD={backend.namespace}"
        )
    if not others:
        return _plan_selected(backend, request, selected)
    note = f"the PVCs of these namespaces are not restored without --all-namespaces: {format_names(others)}"
    return _plan_selected(backend, request, selected, note)


def _plan_selected(
    backend: ClusterBackend, request: ReserveRequest, selected: SelectedPvcs, *notes: str
) -> RecoveryPlan:
    if not _needs_plan(selected):
        return combine_namespaces({}, request, [*selected.notes, *notes], selected.problems)
    part = make_plan(backend, RecoveryTarget(backend, request, selected))
    return combine_namespaces({backend.namespace: part}, request, notes)


def _needs_plan(selected: SelectedPvcs) -> bool:
    return bool(selected.sources or selected.left_out)


class _OwnBanks:
    """Plans all namespaces that have a BackupBank."""

    def __init__(self, backend: ClusterBackend, request: AllPvcsRequest) -> None:
        self._request = request
        names = {BackupBank(raw).metadata.namespace for raw in backend.cluster.all(BACKUP_BANK, everywhere=True)}
        self._backends = {name: backend.for_bank(name, request.bank) for name in sorted(names)}
        self._errors: dict[str, CinderbankError] = {}

    def plan(self) -> RecoveryPlan:
        request = self._request
        selections = self._for_each(
            self._backends, lambda it: select_all(self._backends[it], request, may_be_empty=True)
        )
        with_pvcs = [name for name, each in selections.items() if _needs_plan(each)]
        parts = self._plan_namespaces({name: selections[name] for name in with_pvcs})
        notes: list[str] = []
        problems: dict[str, ObjectProblem] = {}
        for name, selected in selections.items():
            if name not in parts:
                notes += selected.notes
                problems |= selected.problems
        problems |= {f"namespace {name}": explain_reason(it.reason, it.message) for name, it in self._errors.items()}
        in_banks = _pvcs_in_any_bank(selections.values())
        served = {name for name, each in selections.items() if each.has_pvcs}.union(self._errors)
        for name in sorted(in_banks.keys() - served):
            problems[f"namespace {name}"] = _unserved_problem(name, in_banks[name], has_bank=name in self._backends)
        for name, selected in selections.items():
            if selected.own_names and (missed := sorted(in_banks.get(name, set()) - selected.own_names)):
                notes.append(
                    f"these PVCs of namespace {name} are not restored, because only a BackupBank of another namespace"
                    f" lists them: {format_names(missed)}"
                )
        if not served and not problems:
            of_site = f" of site {request.site}" if request.site else ""
            raise InvalidSpec(
                f"no BackupBank of this cluster lists a PVC{of_site}; `cinderbank get points -A` shows what they have,"
                " and `cinderbank init` creates one"
            )
        return combine_namespaces(parts, request, notes, problems)

    def _plan_namespaces(self, selections: Mapping[str, SelectedPvcs]) -> dict[str, NamespacePlan]:
        targets = self._for_each(
            selections, lambda it: RecoveryTarget(self._backends[it], self._request, selections[it])
        )
        # The advice names one --as-of, which has to keep the data of all namespaces.
        times: list[datetime] = []
        for target in targets.values():
            times += target.existing_times
        for target in targets.values():
            target.existing_times = times
        return self._for_each(targets, lambda name: make_plan(self._backends[name], targets[name]))

    def _for_each[T](self, names: Collection[str], step: Callable[[str], T]) -> dict[str, T]:
        """Return the results of the namespaces that have no error. Each mostly waits, so they run in parallel."""

        def attempt(name: str) -> T | CinderbankError:
            try:
                return step(name)
            except CinderbankError as error:
                return error

        results: dict[str, T] = {}
        for name, result in zip(names, map_parallel(attempt, list(names)), strict=True):
            if isinstance(result, CinderbankError):
                self._errors[name] = result
            else:
                results[name] = result
        return results


def _pvcs_in_any_bank(selections: Collection[SelectedPvcs]) -> dict[str, set[str]]:
    found: dict[str, set[str]] = {}
    for selected in selections:
        for namespace, names in selected.in_bank.items():
            found.setdefault(namespace, set()).update(names)
    return found


def _unserved_problem(namespace: str, pvcs: Collection[str], *, has_bank: bool) -> ObjectProblem:
    cause = "its own BackupBank does not list them" if has_bank else "it has no BackupBank here"
    return ObjectProblem(
        "BankNotFound",
        f"a bank has its PVCs {format_names(sorted(pvcs))}, but {cause}",
        "Each namespace restores with its own BackupBank and credentials. Secrets are never copied.",
        f"Create the namespace, and in it the Secrets and the BackupBank (`cinderbank init -n {namespace}`). Then run"
        f" this command again. Or add --map-namespace {namespace}=NEW.",
    )
