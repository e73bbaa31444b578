"""Runs every example of docs/reference/bank-commands.md and compares its output with the page.

CINDERBANK_WRITE_EXAMPLES=1 writes the new output into the page. Read it before you commit it.
"""

import os
import re
import shlex
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import patch

import pytest

from cinderbank import cli
from cinderbank.bank import layout
from cinderbank.bank.format.records import BankHeader
from cinderbank.bank.maintenance import second_copies
from cinderbank.cli import exit_codes
from tests.fakes.backups import CHUNK, READER, SITE, VOLUME, sample
from tests.fakes.s3_server import S3Server
from tests.fakes.volumes import BACKUPS, Volume

REFERENCE = Path(__file__).parents[4] / "docs/reference"
PAGE = REFERENCE / "bank-commands.md"
WHERE = "https://s3.example.org:9000/cinderbank/backups"
BLOCK = re.compile(r"```console\n\$ (?P<command>[^\n]*)\n(?P<output>.*?)```", re.DOTALL)


@patch("tests.fakes.backups.NOW", datetime(2025, 11, 22, 23, 42, 42, tzinfo=UTC))  # just after the time in their ids
def example_bank(s3: S3Server) -> Volume:
    """Three backups of one volume; the second one changed two chunks, the third one of these."""
    header = BankHeader(READER, "2025-11-22T20:00:00+00:00")
    s3.store.spoil(layout.BANK, header.dump())
    volume = Volume(sample("tzrsrtrttzz" * 3, tail=500), store=s3.store, part_entries=65_536)
    volume.back_up(0)
    volume.write(4 * CHUNK, b"changed")
    volume.write(9 * CHUNK, b"changed, too")
    volume.back_up(1)
    volume.write(4 * CHUNK, b"once more")
    volume.back_up(2)
    return volume


def test_every_example_of_the_page(s3: S3Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    volume = example_bank(s3)
    text, told = PAGE.read_text(), []
    second_copies.repair_copies(s3.store)

    def answer(found: re.Match[str]) -> str:
        if "--level full" in found["command"]:
            s3.store.flip(layout.chunk(SITE, BACKUPS[1], 1, 4), 999)
        if found["command"].endswith("bank repair"):
            del s3.store.objects[layout.manifest(SITE, BACKUPS[0], VOLUME)]
            s3.store.lose(layout.commit_record(SITE, BACKUPS[2], VOLUME))
        program, *arguments = shlex.split(found["command"])
        assert program == "cinderbank"
        code = cli.main(arguments)
        out, err = capsys.readouterr()
        status = f"(exit status {code})\n" if code else ""
        told.append(found["command"])
        said = (out + err).replace(s3.client().where(), WHERE)
        return f"```console\n$ {found['command']}\n{said}{status}```"

    answered = BLOCK.sub(answer, text)
    assert len(told) >= 12
    assert (tmp_path / "db.raw").read_bytes() == volume.contents[0]
    lost = bytearray(volume.contents[1])
    lost[4 * CHUNK : 5 * CHUNK] = bytes(CHUNK)
    assert (tmp_path / "lost.raw").read_bytes() == lost
    assert cli.main(["bank", "list"]) == 0
    assert re.findall(r"^(\w+) .* Degraded ", capsys.readouterr().out, re.MULTILINE) == [BACKUPS[1]]
    assert cli.main(["bank", "export", BACKUPS[1], "damaged.raw"]) == 65
    assert re.search(r"DataCorrupt: .* chunk 4 \(bytes 16384-20479\) .* --salvage`", capsys.readouterr().err)
    assert not (tmp_path / "damaged.raw").exists()
    assert cli.main(["bank", "delete", BACKUPS[1], "--yes"]) == 66
    assert re.search(r"BankReadOnly: .* add \?site=site-a", capsys.readouterr().err)
    assert volume.read(2) == volume.contents[2]
    if os.environ.get("CINDERBANK_WRITE_EXAMPLES") == "1":
        PAGE.write_text(answered)
    assert answered == PAGE.read_text()


def test_the_table_of_exit_codes_is_complete() -> None:
    codes = {value for name, value in vars(exit_codes).items() if name.isupper() and isinstance(value, int)}
    text = (REFERENCE / "exit-codes.md").read_text()
    assert {int(row) for row in re.findall(r"^\| (\d+) \|", text, re.M)} == codes


def test_the_table_of_fields_is_complete() -> None:
    from cinderbank.cli.bank_config.file import BankFile

    text = (REFERENCE / "bank-configuration.md").read_text().partition("## Selecting a bank")[0]
    told = set(re.findall(r"`([A-Za-z]+)`", "".join(re.findall(r"^\| (`.*?) \|", text, re.M))))
    assert told == {each.alias for each in BankFile.model_fields.values()}
