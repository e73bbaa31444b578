"""Tests the figures and the checks of the benchmark's part `standby`."""

import re
from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.api.volume_standby import VolumeStandbySpec
from tests.bench import names, report
from tests.bench.cinderbank_job import JobFailed
from tests.bench.figures import STANDBY, figures
from tests.bench.measurement import Measurement
from tests.bench.standby import StandbyJob
from tests.unit.bench.test_report import part

ROWS = [
    *(Measurement(names.RESTORE, names.OWN_CEPH, names.LARGE, seconds=each) for each in (9, 10, 30)),
    Measurement(names.RESTORE, names.ZSTD, names.LARGE, seconds=80),
    Measurement(names.RESTORE, names.OWN_CEPH, names.SMALL, seconds=8),
    *(
        Measurement(names.DAY, names.OWN_CEPH, names.PG_LIGHT, counts={names.STORED_BYTES: it, names.FETCHED_BYTES: 3})
        for it in (1, 3)
    ),
    Measurement(names.RESTORE, names.OWN_CEPH, names.PG_LIGHT, seconds=8),
]


@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        (ROWS, [8, 1.25, 1.5]),
        (ROWS[:-1], [8, 1.25, None]),
        ([*ROWS, replace(ROWS[0], error="other bytes")], [None, None, 1.5]),
    ],
)
def test_a_figure_needs_all_of_its_failovers(rows: list[Measurement], expected: list[float | None]) -> None:
    values, _ = figures({"standby": part("standby", *rows)})
    assert [values[name] for name in STANDBY] == expected


def test_the_page_has_the_figures() -> None:
    text = report.markdown({"standby": part("standby", *ROWS)})
    for subject, figure in (("cinder.backup", "8.00"), ("fetches", "1.50")):
        assert re.search(rf"{subject}.*\*\*{figure}\*\*", text, re.IGNORECASE)


@pytest.mark.parametrize("use", [{}, {"standby": {"stage": "Returned"}}])
def test_a_failover_must_take_the_standby_volume(use: dict[str, object]) -> None:
    site = MagicMock(letter="a")
    job, here = StandbyJob(site, MagicMock(), names.OWN_CEPH, "Auto"), site.namespace()
    status = {"phase": "Completed", "transport": "Ceph", "backupID": "0" * 26, "volumeID": "new", **use}
    here.wait.return_value = {"status": status}
    job.full()
    with job.standby(MagicMock(), interval="5s"):
        VolumeStandbySpec.read(here.apply.call_args.args[0]["spec"], "spec")
        with pytest.raises(JobFailed, match="not Taken"):
            job.fail_over()
        status["standby"] = {"stage": "Taken"}
        job.fail_over()
        VolumeRestoreSpec.read(here.apply.call_args.args[0]["spec"], "spec")
