"""Kills a backup, a deletion and a garbage collection in a directory with SIGKILL, before each change of a file."""

import itertools
import os
import shutil
import signal
from contextlib import closing
from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format.records import Tombstone
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.stores.filesystem import TEMP_DIRECTORY, FilesystemStore
from tests.fakes.backups import BACKUP, OTHER_BACKUP, SITE, VOLUME, back_up, bank_on, sample
from tests.fakes.copies import read_all
from tests.fakes.system_calls import die_before, forked
from tests.sweeps import sample_and_all

CONTENT = {BACKUP: sample("trz"), OTHER_BACKUP: sample("rzt", tail=9)}
AT_ONCE = timedelta(seconds=-60)
RULES = GcRules(max_delete_percent=100, dead_after=AT_ONCE, ended_kept=AT_ONCE)


def second_backup(store):
    back_up(store, CONTENT[OTHER_BACKUP], backup_id=OTHER_BACKUP)


def deletion(store):
    bank_on(store).delete(SITE, OTHER_BACKUP)


def tombstone(store):
    store.put(layout.tombstone(SITE, OTHER_BACKUP), Tombstone(VOLUME).dump())


def gc(store):
    assert collect(store, SITE, rules=RULES).refusal is None


@pytest.mark.parametrize("step", sample_and_all(17, 1))
@pytest.mark.parametrize(
    ("before", "work"), [((), second_backup), ((second_backup,), deletion), ((second_backup, tombstone), gc)]
)
def test_no_committed_backup_is_lost(tmp_path, before, work, step):
    (start := tmp_path / "start").mkdir()
    with closing(FilesystemStore(str(start))) as store:
        back_up(store, CONTENT[BACKUP])
        for each in before:
            each(store)

    def die(store, number):
        die_before(number)
        work(store)

    for number in itertools.count(step // 2, step):
        root = shutil.copytree(start, tmp_path / str(number))
        with closing(FilesystemStore(str(root))) as store:
            code = forked(die, store, number)()
            assert code in (0, -signal.SIGKILL)
            bank = bank_on(store)
            committed = [each for each in CONTENT if bank.find(each, SITE)]
            assert BACKUP in committed and (code or (OTHER_BACKUP in committed) == (work is second_backup))
            gc(store)
            gc(store)
            assert all(read_all(bank, each) == CONTENT[each] for each in committed)
            assert os.listdir(root / TEMP_DIRECTORY) == []
        if not code:
            break
    assert number > step
