"""Formats the times in text for people (tables, plans, messages, conditions and Events), and reads recorded ones."""

from datetime import UTC, datetime, tzinfo


def format_time(moment: datetime, zone: tzinfo | None = UTC) -> str:
    """Format a time as 2026-11-22 17:00:00Z, or in another zone as 2026-11-22 18:00:00+01:00.

    A `zone` of None is that of this machine. The text always has its offset, so the time options
    of the CLI read it alike on every machine. It lacks the fraction of a second, so do not use it
    in a suggested command, or for anything that is stored or parsed.
    """
    text = moment.astimezone(zone).isoformat(sep=" ", timespec="seconds")
    return text.replace("+00:00", "Z")


def parse_time_or_none(value: object) -> datetime | None:
    """Return the time of an ISO 8601 text that has an offset, in UTC; None for any other value."""
    if not isinstance(value, str):
        return None
    try:
        found = datetime.fromisoformat(value)
        return found.astimezone(UTC) if found.tzinfo is not None else None
    except ValueError, OverflowError:
        return None
