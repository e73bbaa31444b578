"""Part `days`: what a month of nightly backups stores, beside cinder-backup and restic. It needs root, and no test
environment.

A workload is recorded once, below .bench/. What the peers store of it is kept with it: neither depends on our code.
"""

import hashlib
import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path

from tests.bench import cinder_driver, disk_tools, names, recording, workloads, year
from tests.bench.bench import Bench
from tests.bench.disk_tools import DiskTool, Own, Restic, require_same
from tests.bench.local_store import LocalStore, local_store
from tests.bench.measurement import Measurement
from tests.bench.shell import measured
from tests.environment import apt
from tests.environment.paths import CLONE
from tests.environment.ports import Ports
from tests.environment.real_environment import RealEnvironment

RECORDINGS = CLONE / ".bench" / "nights"
DAYS, QUICK_DAYS = 30, 3
RESTIC_DAYS = 3
"""It takes the most CPU by far."""


def run(bench: Bench, _stage: object) -> None:
    """Once, whatever `rounds` says: bytes do not vary. The workloads that `--only` leaves out keep their results."""
    days = QUICK_DAYS if bench.options.quick else DAYS
    chosen = [name for name in names.WORKLOADS if bench.options.wants(name)]
    bench.keep(lambda row: row.case not in chosen)
    with installer() as test_env:
        apt.ensure(test_env, ("postgresql", "e2fsprogs"))
        bench.versions |= {names.ZSTD: cinder_driver.install(test_env), names.RESTIC: disk_tools.RESTIC.split("==")[1]}
        for workload in chosen:
            folder = recorded(bench, workload, days)
            for row in _of_peers(bench, test_env, workload, folder, days):
                bench.note(row)
            _own(bench, workload, folder, days)
            if workload in names.YEAR_WORKLOADS:
                year.run(bench, workload, folder, days)
            bench.save()


@contextmanager
def installer() -> Iterator[RealEnvironment]:
    """A test environment without parts: it installs, and starts nothing."""
    with tempfile.TemporaryDirectory(prefix="bench-") as state:
        yield RealEnvironment(Path(state), Ports(0), ())


def _digest(*parts: bytes) -> str:
    return hashlib.sha256(b"".join(parts)).hexdigest()[:12]


def recorded(bench: Bench, workload: str, days: int) -> Path:
    made_by = _digest(*(Path(module.__file__).read_bytes() for module in (workloads, recording)))
    folder = RECORDINGS / f"{workload}-{days}-{made_by}"
    if not folder.exists():
        bench.say(f"recording {days} nights of {workload}")
        aside = folder.with_suffix(".partial")
        shutil.rmtree(aside, ignore_errors=True)
        aside.mkdir(parents=True)
        program = [sys.executable, "-m", workloads.__name__, workload, str(days), str(aside)]
        subprocess.run(["unshare", "--mount", *program], cwd=CLONE, check=True)
        aside.rename(folder)
    return folder


def _replayed(workload: str, folder: Path, days: int, disk: Path) -> Iterator[Measurement]:
    """Makes an empty disk what it was on each day, and yields the beginning of that night's measurement."""
    for day in range(days + 1):
        changes = recording.changes(folder, day)
        changes.write(disk)
        counts = {names.CHANGED_BYTES: changes.blocks.nbytes}
        yield Measurement(names.DAY, "", workload, day, size_gib=recording.DISK_BYTES >> 30, counts=counts)


def _of_peers(bench: Bench, test_env: RealEnvironment, workload: str, folder: Path, days: int) -> list[Measurement]:
    made_by = _digest(cinder_driver.PROGRAM.read_bytes(), repr((bench.versions, RESTIC_DAYS)).encode())
    kept = folder / f"peers-{made_by}.json"
    if not kept.exists():
        bench.say(f"{workload}: the peers")
        rows = [*_run_peers(test_env, workload, folder, days)]
        kept.with_suffix(".new").write_text(json.dumps([asdict(row) for row in rows]))
        kept.with_suffix(".new").rename(kept)
    return [Measurement(**row) for row in json.loads(kept.read_text())]


def _run_peers(test_env: RealEnvironment, workload: str, folder: Path, days: int) -> Iterator[Measurement]:
    with local_store() as store, cinder_driver.cinder_driver(test_env, disk := _new_disk(store)) as back_up:
        restic = Restic(store, disk)
        for about in _replayed(workload, folder, days, disk):
            sizes = back_up()
            counts = {names.STORED_BYTES: sum(sizes), names.OBJECTS: len(sizes)}
            yield replace(about, tool=names.ZSTD, counts={**about.counts, **counts})
            if about.round <= RESTIC_DAYS:
                with _counted(store, restic) as counts:
                    restic.run(restic.backup())
                yield replace(about, tool=restic.name, counts={**about.counts, **counts})


def _own(bench: Bench, workload: str, folder: Path, days: int) -> None:
    """Every night is a Job. The last one is restored, and compared."""
    with local_store() as store:
        own = Own(store, disk := _new_disk(store), store)

        def job(about: Measurement, words: str) -> None:
            if not measured(bench, replace(about, tool=own.name), words, own.environment, own.folder):
                raise RuntimeError(f"{workload}: {about.action} {about.round} has failed")

        for about in _replayed(workload, folder, days, disk):
            with _counted(store, own) as counts:
                job(about, own.backup())
                own.backed_up()
            bench.count({**about.counts, **counts})
        with _counted(store, own) as counts:
            job(replace(about, action=names.RESTORE), own.restore())
        bench.count({names.REQUESTS: counts[names.REQUESTS]})
        bench.confirm(partial(require_same, own, disk))


def _new_disk(store: LocalStore) -> Path:
    disk = store.folder / "disk"
    with open(disk, "wb") as file:
        file.truncate(recording.DISK_BYTES)
    return disk


@contextmanager
def _counted(store: LocalStore, tool: DiskTool) -> Iterator[dict[str, int]]:
    """Filled at the end: the requests that the store has answered, and the objects that are new in it."""
    counts: dict[str, int] = {}
    before = store.sizes(f"{tool.prefix}/")
    requests = store.requests()
    yield counts
    counts[names.REQUESTS] = store.requests() - requests
    new = [size for key, size in store.sizes(f"{tool.prefix}/").items() if key not in before]
    counts |= {names.STORED_BYTES: sum(new), names.OBJECTS: len(new)}
