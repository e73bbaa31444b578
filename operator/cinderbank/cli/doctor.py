"""`cinderbank doctor` and `support-bundle`: find out what is wrong, or collect what somebody else needs for that."""

from __future__ import annotations

import argparse
import io
import os
import tarfile
import time
from collections.abc import Iterable
from dataclasses import asdict
from functools import partial

from cinderbank.cli.answers import print_json
from cinderbank.cli.bank import OK, OUTPUT, Option, options
from cinderbank.cli.cluster import BANK_NAME, CLUSTER, CREDENTIALS, FAILED, cluster_of, print_labeled, say
from cinderbank.client.bundle import collect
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


@options(
    Option("file", nargs="?", help="the .tar.gz to create; by default one with the time in its name"), *CLUSTER, OUTPUT
)
def support_bundle(arguments: argparse.Namespace) -> int:
    """Write one file for a bug report: the findings of doctor, the objects and
    Events of the namespace, and the Pods and logs of the operator.

    It has no Secrets, tags, descriptions, metadata of volumes, or commands of hooks.
    It has names, ids and addresses; in the logs also those of other namespaces."""
    path = arguments.file or time.strftime("cinderbank-support-%Y%m%d-%H%M%S.tar.gz")
    files = collect(cluster_of(arguments))
    with open(path, "xb", opener=partial(os.open, mode=0o600)) as file, tarfile.open(None, "w:gz", file) as archive:
        for name, text in files.items():
            member, content = tarfile.TarInfo(f"cinderbank-support/{name}"), text.encode()
            member.size, member.mtime = len(content), int(time.time())
            archive.addfile(member, io.BytesIO(content))
    for line in files.get("missing.txt", "").splitlines():
        say(f"Left out: {line}")
    if arguments.output == "json":
        print_json({"file": path, "members": list(files)})
    else:
        print(path)
    return OK
