"""The command `cinderbank support-bundle`."""

from __future__ import annotations

import argparse
import io
import os
import tarfile
import time
from functools import partial

from cinderbank.cli.cluster import cluster_of
from cinderbank.cli.command import CLUSTER, OUTPUT, Option, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.output.formats import print_json, say
from cinderbank.client.diagnostics.support_bundle import collect


@options(Option("file", nargs="?", help="the .tar.gz to create (default: a name with a timestamp)"), *CLUSTER, OUTPUT)
def support_bundle(arguments: argparse.Namespace) -> int:
    """Collect diagnostics for a bug report in one archive.

    The archive contains the findings of `cinderbank doctor`, the objects and Events
    of the namespace, and the Pods and logs of the operator.

    It does not contain Secrets, tags, descriptions, volume metadata or hook
    commands. It does contain names, IDs and addresses, and the logs include those
    of other namespaces.

    Examples:
      cinderbank support-bundle bundle.tar.gz -n shop
    """
    path = arguments.file or time.strftime("cinderbank-support-%Y%m%d-%H%M%S.tar.gz")
    files = collect(cluster_of(arguments))
    with open(path, "xb", opener=partial(os.open, mode=0o600)) as file, tarfile.open(None, "w:gz", file) as archive:
        for name, text in files.items():
            member, content = tarfile.TarInfo(f"cinderbank-support/{name}"), text.encode()
            member.size, member.mtime = len(content), int(time.time())
            archive.addfile(member, io.BytesIO(content))
    for line in files.get("missing.txt", "").splitlines():
        say(f"Skipped: {line}")
    if arguments.output == "json":
        print_json({"file": path, "members": list(files)})
    else:
        print(path)
    return OK
