"""What --bank names: a bank file, an s3:// URL, or a BackupBank of a cluster."""

from __future__ import annotations

import argparse
import os
import re
from pathlib import Path
from typing import NamedTuple

from cinderbank import moved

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
"""A text is an s3:// URL, of which a Path would lose slashes."""


def is_without_cluster(given: str) -> bool:
    """True for what no BackupBank is called: a path, or a URL."""
    return "/" in given or given.endswith((".yaml", ".yml", ".json"))


def file_or_url(given: str) -> Path | str:
    return given if given.lower().startswith("s3://") else Path(given)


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


__getattr__ = moved.names_of(__name__)
