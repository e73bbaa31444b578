"""Runs at most one libguestfs appliance (a virtual machine), which one request at a time may use."""

import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Protocol

from cinderbank.errors import BrokenInvariant, CinderbankError, Conflict, SourceGone

log = logging.getLogger(__name__)

IDLE_SECONDS = 300.0
_POLL_SECONDS = 0.05
"""`run` polls, because `Condition.wait` can miss a signal, or lose its lock to the signal's exception."""


class RunningAppliance(Protocol):
    @property
    def is_usable(self) -> bool: ...


class ApplianceNotReady(Conflict):
    """The appliance cannot be used yet. The reason is Starting or Busy."""


class Appliance[K, V: RunningAppliance]:
    """Runs the appliance that `opener` starts for a backup. While in use, it stops only if `run` ends. Thread-safe."""

    def __init__(self, opener: Callable[[K], AbstractContextManager[V]], idle_seconds: float = IDLE_SECONDS) -> None:
        self._opener, self._idle_seconds = opener, idle_seconds
        self._changed = threading.Condition()
        self._wanted: K | None = None
        self._open: tuple[K, V] | None = None
        self._failure: CinderbankError | None = None
        self._released_at: float | None = None
        self._is_in_use = self._is_stopped = False

    def run(self) -> None:
        """Start and stop appliances until `stop` is called. In the main thread, a signal's exception stops the current
        one at once, even while it starts or is in use."""
        while not self._is_stopped:
            if (backup := self._wanted) is None:
                time.sleep(_POLL_SECONDS)
                continue
            try:
                with self._opener(backup) as appliance:
                    self._serve(backup, appliance)
            except CinderbankError as error:
                self._fail(backup, error)
            except Exception as error:  # the rest of the web UI must keep working
                log.exception("the files of a backup cannot be opened")
                self._fail(
                    backup, BrokenInvariant(f"{type(error).__name__}; see the terminal that runs `cinderbank ui`")
                )

    def stop(self) -> None:
        with self._changed:
            self._is_stopped, self._wanted = True, None
            self._changed.notify_all()

    def choose(self, backup: K | None) -> None:
        """Select the backup to open, without waiting. This stops any other appliance, and clears a failure."""
        with self._changed:
            self._wanted, self._failure = backup, None
            self._changed.notify_all()

    def wake(self, backup: K) -> None:
        """Restart an appliance that has stopped by itself, unless its start has failed. Does not wait."""
        with self._changed:
            if self._wanted is None and self._failure is None:
                self.choose(backup)

    @contextmanager
    def acquire(self, backup: K, wait_seconds: float | None) -> Iterator[V]:
        """Yield the backup's appliance for exclusive use. Raises `ApplianceNotReady` after `wait_seconds`, the error of
        a failed start, or SourceGone if this backup is not chosen."""

        def find_free() -> V | None:
            if self._open and self._open[0] == backup and not self._is_in_use and self._open[1].is_usable:
                return self._open[1]
            return None

        with self._changed:
            self._changed.wait_for(lambda: self._wanted != backup or find_free() is not None, wait_seconds)
            if self._wanted != backup:
                raise self._failure or SourceGone("the files of this backup were closed; open them again")
            if (appliance := find_free()) is None:
                raise ApplianceNotReady(
                    "the virtual machine is not ready", reason="Busy" if self._is_in_use else "Starting"
                )
            self._is_in_use = True
        try:
            yield appliance
        finally:
            with self._changed:
                self._is_in_use, self._released_at = False, time.monotonic()
                self._changed.notify_all()

    def _serve(self, backup: K, appliance: V) -> None:
        """Offer a started appliance to requests. Return once it is unwanted, dead or idle for too long."""
        try:
            with self._changed:
                self._open, self._released_at, ready_at = (backup, appliance), None, time.monotonic()
                self._changed.notify_all()
            while True:
                with self._changed:
                    if not self._stays_open(backup, appliance, ready_at):
                        self._open = None  # before the lock is released, so that no request gets it
                        return
                time.sleep(_POLL_SECONDS)
        finally:
            self._open = None

    def _stays_open(self, backup: K, appliance: V, ready_at: float) -> bool:
        """The caller must hold the lock. An idle appliance is also deselected."""
        if self._is_stopped:
            return False
        if self._is_in_use:
            return True
        if self._wanted != backup:
            return False
        if self._remaining_idle_seconds(ready_at) <= 0:
            self.choose(None)
            return False
        if appliance.is_usable:
            return True
        if self._released_at is None:  # another start would end in the same way, for ever
            raise SourceGone("the virtual machine stopped before it was used; open the files again")
        return False

    def _remaining_idle_seconds(self, ready_at: float) -> float:
        return (self._released_at or ready_at) + self._idle_seconds - time.monotonic()

    def _fail(self, backup: K, error: CinderbankError) -> None:
        with self._changed:
            if self._wanted == backup:
                self._wanted, self._failure = None, error
                self._changed.notify_all()
