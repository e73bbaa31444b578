"""Tests the report of the benchmark."""

import json
import re
from contextlib import nullcontext
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from tests.bench import __main__ as command
from tests.bench import names, prose, report
from tests.bench.bench import Bench
from tests.bench.figures import PEAK_RSS, RATIOS, Ratio, figures, noise, spread
from tests.bench.measurement import Measurement, PartResult, Summary, summary
from tests.bench.options import PARTS
from tests.environment.paths import CLONE

MACHINE = {"processor": "a | b", "cores": "2", "memory": "8 GiB"}
PROMISED = {
    "sparse_backup_vs_cinder_backup",
    "sparse_restore_vs_cinder_backup",
    "full_backup_vs_cinder_backup",
    "full_restore_vs_cinder_backup",
    "incremental_unchanged_vs_cinder_backup",
    "data_path_vs_curl",
    "data_path_vs_restic",
    "data_path_vs_borg",
    "far_backup_vs_rclone",
    "far_restore_vs_rclone",
    "far_restore_vs_restic",
    "fleet_backup_vs_cinder_backup_zstd",
    "fleet_restore_vs_cinder_backup_zstd",
    "first_backup_vs_without_patches",
}


def part(name: str, *rows: Measurement) -> PartResult:
    return PartResult(
        name, "2026-01-01T00:00:00+00:00", f"2026-01-01T00:10:00+00:00 {name}", MACHINE, "abc",
        False, 2, (1.0, 1.1, 1.5), {"restic": "0.14"}, rows,
    )  # fmt: skip


def backup(tool: str, *seconds: float | None) -> list[Measurement]:
    return [
        Measurement(
            names.FULL, tool, "sparse", turn, each, 1.0, 2.0, 80.0, 2, 0.1,
            stages={"Imaging": 0.5} if tool in (names.OWN, names.OWN_ON_CEPH) else {},
            error=None if each is not None else "refused: 400\nno",
        )
        for turn, each in enumerate(seconds)
    ]  # fmt: skip


PEERS = part("peers", *backup(names.OWN, 10, 30, 20), *backup(names.ZLIB, 50, 30, None))
MEMORY = part(
    "memory",
    *(
        Measurement(names.PEAK, names.OWN, case, seconds=1, peak_mib=peak)
        for case, peak in (("1 GiB", 80.5), ("100 GiB", 90.25))
    ),
)
SEARCH = part("search", Measurement("one name", names.OWN, "1,000", counts={"GET": 3}))


def test_summary_is_of_what_succeeded() -> None:
    rows = PEERS.measurements
    assert summary(rows, names.FULL, names.OWN, "sparse") == Summary(20, 10, 30, 3)
    assert summary(rows, names.FULL, names.ZLIB, "sparse") == Summary(40, 30, 50, 2)
    assert summary(rows, names.FULL, names.ZSTD, "sparse") is None
    assert summary(rows, names.FULL, names.OWN, "sparse", "peak_mib") == Summary(80, 80, 80, 3)


def test_a_ratio_is_peer_by_ours() -> None:
    values, missing = figures({"peers": PEERS, "memory": MEMORY})
    assert values["sparse_backup_vs_cinder_backup"] == 2.0
    assert values[PEAK_RSS] == 90.25
    assert {name for name, value in values.items() if value is None} == set(missing)


def test_what_was_promised_is_there_or_has_a_reason() -> None:
    values, missing = figures({})
    assert set(values) >= PROMISED | {PEAK_RSS}
    assert set(values) == set(missing) >= set(RATIOS)
    assert "not been run" in missing["data_path_vs_curl"]


def test_a_failure_is_the_reason() -> None:
    failed = part("peers", *backup(names.OWN, None), *backup(names.ZLIB, 5))
    values, missing = figures({"peers": failed})
    assert values["sparse_backup_vs_cinder_backup"] is None
    assert missing["sparse_backup_vs_cinder_backup"].startswith("cinderbank, sparse: refused: 400")
    assert "was not reached" in missing["sparse_restore_vs_cinder_backup"]


def test_a_peak_that_was_not_seen_is_no_peak() -> None:
    failed = part("memory", Measurement(names.PEAK, names.OWN, "100 GiB", error="killed"))
    values, missing = figures({"memory": failed})
    assert (values[PEAK_RSS], missing[PEAK_RSS]) == (None, "100 GiB: killed")


def test_restic_is_compared_with_what_encrypts_as_it_does() -> None:
    assert RATIOS["data_path_vs_restic"].own == names.OWN_ENCRYPTED
    assert RATIOS["data_path_vs_borg"].own == names.OWN


@pytest.mark.parametrize(
    ("name", "action", "case", "peer"),
    [
        ("full_restore_on_ceph_vs_cinder_backup", names.RESTORE, "full", names.ZLIB),
        ("half_backup_on_ceph_vs_cinder_backup_zstd", names.FULL, "half", names.ZSTD),
        ("sparse_incremental_unchanged_on_ceph_vs_cinder_backup", names.INCREMENTAL, "sparse",
         names.ZLIB),
        ("full_restore_on_ceph_vs_glance_by_hand", names.RESTORE, "full", names.BY_HAND_ON_CEPH),
    ],
)  # fmt: skip
def test_what_is_called_on_ceph_is_ours_on_ceph(name: str, action: str, case: str, peer: str) -> None:
    assert RATIOS[name] == Ratio("peers", action, case, peer, names.OWN_ON_CEPH)


def test_the_names_without_a_transport_are_those_of_device() -> None:
    shorts = ("backup", "restore", "incremental_unchanged")
    expected = {
        *(f"{case}_{short}_vs_cinder_backup{suffix}"
          for case in names.ON_CEPH for short in shorts for suffix in ("", "_zstd")),
        *(f"{case}_restore_vs_glance_by_hand" for case in names.ON_CEPH),
        "incremental_unchanged_vs_cinder_backup",
    }  # fmt: skip
    assert {RATIOS[name].own for name in expected} == {names.OWN}


def test_both_transports_are_compared_with_both_compressions() -> None:
    stages = {"Cloning": 1, "Transferring": 2, names.PROCESS_BEGAN: 5, names.PROCESS_ENDED: 6, "Completed": 10}
    device = replace(backup(names.OWN, 10)[0], stages=stages)
    others = [*backup(names.OWN_GLANCE, 5), *backup(names.ZLIB, 20), *backup(names.ZSTD, 19)]
    results = {"peers": part("peers", device, *others)}
    values, text = figures(results)[0], report.markdown(results)
    assert [values[f"sparse_backup{each}_vs_cinder_backup"] for each in ("", "_device", "_glance")] == [2, 2, 4]
    assert "| 2 GiB, 5 % used | backup | 10 | 5 | 19 | **1.90** |\n" in text
    assert "used | restore |" not in text
    assert re.search(r"2\.0 s to create.* 3\.0 s to attach.*\n.* 4\.0 s to detach", text)


def test_noise() -> None:
    assert spread([1.0, 1.1, 1.5])["spread_percent"] == 45.5
    found = noise({"peers": PEERS, "memory": MEMORY})
    assert (found["all"]["count"], found["peers"]["count"]) == (6, 3)
    assert noise({}) == {"all": None}


def test_a_part_replaces_only_its_own_results(tmp_path: Path) -> None:
    report.write(tmp_path, {"peers": PEERS, "search": SEARCH})
    again = replace(SEARCH, commit="def", machine={**MACHINE, "cores": "64", "load_average": "0.1..0.3"})
    report.write(tmp_path, {"search": again})
    assert report.read(tmp_path) == {"peers": PEERS, "search": again}
    text = (tmp_path / "benchmarks.md").read_text()
    assert "- 2 cores of a | b, with 8 GiB" in text
    assert "*Run of `search`, 2026-01-01, 64 cores of a | b, load 0.1..0.3.*" in text


def test_kept_rows_keep_their_run_and_are_not_compared_with_newer_ones(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    own = Measurement(names.FULL, names.OWN, names.CHART_MEMORY, seconds=10)

    def measure_only_rclone(bench: Bench, _stage: object) -> None:
        bench.keep(lambda row: row.tool == names.OWN)
        bench.note(replace(own, tool=names.RCLONE_SAME_MEMORY, seconds=30))

    other_machine = {**MACHINE, "processor": "New(R) CPU", "sha_instructions": "yes"}
    monkeypatch.setitem(command.RUN, "wide", measure_only_rclone)
    monkeypatch.setattr(command, "ground", nullcontext)
    monkeypatch.setattr(command, "CURRENT", MagicMock())
    monkeypatch.setattr(command, "signal", MagicMock())
    monkeypatch.setattr(command, "find_spec", lambda _: None)
    monkeypatch.setattr("tests.bench.bench.calibrate", lambda: 1.0)
    monkeypatch.setattr("tests.bench.bench.describe", lambda: other_machine)
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)
    report.write(tmp_path, {"wide": part("wide", own)})
    for _ in range(2):
        assert command.main(["wide", "--only", "rclone", "--into", str(tmp_path)]) == 0
    text = (tmp_path / "benchmarks.md").read_text()
    assert "| 10.0 | – | – | – | – |\n\n*Run of `wide`, 2026-01-01, 2 cores of a | b.*" in text
    assert re.search(r"\| – \| 30\.0 \| – \| – \| – \|\n\n\*Run of `wide`, .* of New with SHA instructions", text)


def test_every_table_in_docs_has_a_caption() -> None:
    paragraphs = (CLONE / "docs/benchmarks.md").read_text().split("\n\n")
    for paragraph, following in pairwise([*paragraphs, ""]):
        if paragraph.startswith("|"):
            assert re.match(r"\*Run of `\w+`, [\d-]+, \d+ cores of ", following), paragraph


def test_the_page_in_docs_is_written_from_the_results_beside_it() -> None:
    docs = CLONE / "docs"
    assert (docs / "benchmarks.md").read_text() == report.markdown(report.read(docs)), "run `make bench PARTS=report`"


def test_the_report(tmp_path: Path) -> None:
    path = part(
        "path",
        *(Measurement(names.STORE, tool, names.RANDOM, 0, 2.0, 1, 1, 1, 2, 2)
          for tool in (names.OWN, names.CURL)),
    )  # fmt: skip
    growth = part("growth", Measurement(names.FULL, names.OWN, f"{names.BY_SIZE}: 1 GiB", 0, 9.0, 1, 1, 1, 1, 0.05))
    policies = part(
        "policies",
        Measurement(
            names.AT_REST, names.OWN, "500 policies", 0, 600.0, 5.0, 9.0, 120.0,
            api_writes={"volumebackuppolicies/status APPLY": 20, "events POST": 0},
        ),
        Measurement(names.ONE_RUN, names.OWN, "500 policies", error="away"),
    )  # fmt: skip
    backups = part(
        "backups",
        Measurement(
            names.ALL_BEGUN, names.OWN, "1000 VolumeBackups", 0, 60.0, 9.0, 9.0, 120.0, counts={"S3 requests": 7}
        ),
    )
    results = {"peers": PEERS, "path": path, "growth": growth, "memory": MEMORY, "policies": policies}
    results["backups"] = backups
    report.write(tmp_path, results)
    text = (tmp_path / "benchmarks.md").read_text()
    assert "- cinder-backup zlib, sparse, backup: refused: 400 no" in text
    assert "| curl \\| curl | 2.0 | 1.0 | – | – |" in text
    assert "| restic |" not in text
    assert "- cinderbank, 500 policies, a run of all of them: away" in text
    assert "abc" not in text
    body = json.loads((tmp_path / "benchmarks.json").read_text())
    assert set(body) == {"date", "ratios", "missing", "noise", "raw"}
    assert body["ratios"]["data_path_vs_curl"] == 1.0
    assert body["ratios"]["data_path_vs_borg"] is None
    assert len(body["raw"]["peers"]["measurements"]) == 6
    assert body["raw"]["policies"]["measurements"][0]["seconds"] == 600
    assert body["raw"]["backups"]["measurements"][0]["counts"] == {"S3 requests": 7}


def test_a_report_of_one_part_says_what_it_lacks(tmp_path: Path) -> None:
    report.write(tmp_path, {"memory": MEMORY})
    text = (tmp_path / "benchmarks.md").read_text()
    assert sorted(re.findall(r"\bnot\b.*`make bench PARTS=(\w+)`", text)) == sorted(set(PARTS) - {"memory"})


@pytest.mark.parametrize("name", PARTS)
def test_a_part_in_which_everything_failed_says_why(name: str) -> None:
    failed = part(name, Measurement(names.FULL, names.OWN, "some case", error="away"))
    assert "- cinderbank, some case, backup: away" in report.markdown({name: failed})


def test_the_far_store_and_the_fleet_have_figures_but_no_table() -> None:
    seconds = {names.OWN: 8, names.RCLONE_32: 6, names.OWN_ENCRYPTED: 10, names.RESTIC: 40, names.ZSTD: 16}
    results = {
        name: part(name, *(Measurement(names.RESTORE, tool, case, 0, each) for tool, each in seconds.items()))
        for name, case in (("far", names.FAR), ("fleet", names.FLEET))
    }
    text = report.markdown(results)
    assert figures(results)[0]["far_restore_vs_restic"] == 4
    assert figures(results)[0]["fleet_restore_vs_cinder_backup_zstd"] == 2
    assert "| restore |" not in text


@pytest.mark.parametrize("name", sorted(PROMISED))
def test_a_figure_of_the_json_is_larger_when_we_are_faster(name: str) -> None:
    ratio = RATIOS[name]
    rows = [
        Measurement(ratio.action, tool, ratio.case, seconds=seconds)
        for tool, seconds in ((ratio.own, 1.0), (ratio.peer, 3.0))
    ]
    assert figures({ratio.part: part(ratio.part, *rows)})[0][name] == 3.0


def test_the_method_of_each_part_without_a_section_is_described() -> None:
    headings = re.findall(r"(?m)^## (.*)", (CLONE / "tests/bench/README.md").read_text())
    assert set(prose.ONLY_IN_JSON) <= set(re.findall(r"\w+", " ".join(headings)))
