"""Tests how part `days` records disks, and what it makes of its counts."""

import random
import re
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

from tests.bench import names, recording, report
from tests.bench.bench import Bench
from tests.bench.figures import figures
from tests.bench.measurement import Measurement
from tests.bench.options import parse
from tests.bench.recording import BLOCK_BYTES, Changes, Recorder
from tests.bench.year import CHUNK_BLOCKS, moved
from tests.environment.progress import Progress
from tests.unit.bench.test_report import part

MIB = 1 << 20


def test_a_replay_gives_the_disk_of_each_day(tmp_path: Path) -> None:
    disk, copy, chance = tmp_path / "disk", tmp_path / "copy", random.Random(1)
    for path in (disk, copy):
        path.write_bytes(bytes(1100 * BLOCK_BYTES))
    recorder = Recorder(disk, tmp_path)
    for day, numbers in enumerate(([0, 1, 5, 1023, 1024, 1099], [], [1, 7])):
        with open(disk, "r+b") as file:
            for number in numbers:
                file.seek(number * BLOCK_BYTES + 100)
                file.write(chance.randbytes(9))
        recorder.note(day)
        changes = recording.changes(tmp_path, day)
        changes.write(copy)
        assert changes.numbers.tolist() == numbers
        assert copy.read_bytes() == disk.read_bytes()


def test_a_moved_block_stays_in_its_chunk() -> None:
    changes = Changes(np.array([3, 2 * CHUNK_BLOCKS - 1]), np.zeros((2, 1), np.uint64))
    assert moved(changes, 2).numbers.tolist() == [5, CHUNK_BLOCKS + 1]


def month(workload: str, own_mib: int) -> list[Measurement]:
    stored = {names.OWN: (100, own_mib - 1, own_mib + 1), names.ZSTD: (90, 10, 20), names.RESTIC: (95, 80)}
    counts = {names.CHANGED_BYTES: 9 * MIB, names.REQUESTS: 50, names.OBJECTS: 400}
    days = [
        Measurement(names.DAY, tool, workload, day, counts={**counts, names.STORED_BYTES: mib * MIB})
        for tool, sizes in stored.items()
        for day, mib in enumerate(sizes)
    ]
    return [*days, Measurement(names.RESTORE, names.OWN, workload)]


def test_the_means_of_the_days_after_the_first_are_compared() -> None:
    results = {
        "nights": part("nights", *month(names.PG_LIGHT, 10), *month(names.DELETED, 50), *month(names.TRIMMED, 5))
    }
    values, text = figures(results)[0], report.markdown(results)
    assert (values["night_pg_light_vs_cinder_backup"], values["night_pg_light_vs_restic"]) == (1.5, 8)
    assert [values[f"night_{each}_vs_cinder_backup"] for each in ("pg_zipf", "pg_heavy", "system")] == [None] * 3
    assert "| PostgreSQL, light | 9.0 | 10.0 | 15.0 | **1.50** | 80.0 | **8.00** |" in text
    assert "| system disk |" not in text
    assert re.search(r"trim[^.|]* 90 %", text)


def test_days_that_were_not_restored_have_no_ratio() -> None:
    *days, restore = month(names.SYSTEM, 10)
    values, missing = figures({"nights": part("nights", *days, replace(restore, error="other bytes"))})
    assert values["night_system_vs_cinder_backup"] is None
    assert "other bytes" in missing["night_system_vs_cinder_backup"]


def test_the_year_is_that_of_the_worst_workload_in_its_last_day() -> None:
    rows = [
        Measurement(action, names.OWN, workload, day, counts={names.REQUESTS: count, names.FETCHED_BYTES: count**2})
        for workload, last in zip(names.YEAR_WORKLOADS, (11, 12, 10), strict=True)
        for day, aged in ((337, 13), (365, last))
        for action, count in ((names.YEAR, aged), (names.YEAR_FIRST, 10))
    ]
    values = figures({"nights": part("nights", *rows)})[0]
    assert [values[f"restore_after_365_nights_{each}_times_first"] for each in ("requests", "bytes")] == [1.2, 1.44]
    assert "up to 1.30 times the requests and 1.69 times" in report.markdown({"nights": part("nights", *rows)})
    assert figures({"nights": part("nights", *rows[:-2])})[0]["restore_after_365_nights_bytes_times_first"] is None


def test_other_workloads_are_kept_and_a_wrong_restore_is_a_failure() -> None:
    kept, replaced, new = (Measurement(names.RESTORE, names.OWN, each) for each in names.WORKLOADS[:3])
    bench = Bench("nights", parse([]), Progress(), earlier=(kept, replaced))
    bench.keep(lambda row: row.case == kept.case)
    bench.note(new)
    with pytest.raises(ValueError, match="other bytes"):
        bench.confirm(lambda: int("other bytes"))
    assert [(row.case, bool(row.error)) for row in bench.result().measurements] == [
        (kept.case, False),
        (new.case, True),
    ]
