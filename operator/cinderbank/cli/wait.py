"""The command `cinderbank wait`."""

from dataclasses import dataclass
from typing import Self

from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.backends.select import ALLOW_INCOMPLETE, LOCAL, TIMEOUT, choose_backend, open_backend
from cinderbank.cli.cluster import OBJECTS
from cinderbank.cli.command import CLUSTER, OUTPUT, options


@dataclass(frozen=True, kw_only=True)
class WaitOptions(BackendOptions):
    objects: list[str]

    def checked(self) -> Self:
        return choose_backend(self)


@options(WaitOptions, OBJECTS, TIMEOUT, ALLOW_INCOMPLETE, *LOCAL, *CLUSTER, OUTPUT)
def wait(arguments: WaitOptions) -> int:
    """Show the progress of backups and restores until they finish.

    Unlike the --wait option, this command keeps waiting while you fix a problem.

    Examples:
      cinderbank wait backup/db-x7k2p --timeout 30m
    """
    with open_backend(arguments) as backend:
        return backend.wait(arguments.objects)
