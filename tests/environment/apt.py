"""Installs missing Debian packages, without starting their services. Or only unpacks them."""

import os
import re
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterable
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

from tests.environment.commands import run
from tests.environment.locks import exclusive
from tests.environment.part import Part

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

ALWAYS = ("openssl", "curl", "qemu-utils", "mariadb-server", "rabbitmq-server")
PROMETHEUS = ("prometheus",)
CEPH = ("ceph-mon", "ceph-mgr", "ceph-osd", "ceph-common", "radosgw", "python3-rbd")

# A package's scripts start its service unless this file says no. An image may ship its own: that
# one stays. The second line tells ours, also one that a killed `up` has left behind.
POLICY_FILE = Path("/usr/sbin/policy-rc.d")
POLICY = "#!/bin/sh\n# made by cinderbank's test rig while it installs packages\nexit 101\n"
# Lock::Timeout: another apt on this machine is waited for instead of failing at once.
OPTIONS = ("-qq", "-o", "DPkg::Lock::Timeout=300", "-o", "APT::Update::Error-Mode=any")

_turn = threading.Lock()


class InstallFailed(Exception):
    """apt-get could not install a package; the message ends with what it said."""


def missing(packages: Iterable[str]) -> list[str]:
    """Those of the packages that are not installed."""
    wanted = list(packages)
    if not wanted:
        return []  # dpkg-query would list all there are
    query = ["dpkg-query", "-W", "-f", "${Package} ${db:Status-Status}\\n", *wanted]
    try:
        said = subprocess.run(query, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    except FileNotFoundError:
        return wanted
    states = dict(line.split() for line in said.stdout.splitlines())
    return [package for package in wanted if states.get(package) != "installed"]


def for_venv() -> tuple[str, ...]:
    """What Debian splits off of its Python and a virtual environment needs."""
    debians_own = sys.base_prefix == "/usr"
    return ("python3-venv",) if debians_own and find_spec("ensurepip") is None else ()


def ensure(test_env: RealEnvironment, packages: Iterable[str]) -> None:
    """Installs what is missing of the packages; raises InstallFailed with the way out."""
    wanted = list(packages)
    if not missing(wanted) and not _policy_is_ours():
        return
    # The file lock is apt-get's too, so that one that outlives a killed `up` is waited for. The
    # other one is for our threads, of which one waiting for the other is nothing to speak of.
    with _turn, exclusive(test_env.cache / "apt.lock", "Debian packages", test_env.say) as lock:
        lacking = missing(wanted)
        made = _policy_is_ours()
        try:
            if lacking:
                made = made or _forbid_starts()
                _install(test_env, lacking, lock)
        finally:
            if made:
                POLICY_FILE.unlink(missing_ok=True)


def unpack(test_env: RealEnvironment, packages: Iterable[str], is_wanted: Callable[[str], bool], folder: Path) -> None:
    """Unpacks the packages into `folder`, with the wanted ones of those that they depend on, installed here or not.

    Nothing is installed, and no script of a package runs.
    """
    with _turn, exclusive(test_env.cache / "apt.lock", "Debian packages", test_env.say) as lock:
        _update(test_env.log("apt"), lock)
    on_an_empty_machine = ("-o", f"Dir::State::status={os.devnull}", "-o", "Dir::Cache::pkgcache=")
    plan = run("apt-get", *on_an_empty_machine, "--simulate", "--no-install-recommends", "install", *packages)
    names = filter(is_wanted, re.findall(r"^Inst (\S+)", plan, re.MULTILINE))
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder) as downloads:
        run("apt-get", "-qq", "download", *names, cwd=Path(downloads), timeout_seconds=1200)
        for archive in sorted(Path(downloads).iterdir()):
            run("dpkg-deb", "--extract", archive, folder)


def _policy_is_ours() -> bool:
    return POLICY_FILE.exists() and POLICY_FILE.read_text(errors="replace") == POLICY


def _install(test_env: RealEnvironment, packages: list[str], lock: int) -> None:
    test_env.say(f"installing Debian packages: {' '.join(packages)}")
    log = test_env.log("apt")
    log.parent.mkdir(parents=True, exist_ok=True)
    # Ends what a killed installation has begun; nothing at all on a sound machine.
    _logged(log, lock, ["dpkg", "--configure", "-a"], timeout_seconds=600)
    _update(log, lock)
    install = ["install", "--yes", "--no-install-recommends", *packages]
    _logged(log, lock, ["apt-get", *OPTIONS, *install], timeout_seconds=1200)


def _update(log: Path, lock: int) -> None:
    _logged(log, lock, ["apt-get", *OPTIONS, "update"], timeout_seconds=300)


def _forbid_starts() -> bool:
    """Makes the policy file unless there is one; whether it was made."""
    if POLICY_FILE.exists():
        return False
    aside = POLICY_FILE.with_name("policy-rc.d.cinderbank")
    aside.write_text(POLICY)
    aside.chmod(0o755)
    aside.rename(POLICY_FILE)
    return True


def _logged(log: Path, lock: int, command: list[str], timeout_seconds: float) -> None:
    with open(log, "ab") as output:
        done = subprocess.run(
            command,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"},
            pass_fds=(lock,),
            timeout=timeout_seconds,
        )
    if done.returncode:
        last = "\n".join(log.read_text(errors="replace").splitlines()[-5:])
        raise InstallFailed(f"{' '.join(command[:2])} failed (all of it: {log})\n{last}")


def prepare_venv(test_env: RealEnvironment) -> None:
    """The small package that others wait for comes before the large ones."""
    ensure(test_env, for_venv())


def prepare_packages(test_env: RealEnvironment) -> None:
    """All packages; where Ceph's cannot be had, the test environment goes on with NFS at both sites."""
    ensure(test_env, ALWAYS)
    wanted = {site: test_env.backend(site) for site in ("a", "b")}
    if "rbd" in wanted.values():
        try:
            ensure(test_env, CEPH)
        except InstallFailed as error:
            if test_env.backends_kept:
                raise
            test_env.say(f"Ceph cannot be installed, both sites get NFS instead. {error}")
            wanted = dict.fromkeys(wanted, "nfs")
    if not test_env.backends_kept:
        test_env.keep_backends(wanted)


def announce(test_env: RealEnvironment) -> list[str]:
    wanted = ALWAYS + (CEPH if "rbd" in [test_env.backend(s) for s in ("a", "b")] else ())
    lacking = missing([*for_venv(), *wanted])
    return [f"Debian packages, 1 minute: {' '.join(lacking)}"] if lacking else []


def part() -> Part:
    """Named `packages`: parts that run programs from Debian need it."""
    return Part("packages", prepare=prepare_venv, before_start=prepare_packages, announce=announce)


def promtool() -> Part:
    """For the tests of the alerts. Debian's package has it, conda-forge's has not."""
    return Part(
        "promtool",
        before_start=lambda test_env: ensure(test_env, PROMETHEUS),
        announce=lambda test_env: [f"Debian packages: {' '.join(PROMETHEUS)}"] if missing(PROMETHEUS) else [],
        optional=True,
    )
