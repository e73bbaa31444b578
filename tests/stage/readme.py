"""Runs the commands of the README's quick start without a cloud as they are written."""

import os
import subprocess
from pathlib import Path

from tests.stage.docs import blocks

_SETUP, COMMANDS, *_ = blocks("README.md")
INSTALL, SAMPLE = _SETUP.splitlines()


def try_it(programs: Path, folder: Path) -> None:
    """Run all lines after the installation as a new user, with the CLI in `programs`, and check their results."""
    variables = {"PATH": f"{programs}:{os.environ['PATH']}", "HOME": str(folder), "TMPDIR": str(folder)}
    command = ["sh", "-ec", f"{SAMPLE}\n{COMMANDS}"]
    done = subprocess.run(command, cwd=folder, env=variables, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    [image] = folder.glob("*/disk.img")
    assert image.stat().st_size
    assert image.read_bytes() == image.with_name("copy.img").read_bytes()
    assert any({"OK", "web"} <= set(line.split()) for line in done.stdout.splitlines()), done.stdout
