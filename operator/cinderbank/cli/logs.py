"""The command `cinderbank logs`."""

import sys
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

from cinderbank.cli.cluster import cluster_of
from cinderbank.cli.command import CLUSTER, OUTPUT, Option, int_arg, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.object_lookup import find_objects
from cinderbank.cli.option_types import ClusterOptions, OutputOptions
from cinderbank.cli.output.formats import print_json, say
from cinderbank.cli.output.sanitize import Verbatim, to_printable
from cinderbank.cli.time_options import parse_moment
from cinderbank.client.cluster import Cluster, has_ended, title
from cinderbank.client.diagnostics.object_logs import LogLine, collect_log
from cinderbank.client.times import format_local_and_utc
from cinderbank.errors import InvalidSpec, SourceGone, Unavailable
from cinderbank.kube.objects import Raw
from cinderbank.text.time_format import format_time

PAUSES_PER_POLL = 3
"""--follow polls less often than other commands, because each poll reads the logs in full."""


@dataclass(frozen=True, kw_only=True)
class LogsOptions(ClusterOptions, OutputOptions):
    objects: list[str]
    follow: bool
    since: datetime | None
    tail: int | None


@options(
    LogsOptions,
    Option(
        "objects",
        nargs="*",
        metavar="OBJECT",
        help="NAME or KIND/NAME; a volume name selects its newest backup or restore",
    ),
    Option("-f", "--follow", action="store_true", help="stream the log until the backup or restore finishes"),
    Option("--since", type=parse_moment, metavar="TIME", help="only lines from this time on, such as 2h"),
    Option("--tail", type=int_arg(1, 1_000_000), metavar="N", help="only the last N lines"),
    *CLUSTER,
    OUTPUT,
)
def logs(arguments: LogsOptions) -> int:
    """Show the Events and logs of an object, or the log of the operator.

    For an object, the output has its Events, the operator's log lines about it, and
    the log of its Job while the Job exists. Without permission to read the
    operator's Pods, you see only the Events.

    Examples:
      cinderbank logs db --follow
      cinderbank logs --since 10m
    """
    if arguments.follow and arguments.output == "json":
        raise InvalidSpec("--follow cannot be combined with -o json, which prints one document")
    cluster = cluster_of(arguments)
    found = find_objects(cluster, arguments.objects, by_volume=True)
    if len(found) > 1:
        raise InvalidSpec("name one object")
    raw = found[0] if found else None
    if arguments.since:
        say(f"Only lines from {format_local_and_utc(arguments.since)}.")
    log = collect_log(cluster, raw)
    lines = [each for each in log.lines if not (arguments.since and each.time and each.time < arguments.since)]
    lines = lines[-(arguments.tail or len(lines)) :]
    for gap in log.gaps:
        say(gap)
    if arguments.output == "json":
        print_json({"lines": [each._asdict() for each in lines], "gaps": log.gaps})
        return OK
    _print_lines(lines)
    if arguments.follow:
        _follow_log(cluster, raw, set(log.lines))
    elif not lines:
        say(
            f"Nothing was found{f' about {title(raw)}' if raw else ''}. Events last an hour, and logs as long as their Pod."
        )
    return OK


def _follow_log(cluster: Cluster, raw: Raw | None, printed: set[LogLine]) -> None:
    while not (raw and has_ended(raw)):
        for _ in range(PAUSES_PER_POLL):
            cluster.pause()
        with suppress(Unavailable):
            try:
                raw = raw and cluster.again(raw)
            except SourceGone:
                return
            lines = collect_log(cluster, raw).lines
            _print_lines([each for each in lines if each not in printed])
            printed = set(lines)


def _print_lines(lines: list[LogLine]) -> None:
    for line in lines:
        when = format_time(line.time) if line.time else ""
        message = "\n    ".join(map(to_printable, line.message.split("\n")))
        print(Verbatim(to_printable(f"{when:<20}  {line.source}  {line.level:<7}  ") + message))
    sys.stdout.flush()
