"""The badge of a row. Green needs a healthy status, and no evidence against it from other objects. Pure functions."""

from typing import NamedTuple

from cinderbank.client.advice import ObjectProblem


class State(NamedTuple):
    state: str
    severity: str
    """good, warning, bad, plain or neutral."""


READY = State("Ready", "good")
NOT_CONFIRMED = State("Not confirmed", "warning")


def ready_unless(problem: ObjectProblem | None) -> State:
    """Return the state of an object that calls itself Ready, if `Health` has found this problem."""
    if problem is None:
        return READY
    return NOT_CONFIRMED if problem.reason == "NotSeen" else State(problem.reason, "bad")
