"""What people type: times, and FIELD=VALUE."""

from __future__ import annotations

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from cinderbank.client.specs import past_time, with_fields
from cinderbank.errors import InvalidSpec

PARIS = ZoneInfo("Europe/Paris")
NOW = datetime(2026, 10, 25, 12, 0, tzinfo=UTC)
"""A Sunday. In the night before, Paris has changed from +02 to +01."""


@pytest.mark.parametrize(
    ("given", "utc"),
    [
        ("yesterday 18:00", "10-24 16:00:00"),
        ("Yesterday at 6pm", "10-24 16:00:00"),
        ("yesterday 12:30 am", "10-23 22:30:00"),
        ("yesterday 18:00 UTC", "10-24 18:00:00"),
        ("yesterday", "10-24 21:59:59"),
        ("today", "10-25 12:00:00"),
        ("9:05", "10-25 08:05:00"),
        ("last friday 6:30", "10-23 04:30:00"),
        ("sun 8:00", "10-18 06:00:00"),
        ("3 hours ago", "10-25 09:00:00"),
        ("7d", "10-18 12:00:00"),
        ("2026-10-01", "10-01 21:59:59"),
        ("2026-10-01T18:00-05:00", "10-01 23:00:00"),
        ("2026-10-01 18:00:07Z", "10-01 18:00:07"),
    ],
)
def test_a_time(given: str, utc: str) -> None:
    assert past_time(given, NOW, PARIS) == datetime.fromisoformat(f"2026-{utc}Z")


@pytest.mark.parametrize(
    "given", ["", "18:00", "2027-01-01", "tomorrow", "yesterday 25:00", "yesterday 18pm", "01/02/2026", "2 months", "z"]
)
def test_a_time_that_is_unclear_or_in_the_future_is_refused(given: str) -> None:
    with pytest.raises(InvalidSpec, match=repr(given)):
        past_time(given, NOW, PARIS)


def test_fields_get_the_type_of_the_schema() -> None:
    fields = {"description": "007", "spec.retryLimit": "0", "hold": "true", "tags.a.b/c": "no", "transport": ""}
    expected = {"description": "007", "retryLimit": 0, "hold": True, "tags": {"a.b/c": "no"}}
    assert with_fields("VolumeBackup", {"transport": "Vdi"}, fields.items()) == expected


def test_a_source_replaces_the_other() -> None:
    found = with_fields("VolumeBackup", {"source": {"volumeName": "db"}}, [("source.volumeID", "1")])
    assert found == {"source": {"volumeID": "1"}}
    old = {"source": {"bank": {"selector": {"volumeName": "db", "site": "a"}}}}
    found = with_fields("VolumeRestore", old, [("source.bank.selector.volumeID", "1")])
    assert found == {"source": {"bank": {"selector": {"volumeID": "1", "site": "a"}}}}


def test_an_unknown_field_is_refused() -> None:
    with pytest.raises(InvalidSpec, match=r"spec.target has no field 'type'; it has: .*volumeType"):
        with_fields("VolumeRestore", {}, [("target.type", "ssd")])
