"""The counts and figures of benchmark part `cluster`."""

import json
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from tests.bench import names, report
from tests.bench.bench import Bench
from tests.bench.cluster_servers import CLI_USER, OPERATOR_USER, IndexedStore, kubernetes_requests
from tests.bench.cluster_site import breakdown, run_selected
from tests.bench.figures import figures
from tests.bench.measurement import Measurement
from tests.bench.options import parse
from tests.environment.progress import Progress
from tests.fakes.object_store import MemoryStore
from tests.unit.bench.test_report import part

ROWS = [
    Measurement(action, names.OWN, f"{size} namespaces", seconds=600, mover_cpu_seconds=cpu, counts={"S3": requests})
    for action, size, cpu, requests in (
        (names.SETUP, 20, 1, 10),
        (names.ONE_RUN, 20, 9, 90),
        (names.SETUP, 200, 20, 100),
        (names.ONE_RUN, 200, 90, 1800),
        (names.AT_REST, 20, 6, 0),
        (names.AT_REST, 200, 30, 5),
    )
]
ROWS = [replace(row, peak_mib=100) for row in ROWS]


def test_growth_covers_the_setup_and_the_run() -> None:
    results = {"cluster": part("cluster", *ROWS)}
    values, missing = figures(results)
    assert values["cluster_cpu_200_times_20"] == 11
    assert values["cluster_s3_requests_200_times_20"] == 19
    assert values["cluster_idle_cores"] == 0.05
    assert "not reached" in missing["cluster_restore_plan_seconds"]
    assert "grows by a factor of **11.00**" in report.markdown(results)


def test_a_run_is_compared_with_the_baseline_and_with_fewer_pvcs() -> None:
    rows = [
        replace(ROWS[1], tool=tool, case=case, mover_cpu_seconds=cpu, counts={"S3": requests})
        for tool, case, cpu, requests in (
            (names.BASELINE, names.COMPARED.format(20), 90, 9300),
            (names.OWN, names.COMPARED.format(20), 45, 5000),
            (names.OWN, names.COMPARED.format(20), 80, 5300),
            (names.OWN, names.COMPARED.format(20), 40, 4900),
            (names.OWN, names.ONE_NAMESPACE.format(50), 20, 100),
            (names.OWN, names.ONE_NAMESPACE.format(500), 240, 1000),
        )
    ]
    results = {"cluster": part("cluster", *ROWS, *rows)}
    values, _ = figures(results)
    assert values["cluster_cpu_vs_0_5_0"] == 2
    assert values["cluster_s3_requests_per_backup"] == 50
    assert values["cluster_cpu_500_pvcs_times_50"] == 12
    assert values["cluster_cpu_200_times_20"] == 11
    assert "| 200 namespaces | s |" in report.markdown(results)


def test_a_group_that_fails_takes_no_other_result_with_it(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail() -> None:
        raise TimeoutError

    monkeypatch.setattr("tests.bench.calibration.ROUNDS", 0)
    saved = []
    options = parse(["cluster", "--only", "baseline", "--only", "pvcs"])
    bench = Bench("cluster", options, Progress(), saved.append, earlier=ROWS[:1])
    groups = {"baseline": fail, "pvcs": lambda: bench.note(ROWS[1]), "namespaces": lambda: bench.note(ROWS[2])}
    with pytest.raises(ExceptionGroup):
        run_selected(bench, groups)
    assert list(saved[-1].measurements) == ROWS[:2]


def test_a_run_that_fails_its_verification_has_no_growth() -> None:
    rows = [*ROWS[:3], replace(ROWS[3], error="a backup is missing")]
    assert "a backup is missing" in figures({"cluster": part("cluster", *rows)})[1]["cluster_cpu_200_times_20"]


def test_the_breakdown_shows_the_growth_of_each_count() -> None:
    lines = [line.split() for line in breakdown(ROWS).splitlines()]
    assert ["S3", "90", "1,800", "20.0"] in lines
    assert ["S3", "0", "5"] in lines


def test_each_request_of_the_operator_counts_once_in_its_step() -> None:
    def line(audit_id: int, verb: str, user: str = OPERATOR_USER, day: int = 1, **target: str) -> str:
        event = {"auditID": audit_id, "verb": verb, "user": {"username": user}}
        event |= {"objectRef": {"resource": "pods", **target}, "requestReceivedTimestamp": f"2027-01-0{day}T00:00:00Z"}
        return json.dumps(event) + "\n"

    counted = [line(1, "watch"), line(1, "watch"), line(2, "list"), line(3, "get", subresource="log")]
    counted.append(line(7, "get", user=CLI_USER))
    ignored = [line(4, "get", user="other"), line(5, "get", day=2), line(6, "get")[:20]]
    assert kubernetes_requests([*counted, *ignored], *(datetime(2027, 1, day, tzinfo=UTC) for day in (1, 2))) == {
        "Kubernetes: watch pods": 1,
        "Kubernetes: list pods (whole cluster)": 1,
        "Kubernetes: get pods/log": 1,
        "Kubernetes from the CLI: get pods": 1,
    }


@pytest.mark.parametrize("prefix", ["p/", "p/a", "p/a/", "p/a/x/", "p/none/"])
def test_the_index_does_not_change_a_listing(prefix: str) -> None:
    def listed(store: MemoryStore) -> list[str]:
        for key in ("p/a/x/1", "p/a/x/2", "p/a/y", "p/ab/x"):
            store.put(key, b"")
        store.delete_many(["p/a/x/2"])
        return [row.key for row in store.list_keys(prefix, "/")]

    assert listed(IndexedStore()) == listed(MemoryStore())


def test_other_sizes_stay_out_of_the_manual() -> None:
    assert parse(["cluster", "--quick", "--namespaces", "200"]).namespaces == (200,)
    with pytest.raises(SystemExit):
        parse(["cluster", "--namespaces", "200"])
