"""Which run a command takes. Two RunFolders lock against each other as two processes do."""

from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from cinderbank.errors import Conflict, InvalidSpec, Unavailable
from cinderbank.local.records import FileRecords, Raw, RunFolder
from cinderbank.runs.intents import LOST
from cinderbank.runs.state import Phase, RunOutcome, RunReport, StepIntent
from tests.fixtures.site import backup, restore

NOW = datetime(2026, 12, 25, tzinfo=UTC)


def wanted(body: Raw) -> tuple[Raw, Raw]:
    return body["spec"], body | {"metadata": {"generateName": "run-"}}


DB, LOGS = (wanted(backup("", source={"volumeName": name})) for name in ("db", "logs"))
RESTORE = wanted(restore("", backup_id="01KAPZ5J3VQ6Z0C4M8T2R7W9XE"))


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[RunFolder]:
    with closing(RunFolder(tmp_path)) as found:
        yield found


def end(run: FileRecords, phase: Phase, *intents: StepIntent) -> None:
    run.remember(
        replace(run.state, outcome=RunOutcome(phase, "Why", "", NOW, True), intents=intents), RunReport(phase, ())
    )


def test_a_restore_is_resumed_although_its_warning_is_worded_differently(folder):
    def warned(time, backup_id="01KAPZ5J3VQ6Z0C4M8T2R7W9XE"):
        body = restore("", backup_id=backup_id)
        body["spec"]["source"]["bank"]["warnings"] = [{"reason": "NewerBackupPassedOver", "message": f"of {time}"}]
        return wanted(body)

    [run] = folder.begin([warned("2026-11-22T17:00:00+00:00")])
    assert run.serves(warned("2026-11-22 17:00:00Z")[0])
    assert not run.serves(warned("2026-11-22 17:00:00Z", "01KAPZ5J3VQ6Z0C4M8T2R7W9XF")[0])


def test_a_run_has_one_owner(folder: RunFolder, tmp_path: Path) -> None:
    with closing(RunFolder(tmp_path)) as other:
        [theirs] = other.begin([DB])
        with pytest.raises(Conflict):
            folder.begin([LOGS, DB])
        assert folder.take(lambda run: True) == []
        folder.begin([LOGS])
    assert [run.name for run in folder.begin([DB, DB])] == [theirs.name] * 2


@pytest.mark.parametrize(
    ("what", "phase", "is_same"),
    [(DB, Phase.COMPLETED, False), (RESTORE, Phase.COMPLETED, True), (RESTORE, Phase.FAILED, False)],
)
def test_of_ended_runs_only_a_completed_restore_is_not_repeated(
    folder: RunFolder, what: tuple[Raw, Raw], phase: Phase, is_same: bool
) -> None:
    [run] = folder.begin([what])
    end(run, phase)
    folder.close()
    assert (folder.begin([what])[0].folder == run.folder) == is_same


def test_a_run_with_an_unanswered_request_stays_only_for_its_clean_up(folder: RunFolder) -> None:
    clean, unsure = runs = folder.begin([DB, RESTORE])
    end(clean, Phase.COMPLETED)
    end(unsure, Phase.COMPLETED, StepIntent(f"{LOST}image", NOW))
    folder.retire(runs)
    folder.close()
    assert [(run.name, run.is_over) for run in folder.idle()] == [(unsure.name, True)]


@pytest.mark.parametrize(
    "spec",
    [
        {"source": {"persistentVolumeClaim": {"name": "db"}}},
        {"source": {"volumeID": "11111111-2222-4333-8444-555555555555"}, "copies": [{"bankRef": {"name": "other"}}]},
    ],
)
def test_what_needs_a_cluster_is_refused_before_any_run_is_recorded(folder: RunFolder, tmp_path: Path, spec) -> None:
    with pytest.raises(InvalidSpec, match="need a cluster"):
        folder.begin([DB, wanted(backup("", **spec))])
    assert list(tmp_path.iterdir()) == []


def test_a_full_disk_leaves_the_record_as_it_was(folder: RunFolder) -> None:
    [run] = folder.begin([DB])
    (run.folder / "new").symlink_to("/dev/full")
    with pytest.raises(Unavailable, match="No space left"):
        run.cancel()
    assert folder.find(DB[0]).raw == run.raw


@pytest.mark.parametrize("content", ["", "[]", "{}"])
def test_a_damaged_record_is_named(folder: RunFolder, content: str) -> None:
    (folder.begin([DB])[0].folder / "run.json").write_text(content)
    with pytest.raises(InvalidSpec, match=r"run\.json is damaged"):
        folder.begin([LOGS])
