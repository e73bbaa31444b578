"""The command `cinderbank doctor`."""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Iterator
from dataclasses import asdict, replace
from itertools import chain

from cinderbank.api.view import BackupBank
from cinderbank.cli.bank_config.file import open_store
from cinderbank.cli.bank_config.location import ClusterBank, is_without_cluster
from cinderbank.cli.cluster import BANK_NAME, CREDENTIALS, cluster_of, print_labeled
from cinderbank.cli.command import CLUSTER, OUTPUT, options
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.output.formats import print_json
from cinderbank.client.advice import is_ready
from cinderbank.client.cluster import Cluster
from cinderbank.client.diagnostics import s3_permissions
from cinderbank.client.diagnostics.doctor import examine
from cinderbank.client.diagnostics.findings import Finding, tried
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import BACKUP_BANK
from cinderbank.stores.s3.store import S3Store


@options(BANK_NAME, CREDENTIALS, *CLUSTER, OUTPUT)
def doctor(arguments: argparse.Namespace) -> int:
    """Check the installation, the objects in the namespace, and the cloud.

    The command also checks whether the S3 credentials could destroy a backup. It
    changes nothing, and exits with code 1 if it finds a problem.

    Examples:
      cinderbank doctor -n shop
    """
    if is_without_cluster(arguments.bank or ""):
        raise InvalidSpec("doctor checks a cluster. Without one, `cinderbank bank verify-store` tests the bank's store")
    cluster = cluster_of(arguments)
    found = chain(examine(cluster, arguments.bank, arguments.credentials), _of_banks(cluster, arguments))
    return print_findings(found, arguments.output)


def _of_banks(cluster: Cluster, arguments: argparse.Namespace) -> Iterator[Finding]:
    """What keeps a bank from being ready is reported already."""
    for raw in filter(is_ready, cluster.all(BACKUP_BANK)):
        if arguments.bank in (None, name := BackupBank(raw).metadata.name):
            place = ClusterBank(name, cluster.namespace, *(vars(arguments).get(it) for it in ("context", "kubeconfig")))
            # The operator can use the bank, so an error here stops no backup.
            found = tried(s3_permissions.TOPIC, _of_keys(place))
            yield from (replace(each, level="warning") if each.level == "problem" else each for each in found)


def _of_keys(place: ClusterBank) -> Iterator[Finding]:
    with open_store(place) as (file, store):
        assert isinstance(store, S3Store)  # a BackupBank names no directory
        found = s3_permissions.exposure_of(file.bank(store, writes=True), store)
    yield from s3_permissions.findings(found, str(place))


def print_findings(findings: Iterable[Finding], output: str) -> int:
    """Returns the exit code."""
    found = []
    for each in findings:
        found.append(each)
        if output != "json":
            level = each.level if each.level in ("ok", "note") else each.level.upper()
            print_labeled([(f"{level:<8} {each.topic}", each.text)], width=21)
    if output == "json":
        print_json({"findings": list(map(asdict, found))})
    return FAILED if any(each.level == "problem" for each in found) else OK
