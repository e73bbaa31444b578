"""Reads what people type into what a spec needs: FIELD=VALUE, and times such as "yesterday 18:00". Pure functions."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from functools import cache
from typing import Any

import yaml

from cinderbank.api.crds import structural_schema
from cinderbank.api.kinds import RESOURCES
from cinderbank.errors import InvalidSpec

_RIVALS = {
    "source": (
        "volumeID",
        "volumeName",
        "persistentVolumeClaim",
        "snapshotID",
        "backupRef",
        "bank",
        "recoveryPointRef",
    ),
    "bank": ("backupID", "selector"),
    "selector": ("volumeID", "volumeName"),
}
"""Fields that exclude each other, by the name of their parent."""


def merged(old: Mapping[str, Any], changes: Mapping[str, Any]) -> dict[str, Any]:
    """Returns `old` with these changes, at any depth. None removes a key, as in a JSON Merge Patch."""
    found = dict(old)
    for key, value in changes.items():
        if value is None:
            found.pop(key, None)
        elif isinstance(value, Mapping):
            found[key] = merged(found[key] if isinstance(found.get(key), Mapping) else {}, value)
        else:
            found[key] = value
    return found


def with_fields(kind: str, spec: Mapping[str, Any], fields: Iterable[tuple[str, str]]) -> dict[str, Any]:
    """Returns the spec with each path, such as timeouts.image, set to its value. An empty value removes the field.

    Raises InvalidSpec for a field that the kind does not have.
    """
    found = dict(spec)
    for path, text in fields:
        change = _change(_schema(kind), path.removeprefix("spec."), text, "spec")
        found = merged(found, _without_rivals(change) if text else change)
    return found


def _without_rivals(change: Mapping[str, Any], parent: str = "") -> dict[str, Any]:
    """Returns a change that also removes the fields that cannot be set together with the new one."""
    rivals = _RIVALS.get(parent, ())
    inner = {key: _without_rivals(value, key) if isinstance(value, dict) else value for key, value in change.items()}
    outdated = ("warnings",) if parent == "bank" else ()  # they are about the backup that was named before
    return dict.fromkeys((*rivals, *outdated) if change.keys() & rivals else ()) | inner


@cache
def _schema(kind: str) -> dict[str, Any]:
    return next(structural_schema(each.spec) for each in RESOURCES if each.kind == kind)


def _change(schema: Mapping[str, Any], path: str, text: str, where: str) -> dict[str, Any]:
    if "additionalProperties" in schema:  # a map, whose keys may contain dots
        return {path: text or None}
    name, _, rest = path.partition(".")
    known = schema.get("properties", {})
    if name not in known:
        raise InvalidSpec(f"--set: {where} has no field {name!r}; it has: {', '.join(known) or 'none'}")
    if rest:
        return {name: _change(known[name], rest, text, f"{where}.{name}")}
    try:
        return {name: (text or None) if known[name]["type"] == "string" else yaml.safe_load(text)}
    except yaml.YAMLError:
        raise InvalidSpec(f"--set: the value of {where}.{name} is not YAML: {text!r}") from None


_AGE = re.compile(r"(\d{1,5}) ?(m|min|minute|h|hour|d|day|w|week)s?( ago)?")
_MINUTES = {"m": 1, "h": 60, "d": 24 * 60, "w": 7 * 24 * 60}
_DAY_AND_TIME = re.compile(
    r"(?:last )?(?P<day>[a-z]+|\d{4}-\d\d-\d\d)??(?:(?:^|t| at | )(?P<clock>\d\d?(?::[\d:.]+|(?= ?[ap]m))) ?(?P<half>[ap]m)?)?"
    r" ?(?P<zone>z|utc|[+-]\d\d(?::?\d\d)?)?"
)
_WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
TIME_EXAMPLES = '"yesterday 18:00", "monday 6:30 UTC", "3 hours ago", 2026-11-22 or 2026-11-22T18:00Z'


def past_time(given: str, now: datetime, zone: tzinfo | None = None) -> datetime:
    """Reads a time like those of TIME_EXAMPLES. Raises InvalidSpec, also for a time of day that is still to come.

    Without an offset the time is in `zone`, by default that of this machine. A day alone means its end. A weekday is
    the last one before today.
    """
    text = " ".join(given.lower().split())
    if text == "now":
        return now
    if age := _AGE.fullmatch(text):
        return now - timedelta(minutes=int(age[1]) * _MINUTES[age[2][0]])
    try:
        parts = _DAY_AND_TIME.fullmatch(text)
        if parts is None or not (parts["day"] or parts["clock"]):
            raise ValueError(text)
        if parts["zone"]:
            zone = UTC if parts["zone"].isalpha() else time.fromisoformat(f"00:00{parts['zone']}").tzinfo
        today = now.astimezone(zone).date()
        day = _day(parts["day"] or "today", today)
        found = datetime.combine(day, _clock(parts["clock"] or "23:59:59", parts["half"]), zone).astimezone(UTC)
    except (ValueError, OverflowError):
        raise InvalidSpec(f"{given!r} is not a time; write it like {TIME_EXAMPLES}") from None
    if found > now and (parts["clock"] or day > today):
        raise InvalidSpec(f"{given!r} is in the future: it is {now.astimezone(zone):%Y-%m-%d %H:%M %Z} now")
    return min(found, now)


def _day(text: str, today: date) -> date:
    days_ago = {"today": 0, "yesterday": 1}
    for number, name in enumerate(_WEEKDAYS):
        days_ago[name] = days_ago[name[:3]] = (today.weekday() - number) % 7 or 7
    return today - timedelta(days=days_ago[text]) if text in days_ago else date.fromisoformat(text)


def _clock(text: str, half: str | None) -> time:
    hour, colon, rest = text.partition(":")
    found = time.fromisoformat(f"{hour:0>2}{colon}{rest}")
    if half and not 1 <= found.hour <= 12:
        raise ValueError(text)
    return found.replace(hour=found.hour % 12 + 12 * (half == "pm")) if half else found
