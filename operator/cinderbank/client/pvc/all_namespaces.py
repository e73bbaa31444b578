"""Prepares the namespaces of a ClusterBackupBank for a disaster recovery, and combines their plans."""

import time
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from cinderbank.api.cluster_backup_bank import NamespaceSelector
from cinderbank.api.view import EPOCH, AnyKind, BackupBank, ClusterBackupBank
from cinderbank.bank.catalog.name_resolution import MAX_ORIGINAL_LAG
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.cluster import Cluster, default_banks
from cinderbank.client.poll_timer import PollTimer
from cinderbank.client.pvc.recovery_plan import COLUMNS, RecoveryPlan
from cinderbank.errors import CinderbankError, Conflict, InvalidSpec, SourceGone, Unavailable, format_names
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, Raw
from cinderbank.kube.paths import namespace_path

ACCEPT_TIMEOUT_SECONDS = 120.0
BANKS_TIMEOUT_SECONDS = 900.0
IDLE_TIMEOUT_SECONDS = 180.0
"""If no further bank gets ready for this long, the others no longer wait for the rest."""
_MAX_FAILED_LISTS = 10


def own_banks(cluster: Cluster) -> list[str]:
    """Return NAMESPACE/NAME of the BackupBanks that belong to no ClusterBackupBank."""
    banks = map(BackupBank, cluster.all(BACKUP_BANK, everywhere=True))
    return [f"{it.metadata.namespace}/{it.metadata.name}" for it in banks if not it.spec.cluster_bank]


def default_cluster_bank(cluster: Cluster, bank: str | None) -> str | None:
    """Return the ClusterBackupBank that --all-namespaces means with this --bank, if any. Raises InvalidSpec."""
    specs = {
        it.metadata.name: it.spec.bank for it in map(ClusterBackupBank, cluster.all_if_served(CLUSTER_BACKUP_BANK))
    }
    if bank or not specs:
        return bank if bank in specs else None
    copies, own = {each.copy_to.name for each in specs.values() if each.copy_to}, own_banks(cluster)
    if len(names := default_banks({name: it for name, it in specs.items() if name not in copies})) != 1 or own:
        other = ""
        if own:
            other = f"; or use -n NAMESPACE --bank NAME without --all-namespaces for own banks: {format_names(own)}"
        raise InvalidSpec(f"choose a ClusterBackupBank with --cluster-bank: {format_names(specs)}{other}")
    return names[0]


def wait_until_accepted(cluster: Cluster, name: str, deadline: float) -> ClusterBackupBank:
    """Return a ClusterBackupBank once the operator has checked its prefix. Raises InvalidSpec, Unavailable."""
    return cluster.outages.repeat(partial(_wait_until_accepted, cluster, name, deadline))


def _wait_until_accepted(cluster: Cluster, name: str, deadline: float) -> ClusterBackupBank:
    deadline = min(deadline, time.monotonic() + ACCEPT_TIMEOUT_SECONDS)
    while not (parent := ClusterBackupBank(cluster.get(CLUSTER_BACKUP_BANK, name))).holds("Accepted"):
        if not parent.raw:
            raise InvalidSpec(f"there is no ClusterBackupBank {name!r}; apply its manifest", reason="BankNotFound")
        ready = parent.condition("Ready")
        is_held_up = cluster.outages.is_outage(ready.reason)
        if parent.holds("Accepted") is False or is_held_up or cluster.outages.is_past(deadline):
            error_type = InvalidSpec if parent.holds("Stalled") else Unavailable
            raise error_type(f"ClusterBackupBank {name} is not accepted: {ready.message}", reason=ready.reason)
        cluster.pause()
    return parent


def check_namespace(cluster: Cluster, selector: NamespaceSelector, operator_namespace: str) -> bool:
    """Return True if the namespace exists. Raises InvalidSpec if it would get no bank, even after it is created."""
    found, name = AnyKind(cluster.api.get(namespace_path(cluster.namespace))), cluster.namespace
    if found.is_deleting:
        cause = "it is Terminating; wait until it is gone"
    elif name == operator_namespace:
        cause = "the operator's own namespace is never served; install the operator in another one"
    elif not selector.matches(found.metadata.labels if found.raw else _new_labels(name, selector)):
        cause = f"spec.namespaceSelector does not match it; {'label it' if found.raw else 'create it with its labels'}"
    else:
        return bool(found.raw)
    raise InvalidSpec(f"{cause}, or add --exclude-namespace {name}", reason="NamespaceNotServed")


def _new_labels(name: str, selector: NamespaceSelector) -> dict[str, str]:
    return {**selector.match_labels, "kubernetes.io/metadata.name": name}


def prepare_namespaces(
    cluster: Cluster, name: str, namespaces: Collection[str], deadline: float
) -> dict[str, ObjectProblem]:
    """Create the missing namespaces, and wait until the ClusterBackupBank `name` has given each a BackupBank with its
    catalog. That needs a PVC in the namespace, or its bank in the bucket. Return the problem of each namespace that is
    not ready at the monotonic time `deadline`. `check_namespace` is the dry run."""
    banks = PendingBanks(cluster, name)
    banks.request(namespaces, deadline)
    results = banks.poll()
    while banks.is_waiting:
        cluster.pause()
        results |= banks.poll()
    return {namespace: problem for namespace, problem in results.items() if problem}


class PendingBanks:
    """The steps of `prepare_namespaces`, for a caller that uses each namespace as soon as it is ready."""

    def __init__(self, cluster: Cluster, name: str, on_created: Callable[[Raw], None] = lambda namespace: None) -> None:
        self._spec, self._home = cluster.cluster_bank(name)
        self._on_created = on_created
        self._name = name
        self._deadline = 0.0
        self._ends_at = 0.0
        self._poll_timer = PollTimer()
        self._failed_lists = 0
        self._causes: dict[str, str] = {}
        """Why each namespace is not ready yet."""
        self._stalled: set[str] = set()
        self._held_since: dict[str, float] = {}
        """Since when an outage has held up the bank of each namespace."""
        self._results: dict[str, ObjectProblem | None] = {}

    @property
    def is_waiting(self) -> bool:
        return bool(self._causes or self._results)

    def request(self, namespaces: Collection[str], deadline: float) -> None:
        """Create those of the namespaces that are missing, and begin to wait for the banks of all."""
        selector = self._spec.namespace_selector
        for namespace in namespaces:
            inside = Cluster(self._home.api, namespace)
            try:
                exists = check_namespace(inside, selector, self._home.namespace)
                if not exists and (created := create_namespace(inside, selector)):
                    self._on_created(created)
                self._causes[namespace] = "the operator has not created it"
            except CinderbankError as error:
                self._results[namespace] = problem_of(error)
        self._deadline = deadline
        self._ends_at = deadline

    def poll(self) -> dict[str, ObjectProblem | None]:
        """Return each namespace once: with None when it has become ready, or with its problem when it is given up."""
        if not self._poll_timer.is_due():
            return {}
        try:
            self._read_banks()
        except (Unavailable, SourceGone) as error:  # the latter if the list has expired between two pages
            # The banks may have become ready since the last list, so only a lasting outage ends the wait.
            self._failed_lists += 1
            if self._failed_lists >= _MAX_FAILED_LISTS and time.monotonic() > self._ends_at:
                self._results |= dict.fromkeys(self._causes, problem_of(error))
                self._causes.clear()
        else:
            self._failed_lists = 0
            if self._causes.keys() <= self._stalled or self._home.outages.is_past(self._ends_at):
                for namespace, cause in self._causes.items():
                    self._results[namespace] = explain_reason("BankNotReady", f"BackupBank {self._name}: {cause}")
                self._causes.clear()
        results = self._results
        self._results = {}
        return results

    def _read_banks(self) -> None:
        self._stalled.clear()
        with self._poll_timer.polling():
            for bank in map(BackupBank, self._home.all(BACKUP_BANK, everywhere=True)):
                if bank.metadata.name == self._name and bank.metadata.namespace in self._causes:
                    self._see(bank)

    def _see(self, bank: BackupBank) -> None:
        namespace = bank.metadata.namespace
        catalog = bank.status.catalog
        is_ready = bank.holds("Ready")
        self._causes[namespace] = "its catalog is not complete" if is_ready else bank.condition("Ready").message
        if bank.spec.cluster_bank != self._name:
            self._causes[namespace] = "it does not belong to the ClusterBackupBank"
            self._stalled.add(namespace)
        elif self._home.outages.is_outage(bank.condition("Ready").reason):
            self._wait_out(namespace, bank.condition("Ready").reason, bank.condition("Ready").message)
        elif bank.holds("Stalled"):
            self._stalled.add(namespace)
        elif bank.spec.catalog.suspend or (catalog and catalog.last_sync_time and not catalog.pending):
            del self._causes[namespace]
            self._results[namespace] = None
            self._ends_at = min(self._deadline, time.monotonic() + IDLE_TIMEOUT_SECONDS)
        elif catalog and catalog.reason and self._home.outages.is_outage(catalog.reason):
            self._wait_out(namespace, catalog.reason, catalog.message or catalog.reason)

    def _wait_out(self, namespace: str, reason: str, message: str) -> None:
        since = self._held_since.setdefault(namespace, time.monotonic())
        if not self._home.outages.endure(reason, message, since):
            self._stalled.add(namespace)


def problem_of(error: CinderbankError) -> ObjectProblem:
    """Explain an error of the client's own request. Nothing repeats that, so waiting does not help."""
    return replace(explain_reason(error.reason, error.message), passes=False)


def create_namespace(cluster: Cluster, selector: NamespaceSelector, *, dry_run: bool = False) -> Raw | None:
    """Return the new Namespace; None if somebody else has created it."""
    metadata = {"name": cluster.namespace, "labels": _new_labels(cluster.namespace, selector)}
    path = "/api/v1/namespaces?dryRun=All" if dry_run else "/api/v1/namespaces"
    with suppress(Conflict):
        return cluster.api.create(path, {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
    return None


def refused_plan(namespace: str, problem: ObjectProblem) -> RecoveryPlan:
    return RecoveryPlan("", [], [], {f"namespace {namespace}": problem})


def merge_plans(plans: Collection[RecoveryPlan]) -> RecoveryPlan:
    return RecoveryPlan(
        COLUMNS,
        [row for each in plans for row in each.rows],
        [*dict.fromkeys(text for each in plans for text in each.warnings)],
        {label: it for each in plans for label, it in each.problems.items()},
        sorted({cloud for each in plans for cloud in each.clouds}),
        reminders=[*dict.fromkeys(text for each in plans for text in each.reminders)],
        objects={label: it for each in plans for label, it in each.objects.items()},
        restores=[it for each in plans for it in each.restores],
        namespaces={name: it for each in plans for name, it in each.namespaces.items()},
    )


def with_age_warnings(plans: Mapping[str, RecoveryPlan]) -> dict[str, RecoveryPlan]:
    """Warn of the namespaces whose backups ended early. Nothing prunes the bank of a deleted namespace."""
    last_at = {name: max(row["snapshotAt"] for row in plan.rows) for name, plan in plans.items() if plan.rows}
    newest_at = max(last_at.values(), default=EPOCH)
    found = dict(plans)
    for name, at in last_at.items():
        if (lag := newest_at - at) > MAX_ORIGINAL_LAG:
            text = (
                f"the last backup of namespace {name} is {lag.total_seconds() / 86400:.0f} days older than that of"
                f" others. If it was deleted on purpose, or is no longer selected, add"
                f" --exclude-namespace {name}"
            )
            found[name] = replace(plans[name], warnings=[*plans[name].warnings, text])
    return found
