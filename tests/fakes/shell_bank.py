"""Runs `cinderbank bank` in this process, on a store in memory."""

from __future__ import annotations

from cinderbank.s3.http import S3Credentials, S3Location
from tests.fakes.object_store import MemoryStore

WHERE = "https://s3.example.org:9000/cinderbank/backups"
BANK_FILE = """\
endpoint: https://s3.example.org:9000
bucket: cinderbank
prefix: backups
"""


class ShellStore(MemoryStore):
    """Replaces the S3 store of the command line."""

    def where(self) -> str:
        return WHERE

    def close(self) -> None:
        """There is nothing to close."""


class ShellBank:
    def __init__(self) -> None:
        self.store = ShellStore()
        self.opened: list[tuple[S3Location, S3Credentials]] = []

    def open(self, location: S3Location, credentials: S3Credentials, **options: object) -> ShellStore:
        location.check()
        self.opened.append((location, credentials))
        return self.store
