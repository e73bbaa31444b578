"""What happens to the disks of part `days` in a day: a real PostgreSQL, a system disk, files that come and go.

`python -m tests.bench.workloads NAME DAYS FOLDER` lives through the days on a real ext4, and records each day. It
needs root, and a mount namespace of its own. The amounts are for a disk of 1 GiB.
"""

import gzip
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path

from tests.bench import names
from tests.bench.recording import DISK_BYTES, Recorder

MIB = 1 << 20
ROWS = 3_000_000
ANY_ROW = f"random(1, {ROWS})"
HOT_ROW = f"1 + permute(random_zipfian(1, {ROWS}, 1.1) - 1, {ROWS}, 7)"
"""The rows that are often changed lie scattered."""
FEW_UPDATES, MANY_UPDATES = 500, 5000

Day = Callable[[int], None]


def _run(*words: object, user: str | None = None, text: str = "") -> None:
    done = subprocess.run(
        [*map(str, words)], input=text, user=user, cwd="/", capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise subprocess.SubprocessError(f"{words[0]}: exit {done.returncode}: {done.stderr[-400:]}")


@contextmanager
def _postgresql(updates: int, row: str, root: Path) -> Iterator[Day]:
    """Table, index and WAL on one disk. Each transaction updates one row, and adds one to a history."""
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    data = root / "db"
    data.mkdir()
    shutil.chown(data, "postgres")

    def call(program: str, *words: object, text: str = "") -> None:
        _run(programs / program, *words, user="postgres", text=text)

    def sql(*statements: str) -> None:
        call("psql", "-h", data, "-vON_ERROR_STOP=1", *(f"-c{each}" for each in statements))

    def work(count: int, chosen: str, seed: int) -> None:
        script = (
            f"\\set id {chosen}\nWITH changed AS (UPDATE accounts SET balance = balance + 7 WHERE id = :id"
            " RETURNING id, branch) INSERT INTO history SELECT 1, branch, id, 7, now() FROM changed;\n"
        )
        call("pgbench", "-h", data, "-n", "-Mprepared", "-t", count, f"--random-seed={seed}", "-f-", text=script)
        sql("CHECKPOINT")

    call("initdb", "--no-sync", "-Apeer", data)
    settings = ("listen_addresses=", "fsync=off", "max_wal_size=128MB", "wal_level=minimal", "max_wal_senders=0")
    options = " ".join([f"-k {data}", *(f"-c {each}" for each in settings)])
    call("pg_ctl", "-D", data, "-l", data / "log", "-wt300", "-o", options, "start")
    try:
        # The tables of pgbench, but with text in the filler: its own blanks would compress to nothing.
        sql(
            "CREATE TABLE history (teller int, branch int, id int, delta int, at timestamp, filler char(22))",
            "CREATE TABLE accounts (id int NOT NULL, branch int, balance int, filler char(84));"
            " INSERT INTO accounts SELECT n, n / 100000, 0, encode(sha256(int4send(n)), 'hex')"
            f" FROM (SELECT generate_series(1, {ROWS}) n) numbers; ALTER TABLE accounts ADD PRIMARY KEY (id)",
            "VACUUM ANALYZE",
        )
        work(MANY_UPDATES, ANY_ROW, 1000)
        yield lambda day: work(updates, row, day)
    finally:
        call("pg_ctl", "-D", data, "-wt300", "stop")


@contextmanager
def _system(root: Path) -> Iterator[Day]:
    """450 MiB of this machine's /usr. A day has 2.5 MiB of logs, 500 new access times and 15 replaced files. Each
    seventh day has an upgrade of 200 files, and rotates the logs."""
    chance = random.Random(1)
    spare = sorted(
        path
        for top in ("bin", "lib", "share")
        for folder, _, files in os.walk(f"/usr/{top}")
        for name in files
        if not (path := Path(folder, name)).is_symlink() and path.is_file() and path.stat().st_size < 16 * MIB
    )
    chance.shuffle(spare)
    taken, total_bytes = [], 0
    while total_bytes < 450 * MIB and len(spare) > 2500:
        taken.append(spare.pop())
        total_bytes += taken[-1].stat().st_size
    installed = {source: root / source.relative_to("/") for source in taken}
    for source, path in sorted(installed.items()):
        path.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, path)
    paths, logs = [*installed.values()], [root / f"service-{number}.log" for number in range(8)]

    def live(day: int) -> None:
        for hour in range(0, 24, 4):
            for number, log in enumerate(logs, 1):
                with open(log, "a") as file:
                    for line in range(2000 // number):
                        request = f"GET /item/{chance.getrandbits(20)} request={chance.getrandbits(64):x}"
                        file.write(f"day {day} {hour}:{line:04} app[{number}]: {request} status=200")
                        file.write(f" took={chance.random():.3f}s\n")
                    file.flush()
                    os.fsync(file.fileno())
        for path in paths[:500]:
            os.utime(path)
        is_weekend = day % 7 == 0
        for path in chance.sample(paths, 200 if is_weekend else 15):
            Path(shutil.copyfile(chance.choice(spare), f"{path}.new")).replace(path)
        for log in logs if is_weekend else ():
            log.with_suffix(f".{day // 7 % 4}.gz").write_bytes(gzip.compress(log.read_bytes(), 1))
            log.unlink()

    yield live


@contextmanager
def _scratch_files(trims: bool, root: Path) -> Iterator[Day]:
    """Random files of up to 2 MiB: 150 MiB are kept, and 450 MiB were deleted. A day writes 50 MiB, and keeps 3."""
    chance = random.Random(1)

    def live(day: int, count: int = 50, keep_each: int = 20) -> None:
        files = [root / str(day) / str(number) for number in range(count)]
        files[0].parent.mkdir()
        for file in files:
            file.write_bytes(chance.randbytes(chance.randrange(2 * MIB)))
        _run("sync", "-f", root)
        for number, file in enumerate(files):
            if number % keep_each:
                file.unlink()
        if trims:
            _run("sync", "-f", root)  # blocks are free only once the journal says so
            _run("fstrim", root)

    live(0, 600, 4)
    yield live


@contextmanager
def _text(root: Path) -> Iterator[Day]:
    """The database, up to 200 MiB of this machine's Python and C sources, and 100 MiB of a generated access log."""
    chance, copied, total_bytes = random.Random(1), [], 0
    tops = (sys.prefix, sys.base_prefix, "/usr/include", "/usr/lib/python3")
    for source in dict.fromkeys(path for top in tops for path in sorted(Path(top).rglob("*"))):
        if source.suffix in (".py", ".pyi", ".c", ".h") and source.is_file() and total_bytes < 200 * MIB:
            path = root / "src" / source.relative_to("/")
            path.parent.mkdir(parents=True, exist_ok=True)
            total_bytes += shutil.copyfile(source, path).stat().st_blocks * 512
            copied.append(f'"GET /{source.parent.name}/{source.name} HTTP/1.1" 200 {source.stat().st_size}')
    with open(root / "access.log", "wb") as log:
        seconds = 1.7e9
        while log.tell() < 100 * MIB:
            seconds += chance.random()
            request = copied[int(len(copied) ** chance.random()) - 1]  # a few files get most requests
            line = f"192.0.2.{chance.getrandbits(8)} [{time.ctime(seconds)}] {request} {chance.expovariate(20):.3f}\n"
            log.write(line.encode())
    with _postgresql(FEW_UPDATES, ANY_ROW, root) as live:
        yield live


DAYS: dict[str, Callable[[Path], AbstractContextManager[Day]]] = {
    names.PG_LIGHT: partial(_postgresql, FEW_UPDATES, ANY_ROW),
    names.PG_ZIPF: partial(_postgresql, MANY_UPDATES, HOT_ROW),
    names.PG_HEAVY: partial(_postgresql, MANY_UPDATES, ANY_ROW),
    names.SYSTEM: _system,
    names.TEXT: _text,
    names.DELETED: partial(_scratch_files, False),
    names.TRIMMED: partial(_scratch_files, True),
}


@contextmanager
def _between(before: tuple[object, ...], after: tuple[object, ...]) -> Iterator[None]:
    _run(*before)
    try:
        yield
    finally:
        _run(*after)


def record(workload: str, days: int, folder: Path) -> None:
    """Day 0 is the disk before the first day. The file system is frozen for each day, as a hook would do it."""
    with tempfile.TemporaryDirectory(dir="/var/tmp", prefix="cinderbank-bench-") as work:
        disk, root = Path(work, "disk"), Path(work, "root")
        Path(work).chmod(0o755)
        root.mkdir()
        _run("truncate", "-s", DISK_BYTES, disk)
        _run("mkfs.ext4", "-qF", "-b4096", "-Elazy_itable_init=0,lazy_journal_init=0", disk)
        recorder = Recorder(disk, folder)
        with _between(("mount", "-o", "loop,nodiscard", disk, root), ("umount", root)), DAYS[workload](root) as live:
            for day in range(days + 1):
                if day:
                    live(day)
                with _between(("fsfreeze", "-f", root), ("fsfreeze", "-u", root)):
                    recorder.note(day)


if __name__ == "__main__":
    record(sys.argv[1], int(sys.argv[2]), Path(sys.argv[3]))
