"""The released Protocols for the arguments of client/run_specs.py, which still accepts objects of these shapes."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Protocol


class RunArguments(Protocol):
    volumes: Sequence[str]
    claim: Sequence[str]
    tag: Sequence[tuple[str, str]]
    set: Sequence[tuple[str, str]]


class BackupArguments(RunArguments, Protocol):
    description: str | None
    full: bool


class RestoreArguments(RunArguments, Protocol):
    as_of: datetime | None
    site: str | None
    name: str | None
    to_claim: str | None
    type: str | None
    zone: str | None
    size_gib: int | None
