"""The command `cinderbank extend`."""

import math
import sys
import time
from dataclasses import dataclass

from cinderbank.cli.backends.select import TIMEOUT
from cinderbank.cli.cluster import cluster_of, print_problems, suggest
from cinderbank.cli.command import CLUSTER, Option, int_arg, options
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.option_types import ClusterOptions
from cinderbank.cli.output.formats import say
from cinderbank.client.advice import find_problems
from cinderbank.client.cluster import title
from cinderbank.client.extension import cannot_extend, capacity_gib, describe_delay, request_extension
from cinderbank.errors import Unavailable
from cinderbank.runs.pvc.interface import MAX_VOLUME_GIB


@dataclass(frozen=True, kw_only=True)
class ExtendOptions(ClusterOptions):
    restore: str
    size_gib: int
    timeout: float | None


@options(
    ExtendOptions,
    Option("restore", metavar="RESTORE", help="the restore that has reserved the volume, such as restore/data-x7k2p"),
    Option("--size-gib", type=int_arg(1, MAX_VOLUME_GIB), required=True, metavar="GIB", help="new size of the volume"),
    TIMEOUT,
    *CLUSTER,
)
def extend(arguments: ExtendOptions) -> int:
    """Extend a restored volume that is reserved for a larger PVC.

    A PVC that was enlarged after its last backup is refused until its reserved volume
    is large enough. This command waits for that. The file system grows at the first
    mount. See docs/reference/pvcs.md.

    Examples:
      cinderbank extend restore/data-x7k2p -n shop --size-gib 20
    """
    cluster = cluster_of(arguments)
    before = cluster.find(arguments.restore)
    raw = request_extension(cluster, before, arguments.size_gib)
    shown_delay = ""
    deadline = time.monotonic() + (arguments.timeout or math.inf)
    describe = suggest(arguments, "describe", title(raw))
    while capacity_gib(raw) < arguments.size_gib:
        if cannot_extend(raw, before):
            print(f"The volume of {title(raw)} was not extended; see {describe}.", file=sys.stderr)
            print_problems("Restore:", [(title(raw), each) for each in find_problems(raw)], sys.stderr)
            return FAILED
        if time.monotonic() >= deadline:
            raise Unavailable(f"the volume is not extended yet, and the operator goes on; see {describe}")
        if (delay := describe_delay(raw)) and delay != shown_delay:
            say(delay)
            shown_delay = delay
        cluster.pause()
        raw = cluster.again(raw)
    say(f"The volume of {title(raw)} has {capacity_gib(raw)} GiB. Its PVC may be created now.")
    return OK
