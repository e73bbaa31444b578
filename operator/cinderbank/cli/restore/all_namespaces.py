"""`cinderbank restore --all-pvcs --all-namespaces` for a ClusterBackupBank.

The planner of `--all-pvcs` runs twice for each namespace. The preview reads the bank directly, because the namespace may
not exist, and because each dry run costs Cinder requests. After the confirmation, the operator's dry runs check the rest.
"""

from __future__ import annotations

import argparse
import time
from collections.abc import Callable, Collection, Mapping
from contextlib import closing
from dataclasses import asdict, replace
from functools import partial

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.volume_restore import ResolvedStatus, RestoreSelector
from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank, find_header
from cinderbank.bank.catalog.selector import Point
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import has_stale_listings, is_empty, map_parallel
from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.select import request_of
from cinderbank.cli.bank_config.file import BankFile, open_store
from cinderbank.cli.bank_config.location import ClusterBank
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.object_lookup import format_age
from cinderbank.cli.output.formats import say
from cinderbank.cli.restore.confirm import confirm, print_plan
from cinderbank.cli.restore.reserve import report_readiness
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.catalog.cached_store import CachedStore
from cinderbank.client.catalog.from_bank import history_in_bank
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc import all_namespaces
from cinderbank.client.pvc.all_namespaces import merge_plans, refused_plan
from cinderbank.client.pvc.plan_reservations import COLUMNS, assess_readiness, plan_reservations
from cinderbank.client.restore.dry_run import PlannedRestore, quota_warning, with_excluded_warnings
from cinderbank.client.restore.plan import RestorePlan, start_plan
from cinderbank.client.restore.requests import AllPvcsRequest
from cinderbank.errors import CinderbankError, InvalidSpec, format_count, format_names
from cinderbank.facts import BackupSelector, RunWarning, SelectionFailure, size_gib
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.runs.retry import as_cinderbank_error
from cinderbank.stores.namespace_banks import list_namespace_banks

BANKS_TIMEOUT_SECONDS = 900.0
PREVIEW_COLUMNS = "namespace claim site snapshotAt age backupID sizeBytes"


class _NamespaceBackend(OperatorBackend):
    """Adds the `points` that were read from the bank to its catalog, so that no confirmed PVC can be missed."""

    def __init__(self, cluster: Cluster, arguments: argparse.Namespace, points: list[Point]) -> None:
        super().__init__(cluster, arguments)
        self.points, self.credentials = points, {"clusterBank": arguments.bank}

    @property
    def bank_name(self) -> str:
        return str(self._arguments.bank)

    def volumes(self, site: str | None) -> list[tuple[str, str]]:
        return sorted({each.volume for each in self.points if site in (None, each.key.site)})

    def history(self) -> list[Point]:
        return [*{it.key: it for it in (*super().history(), *self.points) if _is_own(it, self.namespace)}.values()]


class _PreviewBackend(_NamespaceBackend):
    """Answers dry runs from the bank, with the search that the operator uses. It creates nothing."""

    bank: StoredBank

    def history(self) -> list[Point]:
        return self.points

    def gaps(self) -> list[RunWarning]:
        return []

    def with_lost(self, plans: list[PlannedRestore]) -> list[PlannedRestore]:
        wanted = BackupSelector(tags=dict(self._arguments.tag), as_of=self._arguments.as_of)
        return [*with_excluded_warnings(plans, self.points if self._arguments.site else (), wanted)]

    def plan(self, specs: Mapping[str, Raw]) -> list[PlannedRestore]:
        head = {"kind": VOLUME_RESTORE, "metadata": {"name": "preview", "namespace": self.namespace}}
        cloud = {"cloud": f"that of ClusterBackupBank {self.bank_name}"}
        return [
            PlannedRestore(label, {**head, "spec": spec, "status": self._status(spec) | cloud})
            for label, spec in specs.items()
        ]

    def _status(self, spec: Raw) -> Raw:
        source, chosen = spec["source"]["bank"], None
        if "selector" in source:
            wanted = RestoreSelector.read(source["selector"], "selector").to(BackupSelector)
            if isinstance(selection := self.bank.select(replace(wanted, with_history=True)), SelectionFailure):
                return {"phase": "Failed", "conditions": [{"type": "Ready", "status": "False", **asdict(selection)}]}
            source, chosen = {"backupID": selection.backup_id, "site": selection.site}, selection
        if (found := self.bank.find(source["backupID"], source["site"])) is None:
            raise InvalidSpec(f"backup {source['backupID']} was just deleted", reason="BackupNotFound")
        named = {"backup_id": found.backup_id, "site": found.site, "snapshot_at": found.snapshot_at}
        fields = {**(asdict(chosen) if chosen else named), "bank_name": self.bank_name, "reason": "NewestThatFits"}
        resolved = ResolvedStatus.read(fields, "backup").dump()
        return {
            "conditions": [{"type": "Ready", "status": "True"}],
            "resolved": resolved,
            "source": {"id": found.volume_id, "name": found.volume_name, "metadata": dict(found.volume_metadata)},
            "plan": {"sizeGiB": size_gib(found.size_bytes), "warnings": resolved.get("warnings")},
        }


def _has_stored_backups(bank: StoredBank) -> bool:
    return not is_empty(bank.store, *map(layout.backups_prefix, state.list_sites(bank.store)))


def _is_own(point: Point, namespace: str) -> bool:
    """Return False if the backup names a PVC of another namespace. A team can write any tags into its backups."""
    return point.last_claim is None or point.last_claim[0] == namespace


class ClusterRestore:
    """One run of the command. An error in a namespace becomes a problem in its plan, and holds back no other."""

    def __init__(self, cluster: Cluster, name: str, arguments: argparse.Namespace) -> None:
        self._cluster, self._name = cluster, name
        self._arguments = argparse.Namespace(**vars(arguments) | {"bank": name})
        self._request = replace(request_of(AllPvcsRequest, self._arguments), all_namespaces=False)
        deadline = time.monotonic() + (arguments.timeout or BANKS_TIMEOUT_SECONDS)
        self._parent = all_namespaces.wait_until_accepted(cluster, name, deadline)
        self._spec, self._home = cluster.cluster_bank(name)
        self._plans: dict[str, RestorePlan] = {}
        self._points: dict[str, list[Point]] = {}
        self._missing: set[str] = set()

    def run(self) -> int:
        """Show the plan, ask once, restore, and return the exit code."""
        arguments, plan = self._arguments, self._preview()
        new = [name for name in self._with_restores() if name in self._missing]
        lines = [("Namespaces to create:", ", ".join(new)), *(("Note:", text) for text in self._notes())]
        print_plan(plan, arguments, {"clusterBank": self._name, "newNamespaces": new}, lines)
        if arguments.dry_run:
            return FAILED if plan.problems else OK
        if plan.objects:
            counts = (len(new), "namespace"), (len(plan.objects), "new volume")
            what = " and ".join(format_count(count, noun) for count, noun in counts if count)
            if not confirm(f"Create {what}?", arguments):
                say("Nothing was restored.")
                return FAILED
            deadline = time.monotonic() + (arguments.timeout or BANKS_TIMEOUT_SECONDS)
            self._restore(new, deadline)
            arguments.timeout = arguments.timeout and max(deadline - time.monotonic(), 1)
            plan = self._merge(COLUMNS)
            print_plan(
                replace(plan, warnings=[*plan.warnings, *filter(None, [quota_warning(plan.dry_runs)])]), arguments
            )
        has_problems = any(each.problems for each in self._plans.values())
        return report_readiness(self._cluster, plan, self._request, arguments, FAILED if has_problems else OK)

    def _notes(self) -> list[str]:
        notes = ["volume types, zones, quotas, standbys and the backups' chunks are checked after the confirmation"]
        if is_read_only(self._spec.bank) or not self._spec.policy or self._spec.policy.suspend:
            notes.append(
                f"ClusterBackupBank {self._name} is read-only or has no active policy, so it starts no backups"
            )
        if own := all_namespaces.own_banks(self._cluster):
            notes.append(f"these BackupBanks are not read; --bank NAME restores from them: {format_names(own)}")
        return notes

    def _merge(self, columns: str) -> RestorePlan:
        plan = merge_plans(columns, self._plans.values())
        return replace(plan, problems={**plan.problems, **assess_readiness(plan.namespaces, self._request).problems})

    def _with_restores(self) -> list[str]:
        return [name for name, plan in self._plans.items() if plan.objects]

    def _update(self, namespaces: Collection[str], step: Callable[[Cluster], RestorePlan | None]) -> None:
        """Run `step` for the namespaces in parallel, and keep the plans that it returns."""

        def attempt(name: str) -> RestorePlan:
            try:
                return step(Cluster(self._cluster.api, name)) or self._plans[name]
            except Exception as raised:  # noqa: BLE001 - no data of a team may stop the recovery of the others
                error = as_cinderbank_error(raised)
                return refused_plan(name, replace(explain_reason(error.reason, error.message), passes=False))

        self._plans.update(zip(namespaces, map_parallel(attempt, namespaces), strict=True))

    def _preview(self) -> RestorePlan:
        arguments, excluded = self._arguments, set(self._arguments.exclude_namespace)
        # No namespace has this UID as its name, so the configuration comes only from the ClusterBackupBank.
        place = ClusterBank(self._name, self._parent.metadata.uid, arguments.context, arguments.kubeconfig)
        with open_store(place) as (file, _):
            with closing(file.model_copy(update={"prefix": self._spec.bank.s3.prefix or ""}).store()) as store:
                names, where = list_namespace_banks(store), store.where()
            if names and (unknown := sorted(excluded.difference(names))):
                raise InvalidSpec(f"--exclude-namespace: {where} has no bank of {format_names(unknown)}")
            self._update([it for it in names if it not in excluded], partial(self._preview_namespace, file))
        self._plans = all_namespaces.with_age_warnings(self._plans)
        plan = self._merge(PREVIEW_COLUMNS)
        if not plan.namespaces and all(it.reason == "NoBackupFits" for it in plan.problems.values()):
            sites = sorted({it.key.site for points in self._points.values() for it in points})
            raise InvalidSpec(
                f"{where} has no backup of a PVC to restore; check the bucket and prefix of ClusterBackupBank"
                f" {self._name}, and --site. The sites with backups are: {format_names(sites) or 'none'}",
                reason="BankNotFound",
            )
        rows = ({**row, "age": format_age(row["snapshotAt"])} for row in plan.rows)
        return replace(plan, rows=[{name: row[name] for name in PREVIEW_COLUMNS.split()} for row in rows])

    def _preview_namespace(self, file: BankFile, cluster: Cluster) -> RestorePlan:
        name, request = cluster.namespace, self._request
        file = file.model_copy(update={"prefix": self._spec.bank_for(self._name, name).s3.prefix})
        with closing(file.store()) as store:
            bank = file.bank(store, writes=False)
            bank.store = CachedStore(bank.store)
            if find_header(bank.store) is None:
                return RestorePlan("", [], [f"folder {name} is skipped: it is not a bank"])
            bank.open()
            found = {it.key: it for until in {None, request.as_of} for it in history_in_bank(bank, until)}.values()
            points = self._points[name] = [each for each in found if _is_own(each, name)]
            notes = []
            if len(points) < len(found):
                notes.append(f"namespace {name}: backups that name another namespace are ignored")
            wanted = [it for it in points if request.site in (None, it.key.site) and (it.last_claim or it.unreadable)]
            if not wanted and (sites := sorted({it.key.site for it in points if it.last_claim or it.unreadable})):
                raise InvalidSpec(
                    f"its PVCs have backups only of {format_names(sites)}; omit --site, or add --exclude-namespace {name}",
                    reason="NoBackupFits",
                )
            if has_stale_listings(store):
                if not points and _has_stored_backups(bank):
                    # Retention may have deleted the listed backups in favor of unlisted ones.
                    raise InvalidSpec(
                        "its bank lists only deleted or unfinished backups, but listings of this store can be stale; try"
                        f" again later, or add --exclude-namespace {name}",
                        reason="NoBackupFits",
                    )
                notes.append(
                    f"namespace {name}: listings of this store can be stale; check that the plan has every PVC"
                )
            if not wanted:
                return RestorePlan("", [], [*notes, f"namespace {name} is skipped: its bank has no PVC"])
            if (first := wanted[0].unreadable) and all(each.unreadable for each in wanted):
                raise InvalidSpec(first.message, reason=first.reason)
            if not all_namespaces.check_namespace(cluster, self._spec.namespace_selector, self._home.namespace):
                self._missing.add(name)
            backend = _PreviewBackend(cluster, self._arguments, points)
            backend.bank = bank
            plan = plan_reservations(backend, request)
        return replace(plan, warnings=[*notes, *plan.warnings])

    def _restore(self, new: Collection[str], deadline: float) -> None:
        self._update(new, partial(all_namespaces.create_namespace, selector=self._spec.namespace_selector))
        say("Waiting for the BackupBanks of the namespaces.")
        causes = all_namespaces.wait_for_banks(self._cluster, self._name, self._with_restores(), deadline)
        for name, cause in causes.items():
            self._plans[name] = refused_plan(name, explain_reason("BankNotReady", f"BackupBank {self._name}: {cause}"))
        # All dry runs come first, because running restores would compete with them for Cinder's rate limit.
        self._update(self._with_restores(), self._check)
        self._update(self._with_restores(), self._start)

    def _check(self, cluster: Cluster) -> RestorePlan:
        name = cluster.namespace
        say(f"Checking the restores of namespace {name}.")
        plan = plan_reservations(_NamespaceBackend(cluster, self._arguments, self._points[name]), self._request)
        confirmed = {row["claim"]: row["backupID"] for row in self._plans[name].rows}
        if changed := [it["claim"] for it in plan.rows if confirmed.get(it["claim"]) not in (None, it["backupID"])]:
            message = f"these PVCs would get other backups than you confirmed: {format_names(changed)}"
            action = "Run this command again. If the other site still makes backups, add --as-of."
            return refused_plan(name, ObjectProblem("Conflict", message, "The bank has changed.", action))
        return plan

    def _start(self, cluster: Cluster) -> RestorePlan:
        plan = self._plans[name := cluster.namespace]
        part = plan.namespaces[name]
        restores = dict(part.existing)
        try:
            restores.update(zip(part.objects, start_plan(cluster, part), strict=True))
        except CinderbankError as error:  # the command still follows the restores that were created
            plan = merge_plans(COLUMNS, [plan, refused_plan(name, explain_reason(error.reason, error.message))])
        return replace(plan, namespaces={name: replace(part, existing=restores)})
