"""Part `far`: the data path to a store that is 80 ms away, beside rclone and restic. It needs no test environment."""

import os
import shutil
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import numpy as np

from tests.bench import names
from tests.bench.bench import Bench
from tests.bench.cinderbank_job import remove_all
from tests.bench.disk_tools import DiskTool, Own, Rclone, Restic, require_same
from tests.bench.local_store import LocalStore, local_store
from tests.bench.measurement import Measurement
from tests.bench.relay import Line, relay
from tests.bench.shell import measured

MIB = 1 << 20
LINE = Line(round_trip_seconds=0.080, window_bytes=MIB)
FIRST_BACKUP_ROUNDS = 10
"""Even, as the second of a pair may be much faster than the first."""


def run(bench: Bench, _stage: object) -> None:
    """Through the relay once each, whatever `rounds` says: the line is the same every time."""
    with local_store() as near, relay(near.port, LINE) as port:
        far, disk = replace(near, port=port), near.folder / "disk"
        write_noise(disk, 512 if bench.options.quick else 2048)
        tools: dict[str, Callable[[], DiskTool]] = {
            "own": lambda: Own(far, disk, near),
            "rclone": lambda: Rclone(far, disk),
            "encrypted": lambda: Own(far, disk, near, names.OWN_ENCRYPTED),
            "restic": lambda: Restic(far, disk),
        }
        for short, make in tools.items():
            if bench.options.wants(short):
                tool = make()
                _turn(bench, tool, disk)
                _remove(near, tool)
        if bench.options.wants("first"):
            _first_backups(bench, disk)


def _first_backups(bench: Bench, disk: Path) -> None:
    """What patches cost a first backup. Without the relay, which would hide it; alternately, as the difference is small;
    and into memory, as the time of a disk's writes varies by more than that difference."""
    both = (names.OWN, names.OWN_WITHOUT_PATCHES)
    for turn in range(FIRST_BACKUP_ROUNDS):
        for name in reversed(both) if turn % 2 else both:
            with local_store(in_memory=True) as near:
                tool = Own(near, disk, near, name)
                measure_cold(bench, tool, disk, Measurement(names.FULL, name, names.NEAR, turn), tool.backup())


def write_noise(disk: Path, size_mib: int) -> None:
    chance = np.random.default_rng(7)
    with open(disk, "wb") as file:
        file.writelines(chance.bytes(MIB) for _ in range(size_mib))


def _turn(bench: Bench, tool: DiskTool, disk: Path) -> None:
    def measure(action: str, words: str) -> bool:
        return measure_cold(bench, tool, disk, Measurement(action, tool.name, names.FAR), words)

    def fetch(action: str, words: str) -> None:
        if measure(action, words):
            bench.confirm(lambda: require_same(tool, disk))

    if isinstance(tool, Rclone | Restic):
        bench.versions[tool.name] = tool.version
    if not measure(names.FULL, tool.backup()):
        return
    tool.backed_up()
    fetch(names.RESTORE, tool.restore())
    if isinstance(tool, Own) and tool.name == names.OWN:
        measure(names.CHECK, tool.check())
        fetch(names.EXPORT, tool.export())


def measure_cold(bench: Bench, tool: DiskTool, disk: Path, about: Measurement, words: str) -> bool:
    """No tool pays for what the last one has written, and none reads from the page cache: a Job cannot."""
    os.sync()
    for path in (disk, *tool.folder.glob("pieces/*")):
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    size_gib = disk.stat().st_size / (1 << 30)
    return measured(bench, replace(about, size_gib=size_gib, used_gib=size_gib), words, tool.environment, tool.folder)


def _remove(near: LocalStore, tool: DiskTool) -> None:
    remove_all(near.bucket, f"{tool.prefix}/")
    shutil.rmtree(tool.folder)
