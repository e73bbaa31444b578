"""The command `cinderbank doctor`."""

from __future__ import annotations

import argparse
from collections.abc import Iterable
from dataclasses import asdict

from cinderbank import moved
from cinderbank.cli.answers import print_json
from cinderbank.cli.cluster import BANK_NAME, CREDENTIALS, cluster_of, print_labeled
from cinderbank.cli.command import CLUSTER, OUTPUT, options
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.client.doctor import Finding, examine


@options(BANK_NAME, CREDENTIALS, *CLUSTER, OUTPUT)
def doctor(arguments: argparse.Namespace) -> int:
    """Check the installation, the objects of the namespace, and the cloud.
    Changes nothing. The exit code is 1 if it finds a problem."""
    return print_findings(examine(cluster_of(arguments), arguments.bank, arguments.credentials), arguments.output)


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


__getattr__ = moved.names_of(__name__)
