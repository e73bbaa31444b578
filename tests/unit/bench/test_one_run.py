"""Tests that no ratio of the benchmark combines two runs, whatever `--only` has kept."""

from dataclasses import replace
from operator import attrgetter

import pytest

from tests.bench import names, report
from tests.bench.figures import figures
from tests.bench.measurement import MIXED_RUNS, Run
from tests.environment.paths import CLONE

RESULTS = report.read(CLONE / "docs")


def on_slower_machine(row, factor):
    """The row as an earlier run has measured it, in which everything cost `factor` times as much."""
    costs = {name: getattr(row, name) and getattr(row, name) * factor for name in ("seconds", "mover_cpu_seconds")}
    counts = {name: count * factor for name, count in row.counts.items()}
    return replace(row, **costs, counts=counts, kept_from=Run(str(factor), {}, "abc", False))


def with_a_run_for_each(key, result):
    keys = list(dict.fromkeys(map(key, result.measurements)))
    rows = (on_slower_machine(row, 2 ** keys.index(key(row))) for row in result.measurements)
    return replace(result, measurements=tuple(rows))


def with_kept(part, case):
    result = RESULTS[part]
    rows = (kept if kept.case == case else replace(kept, kept_from=None) for kept in result.for_next_run())
    return {part: replace(result, began="2099", measurements=tuple(rows))}


@pytest.mark.parametrize("key", ["tool", "case"])
def test_every_ratio_is_unchanged_or_missing_when_runs_differ_in_speed(key):
    before, _ = figures(RESULTS)
    after, missing = figures({name: with_a_run_for_each(attrgetter(key), each) for name, each in RESULTS.items()})
    known = [name for name in before if before[name] is not None and after[name] is not None]
    ratios = [name for name in known if "_vs_" in name or "_times_" in name]
    assert {name: after[name] for name in ratios} == pytest.approx({name: before[name] for name in ratios}, rel=0.1)
    assert ratios and MIXED_RUNS in missing.values()


def test_a_new_small_recovery_is_not_compared_with_the_kept_large_one():
    before, _ = figures(RESULTS)
    after, missing = figures(with_kept("recovery", "200 namespaces"))
    assert missing["recovery_cpu_200_times_20"] == MIXED_RUNS
    for name in ("recovery_vs_0_6_0", "recovery_first_job_seconds"):
        assert after[name] == before[name]


@pytest.mark.parametrize(
    ("part", "case", "text"),
    [("cluster", "200 namespaces", "grows by a factor of **"), ("nights", names.TRIMMED, "trimming saves")],
)
def test_no_sentence_compares_two_runs(part, case, text):
    assert text in report.markdown(RESULTS)
    assert text not in report.markdown(with_kept(part, case))
