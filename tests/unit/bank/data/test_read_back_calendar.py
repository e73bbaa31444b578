"""The calendar reads every chunk in about one period, and never more than a quarter at once, whatever the schedule."""

from collections import Counter
from datetime import UTC, datetime, timedelta
from itertools import accumulate, pairwise
from random import Random

import numpy as np
import pytest

from cinderbank.bank.data.read_back_calendar import window_since_base

DAY = timedelta(days=1)
PERIOD = 30 * DAY
START = datetime(2026, 11, 22, 20, 0, tzinfo=UTC)
LAYOUTS = {
    "one chunk": [0],
    "three chunks": [0, 1, 900],
    "seven chunks": range(7),
    "dense": range(1000),
    "superblocks": range(0, 3200, 32),
    "far end of 16 TiB": range(4_000_000, 4_000_040),
    "scattered": sorted(Random(1).sample(range(100_000), 200)),
}


def reads_of_backups(layout, gaps):
    """Returns the time and the chunks read of each backup after the first."""
    chunks, unread_since, reads = np.array(layout), None, []
    for base_at, now in pairwise(accumulate(gaps, initial=START)):
        window = window_since_base(PERIOD, base_at, unread_since, now).limited([chunks])
        unread_since = window.end if window.end < now else None
        reads.append((now, window.select(chunks).tolist()))
        assert len(reads[-1][1]) <= max(1, len(chunks) / 4)
    return reads


def counts(reads):
    return Counter(chunk for _, chunks in reads for chunk in chunks)


@pytest.mark.parametrize("gap", [timedelta(minutes=5), DAY], ids=["five minutes", "daily"])
def test_frequent_backups_read_each_chunk_once_in_a_period(gap):
    assert counts(reads_of_backups(range(300), [gap] * (PERIOD // gap))) == Counter(range(300))


def test_daily_backups_share_the_work():
    sizes = [len(chunks) for _, chunks in reads_of_backups(range(3000), [DAY] * 30)]
    assert min(sizes) >= 50 and max(sizes) <= 150


@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize(("days", "max_days"), [(1, 33), (7, 49)], ids=["daily", "weekly"])
def test_no_chunk_waits_much_longer_than_a_period(layout, days, max_days):
    reads = reads_of_backups(LAYOUTS[layout], [days * DAY] * (150 // days))
    last_read = dict.fromkeys(LAYOUTS[layout], START)
    for now, chunks in reads:
        assert now - min(last_read.values()) <= max_days * DAY
        last_read |= dict.fromkeys(chunks, now)


def test_weekly_backups_of_a_full_volume_read_all_in_five_weeks():
    reads = reads_of_backups(range(1000), [7 * DAY] * 20)
    assert all(len(counts(reads[first : first + 5])) == 1000 for first in range(16))


@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize("days", [15, 30, 31, 60, 120, 365])
def test_rare_backups_read_all_chunks_in_turn(layout, days):
    chunks = LAYOUTS[layout]
    period = len(chunks) if len(chunks) < 8 else 4
    reads = reads_of_backups(chunks, [days * DAY] * 20)
    assert all(len(counts(reads[first : first + period + 1])) == len(chunks) for first in range(12))


def test_after_a_long_gap_four_backups_catch_up_and_the_next_read_little():
    reads = reads_of_backups(range(1000), [400 * DAY] + [timedelta(hours=1)] * 9)
    assert len(counts(reads[:4])) == 1000 and counts(reads).total() < 1020


@pytest.mark.parametrize("days", [-4000, -400, -25, -2, 2, 25, 400])
def test_a_clock_that_jumps_leaves_no_chunk_out(days):
    reads = reads_of_backups(range(400), [DAY] * 10 + [days * DAY] + [DAY] * 21)
    assert len(counts(reads)) == 400


def test_snapshots_that_are_slightly_out_of_order_cause_no_reads():
    assert not counts(reads_of_backups(range(400), [-timedelta(minutes=1)]))


def test_a_backup_reads_at_most_a_quarter_of_any_region():
    [(_, chunks)] = reads_of_backups(range(1000), [400 * DAY])
    assert max(Counter(chunk // 4 for chunk in chunks).values()) == 1


def test_hourly_backups_fetch_the_packs_of_a_group_only_four_times_in_a_period():
    reads = reads_of_backups(range(64, 640), [timedelta(hours=1)] * 720)
    visits = Counter(group for _, chunks in reads for group in {chunk // 64 for chunk in chunks})
    assert visits == dict.fromkeys(range(1, 10), 4)
