"""`cinderbank restore --all-pvcs` and `--reserve`: starts the restores, and reports when GitOps may sync."""

import sys
import time
from collections.abc import Iterable, Mapping, Set
from dataclasses import replace
from datetime import UTC, datetime

from cinderbank.cli.backends.in_cluster import OperatorBackend, has_waited_enough
from cinderbank.cli.backends.select import request_of
from cinderbank.cli.cluster import print_labeled, problem_lines
from cinderbank.cli.exit_codes import FAILED, OK, TRY_AGAIN
from cinderbank.cli.output.formats import print_json, say
from cinderbank.cli.progress import ProgressDisplay, report_results
from cinderbank.cli.restore.confirm import print_reminders, review_plan
from cinderbank.cli.restore.options import RestoreOptions
from cinderbank.cli.restore.recovery_duration import PlanDuration, duration_with_own_banks
from cinderbank.cli.restore.recovery_progress import RecoveryProgress
from cinderbank.client.advice import ObjectProblem, has_failed, has_succeeded, is_stalled
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.poll_timer import PollTimer
from cinderbank.client.pvc import recovery_order, stalled_restores
from cinderbank.client.pvc.all_namespaces import problem_of
from cinderbank.client.pvc.existing_data import OTHER_BACKUP
from cinderbank.client.pvc.recovery import plan_recovery
from cinderbank.client.pvc.recovery_plan import NamespacePlan, RecoveryPlan, assess_readiness, with_readiness_problems
from cinderbank.client.pvc.recovery_restores import RecoveryRestores
from cinderbank.client.pvc.reserved_volumes import VOLUMES_UNCHECKED, lost_reservations
from cinderbank.client.restore.losses import lost_properties
from cinderbank.client.restore.planner import start_restores
from cinderbank.client.restore.requests import AllPvcsRequest, ReserveRequest
from cinderbank.client.suspension import is_suspended_here
from cinderbank.client.times import format_local_and_utc
from cinderbank.errors import CinderbankError, Forbidden, KubeAuthRefused, Unavailable, format_names
from cinderbank.kube.objects import Raw
from cinderbank.runs.quota import QUOTA_CACHE_TTL

_RECHECK_SECONDS = 10.0
"""How long the operator gets to check stalled restores again."""


def reserve(backend: OperatorBackend, arguments: RestoreOptions) -> int:
    request = request_of(ReserveRequest if arguments.pvc else AllPvcsRequest, arguments)
    plan = plan_recovery(backend, request)
    shown = with_readiness_problems(plan, request)
    duration = duration_with_own_banks(plan, backend.cluster) if arguments.all_namespaces else PlanDuration()
    code = review_plan(shown, arguments, asks=bool(plan.rows), fields=duration.fields, lines=duration.lines)
    if code is not None:
        return code
    with Recovery(backend.cluster, plan, request, arguments) as recovery:
        return recovery.finish()


class Recovery:
    """The restores of one command. Use it in a `with` block. A label is NAMESPACE/PVC."""

    def __init__(
        self, cluster: Cluster, plan: RecoveryPlan, request: ReserveRequest, arguments: RestoreOptions
    ) -> None:
        self._cluster = cluster
        self._api = cluster.api
        self._plan = plan
        self._request = request
        self._arguments = arguments
        self._waits = bool(arguments.wait or arguments.timeout)
        self._began = time.monotonic()
        self._poll_timer = PollTimer()
        self._attempted: set[str] = set()
        self._followed = RecoveryRestores(cluster.api, self._on_read)
        self._restores = self._followed.by_label
        self._progress = RecoveryProgress()
        self._progress.expect(_transfer_bytes(plan))
        for label in _refused_pvcs(plan):
            self._progress.give_up(label)
        for label, raw in _existing(plan).items():
            self._progress.count(label, raw)
        # The few PVCs that a user names get a line each.
        self._details = ProgressDisplay() if request.pvc else None

    def __enter__(self) -> Recovery:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._progress.clear()
        if kind is not None and issubclass(kind, KeyboardInterrupt | Unavailable | KubeAuthRefused):
            # Only this command starts the later namespaces and waves, so waiting for the operator is not enough.
            say(
                "The restores that have begun continue in the cluster, but no others start. Do not sync yet: run the"
                " same command again."
            )

    def replace_plan(self, checked: RecoveryPlan) -> None:
        """Continue with the plan that the operator has checked, instead of its preview."""
        self._progress.clear()
        dropped = self._plan.objects.keys() - checked.objects.keys()
        for label in dropped | _refused_pvcs(checked):
            self._progress.give_up(label)
        self._progress.expect(_transfer_bytes(checked))
        self._plan = checked

    def start(self, plan: RecoveryPlan, labels: Set[str]) -> None:
        """Create those restores of a checked plan that have these labels."""
        self._progress.expect(_transfer_bytes(plan))
        for namespace, part in plan.namespaces.items():
            objects = {label: body for label, body in part.objects.items() if label in labels}
            self._attempted.update(objects)
            created = start_restores(Cluster(self._api, namespace), objects.values())
            try:
                for label, raw in zip(objects, created, strict=True):
                    self._follow(label, raw)
            except CinderbankError as error:  # the command still follows the restores that were created
                self._progress.clear()
                lines = problem_lines(problem_of(error))
                print_labeled([("Not possible:", f"namespace {namespace}"), *lines], sys.stderr)
                for label in objects.keys() - self._restores.keys():
                    self._progress.give_up(label)

    def pause(self) -> None:
        """Wait for a moment, and show the progress."""
        self._cluster.pause()
        if self._poll_timer.is_due():
            with self._poll_timer.polling():
                self._followed.poll()
        if self._details is None:
            self._progress.show(time.monotonic())
        elif self._restores:
            self._details.show([*self._restores.values()])

    def finish(self, *, has_timed_out: bool = False) -> int:
        """Start the remaining restores, wait if requested, print whether GitOps may create the PVCs, and return the
        exit code. `has_timed_out` means that the time was over before all namespaces were checked."""
        for label, raw in _existing(self._plan).items():
            self._follow(label, raw)
        if not has_timed_out:
            self._recheck_stalled()
        is_settled = not has_timed_out and self._start_waves()
        if is_settled and (self._waits or not self._followed.unsettled):
            is_settled = self._wait_for(set(self._restores))
        self._progress.clear()
        if self._waits and self._restores and self._details is None:
            say(self._progress.line(time.monotonic()))
        return self._report(is_settled=is_settled and not self._followed.unsettled)

    def _follow(self, label: str, raw: Raw) -> None:
        self._attempted.add(label)
        self._followed.put(label, raw)
        self._progress.count(label, raw)

    def _on_read(self, label: str, raw: Raw | None) -> None:
        if raw is None:
            self._progress.give_up(label)
            self._progress.clear()
            say(f"The VolumeRestore of {label} was deleted.")
        elif self._details is None:
            self._progress.count(label, raw)
            self._progress.report_problems(label, raw)

    def _recheck_stalled(self) -> None:
        """Renew the status of an earlier command's stalled restores, because the user may have corrected the cause."""
        began = time.monotonic()
        if not stalled_restores.request_reconciliation(self._cluster, self._stalled_earlier()):
            return
        self._progress.clear()
        say("Waiting for the operator to check the stalled restores again.")
        self._read_all_after(_RECHECK_SECONDS)
        if any(map(stalled_restores.lacks_quota, self._stalled_earlier())):
            # The operator may have reused a reading from just before the quota was raised. Ask again when that expires.
            self._sleep_until(began + QUOTA_CACHE_TTL.total_seconds())
            stalled_restores.request_reconciliation(self._cluster, self._stalled_earlier())
            self._read_all_after(_RECHECK_SECONDS)

    def _stalled_earlier(self) -> list[Raw]:
        labels = _existing(self._plan).keys() & self._restores.keys()
        if self._live_without_volume():
            labels -= self._retired  # they would take the quota that the live PVCs need
        restores = [self._restores[label] for label in sorted(labels)]
        return [raw for raw in restores if stalled_restores.may_recover(raw)]

    def _read_all_after(self, seconds: float) -> None:
        self._sleep_until(time.monotonic() + seconds)
        self._followed.read_all()

    def _sleep_until(self, deadline: float) -> None:
        """Sleep until this monotonic time, or until --timeout has passed."""
        if self._arguments.timeout:
            deadline = min(deadline, self._began + self._arguments.timeout)
        while time.monotonic() < deadline:
            self._cluster.pause()

    def _start_waves(self) -> bool:
        """Start each wave after the earlier ones have settled. Return False if the command's time is over first."""
        earlier: set[str] = set()
        for wave in recovery_order.in_waves(self._plan):
            if new := wave - self._attempted:
                if earlier:
                    self._progress.clear()
                    say(f"Waiting for the other PVCs, which get the quota before these: {format_names(sorted(new))}.")
                    if not self._wait_for(earlier):
                        return False  # the same command continues
                if wave <= self._retired and self._live_without_volume():
                    for label in self._not_started():
                        self._progress.give_up(label)
                    break  # they would take the quota that the next attempt for those needs
                self.start(self._plan, new)
            earlier |= wave
        return True

    def _wait_for(self, labels: Set[str]) -> bool:
        """Show the progress until these restores have settled. Return False if the command's time is over first."""
        followed = self._followed

        def is_confirmed() -> bool:
            return followed.read_all() and labels.isdisjoint(followed.unsettled)

        while not (labels.isdisjoint(followed.unsettled) and is_confirmed()):
            if has_waited_enough(self._restores.values(), self._arguments, self._began, followed.changed_at):
                return is_confirmed()
            followed.outages.endure()
            self.pause()
        return True

    @property
    def _retired(self) -> set[str]:
        return recovery_order.retired_labels(self._plan)

    def _of_part(self, part: NamespacePlan) -> dict[str, Raw]:
        return {label: self._restores[label] for label in (*part.running, *part.objects) if label in self._restores}

    def _not_started(self) -> set[str]:
        return self._plan.objects.keys() - self._restores.keys()

    def _not_restored(self) -> set[str]:
        succeeded = {label for label, raw in self._restores.items() if has_succeeded(raw)}
        return self._attempted.union(self._plan.objects) - succeeded

    def _live_without_volume(self) -> set[str]:
        return recovery_order.unplanned_live_labels(self._plan) | (self._not_restored() - self._retired)

    def _report(self, *, is_settled: bool) -> int:
        request = self._request
        plan = self._plan
        parts = {name: replace(part, running=self._of_part(part)) for name, part in plan.namespaces.items()}
        readiness = assess_readiness(parts, request)
        losses = lost_properties(self._restores.values(), is_accepted=self._arguments.allow_incomplete)
        self._print_restores(parts.values(), losses)
        if not is_settled:
            say("The work continues in the cluster. Do not sync yet: run the same command with --wait first.")
            if self._waits:
                return TRY_AGAIN
            # A restore that has started early can fail while later namespaces are still checked.
            is_any_stopped = any(is_stalled(each) or has_failed(each) for each in self._restores.values())
            return FAILED if plan.problems or readiness.problems or self._not_started() or is_any_stopped else OK
        # The PersistentVolumes come first, because some failures say that all other PVCs have their volumes.
        if failure := self._check_persistent_volumes() or self._describe_failure():
            if retry_at := stalled_restores.last_retry_at(self._restores.values(), datetime.now(UTC)):
                say(
                    f"The operator retries the stalled restores by itself, by {format_local_and_utc(retry_at)}. Until"
                    " then, they may still report a cause that you have corrected."
                )
            say(failure)
            return FAILED
        if suspended := [name for name in plan.namespaces if is_suspended_here(Cluster(self._api, name))]:
            scope = " --all-namespaces" if self._arguments.all_namespaces else ""
            say(
                f"The scheduled backups of these namespaces are suspended here: {format_names(suspended)}. If their"
                f" applications are going to run here, run `cinderbank resume{scope}`."
            )
        scope = " This applies only to the PVCs that you named." if request.pvc else ""
        say(f"Every volume is reserved for its PVC, or bound to it. {readiness.verdict()}{scope}")
        return FAILED if readiness.problems or losses else OK

    def _print_restores(self, parts: Iterable[NamespacePlan], losses: Mapping[str, ObjectProblem]) -> None:
        restores: list[Raw] = []
        left_out: list[str] = []
        for part in parts:
            restores += part.running.values()
            left_out += part.left_out
        if self._waits or losses or any(map(is_stalled, restores)):
            report_results(restores, self._arguments.output, losses)
        elif self._arguments.output == "json":
            print_json({"items": restores})
        elif restores:
            print(*map(title, restores), sep="\n", flush=True)
        if restores:
            print_reminders(self._plan)
        if left_out:
            say(f"These retired or ephemeral PVCs were left out: {format_names(left_out)}.")
        if (held := sorted(self._not_started() & self._retired)) and self._live_without_volume():
            say(
                f"These retired PVCs are restored only after all others: {format_names(held)}. To restore one now, use"
                " --reserve --pvc NAME."
            )

    def _check_persistent_volumes(self) -> str | None:
        """Return why the sync must not begin, although every restore reports that its volume is reserved."""
        try:
            lost = lost_reservations(self._api, self._restores)
        except Forbidden:
            say(f"Warning: {VOLUMES_UNCHECKED}.")
            return None
        if not lost:
            return None
        return (
            f"Do not sync yet: the PersistentVolumes of these PVCs were deleted or taken: {format_names(lost)}. Their"
            " restores end within five minutes. Then run the same command again."
        )

    def _describe_failure(self) -> str | None:
        problems = self._plan.problems
        if other := [label for label, each in problems.items() if each.reason == OTHER_BACKUP]:
            return f"Do not sync yet: these PVCs have another backup than this command would restore: {format_names(other)}."
        failed = self._not_restored().union(problems)
        if not failed:
            return None
        if failed <= recovery_order.original_labels(self._plan):
            return f"These PVCs keep their original volumes, and were not restored: {format_names(sorted(failed))}."
        if failed <= self._retired:
            return (
                f"Every live PVC has its volume, but these retired PVCs have none: {format_names(sorted(failed))}. If"
                " you do not need them, cancel their restores, and run the same command with --skip-retired."
            )
        return (
            "Not every PVC has its restored volume, so a PVC that is created now may get an empty volume."
            " Follow the advice above, or run the same command to retry."
        )


def _existing(plan: RecoveryPlan) -> dict[str, Raw]:
    restores: dict[str, Raw] = {}
    for part in plan.namespaces.values():
        restores.update(part.running)
    return restores


def _refused_pvcs(plan: RecoveryPlan) -> set[str]:
    """The other problems of a plan are about a whole namespace or a volume, whose PVCs are not known."""
    return {label for label in plan.problems if "/" in label}


def _transfer_bytes(plan: RecoveryPlan) -> dict[str, int]:
    return {f"{row['namespace']}/{row['claim']}": row["transferBytes"] for row in plan.rows}
