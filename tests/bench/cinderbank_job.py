"""Measures a backup and a restore with cinderbank, from the custom resource to `Completed`."""

import os
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext, suppress
from itertools import count
from typing import Any

from cinderbank.kube.jobs import JOB_FOLDER
from tests.bench import names
from tests.bench.bench import Done
from tests.bench.cinder_backup_job import delete_volumes
from tests.bench.cost import Watch
from tests.environment import node
from tests.fixtures.bucket import Bucket
from tests.fixtures.namespace import TERMINAL, Object, condition, phase_of
from tests.fixtures.operator_process import OperatorProcess
from tests.fixtures.site import RealSite, backup, restore

LIMIT_SECONDS = 1800


class JobFailed(Exception):
    """The custom resource did not complete, or not with the transport that is measured."""


class CinderbankJob:
    """Backups and restores of one volume in the operator's namespace, on a bank prefix of their own."""

    def __init__(
        self,
        site: RealSite,
        operator: OperatorProcess,
        tool: str,
        transport: str,
        around: Callable[[], AbstractContextManager[object]] = nullcontext,
    ) -> None:
        """`around`: what holds from `begin` to `end`."""
        self.tool = tool
        self._transport = transport
        self._around = around
        self._held = ExitStack()
        self._site = site
        self._operator = operator
        self._here = site.namespace(operator.settings["CINDERBANK_NAMESPACES"])
        self._prefix = ""
        self._volume_id = ""
        self._numbers = count(1)
        self._backup_ids: list[str] = []
        self._restored: list[str] = []

    def warm_up(self, volume_id: str) -> None:
        """A backup and a restore that are not measured: what comes first pays for Ceph's first writes to its
        disk and for cold caches, whoever it is."""
        self.begin(volume_id)
        try:
            self.full()
            self.restore()
        finally:
            self.end()

    def begin(self, volume_id: str) -> None:
        """A fresh bank, ready for use."""
        with ExitStack() as held:
            held.enter_context(self._around())
            self._make_bank(volume_id)
            self._held = held.pop_all()

    def _make_bank(self, volume_id: str) -> None:
        self._prefix = f"bench-{os.urandom(4).hex()}"
        self._volume_id = volume_id
        self._site.furnish(self._here, prefix=self._prefix, maintenance={"suspend": True})

        def is_ready(found: dict[str, Any]) -> bool:
            return condition(found, "Ready").get("status") == "True"

        self._here.wait("bank", "main", is_ready, seconds=120)

    def full(self) -> Done:
        """The bank is empty. `incremental: Full` is not the default, and would make the Ceph transport read holes."""
        done, status = self._run(backup("full", source={"volumeID": self._volume_id}))
        self._backup_ids = [status["backupID"]]
        return done

    def incremental(self) -> Done:
        done, status = self._run(backup(f"incremental-{next(self._numbers)}", source={"volumeID": self._volume_id}))
        self._backup_ids.append(status["backupID"])
        return done

    def restore(self, *, newest: bool = False) -> Done:
        """Of the full backup or the newest one, into a new volume at the same site."""
        name, backup_id = f"back-{next(self._numbers)}", self._backup_ids[-1 if newest else 0]
        done, status = self._run(restore(name, backup_id=backup_id, target={"name": "bench-back"}))
        self._restored.append(status["volumeID"])
        return done

    def back_up_all(self, volume_ids: Sequence[str]) -> Done:
        """First backups, ordered by one `kubectl apply`."""
        bodies = [backup(f"full-{number}", source={"volumeID": each}) for number, each in enumerate(volume_ids)]
        done, statuses = self._run_all(bodies)
        self._backup_ids = [status["backupID"] for status in statuses]
        return done

    def restore_all(self) -> Done:
        bodies = [restore(f"back-{number}", backup_id=each) for number, each in enumerate(self._backup_ids)]
        done, statuses = self._run_all(bodies)
        self._restored += [status["volumeID"] for status in statuses]
        return done

    @property
    def restored_volumes(self) -> Sequence[str]:
        return self._restored

    @property
    def restored_volume(self) -> str:
        return self._restored[-1]

    def delete_restored(self) -> None:
        delete_volumes(self._site.cloud, self._restored)

    def end(self) -> None:
        """Remove what was made: objects, restored volumes, the bank's prefix."""
        with self._held:
            self.delete_restored()
            for kind in ("vrs", "vbk", "bank"):
                self._here.run("delete", kind, "--all", "--wait=true", "--timeout=200s")
            bucket = Bucket(self._site.stage.environment)
            remove_all(bucket, f"{self._prefix}/")

    def watch(self) -> Watch:
        """The transfer processes: children of the operator, or in a Pod."""
        process = self._operator.process
        assert process is not None
        if self._operator.settings.get("CINDERBANK_JOB_RUNNER") == "kubernetes":
            cgroup, job = node.cgroup(self._site.cluster.ports, self._site.letter), f"{JOB_FOLDER}/job.json"
            return Watch(lambda look: _has(look.pid, "cmdline", job) and _has(look.pid, "cgroup", cgroup))
        return Watch(lambda look: look.parent == process.pid and _has(look.pid, "cmdline", "/transfer-"))

    def _run(self, body: Object, tool: str = "") -> tuple[Done, Object]:
        """Also returns the final status. A body with a transport of its own needs the name of that `tool`."""
        kind, name, began = body["kind"], body["metadata"]["name"], time.monotonic()
        body["spec"].setdefault("transport", self._transport)
        self._here.apply(body)
        stages: dict[str, float] = {}

        def has_ended(found: Object) -> bool:
            steps = (f"step {each['step']}" for each in found.get("status", {}).get("intents", ()))
            for stage in (phase_of(found) or "Pending", *steps):
                stages.setdefault(stage, time.monotonic() - began)
            return phase_of(found) in TERMINAL

        status = self._here.wait(kind, name, has_ended, seconds=LIMIT_SECONDS)["status"]
        if status["phase"] != "Completed":
            raise JobFailed(f"{kind} {name} is {status['phase']}: {status.get('outcome')}")
        return Done(stages, counts=counted(tool or self.tool, [status])), status

    def _run_all(self, bodies: Sequence[Object]) -> tuple[Done, list[Object]]:
        """Also returns the final statuses. The stages say when the first and the last object entered each phase."""
        kind, wanted = bodies[0]["kind"], [body["metadata"]["name"] for body in bodies]
        completed: dict[str, Object] = {}
        stages: dict[str, float] = {}
        entered: set[tuple[str, str]] = set()
        began = time.monotonic()
        self._here.apply(*({**body, "spec": {**body["spec"], "transport": self._transport}} for body in bodies))
        with self._here.watched(kind, f"--field-selector=metadata.namespace={self._here.name}") as states:
            while not all(name in completed for name in wanted):
                found = states.get(timeout=LIMIT_SECONDS)
                name, phase = found["metadata"]["name"], phase_of(found)
                if (name, phase) not in entered:
                    entered.add((name, phase))
                    stages.setdefault(f"first {phase}", time.monotonic() - began)
                    stages[f"last {phase}"] = time.monotonic() - began
                if phase == "Completed":
                    completed[name] = found["status"]
                elif phase in TERMINAL:
                    raise JobFailed(f"{kind} {name} is {phase}: {found['status'].get('outcome')}")
        statuses = [completed[name] for name in wanted]
        return Done(stages, counts=counted(self.tool, statuses)), statuses


def counted(tool: str, statuses: Sequence[Object]) -> dict[str, int]:
    """Adds up final statuses. Raises JobFailed if OWN_CEPH has fallen back, or if another tool has used Ceph."""
    counts: Counter[str] = Counter()
    for status in statuses:
        if (status["transport"] == "Ceph") != (tool == names.OWN_CEPH):
            raise JobFailed(f"{tool} has used the transport {status['transport']}; noCeph is {status.get('noCeph')}")
        counts[f"as {status['transport']}"] += 1
        counts[names.ATTEMPTS] += status.get("transferAttempt", 0)
        for name, field in ((names.READ_BYTES, "bytesRead"), (names.STORED_BYTES, "bytesStored")):
            if field in status.get("progress", {}):
                counts[name] += status["progress"][field]
    return dict(counts)


def _has(pid: int, name: str, text: str) -> bool:
    with suppress(OSError), open(f"/proc/{pid}/{name}", "rb") as file:
        return text.encode() in file.read()
    return False


def remove_all(bucket: Bucket, prefix: str) -> None:
    for item in bucket.client.list_objects(bucket.name, prefix=prefix, recursive=True):
        bucket.client.remove_object(bucket.name, item.object_name or "")
