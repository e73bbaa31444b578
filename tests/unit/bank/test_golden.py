"""Tests that banks written by earlier releases can still be restored (tests/golden).

If one of these tests fails, correct the code. Never create the bank again.
"""

import hashlib
import json
import shutil
from pathlib import Path

import pytest

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import listing
from cinderbank.bank.metadata.keyring import read_key_file
from cinderbank.cli import main
from tests.fakes.object_store import MemoryStore
from tests.fakes.stamped_volume import StampedVolume
from tests.fakes.volumes import Volume
from tests.fixtures.releases import RELEASES
from tests.unit.bank.data.test_round_trip import read_all
from tests.unit.bank.test_golden_banks import Golden
from tests.unit.bank.test_independent_reader import restore

GOLDEN = Path(__file__).parents[2] / "golden"
BANKS = [
    path.parent
    for kind in ("format-*/*", "patches/*", "locks/*", "*/*patches", "*/locks", "stamps/*", "*/stamps", "families/*")
    for path in sorted(GOLDEN.glob(f"{kind}/expected.json"))
]


@pytest.fixture(params=BANKS, ids=lambda path: f"{path.parent.name}-{path.name}")
def golden(request: pytest.FixtureRequest) -> Path:
    path: Path = request.param
    return path


def key_files(golden: Path) -> list[Path]:
    return sorted(golden.glob("*.key"))


def expected(golden: Path) -> list[dict[str, str]]:
    rows: list[dict[str, str]] = json.loads((golden / "expected.json").read_text())
    return rows


def test_all_are_there() -> None:
    assert [path.name for path in BANKS] == [
        "encrypted",
        "incremental",
        "plain",
        "base",
        "encrypted",
        "plain",
        "claims",
        "encrypted-patches",
        "patches",
        "encrypted-patches",
        "patches",
        "encrypted-patches",
        "patches",
        "encrypted-patches",
        "patches",
        "locks",
        "locks",
        "locks",
        "locks",
        "encrypted",
        "stamps",
        "stamps",
        "stamps",
        "encrypted",
        "plain",
    ]


def test_a_golden_bank_restores(golden: Path) -> None:
    store = MemoryStore()
    for path in (golden / "bank").rglob("*"):
        if path.is_file():
            store.objects[path.relative_to(golden / "bank").as_posix()] = path.read_bytes()
    before = dict(store.objects)
    keks = [read_key_file(path) for path in key_files(golden)]
    bank = StoredBank(store, "elsewhere", read_only=True, keks=keks)
    rows = expected(golden)
    assert [key.backup_id for key in listing.list_backup_keys(store)] == [row["id"] for row in rows]
    for row in rows:
        content = read_all(store, bank.keys, site=row["site"], backup_id=row["id"])
        assert hashlib.sha512(content).hexdigest() == row["sha512"]
    assert store.objects == before


def test_the_independent_reader_restores_it(golden: Path, tmp_path: Path) -> None:
    for row in expected(golden):
        done = restore(golden / "bank", tmp_path / "out", *key_files(golden), site=row["site"], backup_id=row["id"])
        assert (done.returncode, done.stderr) == (0, "")
        assert hashlib.sha512((tmp_path / "out").read_bytes()).hexdigest() == row["sha512"]


@pytest.mark.parametrize(
    ("name", "last", "objects"),
    [
        ("patches/base", 1, range(2, 4)),
        ("patches/plain", 11, [1]),
        ("25a3c5f8/patches", 11, range(2, 10)),
        ("d1297eaa/patches", 11, range(2, 10)),
        ("3eb6abe2/patches", 11, range(2, 10)),
        ("eb1d62bc/patches", 11, range(2, 10)),
    ],
)
def test_stored_block_hashes_give_a_patch_if_they_match_and_else_a_full_chunk(name, last, objects) -> None:
    volume = Volume(b"", Golden(name).store, block_bytes=64)
    volume.content = volume.read(last)
    volume.write(0, b"changed")
    volume.back_up(last + 1)
    assert volume.read(last + 1) == volume.content
    assert len(volume.objects(last + 1)[0]) in objects


@pytest.mark.parametrize("name", ["locks/claims", *(f"{each}/locks" for each in RELEASES[2:])])
def test_the_pvcs_of_locks_are_read(name) -> None:
    store = Golden(name).store
    assert [str(each.locked_until) for each in listing.list_oldest_first(store)] == [
        "None",
        "2027-01-16 11:19:49+00:00",
        "2027-01-26 11:19:49+00:00",
    ]


@pytest.mark.parametrize("name", ["stamps/encrypted", *(f"{each}/stamps" for each in RELEASES[3:])])
def test_stored_stamps_spare_the_reading_of_unchanged_chunks(name) -> None:
    golden = Golden(name)
    volume = StampedVolume(b"", golden.store, block_bytes=64, options={"keks": golden.bank().keys.keks})
    volume.content = volume.read(2)
    volume.write(0, b"changed")
    assert volume.chunks_read_by(3) == [0, 3]


@pytest.mark.parametrize("release", ["d1297eaa", *(pytest.param(it, marks=pytest.mark.sweep) for it in RELEASES[4:])])
def test_a_directory_bank_restores_after_a_deletion(
    release: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    golden, image = GOLDEN / release / "directory", tmp_path / "disk.raw"
    bank = f"--bank={shutil.copytree(golden / 'bank', tmp_path / 'bank')}"
    older, newer = expected(golden)
    assert main(["bank", "check", "--level=full", bank]) == 0
    assert main(["bank", "delete", older["id"], "--yes", bank]) == 0
    assert main(["bank", "export", "disk", str(image), bank]) == 0
    with image.open("rb") as file:
        assert hashlib.file_digest(file, "sha512").hexdigest() == newer["sha512"]


@pytest.mark.parametrize("name", ["families/plain", "families/encrypted"])
def test_the_stored_links_of_a_family_are_understood(name: str) -> None:
    golden = Golden(name)
    assert golden.flaws() == []
    for site, backup_id in sorted(golden.backups)[:2]:
        assert golden.bank().delete(site, backup_id)
        del golden.backups[site, backup_id]
    assert golden.maintain(0, 31) == golden.flaws() == []
    assert golden.contents() == golden.backups
