"""Installs programs from conda-forge: Kubernetes, etcd, MinIO, SeaweedFS, Helm, Go, MySQL and actionlint.

Promise: `install(requirement, cache)` returns a folder with the binaries of exactly the pinned version; a killed
install leaves nothing that a later call would take for one. Nothing but Python is needed: py-rattler, a library of
conda's makers, does what the `conda` command does.
"""

import asyncio
import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.environment import wheels
from tests.environment.locks import Say, exclusive
from tests.environment.paths import CLONE

CHANNEL = "conda-forge"
RATTLER_WHEEL = "py-rattler==0.28.0"

KUBERNETES_VERSION = "1.34.3"
KUBERNETES = f"kubernetes-server=={KUBERNETES_VERSION}"
KUBECTL = f"kubernetes-client=={KUBERNETES_VERSION}"
KUBELET = f"kubernetes-node=={KUBERNETES_VERSION}"
ETCD = "etcd==3.4.16"
MINIO = "minio-server==2025.01.20.14.49.07"
SEAWEEDFS = "seaweedfs==4.18"
HELM = "kubernetes-helm==4.2.0"
GO = "go==1.26.3"
ACTIONLINT = "actionlint==1.7.12"
MYSQL = "mysql==9.6.0"


def install(requirement: str, cache: Path, say: Say = print) -> Path:
    """The folder with the binaries of `name==version`, installed on first use."""
    folder = _folder(requirement, cache)
    if folder.exists():
        return folder / "bin"
    with exclusive(folder.with_name(folder.name + ".lock"), requirement, say):
        if not folder.exists():
            say(f"{requirement}: installing from {CHANNEL}")
            python = wheels.program(RATTLER_WHEEL, "python", cache, say)
            partial = folder.with_name(folder.name + ".partial")
            shutil.rmtree(partial, ignore_errors=True)
            command = [str(python), "-m", "tests.environment.conda", str(partial), requirement]
            run = subprocess.run(command, cwd=CLONE, check=False, capture_output=True, text=True)
            if run.returncode:
                raise wheels.InstallFailed(f"{requirement}: {(run.stdout + run.stderr)[-2000:]}")
            partial.rename(folder)
    return folder / "bin"


def link(requirement: str, binaries: tuple[str, ...], cache: Path, into: Path, say: Say = print) -> None:
    """Installs the requirement and links these of its binaries in a folder."""
    folder = install(requirement, cache, say)
    for binary in binaries:
        wheels.link(folder / binary, into)


def announce(cache: Path, *requirements: str) -> list[str]:
    """What a first `up` would install, for preflight."""
    lacking = [each for each in requirements if not _folder(each, cache).exists()]
    return [f"from {CHANNEL}, into {cache}: {', '.join(lacking)}"] if lacking else []


def _folder(requirement: str, cache: Path) -> Path:
    return cache / "conda" / requirement.replace("==", "-")


async def _install(folder: str, requirement: str) -> None:
    """Runs in the virtual environment of py-rattler."""
    import rattler  # type: ignore[import-not-found,unused-ignore]

    platforms = [rattler.Platform.current(), "noarch"]
    here = rattler.VirtualPackage.detect()
    records = await rattler.solve([CHANNEL], [requirement], platforms=platforms, virtual_packages=here)
    await rattler.install(records, target_prefix=folder, show_progress=False)


if __name__ == "__main__":
    asyncio.run(_install(*sys.argv[1:]))
    # An ordinary exit has crashed py-rattler 0.28.0, after all was done.
    os._exit(0)
