"""`cinderbank restore --all-pvcs` and `--reserve`: starts the restores, and reports when GitOps may sync."""

from __future__ import annotations

import argparse
import sys
import time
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
from cinderbank.client.pvc.all_namespaces import problem_of
from cinderbank.client.pvc.existing_data import OTHER_BACKUP
from cinderbank.client.pvc.plan_reservations import assess_readiness, plan_reservations, with_readiness_problems
from cinderbank.client.restore.plan import RestorePlan, start_plan
from cinderbank.client.restore.requests import AllPvcsRequest, ReserveRequest
from cinderbank.errors import CinderbankError, format_names
from cinderbank.kube.objects import Raw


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
    code, parts = FAILED if plan.problems else OK, {}
    for namespace, part in plan.namespaces.items():
        restores = dict(part.existing)
        try:
            restores.update(zip(part.objects, start_plan(Cluster(cluster.api, namespace), part), strict=True))
        except CinderbankError as error:
            print_labeled([("Not possible:", f"namespace {namespace}"), *problem_lines(problem_of(error))], sys.stderr)
            code = FAILED
        parts[namespace] = replace(part, existing=restores)
    return report_readiness(cluster, replace(plan, namespaces=parts), request, arguments, code)


def report_readiness(
    cluster: Cluster, plan: RestorePlan, request: ReserveRequest, arguments: argparse.Namespace, code: int
) -> int:
    """Wait for the restores if requested, print whether GitOps may create the PVCs, and return the exit code."""
    parts = dict(plan.namespaces)
    began, waits = time.monotonic(), bool(arguments.wait or arguments.timeout)
    for namespace, part in parts.items():
        if waits and part.existing:
            if arguments.all_namespaces:
                say(f"Namespace {namespace}:")
            last = watch(Cluster(cluster.api, namespace), [*part.existing.values()], arguments, _is_settled, began)
            parts[namespace] = replace(part, existing=dict(zip(part.existing, last, strict=True)))
    restores = [raw for part in parts.values() for raw in part.existing.values()]
    if waits:
        code = report_results(restores, arguments.output) or code
    elif arguments.output == "json":
        print_json({"items": restores})
    elif restores:
        print(*map(title, restores), sep="\n", flush=True)
    readiness = assess_readiness(parts, request)
    if restores:
        print_reminders(plan)
    if not all(map(_is_settled, restores)):
        say("The work continues in the cluster. Do not sync yet: run the same command with --wait first.")
        return TRY_AGAIN if waits else FAILED if readiness.problems else code
    if other := [label for label, each in plan.problems.items() if each.reason == OTHER_BACKUP]:
        say(f"Do not sync yet: these PVCs have another backup than this command would restore: {format_names(other)}.")
        return FAILED
    if code or not all(map(has_succeeded, restores)):
        say(
            "Not every PVC has its restored volume, so a PVC that is created now may get an empty volume."
            " Follow the advice above, or run the same command to retry."
        )
        return FAILED
    scope = " This applies only to the PVCs that you named." if request.claim else ""
    say(f"Every volume is reserved for its PVC, or bound to it. {readiness.verdict()}{scope}")
    return FAILED if readiness.problems else OK


def _is_settled(raw: Raw) -> bool:
    return has_succeeded(raw) or is_stalled(raw)
