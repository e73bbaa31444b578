"""The operator process: starts and stops all its parts, and passes watch events to them."""

import logging
import signal
import socket
import tempfile
import threading
import time
from collections.abc import Callable
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import NamedTuple

from cinderbank.api.volume_restore import has_ranges_as_objects
from cinderbank.config import Settings, installed_version
from cinderbank.controllers.bank.check_reconciler import CheckReconciler
from cinderbank.controllers.bank.copies import CopyReconciler
from cinderbank.controllers.bank.gauges import BankGauges
from cinderbank.controllers.bank.reconciler import BankReconciler
from cinderbank.controllers.cluster_bank.defaults import missing_references, set_default_references
from cinderbank.controllers.cluster_bank.namespaces import NAMESPACES_PATH
from cinderbank.controllers.cluster_bank.reconciler import ClusterBankReconciler
from cinderbank.controllers.context.banks import BankClients
from cinderbank.controllers.context.clients import Context, DeviceSettings
from cinderbank.controllers.context.clouds import CloudCache
from cinderbank.controllers.context.iam_roles import AllowedRoles
from cinderbank.controllers.context.orphans import OrphanCleaner
from cinderbank.controllers.context.restore_index import RestoreIndex
from cinderbank.controllers.error_status import ErrorReporter
from cinderbank.controllers.policy.reconciler import PolicyReconciler
from cinderbank.controllers.policy.rollbacks import RollbackIndex
from cinderbank.controllers.pvc.populator import PVC_LIST, Populator
from cinderbank.controllers.runs.backups import BackupReconciler
from cinderbank.controllers.runs.devices import delete_device
from cinderbank.controllers.runs.queueing import is_in_set
from cinderbank.controllers.runs.recent_reads import RecentReads
from cinderbank.controllers.runs.restores import RestoreReconciler
from cinderbank.controllers.runs.unsupported_copies import has_outdated_copy_status
from cinderbank.controllers.runs.vanished import VanishedRuns, is_abandoned
from cinderbank.controllers.standby.reconciler import StandbyReconciler
from cinderbank.controllers.standby.restores import StandbyRestores
from cinderbank.errors import CinderbankError, Forbidden
from cinderbank.jobs.job import CHECK, GC, TRANSFER, JobKind
from cinderbank.jobs.processes import JobProcesses
from cinderbank.kube.active_runs import ActiveRunPublisher
from cinderbank.kube.client import KubeApi, KubeSecrets, connect, is_in_pod, own_namespace
from cinderbank.kube.event_order import EventOrder
from cinderbank.kube.inventory import QueueUpdate, ResourceInventory
from cinderbank.kube.jobs import KubeJobs, Runner
from cinderbank.kube.leader_election import REQUEST_TIMEOUT_SECONDS, LeaderLease
from cinderbank.kube.list_watch import ListWatch
from cinderbank.kube.namespaces import NAMESPACE, ServedNamespaces
from cinderbank.kube.objects import (
    BACKUP_BANK,
    BANK_CHECK,
    CLUSTER_BACKUP_BANK,
    CONFIG_MAP,
    PVC,
    SECRET,
    VOLUME_BACKUP,
    VOLUME_BACKUP_POLICY,
    VOLUME_RESTORE,
    VOLUME_STANDBY,
    Key,
    Raw,
    key_of,
)
from cinderbank.kube.optional_watch import OptionalWatch
from cinderbank.kube.paths import kind_path
from cinderbank.kube.paused_applications import PausedApplications
from cinderbank.kube.pvc.watch import PvcWatches
from cinderbank.kube.set_index import SetIndex
from cinderbank.kube.standby_watch import StandbyWatch
from cinderbank.kube.status_writer import KubeEvents, StatusWriter
from cinderbank.kube.watch import Informer, Resync
from cinderbank.kube.work_queue import RunQueue, Work, Workers, WorkQueue, is_between_steps, reconcile
from cinderbank.logs import configure_logs, redact
from cinderbank.metrics import Gauges, Metrics
from cinderbank.openstack.rate_limit import RateLimiter
from cinderbank.probes import ProbeServer
from cinderbank.system.address_filter import LOOPBACK_NETWORKS, deny_networks
from cinderbank.system.process import SystemClock, UlidGenerator, private_folder

log = logging.getLogger(__name__)

MAX_LOOP_LAG_SECONDS = 30.0
DEFAULT_TRANSFER_SLOTS = {False: 2, True: 8}
"""Default number of slots, by whether each transfer has a Pod of its own."""
CHECK_SLOTS = 1
"""Concurrent checks per namespace. A check reads as fast as it can, so it may overlap with backups but not checks."""
GC_SLOTS = 1
JOB_WAKE_SECONDS = 2.0
"""A job reports its progress twice a second; its object is processed at this interval, and when the job ends."""
SET_WAKE_SECONDS = 0.2
"""Short, because an application may be frozen while the members of a set wait for each other."""
POLICY_WAKE_SECONDS = 20.0
"""Minimum interval at which backups that start or end trigger a reconciliation of their policy."""
BANK_WAKE_SECONDS = 20.0
"""The same for their BackupBank, which then goes through all its backups."""
LARGE_POLICY_VOLUMES = 100
LARGE_POLICY_WAKE_SECONDS = 60.0
"""Both the duration of a run and the cost of each reconciliation of its policy grow with the number of volumes."""
ORPHANS_TASK = Key(CONFIG_MAP, "", "left-in-cloud", "")
ORPHANS_WAKE_SECONDS = 30.0
"""Minimum interval at which runs that are deleted unfinished trigger the search for their cloud resources."""

BANK_CLIENTS_PER_NAMESPACE = 2
"""The cache grows by a bank and its copy. More BackupBanks must not let one team fill the operator's memory."""

MAX_SECRET_POLL_SECONDS = 600.0
RETRY_STAGGER_SECONDS = 0.05
"""After a restart, objects that are in error back-off are retried one after another, at this interval."""


def run_operator(settings: Settings) -> int:
    """Run until SIGTERM or SIGINT, and return the exit code: 0, or 1 if the operator cannot continue. In a Pod, first
    wait to become the leader. Call this in the main thread, as it installs signal handlers."""
    stop = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stop.set())
    configure_logs(as_json=settings.log_format == "json", level=settings.log_level)
    deny_networks((*settings.denied_networks, *(() if settings.allow_loopback else LOOPBACK_NETWORKS)))
    try:
        api = connect(
            settings.kube_connect_timeout_seconds,
            settings.kube_read_timeout_seconds,
            pool_size=settings.max_concurrent_reconciliations
            + 8
            + 2 * len(settings.namespaces),  # each ListWatch holds one
        )
        lease = None
        if is_in_pod():
            lease_api = connect(REQUEST_TIMEOUT_SECONDS, REQUEST_TIMEOUT_SECONDS, pool_size=1)
            lease = LeaderLease(lease_api, own_namespace())
            api.before_write = lease_api.before_write = lease.check
    except CinderbankError as error:
        log.error("%s", error.message)
        return 1
    with private_folder() as folder:
        tempfile.tempdir = str(folder)  # all temporary files are deleted with this folder
        if lease is not None and not _wait_for_leadership(settings, lease, stop):
            return 0
        return Operator(settings, api, folder, stop, lease).run()


def _wait_for_leadership(settings: Settings, lease: LeaderLease, stop: threading.Event) -> bool:
    """Serve the probes until this process holds the Lease. Return False if it is stopped first."""
    probes = ProbeServer(
        settings.listen_address, settings.listen_port, healthz=list, readyz=lease.problems, metrics=Metrics().render
    )
    probes.start()
    try:
        return lease.wait(stop)
    finally:
        probes.close()  # the operator opens the port again


def _has_status_to_convert(key: Key, raw: Raw) -> bool:
    """Return True if the operator must rewrite a status that an earlier release has stored."""
    if key.kind == VOLUME_BACKUP:
        return has_outdated_copy_status(raw)
    return key.kind == VOLUME_RESTORE and has_ranges_as_objects(raw)


class _Observer(NamedTuple):
    """A component with per-object state. `observe` gets each listed or watched object for which `accepts` is true."""

    forget: Callable[[Key], None]
    observe: Callable[[Key, Raw], None] = lambda key, raw: None
    accepts: Callable[[QueueUpdate, Raw], bool] = lambda seen, raw: True


class Operator:
    def __init__(
        self, settings: Settings, api: KubeApi, folder: Path, stop: threading.Event, lease: LeaderLease | None = None
    ) -> None:
        """Create the components. Setting `stop` ends `run`. `lease` must be held, and is released at shutdown."""
        self._settings = settings
        self._folder = folder
        self._stop = stop
        self._lease = lease
        self._staggered_count = 0
        self._event_order = EventOrder()
        self._paused_applications = PausedApplications()
        self._queue: WorkQueue[Key] = WorkQueue(
            settings.max_concurrent_reconciliations, lambda key: key.namespace, goes_on_at_once=self._may_go_ahead
        )
        self._context = context = self._make_context(api)
        self._recent_reads = RecentReads(self._event_order)
        backups = BackupReconciler(context, self._recent_reads)
        self._pvc_watches = PvcWatches(api, settings.namespaces, self._on_event, self._on_pvc_watch_broken)
        restores = RestoreReconciler(context, self._recent_reads, self._pvc_watches.is_watched)
        self._resting_restores = restores.resting
        banks = BankReconciler(context)
        copies, errors = CopyReconciler(context, banks.reconcile), ErrorReporter(context)
        standby_restores = StandbyRestores(lambda key: self._queue.wake(key, SET_WAKE_SECONDS))
        standbys = StandbyReconciler(context, standby_restores)
        self._cluster_banks = cluster_banks = ClusterBankReconciler(context, self._queue.wake)
        rollbacks = RollbackIndex(self._queue.wake)
        reconcilers: dict[str, Work] = {
            CLUSTER_BACKUP_BANK: cluster_banks.reconcile,
            VOLUME_STANDBY: partial(errors.run, standbys.reconcile),
            VOLUME_BACKUP_POLICY: PolicyReconciler(context, rollbacks=rollbacks).reconcile,  # it reports its failures
            BACKUP_BANK: partial(errors.run, copies.reconcile),
            VOLUME_BACKUP: partial(errors.run, backups.reconcile),
            VOLUME_RESTORE: partial(errors.run, restores.reconcile),
            BANK_CHECK: partial(errors.run, CheckReconciler(context).reconcile),
        }
        set_defaults = partial(
            errors.run, partial(set_default_references, api, context.clock, cluster_banks.exists_any)
        )
        self._reconcilers: dict[str, Work] = dict.fromkeys(
            reconcilers, lambda key, raw: (set_defaults if missing_references(raw) else reconcilers[key.kind])(key, raw)
        )
        self._populator = Populator(context, self._queue.wake, self._pvc_watches.is_watched)
        self._bank_gauges = BankGauges()
        self._observers = [
            _Observer(lambda key: context.writer.forget(key.uid)),
            _Observer(
                context.sets.forget, context.sets.see, lambda _, raw: is_in_set(raw) and not missing_references(raw)
            ),
            _Observer(self._paused_applications.forget, self._paused_applications.see),
            _Observer(cluster_banks.forget, cluster_banks.see),
            _Observer(self._bank_gauges.forget, self._bank_gauges.see),
            _Observer(context.pvc_restores.forget, context.pvc_restores.see),
            _Observer(rollbacks.forget, rollbacks.see),
            _Observer(self._populator.forget, lambda _, raw: self._populator.see(raw)),
            _Observer(backups.forget, backups.see, lambda it, _: it.must_run and it.key.kind == VOLUME_BACKUP),
            _Observer(restores.forget, restores.see, lambda it, _: it.must_run and it.key.kind == VOLUME_RESTORE),
            *(_Observer(each.forget) for each in (errors, banks, copies, standbys)),
            # Late, because ending a job may fail. Each costs a request, so only the kinds that can have such a job.
            _Observer(context.transfers.forget),
            _Observer(lambda key: context.checks.forget(key) if key.kind == BANK_CHECK else None),
            _Observer(lambda key: context.collections.forget(key) if key.kind == BACKUP_BANK else None),
            _Observer(standby_restores.forget, standby_restores.see),
        ]
        self._namespaces = namespaces = ServedNamespaces(
            api, settings.namespaces, context.clock, on_listed=self._on_listed, on_change=self._on_namespace
        )
        self._workers: Workers[Key] = Workers(
            self._queue, self._process_key, settings.max_concurrent_reconciliations, context.metrics.error
        )
        self._periodic_tasks = {
            ORPHANS_TASK.name: VanishedRuns(context, backups.ledger).clean,
            "running": ActiveRunPublisher(
                api, own_namespace(), context.inventory, context.pvc_restores.count_rolling_back, cluster_banks.parents
            ).publish,
        }
        for name in self._periodic_tasks:
            self._queue.add(Key(CONFIG_MAP, "", name, ""))
        self._informer = Informer(
            self._on_event, settings.namespaces, on_refused=self._queue_namespace_check, is_lost=namespaces.is_lost
        )
        self._resync = Resync(
            namespaces.objects,
            context.inventory,
            on_seen=self._on_listed,
            on_missing=self._queue.add,
            interval_seconds=settings.resync_interval_seconds,
            stop=stop,
            is_lost=namespaces.is_lost,
        )
        self._probes = ProbeServer(
            settings.listen_address,
            settings.listen_port,
            healthz=self._health_problems,
            readyz=self._readiness_problems,
            metrics=context.metrics.render,
        )

    def run(self) -> int:
        self._context.metrics.leader.set(1)
        self._context.metrics.count_at_scrape(self._collect_gauges)
        self._probes.start()
        log.info("cinderbank %s, probes on port %d", installed_version(), self._probes.port)
        try:
            return self._run_threads()
        finally:
            self._shut_down()

    def _run_threads(self) -> int:
        if not self._resync.first():
            return 0
        self._context.events.start()
        self._informer.start()
        for watch in self._list_watches():
            threading.Thread(target=watch.run, args=(self._stop,), name=type(watch).__name__, daemon=True).start()
        self._workers.start()
        self._resync.start()
        while not self._stop.wait(1.0):
            if not self._informer.alive() or not self._workers.alive():
                log.error("a thread of the operator has ended unexpectedly; the process exits so that it is restarted")
                return 1
        log.info("stopping")
        return 0

    def _list_watches(self) -> list[ListWatch]:
        """Return the watches that kopf does not run."""
        api = self._context.api
        watches: list[ListWatch] = [*self._pvc_watches]
        for namespace in self._settings.namespaces or (None,):
            watches.append(StandbyWatch(api, namespace, self._on_event, self._namespaces.is_lost))
        if not self._settings.namespaces:
            watches.append(OptionalWatch(api, kind_path(CLUSTER_BACKUP_BANK, None), self._on_event))
            watches.append(OptionalWatch(api, NAMESPACES_PATH, self._cluster_banks.on_namespace))
        return watches

    def _shut_down(self) -> None:
        """Stop the watches first, then the workers, then the jobs, so that nothing new starts during the shutdown."""
        deadline = time.monotonic() + self._settings.shutdown_grace_seconds
        self._stop.set()
        self._queue.close()
        self._informer.stop(max(1.0, deadline - time.monotonic()))
        idle = self._workers.join(max(1.0, deadline - time.monotonic()))
        if not idle:
            log.warning("some reconciliations are still running; the next operator will resume them")
        for runner in self._runners:
            runner.close()
        self._context.events.close(1.0)
        self._context.clouds.close()
        if self._lease is not None and idle:
            self._lease.release()
        self._probes.close()
        log.info("ended")

    def _may_go_ahead(self, key: Key, after_seconds: float) -> bool:
        if self._paused_applications.any_in(key.namespace):
            return False  # each step out of turn would keep that application frozen or stopped for longer
        return is_between_steps(key, after_seconds)

    def _process_key(self, key: Key) -> float | None:
        """Process one key of the work queue. Return the seconds until it is due again, or None to not requeue it."""
        if key.kind == CONFIG_MAP:
            return self._periodic_tasks[key.name]()
        if key.kind == NAMESPACE:
            return self._namespaces.check(key.name)
        pause_seconds = self._namespaces.rest_seconds(key.namespace)
        if pause_seconds is not None:
            if key.kind == SECRET:  # queued again when the objects that need it are listed
                return self._settings.blocked_retry_seconds if pause_seconds else None
            if not pause_seconds:
                self._on_deleted(key)
            return pause_seconds or None
        try:
            if key.kind == SECRET:
                return self._poll_secret(key)
            if key.kind == PVC:
                return self._populator.reconcile(key)
            if key.kind == PVC_LIST:
                return self._populator.poll(key.namespace)
            return reconcile(
                key, self._context.api, self._reconcilers, self._on_deleted, self._recent_reads.resume(key)
            )
        except Forbidden:
            self._queue_namespace_check(key.namespace)  # an open watch continues after its permission is revoked
            raise

    def _queue_namespace_check(self, name: str) -> None:
        self._queue.add(Key(NAMESPACE, "", name, ""))

    def _on_namespace(self, name: str) -> None:
        self._queue_namespace_check(name)
        keys = self._context.inventory.keys()
        for key in sorted((each for each in keys if each.namespace == name), key=str):
            self._queue.add(key)

    def _on_event(self, is_deleted: bool, raw: Raw) -> None:
        if raw["kind"] == PVC:
            self._on_pvc(raw)
        elif raw["kind"] == CLUSTER_BACKUP_BANK:
            self._cluster_banks.on_event(is_deleted, raw)
        elif is_deleted:
            self._event_order.deliver(raw, self._populator.see)
            self._queue.add(key_of(raw))  # a worker handles the deletion, outside the event loop
        else:
            self._event_order.deliver(raw, self._observe)

    def _on_pvc(self, raw: Raw) -> None:
        pvc = key_of(raw)
        if pvc.namespace != self._context.devices.namespace:
            self._cluster_banks.wake_all()
        self._populator.see(raw)
        for key, peer in self._context.pvc_restores.of_pvc(pvc.namespace, pvc.name).items():
            if not peer.is_final or peer.is_deleting:  # with onDelete Delete, it waits for the end of the PVC
                self._resting_restores.forget(key)
                self._queue.wake(key, SET_WAKE_SECONDS)  # the application may be down until the restore continues

    def _on_pvc_watch_broken(self) -> None:
        for key in self._resting_restores.end_unwatched():
            self._queue.wake(key)

    def _on_listed(self, raw: Raw) -> None:
        self._event_order.deliver(raw, self._observe)
        key = key_of(raw)
        if not self._context.inventory.is_finished(key):
            self._queue.remind(key)  # in case an earlier request was lost

    def _observe(self, raw: Raw) -> None:
        seen = self._context.inventory.see(raw)
        if seen.key.kind == BACKUP_BANK and seen.must_run:
            self._fit_bank_clients()
        for observer in self._observers:
            if observer.accepts(seen, raw):
                observer.observe(seen.key, raw)
        if _has_status_to_convert(seen.key, raw):
            self._queue.remind(seen.key)  # work remains, although the inventory may count the object as finished
        if seen.key.kind in (VOLUME_BACKUP, VOLUME_RESTORE) and is_abandoned(raw):
            self._look_for_orphans()
        if seen.must_run:
            self._queue.add(seen.key, self._staggered_delay_seconds(seen.next_try_at))
        for secret in seen.secrets:
            # The next poll may be minutes away, and only `add` brings it forward.
            request_poll = self._queue.add if seen.may_be_held_up else self._queue.remind
            request_poll(secret, self._settings.blocked_retry_seconds)
        for key in seen.wakes:
            if key.kind == BACKUP_BANK and seen.key.kind == VOLUME_BACKUP:
                self._queue.wake(key, BANK_WAKE_SECONDS)
            else:
                self._wake_dependent(key)
        if seen.policy is not None:
            self._queue.wake(seen.policy, self._policy_wake_seconds(seen.policy))

    def _policy_wake_seconds(self, policy: Key) -> float:
        volumes = self._context.inventory.selection_of(policy) or ()
        return LARGE_POLICY_WAKE_SECONDS if len(volumes) > LARGE_POLICY_VOLUMES else POLICY_WAKE_SECONDS

    def _wake_dependent(self, key: Key) -> None:
        self._resting_restores.forget(key)
        self._recent_reads.expire(key)
        self._queue.wake(key)

    def _fit_bank_clients(self) -> None:
        if "connection_cache_size" in self._settings.model_fields_set:
            return
        per_namespace = self._context.inventory.count_banks().values()
        needed = sum(min(count, BANK_CLIENTS_PER_NAMESPACE) for count in per_namespace)
        self._context.banks.resize(self._settings.connection_cache_size + needed)

    def _staggered_delay_seconds(self, next_try_at: datetime | None) -> float:
        """Return how long to delay an object that is in error back-off until `next_try_at`. A restart often corrects
        the cause, so objects are retried early, but one after another, as there may be thousands."""
        if next_try_at is None:
            return 0.0
        self._staggered_count += 1
        remaining_seconds = (next_try_at - self._context.clock.now()).total_seconds()
        return max(0.0, min(remaining_seconds, self._staggered_count * RETRY_STAGGER_SECONDS))

    def _poll_secret(self, key: Key) -> float | None:
        """Read a Secret that objects wait for, as the operator may not list or watch Secrets. A change wakes them.
        Return the seconds until the next poll, or None if no object waits."""
        secret = key.namespace, key.name
        if not self._context.inventory.waiting_for(key):
            self._secrets.forget(*secret)
            return None
        self._secrets.find(*secret)
        min_seconds = self._settings.blocked_retry_seconds
        if self._context.inventory.may_hold_up_runs(key):
            return min_seconds
        return max(min_seconds, min(self._secrets.unchanged_seconds(*secret) / 10, MAX_SECRET_POLL_SECONDS))

    def _on_secret(self, namespace: str, name: str) -> None:
        for key in self._context.inventory.waiting_for(Key(SECRET, namespace, name, "")):
            self._wake_dependent(key)

    def _on_progress(self, key: Key) -> None:
        if key.kind != BACKUP_BANK:  # the status of a bank has no progress of its copies
            self._queue.wake(key, JOB_WAKE_SECONDS)

    def _on_job_end(self, key: Key) -> None:
        served = self._settings.namespaces
        if not served or key.namespace in served:  # a Job may be older than this setting
            self._queue.add(key)

    def _look_for_orphans(self) -> None:
        if self._has_teams():
            self._queue.wake(ORPHANS_TASK, ORPHANS_WAKE_SECONDS)

    def _on_deleted(self, key: Key) -> None:
        is_run = key.kind in (VOLUME_BACKUP, VOLUME_RESTORE)
        may_have_orphans = is_run and not self._context.inventory.is_finished(key)
        for dependent in self._context.inventory.forget(key):
            self._wake_dependent(dependent)
        if may_have_orphans:
            self._look_for_orphans()  # only now, because the search skips the runs in the inventory
        for observer in self._observers:
            observer.forget(key)
        if self._context.devices.are_enabled and is_run:
            delete_device(self._context, key)  # the object may have been deleted without its cleanup

    def _make_context(self, api: KubeApi) -> Context:
        settings, folder, metrics, clock = self._settings, self._folder, Metrics(), SystemClock()
        runner = settings.job_runner
        as_pods = runner == "kubernetes" or (runner == "auto" and is_in_pod())
        transfer_slots = settings.max_concurrent_transfers or DEFAULT_TRANSFER_SLOTS[as_pods]
        secrets = self._secrets = KubeSecrets(api, self._on_secret, shared_namespace=own_namespace())
        limiter = RateLimiter(
            settings.cloud_requests_per_second, lambda outcome: metrics.cloud_requests.labels(outcome).inc()
        )
        transfers = self._make_runner(api, TRANSFER, transfer_slots, as_pods)
        checks = self._make_runner(api, CHECK, CHECK_SLOTS, as_pods, spare_pods=transfer_slots)
        gc_jobs = self._make_runner(api, GC, GC_SLOTS, as_pods, spare_pods=transfer_slots)
        self._runners = (transfers, checks, gc_jobs)
        events = KubeEvents(api, socket.gethostname(), clean=redact)
        clouds = CloudCache(secrets, settings.connection_cache_size, folder / "ca", limiter)
        roles = AllowedRoles(settings.web_identity_roles, settings.sts_endpoints, settings.web_identity_token_file)
        writer = StatusWriter(api, events, count=lambda outcome: metrics.status_writes.labels(outcome).inc())
        return Context(
            api=api,
            writer=writer,
            events=events,
            metrics=metrics,
            inventory=ResourceInventory(),
            clouds=clouds,
            banks=BankClients(secrets, settings.connection_cache_size, folder / "ca", roles=roles),
            transfers=transfers,
            checks=checks,
            collections=gc_jobs,
            clock=clock,
            identities=UlidGenerator(clock),
            transfer_slots=transfer_slots,
            cloud_requests_per_second=settings.cloud_requests_per_second,
            retry_seconds=settings.blocked_retry_seconds,
            left=OrphanCleaner(api, own_namespace(), events, clock, clouds.projects, metrics.left_in_cloud.set),
            run_queue=RunQueue(transfer_slots, self._queue.wake, self._has_teams),
            sets=SetIndex(lambda key: self._queue.wake(key, SET_WAKE_SECONDS)),
            csi_auth_urls=settings.csi_auth_urls,
            devices=DeviceSettings(settings.devices and as_pods, own_namespace(), settings.cross_az_attach),
            ceph_clusters=settings.ceph_clusters,
            pvc_restores=RestoreIndex(lambda key: self._queue.wake(key, SET_WAKE_SECONDS)),
            started_at=clock.now(),
        )

    def _make_runner(self, api: KubeApi, kind: JobKind, slots: int, as_pods: bool, spare_pods: int = 1) -> Runner:
        def is_limited_to_half(key: Key) -> bool:
            """A team's backups and their copies are, also those of its own banks. People wait for restores."""
            return kind is TRANSFER and key.kind != VOLUME_RESTORE and self._has_teams()

        if as_pods:
            return KubeJobs(
                kind, api, own_namespace(), slots, self._on_job_end, spare_pods, is_limited_to_half=is_limited_to_half
            )
        return JobProcesses[Key](
            kind,
            self._folder / "jobs",
            slots,
            self._on_progress,
            self._queue.add,
            namespace_of=lambda key: key.namespace,
            is_limited_to_half=is_limited_to_half,
        )

    def _has_teams(self) -> bool:
        return self._cluster_banks.exists_any()

    def _collect_gauges(self) -> Gauges:
        inventory = self._context.inventory
        return {
            "backups": inventory.phases(VOLUME_BACKUP),
            "restores": inventory.phases(VOLUME_RESTORE),
            "bank_ready": inventory.banks(),
            "bank_intact": inventory.banks_intact(),
            "bank_copy_lag_seconds": inventory.copy_lags(),
            **self._cluster_banks.gauges(),
            **self._bank_gauges.gauges(self._cluster_banks.parents(), self._cluster_banks.team_namespaces()),
            **inventory.policies(),
            **inventory.standby_gauges(),
            "unprotected_volumes": inventory.unprotected_counts(),
            "namespace_served": self._namespaces.served(),
            "queue_depth": {(): self._queue.depth()},
            "loop_lag_seconds": {(): self._informer.lag_seconds()},
            "build_info": {installed_version(): 1},
        }

    def _health_problems(self) -> list[str]:
        """Return the liveness failures. A slow cloud or bank is not one: a restart would only interrupt all work."""
        problems = []
        lag = self._informer.lag_seconds()
        if self._informer.alive() and lag > MAX_LOOP_LAG_SECONDS:
            problems.append(f"the event loop of the watches is {lag:.0f} s late")
        return problems

    def _readiness_problems(self) -> list[str]:
        problems = []
        age = self._resync.age_seconds()
        if age is None:
            problems.append("the first list of all custom resources is not done")
        elif age > 3 * self._settings.resync_interval_seconds:
            problems.append(f"the last list of all custom resources is {age:.0f} s old")
        if not self._informer.ready():
            problems.append("the watches are not running")
        return problems
