"""Runs a command in a forked process, which has its own descriptors, signals and clock, and needs no time for imports."""

import os
import shlex
import signal
import sys
import time
import traceback
import warnings
from contextlib import contextmanager, suppress
from importlib import import_module

import time_machine

from cinderbank import cli
from cinderbank.cli import registry

LIMIT_SECONDS = 300
STILL_RUNNING = 99
"""The exit code of a command that `hurry` has stopped."""


class Command:
    def __init__(self, pid, stdout):
        self.pid, self.stdout, self.code = pid, stdout, None

    def wait(self):
        if self.code is None:
            self.code = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        return self.code


@contextmanager
def started(words, *changes):
    """The child calls each of `changes` first. Its stdout is a pipe, and its stderr is the file `stderr`."""
    words = shlex.split(words)
    import_module("cinderbank.cli.backends.local")
    if (name := registry.split(words).name) not in registry.GROUPS:
        registry.load(name)
    reading, writing = os.pipe()
    with warnings.catch_warnings(action="ignore"):  # the threads of the fake servers stay in the parent
        pid = os.fork()
    if not pid:
        os.close(reading)
        _be_the_command(words, writing, changes)
    os.close(writing)
    with open(reading, errors="replace") as stdout:
        command = Command(pid, stdout)
        try:
            yield command
        finally:
            if command.code is None:
                os.kill(pid, signal.SIGKILL)
                command.wait()


def _be_the_command(words, stdout, changes):
    code = 1
    try:
        for number in (signal.SIGALRM, signal.SIGHUP, signal.SIGTERM):
            signal.signal(number, signal.SIG_DFL)
        signal.alarm(LIMIT_SECONDS)
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(stdout, 1)
        os.dup2(os.open("stderr", os.O_WRONLY | os.O_CREAT | os.O_TRUNC), 2)
        sys.stdin, sys.stdout, sys.stderr = (open(n, mode, closefd=False) for n, mode in enumerate("rww"))  # noqa: SIM115
        sys.stderr.reconfigure(line_buffering=True)
        for change in changes:
            change()
        code = cli.main(words)
    except SystemExit as end:
        code = end.code
    except BaseException:
        with suppress(OSError):
            traceback.print_exc()
    finally:
        os._exit(code)


def ended(words, *changes):
    """Returns the exit code, stdout and stderr."""
    with started(words, *changes) as command:
        out = command.stdout.read()
        code = command.wait()
    with open("stderr") as stderr:
        return code, out, stderr.read()


def closed(number):
    def change():
        os.close(number)
        setattr(sys, ("stdin", "stdout", "stderr")[number], None)  # as Python does at its start

    return change


def full(number):
    return lambda: os.dup2(os.open("/dev/full", os.O_WRONLY), number)


def without_reader(number):
    def change():
        reading, writing = os.pipe()
        os.close(reading)
        os.dup2(writing, number)

    return change


def hurry(step_seconds, hours):
    """Each pause of the command takes `step_seconds` of its clock, except while it has a job. It is stopped after `hours`."""

    def change():
        clock, monotonic, sleep, ahead = time_machine.travel(time.time()).start(), time.monotonic, time.sleep, 0

        def pause(seconds):
            nonlocal ahead
            if ahead > hours * 3600:
                os._exit(STILL_RUNNING)
            try:
                os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
                sleep(seconds)
            except ChildProcessError:
                ahead += step_seconds
                clock.shift(step_seconds)

        time.monotonic, time.sleep = lambda: monotonic() + ahead, pause

    return change
