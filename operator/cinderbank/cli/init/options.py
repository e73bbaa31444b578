"""The typed options of `cinderbank init`."""

from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from cinderbank.cli.backends.options import FollowOptions
from cinderbank.cli.option_types import BankNameOptions, CloudOptions, Pairs
from cinderbank.kube.objects import Raw


@dataclass(frozen=True, kw_only=True)
class InitOptions(FollowOptions, BankNameOptions, CloudOptions):
    site: str | None
    endpoint: str | None
    bucket: str | None
    prefix: str | None
    region: str | None
    access_key_id_file: Path | None
    secret_access_key_file: Path | None
    session_token_file: Path | None
    ca_file: Path | None
    key_file: Path | None
    cluster: bool
    namespace_selector: dict[str, str] | None
    now: bool
    read_only: bool
    failover_from: str | None
    all_namespaces: bool
    lock: str | None
    lock_days: int | None
    bucket_time: datetime | None
    nodes_cloud: str | None
    store_password: bool
    set: Pairs
    credentials: Raw | None
