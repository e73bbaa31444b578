"""The `bank` commands with -A, on a location that has a folder for each namespace. simulation/scenarios/test_bank_commands_for_all_namespaces.py has a cluster."""

import json
import re
import shlex
from pathlib import Path
from random import Random
from types import SimpleNamespace

import pytest

from cinderbank import cli
from cinderbank.cli.bank_config.file import BankFile
from tests.fakes.s3_server import error, on

SIZES = {"blog": 20_000, "shop": 60_000}


@pytest.fixture(scope="module")
def first_backups():
    """The first test makes them, and the others get copies of their objects."""
    return SimpleNamespace(ids={}, objects={})


@pytest.fixture
def bank(s3, bank_file, capsys, monkeypatch, first_backups):
    """Runs a subcommand of `cinderbank bank`. Each namespace has a backup of the disk NAMESPACE-data."""
    monkeypatch.setenv("XDG_STATE_HOME", str(bank_file.parent))
    bank_file.write_text(f"{s3.bank_file}prefix: prod\n")

    def bank(words, code=0):
        found = cli.main(["bank", *shlex.split(words)])
        out, err = capsys.readouterr()
        assert found == code, out + err
        return SimpleNamespace(out=out, err=err, json=json.loads(out) if out.startswith("{") else None)

    def back_up(namespace, size_bytes, site="shell"):
        Path("disk").write_bytes(Random(size_bytes).randbytes(size_bytes))
        place = f"s3://bucket/prod/{namespace}?endpoint={s3.url}&site={site}"
        return bank(f"import disk --name {namespace}-data --bank {place} -o json").json["backups"][0]["backupID"]

    bank.back_up = back_up
    for key, body in first_backups.objects.items():
        s3.store.put(key, body)
    if not first_backups.ids:
        first_backups.ids = {namespace: back_up(namespace, size_bytes) for namespace, size_bytes in SIZES.items()}
        first_backups.objects = dict(s3.store.objects)
    bank.ids = first_backups.ids
    return bank


def damage(s3, backup_id):
    key = max(
        (each for each in s3.store.objects if f"/chunks/{backup_id}/" in each), key=lambda it: len(s3.store.objects[it])
    )
    s3.store.flip(key, 999)


def column(text, number=0):
    return [line.split()[number] for line in text.partition("\n\n")[0].splitlines()[1:]]


def test_stats_ranks_the_namespaces_and_adds_them_up(bank, s3):
    table = bank("stats -A").out
    assert column(table) == ["shop", "blog", "TOTAL"]
    shares = [int(each) for each in re.findall(r"(\d+)%", table)]
    assert 65 < shares[0] < 75 and shares[0] + shares[1] == shares[2] == 100
    total = bank("stats -A -o json").json["total"]
    assert (total["backups"], total["sizeBytes"], total["complete"]) == (2, sum(SIZES.values()), True)
    assert total["currentBytes"] == sum(map(len, s3.store.objects.values()))
    assert "BANK-SIZE" in table and "BANK-SIZE" not in bank("stats -A --site paris").out


@pytest.mark.parametrize(
    "command", ["list", "stats", "check", "key list", "key add new.key", "copy --to ./new --create"]
)
def test_a_bank_that_fails_does_not_stop_the_others(bank, s3, command):
    bank("key generate new.key")
    s3.rules.append(on(error(403, "AccessDenied"), key="prod/blog/"))
    done = bank(f"{command} -A -o json", 66)
    blog, shop = done.json["banks"]
    assert (blog["namespace"], blog["exitCode"], shop["exitCode"], shop["error"]) == ("blog", 66, 0, None)
    assert f"blog: {blog['error']['reason']}" in done.err and done.err.endswith("1 of 2 banks: blog\n")


def test_a_total_says_that_it_lacks_a_bank(bank, s3):
    s3.rules.append(on(error(503, "SlowDown"), key="prod/blog/"))
    assert "TOTAL (incomplete)" in bank("stats -A", 75).out
    assert bank("stats -A -o json", 75).json["total"]["complete"] is False


def test_damage_decides_the_exit_code_and_its_advice_names_the_bank(bank, s3):
    damage(s3, bank.ids["shop"])
    s3.rules.append(on(error(403, "AccessDenied"), key="prod/blog/"))
    done = bank("check -A --level full", 1)
    assert re.search(rf"^shop +{bank.ids['shop']} .* damaged ", done.out, re.MULTILINE)
    [repair] = re.findall(r"^shop: .*?`cinderbank bank (repair .*?)`", done.err, re.MULTILINE)
    assert "0 cannot be repaired" in bank(repair).out


@pytest.mark.parametrize("command", ["list", "stats", "check"])
def test_a_volume_must_be_in_one_of_the_banks(bank, command):
    done = bank(f"{command} -A --volume shop-data -o json")
    assert [each["namespace"] for each in done.json["banks"]] == ["shop"] and "blog" not in done.err
    assert "BackupNotFound" in bank(f"{command} -A --volume typo", 65).err


def test_a_check_that_finds_no_backup_does_not_pass(bank):
    bank.back_up("blog", 100, site="paris")
    bank("check -A --site paris")
    bank("check -A --site lyon", 2)


def test_the_limit_applies_to_each_bank(bank):
    newest = bank.back_up("blog", 100)
    done = bank("list -A --limit 1")
    assert column(done.out, 1) == [newest, bank.ids["shop"]] and "of blog are shown" in done.err


def test_a_copy_leaves_out_only_the_damaged_backup_and_can_be_repeated(bank, s3):
    newer = bank.back_up("blog", 100, site="paris")
    Path("usb").mkdir()
    assert len(column(bank("copy -A --to ./usb --dry-run").out)) == 3 and not any(Path("usb").iterdir())
    damage(s3, bank.ids["blog"])
    for _ in range(2):
        blog, _ = bank("copy -A --to ./usb -o json", 65).json["banks"]
        assert [each["backupID"] for each in blog["failed"]] == [bank.ids["blog"]]
        assert column(bank("list -A --bank ./usb").out, 1) == [newer, bank.ids["shop"]]
    assert column(bank("copy -A --to ./usb --site paris").out, 1) == [newer]
    bank("copy -A --to ./usb --site lyon", 65)
    bank("export shop-data out --bank ./usb/shop")
    assert Path("out").read_bytes() == Random(SIZES["shop"]).randbytes(SIZES["shop"])


def test_a_copy_creates_banks_in_a_bucket_only_on_request(bank, s3):
    target = f"s3://bucket/second?endpoint={s3.url}"
    bank(f"copy -A --to {target}", 66)
    assert not any(key.startswith("second/") for key in s3.store.objects)
    bank(f"copy -A --to {target} --create")
    assert "Total: 2 ok" in bank(f"check -A --level full --bank {target}").out


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        ("list -A -n shop --bank bank.yaml", 64, "--namespace"),
        ("list -A --bank {shop}", 64, "is a single bank"),
        ("list -A --bank {root}/typo?{query}", 66, "has no bank"),
        ("list -A --bank ./missing", 66, "has no bank"),
        ("list -A --bank {root}/prod?{query}&bankID=1", 64, "bankID"),
        ("check -A {id}", 64, "--namespace"),
        ("copy -A {id} --to ./usb", 64, "--namespace"),
        ("copy -A --new-id --to ./usb", 64, "--new-id"),
        ("copy -A --create --to {shop}", 64, "is a single bank"),
        ("copy --bank {shop} --to ./usb", 64, "name the backups"),
    ],
)
def test_refusals(bank, s3, words, code, said):
    before = dict(s3.store.objects)
    place = {"root": "s3://bucket", "query": f"endpoint={s3.url}", "shop": f"s3://bucket/prod/shop?endpoint={s3.url}"}
    assert said in bank(words.format(id=bank.ids["shop"], **place), code).err
    assert s3.store.objects == before


def test_the_bank_of_a_folder_has_all_settings_of_the_file(tmp_path):
    settings = {
        "endpoint": "https://s3.example.org:9000",
        "bucket": "backups",
        "prefix": "a b+c?d&e",
        "readOnly": True,
        "patches": False,
        "readBackDays": 0,
        "keyFiles": ["one.key", "two words.key"],
        "caFile": "ca.pem",
        "lock": {"mode": "Compliance", "days": 30},
        "at": "2026-03-01T04:00:00Z",
        "listingConsistency": "Eventual",
        "serverSideEncryption": {"algorithm": "aws:kms", "keyID": "alias/a"},
        "webIdentity": {"roleARN": "arn:aws:iam::1:role/a", "tokenFile": "token"},
    }
    (tmp_path / "bank.yaml").write_text(json.dumps(settings))
    file = BankFile.read(tmp_path / "bank.yaml")
    expected = file.model_dump() | {
        "prefix": "a b+c?d&e/shop",
        "key_files": [f"{tmp_path}/one.key", f"{tmp_path}/two words.key"],
        "ca_file": f"{tmp_path}/ca.pem",
    }
    expected["web_identity"]["token_file"] = f"{tmp_path}/token"
    assert BankFile.read(file.url_of_folder("shop")).model_dump() == expected
