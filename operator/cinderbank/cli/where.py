"""Chooses where a backup or restore is done, in a cluster or in this process. Has the options for that, and for waiting."""

from __future__ import annotations

import argparse
import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from cinderbank.bank.past import shown
from cinderbank.cli.backend import Backend
from cinderbank.cli.bank_place import FILE_VARIABLE, OF_CLUSTER, is_without_cluster
from cinderbank.cli.cluster import CREDENTIALS, SET, cluster_of, say
from cinderbank.cli.command import CLUSTER, OUTPUT, Option, duration
from cinderbank.cli.in_cluster import InCluster
from cinderbank.cli.moments import AT
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.kube.objects import BACKUP_BANK

_CHOOSE_CLUSTER = ("bank", "credentials", "claim", "to_claim", *OF_CLUSTER)


def _seconds(given: str) -> float:
    return duration(given).total_seconds()


WAIT = Option("-w", "--wait", action="store_true", help="show the progress until each has ended or needs you")
TIMEOUT = Option("--timeout", type=_seconds, metavar="DURATION", help="stop waiting after this time, such as 30m")
BANK = Option(
    "--bank",
    metavar="BANK",
    help="the BackupBank; by default the only one, or main. With a bank file, such as bank.yaml, or with"
    " s3://BUCKET/PREFIX, the command works without Kubernetes (docs/bank-cli.md)",
)
CLOUD = (
    Option("--clouds", type=Path, metavar="FILE", help="with a bank file: clouds.yaml, if it is not in a usual place"),
    Option(
        "--cloud",
        metavar="NAME",
        help="with a bank file: the cloud; by default OS_CLOUD, a sourced openrc, or the only one",
    ),
)
LOCAL = (
    Option("--bank", metavar="FILE", help="the bank file or s3:// URL, for work that began without Kubernetes"),
    AT,
    *CLOUD,
)
SHARED = (SET, WAIT, TIMEOUT, BANK, *CLOUD, CREDENTIALS, *CLUSTER, OUTPUT)


def is_local(arguments: argparse.Namespace) -> bool:
    """A bank file, an s3:// URL or a cloud among the arguments selects the work without Kubernetes. The variable with
    the bank file does, unless there is a BackupBank that would do the work."""
    if arguments.clouds or arguments.cloud or is_without_cluster(arguments.bank or ""):
        return True
    if not os.environ.get(FILE_VARIABLE) or any(vars(arguments).get(each) for each in _CHOOSE_CLUSTER):
        return False
    if "has_backup_bank" not in arguments:
        arguments.has_backup_bank = _has_backup_bank(arguments)
    return not arguments.has_backup_bank


def refuse_at_in_cluster(arguments: argparse.Namespace) -> None:
    """Raises InvalidSpec."""
    if (at := vars(arguments).get("at")) and not is_local(arguments):
        raise InvalidSpec(
            "in a cluster, --at belongs to the BackupBank. Create a second one for the bucket with `cinderbank init --bank"
            f" before --at {shown(at)} ...`, and give --bank before here (docs/stolen-keys.md). --as-of selects an older backup"
        )


def _has_backup_bank(arguments: argparse.Namespace) -> bool:
    try:
        found = any((cluster := cluster_of(arguments)).all(BACKUP_BANK))
    except InvalidSpec:  # there is no kubeconfig, or cinderbank is not installed
        return False
    except CinderbankError as error:
        error.message += f'. To work without the cluster, add --bank "${FILE_VARIABLE}"'
        raise
    if found:
        say(f"Namespace {cluster.namespace} has a BackupBank, so {FILE_VARIABLE} is not used; --bank FILE would be.")
    return found


@contextmanager
def backend_of(arguments: argparse.Namespace) -> Iterator[Backend]:
    """Raises InvalidSpec."""
    refuse_at_in_cluster(arguments)
    if is_local(arguments):
        from cinderbank.cli.local import Local  # its SDKs take a second to load

        with closing(Local(arguments)) as local:
            yield local
    else:
        yield InCluster(cluster_of(arguments), arguments)
