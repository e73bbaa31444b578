"""`bank key remove` never leaves a key in the bank that would open no later backup."""

import shlex
from contextlib import closing
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.bank.format.crypto import list_keys
from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.stores.filesystem import FilesystemStore
from tests.fakes.backups import bank_on


class BankWithThreeKeys:
    """A directory bank with the keys `old`, `new` and `safe`, and one backup."""

    def __init__(self, capsys):
        self.capsys = capsys
        self.keys = {name: generate_kek(Path(name)) for name in ("old", "new", "safe", "planted")}
        Path("disk").write_bytes(b"data" * 1024)
        self.run("import disk --name first", "old new safe")

    def run(self, words, keys, code=0):
        Path("bank.yaml").write_text(f"directory: bank\nsite: a\nkeyFiles: [{', '.join(keys.split())}]\n")
        found = cli.main(["bank", *shlex.split(words.format(**{name: key.id for name, key in self.keys.items()}))])
        said = "".join(self.capsys.readouterr())
        assert found == code, said
        return said

    def files(self):
        return {path: path.read_bytes() for path in Path("bank").rglob("*") if path.is_file()}

    def key_names(self):
        with closing(FilesystemStore("bank")) as store:
            return {name for name, key in self.keys.items() if key.id in list_keys(store).kek_ids}


@pytest.fixture
def bank(bank_file, capsys, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return BankWithThreeKeys(capsys)


@pytest.mark.parametrize("words", ["remove {old}", "remove {old} --dry-run", "remove {old} --yes"])
def test_it_refuses_while_the_key_in_the_safe_is_not_configured(bank, words):
    before = bank.files()
    said = bank.run(f"key {words}", "old new", code=66)
    assert "BankKeyInUse" in said and bank.keys["safe"].id in said
    assert bank.files() == before


def test_the_key_in_the_safe_opens_later_backups(bank):
    bank.run("key remove {old}", "new safe")
    bank.run("key remove {old}", "new")  # a repeat changes nothing, and so needs no other key
    bank.run("import disk --name second", "new")
    bank.run("export second copy", "safe")
    assert Path("copy").read_bytes() == Path("disk").read_bytes()


@pytest.mark.parametrize("configured", ["new", "old new safe"])
def test_keys_are_removed_together(bank, configured):
    bank.run("key remove {old} {safe}", configured)
    assert bank.key_names() == {"new"}
    bank.run("export first copy", "new")


def test_nothing_is_removed_if_no_key_would_stay_or_one_is_unknown(bank):
    before = bank.files()
    assert "would be lost" in bank.run("key remove {old} {new} {safe}", "old new safe", code=66)
    assert "BankKeyUnknown" in bank.run("key remove {old} {planted}", "old new safe", code=66)
    assert bank.files() == before


def test_a_planted_key_does_not_keep_a_stolen_one_in_the_bank(bank):
    with closing(FilesystemStore("bank")) as store:
        attacker = bank_on(store, keks=[bank.keys["old"]]).keys.holding([bank.keys["planted"]])
        attacker.new_data_key(list_keys(store))
    assert "Already removed" in bank.run("key remove {old} {planted}", "new safe", code=66)
    assert "old" not in bank.key_names()
