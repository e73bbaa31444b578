"""A bank, its S3 keys and its key files, as people have them."""

import base64
import json
import re
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.cli.bank_config.file import BankFile
from tests.fakes.backups import BACKUP, back_up, sample
from tests.fakes.s3_server import BUCKET

OF_AWS = "[default]\naws_access_key_id = user\naws_secret_access_key = 100%hunter2\n"
FILES = "accessKeyIDFile: id\nsecretAccessKeyFile: secret\n"


@pytest.fixture
def ls(s3, capsys):
    back_up(s3.store, sample("tz"))

    def ls(*words, code=0):
        found = cli.main(["bank", "list", *words])
        out, err = capsys.readouterr()
        assert found == code, err
        assert "hunter2" not in out + err and (code or BACKUP in out)
        return err

    return ls


@pytest.fixture
def no_variables(s3, monkeypatch):
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    Path(".aws").mkdir()


def signer(s3):
    headers = s3.requests[-1].headers
    return re.search("Credential=([^/]*)", headers["Authorization"])[1], headers["X-Amz-Security-Token"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_credentials_file_of_aws(ls, s3, no_variables, monkeypatch, encoding):
    assert "~/.aws/credentials" in ls(code=64)
    other = "[other]\naws_access_key_id='second' # new\naws_secret_access_key=hunter2\naws_session_token=token\n"
    Path(".aws/credentials").write_text(OF_AWS + other, encoding, newline="\r\n")
    ls()
    assert signer(s3) == ("user", None)
    monkeypatch.setenv("AWS_PROFILE", "other")
    ls()
    assert signer(s3) == ("second", "token")
    monkeypatch.setenv("AWS_PROFILE", "typo")
    assert "AWS_PROFILE is 'typo'" in ls(code=64)


@pytest.mark.parametrize("content", ["aws_secret_access_key = hunter2\n", "[default]\nhunter2\n", OF_AWS + OF_AWS])
def test_a_broken_credentials_file_is_named(ls, no_variables, content):
    Path(".aws/credentials").write_text(content)
    assert re.search(r"\.aws/credentials: line \d", ls(code=64))


def test_variables(ls, s3, no_variables, monkeypatch):
    monkeypatch.setenv("MINIO_ACCESS_KEY", "minio")
    monkeypatch.setenv("MINIO_SECRET_KEY", "hunter2")
    ls()
    assert signer(s3) == ("minio", None)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "user\n")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "hunter2\r")
    ls()
    assert signer(s3) == ("user", None)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "user\nhunter2")
    assert "line break" in ls(code=64)


def test_files_with_one_key_each(ls, s3, bank_file, monkeypatch):
    bank_file.write_text(s3.bank_file + FILES)
    monkeypatch.setenv("AWS_SESSION_TOKEN", "of other keys")
    Path("secret").write_text("hunter2\r\n", "utf-16")
    Path("id").write_bytes("\ufeffuser\r\n".encode())
    ls()
    assert signer(s3) == ("user", None)
    Path("id").write_text(OF_AWS)
    assert "AWS_SHARED_CREDENTIALS_FILE" in ls(code=64)


def test_a_url_names_a_bank(ls, s3, monkeypatch):
    prefix = BankFile.read(Path("bank.yaml")).prefix
    ls("--bank", f"s3://{BUCKET}/{prefix}?endpoint={s3.url}&readOnly=true")
    Path(".aws").mkdir()
    Path(".aws/config").write_text(f"[default]\nregion = far\ns3 =\n  endpoint_url = {s3.url}\n")
    assert BankFile.read(f"s3://{BUCKET}").region == "far"
    monkeypatch.setenv("CINDERBANK_BANK_FILE", f"s3://{BUCKET}/{prefix}/")
    ls()
    assert "holds no bank" in ls("--bank", f"s3://{BUCKET}/typo", code=66)
    assert "must not contain credentials" in ls("--bank", f"s3://user:hunter2@{BUCKET}", code=64)
    assert "secretKey: unknown" in ls("--bank", f"s3://{BUCKET}?secretKey=hunter2", code=64)


def test_without_any_bank_all_ways_are_named(ls, monkeypatch):
    monkeypatch.delenv("CINDERBANK_BANK_FILE")
    assert re.search("--bank FILE .*s3://.*CINDERBANK_BANK_FILE.*BackupBank", ls(code=64))


def test_advice_names_the_bank_of_the_command(ls, bank_file):
    bank_file.rename("my bank.yaml")
    assert "`cinderbank bank list '--bank=my bank.yaml'`" in ls("--bank", "my bank.yaml", "--volume", "typo", code=65)


def test_a_bank_file_is_read_as_it_was_meant(bank_file, capsys):
    text = "endpoint: https://s3\nbucket: 007\nprefix: 2026-13\nregion:\nkeyFiles: a.key\nsite: a\nsite: no\nreadOnly: yes\n"
    bank_file.write_text(text, "utf-16", newline="\r\n")
    read = BankFile.read(bank_file)
    assert (read.bucket, read.prefix, read.region, read.key_files) == ("007", "2026-13", "", ["a.key"])
    assert (read.site, read.read_only) == ("no", True)
    assert "has site 2 times" in capsys.readouterr().err


def test_a_file_with_secrets_in_the_place_of_the_bank_file(ls, bank_file):
    bank_file.write_text(OF_AWS)
    assert "is not YAML (line 2)" in ls(code=64)
    bank_file.write_text("endpoint:\xa0https://s3\nbucket: b\n")
    assert "is not YAML (line 2)" in ls(code=64)


@pytest.mark.parametrize("form", ["bom", "utf-16", "hex"])
def test_a_key_file_that_was_saved_again(s3, bank_file, capsys, form):
    kek = generate_kek(Path("made.key"))
    back_up(s3.store, sample("tz"), keks=[kek])
    text = base64.b64encode(kek.secret).decode() + "\r\n"
    forms = {"bom": text.encode("utf-8-sig"), "utf-16": text.encode("utf-16"), "hex": kek.secret.hex().encode() + b"\n"}
    Path("a.key").write_bytes(forms[form])
    bank_file.write_text(s3.bank_file + "keyFiles: [a.key]\n")
    assert cli.main(["bank", "show", BACKUP, "-o", "json"]) == 0
    assert json.loads(capsys.readouterr().out)["encrypted"]
