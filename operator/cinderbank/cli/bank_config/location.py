"""Determines whether --bank names a bank configuration file, a directory, a URL or a BackupBank."""

import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar, NamedTuple

from cinderbank.cli.option_types import ClusterOptions, first_given
from cinderbank.errors import InvalidSpec

if TYPE_CHECKING:
    from cinderbank.kube.client import KubeApi

FILE_VARIABLE = "CINDERBANK_BANK_FILE"


class Membership(NamedTuple):
    """Marks the bank of a ClusterBackupBank, which is opened even if a team has given its own BackupBank that name."""

    api: KubeApi
    """Shared by the banks of all namespaces, because each new connection may run a credential plugin."""
    is_served: bool


class ClusterBank(NamedTuple):
    """A reference to a BackupBank. None selects the default for a field."""

    name: str | None
    namespace: str | None
    context: str | None
    kubeconfig: str | None
    membership: Membership | None = None
    """Set by --all-namespaces. Without a namespace, the reference then means the prefix above all its banks."""

    def __str__(self) -> str:
        return f"bank/{self.name}" if self.name else "the BackupBank"


BankPlace = Path | str | ClusterBank
"""A Path is a bank configuration file. A string is a URL or a directory, whose slashes a Path would drop."""


@dataclass(frozen=True, kw_only=True)
class BankOptions(ClusterOptions):
    """The options of a command that opens the bank itself."""

    bank: BankPlace
    all_namespaces: bool = False
    has_two_banks: ClassVar[bool] = False


def is_path_or_url(given: str) -> bool:
    return "/" in given or given.endswith((".yaml", ".yml", ".json")) or given in (".", "..", "~")


def parse_path_or_url(given: str) -> Path | str:
    """Return a bank configuration file as a Path, and a URL or directory as a string that cannot name a BackupBank.
    Raises InvalidSpec for "", so that an unset shell variable does not select the current directory."""
    if not given:
        raise InvalidSpec("the bank is an empty string; name a bank configuration file, a directory or a URL")
    if given.lower().startswith(("s3://", "file:/")):
        return given
    path = os.path.expanduser(given)
    if _may_become_directory(path) or os.path.isdir(path):  # in this order: another command may create it meanwhile
        return given if is_path_or_url(given) else f"./{given}"
    return Path(path)


def _may_become_directory(path: str) -> bool:
    """Return True if `path` does not exist and may be created as a directory bank. A possibly mistyped configuration
    file or URL may not, because the new bank would lack the intended keys and site."""
    if "/" not in path or re.search(r":/|\?.*=", path) or os.path.exists(path.rstrip("/")):
        return False
    has_file = any(os.path.exists(path + suffix) for suffix in (".yaml", ".yml", ".json"))
    return path.endswith("/") or not (Path(path).suffix or has_file)


def resolve_bank_place(given: str | None, cluster: ClusterOptions) -> BankPlace:
    """Resolve --bank for `cinderbank bank`. An existing path takes precedence over a BackupBank of the same name."""
    if given is None and not first_given(cluster.cluster_flags) and (from_environment := os.environ.get(FILE_VARIABLE)):
        return parse_path_or_url(from_environment)
    if given is not None and (
        not re.fullmatch("[a-z0-9][a-z0-9.-]*", given) or is_path_or_url(given) or os.path.exists(given)
    ):
        return parse_path_or_url(given)
    return ClusterBank(given, cluster.namespace, cluster.context, cluster.kubeconfig)
