"""The options --bucket-time and --as-of, and the parsers for times on the command line."""

from datetime import UTC, datetime

from cinderbank.cli.command import Option, argument_type
from cinderbank.client.times import TIME_EXAMPLES, parse_boundary, parse_past_time


def parse_moment(given: str) -> datetime:
    """Parse a time. A date without a zone is in UTC, and a day alone means its beginning."""
    return argument_type(lambda text: parse_boundary(text, datetime.now(UTC)))(given)


def read_as_of(given: str) -> datetime:
    """Parse --as-of and round up to the end of the second, so that a time copied from a table selects its backup."""
    return parse_past_time(given, datetime.now(UTC)).replace(microsecond=999_999)


AS_OF_HELP = (
    f"use the newest backup up to this time, such as {TIME_EXAMPLES}. The default time zone is the local one,"
    " and a date without a time means the end of that day"
)
BUCKET_TIME = Option(
    "--bucket-time",
    type=parse_moment,
    metavar="TIME",
    help="read a point-in-time view of the versioned bucket, for example from before an attack;"
    " `cinderbank bank history` suggests a time. A date without a time zone is in UTC",
)
