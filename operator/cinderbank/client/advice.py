"""Says what is wrong with an object, and what to do about it.

`reasons.py` decides what is wrong. The advice for a reason is its row in docs/troubleshooting.md, to which the file of
that name in this folder links.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import cache, partial
from importlib.resources import files

from cinderbank.client.cluster import WORDS, at, condition, credentials_of
from cinderbank.client.reasons import Verdict, of_condition, of_outcome, of_trouble
from cinderbank.kube.objects import BACKUP_BANK, RECOVERY_POINT, Raw, time_of
from cinderbank.runs.conditions import PHASE_MESSAGES

UNSEEN_LIMIT = timedelta(seconds=30)
"""An operator that runs writes the first status of an object well within this time."""

_INIT = re.compile("`cinderbank init[^`]*")
_LINK = re.compile(r"\[([^]]+)\]\(([^)#]*)(#[^)]*)?\)")


@dataclass(frozen=True, slots=True)
class Advice:
    meaning: str
    action: str


@dataclass(frozen=True, slots=True)
class Problem:
    """A reason and message from a status, with the advice for that reason. The message is not trusted."""

    reason: str
    message: str
    meaning: str
    action: str
    passes: bool = False
    """True if waiting is enough."""


def advice(reason: str, of: str = "") -> Advice | None:
    """Returns None for a reason for which the page has no advice. `of` is a word such as restore or
    drill: a few reasons have a separate row for it."""
    return _rows().get((reason, f"of a {of}")) or _rows().get((reason, ""))


@cache
def _rows() -> dict[tuple[str, str], Advice]:
    found = {}
    for line in files(__package__).joinpath("troubleshooting.md").read_text("utf-8").splitlines():
        cells = _LINK.sub(_link_as_text, line).strip("| ").split(" | ")
        if line.startswith("| `") and len(cells) == 3:
            for reason in re.findall(r"`(\w+)`", cells[0]):
                found[reason, cells[0].rpartition("`")[2].strip()] = Advice(cells[1], cells[2])
    return found


def _link_as_text(link: re.Match[str]) -> str:
    text, page, anchor = link.groups("")
    target = f"{page}{anchor}" if "://" in page else f"docs/{page or 'troubleshooting.md'}{anchor}"
    return target if text == page else f"{text} ({target})"


def explained(reason: str, message: str, of: str = "") -> Problem:
    known = advice(reason, of) or Advice("", "")
    return Problem(reason, message, known.meaning, known.action, of_trouble(reason) is Verdict.WAITS)


def problems(raw: Raw, now: datetime | None = None) -> list[Problem]:
    """Returns why this object has failed, waits, or needs attention: each reason once, that of Ready first."""
    of = "drill" if at(raw, "spec.drill") is True else WORDS[raw["kind"]]
    found: dict[str, Problem] = {}
    for verdict, reason, message in _reasons(raw, now or datetime.now(UTC)):
        if verdict is not Verdict.WELL:
            first = found.get(reason) or explained(reason, message, of)
            passes = first.passes and verdict is Verdict.WAITS
            found[reason] = replace(first, message=first.message or message, passes=passes)
    return [replace(each, action=_INIT.sub(partial(_aimed_at, raw), each.action)) for each in found.values()]


def _aimed_at(raw: Raw, command: re.Match[str]) -> str:
    """Completes an `init` command, so that it changes the bank or the Secret of this object and no other."""
    paths = (
        "spec.bankRef.name",
        "spec.template.spec.bankRef.name",
        "spec.source.bank.bankRef.name",
        "status.resolved.bank",
    )
    banks = [at(raw, path) for path in (("metadata.name",) if raw["kind"] == BACKUP_BANK else paths)]
    cloud = "--clouds" in command[0] and credentials_of(raw)
    given = {"--bank": next(filter(None, banks), None), "--credentials": cloud, "-n": at(raw, "metadata.namespace")}
    return " ".join([command[0], *(f"{name} {shlex.quote(value)}" for name, value in given.items() if value)])


def _reasons(raw: Raw, now: datetime) -> Iterator[tuple[Verdict, str, str]]:
    """Yields each reason in the status, with its message."""
    age = now - (time_of(at(raw, "metadata.creationTimestamp")) or now)
    ready = condition(raw, "Ready")
    is_seen = at(raw, "status.observedGeneration") or ready.get("observedGeneration")
    if raw["kind"] != RECOVERY_POINT and not is_seen and age > UNSEEN_LIMIT:
        yield Verdict.PROBLEM, "NotSeen", "no operator has written a status for this object"
    for each in filter(None, (ready, *(at(raw, "status.conditions") or ()))):
        reason = at(each, "reason") or "Unknown"
        yield of_condition(at(each, "type"), at(each, "status"), reason), reason, at(each, "message") or ""
    if reason := at(raw, "status.outcome.reason"):
        yield of_outcome(at(raw, "status.outcome.phase"), reason), reason, at(raw, "status.outcome.message") or ""
    for reason, message in (
        (at(raw, "status.catalog.reason"), at(raw, "status.catalog.message")),
        (at(raw, "status.maintenance.refusedReason"), at(raw, "status.maintenance.refusedMessage")),
        ("VolumesKept", at(raw, "status.maintenance.keptMessage")),
    ):
        if reason and message:
            yield of_trouble(reason), reason, message


def activity(raw: Raw) -> str:
    """Says what the operator does with the object now, or how it has ended."""
    return condition(raw, "Ready").get("message") or PHASE_MESSAGES.get(at(raw, "status.phase"), "")


def is_ready(raw: Raw) -> bool:
    return condition(raw, "Ready").get("status") == "True"


def is_stalled(raw: Raw) -> bool:
    return condition(raw, "Stalled").get("status") == "True"


def has_failed(raw: Raw) -> bool:
    """True if the object has ended without a result, and never continues."""
    return at(raw, "status.phase") in ("Failed", "Canceled")
