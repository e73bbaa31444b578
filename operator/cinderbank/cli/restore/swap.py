"""Asks for a swap of volumes, creates its VolumeRestores and follows them: what `--replace` and `--undo` share.

The operator does the swap. `client/pvc/swaps.py` says how a repeated command finds what an earlier one has begun.
"""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import redirect_stdout, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime

from cinderbank.cli.backends.in_cluster import follow, watch
from cinderbank.cli.backends.restarted_pods import wait_for_pods
from cinderbank.cli.cluster import command, print_labeled, say
from cinderbank.cli.exit_codes import FAILED, OK, TRY_AGAIN
from cinderbank.cli.output.formats import Row, print_table
from cinderbank.cli.restore.confirm import FIRST_BACKUP_IS_FULL, PlanTable, asked, show_sheet
from cinderbank.client.advice import is_ready, is_stalled
from cinderbank.client.cluster import Cluster
from cinderbank.client.creation import create_once
from cinderbank.client.pvc import lookup
from cinderbank.client.pvc.lookup import Selected
from cinderbank.client.pvc.swaps import REPORTED_ANNOTATION, ClaimRestore, History, Swap, digest, members
from cinderbank.client.restore.common_run import format_names
from cinderbank.client.restore.dry_run import Planned
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.restore.pvc_state import MOST_MEMBERS

_OF_ORDER = (
    *("undo", "volumes", "statefulset", "selector", "to_claim", "as_of_text", "site", "tag", "mixed_runs"),
    *("bank", "credentials", "name", "type", "zone", "size_gib", "set"),
    *("map_namespace", "map_class", "map_type", "map_zone"),
)
"""The arguments that say what is wanted, besides --claim. --as-of counts as it was typed: "1 hour ago" is the same order
a minute later."""


@dataclass(frozen=True, slots=True)
class Now:
    """What a proposal is made from."""

    history: History
    volumes: Mapping[str, str]
    """The PersistentVolume of each claim."""
    taken: Collection[str] = ()
    """Claims that an incomplete set of this order has. A dry run into them would warn of it."""


@dataclass(frozen=True, slots=True)
class Proposal:
    specs: Mapping[str, Raw]
    """By claim, without the set. Empty if the swap is not possible."""
    columns: str
    rows: Sequence[Row]
    plans: Sequence[Planned]
    notes: Sequence[str] = field(default_factory=tuple)


Proposer = Callable[[Now], Proposal | None]
"""Returns None after it has said that nothing is left to do."""


def selected(cluster: Cluster, arguments: argparse.Namespace, existing: Collection[str]) -> Selected:
    """The claims of --statefulset or --selector, else the names of --claim."""
    if arguments.statefulset:
        return lookup.by_stateful_set(cluster, arguments.statefulset, existing)
    if arguments.selector:
        return lookup.by_labels(cluster, arguments.selector)
    return Selected(sorted({each.rpartition("/")[2] for each in arguments.claim}))


def require_one_set(claims: Collection[str]) -> None:
    if len(claims) > MOST_MEMBERS:
        raise InvalidSpec(f"these are {len(claims)} claims, and one restart swaps at most {MOST_MEMBERS}; select fewer")


def swap(cluster: Cluster, arguments: argparse.Namespace, propose: Proposer) -> int:
    """Continues the swap that these arguments have begun, or begins one. Returns the exit code."""
    order = digest(sorted(set(arguments.claim)), {name: it for name in _OF_ORDER if (it := vars(arguments).get(name))})
    while True:
        history, volumes = History(cluster.all(VOLUME_RESTORE)), lookup.volumes_of_claims(cluster)
        begun = history.unfinished(order)
        if begun and begun.is_at_work:
            return _continue(cluster, arguments, begun, "has begun this already, and the operator is at work")
        if not begun and (done := history.unreported(order, volumes, datetime.now(UTC))):
            state = "has begun this, and the operator has completed it meanwhile, so nothing is swapped a second time"
            return _continue(cluster, arguments, done, state)
        if begun is None or not begun.is_failing or arguments.dry_run:
            proposal = propose(Now(history, volumes, begun.claims if begun else ()))
            if proposal is None:
                return OK
            if begun is None or arguments.dry_run or begun.agrees_with(proposal.specs):
                name = begun.name if begun else history.new_set_name(order, proposal.specs)
                history.require_free(proposal.specs, begun)
                return _begin(cluster, arguments, proposal, members(name, order, proposal.specs))
        if not _cancel(cluster, arguments, begun):
            return TRY_AGAIN


def _continue(cluster: Cluster, arguments: argparse.Namespace, found: Swap, state: str) -> int:
    text = f"An earlier command {state}: {format_names([each.title for each in found.members])}."
    if arguments.dry_run:
        show_sheet(PlanTable("", [], [f"{text} Without --dry-run this command only shows the result."]), arguments)
        return OK
    say(text)
    return _follow(cluster, arguments, [each.raw for each in found.members])


def _cancel(cluster: Cluster, arguments: argparse.Namespace, found: Swap) -> bool:
    """Returns True once all members have ended."""
    say(f"An earlier command has left a set that cannot continue. It is canceled first: {format_names(found.claims)}.")
    for each in found.members:
        if not each.has_ended and not each.is_given_up:
            cluster.api.merge_patch(cluster.path(each.raw), {"spec": {"cancel": True}})
    ended = watch(cluster, [each.raw for each in found.members], arguments, lambda raw: ClaimRestore(raw).has_ended)
    if left := [it.title for it in map(ClaimRestore, ended) if not it.has_ended]:
        say(f"The clean-up of {format_names(left)} has not ended. Run this command again.")
    return not left


def _begin(cluster: Cluster, arguments: argparse.Namespace, proposal: Proposal, bodies: Mapping[str, Raw]) -> int:
    pods = lookup.users_of(cluster, bodies) if bodies else []
    names, notes = [each.name for each in pods], [*proposal.notes]
    if arguments.undo and (lone := [each.name for each in pods if not each.returns]):  # other plans say so themselves
        notes.append(f"no controller creates these Pods again after they are deleted: {', '.join(lone)}")
    sheet = PlanTable.of(proposal.columns, proposal.rows, proposal.plans, notes)
    lines = [
        ("Pods that restart:", ", ".join(names) or "none"),
        ("Note:", "" if arguments.undo else FIRST_BACKUP_IS_FULL),
    ]
    show_sheet(sheet, arguments, {"pods": names}, lines if bodies else ())
    if arguments.dry_run:
        return OK if bodies else FAILED
    restart = f"{len(pods)} Pod{'s' * (len(pods) != 1)}" if pods else "the Pods that use them by then"
    question = f"Swap the volumes of {len(bodies)} claim{'s' * (len(bodies) > 1)}, and restart {restart}?"
    if not bodies or not asked(f"{question} The present volumes are kept.", arguments):
        say("Nothing was changed.")
        return FAILED
    try:
        created = [create_once(cluster, each) for each in bodies.values()]
    except BaseException:
        say("Nothing is swapped while a VolumeRestore of the set is missing. The same command continues.")
        raise
    return _follow(cluster, arguments, created)


def _follow(cluster: Cluster, arguments: argparse.Namespace, restores: list[Raw]) -> int:
    began = time.monotonic()

    def finish(found: Sequence[Raw]) -> int:
        _say_what_is_kept(arguments, [ClaimRestore(raw) for raw in found if is_ready(raw)])
        if all(map(is_ready, found)):
            if code := wait_for_pods(cluster, found, arguments, began):
                return code  # not marked as reported, so the same command looks again and does not swap again
            note = {"metadata": {"annotations": {REPORTED_ANNOTATION: "true"}}}
            with suppress(CinderbankError):  # the next command then only repeats the result
                cluster.api.merge_patch(cluster.path(found[0]), note)
        elif not any(ClaimRestore(raw).is_given_up for raw in found):
            cancel = command(arguments, "cancel", ClaimRestore(found[0]).title)
            say("The operator swaps the volumes and restarts the Pods as soon as it can, also without this command.")
            say(f"The same command follows it. Until a Pod starts on a new volume, {cancel} reverts the whole set.")
        return OK

    def gives_up(found: Sequence[Raw]) -> bool:
        """The others wait for a member that needs the user."""
        return any(is_stalled(raw) and not ClaimRestore(raw).is_given_up for raw in found)

    return follow(cluster, restores, arguments, is_stalled, finish, gives_up)


def _say_what_is_kept(arguments: argparse.Namespace, completed: Sequence[ClaimRestore]) -> None:
    kept = [each for each in completed if each.swap.old_volume]
    if not kept:
        return
    with redirect_stdout(sys.stderr if arguments.output == "json" else sys.stdout):
        print("\nThe volumes that the claims had are kept until you delete them (docs/rollback.md):")
        rows = ({"claim": it.claim, "kept": it.swap.old_volume, "volumeID": it.swap.old_volume_id} for it in kept)
        print_table("claim kept volumeID", rows)
        print_labeled([("To go back:", command(arguments, "restore", "--undo", kept[0].title))], width=12)
