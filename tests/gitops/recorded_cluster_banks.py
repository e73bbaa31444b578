"""Records ClusterBackupBanks, with the conditions from the functions that the reconciler uses."""

from collections.abc import Iterator, Sequence

from cinderbank.api.cluster_backup_bank import ClusterBackupBankStatus, PvcEntry
from cinderbank.controllers.cluster_bank.protection import STATE_BY_REASON, summarize_protection
from cinderbank.controllers.context.clients import status_conditions
from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.facts import Condition
from cinderbank.kube.objects import CLUSTER_BACKUP_BANK
from cinderbank.runs.conditions import error_conditions, ready_conditions
from tests.fakes.backups import NOW
from tests.gitops.kstatus import CURRENT, FAILED, IN_PROGRESS
from tests.gitops.recorded import Recorded, an_object, unseen


def record(situation: str, expected: str, readiness: Sequence[Condition], pvc_reason: str) -> Recorded:
    raw = an_object(CLUSTER_BACKUP_BANK, {})
    *_, protected = summarize_protection([PvcEntry(namespace="shop", name="data", reason=pvc_reason)])
    conditions = status_conditions(raw, [*readiness, protected], NOW)
    status = ClusterBackupBankStatus(observed_generation=1, conditions=conditions)
    return Recorded(situation, {**raw, "status": status.dump()}, expected)


def record_cluster_banks() -> Iterator[Recorded]:
    yield unseen(CLUSTER_BACKUP_BANK)
    for reason in STATE_BY_REASON:
        yield record(reason or "protected", CURRENT, ready_conditions("Validated", "served"), reason)
    yield record("an outage", IN_PROGRESS, error_conditions(Unavailable("away")), "BankNotReady")
    yield record("an invalid schedule", FAILED, error_conditions(InvalidSpec("no schedule")), "NoPolicy")
