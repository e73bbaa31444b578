"""Plans the restore of all namespaces of a ClusterBackupBank.

`plan_reservations` runs twice for each namespace. The preview reads the bank directly, because the namespace may not
exist, and because each dry run costs Cinder requests. After the confirmation, the operator's dry runs check the rest.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Collection, Generator, Set
from concurrent.futures import Future
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import Protocol

from cinderbank.api.backup_bank import is_read_only
from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank, find_header
from cinderbank.bank.catalog.selector import Point
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import EXECUTOR_FACTORY, is_empty, map_parallel
from cinderbank.bank.visible_bank import visibility_of
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.catalog.cached_store import CachedStore
from cinderbank.client.catalog.from_bank import history_in_bank
from cinderbank.client.pvc import all_namespaces
from cinderbank.client.pvc.all_namespaces import merge_plans, refused_plan
from cinderbank.client.pvc.namespace_backends import NamespaceBackend, PreviewBackend, is_of_namespace
from cinderbank.client.pvc.plan_reservations import COLUMNS, plan_reservations
from cinderbank.client.pvc.preflight import Preflight
from cinderbank.client.pvc.recovery_batches import NamespaceBatches
from cinderbank.client.pvc.recovery_grants import RecoveryGrants
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.dry_run import quota_warning
from cinderbank.client.restore.plan import RestorePlan
from cinderbank.client.restore.requests import AllPvcsRequest
from cinderbank.errors import InvalidSpec, format_names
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


class ClusterRestorePlanner:
    """Call `preview`, and after the confirmation `check`. An error in a namespace becomes a problem in the plan, and
    holds back no other. `name` is that of an accepted ClusterBackupBank."""

    def __init__(self, backend: ClusterBackend, name: str, request: AllPvcsRequest, preflight: Preflight) -> None:
        self.has_timed_out = False
        """True if the deadline of `check` has passed before some namespaces had their turn."""
        self._preflight = preflight
        self._backend = backend
        self._name = name
        self._request = replace(request, bank=name, all_namespaces=False)
        self._spec, self._home = backend.cluster.cluster_bank(name)
        self._grants = RecoveryGrants(self._home)
        self._plans: dict[str, RestorePlan] = {}
        self._points: dict[str, list[Point]] = {}
        self._missing: set[str] = set()

    def preview(self, bucket: Bucket, excluded: Collection[str]) -> RestorePlan:
        """Return the plan to confirm, and create nothing. Raises InvalidSpec if the bucket has nothing to restore."""
        with closing(bucket.store(self._spec.bank.s3.prefix or "")) as store:
            names = list_namespace_banks(store)
            where = store.where()
        if names and (unknown := sorted(set(excluded).difference(names))):
            raise InvalidSpec(f"--exclude-namespace: {where} has no bank of {format_names(unknown)}")
        if names and set(names) <= set(excluded):
            raise InvalidSpec(f"--exclude-namespace leaves out every namespace that has a bank in {where}")
        names = [each for each in names if each not in excluded]
        previews = map_parallel(partial(self._attempt, partial(self._preview_namespace, bucket)), names)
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

    def check(self, deadline: float | None) -> Generator[list[RestorePlan]]:
        """Create the missing namespaces, and have the operator check the backups that `preview` has shown. Yield the
        plans of the namespaces that have been checked since the last time; the caller pauses if there are none.
        `deadline` is the monotonic time until which namespaces are created and their BackupBanks may get ready; by
        default, each batch has its own."""
        banks = all_namespaces.PendingBanks(self._home, self._name, self._grants.on_created)
        batches = NamespaceBatches(self._with_restores(), deadline)
        ready: deque[str] = deque()
        running: dict[str, Future[RestorePlan]] = {}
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

    def merged(self) -> RestorePlan:
        """Return the plan of all namespaces. Until `check` has ended, it has the previews of some."""
        plan = merge_plans(COLUMNS, self._plans.values())
        # The namespaces share one project, so only the sum of their needs is of interest.
        of_parts = {quota_warning(each.dry_runs) for each in self._plans.values()}
        warnings = [each for each in plan.warnings if each not in of_parts]
        return replace(plan, warnings=[*warnings, *filter(None, [quota_warning(plan.dry_runs)])])

    def _with_restores(self) -> list[str]:
        return [name for name, plan in self._plans.items() if plan.objects]

    def _attempt(self, step: Callable[[ClusterBackend], RestorePlan], name: str) -> RestorePlan:
        try:
            return step(self._backend.for_bank(name, self._name))
        except Exception as error:  # noqa: BLE001 - no data of a team may stop the recovery of the others
            return refused_plan(name, all_namespaces.problem_of(as_cinderbank_error(error)))

    def _preview_namespace(self, bucket: Bucket, operator: ClusterBackend) -> RestorePlan:
        name = operator.namespace
        with closing(bucket.store(self._spec.bank_for(self._name, name).s3.prefix or "")) as store:
            bank = bucket.bank(store)
            bank.store = CachedStore(bank.store)
            if find_header(bank.store) is None:
                return RestorePlan("", [], [f"folder {name} is skipped: it is not a bank"])
            bank.open()
            bank = self._grants.visible_part(name, bank, self._request.site)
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
                return RestorePlan("", [], [*notes, f"namespace {name} is skipped: its bank has no PVC"])
            if not all_namespaces.check_namespace(
                operator.cluster, self._spec.namespace_selector, self._home.namespace
            ):
                self._missing.add(name)
            plan = plan_reservations(
                PreviewBackend(operator, self._name, points, bank, self._request, self._preflight), self._request
            )
        return replace(plan, warnings=[*notes, *plan.warnings])

    def _check(self, operator: ClusterBackend) -> RestorePlan:
        name = operator.namespace
        self._grants.require_granted(operator.cluster, self._name)
        plan = plan_reservations(NamespaceBackend(operator, self._name, self._points[name]), self._request)
        confirmed = {row["claim"]: row["backupID"] for row in self._plans[name].rows}
        if changed := [it["claim"] for it in plan.rows if confirmed.get(it["claim"]) not in (None, it["backupID"])]:
            message = f"these PVCs would get other backups than you confirmed: {format_names(changed)}"
            action = "Run this command again. If the other site still makes backups, add --as-of."
            return refused_plan(name, ObjectProblem("Conflict", message, "The bank has changed.", action))
        # Since the preview, a PVC may have got its first backup, or lost its problem or its earlier restore. The other
        # PVCs go on, because they get just what the user has confirmed.
        return _without_unconfirmed(plan, plan.objects.keys() - self._plans[name].objects.keys())


def _without_unconfirmed(plan: RestorePlan, labels: Set[str]) -> RestorePlan:
    """Turn the restores with these labels into problems, in the plan and in its parts."""
    return replace(
        plan,
        rows=[row for row in plan.rows if f"{row['namespace']}/{row['claim']}" not in labels],
        objects={label: body for label, body in plan.objects.items() if label not in labels},
        dry_runs=[each for each in plan.dry_runs if each.label not in labels],
        problems={**plan.problems, **dict.fromkeys(sorted(labels), _UNCONFIRMED)},
        namespaces={name: _without_unconfirmed(part, labels) for name, part in plan.namespaces.items()},
    )


def _has_pvcs(points: Collection[Point], site: str | None, namespace: str) -> bool:
    """Return True if the site has backups of PVCs. Raises InvalidSpec if only others have, or if none can be read."""
    of_pvcs = [each for each in points if each.last_claim or each.unreadable]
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


def _require_listed_backups(bank: StoredBank, points: Collection[Point], namespace: str) -> None:
    """Refuse a stale listing that has only deleted backups. Retention may have deleted them in favor of unlisted ones."""
    if not points and not is_empty(bank.store, *map(layout.backups_prefix, state.list_sites(bank.store))):
        raise InvalidSpec(
            "its bank lists only deleted or unfinished backups, but listings of this store can be stale; try"
            f" again later, or add --exclude-namespace {namespace}",
            reason="NoBackupFits",
        )
