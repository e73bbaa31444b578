"""Chooses between the cluster backend and the local one, and defines the options for that choice and for waiting."""

from __future__ import annotations

import argparse
import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import fields
from pathlib import Path
from typing import TypeVar

from cinderbank.bank.history.point_in_time import format_exact_time
from cinderbank.cli import kube_context
from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.interface import Backend
from cinderbank.cli.bank_config.location import CLUSTER_OPTIONS, FILE_VARIABLE, is_path_or_url
from cinderbank.cli.ceph_options import CEPH, first_ceph_option
from cinderbank.cli.cluster import CREDENTIALS, SET, cluster_of
from cinderbank.cli.command import CLUSTER, OUTPUT, Option, duration_arg
from cinderbank.cli.output.formats import say
from cinderbank.cli.time_options import BUCKET_TIME
from cinderbank.client.run_specs import RunRequest
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.kube.objects import BACKUP_BANK

R = TypeVar("R", bound=RunRequest)

_CLUSTER_ARGS = ("bank", "credentials", "claim", "to_claim", "selector", *CLUSTER_OPTIONS)


def _parse_seconds(given: str) -> float:
    return duration_arg(given).total_seconds()


WAIT = Option("-w", "--wait", action="store_true", help="show progress until the work finishes or needs attention")
TIMEOUT = Option("--timeout", type=_parse_seconds, metavar="DURATION", help="stop waiting after this time, such as 30m")
BANK = Option(
    "--bank",
    metavar="BANK",
    help="name of the BackupBank (default: the only one, or main). With a bank configuration file such as bank.yaml,"
    " a directory such as ./backups, or s3://BUCKET/PREFIX, the command works without Kubernetes (docs/bank-cli.md)",
)
CLOUD = (
    Option(
        "--clouds-file",
        was="--clouds",
        type=Path,
        metavar="FILE",
        help="without Kubernetes: path of clouds.yaml (default: the standard locations)",
    ),
    Option(
        "--os-cloud",
        was="--cloud",
        metavar="NAME",
        help="without Kubernetes: the cloud in clouds.yaml (default: OS_CLOUD, a sourced openrc, or the only cloud)",
    ),
)
LOCAL = (
    Option(
        "--bank",
        metavar="FILE",
        help="the bank configuration file, directory or URL, for work that was started without Kubernetes",
    ),
    BUCKET_TIME,
    *CLOUD,
)
RUN_OPTIONS = (SET, WAIT, TIMEOUT, BANK, *CLOUD, *CEPH, CREDENTIALS, *CLUSTER, OUTPUT)


def request_of(kind: type[R], arguments: argparse.Namespace) -> R:
    return kind(**{each.name: vars(arguments)[each.name] for each in fields(kind) if each.name in vars(arguments)})


def is_local(arguments: argparse.Namespace) -> bool:
    """Return True if the command works without Kubernetes: the arguments name a bank file, path, URL or cloud. The bank
    file variable and a bare directory name count too, unless a BackupBank would do the work."""
    if _means_directory(arguments):
        arguments.bank = f"./{arguments.bank}"  # suggested commands need the explicit path
    if arguments.clouds or arguments.cloud or is_path_or_url(arguments.bank or ""):
        return True
    if not os.environ.get(FILE_VARIABLE) or any(vars(arguments).get(each) for each in _CLUSTER_ARGS):
        return False
    if "has_backup_bank" not in arguments:
        arguments.has_backup_bank = _has_backup_bank(arguments)
    return not arguments.has_backup_bank


def _means_directory(arguments: argparse.Namespace) -> bool:
    """Return True if --bank is a bare directory name. A BackupBank of that name wins: the directory may be a copy."""
    name = arguments.bank
    if not name or is_path_or_url(name) or not os.path.isdir(name):
        return False
    if arguments.clouds or arguments.cloud:
        return True
    from cinderbank.stores.directories import is_bank_or_empty

    if any(vars(arguments).get(each) for each in _CLUSTER_ARGS if each != "bank") or not is_bank_or_empty(name):
        return False
    try:
        return all(raw["metadata"]["name"] != name for raw in cluster_of(arguments).all(BACKUP_BANK))
    except InvalidSpec:  # there is no kubeconfig, or cinderbank is not installed
        return True
    except CinderbankError as error:
        error.message += f". For the directory of this name, give --bank ./{name}"
        raise


def refuse_bucket_time_in_cluster(arguments: argparse.Namespace) -> None:
    if (at := vars(arguments).get("at")) and not is_local(arguments):
        raise InvalidSpec(
            "in a cluster, --bucket-time is a setting of the BackupBank. Create a second BackupBank for the bucket with"
            f" `cinderbank init --bank before --bucket-time {format_exact_time(at)} ...`, and add --bank before to this command"
            " (docs/stolen-keys.md). --as-of selects an older backup"
        )


def refuse_ceph_in_cluster(arguments: argparse.Namespace) -> None:
    if (option := first_ceph_option(arguments)) and not is_local(arguments):
        raise InvalidSpec(
            f"{option} applies only without Kubernetes; add --bank FILE, or remove it. In a cluster, the operator gets"
            " its keys from the chart's value `ceph.clusters` (docs/ceph.md)"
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
        say(
            f"Namespace {cluster.namespace} has a BackupBank, so {FILE_VARIABLE} is not used."
            " To use it, add --bank FILE."
        )
    return found


@contextmanager
def open_backend(arguments: argparse.Namespace) -> Iterator[Backend]:
    """Yield the local or the cluster backend, as the arguments select. Raises InvalidSpec."""
    refuse_bucket_time_in_cluster(arguments)
    refuse_ceph_in_cluster(arguments)
    if is_local(arguments):
        from cinderbank.cli.backends.local import LocalBackend  # its SDKs take a second to load

        kube_context.forget()
        with closing(LocalBackend(arguments)) as local:
            yield local
    else:
        yield OperatorBackend(cluster_of(arguments), arguments)
