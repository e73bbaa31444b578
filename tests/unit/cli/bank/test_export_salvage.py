"""Tests that `export --salvage` restores every undamaged chunk, whichever other objects are lost."""

import json
from itertools import combinations, product
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.bank import layout
from cinderbank.bank.format.crypto import KeyEncryptionKey, encode_kek
from tests.fakes.backups import BACKUP, CHUNK, SITE, VOLUME, back_up, sample
from tests.fakes.s3_server import S3Server, error, on
from tests.fakes.volumes import BACKUPS, Volume
from tests.sweeps import sampled

KINDS = ("seals", "manifest", "index")
LOSSES = [each for count in (1, 2, 3) for each in combinations(KINDS, count)]


def harm(s3: S3Server, backup_id: str, kinds: tuple[str, ...], *, lose: bool) -> None:
    for key in list(s3.store.objects):
        if backup_id in key and "/chunks/" not in key and any(kind in key for kind in kinds):
            if lose:
                del s3.store.objects[key]
            else:
                s3.store.flip(key, 8 * (len(s3.store.objects[key]) // 2))


def salvage(capsys: pytest.CaptureFixture[str], backup_id: str) -> tuple[int, dict[str, object]]:
    capsys.readouterr()
    arguments = ["export", backup_id, "out.raw", "--salvage", "--overwrite", "--volume", VOLUME]
    code = cli.main(["bank", *arguments, "-o", "json"])
    return code, json.loads(capsys.readouterr().out)


@pytest.mark.parametrize(
    ("number", "kinds", "lose"),
    sampled(product([0, 1, 2], LOSSES, [True, False]), 8, unpack=True),
    ids=lambda value: "+".join(value) if isinstance(value, tuple) else None,
)
def test_every_whole_chunk_of_an_incremental_backup(
    s3: S3Server, tmp_path: Path, capsys: pytest.CaptureFixture[str], number: int, kinds: tuple[str, ...], lose: bool
) -> None:
    volume = Volume(sample("rtsrtsrt"), store=s3.store, part_entries=65_536)
    for each in range(3):
        volume.write(each * CHUNK, bytes([each + 1]) * CHUNK)
        volume.back_up(each)
    harm(s3, BACKUPS[number], kinds, lose=lose)
    _, told = salvage(capsys, BACKUPS[number])
    assert (tmp_path / "out.raw").read_bytes() == volume.contents[number]
    assert told["lost"] == []
    assert not [key for key in s3.store.objects if "/intents/" in key]


@pytest.mark.parametrize("kinds", LOSSES, ids="+".join)
def test_every_whole_chunk_of_an_encrypted_backup(
    s3: S3Server, tmp_path: Path, capsys: pytest.CaptureFixture[str], kinds: tuple[str, ...]
) -> None:
    kek, content = KeyEncryptionKey(bytes(range(32))), sample("rtzrsz")
    back_up(s3.store, content, keks=[kek])
    (tmp_path / "kek").write_bytes(encode_kek(kek))
    (tmp_path / "bank.yaml").write_text(f"{s3.bank_file}keyFiles: [kek]\n")
    harm(s3, BACKUP, kinds, lose=True)
    salvage(capsys, BACKUP)
    # Nothing tells of zeros at the very end when all three are lost.
    assert (tmp_path / "out.raw").read_bytes().ljust(len(content), b"\0") == content


def test_what_is_guessed_is_told_unless_the_content_hash_proves_it(
    s3: S3Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    volume = Volume(sample("rtsr"), store=s3.store)
    volume.back_up(0)
    volume.write(CHUNK, bytes(CHUNK))
    volume.back_up(1)
    harm(s3, BACKUPS[0], ("index",), lose=True)
    assert salvage(capsys, BACKUPS[0])[0] == 0, "all of it is its own, and has the hash"
    harm(s3, BACKUPS[1], ("index",), lose=True)
    code, told = salvage(capsys, BACKUPS[1])
    assert (code, told["whole"]) == (1, False)
    assert told["unproven"]


def test_a_chunk_that_is_lost_as_well_is_told(s3: S3Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    content = sample("rtsr")
    back_up(s3.store, content)
    harm(s3, BACKUP, ("manifest",), lose=True)
    del s3.store.objects[layout.chunk(SITE, BACKUP, 1, 2)]
    code, told = salvage(capsys, BACKUP)
    assert (code, told["lost"]) == (1, [{"first": 2 * CHUNK, "last": 3 * CHUNK - 1}])
    assert (tmp_path / "out.raw").read_bytes()[: 2 * CHUNK] == content[: 2 * CHUNK]


def test_an_outage_is_no_loss(s3: S3Server, capsys: pytest.CaptureFixture[str]) -> None:
    back_up(s3.store, sample("rtsr"))
    harm(s3, BACKUP, ("manifest",), lose=True)
    s3.rules.append(on(error(500, "InternalError"), "GET", key=layout.chunk(SITE, BACKUP, 1, 2)))
    assert cli.main(["bank", "export", BACKUP, "out.raw", "--salvage", "--volume", VOLUME]) == 75
    assert not Path("out.raw").exists()
