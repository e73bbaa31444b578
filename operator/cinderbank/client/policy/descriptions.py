"""Describes the schedule, the selection and the retention of a policy in words. Pure functions that accept invalid specs."""

import re
from collections.abc import Iterator, Mapping, Sequence

from cinderbank.api.volume_backup_policy import RetentionSpec, VolumeBackupPolicySpec, VolumePattern
from cinderbank.client.times import MONTHS
from cinderbank.errors import format_names

_MACROS = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
}
_DAYS = ("Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday")


def describe_policy(spec: VolumeBackupPolicySpec) -> dict[str, str]:
    return {
        "Schedule": f"{schedule_in_words(spec.schedule)} ({spec.time_zone})",
        "Selects": selection_in_words(spec),
        "Keeps": retention_in_words(spec.retention),
    }


def schedule_in_words(cron: str) -> str:
    """Describe a cron expression in English. Quote it if it is invalid, or too unusual for a short sentence."""
    try:
        minute, hour, day, month, weekday = _MACROS.get(cron.strip().lower(), cron).split()
        times, days = (
            _describe_times(_expand_field(minute, 0, 59), _expand_field(hour, 0, 23)),
            _describe_days(day, month, weekday),
        )
    except ValueError:
        return f"cron schedule {cron}"
    return f"{days or 'every day'} {times}" if times.startswith("at") else f"{times} {days}".strip()


def _expand_field(field: str, first: int, last: int, names: Sequence[str] = ()) -> list[int]:
    for number, name in enumerate(names, first):
        field = re.sub(rf"(?i)\b{name[:3]}\b", str(number), field)
    found = set[int]()
    for part in field.replace("*", f"{first}-{last}").split(","):
        if not (match := re.fullmatch("([0-9]+)(?:-([0-9]+)(?:/([0-9]+))?)?", part)):
            raise ValueError(part)
        start, end = int(match[1]), int(match[2] or match[1])
        if not first <= start <= end <= last:
            raise ValueError(part)
        found.update(range(start, end + 1, int(match[3] or 1)))
    return sorted(found)


def _describe_times(minutes: list[int], hours: list[int]) -> str:
    if len(minutes) * len(hours) <= 4:
        return "at " + _join_words([f"{hour:02}:{minute:02}" for hour in hours for minute in minutes])
    at_minutes = "at minute " + _join_words(minutes)
    if len(hours) < 24 and hours == list(range(0, 24, 24 // len(hours))) and len(minutes) == 1:
        return f"every {hours[1]} hours {at_minutes}"
    if hours != list(range(hours[0], hours[-1] + 1)):
        raise ValueError(hours)
    span = f" from {hours[0]:02}:{minutes[0]:02} to {hours[-1]:02}:{minutes[-1]:02}" if len(hours) < 24 else ""
    if len(minutes) > 1 and not 60 % len(minutes) and minutes == list(range(0, 60, 60 // len(minutes))):
        return ("every minute" if len(minutes) == 60 else f"every {minutes[1]} minutes") + span
    return f"every hour {at_minutes}{span}"


def _describe_days(day: str, month: str, weekday: str) -> str:
    """Describe the date fields of a cron expression, or return "" for every day. Raises ValueError."""
    months = "" if month == "*" else _join_words([MONTHS[it - 1].title() for it in _expand_field(month, 1, 12, MONTHS)])
    if day != "*":
        if weekday != "*":  # whether one or both must match depends on their spelling
            raise ValueError(weekday)
        which = "the last day" if day.upper() == "L" else f"day {_join_words(_expand_field(day, 1, 31))}"
        return f"on {which} of {months or 'every month'}"
    numbers = sorted({it or 7 for it in _expand_field(weekday, 0, 7, _DAYS)})
    if len(numbers) == 7:
        return months and f"every day in {months}"
    days = "Monday to Friday" if numbers == [1, 2, 3, 4, 5] else _join_words([_DAYS[it % 7] for it in numbers])
    return f"on {days}" + (months and f" in {months}")


def _join_words(values: Sequence[object]) -> str:
    return " and ".join(filter(None, (", ".join(map(str, values[:-1])), str(values[-1]))))


def format_labels(labels: Mapping[str, str]) -> str:
    return ",".join(f"{name}={value}" for name, value in labels.items())


def selection_in_words(spec: VolumeBackupPolicySpec) -> str:
    if spec.selector is None:
        return f"the volumes of Cinder group {spec.group.group_id}" if spec.group else "nothing"
    exceptions = [*_describe_pattern(spec.selector.exclude)] if spec.selector.exclude else []
    if spec.selector.exclude_ephemeral:
        exceptions.append("generic ephemeral volumes")
    excluded = " and ".join(exceptions)
    remaining = ["the PVCs that no other policy selects"] if spec.selector.remaining_pvcs else []
    selected = " and ".join([*remaining, *_describe_pattern(spec.selector)]) or "nothing"
    if (servers := spec.selector.servers) and servers.root_disks is not None:
        selected += ", with root disks" if servers.root_disks else ", without root disks that are not volumes"
    return selected + (excluded and f", except {excluded}")


def _describe_pattern(pattern: VolumePattern) -> Iterator[str]:
    if pvcs := pattern.persistent_volume_claims:
        yield f"PVCs labeled {format_labels(pvcs.match_labels)}"
    if names := pattern.volume_names:
        yield "all volumes" if "*" in names else f"volumes named {format_names(names)}"
    if ids := pattern.volume_ids:
        noun = "volumes" if len(ids) > 1 else "volume"
        yield f"{noun} {format_names(ids, maximum=3)}"
    if pattern.metadata:
        yield f"volumes with the metadata {format_labels(pattern.metadata)}"
    if servers := pattern.servers:
        if named := (*servers.names, *servers.ids):
            noun = "servers" if len(named) > 1 else "server"
            yield f"the volumes of {noun} {format_names(named)}"
        if servers.metadata:
            yield f"the volumes of servers with the metadata {format_labels(servers.metadata)}"


def retention_in_words(retention: RetentionSpec) -> str:
    counts = {
        "the last {}": retention.keep_last,
        "{} hourly": retention.keep_hourly,
        "{} daily": retention.keep_daily,
        "{} weekly": retention.keep_weekly,
        "{} monthly": retention.keep_monthly,
        "{} yearly": retention.keep_yearly,
        "all within {} of the newest": retention.keep_within,
    }
    rules = [text.format(count) for text, count in counts.items() if count]
    if rules and retention.min_good > 1:
        rules.append(f"at least {retention.min_good}")
    text = ", ".join(rules) or "all backups"
    if retention.expire_gone_after:
        text += f"; backups of a deleted volume expire after {retention.expire_gone_after}"
    return f"{text} (dry run: nothing is deleted)" if retention.dry_run else text
