"""Tests the changes, the saved cases and the report of the part `ceph`."""

from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from tests.bench import names, report
from tests.bench.bench import Bench, OtherBytes
from tests.bench.ceph import OBJECT_BYTES, CaseFailed, one_percent, replace_cases
from tests.bench.cinder_backup_job import CinderBackupJob
from tests.bench.cinderbank_job import JobFailed, counted
from tests.bench.figures import RATIOS, Ratio, figures
from tests.bench.measurement import Measurement
from tests.bench.options import parse
from tests.environment.progress import Progress
from tests.fixtures.cloud import MIB, Content
from tests.unit.bench.test_report import part

LARGE = Measurement(
    names.FULL, names.OWN_CEPH, names.LARGE, seconds=10, peak_mib=150, size_gib=8, used_gib=8,
    stages={names.PROCESS_BEGAN: 2, names.PROCESS_ENDED: 9, "Completed": 10},
    counts={names.READ_BYTES: 30 * MIB, names.STORED_BYTES: 20 * MIB},
)  # fmt: skip


@pytest.mark.parametrize(
    ("name", "action", "case"),
    [
        ("large_incremental", names.ONE_PERCENT, names.LARGE),
        ("huge_incremental", names.ONE_PERCENT, names.HUGE),
        ("postgresql_incremental", names.ONE_DAY, names.POSTGRESQL),
        ("sparse_backup", names.FULL, "sparse"),
        ("half_backup", names.FULL, "half"),
        ("large_backup", names.FULL, names.LARGE),
        ("large_restore", names.RESTORE, names.LARGE),
        ("fleet_backup", names.FULL, names.FLEET),
        ("fleet_restore", names.RESTORE, names.FLEET),
    ],
)
def test_the_names_of_the_ratios(name: str, action: str, case: str) -> None:
    assert RATIOS[f"ceph_{name}_vs_cinder_backup_zstd"] == Ratio("ceph", action, case, names.ZSTD, names.OWN_CEPH)


@pytest.mark.parametrize(("words", "rounds"), [("--only large", [3, 2]), ("--rounds 2", [2, 2]), ("--quick", [1, 1])])
def test_only_this_part_has_three_rounds_by_default(words: str, rounds: list[int]) -> None:
    assert [parse(words.split()).of_part(each).rounds for each in ("ceph", "peers")] == rounds


def test_each_round_overwrites_data_in_one_percent_of_the_objects() -> None:
    held = Content(size_gib=2, used_mib=16)
    before, first, second = dict(held.pieces()), dict(one_percent(held, 0)), dict(one_percent(held, 1))
    assert len({offset // OBJECT_BYTES for offset in first}) == 6
    assert {*first, *second} <= set(before)
    assert len({*before.values(), *first.values(), *second.values()}) == 16 + 6 + 6


@pytest.mark.parametrize(("tool", "transport"), [(names.OWN_CEPH, "Device"), (names.OWN, "Ceph")])
def test_another_transport_is_a_failure(tool: str, transport: str) -> None:
    with pytest.raises(JobFailed, match=f"has used the transport {transport}"):
        counted(tool, [{"transport": transport}])


def test_a_case_replaces_only_its_own_results_and_other_bytes_leave_no_time() -> None:
    saved, earlier = [], [replace(LARGE, case=case) for case in ("half", names.LARGE, names.HUGE)]
    bench = Bench("ceph", parse([]), Progress(), saved.append, earlier)

    def differs() -> None:
        bench.note(LARGE)
        raise OtherBytes(names.OWN_CEPH)

    with pytest.raises(CaseFailed, match=r"^large$"):
        replace_cases(bench, {names.LARGE: differs, names.HUGE: lambda: bench.note(replace(earlier[2], seconds=1))})
    assert [[(row.case, row.seconds) for row in each.measurements] for each in saved] == [
        [("half", 10), (names.HUGE, 10), (names.LARGE, None)],
        [("half", 10), (names.LARGE, None), (names.HUGE, 1)],
    ]


def test_a_time_of_the_headline_stands_only_there() -> None:
    def measured(name: str, seconds: float):
        return part(name, replace(LARGE, seconds=seconds), replace(LARGE, tool=names.ZSTD, seconds=seconds + 1))

    text = report.markdown(
        {"headline": measured("headline", 11), **{it: measured(it, 777) for it in ("ceph", "peers")}}
    )
    assert "| First backup, 8 GiB | **11 s** | – | – | 12 s |" in text
    assert "778" not in text


def test_a_time_of_cinder_backup_stands_once() -> None:
    peer = replace(LARGE, tool=names.ZSTD)
    ceph = part("ceph", LARGE, replace(peer, seconds=777))
    text = report.markdown({"ceph": ceph, "peers": part("peers", replace(peer, seconds=555))})
    assert text.count("555") == 1
    assert "777" not in text


def test_the_headline_shows_the_bytes_of_both_tools() -> None:
    peer = replace(LARGE, tool=names.ZSTD, counts={names.STORED_BYTES: 40 * MIB})
    assert "| First backup, 8 GiB | 30 | 20 | 40 |" in report.markdown({"headline": part("headline", LARGE, peer)})


def test_only_the_newest_backup_of_cinder_backup_is_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    sizes = {"first-00001": 100, "second-00001": 20, "second_sha256file": 3}
    bucket = MagicMock()
    bucket().client.list_objects.return_value = [
        MagicMock(object_name=f"volume_1/20270101/az_zstd_backup_{name}", size=size) for name, size in sizes.items()
    ]
    monkeypatch.setattr("tests.bench.cinder_backup_job.Bucket", bucket)
    site = MagicMock()
    answer = site.cloud.connection.block_storage.request.return_value
    answer.status_code = 200
    job = CinderBackupJob(site, "zstd")
    for backup_id in ("first", "second"):
        answer.json.return_value = {"backup": {"id": backup_id, "status": "available"}}
        job.incremental()
    assert job.stored_bytes() == 23


def test_the_page_shows_only_the_times_of_this_part_and_names_what_is_absent() -> None:
    def of(tool: str, seconds: float) -> Measurement:
        return replace(LARGE, tool=tool, seconds=seconds)

    fleet = replace(LARGE, case=names.FLEET, peak_mib=999, stages={names.PROCESS_BEGAN: 1})
    results = {
        "ceph": part("ceph", LARGE, of(names.ZSTD, 30), of(names.EXPORT_DIFF, 4), fleet),
        "transports": part("transports", of(names.OWN, 70)),
    }
    text, (values, missing) = report.markdown(results), figures(results)
    assert "| 8 GiB, 100 % used | backup | 10.0 | 30.0 | **3.00** | 4.0 |\n" in text
    assert "| twelve volumes |" not in text
    assert "**150 MiB**" in text
    assert "70.0" not in text
    assert ": `small`, `huge`, `postgresql`, `empty`." in text
    assert (values["ceph_large_backup_vs_cinder_backup_zstd"], values["ceph_job_peak_rss_mib"]) == (3, 150)
    assert {"ceph_empty_job_peak_rss_mib", "ceph_huge_incremental_vs_cinder_backup_zstd"} <= set(missing)
