"""Part `commands`: every command of a bank through the CLI, beside release 0.6.0, restic and borg. It needs no test
environment.

`--only` selects sections, and keeps the earlier results of the others. No figure combines two sections. prose.py has
the method.
"""

import filecmp
import os
import shutil
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from pathlib import Path

from tests.bench import commands_history as history
from tests.bench import commands_inputs as inputs
from tests.bench import commands_names as named
from tests.bench import imports, names, shell
from tests.bench.bench import Bench, OtherBytes
from tests.bench.commands_tools import DISK, Borg, Cinderbank, Restic, Tool
from tests.bench.fleet import in_turn
from tests.bench.local_store import LocalStore, local_store
from tests.bench.measurement import Measurement
from tests.bench.relay import Line, relay
from tests.bench.versions import CURRENT, Version, last_release

LINE = Line(round_trip_seconds=0.030, window_bytes=2 * inputs.MIB)
CLONE_COUNT = 6
READ_BACK_DAYS = 30


@dataclass(frozen=True, slots=True)
class Sizes:
    disks_mib: tuple[int, int]
    """The large disk has 100 chunks, so that 1 % of them is a whole one."""
    volumes: int
    days: tuple[int, int]
    image_mib: int
    startup_rounds: int


FULL_SIZES = Sizes(disks_mib=(40, 400), volumes=10, days=(10, 100), image_mib=128, startup_rounds=5)
QUICK_SIZES = Sizes(disks_mib=(8, 16), volumes=2, days=(4, 6), image_mib=16, startup_rounds=1)


@dataclass(frozen=True, slots=True)
class Setup:
    bench: Bench
    sizes: Sizes
    seed: int
    release: Version
    near: LocalStore
    far: LocalStore
    """The same store behind the relay."""

    def new_disk(self, volume: str) -> Path:
        (self.near.folder / volume).mkdir(exist_ok=True)
        return self.near.folder / volume / DISK

    def both_versions(self, store: LocalStore) -> list[Cinderbank]:
        return [Cinderbank(version, store.folder, store) for version in (CURRENT, self.release)]


class Comparison:
    """Lets the tools alternate at each command. A tool that has failed takes no further turn."""

    def __init__(self, setup: Setup, tools: Sequence[Tool], about: Measurement) -> None:
        self._setup = setup
        self._about = replace(about, counts={**about.counts, named.SEED: setup.seed})
        self._turn = about.round
        self.tools = list(tools)

    def measure(
        self, action: str, command: Callable[[Tool], str], check: Callable[[Tool], None] = lambda _: None
    ) -> None:
        """Measure each tool that runs this action. If the check raises, the measurement has failed."""
        self._turn += 1
        tools = [tool for tool in self.tools if named.is_measured(action, tool.name, self._about.case)]
        if not tools:
            return
        for tool in in_turn(tools, self._turn):
            if self._measure(tool, action, command(tool)):
                self._setup.bench.confirm(partial(check, tool))
            else:
                self.tools.remove(tool)

    def _measure(self, tool: Tool, action: str, words: str) -> bool:
        bench, near = self._setup.bench, self._setup.near
        if tool.store is None:
            os.sync()  # so that no tool pays for the writes of the one before
        before = near.traffic()
        about = replace(self._about, action=action, tool=tool.name)
        if not shell.measured(bench, about, tool.in_folder(words), tool.environment, tool.folder):
            return False
        after = near.traffic()
        traffic = {
            names.REQUESTS: after.requests - before.requests,
            names.FETCHED_BYTES: after.sent_bytes - before.sent_bytes,
            named.UPLOADED_BYTES: after.received_bytes - before.received_bytes,
        }
        bench.count({**about.counts, **traffic} if tool.store else about.counts)
        return True


def run(bench: Bench, _stage: object) -> None:
    """A section that fails does not stop the others."""
    seed = bench.choose_seed()
    imports.install_tools(bench)
    sizes = QUICK_SIZES if bench.options.quick else FULL_SIZES
    release = last_release()
    bench.keep(lambda _: True)
    errors = []
    for section, (measure, cases) in SECTIONS.items():
        if not bench.options.wants(section):
            continue
        for case in cases:
            bench.drop(case)
        try:
            for turn in range(bench.options.rounds):
                with local_store(in_memory=True) as near, relay(near.port, LINE) as port:
                    measure(Setup(bench, sizes, seed, release, near, replace(near, port=port)), turn)
        except Exception as error:
            errors.append(error)
        bench.save()
    if errors:
        raise ExceptionGroup("part commands is incomplete", errors)


def _disks(setup: Setup, turn: int) -> None:
    for case, size_mib in zip((named.SMALL_DISK, named.LARGE_DISK), setup.sizes.disks_mib, strict=True):
        disk = setup.new_disk("data")
        inputs.write_disk(disk, size_mib, setup.seed)
        with imports.temporary_folder() as folder:
            in_directory = Cinderbank(replace(CURRENT, tool=named.OWN_IN_DIRECTORY), folder, None)
            tools = [*setup.both_versions(setup.far), Restic(setup.far), in_directory, Borg(folder)]
            about = Measurement("", "", case, turn, size_gib=size_mib / 1024)
            _life_of_a_disk(Comparison(setup, tools, about), disk, named.DAYS_OF[case], setup.seed)


def _life_of_a_disk(comparison: Comparison, disk: Path, days: Sequence[str], seed: int) -> None:
    for day in days:
        inputs.change(disk, day, seed)
        comparison.measure(named.import_of(day), lambda tool: tool.back_up(disk))
        # The last copy builds on all others.
        check = partial(_require_copy_of, disk) if day == days[-1] else lambda _: None
        comparison.measure(named.copy_of(day), lambda tool: tool.copy(), check)
    comparison.measure(named.EXPORT, lambda tool: tool.export(disk), partial(_require_exported, disk))
    for level in named.LEVELS.values():
        comparison.measure(named.check_of(level), lambda tool, level=level: tool.check(level))
    comparison.measure(named.LIST, lambda tool: tool.list_newest())
    comparison.measure(named.STATS, lambda tool: tool.stats())
    comparison.measure(named.DELETE, lambda tool: tool.delete_oldest(), partial(_require_count, len(days) - 1))
    comparison.measure(named.PRUNE, lambda tool: tool.prune(1), partial(_require_count, 1))
    comparison.measure(named.GC, lambda tool: tool.gc(), partial(_require_own_backup_of, disk))


def _histories(setup: Setup, turn: int) -> None:
    disks = [setup.new_disk(f"volume-{number}") for number in range(setup.sizes.volumes)]
    for disk in disks:
        disk.write_bytes(history.daily_content(disk, 1, setup.seed))
    for case, days in zip((named.FEW_BACKUPS, named.MANY_BACKUPS), setup.sizes.days, strict=True):
        count = days * len(disks)
        setup.bench.say(f"making {count} backups for each tool")
        versions, restic = setup.both_versions(setup.far), Restic(setup.far)
        with ThreadPoolExecutor(1) as pool:
            filling = pool.submit(history.fill_repository, restic, disks, days)
            history.fill_banks(setup.near, versions, disks, days, setup.seed)
            filling.result()
        tools = [*versions, restic]
        for tool in tools:
            _require_count(count, tool)
        about = Measurement("", "", case, turn, counts={named.BACKUPS: count})
        _life_of_a_history(Comparison(setup, tools, about), disks, days)


def _life_of_a_history(comparison: Comparison, disks: Sequence[Path], days: int) -> None:
    def prune(action: str, keep: int) -> None:
        comparison.measure(action, lambda tool: tool.prune(keep), partial(_require_count, keep * len(disks)))

    comparison.measure(named.LIST, lambda tool: tool.list_newest())
    comparison.measure(named.LIST_ALL, lambda tool: tool.list_all())
    comparison.measure(named.STATS, lambda tool: tool.stats())
    comparison.measure(named.check_of("existence"), lambda tool: tool.check("existence"))
    prune(named.PRUNE, days - 1)
    # A tool that has left out `prune` still has all its backups.
    counts = {tool.name: tool.count_backups() for tool in comparison.tools}
    comparison.measure(
        named.DELETE, lambda tool: tool.delete_oldest(), lambda tool: _require_count(counts[tool.name] - 1, tool)
    )
    comparison.measure(named.import_of(named.UNCHANGED), lambda tool: tool.back_up(disks[0]))
    comparison.measure(named.GC, lambda tool: tool.gc(), partial(_require_own_backup_of, disks[-1]))
    prune(named.PRUNE_HALF, days - 1 - days // 2)


def _startup(setup: Setup, turn: int) -> None:
    disk = setup.new_disk("data")
    inputs.write_disk(disk, 1, setup.seed)
    tools = [*setup.both_versions(setup.near), Restic(setup.near), Borg(setup.near.folder)]
    for tool in tools:
        tool.run(tool.back_up(disk))
    rounds = setup.sizes.startup_rounds
    for number in range(turn * rounds, (turn + 1) * rounds):
        comparison = Comparison(setup, tools, Measurement("", "", named.STARTUP, number))
        comparison.measure(named.LIST, lambda tool: tool.list_newest())


def _clones(setup: Setup, turn: int) -> None:
    image = setup.new_disk("image")
    inputs.write_disk(image, setup.sizes.image_mib, setup.seed)
    clones = [setup.new_disk(f"clone-{number}") for number in range(CLONE_COUNT)]
    for number, clone in enumerate(clones):
        shutil.copy(image, clone)
        inputs.personalize(clone, number, setup.seed)

    def store_all(tool: Tool) -> Measurement:
        first, *others = clones
        tool.run(tool.back_up(first))
        for clone in others:
            tool.run(tool.back_up(clone, relative=first))
        counts = {names.STORED_BYTES: sum(setup.near.sizes(f"{tool.prefix}/").values()), named.SEED: setup.seed}
        for clone in clones:
            tool.run(tool.export(clone))
            _require_exported(clone, tool)
        size_gib = setup.sizes.image_mib / 1024
        return Measurement(names.IMPORT, tool.name, named.CLONES, turn, size_gib=size_gib, counts=counts)

    # Only bytes are counted, so the tools need not wait for each other.
    with ThreadPoolExecutor() as pool:
        for row in pool.map(store_all, [Cinderbank(CURRENT, setup.near.folder, setup.near), Restic(setup.near)]):
            setup.bench.note(row)


def _read_back(setup: Setup, turn: int) -> None:
    disk = setup.new_disk("data")
    size_mib = setup.sizes.disks_mib[-1]
    inputs.write_disk(disk, size_mib, setup.seed)
    tools = [
        Cinderbank(CURRENT, setup.far.folder, setup.far),
        Cinderbank(replace(CURRENT, tool=named.OWN_WITH_READ_BACK), setup.far.folder, setup.far, READ_BACK_DAYS),
    ]
    with history.shared_bank(setup.near, tools, setup.seed) as importer:
        importer.import_disk(disk, timedelta(days=1))
    counts = {names.STORED_BYTES: sum(setup.near.sizes(f"{tools[0].prefix}/").values())}
    about = Measurement("", "", named.NEXT_DAY, turn, size_gib=size_mib / 1024, counts=counts)
    Comparison(setup, tools, about).measure(named.import_of(named.UNCHANGED), lambda tool: tool.back_up(disk))


def _require_exported(disk: Path, tool: Tool) -> None:
    filecmp.clear_cache()
    if not filecmp.cmp(tool.exported, disk, shallow=False):
        raise OtherBytes(tool.name)
    tool.exported.unlink()


def _require_copy_of(disk: Path, tool: Tool) -> None:
    tool.run(tool.export_copy(disk))
    _require_exported(disk, tool)


def _require_own_backup_of(disk: Path, tool: Tool) -> None:
    """A deletion of ours that is fast because it deletes too much must not count."""
    if tool.name in (names.OWN, named.OWN_IN_DIRECTORY):
        tool.run(tool.export(disk))
        _require_exported(disk, tool)


def _require_count(expected: int, tool: Tool) -> None:
    if (count := tool.count_backups()) != expected:
        raise ValueError(f"{tool.name} has {count} backups instead of {expected}")


SECTIONS: dict[str, tuple[Callable[[Setup, int], None], tuple[str, ...]]] = {
    "startup": (_startup, (named.STARTUP,)),
    "disks": (_disks, (named.SMALL_DISK, named.LARGE_DISK)),
    "history": (_histories, (named.FEW_BACKUPS, named.MANY_BACKUPS)),
    "clones": (_clones, (named.CLONES,)),
    "read-back": (_read_back, (named.NEXT_DAY,)),
}
"""What measures each section, and its cases, by the value of `--only` that selects it."""
