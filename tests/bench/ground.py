"""Starts the parts of the test environment that a benchmark needs, and stops them afterwards."""

import os
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from tests.bench.options import Options
from tests.environment.paths import CLONE
from tests.environment.real_environment import EnvironmentIsDown, RealEnvironment
from tests.fixtures import devices
from tests.fixtures.operator_process import OperatorProcess
from tests.fixtures.site import RealSite, RealSites

SITE = "a"
GROUPS = {
    "headline": ("openstack", "kubernetes", "s3", "peers"),
    "nights": (),
    "locks": (),
    "files": (),
    "far": (),
    "wide": (),
    "fleet": ("openstack", "kubernetes", "s3", "peers"),
    "peers": ("openstack", "kubernetes", "s3", "peers"),
    "ceph": ("openstack", "kubernetes", "s3", "peers"),
    "transports": ("openstack", "kubernetes", "s3", "peers"),
    "standby": ("openstack", "kubernetes", "s3", "peers"),
    "delta": ("openstack", "kubernetes", "s3", "peers"),
    "restored": ("openstack", "kubernetes", "s3"),
    "commands": (),
    "growth": ("openstack", "kubernetes", "s3"),
    "path": ("openstack", "s3"),
    "import": (),
    "text": (),
    "memory": (),
    "policies": ("kubernetes",),
    "backups": (),
    "cluster": (),
    "recovery": (),
    "search": (),
    "page": (),
    "jobs": ("kubernetes",),
}
# Only `peers` measures there, and two cores are few. The nodes of `fleet` need both sites.
IDLE = ("site-b.", "cluster-b.")


@contextmanager
def ground(options: Options) -> Iterator[RealSites | None]:
    """The stage with all that the parts need; None when they need none."""
    groups = sorted({group for part in options.parts for group in GROUPS[part]})
    if not groups:
        yield None
        return
    with stage_with(groups) as stage:
        yield stage


@contextmanager
def stage_with(groups: list[str]) -> Iterator[RealSites]:
    """A test environment that was up before stays up, with what was added to it; one of our own is ended, also after
    Ctrl-C."""
    was_up = _is_up()
    try:
        words = [word for group in groups for word in ("--only", group)]
        _test_env("up", *words)
        test_env = RealEnvironment.open()
        if not was_up and "peers" not in groups:
            _stop_idle(test_env)
        yield RealSites(test_env)
    finally:
        if not was_up:
            _test_env("down", alone=True)


@contextmanager
def running_operator(site: RealSite, on_node: bool = False) -> Iterator[OperatorProcess]:
    """It serves one new namespace. `on_node`: its transfers are Jobs, and may use devices."""
    settings = {"CINDERBANK_NAMESPACES": new_namespace()}
    if on_node:
        settings |= devices.enable(site)
    else:
        site.install()
    with operator_with(site, settings) as operator:
        yield operator


def new_namespace() -> str:
    return f"bench-{os.urandom(4).hex()}"


@contextmanager
def operator_with(site: RealSite, settings: Mapping[str, str]) -> Iterator[OperatorProcess]:
    operator = site.operator(settings)
    try:
        operator.start()
        yield operator
    finally:
        operator.stop()


def _is_up() -> bool:
    try:
        return RealEnvironment.open().is_up
    except EnvironmentIsDown:
        return False


def _stop_idle(test_env: RealEnvironment) -> None:
    for name in test_env.supervisor.recorded():
        if name.startswith(IDLE):
            test_env.supervisor.kill(name)


def _test_env(*words: str, alone: bool = False) -> None:
    """`alone`: a second Ctrl-C of the terminal does not reach it."""
    command = [sys.executable, "-m", "tests.environment", *words]
    subprocess.run(command, cwd=CLONE, check=True, start_new_session=alone)
