"""Watches the system calls of a directory bank, and kills a forked process before one of them."""

import itertools
import os
import signal
import traceback
import warnings
from contextlib import ExitStack, contextmanager
from unittest.mock import patch

CHANGES = ("write", "rename", "link", "unlink", "mkdir", "rmdir")


def _before(name, hook):
    real = getattr(os, name)

    def call(first, *more, **options):
        hook(name, first)
        return real(first, *more, **options)

    return patch.object(os, name, call)


@contextmanager
def recorded(*names):
    """Yields a list that gets the name of each of these calls, with the file that it names first."""
    calls = []

    def note(name, file):
        calls.append((name, os.readlink(f"/proc/self/fd/{file}") if isinstance(file, int) else file))

    with ExitStack() as patches:
        for name in names:
            patches.enter_context(_before(name, note))
        yield calls


def die_before(number, names=CHANGES):
    """Makes this process send itself SIGKILL before that one of these calls, counted from 0."""
    count = itertools.count()
    for name in names:
        _before(name, lambda *_: next(count) == number and os.kill(os.getpid(), signal.SIGKILL)).start()


def forked(call, *arguments):
    """Starts the call in a child. Returns a function that waits for its exit code, which is negative for a signal."""
    with warnings.catch_warnings(action="ignore"):  # the threads of other tests stay in the parent
        pid = os.fork()
    if not pid:
        code = 1
        try:
            call(*arguments)
            code = 0
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(code)
    return lambda: os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
