"""`cinderbank restore --replace`: takes claims back to the backups of one run."""

from __future__ import annotations

import argparse
from collections.abc import Mapping
from datetime import datetime
from functools import partial

from cinderbank.cli.backends.in_cluster import InCluster
from cinderbank.cli.restore.confirm import require_one_volume
from cinderbank.cli.restore.swap import Now, Proposal, require_one_set, selected, swap
from cinderbank.client.pvc.lookup import require_room
from cinderbank.client.pvc.swaps import replacing
from cinderbank.client.restore import common_run
from cinderbank.client.restore.dry_run import Planned
from cinderbank.client.run_specs import claim_spec, claims_named, old_namespace
from cinderbank.client.spec_overrides import merged
from cinderbank.facts import GIB
from cinderbank.kube.objects import Raw

COLUMNS = "claim oldVolume site snapshotAt backupID type zone sizeBytes transferBytes"


def replace(backend: InCluster, arguments: argparse.Namespace) -> int:
    """Returns the exit code."""
    return swap(backend.cluster, arguments, partial(_propose, backend, arguments))


def _propose(backend: InCluster, arguments: argparse.Namespace, now: Now) -> Proposal:
    found = selected(backend.cluster, arguments, now.volumes)
    sources = claims_named(arguments, backend.namespace) or {
        name: (old_namespace(arguments, backend.namespace), name) for name in found.names
    }
    require_one_volume(sources, arguments)
    require_one_set(sources)

    def swapping(spec: Raw, claim: str) -> Raw:
        return replacing(spec, claim, now.volumes.get(claim, ""))

    def planner(times: Mapping[str, datetime | None]) -> list[Planned]:
        specs = {}
        for claim, until in times.items():
            spec = claim_spec(arguments, backend.bank_name, backend.credentials, sources[claim], until)
            without_claim = merged(spec, {"target": {"persistentVolumeClaim": None}})
            specs[claim] = without_claim if claim in now.taken else swapping(spec, claim)
        return backend.plan(specs)

    newest = backend.with_lost(planner(dict.fromkeys(sources)))
    # Only the lack of a backup excuses the claim of a replica that is scaled down.
    idle = [it for it in newest if it.label in found.idle and (not it.problem or it.problem.reason == "NoBackupFits")]
    plans, specs, notes = [each for each in newest if each not in idle], {}, []
    if not any(each.problem for each in plans):
        if arguments.mixed_runs:
            plans += [each for each in idle if not each.problem]
        else:
            plans = common_run.of_one_run(plans, planner)
            plans += common_run.in_same_run(plans, idle, planner)
        require_room(found, {each.label: each.row["sizeBytes"] // GIB for each in plans})
        warnings = common_run.apart(plans)
        plans = [each.noting(warnings) for each in plans]
        specs = {each.label: swapping(each.body["spec"], each.label) for each in plans}
        if left := [each.label for each in idle if each.label not in specs]:
            notes.append(
                f"these claims of scaled-down replicas have no such backup, and stay: {common_run.format_names(left)}"
            )
    rows = [
        each.row | {"claim": each.label, "oldVolume": now.volumes.get(each.label) or "(none)"}
        for each in plans
        if not each.problem
    ]
    return Proposal(specs, COLUMNS, rows, plans, notes)
