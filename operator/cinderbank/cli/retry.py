"""The command `cinderbank retry`."""

from __future__ import annotations

import argparse

from cinderbank.cli.cluster import OBJECTS, SET, cluster_of, say
from cinderbank.cli.command import CLUSTER, OUTPUT, options
from cinderbank.cli.in_cluster import named_runs, start
from cinderbank.cli.look import run_of
from cinderbank.cli.where import TIMEOUT, WAIT
from cinderbank.client.advice import has_failed
from cinderbank.client.cluster import new, title
from cinderbank.client.specs import merged, with_fields
from cinderbank.errors import InvalidSpec


@options(OBJECTS, SET, WAIT, TIMEOUT, *CLUSTER, OUTPUT)
def retry(arguments: argparse.Namespace) -> int:
    """Repeat failed or canceled backups and restores, as new objects with the same spec.

    Examples:
      cinderbank retry backup/db-x7k2p --set transport=Raw --wait
    """
    cluster, bodies = cluster_of(arguments), []
    for raw in named_runs(cluster, arguments.objects):
        run = run_of(raw)
        if not has_failed(raw):
            raise InvalidSpec(f"{title(raw)} is {run.status.phase}; only a Failed or Canceled object can be repeated")
        # A later snapshot must not complete the set of a server.
        spec = with_fields(
            raw["kind"], merged(raw["spec"], {"cancel": None, "server": None, "set": None}), arguments.set
        )
        if raw["spec"].keys() & {"set", "server"}:
            say(f"{title(raw)} is repeated as a single volume. To have its server or set, back up all volumes again.")
        bodies.append(new(raw["kind"], run.metadata.generate_name or run.metadata.name, spec))
    return start(cluster, bodies, arguments)
