"""Chooses between the cluster backend and the local one, and defines the options for that choice and for waiting."""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import fields, replace
from pathlib import Path

from cinderbank.bank.history.point_in_time import format_exact_time
from cinderbank.cli import kube_context
from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.interface import Backend
from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.bank_config.location import FILE_VARIABLE, is_path_or_url
from cinderbank.cli.ceph_options import CEPH, first_ceph_option
from cinderbank.cli.cluster import CREDENTIALS, SET, cluster_of
from cinderbank.cli.command import CLUSTER, OUTPUT, Option, duration_arg
from cinderbank.cli.option_types import CommandOptions, first_given
from cinderbank.cli.output.formats import say
from cinderbank.cli.time_options import BUCKET_TIME
from cinderbank.client.run_specs import RunRequest
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.kube.objects import BACKUP_BANK


def _parse_seconds(given: str) -> float:
    return duration_arg(given).total_seconds()


WAIT = Option("-w", "--wait", action="store_true", help="show progress until the work finishes or needs attention")
ALLOW_INCOMPLETE = Option(
    "--allow-incomplete",
    action="store_true",
    help="accept that a backup or a restored volume lacks metadata or image properties, instead of exiting with 1",
)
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
        type=Path,
        metavar="FILE",
        help="without Kubernetes: path of clouds.yaml (default: the standard locations)",
    ),
    Option(
        "--os-cloud",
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


def request_of[R: RunRequest](kind: type[R], arguments: CommandOptions) -> R:
    """Return a request with the options of the same names. Its other fields keep their defaults."""
    shared = {each.name for each in fields(kind)} & {each.name for each in fields(arguments)}
    return kind(**{name: getattr(arguments, name) for name in shared})


def choose_backend[B: BackendOptions](arguments: B) -> B:
    """Return the options with `is_local` decided. Raises InvalidSpec for an option that a cluster cannot serve."""
    if _means_directory(arguments):
        arguments = replace(arguments, bank=f"./{arguments.bank}")  # suggested commands need the explicit path
    if _is_local(arguments):
        return replace(arguments, is_local=True)
    _refuse_local_options(arguments)
    return arguments


def _is_local(arguments: BackendOptions) -> bool:
    """Return True if the command works without Kubernetes: the options name a bank file, path, URL or cloud. The bank
    file variable counts too, unless a BackupBank would do the work."""
    if first_given(arguments.cloud_flags) or is_path_or_url(arguments.bank or ""):
        return True
    if not os.environ.get(FILE_VARIABLE) or arguments.bank or _refers_to_cluster(arguments):
        return False
    return not _has_backup_bank(arguments)


def _refers_to_cluster(arguments: BackendOptions) -> bool:
    return arguments.selects_pvcs or first_given(arguments.kubernetes_flags) is not None


def _means_directory(arguments: BackendOptions) -> bool:
    """Return True if --bank is a bare directory name. A BackupBank of that name wins: the directory may be a copy."""
    name = arguments.bank
    if not name or is_path_or_url(name) or not os.path.isdir(name):
        return False
    if first_given(arguments.cloud_flags):
        return True
    from cinderbank.stores.directories import is_bank_or_empty

    if _refers_to_cluster(arguments) or not is_bank_or_empty(name):
        return False
    try:
        return all(raw["metadata"]["name"] != name for raw in cluster_of(arguments).all(BACKUP_BANK))
    except InvalidSpec:  # there is no kubeconfig, or cinderbank is not installed
        return True
    except CinderbankError as error:
        error.message += f". For the directory of this name, give --bank ./{name}"
        raise


def _refuse_local_options(arguments: BackendOptions) -> None:
    if at := arguments.bucket_time:
        raise InvalidSpec(
            "in a cluster, --bucket-time is a setting of the BackupBank. Create a second BackupBank for the bucket with"
            f" `cinderbank init --bank before --bucket-time {format_exact_time(at)} ...`, and add --bank before to this command"
            " (docs/stolen-keys.md). --as-of selects an older backup"
        )
    if option := first_ceph_option(arguments):
        raise InvalidSpec(
            f"{option} applies only without Kubernetes; add --bank FILE, or remove it. In a cluster, the operator gets"
            " its keys from the chart's value `ceph.clusters` (docs/ceph.md)"
        )


def _has_backup_bank(arguments: BackendOptions) -> bool:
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
def open_backend(arguments: BackendOptions) -> Iterator[Backend]:
    """Yield the local or the cluster backend, as `choose_backend` has decided. Raises InvalidSpec."""
    if arguments.is_local:
        from cinderbank.cli.backends.local import LocalBackend  # its SDKs take a second to load

        kube_context.forget()
        with closing(LocalBackend(arguments)) as local:
            yield local
    else:
        yield OperatorBackend(cluster_of(arguments), arguments)
