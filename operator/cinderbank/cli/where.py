"""Chooses where a backup or restore is done, in a cluster or in this process. Has the options for that, and for waiting."""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from cinderbank.cli.backend import Backend
from cinderbank.cli.cluster import CREDENTIALS, SET, cluster_of
from cinderbank.cli.command import CLUSTER, OUTPUT, Option
from cinderbank.cli.in_cluster import InCluster
from cinderbank.model import parse_duration


def _seconds(given: str) -> float:
    return parse_duration(given, "--timeout").total_seconds()


WAIT = Option("-w", "--wait", action="store_true", help="show the progress until each has ended or needs you")
TIMEOUT = Option("--timeout", type=_seconds, metavar="DURATION", help="stop waiting after this time, such as 30m")
BANK = Option(
    "--bank",
    metavar="BANK",
    help="the BackupBank; by default the only one, or main. With a bank file, such as bank.yaml, the command works"
    " without Kubernetes (docs/bank-cli.md)",
)
CLOUD = (
    Option("--clouds", type=Path, metavar="FILE", help="with a bank file: clouds.yaml, if it is not in a usual place"),
    Option("--cloud", metavar="NAME", help="with a bank file: the cloud; by default OS_CLOUD, or the only one"),
)
LOCAL = (Option("--bank", metavar="FILE", help="the bank file, for work that began without Kubernetes"), *CLOUD)
SHARED = (SET, WAIT, TIMEOUT, BANK, *CLOUD, CREDENTIALS, *CLUSTER, OUTPUT)


def is_local(arguments: argparse.Namespace) -> bool:
    """A bank file or a cloud among the arguments selects the work without Kubernetes."""
    bank = arguments.bank or ""
    return bool(arguments.clouds or arguments.cloud or "/" in bank or bank.endswith((".yaml", ".yml", ".json")))


@contextmanager
def backend_of(arguments: argparse.Namespace) -> Iterator[Backend]:
    """Raises InvalidSpec."""
    if is_local(arguments):
        from cinderbank.cli.local import Local  # its SDKs take a second to load

        with closing(Local(arguments)) as local:
            yield local
    else:
        yield InCluster(cluster_of(arguments), arguments)
