"""The command `cinderbank cancel`."""

from dataclasses import dataclass
from typing import Self

from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.backends.select import LOCAL, choose_backend, open_backend
from cinderbank.cli.cluster import OBJECTS
from cinderbank.cli.command import CLUSTER, CONFIRMATION, options


@dataclass(frozen=True, kw_only=True)
class CancelOptions(BackendOptions):
    objects: list[str]

    def checked(self) -> Self:
        return choose_backend(self)


@options(CancelOptions, OBJECTS, CONFIRMATION, *LOCAL, *CLUSTER)
def cancel(arguments: CancelOptions) -> int:
    """Cancel backups and restores.

    The operator deletes the cloud resources that they have created.

    Examples:
      cinderbank cancel backup/db-x7k2p
    """
    with open_backend(arguments) as backend:
        return backend.cancel(arguments.objects)
