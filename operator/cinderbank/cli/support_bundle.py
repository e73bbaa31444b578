"""The command `cinderbank support-bundle`."""

import errno
import io
import os
import tarfile
import time
from dataclasses import dataclass

from cinderbank.cli.cluster import cluster_of
from cinderbank.cli.command import CLUSTER, OUTPUT, Option, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.option_types import ClusterOptions, OutputOptions
from cinderbank.cli.output.destination import Destination
from cinderbank.cli.output.formats import json_text, say
from cinderbank.client.diagnostics.support_bundle import collect_bundle


@dataclass(frozen=True, kw_only=True)
class SupportBundleOptions(ClusterOptions, OutputOptions):
    file: str | None


@options(
    SupportBundleOptions,
    Option("file", nargs="?", metavar="FILE", help="the .tar.gz to create (default: a name with a timestamp)"),
    *CLUSTER,
    OUTPUT,
)
def support_bundle(arguments: SupportBundleOptions) -> int:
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
    exists = FileExistsError(errno.EEXIST, "File exists; choose another name", path)
    if not arguments.file and os.path.islink(path):  # only a link that the user has named is followed
        raise exists
    destination = Destination(path, if_exists=exists)
    files, compressed = collect_bundle(cluster_of(arguments)), io.BytesIO()
    with tarfile.open(None, "w:gz", compressed) as archive:
        for name, text in files.items():
            member, content = tarfile.TarInfo(f"cinderbank-support/{name}"), text.encode()
            member.size, member.mtime = len(content), int(time.time())
            archive.addfile(member, io.BytesIO(content))
    destination.write([compressed.getvalue()])
    for line in files.get("missing.txt", "").splitlines():
        say(f"Skipped: {line}")
    result = json_text({"file": path, "members": list(files)}) if arguments.output == "json" else path
    print(result, file=destination.messages)
    return OK
