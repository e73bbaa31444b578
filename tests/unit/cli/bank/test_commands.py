"""Tests the exit codes, refusals and output of `cinderbank bank`."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.bank import layout
from cinderbank.bank.format.crypto import KeyEncryptionKey, encode_kek
from cinderbank.cli.bank_config.file import BankFile, open_bank
from cinderbank.cli.command import run_reporting_errors
from cinderbank.cli.exit_codes import exit_code
from cinderbank.errors import (
    AuthRefused,
    BrokenInvariant,
    CinderbankError,
    DataCorrupt,
    Forbidden,
    InvalidSpec,
    SourceGone,
    Unavailable,
    Unsupported,
)
from tests.fakes import s3_server
from tests.fakes.backups import BACKUP, OTHER_BACKUP, SITE, VOLUME, back_up, bank_on, sample
from tests.fakes.s3_server import S3Server
from tests.unit.transfer import test_volume_key_escrow as escrowed

CONTENT = sample("tzrszz", tail=77)
PLACE = "endpoint: http://127.0.0.1:9\nbucket: bucket\n"


@pytest.fixture
def bank(s3: S3Server) -> S3Server:
    back_up(s3.store, CONTENT)
    return s3


def bank_command(*arguments: str) -> int:
    return cli.main(["bank", *arguments])


@pytest.mark.parametrize(
    "arguments",
    [
        (),
        ("lst",),
        ("list", "--limit", "0"),
        ("list", "--since", "01/02/2026"),
        ("list", "-o", "yaml"),
        ("show",),
        ("show", "../../etc/passwd"),
        ("check", "--level", "sample=0%"),
        ("check", "--level", "sample=200%"),
        ("check", "--level", "deep"),
        ("export", BACKUP, "-", "--workers", "0"),
        ("gc", "--max-delete-percent", "101"),
    ],
)
def test_a_wrong_command_line_is_64(bank: S3Server, arguments: tuple[str, ...]) -> None:
    try:
        code = bank_command(*arguments)
    except SystemExit as ended:
        code = int(str(ended.code))
    assert code == 64
    assert bank.requests == []


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("bucket: b", "endpoint: missing"),
        (f"{PLACE}buket: x", "buket: unknown"),
        (f"{PLACE}readOnly: yes please", "readOnly: Input should be a valid boolean"),
        (f"{PLACE}keyFiles: {{one: 1}}", "keyFiles: Input should be a valid list"),
        (f"{PLACE}site: Paris!", "site: not a DNS label"),
        (f"{PLACE}secretAccessKeyFile: nowhere", "nowhere cannot be read"),
        ("[1, 2]", "not a mapping"),
        ("a: &a [*a", "not YAML"),
        ("a\x01", "not YAML"),
        ("\x00", "neither UTF-8 nor UTF-16"),
        (PLACE.replace("http://", "ftp://"), "endpoint"),
    ],
)
def test_a_wrong_bank_file_is_64_and_says_which_field(
    bank: S3Server, tmp_path: Path, capsys: pytest.CaptureFixture[str], text: str, told: str
) -> None:
    (tmp_path / "bank.yaml").write_text(text)
    assert bank_command("list") == 64
    assert told in capsys.readouterr().err


def test_without_a_bank_file_it_says_how(
    bank: S3Server, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.delenv("CINDERBANK_BANK_FILE")
    assert bank_command("list") == 64
    assert "--bank FILE" in capsys.readouterr().err
    assert bank_command("list", "--bank", "bank.yaml") == 0


def test_credentials_come_from_files_or_the_environment_and_are_never_told(
    bank: S3Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "id").write_text("file-id\n")
    (tmp_path / "secret").write_text("file-secret\n")
    named = f"{bank.bank_file}accessKeyIDFile: id\nsecretAccessKeyFile: secret\n"
    (tmp_path / "bank.yaml").write_text(named)
    assert bank_command("list") == 0
    assert "Credential=file-id/" in bank.requests[0].headers["Authorization"]
    with open_bank(tmp_path / "bank.yaml") as opened:
        assert BankFile.read(tmp_path / "bank.yaml").for_job(opened).credentials.secret_key == "file-secret"
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    (tmp_path / "bank.yaml").write_text(bank.bank_file)
    assert bank_command("list") == 64
    said = "".join(capsys.readouterr())
    assert "AWS_SECRET_ACCESS_KEY" in said
    assert "file-secret" not in said


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (AuthRefused("x", reason="BankCredentialsRefused"), 66),
        (Forbidden("x", reason="BankAccessDenied"), 66),
        (Unavailable("x", reason="BucketNotFound"), 66),
        (InvalidSpec("x", reason="BankIdMismatch"), 66),
        (InvalidSpec("x", reason="BankKeyMissing"), 66),
        (InvalidSpec("x"), 64),
        (DataCorrupt("x"), 65),
        (SourceGone("x", reason="BackupNotFound"), 65),
        (Unsupported("x", reason="BankFormatUnknown"), 65),
        (Unsupported("x", reason="BankNotConsistent"), 69),
        (Unavailable("x", reason="BankUnavailable"), 75),
        (BrokenInvariant("x"), 70),
    ],
)
def test_the_exit_status_of_every_error(error: CinderbankError, code: int) -> None:
    assert exit_code(error) == code


@pytest.mark.parametrize(
    ("answer", "reason", "code"),
    [
        (s3_server.error(403, "InvalidAccessKeyId"), "BankCredentialsRefused", 66),
        (s3_server.error(403, "AccessDenied"), "BankAccessDenied", 66),
        (s3_server.error(404, "NoSuchBucket"), "BucketNotFound", 66),
        (s3_server.error(500, "InternalError"), "BankUnavailable", 75),
    ],
)
def test_a_refusal_of_the_store_is_told_with_its_exit_status(
    bank: S3Server, capsys: pytest.CaptureFixture[str], answer: s3_server.Answer, reason: str, code: int
) -> None:
    bank.rules.append(s3_server.on(answer))
    assert bank_command("list") == code
    assert reason in capsys.readouterr().err


def test_no_bank_is_ever_made(s3: S3Server) -> None:
    for verb in ("list", "stats", "check", "verify-store", "gc"):
        assert bank_command(verb) == 66
    assert s3.store.objects == {}


def test_a_read_only_bank_file_writes_nothing(bank: S3Server, tmp_path: Path) -> None:
    (tmp_path / "bank.yaml").write_text(f"{bank.bank_file}readOnly: true\n")
    bank.store.flip(layout.chunk(SITE, BACKUP, 1, 2), 500)
    before = dict(bank.store.objects)
    assert bank_command("check", "--level", "full") == 1
    assert bank_command("export", BACKUP, "x.raw", "--salvage") == 1
    assert bank_command("delete", BACKUP, "--yes") == 66
    assert bank_command("gc", "--run") == 66
    assert bank_command("verify-store") == 0
    assert bank.store.objects == before


def test_a_difference_is_taken_back_by_a_full_check(bank: S3Server, capsys: pytest.CaptureFixture[str]) -> None:
    bank_on(bank.store).report_difference(SITE, BACKUP, VOLUME, VOLUME)
    assert bank_command("check", BACKUP) == 0
    assert re.search(f"{BACKUP}.*drill.*differs", "".join(capsys.readouterr()))
    assert bank_on(bank.store).damaged_backups() == {(SITE, BACKUP)}
    assert bank_command("check", BACKUP, "--level", "full") == 0
    assert bank_on(bank.store).damaged_backups() == frozenset()


def test_one_wrong_id_deletes_nothing(bank: S3Server) -> None:
    before = dict(bank.store.objects)
    assert bank_command("delete", BACKUP, OTHER_BACKUP, "--yes") == 65
    assert bank.store.objects == before


@pytest.mark.parametrize("lie", ["list", "read"])
def test_nothing_is_deleted_on_a_store_that_lies(bank: S3Server, lie: str) -> None:
    before = dict(bank.store.objects)
    for arguments in (("delete", BACKUP, "--yes"), ("gc", "--run")):
        if lie == "list":
            bank.store.lag_lists(1)
        else:
            bank.rules.append(s3_server.on(s3_server.error(404, "NoSuchKey"), "GET", times=1, key="/probes/"))
        assert bank_command(*arguments) == 69
        assert bank.store.objects == before


def test_verify_store_tells_a_liar(bank: S3Server, capsys: pytest.CaptureFixture[str]) -> None:
    bank.store.lag_lists(1)
    assert bank_command("verify-store", "-o", "json") == 69
    told = json.loads(capsys.readouterr().out)
    assert told["capabilities"]["listAfterWrite"] is False
    assert "not listed" in told["problems"][0]


# Export.


def test_an_export_is_sparse_whole_and_leaves_no_pin(bank: S3Server, tmp_path: Path) -> None:
    assert bank_command("export", BACKUP, "out.raw") == 0
    assert (tmp_path / "out.raw").read_bytes() == CONTENT
    assert not [key for key in bank.store.objects if "/intents/" in key]
    assert [path.name for path in tmp_path.iterdir() if "out" in path.name] == ["out.raw"]


def test_keys_that_may_only_read_are_enough(bank: S3Server, tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    bank.rules.append(s3_server.on(s3_server.error(403, "AccessDenied"), "PUT", "POST", "DELETE"))
    assert bank_command("export", BACKUP, "out.raw") == 0
    assert (tmp_path / "out.raw").read_bytes() == CONTENT
    assert re.search(r"WARNING.*garbage collection.*AccessDenied", caplog.text)


def test_a_file_that_is_there_stays(bank: S3Server, tmp_path: Path) -> None:
    (tmp_path / "out.raw").write_text("precious")
    assert bank_command("export", BACKUP, "out.raw") == 64
    assert (tmp_path / "out.raw").read_text() == "precious"
    assert bank_command("export", BACKUP, "out.raw", "--overwrite") == 0
    assert (tmp_path / "out.raw").read_bytes() == CONTENT


def test_a_damaged_export_leaves_no_file_and_no_pin(bank: S3Server, tmp_path: Path) -> None:
    bank.store.flip(layout.chunk(SITE, BACKUP, 1, 2), 500)
    assert bank_command("export", BACKUP, "out.raw") == 65
    assert [path.name for path in tmp_path.iterdir()] == ["bank.yaml"]
    assert not [key for key in bank.store.objects if "/intents/" in key]


def test_a_hash_that_differs_at_the_end_is_refused_and_salvaged(
    bank: S3Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Every chunk is right, and yet it is not the volume: the manifest was forged."""
    from cinderbank.bank.format.manifest import object_digest

    key, commit_record = layout.manifest(SITE, BACKUP, VOLUME), layout.commit_record(SITE, BACKUP, VOLUME)
    old = bank.store.objects[key]
    at = old.index(b'"content_hash":"') + 16
    bank.store.rewrite(key, old[at : at + 64], b"0" * 64)
    forged = object_digest(bank.store.objects[key])
    bank.store.rewrite(commit_record, object_digest(old).encode(), forged.encode())
    assert bank_command("export", BACKUP, "out.raw") == 65
    assert not (tmp_path / "out.raw").exists()
    assert bank_command("export", BACKUP, "out.raw", "--salvage") == 1
    assert "the content hash does not match" in capsys.readouterr().err
    assert (tmp_path / "out.raw").read_bytes() == CONTENT


def test_a_device_is_written_with_its_zeros(bank: S3Server, tmp_path: Path) -> None:
    """A FIFO stands for a device: what is no regular file keeps its name and gets every byte."""
    fifo = tmp_path / "device"
    os.mkfifo(fifo)
    reader = subprocess.Popen(
        [sys.executable, "-c", "import sys; sys.stdout.buffer.write(open(sys.argv[1],'rb').read())",
         str(fifo)], stdout=subprocess.PIPE,
    )  # fmt: skip
    assert bank_command("export", BACKUP, str(fifo), "--overwrite") == 0
    assert reader.communicate(timeout=120)[0] == CONTENT


def test_a_full_disk_is_74(bank: S3Server) -> None:
    assert bank_command("export", BACKUP, "/dev/full", "--overwrite") == 74
    assert bank_command("export", BACKUP, "no/such/folder/x") == 74


def test_an_encrypted_bank_needs_the_files_of_its_keys(
    s3: S3Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    kek = KeyEncryptionKey(bytes(range(32)))
    back_up(s3.store, CONTENT, keks=[kek])
    assert bank_command("list") == 0, "what there is can be listed without a key"
    assert bank_command("export", BACKUP, "out.raw") == 66
    assert "BankKeyMissing" in capsys.readouterr().err
    (tmp_path / "kek").write_bytes(encode_kek(kek))
    (tmp_path / "bank.yaml").write_text(f"{s3.bank_file}keyFiles: [kek]\n")
    assert bank_command("export", BACKUP, "out.raw") == 0
    assert (tmp_path / "out.raw").read_bytes() == CONTENT
    capsys.readouterr()
    assert bank_command("show", BACKUP, "-o", "json") == 0
    assert json.loads(capsys.readouterr().out)["encrypted"] is True


def test_names_of_a_bank_do_not_move_the_cursor(s3: S3Server, capsys: pytest.CaptureFixture[str]) -> None:
    from cinderbank.cli.output.formats import print_table
    from cinderbank.cli.output.sanitize import to_printable

    assert to_printable("a\x1b[2Jb\nc\u202e") == "a?[2Jb?c?"
    print_table("a b", [{"a": "x\x1b", "b": "y"}])
    assert "\x1b" not in capsys.readouterr().out


def test_a_long_list_is_printed_as_it_comes(capsys: pytest.CaptureFixture[str]) -> None:
    from cinderbank.cli.output.formats import print_table

    assert print_table("a", ({"a": str(n)} for n in range(2500))) == 2500
    lines = capsys.readouterr().out.splitlines()
    assert lines[0] == "A"
    assert lines[2500] == "2499"


def test_help_needs_no_bank() -> None:
    code = "from cinderbank.cli import main; import sys; sys.exit(main(['bank', '--help']))"
    child = subprocess.run([sys.executable, "-c", code], stdout=subprocess.PIPE, check=True)
    assert b"usage: cinderbank bank" in child.stdout


def test_an_export_of_an_encrypted_volume_says_that_it_is_ciphertext(
    s3: S3Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    escrowed.back_up(s3.store)
    (tmp_path / "kek").write_bytes(encode_kek(escrowed.KEK))
    (tmp_path / "bank.yaml").write_text(f"{s3.bank_file}keyFiles: [kek]\n")
    assert bank_command("show", BACKUP) == 0
    assert bank_command("export", BACKUP, "volume.luks") == 0
    said = capsys.readouterr()
    assert "luks, aes-xts-plain64, 256 bits" in said.out
    assert "volume.luks is CIPHERTEXT: a LUKS container" in said.out
    assert (tmp_path / "volume.luks").read_bytes() == escrowed.CONTENT
    for form in escrowed.forms():
        assert form not in (said.out + said.err).encode()


@pytest.mark.parametrize(
    ("endpoint", "region", "partition"),
    [
        ("s3.eu-west-3.amazonaws.com", "", "aws"),
        ("s3.cn-north-1.amazonaws.com.cn", "", "aws-cn"),
        ("s3-fips.us-gov-west-1.amazonaws.com", "", "aws-us-gov"),
        ("s3.amazonaws.com", "us-gov-east-1", "aws-us-gov"),
        ("s3.eusc-de-east-1.amazonaws.eu", "", "aws-eusc"),
        ("s3.example.org", "cn-north-1", "aws"),
    ],
)
def test_a_policy_names_the_partition_of_its_bucket(bank_file, capsys, endpoint, region, partition):
    bank_file.write_text(json.dumps({"endpoint": f"https://{endpoint}", "bucket": "backups", "region": region}))
    assert bank_command("policy") == 0
    assert set(re.findall(r"arn:([^:]*):s3:::backups", capsys.readouterr().out)) == {partition}


@pytest.mark.parametrize("is_versioned", [False, True])
def test_verify_store_says_that_a_versioned_bucket_needs_the_lifecycle_rule(bank, capsys, is_versioned):
    answer = bank.answer

    def answer_with_version(request):
        found = answer(request)
        return s3_server.Answer(found.status, found.body, {**found.headers, "x-amz-version-id": "v1"})

    if is_versioned:
        bank.answer = answer_with_version
    assert bank_command("verify-store") == 0
    assert ("bank policy --lifecycle" in capsys.readouterr().out) == is_versioned


def test_a_lack_of_memory_is_explained(capsys):
    assert run_reporting_errors("bank import", lambda: len(bytearray(1 << 60))) == 75
    assert "ulimit -d" in capsys.readouterr().err


def test_a_long_value_is_not_quoted_whole(bank_file, capsys):
    with pytest.raises(SystemExit):
        cli.main(["get", "volumes", "--max-age", "x" * 100_000])
    said = capsys.readouterr().err
    assert len(said) < 1000 and "--max-age" in said and "not a duration" in said
