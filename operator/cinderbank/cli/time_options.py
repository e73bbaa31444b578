"""The options --bucket-time and --as-of, and the type of options that are a time in a bank."""

from __future__ import annotations

from datetime import UTC, datetime

from cinderbank.cli.command import Option, typed_by
from cinderbank.client.times import TIME_EXAMPLES, boundary, past_time


def moment(given: str) -> datetime:
    """Parse a time. A date without a zone is in UTC, and a day alone means its beginning."""
    return typed_by(lambda text: boundary(text, datetime.now(UTC)))(given)


def read_as_of(given: str) -> datetime:
    """Returns the end of that second: a snapshot time that is copied from a table must select its backup."""
    return past_time(given, datetime.now(UTC)).replace(microsecond=999_999)


AS_OF_HELP = (
    f"take the newest backup up to this time: {TIME_EXAMPLES}. Without a zone it is local time; a day alone"
    " means its end"
)
AT = Option(
    "--bucket-time",
    was="--at",
    type=moment,
    metavar="TIME",
    help="read the bank as it was at this time, from the versions in its bucket; `cinderbank bank history` finds the time."
    " A date without a zone is in UTC",
)
