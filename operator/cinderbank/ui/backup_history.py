"""Decides what is verified of each backup, and of each day in a volume's history. Pure functions.

A mark is "good", "partly" or "bad", or empty if unknown. It needs evidence from an object about that exact backup.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from cinderbank.api.bank_check import CheckLevel
from cinderbank.api.view import BankCheck, VolumeRestore
from cinderbank.client.volumes.objects import CachedObject, unix_time

DAY_SECONDS = 86400
PROOFS = ("consistent", "checked", "drilled")

_Backup = Mapping[str, Any]
"""A row of the list of backups."""
_SCORES = {"bad": -1, "": 0, "partly": 1, "good": 2}
_LEVEL_MARKS = {CheckLevel.FULL: "good", CheckLevel.SAMPLE: "partly", CheckLevel.EXISTENCE: "partly"}
"""Level Manifest looks at no chunk, so it proves nothing about the data."""


class _Check(NamedTuple):
    started_at: float
    backup_id: str
    """Empty for the whole bank."""
    mark: str
    """The mark for each backup that was in the bank when the check started."""
    damaged: frozenset[tuple[str, str]]
    """Sites and ids."""
    is_truncated: bool
    """True if it has found more damaged backups than it names."""


class Verifications:
    """What BankChecks and drills have found."""

    def __init__(self, checks: Iterable[CachedObject] = (), restores: Iterable[CachedObject] = ()) -> None:
        self._checks: dict[tuple[str, str], list[_Check]] = defaultdict(list)
        for namespace, bank, check in sorted(_completed_checks(checks), key=lambda each: each[2].started_at):
            self._checks[namespace, bank].append(check)
        self._drills: dict[tuple[str, ...], str] = {}
        for item in restores:
            drill = VolumeRestore(item.raw)
            resolved, is_equal = drill.status.resolved, drill.holds("Verified")
            if drill.spec.drill and resolved and is_equal is not None:
                key = item.namespace, resolved.bank_name, resolved.site, resolved.backup_id
                self._drills[key] = "good" if is_equal and self._drills.get(key) != "bad" else "bad"

    def of(self, backup: _Backup) -> dict[str, str]:
        """Return a backup's mark for each of `PROOFS`. An unusable backup keeps only its bad marks."""
        marks = {
            "consistent": {True: "good", False: "bad", None: ""}[backup["consistent"]],
            "checked": self._check_mark(backup),
            "drilled": self._drills.get((backup["namespace"], backup["bank"], backup["site"], backup["backupID"]), ""),
        }
        return {name: "" if backup["fault"] and mark != "bad" else mark for name, mark in marks.items()}

    def _check_mark(self, backup: _Backup) -> str:
        mark = ""
        for check in self._checks.get((backup["namespace"], backup["bank"]), ()):
            if (backup["site"], backup["backupID"]) in check.damaged:
                mark = "bad"
            elif check.backup_id in ("", backup["backupID"]) and 0 < backup["inBankAt"] < check.started_at:
                # Only a full check overrides the finding of an earlier check.
                mark = check.mark if check.mark == "good" else mark or check.mark
                mark = "" if check.is_truncated and mark != "bad" else mark
        return mark


def _completed_checks(checks: Iterable[CachedObject]) -> Iterator[tuple[str, str, _Check]]:
    """Yield namespace, bank and result of each completed check. One that is not Intact names only some of its findings,
    so it proves nothing about the other backups."""
    for item in (each for each in checks if each.phase == "Completed"):
        check = BankCheck(item.raw)
        damaged = frozenset((it.site, it.backup_id) for it in check.status.damaged or () if it.outcome == "damaged")
        mark = _LEVEL_MARKS.get(check.spec.level, "") if check.holds("Intact") else ""
        is_truncated = bool(check.status.progress and check.status.progress.damaged > len(damaged))
        yield (
            item.namespace,
            item.bank,
            _Check(unix_time(check.status.started_time), item.backup_id, mark, damaged, is_truncated),
        )


def daily_history(
    backups: Iterable[_Backup], attempts: Iterable[tuple[float, str]], proofs: Verifications, noon: float, count: int
) -> list[dict[str, Any]]:
    """Summarize `count` days, from noon to noon; the last begins at `noon`. `attempts` has the time and state of each
    backup that is "running" or has "failed"."""
    first = noon - (count - 1) * DAY_SECONDS
    by_day, states = defaultdict[float, list[_Backup]](list), defaultdict[float, set[str]](set)
    for backup in backups:
        by_day[(backup["time"] - first) // DAY_SECONDS].append(backup)
    for time, state in attempts:
        states[(time - first) // DAY_SECONDS].add(state)
    return [
        {"from": first + day * DAY_SECONDS, **_summarize_day(by_day[day], states[day], proofs)} for day in range(count)
    ]


def _summarize_day(backups: Sequence[_Backup], states: set[str], proofs: Verifications) -> dict[str, Any]:
    """Return the marks and totals of one day. The good marks come from a single backup, so that they do not add up to a
    backup that does not exist. A bad mark of any backup is shown."""
    marks = [proofs.of(each) for each in backups]
    best = max(marks, key=lambda each: sum(map(_SCORES.__getitem__, each.values())), default=dict.fromkeys(PROOFS, ""))
    usable = sum(not each["fault"] for each in backups)
    if "failed" in states or usable < len(backups):
        day_mark = "partly" if usable else "bad"
    else:
        day_mark = "good" if usable else "running" if states else ""
    # A copy in another bank has the id of its backup.
    stored = {each["backupID"]: each["storedBytes"] for each in backups[::-1] if each["storedBytes"] is not None}
    is_known = stored and len(stored) == len({each["backupID"] for each in backups})
    return {
        "made": day_mark,
        **{name: "bad" if any(each[name] == "bad" for each in marks) else best[name] for name in PROOFS},
        "backups": len({each["backupID"] for each in backups if not each["fault"]}),
        "storedBytes": sum(stored.values()) if is_known else None,
    }
