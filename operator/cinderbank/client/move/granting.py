"""Grants the target of a move the backups that the source sees, if its cluster had an earlier namespace of the name."""

from cinderbank.client import grants
from cinderbank.client.move.model import NamespacePlan
from cinderbank.kube.objects import BACKUP_BANK


def check_grant(plan: NamespacePlan) -> None:
    """Announce the grant in the plan. Raises Forbidden if the user may not make it."""
    target = plan.target
    if target.bank.needs_grant:
        grants.grant(target.cluster, target.cluster.bank(target.bank.name), kept=(), dry_run=True)
        plan.warn(
            f"namespace {plan.namespace}",
            "it was created again at the target, and the move grants it the backups that the source sees",
        )


def grant_target(plan: NamespacePlan) -> bool:
    """Make the grant once the target's BackupBank is ready. Return False if none is needed."""
    target = plan.target
    bank = target.cluster.get(BACKUP_BANK, target.bank.name)
    if bank is None or not grants.needs_grant(bank):
        return False
    # What is hidden from the source belongs to an earlier owner of the name, and does not move.
    kept = grants.successor_uids(plan.source.cluster.bank(plan.source.bank.name))
    grants.grant(target.cluster, bank, kept)
    return True
