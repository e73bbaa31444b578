"""The real operator with its default settings, driven in one thread, and the real commands beside it."""

import io
import json
import math
import os
import random
import threading
from bisect import bisect_left, bisect_right
from collections import defaultdict
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import replace
from datetime import datetime
from types import SimpleNamespace
from uuid import UUID

from cinderbank import cli
from cinderbank.api.kinds import ALL_RESOURCES
from cinderbank.app import Operator
from cinderbank.bank import layout
from cinderbank.bank.store.interface import ListingRow
from cinderbank.config import load_settings
from cinderbank.controllers.context.banks import BankClients
from cinderbank.controllers.context.secrets import require_secret
from cinderbank.errors import CinderbankError
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE
from cinderbank.kube.paths import crd_path, kind_path, object_path
from tests.fakes.cinder import FakeCinder
from tests.fakes.cloud import FakeCloud
from tests.fakes.faults import Crash, Faults
from tests.fakes.glance import FakeGlance
from tests.fakes.key_manager import FakeKeyManager
from tests.fakes.nova import FakeNova
from tests.fakes.object_store import MemoryStore, in_one_thread
from tests.fakes.pods import FakeContainers
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.cluster import Killed, SimulatedKube, serve
from tests.simulation.support.control_plane import ControlPlane
from tests.simulation.support.jobs import Jobs
from tests.simulation.support.watches import NoStaleness, Watches

KEYSTONE = "https://keystone.example.org/v3"
SETTINGS = {
    "CINDERBANK_JOB_RUNNER": "kubernetes",
    "CINDERBANK_CSI_AUTH_URLS": KEYSTONE,
    "CINDERBANK_LISTEN_ADDRESS": "127.0.0.1",
    "CINDERBANK_LISTEN_PORT": "0",
}
RUNS = (VOLUME_BACKUP, VOLUME_RESTORE)
DOZE_SECONDS = 3 * HOUR
"""While nobody looks, the polls of banks and policies are this far apart. They would take nine tenths of the test."""


class LastingFaults(Faults):
    def __init__(self):
        super().__init__()
        self.lasting = {}
        """By verb: a function that returns its error."""

    def _raise(self, verb, when):
        if verb in self.lasting:
            error = self.lasting[verb]()
            raise error
        super()._raise(verb, when)


class SimulatedCloud(FakeCloud):
    def new_id(self, kind):
        return str(UUID(int=self.rng.getrandbits(128), version=4))


class SimulatedStore(MemoryStore):
    def __init__(self, clock, faults):
        super().__init__()
        self.clock, self.faults = clock, faults
        self.keys, self.rows = [], []
        """Sorted, so that a list costs only what it returns."""

    def _do(self, verb, key, act):
        self.faults.read("store")
        with self._lock:
            answer = act()
            if verb == "PUT" and answer:
                self._index(key)
            return answer

    def delete_many(self, keys):
        with self._lock:
            failures = super().delete_many(keys)
            self._index(*keys)
            return failures

    def lose(self, key):
        super().lose(key)
        self._index(key, layout.second_copy(key))

    def _index(self, *keys):
        for key in keys:
            at = slice(bisect_left(self.keys, key), bisect_right(self.keys, key))
            body = self.objects.get(key)
            rows = [] if body is None else [ListingRow(key, len(body), False, self.clock.now(), "STANDARD")]
            self.keys[at], self.rows[at] = [key] * len(rows), rows

    def _rows(self, prefix, delimiter, start_after):
        at, end = max(bisect_left(self.keys, prefix), bisect_right(self.keys, start_after)), self._end(prefix)
        if not delimiter:
            return self.rows[at:end]
        rows = []
        while at < end:
            common = self.keys[at][: self.keys[at].find(delimiter, len(prefix)) + 1]
            rows.append(ListingRow(common, is_prefix=True) if common else self.rows[at])
            at = self._end(common) if common else at + 1
        return rows

    def _end(self, prefix):
        return bisect_left(self.keys, prefix + "\uffff")

    def close(self):
        pass


class FakeClouds:
    def __init__(self, secrets, cloud):
        self.secrets = secrets
        self.clients = {
            "cinder": FakeCinder(cloud),
            "glance": FakeGlance(cloud),
            "nova": FakeNova(cloud),
            "key_manager": FakeKeyManager(cloud),
            "connection": SimpleNamespace(session=SimpleNamespace(verify=True, get_project_id=lambda: "project")),
        }

    def open(self, namespace, secret_name, cloud_name):
        secret = require_secret(self.secrets, namespace, secret_name)
        place = {"auth_url": KEYSTONE, "project": "project", "origin": "project", "has_endpoint_overrides": False}
        return SimpleNamespace(
            **self.clients,
            **place,
            location="here",
            secret=secret,
            name=cloud_name,
            authorities=None,
            for_job=lambda: None,
        )

    def projects(self):
        return {"project": (self.clients["cinder"], self.clients["glance"])}


class Mortal:
    """The API server for the operator, which is killed with `SimulatedSite.kill_chance` before or after each step of a
    rollback."""

    def __init__(self, site):
        self.site = site

    def create(self, path, body):
        """Admission policies come before webhooks and quotas, which scenes put in front of `kube.create`."""
        self.site.kube.guard(path, body)
        return self.__getattr__("create")(path, body)

    def pages(self, path):
        return self.site.watches.pages(path)

    def watch(self, path, version, seconds):
        return self.site.watches.watch(path, version, seconds)

    def __getattr__(self, verb):
        request = getattr(self.site.kube, verb)
        if not self.site.kill_chance or verb not in ("create", "merge_patch", "delete", "apply"):
            return request

        def write(path, body, *more, **options):
            is_step = path.startswith("/api/v1/") or (verb == "apply" and self._begins_a_stage(path, body["status"]))
            is_dry_run = "dryRun" in path or "dryRun" in options  # a deletion has it in its DeleteOptions
            self._may_die(is_step and not is_dry_run)
            answer = request(path, body, *more, **options)
            self._may_die(is_step and not is_dry_run)
            return answer

        return write

    def _begins_a_stage(self, path, status):
        before = (self.site.kube.get(path.removesuffix("/status")) or {}).get("status", {})
        return status.get("swap") != before.get("swap")

    def _may_die(self, is_step):
        if is_step and self.site.fate.random() < self.site.kill_chance:
            raise Crash("in a swap")


class OnFakes(Operator):
    """Does what the operator's threads do, when it is called."""

    def __init__(self, site):
        self.site, self.dozing, self.stages = site, {}, {}
        super().__init__(load_settings(site.settings), Mortal(site), site.folder, threading.Event())
        self._resync.run_once()
        site.watches = Watches(site, self)
        site.kube.on_event = site.watches.send

    def _make_runner(self, api, kind, *slots, **spare):
        return self.site.jobs[kind.name]

    def _make_context(self, api):
        context = super()._make_context(api)
        context.devices = replace(context.devices, namespace=self.site.operator_namespace or context.devices.namespace)
        context.clouds = FakeClouds(self._secrets, self.site.cloud)
        context.banks = BankClients(self._secrets, 8, self.site.folder, lambda at, *_, **__: self.site.store_at(at))
        return context

    def work(self, may_doze):
        """Does all that is due. Returns when the next thing is."""
        site = self.site
        for key in [] if may_doze else [*self.dozing]:
            self._queue.add(key, self.dozing.pop(key) - site.clock.seconds)
        for jobs in site.jobs.values():
            for key in [key for key, at in jobs.ends().items() if at <= site.clock.seconds]:
                jobs.finish(key)
                self._on_job_end(key)
        for _ in range(10_000):
            site.watches.work()
            if (key := self._queue.take_due()) is None:
                ends = (at for jobs in site.jobs.values() for at in jobs.ends().values())
                return min([self._queue._next_due_at(), site.watches.due_at(), *ends])
            self._reconcile(key, may_doze)
        raise AssertionError(f"the operator never rests: {key}")

    def _reconcile(self, key, may_doze):
        self.site.reconciliations[key.kind] += 1
        self.site.watches.count_lag()
        try:
            seconds = self._process_key(key)
        except CinderbankError:
            self._queue.failed(key)
            return
        if may_doze and key.kind not in RUNS and (seconds or 0) >= MINUTE / 2:
            self.dozing[key] = self.site.clock.seconds + seconds
            seconds = max(seconds, min(DOZE_SECONDS, self.site.seconds_to_run(key)))
        if key.kind in RUNS and (seconds or 0) >= 1 and (held := self._seconds_in_stage(key)) > self.site.exact_seconds:
            seconds = max(seconds, min(held, HOUR / 2))  # for the same reason
        self._queue.done(key, seconds)
        self.site.on_reconciliation(key)

    def _seconds_in_stage(self, key):
        status, now = self.site.status(key), self.site.clock.seconds
        return now - self.stages.setdefault((key, status.get("phase"), status.get("set", {}).get("stage")), now)


class SimulatedSite:
    settings, job_runner = SETTINGS, Jobs
    operator_namespace = ""
    exact_seconds = 2 * MINUTE
    """A run that stays longer in one stage is polled less often than it asks for."""

    def __init__(self, clock, rng, folder, is_served=True, staleness=None):
        """With `is_served`, commands reach this cluster. Without `staleness`, the operator's view is always current."""
        self.staleness = staleness or NoStaleness()
        self.clock, self.folder, self.faults = clock, folder, LastingFaults()
        self.cloud = SimulatedCloud(clock, self.faults, 0.5, 0, 0, 0, 0)
        self.cloud.rng = rng
        self.containers = FakeContainers(clock, self.faults)
        self.kube = SimulatedKube(clock, rng, self.containers)
        self.fate = random.Random(rng.random())
        self.plane = ControlPlane(self.kube, self.cloud, self.fate)
        self.plane.on_stop = self.containers.terminate
        self.kill_chance = 0
        self.stores = defaultdict(lambda: SimulatedStore(clock, self.faults))
        self.jobs = defaultdict(lambda: self.job_runner(self))
        self.reconciliations = defaultdict(int)
        self.on_backup = self.on_reconciliation = lambda *_: None
        self.invariants = None
        """The RestoreInvariants of a simulation. Fixed scenarios have their own assertions."""
        self.beside = []
        """Other clusters that work whenever this one does."""
        if is_served:
            (folder / "kubeconfig").write_text(json.dumps(serve(self.kube)))
            os.environ["KUBECONFIG"] = str(folder / "kubeconfig")
        self.new_cluster()

    def new_cluster(self):
        """Nothing is left of the old one. This has only the operator."""
        self.plane.lose_nodes()
        self.plane.history.clear()
        self.jobs.clear()
        for path in [*self.kube.objects]:
            del self.kube.objects[path]
        for each in ALL_RESOURCES:
            self.kube.put(crd_path(each.kind), {"metadata": {}})
        self.may_watch_pvcs = self.fate.random() < 0.7
        self.restart()

    def store_at(self, location):
        return self.stores[location.bucket]

    def restart(self):
        self.operator = OnFakes(self)

    def run(self, seconds, may_doze=False):
        end = self.clock.seconds + seconds
        self.clock.on_sleep = self.clock.advance
        while self.clock.seconds < end:
            try:
                next_at = min(self.operator.work(may_doze), self.plane.work())
                next_at = min([next_at, *(each.work(may_doze) for each in self.beside)])
                next_at = min(next_at, self.watches.due_at())
            except Crash:
                self.restart()
                next_at = self.clock.seconds + 5
            self.clock.advance(max(min(next_at, end) - self.clock.seconds, 0.001))
        self.cloud.settle()
        self.clock.on_sleep = self.run  # the operator works while a command waits

    def command(self, *words, requests=math.inf):
        """Returns None if it was killed, which it is after so many requests."""
        out, err, self.kube.requests_left = io.StringIO(), io.StringIO(), requests
        verify = self.invariants and words[0] in ("restore", "rollback") and self.invariants.before(self, words)
        try:
            with redirect_stdout(out), redirect_stderr(err):
                # The simulated operator works while a command sleeps, which only one thread may do.
                plans_in_parallel = "-A" in words or "--all-namespaces" in words
                code = in_one_thread(cli.main, words) if plans_in_parallel else cli.main(words)
        except Killed:
            return None
        text = f"`cinderbank {' '.join(words)}` ended with {code}:\n{err.getvalue()}{out.getvalue()}"
        done = SimpleNamespace(code=code, out=out.getvalue(), text=text)
        if verify and code == 0:
            verify(done)
        return done

    def all(self, *kinds):
        return [raw for kind in kinds for raw in self.kube.stored(kind_path(kind, None))]

    def status(self, key):
        return self.kube.objects.get(object_path(key.kind, key.namespace, key.name), {}).get("status", {})

    def seconds_to_run(self, key):
        """Until the next run of a policy. Infinite for other objects."""
        if key.kind != "VolumeBackupPolicy":
            return float("inf")
        status = self.status(key)
        times = (datetime.fromisoformat(status[name]) for name in ("nextRunTime", "nextRepeatTime") if name in status)
        now = self.clock.now()
        return min(((at - now).total_seconds() + 1 for at in times if at > now), default=float("inf"))
