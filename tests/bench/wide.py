"""Part `wide`: a store that limits each connection, with release 0.5.0 and rclone beside this version.

Each section has its own store, and saves its results. Only the last one needs the test environment, and starts it.
"""

import os
import shutil
import tempfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from cinderbank.bank.data.patching import BLOCK_BYTES
from cinderbank.jobs.memory_budget import LIMIT_VARIABLE, REQUEST_VARIABLE
from tests.bench import names, wide_pod
from tests.bench.bench import Bench
from tests.bench.disk_tools import DiskTool, Own, Rclone, require_same
from tests.bench.far import MIB, measure_cold, write_noise
from tests.bench.local_store import LocalStore, local_store
from tests.bench.measurement import Measurement
from tests.bench.relay import Line, relay
from tests.bench.versions import CURRENT, Version, baseline

LINE = Line(round_trip_seconds=0.0, window_bytes=128 << 10, bytes_per_second=MIB)
SLOW_LINE = LINE._replace(bytes_per_second=64 << 10)
SLOW_REQUESTS = 256
"""rclone is told its number too. The search alone would take longer than this restore."""
RCLONE_TRANSFERS = {names.CHART_MEMORY: 128, names.MORE_MEMORY: 384}
"""rclone has no memory budget. Each transfer takes 2 to 3 MiB, so these fill about that of a Job."""
NEARBY_ROUNDS = 10
LAYERS = 8
CHANGED_EVERY = 18
"""The layers then have nearly half the size of a chunk, above which it would be stored in full."""


@dataclass(frozen=True)
class _Setup:
    bench: Bench
    disk: Path
    near: LocalStore
    limited: LocalStore

    def job(self, version: Version, store: LocalStore, case: str = names.CHART_MEMORY) -> Own:
        tool = Own(store, self.disk, self.near, names.OWN_ENCRYPTED)
        tool.name = version.tool
        tool.environment = {**tool.environment, **version.environment}
        _give_memory(tool, case)
        return tool

    def rclone(self, store: LocalStore, case: str) -> Rclone:
        tool = Rclone(store, self.disk, RCLONE_TRANSFERS[case])
        tool.name = names.RCLONE_SAME_MEMORY
        self.bench.versions[tool.name] = tool.version
        return tool

    def measure(self, tool: DiskTool, action: str, case: str, words: str, turn: int = 0) -> bool:
        return measure_cold(self.bench, tool, self.disk, Measurement(action, tool.name, case, turn), words)

    def restore(self, tool: DiskTool, action: str, case: str, turn: int = 0) -> None:
        if self.measure(tool, action, case, tool.restore(), turn):
            self.bench.confirm(lambda: require_same(tool, self.disk))

    def round_trip(self, tool: DiskTool, case: str, turn: int = 0) -> None:
        if self.measure(tool, names.FULL, case, tool.backup(), turn):
            tool.backed_up()
            self.restore(tool, names.RESTORE, case, turn)
        shutil.rmtree(tool.folder)


def run(bench: Bench, _stage: object) -> None:
    """`--only` selects sections, and keeps the earlier results of the others."""
    wants = bench.options.wants
    bench.keep(lambda row: not wants(_section_of(row)))
    sections: dict[str, Callable[[Bench], None]] = {
        "own": _own,
        "baseline": _baseline,
        "rclone": _rclone,
        "more-memory": _more_memory,
        "slow": _slow,
        "nearby": _nearby,
    }
    for name, section in sections.items():
        if wants(name):
            section(bench)
            bench.save()
    if wants("layers") or wants("pod"):
        _layers(bench)


def _section_of(row: Measurement) -> str:
    if row.case == names.NEAR:
        return "nearby"
    if row.case == names.SLOW:
        return "slow"
    by_action = {names.RESTORE_LAYERS: "layers", names.COPY_IN_POD: "pod"}
    by_tool = {names.OWN: "own", names.BASELINE: "baseline", names.RCLONE_SAME_MEMORY: "rclone"}
    if row.action in by_action:
        return by_action[row.action]
    return "more-memory" if row.case == names.MORE_MEMORY else by_tool[row.tool]


@contextmanager
def _set_up(bench: Bench, size_mib: int = 2048, line: Line = LINE) -> Iterator[_Setup]:
    """The store is in memory, because it would share the disk with the volume."""
    with (
        tempfile.TemporaryDirectory(dir="/var/tmp", prefix="cinderbank-bench-") as folder,
        local_store(in_memory=True, tls=True) as store,
        relay(store.port, line) as port,
    ):
        near = replace(store, folder=Path(folder))
        disk = near.folder / "disk"
        write_noise(disk, size_mib // 32 if bench.options.quick else size_mib)
        yield _Setup(bench, disk, near, replace(near, port=port))


def _give_memory(tool: Own, case: str) -> None:
    """Set the variables as the kubelet does."""
    memory = wide_pod.job_memory_bytes(case)
    variables = {REQUEST_VARIABLE: str(memory["requests"]), LIMIT_VARIABLE: str(memory["limits"])}
    tool.environment = {**tool.environment, **variables}


def _own(bench: Bench, case: str = names.CHART_MEMORY) -> None:
    with _set_up(bench) as setup:
        setup.round_trip(setup.job(CURRENT, setup.limited, case), case)


def _baseline(bench: Bench) -> None:
    """Its backup and its restore run at once, because each only waits for its six connections."""
    with _set_up(bench) as setup, ThreadPoolExecutor(1) as pool:
        writer = setup.job(baseline(), setup.limited)
        reader = setup.job(baseline(), setup.near)
        reader.run(reader.backup())
        reader.backed_up()
        reader.connect_to(setup.limited)
        backup = pool.submit(setup.measure, writer, names.FULL, names.CHART_MEMORY, writer.backup())
        setup.restore(reader, names.RESTORE, names.CHART_MEMORY)
        backup.result()


def _rclone(bench: Bench, case: str = names.CHART_MEMORY) -> None:
    with _set_up(bench) as setup:
        setup.round_trip(setup.rclone(setup.limited, case), case)


def _more_memory(bench: Bench) -> None:
    _own(bench, names.MORE_MEMORY)
    _rclone(bench, names.MORE_MEMORY)


def _slow(bench: Bench) -> None:
    """Both restore at once, because each mostly waits. rclone has two files for each transfer, so none is idle."""
    with _set_up(bench, 1024, SLOW_LINE) as setup, ThreadPoolExecutor(1) as pool:
        own = setup.job(CURRENT, setup.near)
        own.access = replace(own.access, concurrent_requests=SLOW_REQUESTS)
        rclone = setup.rclone(setup.near, names.CHART_MEMORY)
        for tool in (own, rclone):
            tool.run(tool.backup())
            tool.backed_up()
            tool.connect_to(setup.limited)
        peer = pool.submit(setup.restore, rclone, names.RESTORE, names.SLOW)
        setup.restore(own, names.RESTORE, names.SLOW)
        peer.result()


def _nearby(bench: Bench) -> None:
    versions = [CURRENT, baseline()]
    for turn in range(2 if bench.options.quick else NEARBY_ROUNDS):
        with _set_up(bench, 1024) as setup:
            for version in versions:
                setup.round_trip(setup.job(version, setup.near), names.NEAR, turn)
        versions.reverse()


def _layers(bench: Bench) -> None:
    with _set_up(bench, 768) as setup:
        tool = setup.job(CURRENT, setup.near)
        for day in range(1 + LAYERS):
            _change_blocks(setup.disk, day)
            tool.run(tool.backup())
            tool.backed_up()
        layers = {len(entry.packs) for entry in tool.open_last().entries()}
        if layers != {LAYERS}:
            raise ValueError(f"the chunks have {layers} layers of patches instead of {LAYERS}")
        tool.connect_to(setup.limited)
        if bench.options.wants("layers"):
            for case in names.MEMORY_FACTORS:
                _give_memory(tool, case)
                setup.restore(tool, names.RESTORE_LAYERS, case)
            bench.save()
        if bench.options.wants("pod"):
            wide_pod.copy_in_pods(bench, tool)


def _change_blocks(disk: Path, day: int) -> None:
    with open(disk, "r+b") as file:
        for offset in range(day * BLOCK_BYTES, disk.stat().st_size, CHANGED_EVERY * BLOCK_BYTES):
            os.pwrite(file.fileno(), os.urandom(BLOCK_BYTES), offset)
