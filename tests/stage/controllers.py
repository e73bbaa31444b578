"""Runs the controller of another project as a process against a site's API server."""

import os
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.stage.namespace import Namespace
from tests.stage.site import Site


@contextmanager
def installed_crds(home: Namespace, *folders: Path) -> Iterator[None]:
    """At the end the CRDs are deleted, and with them their objects."""
    files = [f"--filename={each}" for each in folders]
    home.run("apply", "--server-side", *files)
    try:
        home.run("wait", "--for=condition=Established", "--timeout=200s", *files)
        yield
    finally:
        home.run("delete", *files)


@contextmanager
def running(site: Site, command: Sequence[str], folder: Path, environment: Mapping[str, str]) -> Iterator[None]:
    """The process gets only this environment, and writes to the rig's logs. At the end it is killed with its children."""
    with site.stage.rig.log(f"{Path(command[0]).name}-{site.letter}").open("wb") as log:
        process = subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log, start_new_session=True)
    try:
        yield
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def remove_finalizers(home: Namespace, kind: str) -> None:
    """Let the objects of a controller that has ended be deleted."""
    for each in home.items(kind):
        home.patch(kind, each["metadata"]["name"], {"metadata": {"finalizers": None}})
