"""The interface between the rules and a transport.

A transport is one module of the same name in each of these packages. The last three list theirs in registry.py.

| package | contains |
|---|---|
| runs/transport/ | the steps and rules that backups and restores share, if any, and an entry in traits.py |
| backup/transport/ | a `BackupTransport` |
| restore/transport/ | a `RestoreTransport`, also for drills |
| transfer/transport/ | a `JobTransport`, which moves the data |

The first transport of a registry that accepts a backup or restore is chosen. One that gives up records why and resets
`RunState.transport`, so that the next one is chosen. Glance comes last, and never declines.
"""

from collections.abc import Sequence
from typing import Any, Protocol

from cinderbank.runs.state import RunObserved, RunState, Transport
from cinderbank.runs.steps import ReconcileContext, Step


class RunTransport[L: RunObserved](Protocol):
    """What the module of a transport defines. All functions but `observe` are pure rules (runs/rules.py)."""

    NAME: Transport

    def observe(self, seen: L, context: ReconcileContext) -> L:
        """Return the observation with the facts that the choice of this transport depends on."""

    def prepare(self, o: L) -> Step:
        """Return the next step towards a running job (backup) or towards the new volume (restore)."""

    def clean_up(self, o: L) -> Step | None:
        """Return the next step to delete what keeps the volumes busy, or None if this transport has left nothing."""


def chosen_transport[T: RunTransport[Any]](transports: Sequence[T], state: RunState) -> T:
    """Return the transport in use. For Glance, the status records the image format instead of its name."""
    name = state.transport if state.is_direct else Transport.GLANCE
    return next(each for each in transports if name is each.NAME)


def clean_up_abandoned[L: RunObserved](transports: Sequence[RunTransport[L]], o: L) -> Step | None:
    """Return the next clean-up step of the transports that may have been tried before the chosen one, or None."""
    earlier = transports[: transports.index(chosen_transport(transports, o.state))]
    return next((step for each in earlier if (step := each.clean_up(o))), None)
