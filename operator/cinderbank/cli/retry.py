"""The command `cinderbank retry`."""

from __future__ import annotations

import argparse

from cinderbank.api.view import VolumeBackup
from cinderbank.cli.cluster import OBJECTS, SET, cluster_of, say
from cinderbank.cli.command import AGREEMENT, CLUSTER, OUTPUT, options
from cinderbank.cli.in_cluster import named_runs, start
from cinderbank.cli.look import run_of
from cinderbank.cli.where import TIMEOUT, WAIT
from cinderbank.client.advice import has_failed
from cinderbank.client.cluster import new, title
from cinderbank.client.one_run import some
from cinderbank.client.specs import merged, with_fields
from cinderbank.client.swaps import ClaimRestore, History, repeated
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE, Raw
from cinderbank.lineage import BATCH_TAG


@options(OBJECTS, SET, AGREEMENT, WAIT, TIMEOUT, *CLUSTER, OUTPUT)
def retry(arguments: argparse.Namespace) -> int:
    """Repeat failed or canceled backups and restores, as new objects with the same spec.
    A restore that swaps volumes is repeated with its whole set.

    Examples:
      cinderbank retry backup/db-x7k2p --set transport=Raw --wait
    """
    cluster, bodies, swapping = cluster_of(arguments), [], set[str]()
    for raw in named_runs(cluster, arguments.objects):
        run = run_of(raw)
        if not has_failed(raw):
            raise InvalidSpec(f"{title(raw)} is {run.status.phase}; only a Failed or Canceled object can be repeated")
        if raw["kind"] == VOLUME_RESTORE and ClaimRestore(raw).is_swap:
            swapping.add(run.metadata.name)
            continue
        spec = with_fields(raw["kind"], spec_alone(raw), arguments.set)
        if raw["spec"].keys() & {"set", "server"}:
            say(f"{title(raw)} is repeated as a single volume. To have its server or set, back up all volumes again.")
        bodies.append(new(raw["kind"], run.metadata.generate_name or run.metadata.name, spec))
    if swapping:
        again = repeated(History(cluster.all(VOLUME_RESTORE)), swapping, arguments.set)
        say(f"This swaps the volumes of {some([ClaimRestore(each).claim for each in again])}, and restarts their Pods.")
        bodies += again
    return start(cluster, bodies, arguments)


def spec_alone(raw: Raw) -> Raw:
    """The spec of a repeat. A later snapshot must not complete the set of a server, or the run of one command."""
    removed: Raw = {"cancel": None, "server": None, "set": None}
    if raw["kind"] == VOLUME_BACKUP and BATCH_TAG in VolumeBackup(raw).spec.tags:
        removed["tags"] = {BATCH_TAG: None}
    return merged(raw["spec"], removed)
