"""The rule of transport Auto against the measurements of docs/adr/0035-auto-takes-the-faster-transport.md."""

from __future__ import annotations

import re
from pathlib import Path

from cinderbank.facts import GIB
from cinderbank.runs.speed import BACKUP_COSTS, RESTORE_COSTS, glance_saves_seconds

ADR = Path(__file__).parents[3] / "docs/adr/0035-auto-takes-the-faster-transport.md"
ROW = re.compile(r"^\| ([a-z ]+) \| \w+ \| (\d+) \| ([\d.]+) \| ([\d.]+) \| ([\d.]+) \|", re.MULTILINE)


def test_it_never_chooses_what_was_measured_to_be_slower_by_a_second() -> None:
    rows = ROW.findall(ADR.read_text())
    assert len(rows) == 15
    for action, *figures in rows:
        size_gib, data_gib, device_seconds, glance_seconds = map(float, figures)
        costs = RESTORE_COSTS if action == "restore" else BACKUP_COSTS
        is_glance = glance_saves_seconds(costs, int(size_gib * GIB), int(data_gib * GIB)) > 0
        chosen_seconds = glance_seconds if is_glance else device_seconds
        assert chosen_seconds < min(device_seconds, glance_seconds) + 1, (action, figures)


def test_a_large_volume_is_attached_however_empty_it_was() -> None:
    assert glance_saves_seconds(BACKUP_COSTS, 14 * GIB, 1) > 0 > glance_saves_seconds(BACKUP_COSTS, 15 * GIB, 1)
    assert glance_saves_seconds(RESTORE_COSTS, 6 * GIB, 1) > 0 > glance_saves_seconds(RESTORE_COSTS, 7 * GIB, 1)


def test_runs_that_work_at_once_share_the_wait_for_a_device() -> None:
    for costs in (BACKUP_COSTS, RESTORE_COSTS):
        assert glance_saves_seconds(costs, GIB, GIB // 10, 2) > 0 > glance_saves_seconds(costs, GIB, GIB // 10, 8)
