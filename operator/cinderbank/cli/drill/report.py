"""The report of `cinderbank drill`. It is complete on stdout, so that it can be saved and given to an auditor."""

import sys
from collections import Counter
from collections.abc import Sequence
from datetime import UTC, datetime

from cinderbank.api.run_status import format_short_duration
from cinderbank.api.view import VolumeRestore
from cinderbank.cli import kube_context
from cinderbank.cli.cluster import print_labeled
from cinderbank.cli.output.formats import Row, print_json, print_table
from cinderbank.cli.output.sanitize import Verbatim
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.drill.runner import Attempt
from cinderbank.client.drill.targets import DrillTarget
from cinderbank.config import installed_version
from cinderbank.kube.drill_records import DrillResult, drill_result
from cinderbank.text.time_format import format_time

EXCLUDED = "Excluded"
PLANNED = "Planned"
"""The result of what a dry run would test."""

_METHOD = "Each tested backup was restored into a temporary volume, which was read back and compared with the backup."
_RESULT_WORDS = {
    PLANNED: "would be tested",
    DrillResult.PASSED: "passed",
    DrillResult.FAILED: "failed",
    DrillResult.NOT_TESTED: "not tested",
    EXCLUDED: "excluded",
}


def to_row(attempt: Attempt, *, is_dry_run: bool = False) -> Row:
    """Return everything that the report says about one PVC or volume."""
    target = attempt.target
    result = _result_of(attempt, is_dry_run=is_dry_run)
    problem = None if result in (DrillResult.PASSED, PLANNED) else problem_of(attempt)
    drill = VolumeRestore(attempt.drill)
    status = drill.status
    has_compared_all = result == DrillResult.PASSED or status.different is not None
    duration = status.completed_at - status.started_at if status.completed_at and status.started_at else None
    return {
        "namespace": target.namespace,
        "claim": target.pvc,
        "name": target.volume_name,
        "volumeID": target.volume_id or None,
        "result": str(result),
        "reason": problem.reason if problem else "",
        "message": problem.message if problem else "",
        **_backup_fields(drill, target),
        "comparedBytes": (status.size_bytes or 0) if has_compared_all else 0,
        "contentHash": status.content_hash,
        "startedAt": status.started_at,
        "completedAt": status.completed_at,
        "durationSeconds": None if duration is None else int(duration.total_seconds()),
        "restore": drill.metadata.name or None,
    }


def _backup_fields(drill: VolumeRestore, target: DrillTarget) -> Row:
    fields: dict[str, object] = dict.fromkeys(("bank", "site", "backupID", "snapshotAt"))
    if backup := target.backup:
        fields = {"bank": backup["bank"], "site": backup["site"], "backupID": backup["backupID"]}
        fields["snapshotAt"] = target.snapshot_at
    source = drill.spec.source.bank
    if source and source.backup_id != fields["backupID"]:
        # The drill of an interrupted command has tested what was the newest backup then.
        fields = {"bank": source.bank_ref.name, "site": source.site, "backupID": source.backup_id}
        fields["snapshotAt"] = drill.status.snapshot_taken_at
    return fields


def _result_of(attempt: Attempt, *, is_dry_run: bool) -> str:
    if attempt.target.is_excluded:
        return EXCLUDED
    if is_dry_run and not attempt.is_done:
        return PLANNED
    result = drill_result(VolumeRestore(attempt.drill))
    return DrillResult.NOT_TESTED if result is DrillResult.RUNNING else result


def problem_of(attempt: Attempt) -> ObjectProblem:
    """Return why an attempt has not passed."""
    if attempt.problem:
        return attempt.problem
    outcome = VolumeRestore(attempt.drill).status.outcome
    if outcome:  # it is still deleting its volume
        return explain_reason(outcome.reason, outcome.message, "drill")
    state = "was still running" if attempt.drill else "had not begun"
    return explain_reason("NotCompared", f"its drill {state} when the command stopped waiting")


def label_of(row: Row) -> str:
    return f"{row['namespace']}/{row['claim'] or row['name'] or row['volumeID']}"


def is_success(rows: Sequence[Row], gaps: Sequence[ObjectProblem]) -> bool:
    return not gaps and all(row["result"] in (DrillResult.PASSED, PLANNED, EXCLUDED) for row in rows)


def print_report(rows: Sequence[Row], gaps: Sequence[ObjectProblem], scope: str, output: str) -> None:
    """`gaps` are the reasons why the rows may not be all that `scope` has."""
    now = datetime.now(UTC)
    counts = Counter(row["result"] for row in rows)
    if output == "json":
        print_json(
            {
                "createdAt": now,
                "cinderbankVersion": installed_version(),
                "context": kube_context.context_name(),
                "scope": scope,
                "passed": is_success(rows, gaps) and not counts[PLANNED],
                "counts": {str(result): counts[result] for result in _RESULT_WORDS},
                "volumes": rows,
                "problems": [{"reason": each.reason, "message": each.message} for each in gaps],
            }
        )
    else:
        print("Plan of a restore test" if counts[PLANNED] else "Restore test report")
        heading = [
            ("Created:", f"{format_time(now)} by cinderbank {installed_version()}"),
            kube_context.plan_line(),
            ("Scope:", Verbatim(scope)),
            ("Method:", "" if counts[PLANNED] else _METHOD),
            ("Result:", _summary(counts, is_good=is_success(rows, gaps))),
            *(("Incomplete:", f"{each.reason}: {each.message}") for each in gaps),
        ]
        print_labeled(heading)
        _print_sections(rows)
    sys.stdout.flush()


def _summary(counts: Counter[str], *, is_good: bool) -> str:
    parts = ", ".join(f"{counts[result]} {word}" for result, word in _RESULT_WORDS.items() if counts[result])
    if counts[PLANNED]:
        return parts
    if is_good and not counts[DrillResult.PASSED]:
        return f"NOTHING TO TEST ({parts})"
    return f"{'PASSED' if is_good else 'NOT PASSED'} ({parts or 'nothing was found'})"


def _print_sections(rows: Sequence[Row]) -> None:
    def having(*results: str) -> list[Row]:
        return [_to_cells(row) for row in rows if row["result"] in results]

    tested = having(DrillResult.PASSED, DrillResult.FAILED)
    _print_section("Would be tested", "backupID snapshotAt", having(PLANNED))
    _print_section("Tested", "backupID snapshotAt comparedBytes testedAt duration result", tested)
    _print_section("Failed", "reason message", having(DrillResult.FAILED))
    _print_section("Not tested", "reason message", having(DrillResult.NOT_TESTED))
    _print_section("Excluded", "reason message", having(EXCLUDED))


def _to_cells(row: Row) -> Row:
    seconds = row["durationSeconds"]
    return {
        **row,
        "volume": "" if row["claim"] else row["name"] or row["volumeID"],
        "testedAt": row["completedAt"],
        "duration": "" if seconds is None else format_short_duration(seconds),
    }


def _print_section(heading: str, columns: str, rows: Sequence[Row]) -> None:
    if not rows:
        return
    subjects = [name for name in ("claim", "volume") if any(row[name] for row in rows)]
    print(f"\n{heading}:")
    print_table(" ".join(["namespace", *subjects, columns]), rows)
