"""Lets a move or a recovery wait out outages, and end with TRY_AGAIN if one lasts too long."""

import math
import time
from collections.abc import Callable, Iterable

from cinderbank.cli.backends.options import FollowOptions
from cinderbank.cli.exit_codes import FAILED, TRY_AGAIN
from cinderbank.cli.output.formats import say
from cinderbank.cli.patience import current_patience, say_instead_of_progress
from cinderbank.client.cluster import Cluster
from cinderbank.kube.outages import MAX_OUTAGE_SECONDS, Outages


def run_through_outages(clusters: Iterable[Cluster], arguments: FollowOptions, work: Callable[[], int]) -> int:
    """Return the exit code of `work`. A dry run does not wait: nothing depends on it, and it shows wrong addresses."""
    if arguments.dry_run:
        return work()
    patience = current_patience()
    deadline = time.monotonic() + (arguments.timeout or math.inf)

    def is_interrupted() -> bool:
        return patience.is_over or time.monotonic() > deadline  # the former also tells other threads of a signal

    outages = Outages(MAX_OUTAGE_SECONDS, say_instead_of_progress, is_interrupted)
    for cluster in clusters:
        cluster.api.outages = outages
    with patience.suspended():  # the store gets no second limit of its own
        code = work()
    if code == FAILED and outages.has_given_up:
        say("An outage has outlasted this command. Run the same command again to continue.")
        return TRY_AGAIN
    return code
