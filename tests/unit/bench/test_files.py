"""Part `files` counts the bytes on the wire, and its page states the worst case."""

import re
from itertools import product

import pytest

from cinderbank.stores.s3.signed_http import S3Location
from cinderbank.stores.s3.store import S3Store
from tests.bench import names, report
from tests.bench.figures import figures
from tests.bench.measurement import Measurement
from tests.bench.wire import wire
from tests.fakes.s3_server import BUCKET, CREDENTIALS, serving
from tests.unit.bench.test_report import part

MIB = 1 << 20


def rows(fetched_mib: int = 64, seconds: float = 10, peak_mib: float = 299) -> list[Measurement]:
    """The arguments are those of the last case; the other cases are better."""
    cases = [names.file_system_case(*each) for each in product(names.FILE_SYSTEMS, names.FILE_SYSTEMS_GIB)]
    found = [
        Measurement(
            names.SMALL_FILE, names.OWN, case,
            counts={names.FETCHED_BYTES: mib * MIB, names.STORED_BYTES: 400 * MIB, names.REQUESTS: 9},
        )
        for case, mib in zip(cases, (1, 1, 1, fetched_mib), strict=True)
    ]  # fmt: skip
    for case, took, peak in zip(names.SERVED_CASES, (6, seconds), (100, peak_mib), strict=True):
        found += [
            Measurement(names.READ_ALL, names.EXPORTED, case, seconds=6, peak_mib=999),
            Measurement(names.READ_ALL, names.SERVED, case, seconds=took, peak_mib=100),
            Measurement(names.RANDOM_READS, names.SERVED, case, seconds=1, peak_mib=peak),
        ]
    return found


def stated(measured: list[Measurement]) -> list[str]:
    return re.findall(r" is \*\*(.+?)\*\*\.", report.markdown({"files": part("files", *measured)}))


def test_the_wire_counts_what_the_store_sends_and_not_what_it_gets() -> None:
    with serving() as server, wire(server.server_port) as seen:
        store = S3Store(S3Location(seen.endpoint, BUCKET), CREDENTIALS)
        store.put("a", bytes(MIB))
        store.get("a", MIB)
        store.close()
    assert MIB < seen.answered_bytes < MIB + 4096


def test_the_page_shows_the_download_of_each_file_system() -> None:
    text = report.markdown({"files": part("files", *rows(fetched_mib=65))})
    assert "| ext4, 10 GiB | **1.0** |" in text
    assert "| xfs, 100 GiB | **65.0** |" in text


def test_the_figures_are_those_of_the_worst_case() -> None:
    values = figures({"files": part("files", *rows())})[0]
    assert (values["small_file_fetched_mib"], values["server_peak_rss_mib"]) == (64, 299)
    assert (values["served_vs_export"], values["served_encrypted_vs_export"]) == (1, 0.6)


@pytest.mark.parametrize(
    ("measured", "expected"),
    [
        (rows(), ["0.60", "299 MiB"]),
        (rows(seconds=10.1), ["0.59", "299 MiB"]),
        (rows(peak_mib=300), ["0.60", "300 MiB"]),
        (rows()[1:-2], ["not measured"] * 2),
    ],
)
def test_the_page_states_the_worst_of_all_cases(measured: list[Measurement], expected: list[str]) -> None:
    assert stated(measured) == expected
