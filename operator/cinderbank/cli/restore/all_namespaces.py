"""`cinderbank restore --all-pvcs --all-namespaces` for a ClusterBackupBank: shows the plan, and asks once."""

from __future__ import annotations

import argparse
import time
from dataclasses import dataclass, replace

from cinderbank.bank.bank import StoredBank
from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.select import request_of
from cinderbank.cli.bank_config.file import BankFile, open_store
from cinderbank.cli.bank_config.location import ClusterBank
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.object_lookup import format_age
from cinderbank.cli.output.formats import say
from cinderbank.cli.restore.confirm import confirm, print_plan
from cinderbank.cli.restore.reserve import run_reservations
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.all_namespaces import BANKS_TIMEOUT_SECONDS, wait_until_accepted
from cinderbank.client.pvc.plan_cluster_restore import ClusterRestorePlanner
from cinderbank.client.pvc.plan_reservations import with_readiness_problems
from cinderbank.client.pvc.preflight import read_preflight
from cinderbank.client.restore.plan import RestorePlan
from cinderbank.client.restore.requests import AllPvcsRequest
from cinderbank.errors import format_count
from cinderbank.stores.opening import Store

PREVIEW_COLUMNS = "namespace claim site snapshotAt age backupID sizeBytes"


@dataclass(frozen=True, slots=True)
class _Bucket:
    file: BankFile

    def store(self, prefix: str) -> Store:
        return self.file.model_copy(update={"prefix": prefix}).store()

    def bank(self, store: Store) -> StoredBank:
        return self.file.bank(store, writes=False)


def restore_cluster(cluster: Cluster, name: str, arguments: argparse.Namespace) -> int:
    """Restore the namespaces of the ClusterBackupBank `name`, and return the exit code."""
    arguments = argparse.Namespace(**vars(arguments) | {"bank": name})
    request = request_of(AllPvcsRequest, arguments)
    timeout_seconds = arguments.timeout or BANKS_TIMEOUT_SECONDS
    parent = wait_until_accepted(cluster, name, time.monotonic() + timeout_seconds)
    # If nobody reads the preview, its checks would only delay those of the operator.
    is_reviewed = arguments.dry_run or not arguments.yes
    preflight = read_preflight(cluster, name, request.standby) if is_reviewed else None
    planner = ClusterRestorePlanner(OperatorBackend(cluster, arguments), name, request, preflight)
    # No namespace has this UID as its name, so the configuration comes only from the ClusterBackupBank.
    with open_store(ClusterBank(name, parent.metadata.uid, arguments.context, arguments.kubeconfig)) as (file, _):
        plan = planner.preview(_Bucket(file), arguments.exclude_namespace)
    new = planner.new_namespaces()
    shown = _with_preview_columns(with_readiness_problems(plan, request))
    lines = [("Namespaces to create:", ", ".join(new)), *(("Note:", text) for text in planner.notes())]
    print_plan(shown, arguments, {"clusterBank": name, "newNamespaces": new}, lines)
    if arguments.dry_run:
        return FAILED if shown.problems else OK
    if plan.objects:
        counts = (len(new), "namespace"), (len(plan.objects), "new volume")
        what = " and ".join(format_count(count, noun) for count, noun in counts if count)
        if not confirm(f"Create {what}?", arguments):
            say("Nothing was restored.")
            return FAILED
        deadline = time.monotonic() + timeout_seconds
        plan = planner.prepare(deadline, say)
        arguments.timeout = arguments.timeout and max(deadline - time.monotonic(), 1)
        print_plan(with_readiness_problems(plan, request), arguments)
    return run_reservations(cluster, plan, request, arguments)


def _with_preview_columns(plan: RestorePlan) -> RestorePlan:
    rows = []
    for row in plan.rows:
        with_age = {**row, "age": format_age(row["snapshotAt"])}
        rows.append({column: with_age[column] for column in PREVIEW_COLUMNS.split()})
    return replace(plan, columns=PREVIEW_COLUMNS, rows=rows)
