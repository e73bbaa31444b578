"""The typed options of `cinderbank move`."""

from __future__ import annotations

from dataclasses import dataclass

from cinderbank.cli.backends.options import FollowOptions
from cinderbank.cli.option_types import BankNameOptions, Pairs
from cinderbank.cli.restore.shared_options import MappingOptions


@dataclass(frozen=True, kw_only=True)
class MoveOptions(FollowOptions, BankNameOptions, MappingOptions):
    from_: str
    to: str
    all_namespaces: bool
    exclude_namespace: list[str]
    exclude_pvc: list[str]
    force_pvc: list[str]
    standby: str | None
    no_delta: bool
    set: Pairs
