"""`cinderbank restore --undo`: gives claims the volumes back that a rollback has kept."""

from __future__ import annotations

import argparse
from functools import partial

from cinderbank.api.view import stored
from cinderbank.cli.backends.in_cluster import InCluster
from cinderbank.cli.cluster import command, say
from cinderbank.cli.output.formats import print_json
from cinderbank.cli.restore.confirm import PlanTable, show_sheet
from cinderbank.cli.restore.swap import Now, Proposal, require_one_set, selected, swap
from cinderbank.client.cluster import kind_and_name
from cinderbank.client.pvc import undo as undoing
from cinderbank.client.pvc.swaps import ClaimRestore, replacing
from cinderbank.client.restore.common_run import format_names
from cinderbank.client.spec_overrides import with_fields
from cinderbank.kube.objects import VOLUME_RESTORE, Raw


def undo(backend: InCluster, arguments: argparse.Namespace) -> int:
    """Returns the exit code."""
    return swap(backend.cluster, arguments, partial(_propose, backend, arguments))


def _propose(backend: InCluster, arguments: argparse.Namespace, now: Now) -> Proposal | None:
    if arguments.volumes:
        found = undoing.of_restore(now.history, kind_and_name(arguments.volumes[0])[1], now.volumes)
    else:
        found = undoing.of_claims(now.history, selected(backend.cluster, arguments, now.volumes).names, now.volumes)
    if not found.restores:
        _say_that_it_is_undone(arguments, found.already)
        return None
    specs = {each.claim: _spec(arguments, each, now.volumes.get(each.claim, "")) for each in found.restores}
    require_one_set(specs)
    plans = backend.plan({claim: spec for claim, spec in specs.items() if claim not in now.taken})
    rows = [
        {
            "claim": each.claim,
            "oldVolume": now.volumes.get(each.claim) or "(none)",
            "newVolume": each.swap.old_volume,
            "keptAt": each.swap.at,
            "undoes": each.title,
        }
        for each in found.restores
    ]
    is_possible = not any(each.problem for each in plans)
    return Proposal(specs if is_possible else {}, "claim oldVolume newVolume keptAt undoes", rows, plans, found.notes)


def _spec(arguments: argparse.Namespace, undone: ClaimRestore, volume: str) -> Raw:
    credentials = arguments.credentials or stored(undone.view.spec.cloud_credentials_ref)
    spec = {"source": {"undoRef": {"name": undone.name}}, "cloudCredentialsRef": dict(credentials)}
    return replacing(with_fields(VOLUME_RESTORE, spec, arguments.set), undone.claim, volume)


def _say_that_it_is_undone(arguments: argparse.Namespace, undos: list[ClaimRestore]) -> None:
    text = f"This is undone already, so nothing is changed: {format_names([each.claim for each in undos])}."
    if undos[0].undoes:
        text += f" {command(arguments, 'restore', '--undo', undos[0].title)} takes the undo back."
    if arguments.dry_run:
        show_sheet(PlanTable("", [], [text]), arguments)
        return
    say(text)
    if arguments.output == "json":
        print_json({"items": [each.raw for each in undos]})
