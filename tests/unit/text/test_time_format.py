"""Tests that text for people has one time format, and that the CLI reads it."""

import re
from datetime import UTC, datetime
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from cinderbank.cli import main
from cinderbank.cli.exit_codes import USAGE
from cinderbank.cli.object_lookup import COLUMNS, cell_of
from cinderbank.cli.time_options import parse_moment, read_as_of
from cinderbank.client.catalog.restored_volumes import describe_restore_origin, with_json_origin
from cinderbank.client.times import parse_exact_time, parse_past_time
from cinderbank.lineage import restored_volume_metadata
from cinderbank.text.time_format import format_time

SOURCE = Path(__file__).resolve().parents[3] / "operator/cinderbank"
MOMENT = datetime(2025, 10, 26, 0, 30, 5, 900_000, UTC)  # clocks in Paris show this hour twice

OTHER_FORMAT = re.compile(
    r"\.(strftime|isoformat|ctime)\(|\{[^{}]+:%[a-zA-Z]|(?<!def )\b(kubernetes_time|format_exact_time)\("
)
SUGGESTED_OPTION = re.compile(r"--(as-of|bucket-time)[ =]\{[^{}]+\}")
FOR_PROGRAMS = {
    "bank/bank.py": 1,
    "bank/format/manifest.py": 2,
    "bank/format/records.py": 2,
    "bank/history/point_in_time.py": 2,
    "bank/metadata/damage_reports.py": 1,
    "cli/bank/history.py": 4,
    "cli/init/bank_spec.py": 1,
    "cli/init/failover.py": 1,
    "cli/init/first_run.py": 1,
    "cli/object_lookup.py": 1,
    "cli/output/formats.py": 1,
    "cli/schedule.py": 1,
    "cli/support_bundle.py": 1,
    "client/restore/choose.py": 1,
    "client/run_specs.py": 2,
    "client/times.py": 1,
    "controllers/bank/reconciler.py": 1,
    "controllers/context/orphans.py": 4,
    "kube/leader_election.py": 1,
    "kube/status_writer.py": 1,
    "kube/summaries.py": 1,
    "lineage.py": 2,
    "logs.py": 1,
    "model.py": 1,
    "openstack/glance.py": 1,
    "policy/retention.py": 1,
    "policy/volume_selection.py": 1,
    "restore/pvc/checks.py": 1,
    "standby/cleanup.py": 1,
    "standby/leasing.py": 1,
    "standby/provisioning.py": 1,
    "transfer/pipeline.py": 1,
    "ui/policies.py": 1,
    "ui/rollback.py": 1,
}
"""The number of lines in each file that format a time for storage, an API, a name, JSON or the value of a setting."""


@pytest.mark.parametrize(
    ("zone", "text"),
    [
        ("UTC", "2025-10-26 00:30:05Z"),
        ("Europe/Paris", "2025-10-26 02:30:05+02:00"),
        ("America/St_Johns", "2025-10-25 22:00:05-02:30"),
    ],
)
def test_the_time_options_read_a_printed_time_in_any_zone(zone: str, text: str) -> None:
    assert format_time(MOMENT, ZoneInfo(zone)) == text
    second = MOMENT.replace(microsecond=0)
    assert parse_moment(text) == second
    assert parse_exact_time(text) == second
    assert parse_past_time(text, MOMENT, ZoneInfo("Asia/Tokyo")) == second
    assert read_as_of(text) >= MOMENT, "--as-of must include the backup whose time was copied"


def test_the_default_zone_is_utc() -> None:
    assert format_time(MOMENT.astimezone(ZoneInfo("Asia/Tokyo"))) == "2025-10-26 00:30:05Z"


def test_the_origin_of_a_volume_keeps_its_released_form_in_json() -> None:
    origin = describe_restore_origin(restored_volume_metadata("11111111-2222", {}, MOMENT))
    assert origin == "restored 2025-10-26 00:30:05Z from 11111111"
    assert with_json_origin({"origin": origin}) == {"origin": "restored 2025-10-26 00:30Z from 11111111"}
    assert with_json_origin({"origin": None}) == {"origin": None}


def count_other_formats() -> dict[str, int]:
    counts = {}
    for path in sorted(SOURCE.rglob("*.py")):
        text = SUGGESTED_OPTION.sub("", path.read_text())
        lines = [line for line in text.splitlines() if OTHER_FORMAT.search(line)]
        if lines and path.name != "time_format.py":
            counts[str(path.relative_to(SOURCE))] = len(lines)
    return counts


def test_only_times_for_programs_have_another_format() -> None:
    assert count_other_formats() == FOR_PROGRAMS, "use format_time in text for people, and nowhere else"


def test_no_suggested_command_has_the_format_for_people() -> None:
    """Its space would split the argument, and it lacks the fraction of a second."""
    for path in SOURCE.rglob("*.py"):
        assert not re.search(r"--[a-z-]+[ =]['\"]?\{format_time\(", path.read_text()), path


@pytest.mark.parametrize(
    ("line", "remedy"),
    [
        ("restore db --as-of 2025-10-26 00:30:05Z", "--as-of '2025-10-26 00:30:05Z'"),
        ("rollback --pvc data --as-of=yesterday 6:30pm --yes", "--as-of 'yesterday 6:30pm'"),
        ("bank list --since 2025-10-26 02:30:05+02:00", "--since '2025-10-26 02:30:05+02:00'"),
        ("bank show db --bucket-time 2025-10-26 00:30", "--bucket-time '2025-10-26 00:30'"),
    ],
)
def test_a_time_that_was_pasted_without_quotes_is_refused(line: str, remedy: str, capsys) -> None:
    with pytest.raises(SystemExit) as exited:
        main(line.split())
    assert exited.value.code == USAGE
    assert f"needs quotes: {remedy}" in capsys.readouterr().err


def test_every_time_column_has_the_format() -> None:
    for columns in COLUMNS.values():
        for column in columns:
            if column.path.endswith("Time") and column.name not in ("Age", "Lag"):
                raw = "2025-10-26T00:30:05Z"
                for field in reversed(column.path[1:].split(".")):
                    raw = {field: raw}
                assert cell_of(raw, column) == "2025-10-26 00:30:05Z", column.name
