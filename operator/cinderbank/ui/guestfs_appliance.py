"""Keeps at most one virtual machine, and lends it to one request at a time."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Generic, Protocol, TypeVar

from cinderbank.errors import BrokenInvariant, CinderbankError, Conflict, SourceGone

log = logging.getLogger(__name__)

IDLE_SECONDS = 300.0


class Started(Protocol):
    @property
    def is_usable(self) -> bool: ...


K = TypeVar("K")
V = TypeVar("V", bound=Started)


class NotYet(Conflict):
    """The reason is Starting or Busy."""


class Appliance(Generic[K, V]):
    """`opener` starts one for a backup. A machine that is lent ends only with `run`. Thread-safe."""

    def __init__(self, opener: Callable[[K], AbstractContextManager[V]], idle_seconds: float = IDLE_SECONDS) -> None:
        self._opener, self._idle_seconds = opener, idle_seconds
        self._changed = threading.Condition()
        self._wanted: K | None = None
        self._open: tuple[K, V] | None = None
        self._failure: CinderbankError | None = None
        self._returned_at: float | None = None
        self._is_lent = self._is_stopped = False

    def run(self) -> None:
        """Starts and ends the machines until `stop`. In the main thread, the exception of a signal ends the present one at
        once, also while it starts or is lent."""
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._is_stopped or self._wanted is not None)
                if self._is_stopped or (backup := self._wanted) is None:
                    return
            try:
                with self._opener(backup) as started:
                    self._keep(backup, started)
            except CinderbankError as error:
                self._fail(backup, error)
            except Exception as error:  # the rest of the page must go on
                log.exception("the files of a backup cannot be opened")
                self._fail(
                    backup, BrokenInvariant(f"{type(error).__name__}; see the terminal that runs `cinderbank ui`")
                )

    def stop(self) -> None:
        with self._changed:
            self._is_stopped, self._wanted = True, None
            self._changed.notify_all()

    def choose(self, backup: K | None) -> None:
        """The machine of any other backup ends, and a failure is forgotten. Does not wait."""
        with self._changed:
            self._wanted, self._failure = backup, None
            self._changed.notify_all()

    def wake(self, backup: K) -> None:
        """Starts it again if it has ended by itself, unless its start has failed. Does not wait."""
        with self._changed:
            if self._wanted is None and self._failure is None:
                self.choose(backup)

    @contextmanager
    def lent(self, backup: K, wait_seconds: float | None) -> Iterator[V]:
        """Raises NotYet after that time, the error of a failed start, and SourceGone if this backup is not chosen."""

        def free() -> V | None:
            if self._open and self._open[0] == backup and not self._is_lent and self._open[1].is_usable:
                return self._open[1]
            return None

        with self._changed:
            self._changed.notify_all()  # `run` may not know yet that it has died
            self._changed.wait_for(lambda: self._wanted != backup or free() is not None, wait_seconds)
            if self._wanted != backup:
                raise self._failure or SourceGone("the files of this backup were closed; open them again")
            if (started := free()) is None:
                raise NotYet("the virtual machine is not ready", reason="Busy" if self._is_lent else "Starting")
            self._is_lent = True
        try:
            yield started
        finally:
            with self._changed:
                self._is_lent, self._returned_at = False, time.monotonic()
                self._changed.notify_all()

    def _keep(self, backup: K, started: V) -> None:
        """Returns when this machine is to end."""
        with self._changed:
            self._open, self._returned_at, ready_at = (backup, started), None, time.monotonic()
            self._changed.notify_all()
            try:
                while not self._is_stopped and (self._is_lent or self._wanted == backup):
                    left_seconds = self._idle_left_seconds(ready_at)
                    if self._is_lent:
                        self._changed.wait()
                    elif started.is_usable and left_seconds > 0:
                        self._changed.wait(left_seconds)
                    elif left_seconds <= 0:
                        self.choose(None)
                    elif self._returned_at is None:  # another start would end in the same way, for ever
                        raise SourceGone("the virtual machine stopped before it was used; open the files again")
                    else:
                        return
            finally:
                self._open = None

    def _idle_left_seconds(self, ready_at: float) -> float:
        return (self._returned_at or ready_at) + self._idle_seconds - time.monotonic()

    def _fail(self, backup: K, error: CinderbankError) -> None:
        with self._changed:
            if self._wanted == backup:
                self._wanted, self._failure = None, error
                self._changed.notify_all()
