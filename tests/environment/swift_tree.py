"""Unpacks Debian's packages of OpenStack Swift into the cache. Nothing is installed.

Swift is pure Python, so each version runs with the Python and the libraries of this machine's Debian release.
"""

import os
import re
import tempfile
from functools import partial
from pathlib import Path

from tests.environment import apt
from tests.environment.chroot import cached
from tests.environment.commands import run

SUITES = {"2.35": "trixie", "2.30": "bookworm"}
"""The Debian release that has each version of Swift."""
NEWEST = max(SUITES)
SWIFT = ("python3-swift", "swift", "swift-proxy", "swift-account", "swift-container", "swift-object")
MODULES = (
    "cryptography",
    "eventlet",
    "lxml",
    "netifaces",
    "pastedeploy",
    "pkg-resources",
    "pyeclib",
    "requests",
    "six",
    "xattr",
)
LIBRARIES = ("memcached", *(f"python3-{each}" for each in MODULES))
SOURCE = "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian {} main\n"


def ensure(version: str) -> Path:
    """Returns the folder with `usr` and `etc`."""
    suite = SUITES[version]
    return cached(f"Swift {version}", (suite, SWIFT, LIBRARIES), partial(_unpack, suite))


def environment(tree: Path) -> dict[str, str]:
    """The variables with which programs find the libraries in the tree."""
    return {
        "PATH": f"{tree}/usr/bin:/usr/bin",
        "PYTHONPATH": f"{tree}/usr/lib/python3/dist-packages",
        "PYTHONDONTWRITEBYTECODE": "",
        "LD_LIBRARY_PATH": os.pathsep.join(map(str, tree.glob("usr/lib/*-linux-gnu"))),
    }


def _unpack(suite: str, tree: Path) -> None:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "lists").mkdir()
        (folder / "sources.list").write_text(SOURCE.format(suite))
        here = ("apt-get", *apt.OPTIONS, f"-oDir::State::lists={folder}/lists", f"-oDir::Cache={folder}")
        here += ("-oDir::Cache::pkgcache=packages.bin", "-oAcquire::Languages=none")
        run(*here, "update")
        plan = run(*here, "--simulate", "--no-install-recommends", "install", *LIBRARIES)
        run(*here, "download", *LIBRARIES, *re.findall(r"^Inst (\S+) \(", plan, re.MULTILINE), cwd=folder)
        there = (*here, f"-oDir::Etc::sourcelist={folder}/sources.list", "-oDir::Etc::sourceparts=-")
        run(*there, "update")
        run(*there, "download", *SWIFT, cwd=folder)
        for archive in folder.glob("*.deb"):
            run("dpkg-deb", "--extract", archive, tree)
