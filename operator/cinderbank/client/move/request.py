"""What a user asks of a move."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase

from cinderbank.client.cluster import Cluster
from cinderbank.client.run_specs import UserRestoreRequest


@dataclass(kw_only=True)
class MoveRequest(UserRestoreRequest):
    """Fields are named after the CLI's options. `bank` is that of the source, and the rest describes the restores."""

    all_namespaces: bool = False
    exclude_namespace: Sequence[str] = ()
    exclude_pvc: Sequence[str] = ()
    force_pvc: Sequence[str] = ()
    no_delta: bool = False
    given_options: Sequence[str] = ()
    """The options that a repeat needs besides the contexts and the namespace, as words of a command line."""

    def to_options(self, source: Cluster, target: Cluster) -> list[str]:
        """Return the options of the command that continues this move."""
        scope = "--all-namespaces" if self.all_namespaces else f"--namespace={source.namespace}"
        return [f"--from={source.api.context}", f"--to={target.api.context}", scope, *self.given_options]


def names_pvc(patterns: Iterable[str], namespace: str, name: str) -> bool:
    """Return True if one of the patterns [NAMESPACE/]NAME matches this PVC."""
    return any(fnmatchcase(f"{namespace}/{name}" if "/" in each else name, each) for each in patterns)
