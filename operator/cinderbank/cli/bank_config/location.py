"""What --bank names: a bank file, a directory, a URL, or a BackupBank of a cluster."""

from __future__ import annotations

import argparse
import os
import re
from pathlib import Path
from typing import NamedTuple

from cinderbank.errors import InvalidSpec

FILE_VARIABLE = "CINDERBANK_BANK_FILE"
OF_CLUSTER = ("namespace", "context", "kubeconfig")


class ClusterBank(NamedTuple):
    """A BackupBank. What is None has its default."""

    name: str | None
    namespace: str | None
    context: str | None
    kubeconfig: str | None

    def __str__(self) -> str:
        return f"bank/{self.name}" if self.name else "the BackupBank"


BankPlace = Path | str | ClusterBank
"""A Path is a bank file. A text is a URL or a directory, of which a Path would lose slashes."""


def is_without_cluster(given: str) -> bool:
    """True for what no BackupBank is called: a path, or a URL."""
    return "/" in given or given.endswith((".yaml", ".yml", ".json")) or given in (".", "..", "~")


def file_or_url(given: str) -> Path | str:
    """Return a bank file as a Path, and a URL or a directory as a text that no BackupBank is called. Raises
    InvalidSpec for an empty text, as a shell makes of an unset variable: it must not mean the current directory."""
    if not given:
        raise InvalidSpec("the bank is an empty string; name a bank configuration file, a directory or a URL")
    if given.lower().startswith(("s3://", "file:/")):
        return given
    path = os.path.expanduser(given)
    if _may_become_directory(path) or os.path.isdir(path):  # in this order: another command may create it meanwhile
        return given if is_without_cluster(given) else f"./{given}"
    return Path(path)


def _may_become_directory(path: str) -> bool:
    """False for what may be a mistyped bank file or URL: as a new bank it would lack their keys and their site."""
    if "/" not in path or re.search(r":/|\?.*=", path) or os.path.exists(path.rstrip("/")):
        return False
    has_file = any(os.path.exists(path + suffix) for suffix in (".yaml", ".yml", ".json"))
    return path.endswith("/") or not (Path(path).suffix or has_file)


def place_of(given: BankPlace | None, arguments: argparse.Namespace) -> BankPlace:
    """For the verbs of `cinderbank bank`. An existing file goes before a BackupBank of its name."""
    if isinstance(given, Path | ClusterBank):
        return given
    cluster = [vars(arguments).get(name) for name in OF_CLUSTER]
    if given is None and not any(cluster) and (named := os.environ.get(FILE_VARIABLE)):
        return file_or_url(named)
    if given is not None and (
        not re.fullmatch("[a-z0-9][a-z0-9.-]*", given) or is_without_cluster(given) or os.path.exists(given)
    ):
        return file_or_url(given)
    return ClusterBank(given, *cluster)
