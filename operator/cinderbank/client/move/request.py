"""What a user asks of a move."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase

from cinderbank.client.run_specs import UserRestoreRequest


@dataclass(kw_only=True)
class MoveRequest(UserRestoreRequest):
    """Fields are named after the CLI's options. `bank` is that of the source, and the rest describes the restores."""

    all_namespaces: bool = False
    exclude_namespace: Sequence[str] = ()
    exclude_pvc: Sequence[str] = ()
    force_pvc: Sequence[str] = ()
    no_delta: bool = False


def names_pvc(patterns: Iterable[str], namespace: str, name: str) -> bool:
    """Return True if one of the patterns [NAMESPACE/]NAME matches this PVC."""
    return any(fnmatchcase(f"{namespace}/{name}" if "/" in each else name, each) for each in patterns)
