"""The retention options, which `schedule` and `bank prune` share."""

import argparse
import os
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

from cinderbank.cli.command import Option, duration_arg, int_arg
from cinderbank.cli.option_types import CommandOptions
from cinderbank.text.durations import format_spec_duration

UTC_NAME = "Etc/UTC"
_PERIODS = {"hourly": "hours", "daily": "days", "weekly": "weeks", "monthly": "months", "yearly": "years"}
_COUNT = int_arg(0, 10_000)


def _parse_age(given: str) -> str:
    age = duration_arg(given)
    if age % timedelta(hours=1) or age > timedelta(days=366 * 100):
        raise argparse.ArgumentTypeError(f"{given!r} is not a number of whole hours; m is minutes, and mo is months")
    return format_spec_duration(age, "y d h")


def _is_zone(name: str) -> bool:
    with suppress(KeyError, ValueError, OSError):
        return name not in ("localtime", "posixrules") and bool(ZoneInfo(name).key)
    return False


def _parse_zone(given: str) -> str:
    if not _is_zone(given):
        raise argparse.ArgumentTypeError(f"{given!r} is not a time zone; write it like Europe/Paris or Etc/UTC")
    return given


RETENTION_OPTIONS = (
    Option("--keep-last", type=_COUNT, metavar="N", help="keep the N newest backups of each volume"),
    *(
        Option(
            f"--keep-{name}",
            type=_COUNT,
            metavar="N",
            help=f"keep the newest backup of each of the last N {unit} that have one",
        )
        for name, unit in _PERIODS.items()
    ),
    Option(
        "--keep-within",
        type=_parse_age,
        metavar="DURATION",
        help="keep all backups that are at most this much older than the newest, such as 90d",
    ),
    Option(
        "--time-zone", type=_parse_zone, metavar="ZONE", help="time zone, such as Europe/Paris (default: the local one)"
    ),
)


@dataclass(frozen=True, kw_only=True)
class RetentionOptions(CommandOptions):
    keep_last: int | None
    keep_hourly: int | None
    keep_daily: int | None
    keep_weekly: int | None
    keep_monthly: int | None
    keep_yearly: int | None
    keep_within: str | None
    time_zone: str | None


def retention_of(arguments: RetentionOptions) -> dict[str, object]:
    values = {
        "keepLast": arguments.keep_last,
        "keepHourly": arguments.keep_hourly,
        "keepDaily": arguments.keep_daily,
        "keepWeekly": arguments.keep_weekly,
        "keepMonthly": arguments.keep_monthly,
        "keepYearly": arguments.keep_yearly,
        "keepWithin": arguments.keep_within,
    }
    return {field: value for field, value in values.items() if value is not None}


def time_zone_of(arguments: RetentionOptions) -> str:
    """Return the IANA name of --time-zone or else of the local time zone, or UTC if the local one has no name."""
    local_zone = os.environ.get("TZ", "").lstrip(":") or str(Path("/etc/localtime").resolve())
    name = local_zone.rpartition("zoneinfo/")[2]
    return str(arguments.time_zone or (name if _is_zone(name) else UTC_NAME))
