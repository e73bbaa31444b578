"""The command `cinderbank cancel`."""

from __future__ import annotations

import argparse

from cinderbank.cli.backends.select import LOCAL, backend_of
from cinderbank.cli.cluster import OBJECTS
from cinderbank.cli.command import AGREEMENT, CLUSTER, options


@options(OBJECTS, AGREEMENT, *LOCAL, *CLUSTER)
def cancel(arguments: argparse.Namespace) -> int:
    """Cancel backups and restores.

    The operator deletes the cloud resources that they have created.

    Examples:
      cinderbank cancel backup/db-x7k2p
    """
    with backend_of(arguments) as backend:
        return backend.cancel(arguments.objects)
