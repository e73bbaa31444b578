"""Makes `.venv` of this clone from uv.lock, for the Python that runs it: `python3 -m tests.bootstrap`.

It needs only the standard library: no root, no pip and no `venv` module, which Debian and Ubuntu package separately.
It can be run again at any time, and finishes what a killed run has left incomplete.
"""

import hashlib
import io
import os
import platform
import shutil
import subprocess
import sys
import tomllib
import urllib.request
import zipfile
from pathlib import Path

from tests.environment.paths import CLONE, cache


class NoUv(Exception):
    """The message says why uv could not be downloaded."""


def uv() -> Path:
    """The uv that uv.lock names, downloaded into the cache once. Where that fails, the one on PATH. Raises NoUv."""
    [package] = [each for each in tomllib.loads((CLONE / "uv.lock").read_text())["package"] if each["name"] == "uv"]
    program = cache() / "uv" / package["version"] / "uv"
    if program.exists():
        return program
    try:
        _download(wheel_for(package["wheels"], platform.machine()), program)
    except (NoUv, OSError) as error:
        if on_path := shutil.which("uv"):
            return Path(on_path)
        raise NoUv(f"cannot download uv into {program.parent}: {error}. Install uv, and run this again.") from None
    return program


def wheel_for(wheels: list[dict[str, str]], machine: str) -> dict[str, str]:
    """Prefer the musl build: it is static, and so runs with any C library."""
    for kind in ("musllinux", "manylinux"):
        for wheel in wheels:
            if sys.platform == "linux" and kind in wheel["url"] and wheel["url"].endswith(f"_{machine}.whl"):
                return wheel
    raise NoUv(f"uv.lock has no wheel for {sys.platform} on {machine}")


def _download(wheel: dict[str, str], program: Path) -> None:
    with urllib.request.urlopen(wheel["url"], timeout=120) as answer:
        content = answer.read()
    if f"sha256:{hashlib.sha256(content).hexdigest()}" != wheel["hash"]:
        raise NoUv(f"{wheel['url']} does not have the hash that uv.lock names")
    program.parent.mkdir(parents=True, exist_ok=True)
    partial = program.with_name(f"uv.{os.getpid()}")
    with zipfile.ZipFile(io.BytesIO(content)) as files:
        [name] = [each for each in files.namelist() if each.endswith("/scripts/uv")]
        partial.write_bytes(files.read(name))
    partial.chmod(0o755)
    partial.replace(program)


def main() -> int:
    print(f"Installing the dependencies from uv.lock into .venv, for Python {platform.python_version()}", flush=True)
    # The user's active environment is not ours, and `.venv` may be it: uv cannot replace a venv with its own Python.
    python = getattr(sys, "_base_executable", sys.executable)
    variables = {name: value for name, value in os.environ.items() if name != "VIRTUAL_ENV"}
    variables["UV_PROJECT_ENVIRONMENT"] = str(CLONE / ".venv")
    try:
        command = [str(uv()), "sync", "--quiet", "--locked", "--python", python]
    except NoUv as error:
        print(error, file=sys.stderr)
        return 2
    return subprocess.run(command, cwd=CLONE, env=variables).returncode


if __name__ == "__main__":
    sys.exit(main())
