"""The times and durations that people type."""

import random
import time
from contextlib import suppress
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from cinderbank.client.times import format_local_and_utc, parse_boundary, parse_past_time
from cinderbank.errors import InvalidSpec
from cinderbank.text.durations import format_spec_duration, read_duration

PARIS = ZoneInfo("Europe/Paris")
NOW = datetime(2026, 10, 25, 12, 0, tzinfo=UTC)
"""A Sunday. A few hours before, Paris has changed from +02 to +01."""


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
        ("2026-10-01+05:00", "10-01 18:59:59"),
        ("2026-10-01 -05:00", "10-02 04:59:59"),
        ("2026-10-01-18:00", "10-01 16:00:00"),
        ("2026-10-01-1800", "10-01 16:00:00"),
        ("2026-10-01-18", "10-01 16:00:00"),
        ("2026-10-01 6pm", "10-01 16:00:00"),
        ("2026/10/01", "10-01 21:59:59"),
        ("1.10.2026 18:00", "10-01 16:00:00"),
        ("Oct 1, 2026", "10-01 21:59:59"),
    ],
)
def test_a_time(given: str, utc: str) -> None:
    assert parse_past_time(given, NOW, PARIS) == datetime.fromisoformat(f"2026-{utc}Z")


@pytest.mark.parametrize(
    ("given", "utc"),
    [
        ("2026-10-01 18:00:00 +0000 UTC", "10-01 18:00:00"),
        ("Thu Oct  1 18:00:00 CEST 2026", "10-01 16:00:00"),
        ("Thu, 01 Oct 2026 18:00:00 GMT", "10-01 18:00:00"),
        ("1 Oct 2026 14:00 America/New_York", "10-01 18:00:00"),
        ("2026-10-25 02:30 CEST", "10-25 00:30:00"),
        ("2026-10-25 02:30 CET", "10-25 01:30:00"),
        ("20261001T180000Z", "10-01 18:00:00"),
        ("@1790877600", "10-01 18:00:00"),
        ("yesterday 18:00", "10-24 16:00:00"),
        ("1h30m", "10-25 10:30:00"),
        ("3M", "10-25 11:57:00"),
        ("1 month ago", "09-24 12:00:00"),
        ("latest", "10-25 12:00:00"),
    ],
)
def test_all_options_read_the_same(given, utc):
    assert (
        parse_past_time(given, NOW, PARIS)
        == parse_boundary(given, NOW, PARIS)
        == datetime.fromisoformat(f"2026-{utc}Z")
    )


@pytest.mark.parametrize(
    ("given", "utc"),
    [
        ("2026-10-01", "2026-10-01 00:00"),
        ("2026-10-01 18:00", "2026-10-01 18:00"),
        ("2026-W40-4", "2026-10-01 00:00"),
        ("2030-01-01", "2030-01-01 00:00"),
        ("yesterday", "2026-10-23 22:00"),
    ],
)
def test_a_period_begins_with_its_day_and_its_dates_are_in_utc(given, utc):
    assert parse_boundary(given, NOW, PARIS) == datetime.fromisoformat(f"{utc}Z")


@pytest.fixture
def machine_in_paris():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "Europe/Paris")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.usefixtures("machine_in_paris")
@pytest.mark.parametrize("zone", ["", " Europe/Paris"])
@pytest.mark.parametrize("day", ["2026-03-29", "2026-10-25"], ids=["skipped", "repeated"])
def test_a_time_with_two_readings_means_the_earlier_one(day, zone):
    assert parse_past_time(f"{day} 02:30{zone}", NOW) == datetime.fromisoformat(f"{day} 00:30Z")


def test_an_abbreviation_of_another_zone_is_not_guessed():
    with pytest.raises(InvalidSpec, match=r"'CST'.*this machine.*offset"):
        parse_past_time("yesterday 18:00 CST", NOW, PARIS)


def test_any_text_is_a_time_or_refused():
    rng = random.Random(26)
    parts = [
        *[
            "0",
            "1",
            "31",
            "9999",
            "0001",
            "2026",
            "-",
            "/",
            ".",
            ":",
            "T",
            "Z",
            "+",
            "@",
            ",",
            "pm",
            "ago",
            "y",
            "mo",
            "oct",
            "sun",
            "UTC",
            "Etc/../x",
            "a/b",
            "٣",
            "²",
        ],
        " ",
        "\0",
    ]
    read = 0
    for _ in range(5000):
        given = "".join(rng.choices(parts, k=rng.randint(1, 7)))
        with suppress(InvalidSpec):
            read += bool(
                format_local_and_utc(parse_boundary(given, NOW, PARIS)) and parse_past_time(given, NOW, PARIS) <= NOW
            )
    assert read


@pytest.mark.parametrize(
    ("given", "stored"),
    [("90s", "1m30s"), ("1h 30m", "1h30m"), ("30min", "30m"), ("1.5h", "1h30m"), ("2 Weeks", "14d"), ("1y6mo", "552d")],
)
def test_a_duration(given, stored):
    assert format_spec_duration(read_duration(given)) == stored


@pytest.mark.parametrize("given", ["", "5", "-1s", "5ms", "1,5h", "h", "1h x", "9999999y", "1s" * 100])
def test_no_duration(given):
    assert read_duration(given) is None


@pytest.mark.parametrize(
    "given", ["", "18:00", "2027-01-01", "tomorrow", "yesterday 25:00", "yesterday 18pm", "01/02/2026", "2 moons", "z"]
)
def test_a_time_that_is_unclear_or_in_the_future_is_refused(given: str) -> None:
    with pytest.raises(InvalidSpec, match=repr(given)):
        parse_past_time(given, NOW, PARIS)
