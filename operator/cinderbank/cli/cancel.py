"""The command `cinderbank cancel`."""

from __future__ import annotations

import argparse

from cinderbank.cli.backends.select import LOCAL, open_backend
from cinderbank.cli.cluster import OBJECTS
from cinderbank.cli.command import CLUSTER, CONFIRMATION, options


@options(OBJECTS, CONFIRMATION, *LOCAL, *CLUSTER)
def cancel(arguments: argparse.Namespace) -> int:
    """Cancel backups and restores.

    The operator deletes the cloud resources that they have created.

    Examples:
      cinderbank cancel backup/db-x7k2p
    """
    with open_backend(arguments) as backend:
        return backend.cancel(arguments.objects)
