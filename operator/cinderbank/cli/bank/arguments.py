"""The options that several subcommands of `cinderbank bank` share."""

from __future__ import annotations

import argparse
import os
import sys

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.listing import Filter
from cinderbank.cli.command import DRY_RUN, SITE_NAME, Option, number, text
from cinderbank.cli.time_options import moment
from cinderbank.client.catalog.from_bank import volumes_called
from cinderbank.client.times import TIME_EXAMPLES, told
from cinderbank.errors import InvalidSpec
from cinderbank.facts import VolumeId


def volume_id(given: str) -> str:
    return text(layout.is_uuid, "volume ID (a UUID)")(given.lower())


BACKUP_ID = text(layout.is_backup_id, "backup ID (26 letters and digits)")

KEY_ID = text(layout.is_kek_id, "key ID (16 hex digits, as shown by `key list`)")

DEFAULT_WORKERS = max(4, os.cpu_count() or 1)
"""Without --workers, an export reads about this many chunks in parallel from a nearby object store."""
BACKUP = Option("backup", type=BACKUP_ID, metavar="BACKUP_ID", help="ID of the backup")
BACKUPS = Option("backup", type=BACKUP_ID, metavar="BACKUP_ID", nargs="+", help="ID of a backup")
SITE = Option("--site", type=SITE_NAME, help="site that wrote the backup; needed when several sites have this ID")
WORKERS = Option(
    "--workers",
    type=number(1, 64),
    metavar="1..64",
    help="number of chunks to read in parallel (default: adapts to the latency of the object store)",
)
RUN = Option("--run", "-y", "--yes", action="store_true", help="make the changes; without it nothing is written")
RUN_OR_NOT = [DRY_RUN, RUN]
VOLUME = Option(
    "--volume",
    type=text(bool, "name of a volume"),
    metavar="VOLUME",
    help="only backups of the volume with this name, ID or PVC",
)
FILTER = (
    Option("--site", type=SITE_NAME, help="only backups of this site"),
    VOLUME,
    Option(
        "--since",
        type=moment,
        metavar="TIME",
        help=f"only backups started at or after this time, such as {TIME_EXAMPLES}. A date without a time zone is in"
        " UTC, and a date without a time means the start of that day",
    ),
    Option("--until", type=moment, metavar="TIME", help="only backups started before this time"),
)


def volumes_of(bank: StoredBank, given: str, site: str | None) -> list[VolumeId]:
    """Return the volume IDs that --volume matches. A restored volume may share the name. Raises SourceGone."""
    return [VolumeId(given.lower())] if layout.is_uuid(given.lower()) else volumes_called(bank, given, site)


def filters_of(arguments: argparse.Namespace, bank: StoredBank) -> list[Filter]:
    """Return a filter for each volume that --volume matches, and print the parsed time limits. Raises SourceGone."""
    for word, limit in (("since", arguments.since), ("before", arguments.until)):
        if limit:
            print(f"Only backups started {word} {told(limit)}.", file=sys.stderr)
    volumes = [None] if arguments.volume is None else volumes_of(bank, arguments.volume, arguments.site)
    return [Filter(arguments.site, each, arguments.since, arguments.until) for each in volumes]


def filter_of(arguments: argparse.Namespace, bank: StoredBank | None = None) -> Filter:
    """Return one filter. Without `bank`, --volume must be an ID. Raises SourceGone, or InvalidSpec if ambiguous."""
    if bank is None:
        return Filter(arguments.site, arguments.volume, arguments.since, arguments.until)
    first, *others = filters_of(arguments, bank)
    if others:
        ids = ", ".join(str(each.volume_id) for each in (first, *others[:9]))
        raise InvalidSpec(
            f"--volume {arguments.volume!r} names {len(others) + 1} volumes; specify one of the IDs: {ids}"
        )
    return first
