"""The one grammar of times that people type, such as "yesterday 18:00". Pure functions."""

import re
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from typing import NamedTuple
from zoneinfo import ZoneInfo

from cinderbank.errors import InvalidSpec
from cinderbank.text.durations import read_duration
from cinderbank.text.time_format import format_time

TIME_EXAMPLES = '"yesterday 18:00", "monday 6:30 UTC", "3 hours ago", 2026-11-22 or 2026-11-22T18:00Z'

_WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
MONTHS = (
    "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
    "december",
)  # fmt: skip
_WEEKDAY = "|".join(f"{name}|{name[:3]}" for name in _WEEKDAYS)
_DATES = (
    r"(?P<year>\d{4})[-/](?P<month>\d\d?)[-/](?P<day>\d\d?)",
    r"(?P<day>\d\d?)\.(?P<month>\d\d?)\.(?P<year>\d{4})",
    rf"(?:(?:{_WEEKDAY}),? )?(?P<day>\d\d?) (?P<month>[a-z]+),? (?P<year>\d{{4}})",
    rf"(?:(?:{_WEEKDAY}),? )?(?P<month>[a-z]+) (?P<day>\d\d?),? (?P<year>\d{{4}})",
)
"""01/02/2026 is none of them: countries disagree on its meaning."""
_CLOCK = r"(?P<clock>\d\d?(?::[\d:.]+|(?= ?[ap]m))) ?(?P<half>[ap]m(?![a-z]{2}[a-z]*/))?"
_ZONE = r" ?(?P<offset>[+-]\d\d(?::?\d\d)?)? ?(?P<zone>[a-z][\w/+-]*)?"
_FORMS = [
    re.compile(form + _ZONE, re.IGNORECASE | re.ASCII)
    for form in (
        *(rf"{each}(?:(?:t|-|_|,? at |,? ){_CLOCK})?" for each in _DATES),
        rf"(?:last )?(?P<word>today|yesterday|{_WEEKDAY})(?:(?:t|,? at |,? ){_CLOCK})?",
        rf"(?:at )?{_CLOCK}",
    )
]
_DATE_OUTPUT = re.compile(r"([a-z]{3} [a-z]{3} \d\d?) (\d\d:.*) (\d{4})", re.IGNORECASE)
_DAY_WITH_OFFSET = re.compile(r"\d{4}-\d\d-\d\d ?[+z]|\d{4}-\d\d-\d\d -", re.IGNORECASE)
_MAX_TEXT_CHARS = 100


class ParsedTime(NamedTuple):
    day: date
    clock: time | None
    zone: tzinfo | None
    """None for the time zone of this machine."""


def parse_past_time(given: str, now: datetime, zone: tzinfo | None = None) -> datetime:
    """Parse a time up to which backups count. Raises InvalidSpec, also for a time of day that is still to come. Without
    a zone of its own the time is in `zone`, by default that of this machine. A day alone means its end. A weekday is
    the last one before today."""
    parsed = _parse(given, now, zone, zone)
    found = _to_utc(given, parsed, time(23, 59, 59))
    if found > now and (parsed.clock or parsed.day > now.astimezone(parsed.zone).date()):
        raise InvalidSpec(f"{given!r} is in the future: it is {format_time(now, parsed.zone)} now")
    return min(found, now)


def parse_boundary(given: str, now: datetime, zone: tzinfo | None = None) -> datetime:
    """Parse an end of a period, in the spellings of `parse_past_time`. It may be in the future, and a day alone means
    its beginning. A date without a zone is in UTC, as in the tables from which it is copied. Raises InvalidSpec."""
    return _to_utc(given, _parse(given, now, zone, UTC), time())


def parse_exact_time(given: str) -> datetime:
    """Parse a time from a file, where it must be absolute: relative times raise InvalidSpec, as invalid ones do. As in
    `parse_boundary`, the default zone is UTC, and a day alone means its beginning."""
    one, other = (parse_boundary(given, datetime(year, 6, 1, tzinfo=UTC)) for year in (3000, 3001))
    if one != other:
        raise _time_error(given)
    return one


def format_local_and_utc(moment: datetime) -> str:
    """Format a time in the zone of this machine, and also in UTC if that differs."""
    local = format_time(moment, zone=None)
    utc = format_time(moment)
    return utc if local == utc else f"{local} ({utc})"


def _to_utc(given: str, parsed: ParsedTime, default_time: time) -> datetime:
    try:
        wall = datetime.combine(parsed.day, parsed.clock or default_time, parsed.zone)
        found = wall.astimezone(UTC)
        if parsed.clock:
            # Daylight saving time gives some times two readings. The earlier one selects no backup after the damage.
            found = min(found, wall.replace(fold=1).astimezone(UTC))
        found.astimezone()  # fails now if the time cannot be shown in the local zone
    except ValueError, OverflowError, OSError:
        raise _time_error(given) from None
    return found


def _parse(given: str, now: datetime, zone: tzinfo | None, zone_of_dates: tzinfo | None) -> ParsedTime:
    text = " ".join(given[: _MAX_TEXT_CHARS + 1].split())
    try:
        if len(given) > _MAX_TEXT_CHARS:
            raise ValueError(text)
        if (exact := _parse_relative(text.lower(), now)) is not None:
            return ParsedTime(exact.astimezone(UTC).date(), exact.astimezone(UTC).time(), UTC)
        return _parse_iso(text, zone_of_dates) or _parse_forms(
            _DATE_OUTPUT.sub(r"\1 \3 \2", text), now, zone, zone_of_dates
        )
    except ValueError, OverflowError, OSError:
        raise _time_error(given) from None


def _time_error(given: str) -> InvalidSpec:
    return InvalidSpec(f"{given[:_MAX_TEXT_CHARS]!r} is not a time; write it like {TIME_EXAMPLES}")


def _parse_relative(text: str, now: datetime) -> datetime | None:
    if text in ("now", "latest"):
        return now
    if re.fullmatch(r"@[0-9]{1,11}", text):
        return datetime.fromtimestamp(int(text[1:]), UTC)
    age = read_duration(re.sub(r"^(\d+ ?)ms\b", r"\1m", text.removesuffix(" ago")))
    return None if age is None else now - age


def _parse_iso(text: str, zone: tzinfo | None) -> ParsedTime | None:
    if _DAY_WITH_OFFSET.match(text):  # ISO 8601 would take the offset for a time of day
        return None
    with suppress(ValueError):
        return ParsedTime(date.fromisoformat(text), None, zone)
    with suppress(ValueError):
        found = datetime.fromisoformat(text.upper())
        return ParsedTime(found.date(), found.time(), found.tzinfo or zone)
    return None


def _parse_forms(text: str, now: datetime, local: tzinfo | None, zone_of_dates: tzinfo | None) -> ParsedTime:
    match = next(filter(None, (form.fullmatch(text) for form in _FORMS)), None)
    if match is None:
        raise ValueError(text)
    parts = {name: value for name, value in match.groupdict().items() if value}
    clock = _parse_clock(parts["clock"], parts.get("half", "").lower()) if "clock" in parts else None
    if "year" in parts:
        day = date(int(parts["year"]), _parse_month(parts["month"].lower()), int(parts["day"]))
        return ParsedTime(day, clock, _parse_zone(parts, day, clock, local) or zone_of_dates)
    word = parts.get("word", "today").lower()
    zone = _parse_zone(parts, _parse_day(word, now.astimezone(local).date()), clock, local) or local
    return ParsedTime(_parse_day(word, now.astimezone(zone).date()), clock, zone)


def _parse_zone(parts: dict[str, str], day: date, clock: time | None, local: tzinfo | None) -> tzinfo | None:
    """Return the zone in `parts`, if any. An abbreviation such as CST is ambiguous, so it must be that of the user's
    own zone on that day."""
    name = parts.get("zone", "")
    if "offset" in parts:
        return time.fromisoformat(f"00:00{parts['offset']}").tzinfo
    if not name:
        return None
    if name.lower() in ("z", "utc", "gmt"):
        return UTC
    if "/" in name:
        with suppress(KeyError, ValueError, OSError):
            return ZoneInfo(name)
    for fold in (0, 1):
        here = datetime.combine(day, (clock or time(12)).replace(fold=fold), local).astimezone(local)
        if here.tzname() == name.upper():
            return time.fromisoformat(f"00:00{here:%z}").tzinfo
    raise InvalidSpec(
        f"{name!r} is not the time zone of this machine on that day; write an offset such as +01:00, or a name such as"
        " Europe/Paris"
    )


def _parse_month(text: str) -> int:
    names = {name: number for number, full in enumerate(MONTHS, 1) for name in (full, full[:3])}
    return names.get(text) or int(text)


def _parse_day(word: str, today: date) -> date:
    days_ago = {"today": 0, "yesterday": 1}
    for number, name in enumerate(_WEEKDAYS):
        days_ago[name] = days_ago[name[:3]] = (today.weekday() - number) % 7 or 7
    return today - timedelta(days=days_ago[word])


def _parse_clock(text: str, half: str) -> time:
    hour, colon, rest = text.partition(":")
    found = time.fromisoformat(f"{hour:0>2}{colon}{rest}")
    if half and not 1 <= found.hour <= 12:
        raise ValueError(text)
    if not half:
        return found
    first_hour = 12 if half == "pm" else 0
    return found.replace(hour=first_hour + found.hour % 12)


def parse_time_of_day(given: str) -> time:
    with suppress(ValueError):
        if found := re.fullmatch(_CLOCK, given.strip().lower(), re.ASCII):
            return _parse_clock(found["clock"], found["half"] or "")
    raise InvalidSpec(f"{given[:_MAX_TEXT_CHARS]!r} is not a time of day; write it like 02:30 or 2am")
