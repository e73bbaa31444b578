"""The command `cinderbank version`."""

import argparse

from cinderbank.cli.command import CLUSTER, Option, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.option_types import ClusterOptions
from cinderbank.config import installed_version


# A shell alias may put the cluster options before every command.
@options(ClusterOptions, *(Option(*each.names, help=argparse.SUPPRESS) for each in CLUSTER))
def version(arguments: ClusterOptions) -> int:
    """Print the version.

    Examples:
      cinderbank version
    """
    print(f"cinderbank {installed_version()}")
    return OK
