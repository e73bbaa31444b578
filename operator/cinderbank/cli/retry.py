"""The command `cinderbank retry`."""

from dataclasses import dataclass
from functools import partial

from cinderbank.cli import kube_context
from cinderbank.cli.backends.in_cluster import find_runs, start
from cinderbank.cli.backends.options import FollowOptions
from cinderbank.cli.backends.select import ALLOW_INCOMPLETE, TIMEOUT, WAIT
from cinderbank.cli.cluster import OBJECTS, SET, cluster_of, suggest
from cinderbank.cli.command import CLUSTER, CONFIRMATION, OUTPUT, options
from cinderbank.cli.drill.old_drills import tidy_up_drills
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.left_out_hooks import report_left_out_hooks
from cinderbank.cli.option_types import Pairs
from cinderbank.cli.output.formats import say
from cinderbank.client.retry import plan_retries


@dataclass(frozen=True, kw_only=True)
class RetryOptions(FollowOptions):
    objects: list[str]
    set: Pairs


@options(RetryOptions, OBJECTS, SET, CONFIRMATION, WAIT, TIMEOUT, ALLOW_INCOMPLETE, *CLUSTER, OUTPUT)
def retry(arguments: RetryOptions) -> int:
    """Retry failed or canceled backups and restores.

    The command creates new objects with the same spec. If a restore is part of a
    rollback, its whole set is retried.

    Examples:
      cinderbank retry backup/db-x7k2p --set transport=Raw --wait
    """
    cluster = cluster_of(arguments)
    kube_context.announce()
    found = plan_retries(cluster, find_runs(cluster, arguments.objects), arguments.set)
    for note in found.notes:
        say(note)
    skipped = report_left_out_hooks(found.left_out_hooks, partial(suggest, arguments))
    code = start(cluster, found.bodies, arguments, skipped=skipped)
    if found.has_drills and not arguments.dry_run:
        tidy_up_drills(cluster)
    return code or (FAILED if skipped else OK)
