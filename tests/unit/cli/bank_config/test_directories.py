"""Tests the commands with a bank in a directory, and which directories become one."""

import errno
import os
import re
import shlex
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.cli.bank_config.file import BankFile, open_bank
from cinderbank.jobs.job import Job, JobAccess
from cinderbank.ports.jobs import GcRequest
from cinderbank.stores import directories, mounts
from cinderbank.stores.config import Directory
from cinderbank.stores.filesystem import FilesystemStore
from cinderbank.stores.host_lock import Host
from tests.fakes.backups import BACKUP, OTHER_BACKUP, READER, SITE, VOLUME, back_up, bank_on, sample

CONTENT = sample("trzt")


@pytest.fixture
def command(bank_file, tmp_path, monkeypatch, capsys):
    """Runs a command, and returns all that it prints. ./source is a bank with one backup."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.delenv("CINDERBANK_BANK_FILE")
    (tmp_path / "source").mkdir()
    with closing(FilesystemStore(str(tmp_path / "source"))) as store:
        back_up(store, CONTENT)

    def run(words, code=0):
        found = cli.main(shlex.split(words))
        said = "".join(capsys.readouterr())
        assert found == code, said
        return said

    return run


@pytest.fixture
def create(command):
    """Runs a command that creates a bank."""
    return lambda place, code=0: command(f"bank copy {BACKUP} --from ./source --create --to {shlex.quote(place)}", code)


def other_host(path):
    store = FilesystemStore(str(path), host=Host("lyon", "", shares_locks=True))
    store.acquire_host_lock()
    return closing(store)


def test_every_way_to_name_a_directory(command, tmp_path, monkeypatch):
    for name in ("my bank?", "link"):
        (tmp_path / name).symlink_to("source")
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/bank.yaml").write_text("directory: ../source\n")
    for place in (
        *("source", "./source", "source/", "~/source", f"{tmp_path}/source", "link", "my bank?", "etc/bank.yaml"),
        *(f"{start}{tmp_path}/source/" for start in ("file://", "file:", "FILE://localhost")),
        *("file://./source", "file://~/source", f"file://{tmp_path}/my%20bank%3F?readOnly=true"),
    ):
        assert BACKUP in command(f"bank list --bank {shlex.quote(place)}")
        monkeypatch.setenv("CINDERBANK_BANK_FILE", place)
        assert BACKUP in command("bank list")


def test_the_verbs_of_a_bank(command, tmp_path):
    command("bank key generate key")
    command("bank key generate new")
    place = f"--bank 'file://./copy?site={SITE}&keyFiles=key&concurrentRequests=1'"
    (tmp_path / "copy/lost+found").mkdir(parents=True)
    said = command(f"bank copy {BACKUP} --from ./source {place.replace('--bank', '--to')}")
    assert f"creates a new bank at {tmp_path}/copy" in said
    for verb in (
        *(
            "list",
            f"show {BACKUP}",
            "stats",
            "check --level full",
            "verify-store",
            "repair --run",
            "key list",
            "key add new",
        ),
        *("prune --keep-last 1 --yes", f"export {BACKUP} image", f"delete {BACKUP} --yes", "gc --run"),
    ):
        command(f"bank {verb} {place}")
    assert (tmp_path / "image").read_bytes() == CONTENT
    assert not list((tmp_path / "copy").rglob("chunks"))


@pytest.mark.parametrize("place", ["./new", "new/", "./new.2026/", "~/new", "file://./new"])
def test_a_first_try_creates_the_directory(create, command, tmp_path, place):
    assert "does not exist" in command(f"bank list --bank {place}", 66)
    assert not list(tmp_path.glob("new*"))
    said = create(place)
    assert "new bank" in said and "read the directory" in said
    [root] = tmp_path.glob("new*")
    assert root.stat().st_mode & 0o777 == 0o700
    assert "new bank" not in create(place)


@pytest.mark.parametrize(
    ("place", "code", "said"),
    [
        ("bank.yml", 64, "bank configuration file bank.yml: No such file"),
        ("./bank.ymal", 64, "create the directory first"),
        ("./prod", 64, "bank configuration file prod: No such file"),
        ("backups", 64, "--bank ./backups"),
        ("my_backups", 64, "create the directory first"),
        ("", 64, "empty string"),
        ("./new?site=a", 64, "only as a URL"),
        ("nfs://nas/new", 64, "No such file"),
        ("file://nas/new", 64, "three slashes"),
        ("file://./new?keyFile=k", 64, "the file:// URL: keyFile: unknown"),
        ("file://./new?keyFiles=none", 64, "cannot be read"),
        ("file://./new%00", 64, "not a path"),
        ("file://./new%ff", 64, "directory"),
        ("file://./prod.yaml", 66, "not a directory"),
        ("file://./new?readOnly=true", 66, "does not exist"),
        (f"file://./new?bankID={VOLUME}", 66, "not with bankID"),
        (f"file://./source?bankID={VOLUME}", 66, "mount the disk of that bank"),
        ("./usb/new", 66, "mkdir -p"),
        ("./dangling", 66, "mount its disk"),
        (".", 66, "has other files"),
    ],
)
def test_what_does_not_become_a_bank(create, command, tmp_path, place, code, said):
    (tmp_path / "prod.yaml").write_text("directory: source\n")
    (tmp_path / "dangling").symlink_to("away")
    command("bank list --bank ./source")
    before = sorted(os.listdir(tmp_path))
    assert said in create(place, code)
    assert sorted(os.listdir(tmp_path)) == before


@pytest.mark.parametrize("name", ["bank.yaml", "bank.YML", "bank.json", "bank.conf", "bank.yaml.prod"])
def test_a_directory_in_place_of_a_configuration_file_stays_empty(command, monkeypatch, name):
    Path(name).mkdir()
    Path("link").symlink_to(name)
    Path("disk").write_bytes(CONTENT)
    for place in (name, f"~/{name}/", "./link"):
        assert "is a directory" in command(f"bank import disk --name db --bank {place}", 64)
        command(f"bank copy {BACKUP} --from ./source --to {place}", 64)
        monkeypatch.setenv("CINDERBANK_BANK_FILE", place)
        command("bank import disk --name db", 64)
    assert os.listdir(name) == []


def test_a_backup_needs_its_configuration_file(run, bank_file):
    bank_file.unlink()
    bank_file.mkdir()
    assert "is a directory" in run("backup v0", 64).err
    assert os.listdir(bank_file) == []


@pytest.mark.parametrize("replace", [lambda path: None, Path.mkdir, lambda path: path.symlink_to("away")])
def test_a_former_configuration_file_does_not_become_a_bank(command, create, tmp_path, replace):
    (path := tmp_path / "nightly").write_text("directory: source\n")
    command("bank list --bank nightly")
    path.unlink()
    replace(path)
    before = set(tmp_path.rglob("*"))
    assert f"configuration file {path}" in create(str(path), 64)
    assert not {each for each in set(tmp_path.rglob("*")) - before if "source" not in each.parts}


@pytest.mark.parametrize("path", ["/etc/no-such-bank", "/run/secrets/no-such-bank"])
def test_usual_places_of_configuration_files_need_no_local_state(command, path):
    assert f"configuration file {path}" in command(f"bank list --bank {path}", 64)


def test_a_url_creates_a_bank_under_any_name(create, command, caplog):
    Path("bank.conf").mkdir()
    create(create("./bank.conf", 64).split()[-1])
    assert not caplog.text
    assert BACKUP in command("bank list --bank ./bank.conf")
    assert "WARNING" in caplog.text and Path("bank.conf").resolve().as_uri() in caplog.text


def test_a_directory_for_the_backups_of_a_json_file_becomes_a_bank(create):
    Path("db.json.backups").mkdir()
    create("./db.json.backups")
    assert Path("db.json.backups/bank.json").exists()


def test_no_bank_is_created_where_a_disk_should_be(create, tmp_path, monkeypatch):
    for folder in ("usb", "mnt/disk"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "fstab").write_text(f"LABEL=usb {tmp_path}/usb ext4 noauto 0 0\n")
    monkeypatch.setattr(mounts, "FSTAB", str(tmp_path / "fstab"))
    monkeypatch.setattr(directories, "MOUNT_AREAS", [tmp_path / "mnt"])
    assert all("nothing is mounted there" in create(place, 66) for place in ("./usb", "./usb/bank"))
    assert "no disk is mounted" in create("./mnt/disk/bank", 66)
    (tmp_path / "mnt/disk/bank").mkdir()
    assert "new bank" in create("./mnt/disk/bank")


def test_a_bank_that_was_seen_is_replaced_only_on_purpose(create, command, tmp_path):
    create("./disk")
    (tmp_path / "disk").rename("away")
    assert "Is its disk mounted?" in create("./disk", 66)
    shutil.copytree("source", "disk")  # the next disk of the rotation
    assert BACKUP in command("bank list --bank ./disk")
    shutil.rmtree("disk")
    (tmp_path / "disk").mkdir()
    (tmp_path / "link").symlink_to("disk")
    for record in shlex.split(create("./link", 66).rpartition("run: rm ")[2]):
        os.remove(record)
    assert "new bank" in create("./disk")


def test_a_lost_header_is_repaired_and_not_replaced(create, command, tmp_path):
    for each in tmp_path.rglob("bank.json"):
        each.unlink()
    assert "BankHeaderLost" in create("./source", 66)
    command("bank repair --run --bank ./source")
    command("bank check --bank ./source")


@pytest.mark.parametrize(
    ("words", "code"),
    [
        *(
            (f"bank {verb} --bank ./source", 65)
            for verb in ("history", "policy", "lock", "list --bucket-time 2026-01-01T00:00:00Z")
        ),
        *(
            (f"bank list --bank 'file://./source?{field}'", 64)
            for field in ("lock.days=1", "storageClass=COLD", "serverSideEncryption.algorithm=AES256", "prefix=a")
        ),
        ("init --bank ./source", 64),
        ("init --bucket file:///srv/bank", 64),
    ],
)
def test_what_needs_s3_says_so(command, words, code):
    assert re.search(r"needs? (an )?S3", command(words, code))


def test_while_another_host_writes_the_bank_can_be_read(command, tmp_path):
    with other_host(tmp_path / "source"):
        for verb in ("gc --run", "verify-store", f"delete {BACKUP} --yes"):
            assert "host lyon is writing" in command(f"bank {verb} --bank 'file://./source?site={SITE}'", 75)
        for verb in ("list", "check --level full", "gc", f"export {BACKUP} image"):
            command(f"bank {verb} --bank ./source")
    assert (tmp_path / "image").read_bytes() == CONTENT


def test_a_job_gets_the_absolute_path(command, tmp_path):
    with open_bank(Path("source")) as bank:
        job = Job(request=GcRequest(50), access=JobAccess(BankFile.read("./source").for_job(bank)))
    assert Job.model_validate_json(job.model_dump_json()).access.bank.location == Directory(f"{tmp_path}/source")


@pytest.mark.sweep
def test_backup_and_restore(cloud, command, tmp_path):
    cloud.answers_with_data = False
    [wait] = re.findall(r"To continue: cinderbank (.*)", command("backup v0 --bank ./backups --timeout 1s", 75))
    assert f"--bank={tmp_path}/backups" in wait
    with other_host(tmp_path / "backups"):
        assert all("host lyon is writing" in command(words, 75) for words in (wait, "backup v0 --bank ./backups"))
    cloud.answers_with_data = True
    command(wait)
    assert "v0" in command("get volumes --bank backups")
    with other_host(tmp_path / "backups"):
        assert "the bank is opened read-only" in command("restore v0 --bank backups --yes")
    [image] = cloud.made_of.values()
    assert re.findall(rb"(boot|data)\0{1000}", image) == [b"boot", b"data"]


def test_gc_fails_if_its_deletes_are_refused(command, monkeypatch):
    unlink = os.unlink

    def keep_chunks(name, **options):
        if re.fullmatch("[0-9a-f]{8}", str(name)):
            raise PermissionError(errno.EACCES, "Permission denied")
        unlink(name, **options)

    gc = "bank gc --run --max-delete-percent 100 --bank ./source"
    with monkeypatch.context() as patch:
        patch.setattr(os, "unlink", keep_chunks)
        command(f"bank delete {BACKUP} --yes --bank 'file://./source?site={SITE}'")
        assert all("permissions of the directory" in command(words, 1) for words in (gc, f"{gc} -o json"))
    command(gc)


def test_gc_and_delete_say_what_still_holds_space(command, tmp_path):
    place = f"--bank 'file://./source?site={SITE}'"
    with closing(FilesystemStore(str(tmp_path / "source"))) as store:
        bank_on(store).pin(SITE, BACKUP, READER)
        assert "still held" not in command(f"bank gc {place}")
        bank_on(store).open_session(SITE, OTHER_BACKUP, VOLUME)
    for verb in (f"delete {BACKUP} --yes", "gc", "gc --run"):
        [line] = re.findall("space is still held.*", command(f"bank {verb} {place}"))
        assert "1 pin" in line and "1 unfinished backup" in line and "24 hours" in line
    [remedy] = re.findall(r"`cinderbank (bank delete [^`]*)`", line)
    assert OTHER_BACKUP in remedy
    assert "unfinished" not in command(remedy)


def test_a_file_copy_of_a_bank_is_no_target(command):
    shutil.copytree("source", "twin")
    said = command(f"bank copy {BACKUP} --from ./source --to ./twin", 64)
    assert "CopyToItself" in said and "a file copy" in said and "--create" in said


def test_copies_in_a_directory_keep_the_sites_of_their_originals(command, tmp_path):
    with closing(FilesystemStore(str(tmp_path / "source"))) as store:
        back_up(store, CONTENT, backup_id=OTHER_BACKUP, site="lyon")
    for _ in range(2):
        command(f"bank copy {BACKUP} {OTHER_BACKUP} --bank ./source --to ./usb --create")
    assert sorted(each.parent.name for each in tmp_path.glob("usb/sites/*/seals")) == ["lyon", SITE]
    assert "2 ok" in command("bank check --level full --bank ./usb")
    assert "?site=lyon" in command(f"bank delete {OTHER_BACKUP} --yes --bank ./usb", 66)


def test_a_refused_copy_creates_no_bank(command, tmp_path):
    command("bank key generate key")
    secret = f"'file://./secret?site={SITE}&keyFiles=key'"
    command(f"bank copy {BACKUP} --from ./source --to {secret} --create")
    for words, code, said in (
        (f"{'0' * 26} --from ./source --to ./usb", 65, "BackupNotFound"),
        (f"{BACKUP} --from ./source --to 'file://./usb?site=lyon'", 64, f"?site={SITE}"),
        (f"{BACKUP} --from {secret} --to ./usb", 64, "?keyFiles="),
    ):
        assert said in command(f"bank copy {words} --create", code)
        assert not (tmp_path / "usb").exists()
    command(f"bank copy {BACKUP} --from {secret} --to ./usb --create --allow-plain")


def test_advice_fits_a_directory(cloud, command, tmp_path):
    assert "snapshot of its directory" in command(f"bank show {'0' * 26} --bank ./source", 65)
    command("bank key generate key")
    command(f"bank copy {BACKUP} --from ./source --to 'file://./secret?keyFiles=key' --create")
    for words, code in ((f"bank show {BACKUP}", 66), (f"restore {BACKUP}", 1)):
        said = command(f"{words} --bank ./secret", code)
        assert "file:///PATH?keyFiles=FILE" in said
    for words, code in ((f"restore {VOLUME} --as-of 2001-01-01", 1), ("bank export nobody image", 65)):
        said = command(f"{words} --bank ./source", code)
        assert "location" in said and not re.search("bucket|VolumeRestore", said)


@pytest.mark.parametrize("lost", [["bank.json"], ["second/bank.json"], ["bank.json", "second/bank.json"]])
def test_repair_counts_and_names_the_header(command, tmp_path, lost):
    command("bank repair --run --bank ./source")
    for name in lost:
        (tmp_path / "source" / name).unlink()
    said = command("bank repair --run --bank ./source")
    assert f"repaired: {lost[0]}" in said and "1 repaired" in said
    assert "--run" not in said and ("its other copy is intact\n" in said) == (len(lost) == 1)
    assert "0 to repair" in command("bank repair --bank ./source")


def test_a_plus_in_a_url_is_a_plus(command):
    command("bank key generate 'a+b c'")
    command(f"bank copy {BACKUP} --from ./source --create --to 'file://./c++?keyFiles=a+b%20c'")
    assert os.path.isdir("c++")
