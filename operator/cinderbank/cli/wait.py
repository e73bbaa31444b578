"""The command `cinderbank wait`."""

from __future__ import annotations

import argparse

from cinderbank.cli.backends.select import LOCAL, TIMEOUT, backend_of
from cinderbank.cli.cluster import OBJECTS
from cinderbank.cli.command import CLUSTER, OUTPUT, options


@options(OBJECTS, TIMEOUT, *LOCAL, *CLUSTER, OUTPUT)
def wait(arguments: argparse.Namespace) -> int:
    """Show the progress of backups and restores until they have ended.
    Unlike --wait, it keeps waiting while you correct a problem."""
    with backend_of(arguments) as backend:
        return backend.wait(arguments.objects)
