"""The options that several subcommands of `cinderbank bank` share."""

import os
import sys
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.listing import BackupFilter
from cinderbank.cli.bank_config.file import open_bank
from cinderbank.cli.bank_config.location import BankOptions
from cinderbank.cli.command import DRY_RUN, SITE_NAME, Option, int_arg, text_arg
from cinderbank.cli.option_types import OutputOptions
from cinderbank.cli.output.formats import Result, print_json
from cinderbank.cli.time_options import parse_moment
from cinderbank.client.catalog.from_bank import find_volumes_named
from cinderbank.client.times import TIME_EXAMPLES, format_local_and_utc
from cinderbank.errors import InvalidSpec
from cinderbank.facts import VolumeId

if TYPE_CHECKING:
    from cinderbank.cli.bank.all_banks import AllResults


def parse_volume_id(given: str) -> str:
    return text_arg(layout.is_uuid, "volume ID (a UUID)")(given.lower())


BACKUP_ID = text_arg(layout.is_backup_id, "backup ID (26 letters and digits)")

KEY_ID = text_arg(layout.is_kek_id, "key ID (16 hex digits, as shown by `key list`)")

DEFAULT_WORKERS = max(4, os.cpu_count() or 1)
"""Without --workers, an export reads about this many chunks in parallel from a nearby object store."""
BACKUP = Option("backup", type=BACKUP_ID, metavar="BACKUP_ID", help="ID of the backup")
BACKUPS = Option("backup", type=BACKUP_ID, metavar="BACKUP_ID", nargs="+", help="ID of a backup")
SITE = Option("--site", type=SITE_NAME, help="site that wrote the backup; needed when several sites have this ID")
WORKERS = Option(
    "--workers",
    type=int_arg(1, 64),
    metavar="1..64",
    help="number of chunks to read in parallel (default: adapts to the latency of the object store)",
)
RUN = Option("--run", "-y", "--yes", action="store_true", help="make the changes; without it nothing is written")
RUN_OR_NOT = [DRY_RUN, RUN]
LISTINGS_ARE_CURRENT = Option(
    "--listings-are-current",
    action="store_true",
    help="on OpenStack Swift, confirm that no replica is behind. If one is, this can damage backups",
)
VOLUME = Option(
    "--volume",
    type=text_arg(bool, "name of a volume"),
    metavar="VOLUME",
    help="only backups of the volume with this name, ID or PVC",
)
ALL_NAMESPACES = Option(
    "-A",
    "--all-namespaces",
    action="store_true",
    help="use every bank of the ClusterBackupBank that --bank names, including the unserved ones. If --bank is a file,"
    " URL or directory, use the bank in each of its folders",
)
FILTER = (
    Option("--site", type=SITE_NAME, help="only backups of this site"),
    VOLUME,
    Option(
        "--since",
        type=parse_moment,
        metavar="TIME",
        help=f"only backups started at or after this time, such as {TIME_EXAMPLES}. A date without a time zone is in"
        " UTC, and a date without a time means the start of that day",
    ),
    Option("--until", type=parse_moment, metavar="TIME", help="only backups started before this time"),
)


@dataclass(frozen=True, kw_only=True)
class ResultOptions(BankOptions, OutputOptions):
    """The options of a command that `run_in_banks` runs."""

    @property
    def prints_own_table(self) -> bool:
        """False if the rows of this bank become a part of a JSON document, or of one table for all banks."""
        return self.output != "json" and not self.all_namespaces


@dataclass(frozen=True, kw_only=True)
class MaintenanceOptions(ResultOptions):
    listings_are_current: bool


@dataclass(frozen=True, kw_only=True)
class FilterOptions(ResultOptions):
    site: str | None
    volume: str | None
    since: datetime | None
    until: datetime | None


def run_in_banks[Options: ResultOptions](
    arguments: Options, work: Callable[[Options], Result], combine: Callable[[AllResults], Result] | None = None
) -> int:
    """Do `work` in the bank or, with --all-namespaces, in each bank, and return the exit code. `work` and `combine`
    print any text, and this prints the JSON."""
    if arguments.all_namespaces:
        from cinderbank.cli.bank.all_banks import run_in_all_banks  # a command on one bank starts faster without it

        result = run_in_all_banks(arguments, work, combine)
    else:
        result = work(arguments)
    if arguments.output == "json":
        print_json(result.document)
    return result.code


def open_for_maintenance(arguments: MaintenanceOptions, *, writes: bool) -> AbstractContextManager[StoredBank]:
    return open_bank(arguments.bank, writes=writes, listings_are_current=arguments.listings_are_current)


def resolve_volume_ids(bank: StoredBank, given: str, site: str | None) -> list[VolumeId]:
    """Return the volume IDs that --volume matches. A restored volume may share the name. Raises SourceGone."""
    return [VolumeId(given.lower())] if layout.is_uuid(given.lower()) else find_volumes_named(bank, given, site)


def build_filters(arguments: FilterOptions, bank: StoredBank) -> list[BackupFilter]:
    """Return a filter for each volume that --volume matches, and print the parsed time limits. Raises SourceGone."""
    for word, limit in (("since", arguments.since), ("before", arguments.until)):
        if limit:
            print(f"Only backups started {word} {format_local_and_utc(limit)}.", file=sys.stderr)
    volumes = [None] if arguments.volume is None else resolve_volume_ids(bank, arguments.volume, arguments.site)
    return [BackupFilter(arguments.site, each, arguments.since, arguments.until) for each in volumes]


def build_filter(arguments: FilterOptions, bank: StoredBank) -> BackupFilter:
    """Return one filter. Raises SourceGone, or InvalidSpec if ambiguous."""
    first, *rest = build_filters(arguments, bank)
    if rest:
        ids = ", ".join(str(each.volume_id) for each in (first, *rest[:9]))
        raise InvalidSpec(f"--volume {arguments.volume!r} names {len(rest) + 1} volumes; specify one of the IDs: {ids}")
    return first
