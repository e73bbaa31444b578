"""The options with which a user overrides the limit of garbage collection, or the verdict of a drill."""

import uuid

import pytest

from cinderbank import cli
from cinderbank.bank import layout
from cinderbank.bank.metadata import damage_reports
from tests.fakes.backups import BACKUP, NOW, SITE, VOLUME, back_up, bank_on, sample

CONTENT = sample("tzrs", tail=7)


def test_gc_deletes_all_chunks_only_if_the_limit_is_raised(s3, capsys):
    back_up(s3.store, CONTENT)
    bank, reader = bank_on(s3.store), str(uuid.uuid4())
    bank.pin(SITE, BACKUP, reader)
    bank.delete(SITE, BACKUP)
    bank.unpin(reader)
    assert cli.main(["bank", "gc", "--run"]) == 66
    assert "would be deleted" in capsys.readouterr().out
    assert cli.main(["bank", "gc", "--run", "--max-delete-percent", "100"]) == 0
    assert not any("/chunks/" in key for key in s3.store.objects)


@pytest.mark.parametrize("is_damaged", [False, True])
def test_a_full_check_takes_back_a_drill_only_if_the_backup_is_intact(s3, is_damaged):
    back_up(s3.store, CONTENT)
    damage_reports.report_drill(s3.store, SITE, str(uuid.uuid4()), layout.CommitKey(SITE, BACKUP, VOLUME), NOW)
    if is_damaged:
        s3.store.flip(layout.chunk(SITE, BACKUP, 1, 2), 999)
    assert cli.main(["bank", "check", BACKUP, "--level", "full"]) == int(is_damaged)
    assert damage_reports.known_damage(s3.store, here=SITE).has_backup(SITE, BACKUP) == is_damaged
