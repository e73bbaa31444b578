"""`cinderbank bank check` does not pass a bank whose backups have vanished without being deleted."""

import shutil
from pathlib import Path

import pytest

from cinderbank import cli
from tests.unit.cli.bank import test_import_image
from tests.unit.cli.bank.test_import_image import imported, piped, write

bank = test_import_image.bank


@pytest.fixture
def backup(bank):
    write(b"disk")
    return imported(bank)


@pytest.mark.parametrize("folder", ["sites", "sites/shell"])
@pytest.mark.parametrize("level", ["manifest", "full"])
def test_a_wiped_bank_is_not_checked(bank, backup, capsys, folder, level):
    shutil.rmtree(Path("backups", folder))
    assert cli.main(["bank", "check", "--level", level]) == 2
    assert "nothing was checked" in capsys.readouterr().out


def test_a_failed_backup_does_not_explain_the_wipe(bank, backup):
    shutil.rmtree("backups/sites")
    piped(b"disk")
    bank("import pipe --size 3 --name web", 65)
    assert list(Path("backups/sites/shell/tombs").iterdir())
    bank("check", 2)


@pytest.mark.parametrize("folders", [["backups"], ["seals"], ["backups", "seals"]], ids=" and ".join)
def test_the_remains_of_a_backup_are_damage(bank, backup, folders):
    for folder in folders:
        shutil.rmtree(Path("backups/sites/shell", folder))
        shutil.rmtree(Path("backups/sites/shell/second", folder))
    bank("check", 1)


def test_a_bank_whose_backups_were_all_deleted_is_intact(bank, backup):
    bank(f"delete {backup['backupID']} --yes")
    assert bank("check")["summary"]["backups"] == 0
    bank(f"check --volume {backup['volumeID']}")
    bank("check --volume 11111111-2222-4333-8444-555555555555", 2)


def test_a_selected_site_needs_backups_but_a_selected_time_does_not(bank, backup):
    bank("check --site shell --until 2001-01-01")
    bank("check --site paris", 2)


def test_a_site_of_a_shared_bank_that_has_left_no_object_must_be_named(bank, backup):
    Path("bank.yaml").write_text("directory: backups\nsite: paris\n")
    imported(bank, name="db")
    for folder in ("backups", "seals", "second"):
        shutil.rmtree(Path("backups/sites/shell", folder))
    bank("check", 1)  # its chunks show the loss
    shutil.rmtree("backups/sites/shell")
    bank("check")
    bank("check --site shell", 2)
