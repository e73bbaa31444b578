"""Distinguishes a restored volume from the original, which often has the same name."""

from __future__ import annotations

from collections.abc import Mapping

from cinderbank.api.view import parse_time_or_none
from cinderbank.lineage import RESTORE_UID, RESTORED_AT, RESTORED_FROM


def describe_restore_origin(metadata: Mapping[str, str]) -> str:
    """Return "restored TIME from ID" for a restored volume's metadata, else "". Old releases recorded no time or ID."""
    if RESTORE_UID not in metadata and RESTORED_FROM not in metadata:
        return ""
    at, source = parse_time_or_none(metadata.get(RESTORED_AT)), metadata.get(RESTORED_FROM, "")
    return "restored" + (f" {at:%Y-%m-%d %H:%M}Z" if at else "") + (source and f" from {source[:8]}")
