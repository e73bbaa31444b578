"""`cinderbank bank import` reads back what it reuses, as the bank file says."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from cinderbank.cli.bank_config.file import BankFile, open_bank
from cinderbank.transfer.disk_import.backup import ImportSpec, run_import
from cinderbank.transfer.disk_import.local_disk import open_disk
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import BACKUP
from tests.unit.cli.bank import test_import_image
from tests.unit.cli.bank.test_import_image import exported, imported, noise, write

bank = test_import_image.bank


def import_with_rot(bank_file, days_ago):
    data = write(noise(8192))
    with open_bank(bank_file, writes=True, creates=True) as stored, open_disk("disk", None, None) as disk:
        stored.now = lambda: datetime.now(UTC) - timedelta(days=days_ago)
        run_import(ImportSpec("host", "web"), disk, stored, BACKUP, ProgressMeter(len(data), lambda _: None))
    [chunk] = Path("backups").glob("sites/*/chunks/*/0001/00000000")
    body = chunk.read_bytes()
    chunk.write_bytes(body[:-1] + bytes([body[-1] ^ 1]))
    return data


@pytest.mark.parametrize(("setting", "days_ago"), [("", 31), ("readBackDays: '2'", 3)])
def test_an_import_heals_a_rotten_chunk_and_reports_the_earlier_backup(bank, bank_file, setting, days_ago):
    bank_file.write_text(f"directory: backups\n{setting}")
    data = import_with_rot(bank_file, days_ago)
    made = imported(bank, "--owner host")
    assert made["baseID"] == BACKUP and exported(bank, made["backupID"]) == data
    with open_bank(bank_file) as stored:
        assert stored.damaged_backups() == {("shell", BACKUP)}


def test_zero_days_turn_it_off(bank, bank_file):
    bank_file.write_text("directory: backups\nreadBackDays: 0")
    import_with_rot(bank_file, 31)
    assert imported(bank, "--owner host")["storedBytes"] == 0
    assert BankFile.read("file:///bank?readBackDays=0").read_back_days == 0


@pytest.mark.parametrize("value", ["-1", "366", "30d", "off", "1.5"])
def test_an_invalid_period_is_refused(bank, bank_file, value):
    bank_file.write_text(f"directory: backups\nreadBackDays: {value}")
    assert "readBackDays" in bank("list", 64)
