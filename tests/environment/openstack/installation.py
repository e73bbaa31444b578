"""Installs Keystone, Glance and Cinder into a Python environment, once per machine and lock file."""

import hashlib
import os
import shutil
import subprocess
import threading
import time
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING

from tests import bootstrap
from tests.environment.commands import run
from tests.environment.locks import exclusive
from tests.environment.part import Environment, Part

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

LOCK_FILE = Path(__file__).with_name("requirements.lock")
# Debian 12 has its rbd and rados modules for this version only.from tests import bootstrap

WANTED_PYTHON = "3.11"
DEBIAN_MODULES = Path("/usr/lib/python3/dist-packages")


class NoPython(Exception):
    """There is no interpreter of the version that Ceph's modules are built for."""


@lru_cache(maxsize=1)
def find_python() -> tuple[str, str] | None:
    """Path and full version of a Python 3.11; None when there is none."""
    ask = "import platform, sys; print(sys._base_executable, platform.python_version())"
    # Debian's first: it is built with optimizations, which pyenv leaves out.
    for name in ("/usr/bin/python3.11", "python3.11", "python3"):
        try:
            # From `/`: pyenv's python would heed a .python-version of the folder it is called in.
            said = subprocess.run(
                [name, "-c", ask], cwd="/", stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
            ).stdout.decode().split()  # fmt: skip
        except OSError:
            continue
        if len(said) == 2 and said[1].startswith(f"{WANTED_PYTHON}."):
            return said[0], said[1]
    return None


def key() -> str:
    """Names the environment by what it is made of: the pins and the interpreter."""
    found = find_python()
    if found is None:
        raise NoPython("no Python 3.11 found; install it: apt-get install python3.11")
    made_of = LOCK_FILE.read_bytes() + repr(found).encode()
    return hashlib.sha256(made_of).hexdigest()[:16]


def folder(test_env: RealEnvironment) -> Path:
    """Where the environment of this test environment is: chosen by its last `up`, whatever PATH says later."""
    chosen = _link(test_env)
    return Path(os.readlink(chosen)) if chosen.is_symlink() else _newest(test_env)


def _newest(test_env: RealEnvironment) -> Path:
    return test_env.cache / "openstack" / key()


def _link(test_env: RealEnvironment) -> Path:
    return test_env.state / "openstack-packages"


def program(test_env: RealEnvironment, name: str) -> Path:
    """The path of a command of the environment."""
    return folder(test_env) / "bin" / name


def prepare(test_env: RealEnvironment) -> None:
    """Makes the environment unless it is there. A half made one has no mark and is made again.

    It cannot be made aside and renamed: its scripts name their interpreter by its full path.
    """
    where = _newest(test_env)
    if not _complete(where).exists():
        _make(test_env, where)
    _replace_link(_link(test_env), where)
    _replace_link(test_env.state / "bin" / "openstack", where / "bin" / "openstack")


def _make(test_env: RealEnvironment, where: Path) -> None:
    with exclusive(where.with_name(f"{where.name}.lock"), "OpenStack's packages", test_env.say):
        if _complete(where).exists():
            return
        began = time.monotonic()
        test_env.say("installing Keystone, Glance and Cinder from PyPI (once per machine)")
        shutil.rmtree(where, ignore_errors=True)
        found = find_python()
        assert found is not None, "key() has looked for it"
        tool = bootstrap.uv()
        run(tool, "venv", "--quiet", "--python", found[0], where)
        # Without --compile-bytecode every service compiles it all at its first start: 71 s not 21.
        run(
            tool, "pip", "install", "--quiet", "--compile-bytecode", "--no-deps",
            "--python", where / "bin" / "python", "--requirement", LOCK_FILE,
            timeout_seconds=900,
        )  # fmt: skip
        _complete(where).touch()
        test_env.say(f"Keystone, Glance and Cinder are installed ({time.monotonic() - began:.0f} s)")


@dataclass(frozen=True)
class Extra:
    """What an optional part needs beside requirements.lock. It has its own folder, which goes on PYTHONPATH."""

    name: str

    def folder(self, test_env: RealEnvironment) -> Path:
        made_of = self._lock_file.read_bytes() + repr(find_python()).encode()
        return test_env.cache / self.name / hashlib.sha256(made_of).hexdigest()[:16]

    def announce(self, test_env: RealEnvironment) -> list[str]:
        where = self.folder(test_env)
        return [] if _complete(where).exists() else [f"the packages of {self.name} from PyPI, into {where}"]

    def install(self, test_env: RealEnvironment) -> None:
        """Install into the cache, unless it is there."""
        where = self.folder(test_env)
        with exclusive(where.with_name(f"{where.name}.lock"), self.name, test_env.say):
            if _complete(where).exists():
                return
            test_env.say(f"installing the packages of {self.name} from PyPI (once per machine)")
            found = find_python()
            assert found is not None, "preflight has looked for it"
            run(
                bootstrap.uv(), "pip", "install", "--quiet", "--compile-bytecode", "--no-deps",
                "--python", found[0], "--target", where, "--requirement", self._lock_file,
            )  # fmt: skip
            _complete(where).touch()

    @property
    def _lock_file(self) -> Path:
        return LOCK_FILE.with_name(f"{self.name.replace('-', '_')}.lock")


def link_ceph_modules(venv: Path) -> None:
    """Makes Debian's rbd and rados importable. The whole folder would shadow the pinned packages."""
    site_packages = next((venv / "lib").glob("python3*/site-packages"))
    for name in ("rados", "rbd"):
        module = f"{name}.cpython-311-x86_64-linux-gnu.so"
        link = site_packages / module
        if not link.is_symlink():
            _replace_link(link, DEBIAN_MODULES / module)


def _replace_link(link: Path, target: Path) -> None:
    link.parent.mkdir(parents=True, exist_ok=True)
    aside = link.with_name(f"{link.name}.{os.getpid()}.{threading.get_ident()}")
    aside.unlink(missing_ok=True)
    aside.symlink_to(target)
    os.replace(aside, link)


def announce(test_env: RealEnvironment) -> list[str]:
    where = _newest(test_env)
    if _complete(where).exists():
        return []
    return [f"Keystone, Glance and Cinder from PyPI, 1 minute, 0.5 GiB, into {where}"]


def _complete(where: Path) -> Path:
    return where / ".complete"


def environment(test_env: RealEnvironment) -> Environment:
    return {"OPENSTACK": (str(test_env.state / "bin" / "openstack"), "OpenStack's own command line")}


def part() -> Part:
    return Part("openstack-packages", prepare=prepare, announce=announce, environment=environment)
