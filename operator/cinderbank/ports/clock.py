"""The interfaces to the time and to new ids, so that tests can control both."""

from datetime import datetime
from typing import Protocol

from cinderbank.facts import BackupId


class Clock(Protocol):
    def now(self) -> datetime:
        """Return the current time in UTC, with a time zone."""


class BackupIdSource(Protocol):
    def mint_backup_id(self) -> BackupId:
        """Return a new ULID."""
