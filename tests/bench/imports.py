"""Part `import`: `cinderbank bank import` beside borg and restic, from a file into a directory on the same disk.

It needs no test environment, and root only to install borg if that is missing. Each tool has its default settings,
makes its data durable, and is timed as a whole process. The file was just written, so it is in the page cache for all
of them.
"""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from shlex import quote
from typing import NamedTuple

from tests.bench import names, shell
from tests.bench.bench import Bench
from tests.bench.daily_backups import installer
from tests.bench.disk_tools import CINDERBANK, RESTIC
from tests.bench.measurement import Measurement
from tests.bench.path import CASES, pieces
from tests.environment import apt, conda
from tests.environment.paths import CLONE, cache

TIB = 1 << 40
SPARSE_PLACES = 512
"""So many MiB of data lie evenly spread in the sparse file."""
ENVIRONMENT = {"PYTHONPATH": str(CLONE / "operator"), "RESTIC_PASSWORD": "bench"}


class Commands(NamedTuple):
    """Shell commands, for an empty directory beside the file `disk`. Only `store` is measured."""

    setup: str
    store: str
    read_back: str


def _own(bank: str, setup: str = "true") -> Commands:
    store = f"{CINDERBANK} bank import ../disk --name disk --bank {bank}"
    return Commands(setup, store, f"({CINDERBANK} bank export disk - --bank {bank})")


def _tools(restic: str) -> dict[str, Commands]:
    key = f"({CINDERBANK} bank key generate bank.key) && echo '{{directory: bank, keyFiles: [bank.key]}}' > bank.yaml"
    return {
        names.OWN: _own("./bank"),
        names.OWN_ENCRYPTED: _own("bank.yaml", key),
        names.BORG: Commands(
            "borg init -e none repo", "exec borg create repo::disk ../disk", "borg extract --stdout repo::disk"
        ),
        names.RESTIC: Commands(
            f"{restic} -r repo init -q",
            f"exec {restic} -r repo backup -q ../disk",
            f"{restic} -r repo dump -q latest /disk",
        ),
        names.COPY: Commands("true", "cp --reflink=never ../disk copy && sync copy", "cat copy"),
    }


def install_tools(bench: Bench) -> dict[str, Commands]:
    if not shutil.which("borg"):
        with installer() as test_env:
            apt.ensure(test_env, ("borgbackup",))
    restic = str(conda.install(RESTIC, cache()) / "restic")
    for name, words in (("borg", ["borg", "--version"]), ("restic", [restic, "version"])):
        bench.versions[name] = " ".join(subprocess.check_output(words, text=True).split()[:2])
    return _tools(quote(restic))


def compare(bench: Bench, about: Measurement, tools: dict[str, Commands], folder: Path) -> None:
    """The tools alternate to store the file `disk` of the folder. The first round is read back and compared."""
    order = list(tools.items())
    for turn in range(bench.options.rounds):
        for tool, commands in order[turn % len(order) :] + order[: turn % len(order)]:
            check = "" if turn else f"{commands.read_back} | cmp - ../disk"
            _turn(bench, replace(about, tool=tool, round=turn), commands, folder, check)


def run(bench: Bench, _stage: object) -> None:
    tools, size_mib = install_tools(bench), 256 if bench.options.quick else 2048
    for case in CASES:
        bench.say(f"making a file, {case}, {size_mib} MiB")
        with temporary_folder() as folder:
            with open(folder / "disk", "wb") as file:
                file.writelines(pieces(case, size_mib))
            compare(bench, Measurement(names.IMPORT, "", case, size_gib=size_mib / 1024), tools, folder)
    with temporary_folder() as folder:
        with open(folder / "disk", "wb") as file:
            file.truncate(TIB)
            for number, piece in enumerate(pieces(names.HALF_COMPRESSIBLE, SPARSE_PLACES)):
                os.pwrite(file.fileno(), piece, number * (TIB // SPARSE_PLACES))
        about = Measurement(names.IMPORT, names.OWN, names.SPARSE_TIB, size_gib=1024, used_gib=SPARSE_PLACES / 1024)
        _turn(bench, about, _own("./bank"), folder, f"{CINDERBANK} bank check --level full --bank ./bank")


def _turn(bench: Bench, about: Measurement, commands: Commands, beside: Path, check: str) -> None:
    with temporary_folder(beside) as folder:
        enter = f"cd {quote(str(folder))} && "
        shell.run(enter + commands.setup, ENVIRONMENT, folder)
        os.sync()  # so that no tool pays for the writes of the one before
        bench.calibrate()
        if not shell.measured(bench, about, enter + commands.store, ENVIRONMENT, folder):
            return
        stored = (path for top in ("bank", "repo") for path in (folder / top).rglob("*") if path.is_file())
        if stored_bytes := sum(path.stat().st_size for path in stored):
            bench.count({names.STORED_BYTES: stored_bytes})
        if check:
            bench.confirm(partial(shell.run, enter + check, ENVIRONMENT, folder))


@contextmanager
def temporary_folder(within: Path = Path("/var/tmp")) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(dir=within, prefix="cinderbank-bench-") as path:
        yield Path(path)
