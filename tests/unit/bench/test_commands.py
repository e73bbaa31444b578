"""Tests the inputs, the figures and the tables of the benchmark's parts `commands` and `restored`."""

from dataclasses import replace
from datetime import timedelta
from unittest.mock import MagicMock

import numpy as np
import pytest

from cinderbank.api.volume_backup import VolumeBackupSpec
from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.cli import main
from tests.bench import commands_inputs as inputs
from tests.bench import commands_names as named
from tests.bench import names, report
from tests.bench.commands import SECTIONS
from tests.bench.commands_figures import FIGURES
from tests.bench.commands_history import Importer
from tests.bench.commands_tools import OWNER, Cinderbank
from tests.bench.figures import RESTORED, figures
from tests.bench.measurement import Measurement
from tests.bench.options import ONLY, parse
from tests.bench.restored import OTHER, TwoSitesJob
from tests.bench.versions import CURRENT
from tests.unit.bench.test_report import part

COSTS = {names.OWN: 1, named.OWN_IN_DIRECTORY: 2, names.LAST_RELEASE: 3, names.RESTIC: 4, names.BORG: 10}
COUNTED = (names.REQUESTS, names.FETCHED_BYTES, named.UPLOADED_BYTES, names.STORED_BYTES)


def row(action, tool, case, cost):
    return Measurement(action, tool, case, 0, cost, cost, counts=dict.fromkeys(COUNTED, cost))


def complete_run():
    """Each command costs what COSTS says, and seven times as much in a larger case."""
    rows = []
    for case, actions, factor in (
        (named.SMALL_DISK, named.DISK_ACTIONS.values(), 1),
        (named.LARGE_DISK, named.DISK_ACTIONS.values(), 7),
        (named.FEW_BACKUPS, named.HISTORY_ACTIONS.values(), 1),
        (named.MANY_BACKUPS, named.HISTORY_ACTIONS.values(), 7),
        (named.STARTUP, [named.LIST], 1),
        (named.CLONES, [names.IMPORT], 1),
    ):
        for action in actions:
            rows += [row(action, tool, case, cost * factor) for tool, cost in COSTS.items()]
    for tool, seconds, fetched in ((names.OWN, 2, 1), (named.OWN_WITH_READ_BACK, 3, 7)):
        counts = {names.STORED_BYTES: 200, names.FETCHED_BYTES: fetched}
        rows.append(Measurement(named.import_of(named.UNCHANGED), tool, named.NEXT_DAY, 0, seconds, counts=counts))
    return rows


def with_changed(rows, step, **changes):
    return [replace(each, **changes) if (each.action, each.tool, each.case) == step else each for each in rows]


def values_of(rows):
    return figures({"commands": part("commands", *rows)})[0]


def test_a_ratio_is_above_1_when_we_are_better():
    values = values_of(complete_run())
    for suffix, expected in (("_vs_0_6_0", 3), ("_vs_restic", 4), ("_disk_vs_borg", 5), ("_times_small", 7)):
        assert {values[name] for name in FIGURES if name.endswith(suffix)} == {expected}
    assert (values["read_back_fetched_percent"], values["read_back_seconds_times_without"]) == (3, 1.5)
    assert None not in [values[name] for name in FIGURES]


def test_one_slow_command_is_the_worst_and_one_that_failed_leaves_no_worst():
    step = (named.GC, names.OWN, named.LARGE_DISK)
    slow = values_of(with_changed(complete_run(), step, seconds=42))
    assert (slow["worst_disk_command_vs_0_6_0"], slow["worst_seconds_large_disk_times_small"]) == (0.5, 42)
    failed = values_of(with_changed(complete_run(), step, error="other bytes"))
    assert (failed["worst_disk_command_vs_0_6_0"], failed["full_check_vs_restic"]) == (None, 4)


def test_the_page_shows_the_commands():
    text = report.markdown({"commands": part("commands", *complete_run())})
    assert "| check, full | 7.00 | **3.00** | **4.00** | **5.00** | **4.00** |" in text
    assert "| stats | 7.00 | **3.00** | **4.00** | **3.00** | **4.00** |" in text
    assert "0.6.0 downloads **3.00** times as much" in text


def test_each_section_can_be_selected_and_runs_once():
    assert set(SECTIONS) <= set(ONLY)
    options = parse(["commands", "--seed", "0"]).of_part("commands")
    assert (options.rounds, options.seed) == (1, 0)


@pytest.mark.parametrize(("day", "chunks", "blocks"), [(named.REWRITTEN, 1, 1024), (named.SCATTERED, 2, 2)])
def test_the_changes_follow_the_seed(tmp_path, day, chunks, blocks):
    def changed(seed):
        disk = tmp_path / "disk"
        disk.write_bytes(bytes(16 * inputs.MIB))
        inputs.change(disk, day, seed)
        return disk.read_bytes()

    content = changed(1)
    assert content == changed(1) != changed(2)
    is_changed = np.frombuffer(content, np.uint8).reshape(4, -1, inputs.BLOCK_BYTES).any(axis=2)
    assert (is_changed.any(axis=1).sum(), is_changed.sum()) == (chunks, blocks)


def test_the_cli_takes_the_prepared_backups_for_its_own(tmp_path, monkeypatch):
    tool, disk = Cinderbank(CURRENT, tmp_path, None), tmp_path / "disk"
    (tool.folder / "main").mkdir()
    importer = Importer(tool.folder / "main", tool.key_file, 1)
    for days in (3, 2, 1):
        disk.write_bytes(bytes([days]) * inputs.BLOCK_BYTES)
        importer.import_disk(disk, timedelta(days=days))
    importer.store.close()
    monkeypatch.setenv("CINDERBANK_OWNER", OWNER)
    assert main(["bank", "prune", "--keep-daily", "2", "--yes", "--bank", str(tool.folder / "main.yaml")]) == 0
    assert tool.count_backups() == 2


def test_the_bytes_of_restored_volumes_count_only_with_the_last_restore():
    rows = [
        Measurement(names.FULL, names.OWN_CEPH, case, counts={names.CHANGED_BYTES: 10, names.STORED_BYTES: stored})
        for case, stored in zip((names.AFTER_ROLLBACK, *names.ROUND_TRIPS), (11, 90, 20), strict=True)
    ]
    last_restore = Measurement(names.RESTORE, names.OWN_CEPH, names.ROUND_TRIPS[-1])
    complete, interrupted = ({"restored": part("restored", *each)} for each in ([*rows, last_restore], rows))
    assert [figures(complete)[0][name] for name in RESTORED] == [1.1, 2]
    assert [figures(interrupted)[0][name] for name in RESTORED] == [None, None]
    assert "| **9.00** |" in report.markdown(complete)


def test_the_other_site_backs_up_the_volume_that_it_has_restored():
    site = MagicMock(letter="a")
    job, here = TwoSitesJob(site, MagicMock(), names.OWN_CEPH, "Auto"), site.namespace()
    status = {"phase": "Completed", "transport": "Ceph", "backupID": "0" * 26}
    status["volumeID"] = "11111111-2222-4333-8444-555555555555"
    here.wait.return_value = {"status": status}
    job.restore_at(OTHER, "0" * 26)
    assert VolumeRestoreSpec.read(here.apply.call_args.args[0]["spec"], "spec").source.bank.bank_ref.name == OTHER
    job.back_up_at(OTHER)
    spec = VolumeBackupSpec.read(here.apply.call_args.args[0]["spec"], "spec")
    assert (spec.source.volume_id, spec.bank_ref.name) == (status["volumeID"], OTHER)
