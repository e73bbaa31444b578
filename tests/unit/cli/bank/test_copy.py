"""Tests `cinderbank bank copy`."""

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.bank import layout
from cinderbank.bank.format.crypto import KeyEncryptionKey, encode_kek
from tests.fakes.backups import BACKUP, OTHER_BACKUP, SITE, VOLUME, back_up, bank_on, sample
from tests.fakes.copies import read_all
from tests.fakes.object_store import MemoryStore
from tests.fakes.s3_server import S3Server, serving

CONTENT = sample("tzrszz", tail=77)
CHANGED = sample("tzrtzz", tail=77)
KEK = KeyEncryptionKey(os.urandom(32))


@pytest.fixture
def far() -> Iterator[S3Server]:
    with serving() as server:
        yield server


@pytest.fixture
def offsite(s3: S3Server, far: S3Server, tmp_path: Path) -> MemoryStore:
    """The bank of bank.yaml has two backups; offsite.yaml names an empty place."""
    back_up(s3.store, CONTENT)
    back_up(s3.store, CHANGED, backup_id=OTHER_BACKUP)
    (tmp_path / "offsite.yaml").write_text(f"{far.bank_file}site: {SITE}\n")
    return far.store


def copy(*arguments: str) -> int:
    return cli.main(["bank", "copy", "--from", "bank.yaml", "--to", "offsite.yaml", *arguments])


def test_backups_are_copied_and_told(s3: S3Server, offsite: MemoryStore, capsys: pytest.CaptureFixture[str]) -> None:
    assert copy("--create", BACKUP, OTHER_BACKUP) == 0
    out, err = capsys.readouterr()
    assert err.startswith("This creates a new bank") and err.count("\n") == 1
    assert [line.split()[0] for line in out.splitlines()] == ["BACKUP", BACKUP, OTHER_BACKUP]
    s3.store.objects.clear()
    assert read_all(bank_on(offsite), BACKUP) == CONTENT
    assert read_all(bank_on(offsite), OTHER_BACKUP) == CHANGED


def test_the_answer_for_programs(offsite: MemoryStore, capsys: pytest.CaptureFixture[str]) -> None:
    assert copy("--create", "-o", "json", BACKUP) == 0
    (told,) = json.loads(capsys.readouterr().out)["backups"]
    about = bank_on(offsite).find(BACKUP)
    assert about is not None
    assert told == {
        "backupID": BACKUP,
        "copyID": BACKUP,
        "bankID": bank_on(offsite).open().bank_id,
        "site": SITE,
        "volumeID": VOLUME,
        "sizeBytes": len(CONTENT),
        "storedBytes": about.stored_bytes,
        "sharedBytes": 0,
        "encrypted": False,
        "contentHash": about.content_hash,
    }


def test_again_is_no_harm(offsite: MemoryStore) -> None:
    assert copy("--create", BACKUP) == 0
    before = {key: body for key, body in offsite.objects.items() if "/probes/" not in key}
    assert copy(BACKUP) == 0
    assert {k: v for k, v in offsite.objects.items() if "/probes/" not in k} == before


def test_a_bank_is_made_only_when_asked(offsite: MemoryStore, capsys: pytest.CaptureFixture[str]) -> None:
    assert copy(BACKUP) == 66
    assert "BankNotFound" in capsys.readouterr().err
    assert offsite.objects == {}


def test_one_wrong_id_copies_nothing(offsite: MemoryStore, capsys: pytest.CaptureFixture[str]) -> None:
    assert copy("--create", BACKUP, BACKUP[:-1] + "Z") == 65
    assert "BackupNotFound" in capsys.readouterr().err
    assert [key for key in offsite.objects if key.startswith("sites/")] == []


def test_another_site_is_refused(
    offsite: MemoryStore, far: S3Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "offsite.yaml").write_text(far.bank_file)
    assert copy("--create", BACKUP) == 64
    assert "CopySiteMismatch" in capsys.readouterr().err
    assert offsite.objects == {}


def test_the_same_bank_is_refused(
    offsite: MemoryStore, s3: S3Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "offsite.yaml").write_text(f"{s3.bank_file}site: {SITE}\n")
    assert copy(BACKUP) == 64
    assert "CopyToItself" in capsys.readouterr().err


def test_plain_to_encrypted_and_back_only_when_allowed(
    offsite: MemoryStore, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "kek").write_bytes(encode_kek(KEK))
    text = (tmp_path / "offsite.yaml").read_text()
    (tmp_path / "offsite.yaml").write_text(f"{text}keyFiles: [kek]\n")
    assert copy("--create", BACKUP) == 0
    assert read_all(bank_on(offsite, keks=[KEK]), BACKUP) == CONTENT
    with serving() as third:
        (tmp_path / "third.yaml").write_text(f"{third.bank_file}site: {SITE}\n")
        back = ["bank", "copy", "--from", "offsite.yaml", "--to", "third.yaml", "--create", BACKUP]
        assert cli.main(back) == 64
        assert "CopyWouldBePlain" in capsys.readouterr().err
        assert cli.main([*back, "--allow-plain"]) == 0
    assert read_all(bank_on(third.store), BACKUP) == CONTENT


def test_a_deleted_copy_comes_back_under_another_id(offsite: MemoryStore, capsys: pytest.CaptureFixture[str]) -> None:
    assert copy("--create", BACKUP) == 0
    bank_on(offsite).delete(SITE, BACKUP)
    assert copy(BACKUP) == 65
    assert "SessionBroken" in capsys.readouterr().err
    assert copy("--new-id", "-o", "json", BACKUP) == 0
    (told,) = json.loads(capsys.readouterr().out)["backups"]
    assert layout.is_backup_id(told["copyID"])
    assert told["copyID"] != BACKUP
    assert read_all(bank_on(offsite), told["copyID"]) == CONTENT
