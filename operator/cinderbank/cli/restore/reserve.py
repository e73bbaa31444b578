"""`cinderbank restore --all-pvcs` and `--reserve`: starts the restores, and reports when GitOps may sync."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import replace

from cinderbank.cli.backends.in_cluster import OperatorBackend, watch
from cinderbank.cli.backends.select import request_of
from cinderbank.cli.cluster import print_labeled, problem_lines
from cinderbank.cli.exit_codes import FAILED, OK, TRY_AGAIN
from cinderbank.cli.output.formats import print_json, say
from cinderbank.cli.progress import report_results
from cinderbank.cli.restore.confirm import print_reminders, review_plan
from cinderbank.client.advice import has_succeeded, is_stalled
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.pvc import recovery_order
from cinderbank.client.pvc.all_namespaces import problem_of
from cinderbank.client.pvc.existing_data import OTHER_BACKUP
from cinderbank.client.pvc.plan_reservations import assess_readiness, plan_reservations, with_readiness_problems
from cinderbank.client.restore.plan import RestorePlan, start_plan
from cinderbank.client.restore.requests import AllPvcsRequest, ReserveRequest
from cinderbank.client.suspension import is_suspended_here
from cinderbank.errors import CinderbankError, Unavailable, format_names
from cinderbank.kube.objects import VOLUME_RESTORE, Raw


def reserve(backend: OperatorBackend, arguments: argparse.Namespace) -> int:
    request = request_of(ReserveRequest if arguments.claim else AllPvcsRequest, arguments)
    plan = plan_reservations(backend, request)
    shown = with_readiness_problems(plan, request)
    if (code := review_plan(shown, arguments, asks=bool(plan.rows))) is not None:
        return code
    return run_reservations(backend.cluster, plan, request, arguments)


def run_reservations(
    cluster: Cluster, plan: RestorePlan, request: ReserveRequest, arguments: argparse.Namespace
) -> int:
    """Start the restores, wait if requested, print whether GitOps may create the PVCs, and return the exit code."""
    recovery = _Recovery(cluster, plan, arguments)
    recovery.run()
    return recovery.report(request)


class _Recovery:
    """The restores of one command. A label is NAMESPACE/PVC."""

    def __init__(self, cluster: Cluster, plan: RestorePlan, arguments: argparse.Namespace) -> None:
        self._api = cluster.api
        self._plan = plan
        self._arguments = arguments
        self._waits = bool(arguments.wait or arguments.timeout)
        self._began = time.monotonic()
        self._retired = recovery_order.retired_labels(plan)
        self._restores: dict[str, Raw] = {}
        for part in plan.namespaces.values():
            self._restores.update(part.existing)

    def run(self) -> None:
        earlier: set[str] = set()
        for wave in recovery_order.in_waves(self._plan):
            if new := sorted(wave - self._restores.keys()):
                if earlier:
                    say(f"Waiting for the other PVCs, which get the quota before these: {format_names(new)}.")
                if not self._wait_for(earlier):
                    return  # the time is over, and the same command continues
                if wave <= self._retired and self._live_without_volume():
                    break  # they would take the quota that the next attempt for those needs
                self._start(wave)
            earlier |= wave
        if self._waits:
            self._wait_for(self._restores.keys())

    def _start(self, labels: Collection[str]) -> None:
        for namespace, part in self._plan.namespaces.items():
            objects = {label: body for label, body in part.objects.items() if label in labels}
            created = start_plan(Cluster(self._api, namespace), replace(part, objects=objects))
            try:
                self._restores.update(zip(objects, created, strict=True))
            except CinderbankError as error:  # the command still follows the restores that were created
                lines = problem_lines(problem_of(error))
                print_labeled([("Not possible:", f"namespace {namespace}"), *lines], sys.stderr)

    def _wait_for(self, labels: Collection[str]) -> bool:
        """Show the progress of these restores. Return False if the command's time is over before all have settled."""
        for namespace, part in self._plan.namespaces.items():
            running = {
                label: it for label, it in self._of_part(part).items() if label in labels and not has_succeeded(it)
            }
            if not running:
                continue
            if self._arguments.all_namespaces:
                say(f"Namespace {namespace}:")
            cluster = Cluster(self._api, namespace)
            last = watch(cluster, _read_again(cluster, running.values()), self._arguments, _is_settled, self._began)
            self._restores.update(zip(running, last, strict=True))
        return all(_is_settled(raw) for label, raw in self._restores.items() if label in labels)

    def _of_part(self, part: RestorePlan) -> dict[str, Raw]:
        return {label: self._restores[label] for label in (*part.existing, *part.objects) if label in self._restores}

    def _not_started(self) -> set[str]:
        return self._plan.objects.keys() - self._restores.keys()

    def _not_restored(self) -> set[str]:
        return self._not_started() | {label for label, raw in self._restores.items() if not has_succeeded(raw)}

    def _live_without_volume(self) -> set[str]:
        return recovery_order.unplanned_live_labels(self._plan) | (self._not_restored() - self._retired)

    def report(self, request: ReserveRequest) -> int:
        plan = self._plan
        parts = {name: replace(part, existing=self._of_part(part)) for name, part in plan.namespaces.items()}
        readiness = assess_readiness(parts, request)
        self._print_restores(parts.values())
        if not all(map(_is_settled, self._restores.values())):
            say("The work continues in the cluster. Do not sync yet: run the same command with --wait first.")
            if self._waits:
                return TRY_AGAIN
            return FAILED if plan.problems or readiness.problems or self._not_started() else OK
        if failure := self._describe_failure():
            say(failure)
            return FAILED
        if suspended := [name for name in plan.namespaces if is_suspended_here(Cluster(self._api, name))]:
            scope = " --all-namespaces" if self._arguments.all_namespaces else ""
            say(
                f"The scheduled backups of these namespaces are suspended here: {format_names(suspended)}. If their"
                f" applications are going to run here, run `cinderbank resume{scope}`."
            )
        scope = " This applies only to the PVCs that you named." if request.claim else ""
        say(f"Every volume is reserved for its PVC, or bound to it. {readiness.verdict()}{scope}")
        return FAILED if readiness.problems else OK

    def _print_restores(self, parts: Iterable[RestorePlan]) -> None:
        restores: list[Raw] = []
        left_out: list[str] = []
        for part in parts:
            restores += part.existing.values()
            left_out += part.left_out
        if self._waits or any(map(is_stalled, restores)):
            report_results(restores, self._arguments.output)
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


def _read_again(cluster: Cluster, restores: Iterable[Raw]) -> list[Raw]:
    """Update restores that were last read before a long wait. Without a status, they would look ignored."""
    current = {}
    with suppress(Unavailable):  # `watch` waits for the API server
        current = {raw["metadata"]["uid"]: raw for raw in cluster.all(VOLUME_RESTORE)}
    return [current.get(raw["metadata"]["uid"], raw) for raw in restores]


def _is_settled(raw: Raw) -> bool:
    return has_succeeded(raw) or is_stalled(raw)
