"""`cinderbank restore --all-pvcs --all-namespaces` for a ClusterBackupBank: shows the plan, and asks once."""

import time
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace

from cinderbank.api.view import ClusterBackupBank
from cinderbank.bank.bank import StoredBank
from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.select import request_of
from cinderbank.cli.bank_config.file import BankFile, open_store
from cinderbank.cli.bank_config.location import ClusterBank
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.object_lookup import format_age
from cinderbank.cli.output.formats import say
from cinderbank.cli.restore.confirm import confirm, print_plan
from cinderbank.cli.restore.options import RestoreOptions
from cinderbank.cli.restore.recovery_duration import duration_with_cluster_bank
from cinderbank.cli.restore.reserve import Recovery
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc import recovery_order
from cinderbank.client.pvc.all_namespaces import BANKS_TIMEOUT_SECONDS, wait_until_accepted
from cinderbank.client.pvc.cluster_recovery import ClusterRecovery
from cinderbank.client.pvc.preflight import read_preflight
from cinderbank.client.pvc.recovery_plan import RecoveryPlan, with_readiness_problems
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


def restore_cluster(cluster: Cluster, name: str, arguments: RestoreOptions) -> int:
    """Restore the namespaces of the ClusterBackupBank `name`, and return the exit code."""
    arguments = replace(arguments, bank=name)
    request = request_of(AllPvcsRequest, arguments)
    timeout_seconds = arguments.timeout or BANKS_TIMEOUT_SECONDS
    parent = wait_until_accepted(cluster, name, time.monotonic() + timeout_seconds)
    preflight = read_preflight(cluster, name, request.standby)
    if arguments.yes and not arguments.dry_run:
        # Missing chunks are only a warning for the user's decision. Listing all of them would delay the first restore.
        preflight = replace(preflight, checks_chunks=False)
    # No namespace has this UID as its name, so the configuration comes only from the ClusterBackupBank.
    place = ClusterBank(name, parent.metadata.uid, arguments.context, arguments.kubeconfig)
    with ExitStack() as opened:
        # This has a connection of its own to the API server.
        file, _ = cluster.outages.repeat(lambda: opened.enter_context(open_store(place)))
        planner = ClusterRecovery(OperatorBackend(cluster, arguments), _Bucket(file), name, request, preflight)
        return _preview_and_run(cluster, planner, parent, request, arguments)


def _preview_and_run(
    cluster: Cluster,
    planner: ClusterRecovery,
    parent: ClusterBackupBank,
    request: AllPvcsRequest,
    arguments: RestoreOptions,
) -> int:
    plan = planner.preview(arguments.exclude_namespace)
    new = planner.new_namespaces()
    shown = _with_preview_columns(with_readiness_problems(plan, request))
    lines = [("Namespaces to create:", ", ".join(new)), *(("Note:", text) for text in planner.notes())]
    duration = duration_with_cluster_bank(plan, parent)
    fields = {"clusterBank": parent.metadata.name, "newNamespaces": new, **duration.fields}
    print_plan(shown, arguments, fields, [*lines, *duration.lines])
    if arguments.dry_run:
        return FAILED if shown.would_fail else OK
    if plan.objects:
        counts = (len(new), "namespace"), (len(plan.objects), "new volume")
        what = " and ".join(format_count(count, noun) for count, noun in counts if count)
        if not confirm(f"Create {what}?", arguments):
            say("Nothing was restored.")
            return FAILED
    with Recovery(cluster, plan, request, arguments) as recovery:
        if plan.objects:
            say("Waiting for the BackupBanks of the namespaces.")
            _check_and_start(planner, recovery, time.monotonic() + arguments.timeout if arguments.timeout else None)
            plan = planner.merged()
            recovery.replace_plan(plan)
            print_plan(with_readiness_problems(plan, request), arguments)
        return recovery.finish(has_timed_out=planner.has_timed_out)


def _check_and_start(planner: ClusterRecovery, recovery: Recovery, deadline: float | None) -> None:
    """Start the first wave of each namespace as soon as the operator has checked that namespace."""
    first_wave = None
    with closing(planner.check(deadline)) as checks:
        for checked in checks:
            for plan in checked:
                if not plan.objects:
                    continue
                if first_wave is None:  # these dry runs have read the quota, also if this machine cannot
                    first_wave = recovery_order.first_wave(planner.merged())
                recovery.start(plan, recovery_order.may_start_early(plan, first_wave))
            if not checked:
                recovery.pause()


def _with_preview_columns(plan: RecoveryPlan) -> RecoveryPlan:
    rows = []
    for row in plan.rows:
        with_age = {**row, "age": format_age(row["snapshotAt"])}
        rows.append({column: with_age[column] for column in PREVIEW_COLUMNS.split()})
    return replace(plan, columns=PREVIEW_COLUMNS, rows=rows)
