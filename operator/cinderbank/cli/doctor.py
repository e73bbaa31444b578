"""The command `cinderbank doctor`."""

import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from itertools import chain

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.view import BackupBank, ClusterBackupBank
from cinderbank.cli.bank_config.file import open_store
from cinderbank.cli.bank_config.location import ClusterBank, is_path_or_url
from cinderbank.cli.ceph_options import CEPH, CephOptions, ceph_files, ceph_pools, first_ceph_option
from cinderbank.cli.cluster import BANK_NAME, CREDENTIALS, cluster_of, print_labeled
from cinderbank.cli.command import CLUSTER, OUTPUT, Option, list_option, options
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.option_types import BankNameOptions, OutputOptions, first_given
from cinderbank.cli.output.formats import print_json
from cinderbank.client.advice import is_ready
from cinderbank.client.cluster import Cluster
from cinderbank.client.diagnostics import ceph, s3_permissions
from cinderbank.client.diagnostics.doctor import examine
from cinderbank.client.diagnostics.findings import Finding, run_check
from cinderbank.config import SettingsError, env_variable_name, load_settings
from cinderbank.errors import CinderbankError, InvalidSpec, Unavailable
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, Raw
from cinderbank.stores.s3.store import S3Store

_GLANCE_POOL = "images"


@dataclass(frozen=True, kw_only=True)
class DoctorOptions(BankNameOptions, CephOptions, OutputOptions):
    credentials: Raw | None
    ceph: bool
    glance_pool: list[str]


@options(
    DoctorOptions,
    BANK_NAME,
    CREDENTIALS,
    Option("--ceph", action="store_true", help="in the operator's Pod: check the operator's Ceph keys"),
    *CEPH,
    list_option(
        "--glance-pool", f"with --ceph or --ceph-keyring: a pool with Glance's images (default: {_GLANCE_POOL})"
    ),
    *CLUSTER,
    OUTPUT,
)
def doctor(arguments: DoctorOptions) -> int:
    """Check the installation, the objects in the namespace, and the cloud.

    The command also checks whether the S3 credentials could destroy a backup. It
    changes nothing, and exits with code 1 if it finds a problem.

    With --ceph or --ceph-keyring, it checks only the access to Ceph, and prints the
    commands that create keys with the least capabilities.

    Examples:
      cinderbank doctor -n shop
      cinderbank doctor --ceph-keyring read.keyring --ceph-pool volumes
    """
    if arguments.ceph or first_ceph_option(arguments):
        return print_findings(_check_ceph(arguments), arguments.output)
    if arguments.glance_pool:
        raise InvalidSpec("--glance-pool needs --ceph or --ceph-keyring")
    if is_path_or_url(arguments.bank or ""):
        raise InvalidSpec("doctor checks a cluster. Without one, `cinderbank bank verify-store` tests the bank's store")
    cluster = cluster_of(arguments)
    of_stores = dict(_check_banks(cluster, arguments))
    refused = [name for name, found in of_stores.items() if any(each.level == "problem" for each in found)]
    of_cluster = examine(cluster, arguments.bank, arguments.credentials, refused_banks=refused)
    return print_findings(chain(of_cluster, *of_stores.values()), arguments.output)


def _check_ceph(arguments: DoctorOptions) -> Iterator[Finding]:
    if option := first_given(
        {"--bank": arguments.bank, "--credentials": arguments.credentials, **arguments.cluster_flags}
    ):
        raise InvalidSpec(
            f"{option} does not apply to the check of Ceph, which uses only files on this machine. To check the"
            " operator's keys, run the command in its Pod (docs/ceph.md)"
        )
    glance_pools, clusters = arguments.glance_pool or [_GLANCE_POOL], os.environ.get(env_variable_name("ceph_clusters"))
    if not (arguments.ceph_keyring or clusters):
        return ceph.report_missing_key(ceph_pools(arguments), glance_pools)
    if files := ceph_files(arguments):
        return ceph.examine_files(files, glance_pools)
    try:
        found = load_settings({}, ceph_clusters=clusters).ceph_clusters
    except SettingsError as error:
        raise InvalidSpec(str(error)) from error
    return (
        ceph.examine_clusters(found, glance_pools)
        if found
        else ceph.report_missing_key(ceph_pools(arguments), glance_pools)
    )


def _check_banks(cluster: Cluster, arguments: DoctorOptions) -> Iterator[tuple[str, list[Finding]]]:
    """Test the stored S3 credentials of each ready bank: its status may be older than they are. `examine` already
    reports the banks that are not ready."""
    banks = {raw["metadata"]["name"]: raw for raw in cluster.all(BACKUP_BANK)}
    parents = {raw["metadata"]["name"]: raw for raw in cluster.all_if_served(CLUSTER_BACKUP_BANK)}
    for name, raw in (parents | banks).items():
        if not is_ready(raw) or arguments.bank not in (None, name):
            continue
        place = ClusterBank(name, cluster.namespace, arguments.context, arguments.kubeconfig)
        if name in banks:
            yield name, [*run_check(s3_permissions.TOPIC, _check_s3_permissions(place, BackupBank(raw).spec))]
        elif not banks:
            yield name, [*run_check(s3_permissions.TOPIC, _check_s3_login(place, ClusterBackupBank(raw).spec.bank))]


def _check_s3_permissions(place: ClusterBank, spec: BackupBankSpec) -> Iterator[Finding]:
    with _excuse_own_credentials(spec), open_store(place) as (file, store):
        assert isinstance(store, S3Store)  # a BackupBank names no directory
        found = s3_permissions.probe_exposure(file.bank(store, writes=True), store)
    yield from s3_permissions.exposure_findings(found, str(place))


def _check_s3_login(place: ClusterBank, spec: BackupBankSpec) -> Iterator[Finding]:
    """Test the credentials of a ClusterBackupBank from a namespace in which it has no bank."""
    with _excuse_own_credentials(spec), open_store(place) as (_, store):
        next(store.list_keys("", "/"), None)
    yield Finding("ok", s3_permissions.TOPIC, f"The object store accepts the S3 credentials of cbank/{place.name}.")


@contextmanager
def _excuse_own_credentials(spec: BackupBankSpec) -> Iterator[None]:
    """A bank with a web identity is tested with the user's own credentials, which say nothing about the operator's. Turn
    its errors into Unavailable, which `run_check` only notes."""
    try:
        yield
    except CinderbankError as error:
        if spec.s3.web_identity:
            raise Unavailable(error.message) from error
        raise


def print_findings(findings: Iterable[Finding], output: str) -> int:
    found = []
    for each in findings:
        found.append(each)
        if output != "json":
            level = each.level if each.level in ("ok", "note") else each.level.upper()
            print_labeled([(f"{level:<8} {each.topic}", each.text)], width=21)
    if output == "json":
        print_json({"findings": list(map(asdict, found))})
    return FAILED if any(each.level == "problem" for each in found) else OK
