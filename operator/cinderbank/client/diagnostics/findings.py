"""What the checks of `cinderbank doctor` report, and how an error becomes such a finding."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from cinderbank.errors import CinderbankError, Forbidden, Unavailable, requires_user

if TYPE_CHECKING:
    from cinderbank.client.advice import ObjectProblem

Level = Literal["ok", "note", "warning", "problem"]


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem stops backups now. A warning concerns some of them. A note is a hint, or could not be checked."""

    level: Level
    topic: str
    text: str


def run_check(topic: str, check: Iterator[Finding]) -> Iterator[Finding]:
    """Yield a check's findings, and convert its error to one. A missing Kubernetes permission or network route is only
    a note, because the operator may have it."""
    from cinderbank.client.advice import explain_reason  # it loads Kubernetes, which `bank verify-store` does not need

    try:
        yield from check
    except CinderbankError as error:
        if is_unreachable(error) or (isinstance(error, Forbidden) and error.message.startswith("Kubernetes")):
            yield Finding("note", topic, f"Could not be checked from here: {error.message}")
        else:
            yield Finding("problem", topic, format_problem(explain_reason(error.reason, error.message)))


def is_unreachable(error: CinderbankError) -> bool:
    return isinstance(error, Unavailable) and not requires_user(error.reason, retryable=True)


def format_problem(problem: ObjectProblem) -> str:
    return f"{problem.reason}: {problem.message.rstrip('.')}. {problem.action}".strip()
