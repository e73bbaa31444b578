"""The option --at, and the type of options that are a time in a bank."""

from __future__ import annotations

from datetime import UTC, datetime

from cinderbank.cli.command import Option, typed_by
from cinderbank.client.times import boundary


def moment(given: str) -> datetime:
    """Parse a time. A date without a zone is in UTC, and a day alone means its beginning."""
    return typed_by(lambda text: boundary(text, datetime.now(UTC)))(given)


AT = Option(
    "--at",
    type=moment,
    metavar="TIME",
    help="read the bank as it was at this time, from the versions in its bucket; `cinderbank bank history` finds the time."
    " A date without a zone is in UTC",
)
