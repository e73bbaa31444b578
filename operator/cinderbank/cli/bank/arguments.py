"""The arguments that several verbs of `cinderbank bank` have."""

from __future__ import annotations

import argparse
import os
import re
from datetime import UTC, datetime, timedelta

from cinderbank.bank import layout
from cinderbank.bank.catalog import Filter
from cinderbank.cli.command import SITE_NAME, Option, number, text

_AGE = re.compile(r"([0-9]{1,5})([hdw])")
_HOURS = {"h": 1, "d": 24, "w": 168}


def moment(given: str) -> datetime:
    """Parse a time: `2026-11-22`, `2026-11-22T20:00Z`, or an age: `36h`, `7d`, `4w`. Without an offset it is UTC."""
    age = _AGE.fullmatch(given)
    if age is not None:
        return datetime.now(UTC) - timedelta(hours=int(age[1]) * _HOURS[age[2]])
    try:
        found = datetime.fromisoformat(given)
    except ValueError:
        raise argparse.ArgumentTypeError(
            f"{given!r} is not a time; write 2026-11-22, 2026-11-22T20:00Z or an age like 7d"
        ) from None
    return found if found.tzinfo else found.replace(tzinfo=UTC)


def volume_id(given: str) -> str:
    return text(layout.is_uuid, "volume id (a UUID)")(given.lower())


BACKUP_ID = text(layout.is_backup_id, "backup id (26 letters and digits)")

KEY_ID = text(layout.is_kek_id, "key id (16 hex digits, as shown by `key ls`)")

DEFAULT_WORKERS = max(4, os.cpu_count() or 1)
"""Without --workers, an export reads about so many chunks at once from a store nearby."""
BACKUP = Option("backup", type=BACKUP_ID, metavar="BACKUP_ID")
BACKUPS = Option("backup", type=BACKUP_ID, metavar="BACKUP_ID", nargs="+")
SITE = Option("--site", type=SITE_NAME, help="site that wrote the backup; needed when several sites have this id")
WORKERS = Option(
    "--workers",
    type=number(1, 64),
    metavar="1..64",
    help="number of chunks to read in parallel (default: more for a store that is far away)",
)
RUN = Option("--run", action="store_true", help="make the changes; without it nothing is written")
_WHEN = "this time: 2026-11-22, 2026-11-22T20:00Z, or an age: 36h, 7d"
FILTER = (
    Option("--site", type=SITE_NAME, help="only backups of this site"),
    Option("--volume", type=volume_id, metavar="ID", help="only backups of this Cinder volume"),
    Option("--since", type=moment, metavar="TIME", help=f"only backups started at or after {_WHEN}"),
    Option("--until", type=moment, metavar="TIME", help=f"only backups started before {_WHEN}"),
)
"""The options that select backups."""


def filter_of(arguments: argparse.Namespace) -> Filter:
    return Filter(arguments.site, arguments.volume, arguments.since, arguments.until)
