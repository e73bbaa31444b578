"""The command `cinderbank wait`."""

from __future__ import annotations

import argparse

from cinderbank.cli.backends.select import LOCAL, TIMEOUT, open_backend
from cinderbank.cli.cluster import OBJECTS
from cinderbank.cli.command import CLUSTER, OUTPUT, options


@options(OBJECTS, TIMEOUT, *LOCAL, *CLUSTER, OUTPUT)
def wait(arguments: argparse.Namespace) -> int:
    """Show the progress of backups and restores until they finish.

    Unlike the --wait option, this command keeps waiting while you fix a problem.

    Examples:
      cinderbank wait backup/db-x7k2p --timeout 30m
    """
    with open_backend(arguments) as backend:
        return backend.wait(arguments.objects)
