"""The command `cinderbank cancel`."""

from __future__ import annotations

import argparse

from cinderbank.cli.backends.select import LOCAL, backend_of
from cinderbank.cli.cluster import OBJECTS
from cinderbank.cli.command import AGREEMENT, CLUSTER, options


@options(OBJECTS, AGREEMENT, *LOCAL, *CLUSTER)
def cancel(arguments: argparse.Namespace) -> int:
    """Stop backups and restores. The operator deletes what they have created in the cloud."""
    with backend_of(arguments) as backend:
        return backend.cancel(arguments.objects)
