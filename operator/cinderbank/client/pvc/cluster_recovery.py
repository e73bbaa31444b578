"""Plans the restore of all namespaces of a ClusterBackupBank.

The client reads the bank itself, because a namespace may not exist yet. So the preview needs no dry run: its check is
what this machine can see (preflight.py). After the confirmation, each plan is made again with the operator's check.
"""

import time
from collections import deque
from collections.abc import Callable, Collection, Generator, Iterator, Mapping, Set
from concurrent.futures import Future
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import Protocol

from cinderbank.api.backup_bank import is_read_only
from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank, find_header
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import EXECUTOR_FACTORY, is_empty, map_parallel
from cinderbank.bank.visible_bank import restrict, visibility_of
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.catalog.bank_source import NamespaceSource, is_of_namespace
from cinderbank.client.catalog.cached_store import CachedStore
from cinderbank.client.catalog.from_bank import history_in_bank
from cinderbank.client.catalog.source import BackupSource
from cinderbank.client.cluster import Cluster
from cinderbank.client.dry_runs import Checker, RestoreCheck
from cinderbank.client.pvc import all_namespaces
from cinderbank.client.pvc.all_namespaces import merge_plans, refused_plan
from cinderbank.client.pvc.preflight import Preflight, cloud_of_cluster_bank
from cinderbank.client.pvc.recovery import plan_recovery
from cinderbank.client.pvc.recovery_batches import NamespaceBatches
from cinderbank.client.pvc.recovery_grants import RecoveryGrants
from cinderbank.client.pvc.recovery_plan import NamespacePlan, RecoveryPlan
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.plan import quota_warning
from cinderbank.client.restore.requests import AllPvcsRequest
from cinderbank.errors import InvalidSpec, format_names
from cinderbank.facts import BackupSelector
from cinderbank.kube.objects import Raw
from cinderbank.ports.visibility import Visibility
from cinderbank.runs.retry import as_cinderbank_error
from cinderbank.stores.namespace_banks import list_namespace_banks
from cinderbank.stores.opening import Store

_CHECKS_AT_ONCE = 8
_UNCONFIRMED = ObjectProblem(
    "Conflict",
    "the plan that you confirmed has no restore for this PVC",
    "The bank or the cluster has changed.",
    "Run this command again.",
)
_TIMED_OUT = ObjectProblem(
    "BankNotReady",
    "--timeout has passed before its turn",
    "The command has created nothing for this namespace.",
    "Run this command again.",
)


class Bucket(Protocol):
    """The bucket of a ClusterBackupBank, as the user's machine reaches it."""

    def store(self, prefix: str) -> Store: ...

    def bank(self, store: Store) -> StoredBank:
        """Return the read-only bank in this store, not yet opened."""


@dataclass(frozen=True)
class _NamespaceBackend:
    """The `ClusterBackend` of one namespace, whose bank the client reads itself."""

    operator: ClusterBackend
    bank_name: str
    site: str
    source: BackupSource
    checker: Checker

    @property
    def cluster(self) -> Cluster:
        return self.operator.cluster

    @property
    def namespace(self) -> str:
        return self.operator.namespace

    @property
    def credentials(self) -> Raw:
        return {"clusterBank": self.bank_name}

    def check(self, specs: Mapping[str, Raw]) -> Mapping[str, RestoreCheck]:
        return self.checker(specs)

    def unfinished(self, spec: Raw) -> Raw | None:
        return self.operator.unfinished(spec)

    def suggest(self, *words: str) -> str:
        return self.operator.suggest(*words)

    def for_bank(self, namespace: str, bank: str | None) -> ClusterBackend:
        return self.operator.for_bank(namespace, bank)


class ClusterRecovery:
    """Call `preview`, and after the confirmation `check`. An error in a namespace becomes a problem in the plan, and
    holds back no other. `name` is that of an accepted ClusterBackupBank."""

    def __init__(
        self, backend: ClusterBackend, bucket: Bucket, name: str, request: AllPvcsRequest, preflight: Preflight
    ) -> None:
        self._bucket = bucket
        self.has_timed_out = False
        """True if the deadline of `check` has passed before some namespaces had their turn."""
        self._preflight = preflight
        self._backend = backend
        self._name = name
        self._request = replace(request, bank=name, all_namespaces=False)
        self._spec, self._home = backend.cluster.cluster_bank(name)
        self._grants = RecoveryGrants(self._home)
        self._plans: dict[str, RecoveryPlan] = {}
        self._points: dict[str, list[Backup]] = {}
        self._visibilities: dict[str, Visibility | None] = {}
        self._missing: set[str] = set()

    def preview(self, excluded: Collection[str]) -> RecoveryPlan:
        """Return the plan to confirm, and create nothing. Raises InvalidSpec if the bucket has nothing to restore."""
        with closing(self._bucket.store(self._spec.bank.s3.prefix or "")) as store:
            names = self._home.outages.repeat(partial(list_namespace_banks, store))
            where = store.where()
        if names and (unknown := sorted(set(excluded).difference(names))):
            raise InvalidSpec(f"--exclude-namespace: {where} has no bank of {format_names(unknown)}")
        if names and set(names) <= set(excluded):
            raise InvalidSpec(f"--exclude-namespace leaves out every namespace that has a bank in {where}")
        names = [each for each in names if each not in excluded]
        previews = map_parallel(partial(self._attempt, self._preview_namespace), names)
        self._plans = all_namespaces.with_age_warnings(dict(zip(names, previews, strict=True)))
        plan = self.merged()
        if not plan.namespaces and all(it.reason == "NoBackupFits" for it in plan.problems.values()):
            sites: set[str] = set()
            for points in self._points.values():
                sites.update(each.key.site for each in points)
            raise InvalidSpec(
                f"{where} has no backup of a PVC to restore; check the bucket and prefix of ClusterBackupBank"
                f" {self._name}, and --site. The sites with backups are: {format_names(sorted(sites)) or 'none'}",
                reason="BankNotFound",
            )
        return plan

    def new_namespaces(self) -> list[str]:
        return [name for name in self._with_restores() if name in self._missing]

    def notes(self) -> list[str]:
        notes = [self._preflight.unchecked]
        if self._preflight.may_use_standbys:
            notes.append(
                "this takes the usable volumes of VolumeStandbys, which then no longer update them. For a practice"
                " restore, use --standby never"
            )
        if is_read_only(self._spec.bank) or not self._spec.policy or self._spec.policy.suspend:
            notes.append(
                f"ClusterBackupBank {self._name} is read-only or has no active policy, so it starts no backups"
            )
        if own := all_namespaces.own_banks(self._home):
            notes.append(f"these BackupBanks are not read; --bank NAME restores from them: {format_names(own)}")
        return notes

    def check(self, deadline: float | None) -> Generator[list[RecoveryPlan]]:
        """Create the missing namespaces, and have the operator check the backups that `preview` has shown. Yield the
        plans of the namespaces that have been checked since the last time; the caller pauses if there are none.
        `deadline` is the monotonic time until which namespaces are created and their BackupBanks may get ready; by
        default, each batch has its own."""
        banks = all_namespaces.PendingBanks(self._home, self._name, self._grants.on_created)
        batches = NamespaceBatches(self._with_restores(), deadline)
        ready: deque[str] = deque()
        running: dict[str, Future[RecoveryPlan]] = {}
        with EXECUTOR_FACTORY.get()(_CHECKS_AT_ONCE) as pool:
            while batches.has_more(now := time.monotonic()) or banks.is_waiting or ready or running:
                if batch := batches.take(now):
                    banks.request(batch, deadline or now + all_namespaces.BANKS_TIMEOUT_SECONDS)
                if len(ready) + len(running) < _CHECKS_AT_ONCE and banks.is_waiting:
                    ready += self._take_ready(banks, batches)
                while ready and len(running) < _CHECKS_AT_ONCE:
                    name = ready.popleft()
                    running[name] = pool.submit(partial(self._attempt, self._check, name))
                done = [name for name, each in running.items() if each.done()]
                for name in done:
                    self._plans[name] = running.pop(name).result()
                batches.finish(done)
                yield [self._plans[name] for name in done]
        self.has_timed_out = bool(batches.remaining)
        for name in batches.remaining:
            self._plans[name] = refused_plan(name, _TIMED_OUT)

    def _take_ready(self, banks: all_namespaces.PendingBanks, batches: NamespaceBatches) -> list[str]:
        ready = []
        for name, problem in banks.poll().items():
            if problem:
                self._plans[name] = refused_plan(name, problem)
                batches.finish([name])
            else:
                ready.append(name)
        return ready

    def merged(self) -> RecoveryPlan:
        """Return the plan of all namespaces. Until `check` has ended, it has the previews of some."""
        plan = merge_plans(self._plans.values())
        # The namespaces share one project, so only the sum of their needs is of interest.
        of_parts = {quota_warning(each.restores) for each in self._plans.values()}
        warnings = [each for each in plan.warnings if each not in of_parts]
        return replace(plan, warnings=[*warnings, *filter(None, [quota_warning(plan.restores)])])

    def _with_restores(self) -> list[str]:
        return [name for name, plan in self._plans.items() if plan.objects]

    def _attempt(self, step: Callable[[ClusterBackend], RecoveryPlan], name: str) -> RecoveryPlan:
        try:
            return self._home.outages.repeat(partial(step, self._backend.for_bank(name, self._name)))
        except Exception as error:  # noqa: BLE001 - no data of a team may stop the recovery of the others
            return refused_plan(name, all_namespaces.problem_of(as_cinderbank_error(error)))

    @contextmanager
    def _bank_of(self, name: str) -> Iterator[tuple[Store, StoredBank]]:
        with closing(self._bucket.store(self._spec.bank_for(self._name, name).s3.prefix or "")) as store:
            bank = self._bucket.bank(store)
            bank.store = CachedStore(bank.store)
            yield store, bank

    def _source(self, name: str, bank: StoredBank, operator: BackupSource | None = None) -> NamespaceSource:
        request = self._request
        wanted = BackupSelector(site=request.site, tags=dict(request.tag), as_of=request.as_of)
        return NamespaceSource(
            lambda: bank,
            wanted,
            partial(cloud_of_cluster_bank, self._name),
            name,
            backups=self._points[name],
            operator=operator,
        )

    def _preview_namespace(self, operator: ClusterBackend) -> RecoveryPlan:
        name = operator.namespace
        with self._bank_of(name) as (store, whole):
            if find_header(whole.store) is None:
                return RecoveryPlan("", [], [f"folder {name} is skipped: it is not a bank"])
            whole.open()
            bank = self._grants.visible_part(name, whole, self._request.site)
            self._visibilities[name] = visibility_of(bank)
            found = {each.key: each for each in history_in_bank(bank, None)}
            if self._request.as_of:
                found |= {each.key: each for each in history_in_bank(bank, self._request.as_of)}
            points = self._points[name] = [each for each in found.values() if is_of_namespace(each, name)]
            notes = []
            if visibility_of(bank):
                notes.append(f"namespace {name}: the backups of another owner of this name are not restored")
            if len(points) < len(found):
                notes.append(f"namespace {name}: backups that name another namespace are ignored")
            if store.has_stale_listings():
                _require_listed_backups(bank, points, name)
                notes.append(
                    f"namespace {name}: listings of this store can be stale; check that the plan has every PVC"
                )
            if not _has_pvcs(points, self._request.site, name):
                return RecoveryPlan("", [], [*notes, f"namespace {name} is skipped: its bank has no PVC"])
            if not all_namespaces.check_namespace(
                operator.cluster, self._spec.namespace_selector, self._home.namespace
            ):
                self._missing.add(name)

            def check_from_here(specs: Mapping[str, Raw]) -> dict[str, RestoreCheck]:
                return {label: self._preflight.check(bank, name, spec) for label, spec in specs.items()}

            backend = _NamespaceBackend(
                operator, self._name, self._spec.bank.site, self._source(name, bank), check_from_here
            )
            plan = plan_recovery(backend, self._request)
        return replace(plan, warnings=[*notes, *plan.warnings])

    def _check(self, operator: ClusterBackend) -> RecoveryPlan:
        name = operator.namespace
        self._grants.require_granted(operator.cluster, self._name)
        # The user may have taken an hour to confirm, so the backups are chosen again.
        with self._bank_of(name) as (_, bank):
            bank.open()
            visible = restrict(bank, self._visibilities[name])
            source = self._source(name, visible, operator.source)
            plan = plan_recovery(
                _NamespaceBackend(operator, self._name, self._spec.bank.site, source, operator.check), self._request
            )
        confirmed = {row["claim"]: row["backupID"] for row in self._plans[name].rows}
        if changed := [it["claim"] for it in plan.rows if confirmed.get(it["claim"]) not in (None, it["backupID"])]:
            message = f"these PVCs would get other backups than you confirmed: {format_names(changed)}"
            action = "Run this command again. If the other site still makes backups, add --as-of."
            return refused_plan(name, ObjectProblem("Conflict", message, "The bank has changed.", action))
        # Since the preview, a PVC may have got its first backup, or lost its problem or its earlier restore. The other
        # PVCs go on, because they get just what the user has confirmed.
        return _without_unconfirmed(plan, plan.objects.keys() - self._plans[name].objects.keys())


def _without_unconfirmed(plan: RecoveryPlan, labels: Set[str]) -> RecoveryPlan:
    """Turn the restores with these labels into problems."""
    parts = {name: _without(part, labels) for name, part in plan.namespaces.items()}
    problems = {**plan.problems, **dict.fromkeys(sorted(labels), _UNCONFIRMED)}
    return replace(_without(plan, labels), problems=problems, namespaces=parts)


def _without[P: (RecoveryPlan, NamespacePlan)](plan: P, labels: Set[str]) -> P:
    return replace(
        plan,
        rows=[row for row in plan.rows if f"{row['namespace']}/{row['claim']}" not in labels],
        objects={label: body for label, body in plan.objects.items() if label not in labels},
        restores=[each for each in plan.restores if each.label not in labels],
    )


def _has_pvcs(points: Collection[Backup], site: str | None, namespace: str) -> bool:
    """Return True if the site has backups of PVCs. Raises InvalidSpec if only others have, or if none can be read."""
    of_pvcs = [each for each in points if each.last_pvc or each.unreadable]
    if not of_pvcs:
        return False
    wanted = [each for each in of_pvcs if site in (None, each.key.site)]
    if not wanted:
        sites = format_names(sorted({each.key.site for each in of_pvcs}))
        raise InvalidSpec(
            f"its PVCs have backups only of {sites}; omit --site, or add --exclude-namespace {namespace}",
            reason="NoBackupFits",
        )
    if (first := wanted[0].unreadable) and all(each.unreadable for each in wanted):
        raise InvalidSpec(first.message, reason=first.reason)
    return True


def _require_listed_backups(bank: StoredBank, points: Collection[Backup], namespace: str) -> None:
    """Refuse a stale listing that has only deleted backups. Retention may have deleted them in favor of unlisted ones."""
    if not points and not is_empty(bank.store, *map(layout.backups_prefix, state.list_sites(bank.store))):
        raise InvalidSpec(
            "its bank lists only deleted or unfinished backups, but listings of this store can be stale; try"
            f" again later, or add --exclude-namespace {namespace}",
            reason="NoBackupFits",
        )
