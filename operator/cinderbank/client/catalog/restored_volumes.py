"""Distinguishes a restored volume from the original, which often has the same name."""

import re
from collections.abc import Mapping
from typing import Any

from cinderbank.lineage import RESTORE_UID, RESTORED_AT, RESTORED_FROM
from cinderbank.text.time_format import format_time, parse_time_or_none


def describe_restore_origin(metadata: Mapping[str, str]) -> str:
    """Return "restored TIME from ID" for a restored volume's metadata, else "". Old releases recorded no time or ID."""
    if RESTORE_UID not in metadata and RESTORED_FROM not in metadata:
        return ""
    at, source = parse_time_or_none(metadata.get(RESTORED_AT)), metadata.get(RESTORED_FROM, "")
    return "restored" + (f" {format_time(at)}" if at else "") + (source and f" from {source[:8]}")


def with_json_origin(row: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a row for `-o json`, where scripts rely on the released form of `origin`: its time has no seconds."""
    if not row.get("origin"):
        return row
    return {**row, "origin": re.sub(r"^(restored \S+ \d\d:\d\d):\d\dZ", r"\1Z", row["origin"])}
