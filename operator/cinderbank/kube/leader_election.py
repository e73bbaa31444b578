"""The Lease in the operator's own namespace: of several operators, only the one that holds it works.

`kubernetes.leaderelection` trusts the wall clock, waits forever for a lost response, and never releases a Lease.

Correctness does not depend on the Lease: a request that is already in flight cannot be canceled. Every write to the
status has the version that it is based on, and whatever a reconciliation creates is found by its tag.
"""

import ctypes
import logging
import os
import secrets
import signal
import socket
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

from cinderbank.errors import CinderbankError, Conflict
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import Raw

log = logging.getLogger(__name__)

LEASE_NAME = "cinderbank-operator"

# The durations of Kubernetes' own controllers.
LEASE_SECONDS = 15.0
"""Another operator takes the Lease when it has not changed for this long."""
RENEW_DEADLINE_SECONDS = 10.0
"""A leader exits this long after its last successful renewal began. The rest of the Lease covers requests in flight."""
RENEW_SECONDS = 2.0
POLL_SECONDS = 1.0
"""The interval at which a waiting operator reads the Lease, and a leader retries a failed renewal."""
REQUEST_TIMEOUT_SECONDS = 2.0
"""The connect and read timeout. It leaves a leader time to retry before its deadline."""


def may_hold(holder: str | None, me: str, *, leads: bool, unchanged_seconds: float) -> bool:
    """Return True if `me` may write its name into the Lease. `holder` is None without a Lease, and empty for a released
    one. `unchanged_seconds` is how long this process has seen the Lease as it is, by its own monotonic clock."""
    if holder == me:
        return True
    if holder is None:  # somebody deleted it: its leader creates it again, everybody else waits for that
        return leads or unchanged_seconds >= LEASE_SECONDS
    return holder == "" or (not leads and unchanged_seconds >= LEASE_SECONDS)


def end_process_after(seconds: float) -> None:
    """End this process with exit code 14 (SIGALRM) after `seconds`, unless it is called again before; 0 cancels. The
    kernel does it: no blocked thread can delay it, and a process that was stopped for longer ends when it continues."""
    # Python would run a handler of its own only in the main thread, between two bytecodes. And without any handler the
    # signal has no effect on process 1 of a container.
    libc = ctypes.CDLL(None)
    libc.signal(signal.SIGALRM, libc._exit)
    signal.setitimer(signal.ITIMER_REAL, seconds)


def _holder(lease: Raw | None) -> str | None:
    return None if lease is None else str((lease.get("spec") or {}).get("holderIdentity") or "")


class LeaderLease:
    """The Lease as one process sees it. Only one thread at a time may call `hold`."""

    def __init__(
        self,
        api: KubeApi,
        namespace: str,
        clock: Callable[[], float] = time.monotonic,
        end_after: Callable[[float], None] = end_process_after,
    ) -> None:
        self._api = api
        self._leases_path = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"
        self._path = f"{self._leases_path}/{LEASE_NAME}"
        self._clock = clock
        self._end_after = end_after
        # Not the name of the Pod alone: its container may be restarted.
        self.me = f"{socket.gethostname()}_{secrets.token_hex(4)}"
        self.leads = False
        self._version: str | None = None
        self._unchanged_since = float("-inf")  # the first operator of a cluster need not wait
        self._deadline = float("inf")
        self._problem = "the Lease was not read yet"
        self._released = threading.Event()
        self._thread = threading.Thread(target=self._renew_until_released, name="lease", daemon=True)

    def hold(self) -> bool:
        """Take or renew the Lease. Return False if another process holds it. Raises API errors, and Conflict if another
        process was faster. The Lease may have been taken despite an error; the next call finds that out."""
        lease = self._api.get(self._path)
        version = None if lease is None else lease["metadata"]["resourceVersion"]
        if version != self._version:
            self._version, self._unchanged_since = version, self._clock()
        holder = _holder(lease)
        began_at = self._clock()
        if not may_hold(holder, self.me, leads=self.leads, unchanged_seconds=began_at - self._unchanged_since):
            return False
        if self.leads:
            self._write(lease, self.me)
            self._set_deadline(began_at)
            return True
        self._set_deadline(began_at)  # before the request, because the process may be stopped in between
        try:
            self._write(lease, self.me)
        except CinderbankError:
            self._deadline = float("inf")
            self._end_after(0)
            raise
        self.leads = True
        return True

    def _set_deadline(self, began_at: float) -> None:
        self._deadline = began_at + RENEW_DEADLINE_SECONDS
        self._end_after(self._deadline - self._clock())

    def check(self) -> None:
        """Exit the process if the renewal deadline has passed. Call it before each request: when a stopped process
        continues, its threads may run for a moment before the signal of `end_process_after` is handled."""
        if self._clock() >= self._deadline:
            os._exit(signal.SIGALRM)

    def _write(self, lease: Raw | None, holder: str) -> None:
        now = datetime.now(UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")  # informational only
        spec: dict[str, Any] = {"holderIdentity": holder, "renewTime": now, "leaseDurationSeconds": int(LEASE_SECONDS)}
        if not self.leads:
            spec["acquireTime"] = now
        if lease is None:
            kind = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease"}
            written = self._api.create(self._leases_path, {**kind, "metadata": {"name": LEASE_NAME}, "spec": spec})
        else:
            version = {"resourceVersion": lease["metadata"]["resourceVersion"]}
            written = self._api.merge_patch(self._path, {"metadata": version, "spec": spec})
        self._version, self._unchanged_since = written["metadata"]["resourceVersion"], self._clock()

    def wait(self, stop: threading.Event) -> bool:
        """Block until this process leads, and start a thread that renews the Lease. Return False if `stop` was set."""
        log.info("standing by as %s", self.me)
        while not stop.is_set():
            try:
                if self.hold():
                    log.info("leading as %s", self.me)
                    self._thread.start()
                    return True
                self._problem = ""
            except Conflict:
                self._problem = ""
            except CinderbankError as error:
                problem = f"the Lease cannot be taken: {error.message}"
                if problem != self._problem:
                    log.warning("%s", problem)
                self._problem = problem
            stop.wait(POLL_SECONDS)
        return False

    def problems(self) -> list[str]:
        """Return why this process could not take over now."""
        return [self._problem] if self._problem else []

    def _renew_until_released(self) -> None:
        interval_seconds = RENEW_SECONDS
        while not self._released.wait(interval_seconds):
            interval_seconds = POLL_SECONDS
            try:
                if not self.hold():
                    log.error("another operator holds the Lease; this one exits immediately")
                    self._end_after(0.001)
                    return
                interval_seconds = RENEW_SECONDS
            except CinderbankError as error:
                log.warning(
                    "the Lease cannot be renewed; without a renewal the operator exits %.0f s after the last one: %s",
                    RENEW_DEADLINE_SECONDS, error.message,
                )  # fmt: skip

    def release(self) -> None:
        """Release the Lease, so that another operator can take over at once. Call this after all work has ended, and
        then exit: the process is still terminated `RENEW_DEADLINE_SECONDS` after its last renewal."""
        self._released.set()
        if self._thread.is_alive():
            self._thread.join(RENEW_DEADLINE_SECONDS)
        try:
            lease = self._api.get(self._path)
            if _holder(lease) == self.me:
                self._write(lease, "")
                log.info("released the Lease")
        except CinderbankError as error:
            log.warning(
                "the Lease was not released; another operator takes it in %.0f s: %s", LEASE_SECONDS, error.message
            )
