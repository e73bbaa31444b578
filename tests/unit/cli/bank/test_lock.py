"""Tests how the commands take `lock` and `at`. tests/contract/bank/test_locks.py runs them on stores with versions."""

from datetime import UTC, datetime

import pytest

from cinderbank import cli
from cinderbank.bank.store.versions import LockMode
from cinderbank.cli.bank_config.file import BankFile
from cinderbank.errors import InvalidSpec

PLACE = "endpoint: http://127.0.0.1:9\nbucket: b\n"


@pytest.mark.parametrize(
    "text",
    [
        "lock: {mode: Compliance, days: 30}\nat: 2026-03-01T04:00:00Z",
        "lock:\r\n  mode: COMPLIANCE\r\n  days: '30'\r\nat: 2026-03-01 04:00",
        "lock: {mode: compliance, days: 030}\nat: '2026-03-01T05:00:00+01:00'",
    ],
)
def test_a_file_as_people_write_it(bank_file, text):
    bank_file.write_text(PLACE + text)
    found = BankFile.read(bank_file)
    assert (found.lock.mode, found.lock.days, found.at) == (
        LockMode.COMPLIANCE,
        30,
        datetime(2026, 3, 1, 4, tzinfo=UTC),
    )


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("lock: {mode: Compliance}", "lock: days: missing"),
        ("lock: {days: 3}", "lock: mode: missing"),
        ("lock: {mode: on, days: 3}", "lock: mode: .*'Compliance' or 'Governance'"),
        ("lock: {mode: Compliance, days: 0}", "lock: days"),
        ("lock: {mode: Compliance, days: 99999}", "lock: days: .*3650"),
        ("lock: {mode: Compliance, days: true}", "lock: days"),
        ("lock: {mode: Compliance, days: 3, day: 4}", "lock: day: unknown; the known fields are mode, days"),
        ("lock: true", "lock: not a mapping"),
        ("at: yesterday", "at: not a date"),
        ("at: 04:00", "at: not a date"),
        ("serverSideEncryption: {keyID: k}", "serverSideEncryption: algorithm: missing"),
    ],
)
def test_a_wrong_field_is_named(bank_file, text, said):
    bank_file.write_text(PLACE + text)
    with pytest.raises(InvalidSpec, match=said):
        BankFile.read(bank_file)


def test_no_bank_is_created_in_a_store_that_cannot_lock(s3, run, bank_file):
    bank_file.write_text(s3.bank_file + "lock: {mode: Compliance, days: 30}")
    assert "BankCannotLock" in run("backup v0", code=65).err
    assert s3.store.objects == {}


def test_a_bank_that_is_gone_points_to_its_past(s3, run):
    run("backup v0")
    s3.store.objects |= dict.fromkeys(s3.store.objects, b"?")
    assert "`cinderbank bank history" in run("bank list", code=66).err
    s3.store.objects.clear()
    assert "`cinderbank bank history" in run("bank list", code=66).err


@pytest.mark.parametrize("words", [["db"], ["--all-pvcs"]])
def test_at_is_refused_where_it_has_no_effect(words, bank_file, monkeypatch, capsys):
    monkeypatch.delenv("CINDERBANK_BANK_FILE")
    assert cli.main(["restore", *words, "--bucket-time", "2026-03-01"]) == 64
    assert "init --bank before --bucket-time 2026-03-01T00:00:00Z" in capsys.readouterr().err
