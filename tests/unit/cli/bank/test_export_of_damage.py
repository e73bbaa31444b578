"""An export that fails on a damaged chunk teaches the bank, so that the next backup is intact."""

import random

import pytest

from cinderbank import cli
from tests.fakes.backups import CHUNK
from tests.fakes.volumes import BACKUPS, Volume


def flip_largest(store):
    store.flip(max(store.objects, key=lambda key: len(store.objects[key])), 8 * 2000)


def test_the_backup_after_a_failed_export_can_be_restored(s3, tmp_path, capsys):
    content = random.Random(1).randbytes(1 << 20)
    (tmp_path / "disk.img").write_bytes(content)
    back_up, export = ["bank", "import", "disk.img", "--name", "web"], ["bank", "export", "web", "out.img"]
    assert cli.main(back_up) == 0
    flip_largest(s3.store)
    assert cli.main(export) != 0
    assert "marked as damaged" in capsys.readouterr().err
    assert cli.main(back_up) == 0
    assert cli.main(export) == 0
    is_equal = (tmp_path / "out.img").read_bytes() == content
    assert is_equal
    assert cli.main(["bank", "check"]) == 1


@pytest.fixture
def volume(s3):
    volume = Volume(random.Random(1).randbytes(2 * CHUNK), store=s3.store)
    volume.back_up(0)
    flip_largest(s3.store)
    return volume


def test_a_salvage_reports_what_it_replaces_by_zeros(volume):
    assert cli.main(["bank", "export", BACKUPS[0], "out.img", "--salvage"]) == 1
    assert len(volume.bank().damaged_backups()) == 1


def test_the_advice_for_a_read_only_bank_begins_with_the_full_check(s3, volume, tmp_path, capsys):
    (tmp_path / "bank.yaml").write_text(f"{s3.bank_file}readOnly: true\n")
    assert cli.main(["bank", "export", BACKUPS[0], "out.img"]) != 0
    assert capsys.readouterr().err.partition("`")[2].startswith("cinderbank bank check --level full")
    assert not volume.bank().damaged_backups()
