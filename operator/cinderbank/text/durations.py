"""Parses and formats durations: numbers with units, such as 90s, 1h30m, 7d or 1y6mo."""

import re
from datetime import timedelta

DAY_SECONDS = 24 * 3600
UNIT_SECONDS = {
    "y": 366 * DAY_SECONDS,
    "mo": 31 * DAY_SECONDS,
    "w": 7 * DAY_SECONDS,
    "d": DAY_SECONDS,
    "h": 3600,
    "m": 60,
    "s": 1,
}
"""A month and a year have their maximum length, so that nothing expires earlier than by the calendar."""
DURATION_EXAMPLES = "90s, 30m, 1h30m, 7d or 2w"

_NAMES = {
    "y": "year yr", "mo": "month", "w": "week wk", "d": "day", "h": "hour hr", "m": "minute min", "s": "second sec",
}  # fmt: skip
_UNITS = {unit: unit for unit in UNIT_SECONDS} | {
    word + plural: unit for unit, words in _NAMES.items() for word in (unit, *words.split()) for plural in ("", "s")
}
del _UNITS["ms"]  # it looks like milliseconds
_PART = re.compile(r"([0-9]{1,7}(?:\.[0-9]{1,3})?) ?([a-z]{1,7}) ?")
_MAX_LENGTH = 100


def read_duration(text: str) -> timedelta | None:
    """Parse a duration such as "1h30m", "1h 30m", "2 days" or "1.5h". Return None if it is invalid."""
    plain = " ".join(text[: _MAX_LENGTH + 1].lower().split())
    parts = _PART.findall(plain)
    if len(text) > _MAX_LENGTH or not parts or _PART.sub("", plain) or any(unit not in _UNITS for _, unit in parts):
        return None
    try:
        return timedelta(seconds=round(sum(float(number) * UNIT_SECONDS[_UNITS[unit]] for number, unit in parts)))
    except OverflowError:
        return None


def format_spec_duration(duration: timedelta, units: str = "d h m s") -> str:
    """Format a duration for a custom resource, such as 1d12h. Drop any remainder below the last of `units`."""
    remaining, parts = int(duration.total_seconds()), []
    for unit in units.split():
        count, remaining = divmod(remaining, UNIT_SECONDS[unit])
        if count:
            parts.append(f"{count}{unit}")
    return "".join(parts)
