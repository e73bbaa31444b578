"""`up`: starts every part of the test environment, in parallel where possible."""

import fcntl
import importlib.util
import os
import threading
import time
import traceback
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib import import_module

from tests.environment import environment
from tests.environment.part import Part
from tests.environment.paths import CLONE
from tests.environment.real_environment import RealEnvironment

# A cold machine under a load of 12 once compiled for 45 minutes, and who waits for its lock hears nothing.
LIMIT_SECONDS = 45 * 60
"""So long without any news, and the test environment is given up."""
# Groups of parts for `--only`.
GROUPS = {
    "openstack": ("packages", "namespace", "openstack-packages", "databases", "ceph", "site-a", "site-b"),
    "kubernetes": ("packages", "kubernetes"),
    "s3": ("packages", "s3"),
    "devices": ("nova", "csi", "devices"),
    "libvirt": ("nova", "hypervisor"),
    "networks": ("nova", "neutron"),
    # What `make bench` needs beside them.
    "peers": ("cinder-backup",),
}


class UpFailed(Exception):
    """At least one part did not come up; the message says which and why, one per line."""


def parts() -> list[Part]:
    """All parts of the test environment, optional ones too, in the order in which they are named to a person."""
    from tests.environment import apt, csi, devices, helm, namespace, node
    from tests.environment.openstack import (
        barbican,
        ceph,
        cinder_backup,
        databases,
        hypervisor,
        installation,
        neutron,
        nova,
        site,
        zed,
    )

    found = [
        apt.part(),
        namespace.part(),
        installation.part(),
        databases.part(),
        ceph.part(),
        site.part("a"),
        site.part("b"),
    ]
    for name in ("kubernetes", "s3"):
        module = f"tests.environment.{name}"
        if importlib.util.find_spec(module):
            found.append(Part.of_module(import_module(module), needs=("packages",)))
    optional = (cinder_backup, csi, barbican, helm, node, neutron, nova, hypervisor, devices, zed)
    return [*found, *(module.part() for module in optional), apt.promtool()]


def up(only: Sequence[str] = ()) -> RealEnvironment:
    """Brings the test environment up, or what is missing of it; writes .rig/env."""
    with alone():
        test_env = RealEnvironment.make()
        wanted = chosen(test_env.parts, only)
        (test_env.state / "log").mkdir(exist_ok=True)
        test_env.say(f"the rig comes up in {test_env.state}; its logs are in {test_env.state / 'log'}")
        test_env.say("this takes seconds to minutes, and much longer the first time on a busy machine")
        _Run(test_env, wanted).all()
        path = environment.write(test_env)
        test_env.mark_up()
        test_env.say(f"the rig is up. Its settings, for a shell and for reading: {path}")
    return test_env


def chosen(all_parts: list[Part], only: Sequence[str]) -> list[Part]:
    """The parts and groups named in `only`; without any, all that are not optional. UpFailed for an
    unknown name."""
    if not only:
        return [part for part in all_parts if not part.optional]
    names = {name for group in only for name in GROUPS.get(group, (group,))}
    unknown = names - {part.name for part in all_parts}
    if unknown:
        raise UpFailed(f"no part is called {', '.join(sorted(unknown))}")
    return [part for part in all_parts if part.name in names]


@contextmanager
def alone() -> Iterator[None]:
    """One `up` or `down` at a time in a clone; a second one waits for the first."""
    clone = os.open(CLONE, os.O_RDONLY)  # a lock file would lie in the folder that `down` removes
    try:
        try:
            fcntl.flock(clone, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print(f"another up or down of {CLONE} is at work, waiting for it", flush=True)
            fcntl.flock(clone, fcntl.LOCK_EX)
        yield
    finally:
        os.close(clone)


class _Run:
    """One `up`: a thread for each part, which waits for the parts it needs."""

    def __init__(self, test_env: RealEnvironment, wanted: list[Part]) -> None:
        self.test_env = test_env
        self.parts = wanted
        self.finished: dict[str, threading.Event] = {p.name: threading.Event() for p in wanted}
        self.failed: dict[str, str] = {}

    def all(self) -> None:
        for part in self.parts:
            threading.Thread(target=self._one, args=(part,), daemon=True).start()
        for event in self.finished.values():
            while not event.wait(timeout=1):
                self.test_env.progress.break_silence()
                if self.test_env.progress.seconds_without_news > LIMIT_SECONDS:
                    waiting = self.test_env.progress.still_waiting_for()
                    raise UpFailed(f"no news for {LIMIT_SECONDS} s, still waiting for {waiting}")
        if self.failed:
            raise UpFailed("\n".join(f"{name}: {why}" for name, why in self.failed.items()))

    def _one(self, part: Part) -> None:
        began = time.monotonic()
        try:
            with self.test_env.progress.waiting_for(part.name):
                part.prepare(self.test_env)
            for name in part.needs:
                if name not in self.finished:
                    continue
                self.finished[name].wait()
                if name in self.failed:
                    self.failed[part.name] = f"not started, because {name} failed"
                    return
            began = time.monotonic()
            with self.test_env.progress.waiting_for(part.name):
                part.before_start(self.test_env)
                part.run_start(self.test_env)
                part.after_start(self.test_env)
        except Exception as error:
            self.failed[part.name] = f"{error}" if str(error) else repr(error)
            self.test_env.say(f"{part.name}: FAILED, see below")
            with open(self.test_env.log("up"), "a") as log:
                traceback.print_exc(file=log)
        else:
            seconds = time.monotonic() - began
            if part.services(self.test_env):
                self.test_env.say(f"{part.name}: up ({seconds:.1f} s)")
        finally:
            self.finished[part.name].set()
