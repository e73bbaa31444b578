"""The grant that an administrator's `restore` or `rollback` makes for a namespace that was created again."""

import sys

from cinderbank.api.view import BackupBank, RecoveryPoint
from cinderbank.api.visibility_status import VisibilityStatus
from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.cluster import print_labeled, suggest
from cinderbank.cli.exit_codes import FAILED
from cinderbank.cli.output.formats import say
from cinderbank.cli.restore.confirm import confirm, print_plan
from cinderbank.client import grants
from cinderbank.client.advice import explain_reason
from cinderbank.client.cluster import Cluster
from cinderbank.client.restore.plan import PlanTable
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.facts import BackupSelector
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, Raw
from cinderbank.ports.visibility import NOT_GRANTED


def grant_before_planning(cluster: Cluster, arguments: BackendOptions, *, means_all: bool = False) -> int | None:
    """Make the grant if the command can only mean the predecessor's backups, because the operator plans only with
    backups that the namespace sees. Return the exit code if the command must not go on. `means_all` says that the
    command names no volume, and so would not miss a hidden one."""
    if arguments.is_without_bank:
        return None
    bank = _find_cluster_bank(cluster, arguments)
    visibility = grants.read_visibility(bank)
    if bank is None or visibility is None or not visibility.hides_backups:
        return None
    # Another site has given the name to a new owner, whose recovery this may be. Only `grant` overrides that.
    kept = grants.successor_uids(bank) - _successors_at_own_site(bank)
    if not (arguments.namespace and visibility.needs_grant and _may_grant(cluster, bank)):
        _warn_of_hidden_backups(cluster, visibility)
        return None
    situation = f"namespace {cluster.namespace} was created again, and does not see the backups of its predecessor"
    if _may_mean_own_backups(cluster, bank, visibility, arguments.wanted_backups):
        # The namespace may have a new team. A grant cannot be taken back, so not even a misspelled name leads to one.
        if means_all and not arguments.allow_incomplete:
            message = (
                f"{situation}, but has its own. To restore from both, run {suggest(arguments, 'grant')} first. To"
                " restore only its own, add --allow-incomplete"
            )
            return _refuse(cluster, message, arguments)
        _warn_of_hidden_backups(cluster, visibility)
        return None
    if arguments.dry_run:
        message = (
            f"{situation}. Without --dry-run, this command grants them before it makes its plan. To see that plan"
            f" first, run {suggest(arguments, 'grant')}"
        )
        return _refuse(cluster, message, arguments)
    print_labeled([("Attention:", situation)], sys.stderr)
    if confirm("Grant them, so that its team can see, restore and delete them?", arguments):
        grants.grant(cluster, bank, kept)
        say(f"Namespace {cluster.namespace} is granted the backups of its predecessor.")
        return None
    say("Nothing was granted.")
    return FAILED


def _may_mean_own_backups(cluster: Cluster, bank: Raw, visibility: VisibilityStatus, wanted: BackupSelector) -> bool:
    if wanted.as_of and wanted.as_of <= visibility.created_time:
        return False  # the namespace did not exist yet
    points = list(cluster.all(RECOVERY_POINT))
    own_sites = {RecoveryPoint(each).spec.site for each in points} | {BackupBank(bank).spec.site}
    if wanted.site and wanted.site not in own_sites:
        return False  # it has made no backups there
    # A backup that is running or has failed counts too, because the user may take it for a good one.
    return bool(points) or any(cluster.all(VOLUME_BACKUP))


def _warn_of_hidden_backups(cluster: Cluster, visibility: VisibilityStatus) -> None:
    print_labeled([("Warning:", visibility.to_domain(cluster.namespace).describe())], sys.stderr)


def _refuse(cluster: Cluster, message: str, arguments: BackendOptions) -> int:
    problems = {f"namespace {cluster.namespace}": explain_reason(NOT_GRANTED, message)}
    print_plan(PlanTable("", [], [], problems), arguments)
    return FAILED


def _find_cluster_bank(cluster: Cluster, arguments: BackendOptions) -> Raw | None:
    try:
        bank = cluster.bank(arguments.bank or arguments.cluster_bank_of_credentials)
    except InvalidSpec, Forbidden:
        return None  # the command reports that if it needs the BackupBank
    return grants.wait_until_validated(cluster, bank) if BackupBank(bank).spec.cluster_bank else None


def _successors_at_own_site(bank: Raw) -> set[str]:
    visibility = grants.read_visibility(bank)
    successions = visibility.successions if visibility else ()
    return {each.namespace_uid for each in successions if each.site == BackupBank(bank).spec.site}


def _may_grant(cluster: Cluster, bank: Raw) -> bool:
    try:
        grants.grant(cluster, bank, kept=(), dry_run=True)
    except Forbidden:
        return False
    return True
