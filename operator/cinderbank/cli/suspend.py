"""The command `cinderbank suspend`."""

from dataclasses import dataclass

from cinderbank.cli.cluster import cluster_of, suggest
from cinderbank.cli.command import CLUSTER, Option, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.option_types import ClusterOptions
from cinderbank.cli.output.formats import say
from cinderbank.client.suspension import namespaces_with_backups, site_to_suspend, suspend_backups, wait_for_policies


@dataclass(frozen=True, kw_only=True)
class SuspendOptions(ClusterOptions):
    all_namespaces: bool
    site: str | None


@options(
    SuspendOptions,
    Option("-A", "--all-namespaces", action="store_true", help="suspend every namespace that has a writable bank"),
    Option("--site", metavar="NAME", help="name of this site, if the banks of a namespace use several"),
    *CLUSTER,
)
def suspend(arguments: SuspendOptions) -> int:
    """Suspend the scheduled backups of a namespace at this site.

    Use it while the applications run at another site. No policy of the namespace
    creates or deletes a backup until you run `cinderbank resume`. Running backups
    finish, and `cinderbank backup` and restores still work. You need the permission
    to patch the Namespace. See docs/suspend.md.

    Examples:
      cinderbank suspend -n shop
    """
    cluster = cluster_of(arguments)
    namespaces = namespaces_with_backups(cluster) if arguments.all_namespaces else [cluster]
    sites = {each: site_to_suspend(each, arguments.site) for each in namespaces}
    # All switches are set before the first wait, because the operator of a lost site may still be down.
    for each, site in sites.items():
        suspend_backups(each, site)
    for each, site in sites.items():
        wait_for_policies(each, suspended=True)
        say(f"The scheduled backups of namespace {each.namespace} are suspended at site {site}.")
    scope = ["--all-namespaces"] if arguments.all_namespaces else []
    say(f"{suggest(arguments, 'resume', *scope)} resumes them.")
    return OK
