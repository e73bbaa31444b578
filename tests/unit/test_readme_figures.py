"""Ties each benchmark figure of the README, and its machine, to docs/benchmarks.json.

After a new run, a failure prints the text that the README must have.
"""

import re

import pytest

from tests.bench import captions, names, report, tables
from tests.bench.ceph import CONTENTS, one_percent
from tests.bench.figures import Results, figures
from tests.bench.measurement import Measurement, PartResult, summary
from tests.bench.tables import MIB
from tests.environment.paths import CLONE

README = (CLONE / "README.md").read_text()
BULLETS = re.findall(r"(?m)^- .*", README.partition("\n## ")[0])
POSTGRESQL = (names.PG_LIGHT, names.PG_ZIPF, names.PG_HEAVY)


@pytest.fixture(scope="module")
def results() -> Results:
    return report.read(CLONE / "docs")


def measured(result: PartResult, action: str, tool: str, case: str) -> Measurement:
    rows = (row for row in result.measurements if not row.error)
    return next(row for row in rows if (row.action, row.tool, row.case) == (action, tool, case))


def assert_states(bullet: str, *phrases: str) -> None:
    """The bullet must have these phrases, and no number outside them."""
    for phrase in phrases:
        assert f" {phrase}" in bullet, f"README.md must say: {phrase}"
        bullet = bullet.replace(phrase, "")
    assert not re.search(r"\d", bullet)


def test_the_first_screen_has_only_the_pvcs_that_are_tested_here() -> None:
    assert len(BULLETS) == 4


def test_the_bytes_of_an_incremental_backup(results: Results) -> None:
    row = measured(results["headline"], names.ONE_PERCENT, names.OWN_CEPH, names.LARGE)
    sizes = [len(piece) for _, piece in one_percent(CONTENTS[names.LARGE], 0)]
    assert set(sizes) == {MIB}
    assert f"{len(sizes)} MiB changed" in names.HEADLINE["large_incremental"][0]
    assert_states(
        BULLETS[0],
        "Ceph",
        f"{row.size_gib:g} GiB with {len(sizes)} changes of 1 MiB",
        f"reads {row.counts[names.READ_BYTES] / MIB:.0f} MiB",
        f"stores {row.counts[names.STORED_BYTES] / MIB:.0f} MiB",
    )


def test_the_space_of_a_day_of_postgresql(results: Results) -> None:
    ratios, _ = figures(results)

    def saved(peer: str) -> str:
        percents = [100 - 100 / ratios[f"night_{each}_vs_{peer}"] for each in POSTGRESQL]
        return f"{min(percents):.0f} to {max(percents):.0f} %"

    assert_states(
        BULLETS[1],
        f"{saved('cinder_backup')} less space than with cinder-backup",
        f"{saved('restic')} less than with restic",
    )


def test_the_failover_names_its_conditions_and_its_machine(results: Results) -> None:
    standby = results["standby"]
    failover = (names.RESTORE, names.OWN_CEPH, names.LARGE)
    row = measured(standby, *failover)
    seconds = summary(standby.measurements, *failover).median
    machine = captions.processor(standby.run_of(row).machine)
    assert_states(
        BULLETS[2], "on Ceph with nothing left to apply", f"{row.size_gib:g} GiB ready in {seconds:.1f} s, on {machine}"
    )


def test_the_download_for_one_file(results: Results) -> None:
    row = measured(results["files"], names.SMALL_FILE, names.OWN, names.file_system_case("ext4", 100))
    assert_states(BULLETS[3], f"100 GiB ext4 volume downloads {row.counts[names.FETCHED_BYTES] / MIB:.1f} MiB")


def test_the_only_table_of_times_is_the_headline_with_its_caption(results: Results) -> None:
    expected = tables.blanks("headline", results)["seconds"]
    if expected not in README:
        pytest.fail(f"README.md must have:\n\n{expected}", pytrace=False)
    rest = README.replace(expected, "")
    assert not re.search(r"\d s\** \|", rest)
    performance = rest.partition("\n## Performance\n")[2].partition("\n## ")[0]
    assert not re.search(r"\b\d|Xeon|EPYC", performance)


def test_who_stores_less_is_as_the_readme_and_the_comparison_say(results: Results) -> None:
    ratios, _ = figures(results)
    smaller = {each for each in names.WORKLOADS if ratios[f"night_{each}_vs_cinder_backup"] > 1}
    assert smaller == {*POSTGRESQL, names.SYSTEM}, "update README.md and docs/comparison.md"
