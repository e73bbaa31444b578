"""Runs the commands that error messages recommend, and checks that they solve the problem."""

import json
import re
import shlex
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import ANY

import pytest

from cinderbank import cli
from cinderbank.bank import layout
from cinderbank.bank.format.records import VOID_RECORD, Tombstone, TombstoneCause
from cinderbank.bank.maintenance import second_copies
from tests.fakes.backups import BACKUP, CHUNK, READER, SITE, VOLUME, bank_on, sample, write_chunks
from tests.fakes.s3_server import S3Server
from tests.fakes.volumes import BACKUPS, Volume
from tests.sweeps import sampled

COMMAND = re.compile(r"`?cinderbank (bank (?:repair --run|delete [^`;,]*--yes))`?")
COMMIT_RECORD = layout.commit_record(SITE, BACKUPS[1], VOLUME)
MANIFEST = layout.manifest(SITE, BACKUPS[1], VOLUME)
INDEX = layout.index_part(SITE, BACKUPS[1], VOLUME, 1, 0)


Harm = Callable[[S3Server], None]


@pytest.fixture
def bank(s3: S3Server, tmp_path: Path) -> S3Server:
    """Three backups that share chunks, one of them deleted; a session that is open and one that was ended."""
    (tmp_path / "bank.yaml").write_text(f"{s3.bank_file}site: {SITE}\n")
    store = s3.store
    store.now = datetime.now(UTC) - timedelta(days=40)
    volume = Volume(sample("rtrstr"), store=store)
    for number in range(3):
        volume.write(number * CHUNK, bytes([number + 1]) * CHUNK)
        volume.back_up(number)
    bank_on(store).delete(SITE, BACKUPS[0])
    store.objects[layout.commit_record(SITE, BACKUP, VOLUME)] = VOID_RECORD.dump()
    store.modified[layout.commit_record(SITE, BACKUP, VOLUME)] = store.now
    store.put(layout.chunk(SITE, BACKUP, 1, 0), b"?" * 100)
    second_copies.repair_copies(store)
    store.now = datetime.now(UTC)
    return s3


def command(capsys: pytest.CaptureFixture[str], *arguments: str) -> tuple[int, str]:
    capsys.readouterr()
    code = cli.main(["bank", *arguments])
    return code, "".join(capsys.readouterr())


def spoil(*keys: str) -> Harm:
    def harm(bank: S3Server) -> None:
        for key in keys:
            bank.store.spoil(key)

    return harm


def lose(*keys: str) -> Harm:
    def harm(bank: S3Server) -> None:
        for key in keys:
            bank.store.lose(key)

    return harm


def spoil_once(prefix: str) -> Harm:
    def harm(bank: S3Server) -> None:
        found = [key for key in bank.store.objects if key.startswith(f"sites/{SITE}/{prefix}")]
        assert found
        for key in found:
            bank.store.flip(key, 8 * 20)

    return harm


def lose_deletion_records(bank: S3Server) -> None:
    for key in [key for key in bank.store.objects if "/rolls/" in key]:
        del bank.store.objects[key]


def spoil_pin(bank: S3Server) -> None:
    name = layout.intent(SITE, READER)
    bank.store.objects[name] = b"{"
    bank.store.modified[name] = datetime.now(UTC) - timedelta(days=2)


def half_written(bank: S3Server) -> None:
    """Its operator died between manifest and commit record, three days ago."""
    other, now = BACKUPS[9], bank.store.now
    bank.store.now = now - timedelta(days=3)
    opened = bank_on(bank.store)
    opened.open_session(SITE, other, VOLUME)
    write_chunks(bank.store, sample("tr"), bank_id=opened.open().bank_id, backup_id=other)
    bank.store.now = now


HARM: dict[str, Harm] = {
    "one copy of the seal": lambda bank: bank.store.flip(COMMIT_RECORD, 100),
    "one copy of the manifest": lambda bank: bank.store.flip(layout.second_copy(MANIFEST), 100),
    "seal spoiled": spoil(COMMIT_RECORD),
    "seal lost": lose(COMMIT_RECORD),
    "manifest spoiled": spoil(MANIFEST),
    "manifest lost": lose(MANIFEST),
    "index spoiled": spoil(INDEX),
    "index lost": lose(INDEX),
    "seal and manifest lost": lose(COMMIT_RECORD, MANIFEST),
    "VOID seal spoiled": spoil_once(f"seals/{BACKUP}"),
    "tomb spoiled": spoil_once("tombs/"),
    "rolls lost": lose_deletion_records,
    "read pin spoiled": spoil_pin,
    "never sealed": half_written,
}


ENDS_IT = {name for name in HARM if name.startswith(("manifest", "index", "seal and", "VOID", "never"))}
"""What the backup itself does not survive."""


@pytest.mark.parametrize("name", sampled(HARM, 3))
def test_the_way_out(bank: S3Server, capsys: pytest.CaptureFixture[str], name: str) -> None:
    assert command(capsys, "check")[0] == 0
    assert command(capsys, "gc", "--run", "--max-delete-percent", "100")[0] == 0
    HARM[name](bank)
    repaired = False
    for _ in range(3):
        code, said = command(capsys, "check")
        damaged = json.loads(command(capsys, "check", "-o", "json")[1].partition("\ndamaged:")[0])
        collected, told = command(capsys, "gc", "--run", "--max-delete-percent", "100")
        if (code, collected) == (0, 0):
            break
        ways = {found[1] for found in COMMAND.finditer(said + told)}
        assert ways, "nothing says what helps"
        if not repaired and any("repair" in way for way in ways):
            repaired = command(capsys, "repair", "--run")[0] in (0, 1)
            continue
        for way in ways - {"bank repair --run"}:
            for backup in damaged["backups"] or [{"backupID": ""}]:
                arguments = shlex.split(way.replace("BACKUP_ID", backup["backupID"]))
                assert cli.main(arguments) == 0
    assert command(capsys, "check") == (0, ANY)
    assert command(capsys, "gc", "--run", "--max-delete-percent", "100") == (0, ANY)
    assert command(capsys, "repair") == (0, ANY)
    assert command(capsys, "export", BACKUPS[2], "last.raw")[0] == 0
    if name not in ENDS_IT:
        assert command(capsys, "export", BACKUPS[1], "harmed.raw")[0] == 0


@pytest.mark.parametrize("left", ["/chunks/", "/rolls/", "/tombs/", "/intents/"])
def test_delete_works_on_whatever_is_left(bank: S3Server, capsys: pytest.CaptureFixture[str], left: str) -> None:
    store = bank.store
    gone = {"/tombs/": BACKUPS[0], "/intents/": BACKUPS[8]}.get(left, BACKUPS[1])
    if left == "/intents/":
        bank_on(store).open_session(SITE, gone, VOLUME)
    if left != "/tombs/":
        for key in [key for key in store.objects if gone in key and left not in key]:
            del store.objects[key]
    code, said = command(capsys, "delete", gone, "--yes")
    assert (code, "is not a complete backup" in said) == (0, True)
    assert command(capsys, "gc", "--run", "--max-delete-percent", "100") == (0, ANY)
    # Of a backup that is known by a deletion record alone its chunks are lost, too, and others had reused them.
    assert command(capsys, "export", BACKUPS[2], "last.raw")[0] == (65 if left == "/rolls/" else 0)


@pytest.mark.parametrize("verb", ["show", "check", "export"])
@pytest.mark.parametrize("harm", [lose(COMMIT_RECORD), spoil(COMMIT_RECORD)], ids=["lost", "spoiled"])
def test_who_asks_for_a_backup_without_its_commit_record_is_sent_to_the_repair(
    bank: S3Server, capsys: pytest.CaptureFixture[str], harm: Harm, verb: str
) -> None:
    harm(bank)
    arguments = [verb, BACKUPS[1], *(["found.raw"] if verb == "export" else [])]
    code, said = command(capsys, *arguments)
    assert code in (1, 65)
    assert "`cinderbank bank repair" in said
    assert command(capsys, "repair", "--run")[0] == 0
    assert command(capsys, *arguments)[0] == 0


def interrupt_deletion(bank: S3Server) -> None:
    bank.store.put(layout.tombstone(SITE, BACKUPS[1]), Tombstone(VOLUME, TombstoneCause.DELETING).dump())
    bank.store.now += timedelta(hours=1)


def lose_all_but_chunks(bank: S3Server) -> None:
    """Nothing says whose chunks these are, and another backup cannot be read."""
    lose(MANIFEST)(bank)
    bank.store.put(layout.chunk(SITE, BACKUPS[9], 1, 0), b"?" * 100)


REFUSED: dict[str, tuple[Harm, tuple[str, ...]]] = {
    "BankHeaderLost": (lose(layout.BANK), ("list",)),
    "both copies of its bank.json are damaged": (spoil(layout.BANK), ("gc", "--run")),
    "DeleteShareExceeded": (lambda bank: None, ("gc", "--run", "--max-delete-percent", "0")),
    "is being deleted": (interrupt_deletion, ("gc", "--run", "--max-delete-percent", "100")),
    "NeededPerhaps": (lose_all_but_chunks, ("delete", BACKUPS[9], "--yes")),
}


@pytest.mark.parametrize("told", REFUSED)
def test_the_commands_that_a_refusal_names(bank: S3Server, capsys: pytest.CaptureFixture[str], told: str) -> None:
    harm, arguments = REFUSED[told]
    harm(bank)
    code, said = command(capsys, *arguments)
    assert code != 0
    assert told in said
    named = re.findall(r"`cinderbank bank ([^`]*--(?:run|yes)[^`]*)`", said)
    assert named
    for each in named:
        assert command(capsys, *shlex.split(each))[0] in (0, 1)
    if told != "DeleteShareExceeded":
        assert command(capsys, *arguments) == (0, ANY)
    for verb in ("check", "repair", "gc"):
        assert command(capsys, verb) == (0, ANY)
    assert command(capsys, "export", BACKUPS[2], "last.raw")[0] == 0
