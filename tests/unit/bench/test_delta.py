"""Tests the figures and the checks of the benchmark's parts `delta` and `text`."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from cinderbank.api.volume_restore import VolumeRestoreSpec
from tests.bench import names, report
from tests.bench.cinderbank_job import JobFailed
from tests.bench.delta import DeltaJob
from tests.bench.figures import DELTA, TEXT, figures
from tests.bench.measurement import Measurement
from tests.bench.wire import Request
from tests.unit.bench.test_report import part


def fetched(count: int) -> dict[str, int]:
    return {names.FETCHED_BYTES: count, names.CHANGED_BYTES: 10}


ROWS = [
    Measurement(names.RESTORE, names.OWN_CEPH, names.LARGE, seconds=20, peak_mib=200, counts=fetched(11)),
    Measurement(names.RESTORE, names.OWN, names.LARGE, seconds=40, peak_mib=150, counts=fetched(12)),
    Measurement(names.RESTORE, names.ZSTD, names.LARGE, seconds=80, peak_mib=900),
    *(Measurement(names.FILL, names.OWN_CEPH, case, counts=fetched(13)) for case in names.CYCLE),
    *(Measurement(names.RESTORE, names.OWN_CEPH, case, seconds=5) for case in names.CYCLE),
]


@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        (ROWS, [4, 2, 1.2, 1.3, 1.3, 200]),
        (ROWS[:-1], [4, 2, 1.2, 1.3, None, 200]),
        ([*ROWS, replace(ROWS[1], error="other bytes")], [4, None, None, 1.3, 1.3, None]),
    ],
)
def test_a_figure_needs_all_of_its_restores(rows: list[Measurement], expected: list[float | None]) -> None:
    results = {"delta": part("delta", *rows)}
    assert [figures(results)[0][name] for name in DELTA] == expected
    assert "**4.00**" in report.markdown(results)


def test_the_figures_of_text_are_above_1_when_we_are_better() -> None:
    rows = [
        Measurement(names.IMPORT, tool, names.TEXT, seconds=cost, counts={names.STORED_BYTES: cost})
        for cost, tool in enumerate((names.OWN, names.ZSTD, names.BORG, names.RESTIC), 1)
    ]
    assert [figures({"text": part("text", *rows)})[0][name] for name in TEXT] == [2, 3, 4]


def test_a_restore_must_clone_the_volume_and_fetch_through_the_proxy() -> None:
    site, requests = MagicMock(letter="a"), []
    job, here = DeltaJob(site, MagicMock(), names.OWN_CEPH, "Auto"), site.namespace()
    proxy = SimpleNamespace(answered_bytes=0, take=lambda: requests)
    status = {"phase": "Completed", "transport": "Ceph", "backupID": "0" * 26, "volumeID": "new"}
    here.wait.return_value = {"status": status}
    job.begin("old")
    job.full()
    with pytest.raises(JobFailed, match="deltaFrom is None"):
        job.restore_delta(names.OWN_CEPH, proxy, 10)
    status |= {"deltaFrom": "old", "transport": "Device"}
    with pytest.raises(JobFailed, match="no chunk"):
        job.restore_delta(names.OWN, proxy, 10)
    requests.append(Request("GET", "/bank/chunks/0", frozenset()))
    assert job.restore_delta(names.OWN, proxy, 10).counts.items() >= fetched(0).items()
    spec = VolumeRestoreSpec.read(here.apply.call_args.args[0]["spec"], "spec")
    assert (spec.delta, spec.transport) == (True, "Device")
