"""Tests `cinderbank bank` on an encrypted bank with wrong or missing keys."""

from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.metadata.keyring import generate_kek
from tests.fakes.backups import BACKUP, back_up, bank_on, rotate_kek, sample
from tests.fakes.s3_server import S3Server

CONTENT = sample("tzr", tail=9)
READS = [("show", BACKUP), ("export", BACKUP, "out.raw"), ("gc",)]


@pytest.fixture
def keks(s3: S3Server, tmp_path: Path) -> dict[str, KeyEncryptionKey]:
    """`good` opens the bank; `old` did, and was removed; `wrong` never did."""
    made = {name: generate_kek(tmp_path / f"{name}.key") for name in ("good", "old", "wrong")}
    back_up(s3.store, CONTENT, keks=[made["old"]])
    key_ring = bank_on(s3.store, keks=[made["old"]]).keys
    assert key_ring is not None
    rotate_kek(key_ring, made["old"].id, made["good"])
    return made


def run(tmp_path: Path, names: tuple[str, ...], *arguments: str) -> int:
    files = "".join(f"\n  - {name}.key" for name in names)
    place = (tmp_path / "bank.yaml").read_text().partition("keyFiles:")[0]
    (tmp_path / "bank.yaml").write_text(place + (f"keyFiles:{files}\n" if names else ""))
    return cli.main(["bank", *arguments])


@pytest.mark.parametrize("arguments", READS, ids=lambda each: each[0])
@pytest.mark.parametrize("at_hand", [(), ("wrong",), ("old",)], ids=["none", "wrong", "removed"])
def test_what_can_not_be_read_is_refused_with_the_key_that_opens_it(
    keks: dict[str, KeyEncryptionKey],
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    arguments: tuple[str, ...],
    at_hand: tuple[str, ...],
) -> None:
    assert run(tmp_path, at_hand, *arguments) == 66
    said = capsys.readouterr().err
    assert keks["good"].id in said, "the key to configure"
    assert all(keks[name].id in said for name in at_hand)
    assert run(tmp_path, (*at_hand, "good"), *arguments) == 0


def test_backups_are_listed_without_a_key(
    keks: dict[str, KeyEncryptionKey], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for at_hand in ((), ("wrong",), ("old",)):
        assert run(tmp_path, at_hand, "list") == 0
        assert BACKUP in capsys.readouterr().out


@pytest.mark.parametrize("at_hand", [(), ("wrong",), ("old",)], ids=["none", "wrong", "removed"])
def test_a_check_that_could_check_nothing_is_no_success(
    keks: dict[str, KeyEncryptionKey], tmp_path: Path, capsys: pytest.CaptureFixture[str], at_hand: tuple[str, ...]
) -> None:
    for arguments in (("check",), ("check", "--level", "full"), ("check", BACKUP)):
        assert run(tmp_path, at_hand, *arguments) == 2
        said = capsys.readouterr().out
        assert "0 ok, 0 damaged, 1 could not be checked" in said
        assert keks["good"].id in said
        assert run(tmp_path, (*at_hand, "good"), *arguments) == 0
        capsys.readouterr()
