"""The command `cinderbank grant`."""

from dataclasses import dataclass

from cinderbank.api.view import BackupBank
from cinderbank.cli.cluster import cluster_of
from cinderbank.cli.command import CLUSTER, CONFIRMATION, options
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.option_types import ClusterOptions, ConfirmOptions
from cinderbank.cli.output.formats import say
from cinderbank.cli.restore.confirm import confirm
from cinderbank.client import grants
from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.kube.objects import BACKUP_BANK


@dataclass(frozen=True, kw_only=True)
class GrantOptions(ClusterOptions, ConfirmOptions):
    pass


@options(GrantOptions, CONFIRMATION, *CLUSTER)
def grant(arguments: GrantOptions) -> int:
    """Grant a namespace the backups of earlier namespaces of its name.

    With a ClusterBackupBank, a namespace that was created again sees only its own
    backups. After this command, its team can see, restore and delete all backups of
    the name. Only an administrator can run it. See docs/disaster-recovery.md.

    Examples:
      cinderbank grant -n shop
    """
    cluster = cluster_of(arguments)
    namespace = cluster.namespace
    of_cluster = [each for each in cluster.all(BACKUP_BANK) if BackupBank(each).spec.cluster_bank]
    if not of_cluster:
        raise InvalidSpec(
            f"namespace {namespace} has no BackupBank of a ClusterBackupBank; create the namespace with the labels that"
            " spec.namespaceSelector needs, and wait for its bank",
            reason="BankNotFound",
        )
    banks = [grants.wait_until_validated(cluster, each) for each in of_cluster]
    restricted = [each for each in banks if grants.read_visibility(each)]
    if not restricted:
        if unread := [each for each in map(BackupBank, banks) if not each.status.bank_id]:
            ready = unread[0].condition("Ready")
            raise Unavailable(f"bank/{unread[0].metadata.name} is not Ready: {ready.message}", reason=ready.reason)
        say(f"Namespace {namespace} already sees all backups of its name.")
        return OK
    grants.grant(cluster, restricted[0], kept=(), dry_run=True)
    if arguments.dry_run:
        say(f"Namespace {namespace} would be granted the backups of all earlier namespaces of its name.")
        return OK
    if not confirm(
        f"Let the team of namespace {namespace} read all backups of earlier namespaces of its name?", arguments
    ):
        say("Nothing was granted.")
        return FAILED
    grants.grant(cluster, restricted[0], kept=())
    say(f"Namespace {namespace} now sees all backups of its name.")
    return OK
