"""The command `cinderbank resume`."""

from contextlib import suppress
from dataclasses import dataclass

from cinderbank.cli.cluster import cluster_of
from cinderbank.cli.command import CLUSTER, Option, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.option_types import ClusterOptions
from cinderbank.cli.output.formats import say
from cinderbank.client.move.marks import unmark_site
from cinderbank.client.suspension import namespaces_with_switch, resume_backups, wait_for_policies
from cinderbank.errors import Forbidden


@dataclass(frozen=True, kw_only=True)
class ResumeOptions(ClusterOptions):
    all_namespaces: bool


@options(
    ResumeOptions,
    Option("-A", "--all-namespaces", action="store_true", help="resume every suspended namespace"),
    *CLUSTER,
)
def resume(arguments: ResumeOptions) -> int:
    """Resume the scheduled backups of a suspended namespace.

    First make sure that its PVCs have the current data, because their next backups
    become the newest ones. A policy with spec.suspend stays suspended. For one
    objective, the default policy leaves PVCs to their team's policy, with its hooks.
    You need the permission to patch the Namespace. See docs/suspend.md.

    Examples:
      cinderbank resume -n shop
    """
    cluster = cluster_of(arguments)
    namespaces = namespaces_with_switch(cluster) if arguments.all_namespaces else [cluster]
    for each in namespaces:
        resume_backups(each)
        with suppress(Forbidden):  # the mark then stays, and says how to remove it
            unmark_site(each)
    for each in namespaces:
        wait_for_policies(each, suspended=False)
        say(
            f"Namespace {each.namespace} is not suspended now. Its policies run at their next scheduled time, or at"
            " once after a trigger, a rollback or the growth of a PVC."
        )
    if not namespaces:
        say("No namespace is suspended.")
    return OK
